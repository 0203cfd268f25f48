#pragma once

#include <kunci/detail/small_bytes.hpp>

#include <array>
#include <cassert>
#include <charconv>
#include <concepts>
#include <cstddef>
#include <cstring>
#include <string_view>

namespace kunci {

/// One Redis command: its arguments, any bytes, in order; the first is the command's name.
///
/// It owns its bytes, and keeps them in the wire format of Redis (an array of RESP bulk strings) from the start, so that
/// a connection which speaks that format itself sends `wire()` as it is. Any other client takes the arguments one by
/// one: `for (std::size_t i = 0; i < c.size(); ++i) use(c[i]);`. Commands of the usual length need no heap. A value; not
/// thread-safe. One that was moved from can only be assigned to or destroyed.
class Command {
  public:
    /// The most arguments a command can have.
    static constexpr std::size_t capacity = 24;

    explicit Command(std::string_view name) : Command{} { add(name); }

    /// One that begins with these arguments, as `add_formatted` takes them.
    [[nodiscard]] static Command formatted(std::string_view arguments, std::size_t count) {
        Command command;
        command.add_formatted(arguments, count);
        return command;
    }

    /// Appends one argument. REQUIRES: fewer than `capacity` arguments so far.
    Command& add(std::string_view argument) {
        const std::size_t size = argument.size();
        const std::size_t digits = digits_of(size);
        char* at = write_size(wire_.extend(size + digits + 5), size, digits);
        if (size != 0) std::memcpy(at, argument.data(), size);
        at[size] = '\r';
        at[size + 1] = '\n';
        count_up(1);
        return *this;
    }

    /// Appends an integer in decimal.
    Command& add(std::integral auto number) {
        std::array<char, 24> digits;  // NOLINT: to_chars sets what is read
        const auto end = std::to_chars(digits.data(), digits.data() + digits.size(), number).ptr;
        return add(std::string_view{digits.data(), static_cast<std::size_t>(end - digits.data())});
    }

    /// Appends `count` arguments that are in the wire format already ("$2\r\nNX\r\n"), as constants can be. REQUIRES: they are, and
    /// there is room for them.
    Command& add_formatted(std::string_view arguments, std::size_t count) {
        wire_.append(arguments);
        count_up(count);
        return *this;
    }

    /// Appends a key. The first one is the routing key: where there are several servers by slot, the command
    /// goes to the one that owns it.
    Command& add_key(std::string_view key) {
        if (routing_ == no_routing) routing_ = count_;
        return add(key);
    }

    /// Marks it as one that should go before others which wait to be sent: it keeps a lock, or gives it back, and does
    /// not ask for one. A connection that sends at once what it is given need not care.
    Command& make_urgent() noexcept {
        urgent_ = true;
        return *this;
    }
    [[nodiscard]] bool is_urgent() const noexcept { return urgent_; }

    [[nodiscard]] std::size_t size() const noexcept { return count_; }

    /// The argument at `index`, valid until the command is changed, moved or destroyed. It is looked for from the first on.
    [[nodiscard]] std::string_view operator[](std::size_t index) const noexcept {
        assert(index < count_);
        std::string_view rest = body();
        for (; index > 0; --index) static_cast<void>(take_argument(rest));
        return take_argument(rest);
    }

    /// All of them, in one pass; each as long valid as with `[]`.
    [[nodiscard]] std::array<std::string_view, capacity> arguments() const noexcept {
        std::array<std::string_view, capacity> all;
        std::string_view rest = body();
        for (std::size_t i = 0; i < count_; ++i) all[i] = take_argument(rest);
        return all;
    }

    [[nodiscard]] std::string_view name() const noexcept { return (*this)[0]; }

    /// Empty where the command has no key.
    [[nodiscard]] std::string_view routing_key() const noexcept {
        return routing_ == no_routing ? std::string_view{} : (*this)[routing_];
    }

    /// The whole command in wire format.
    [[nodiscard]] std::string_view wire() const noexcept {
        std::string_view bytes = wire_.view();
        bytes.remove_prefix(count_ < 10 ? 1 : 0);
        return bytes;
    }

    /// The first line of `wire()`, such as "*3\r\n", as a copy. Its `view()` gives the bytes.
    [[nodiscard]] detail::SmallBytes<24> header() const {
        return detail::SmallBytes<24>{wire().substr(0, wire().size() - body().size())};
    }

    /// The rest of `wire()`: the arguments.
    [[nodiscard]] std::string_view body() const noexcept { return wire_.view().substr(header_size); }

  private:
    /// The first of what is left, which is shortened by it.
    [[nodiscard]] static std::string_view take_argument(std::string_view& rest) noexcept {
        std::size_t size = 0;
        const std::size_t line = rest.find('\r');
        std::from_chars(rest.data() + 1, rest.data() + line, size);
        const std::string_view argument = rest.substr(line + 2, size);
        rest.remove_prefix(line + 2 + size + 2);
        return argument;
    }

    static constexpr std::size_t header_size =
        5;  // "*24\r\n", or with one digit, behind a byte that is not used
    static constexpr std::size_t no_routing = capacity;

    Command() { std::memcpy(wire_.extend(header_size), " *0\r\n", header_size); }

    void count_up(std::size_t by) {
        count_ += by;
        assert(count_ <= capacity);
        char* header = wire_.data();
        if (count_ < 10) {
            header[2] = static_cast<char>('0' + count_);
        } else {
            header[0] = '*';
            header[1] = static_cast<char>('0' + count_ / 10);
            header[2] = static_cast<char>('0' + count_ % 10);
        }
    }

    [[nodiscard]] static constexpr std::size_t digits_of(std::size_t number) {
        if (number < 10) return 1;
        std::size_t digits = 2;
        for (; number >= 100; number /= 10) ++digits;
        return digits;
    }

    // The line before an argument. Returns its end.
    static char* write_size(char* at, std::size_t size, std::size_t digits) {
        *at++ = '$';
        if (digits == 2) {  // as most are: without a loop
            at[1] = static_cast<char>('0' + size % 10);
            size /= 10;
        } else if (digits > 2) {
            for (std::size_t i = digits; i-- > 1; size /= 10) at[i] = static_cast<char>('0' + size % 10);
        }
        at[0] = static_cast<char>('0' + size);
        at[digits] = '\r';
        at[digits + 1] = '\n';
        return at + digits + 2;
    }

    detail::SmallBytes<760> wire_;  // a release by text, with a key of usual length
    std::size_t count_ = 0;
    std::size_t routing_ = no_routing;
    bool urgent_ = false;
};

}  // namespace kunci
