#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <initializer_list>
#include <string_view>

namespace kunci::fuzz {

/// Turns the fuzzer's bytes into choices. Any bytes are valid, and a seed can be written as text.
class Input {
  public:
    Input(const std::uint8_t* data, std::size_t size) : rest_{reinterpret_cast<const char*>(data), size} {}

    [[nodiscard]] bool is_empty() const { return rest_.empty(); }
    [[nodiscard]] std::string_view rest() const { return rest_; }

    /// Returns '0' after the end.
    [[nodiscard]] char letter() {
        const std::string_view one = take(1);
        return one.empty() ? '0' : one.front();
    }

    /// Returns a number below `count`. A digit stands for itself.
    [[nodiscard]] std::size_t below(std::size_t count) {
        return static_cast<unsigned char>(letter() - '0') % count;
    }
    [[nodiscard]] bool flag() { return below(2) == 1; }

    template <typename Value>
    [[nodiscard]] Value one_of(std::initializer_list<Value> values) {
        return values.begin()[below(values.size())];
    }

    /// Returns the text up to the next newline, and skips that newline.
    [[nodiscard]] std::string_view line() {
        const std::string_view text = take(rest_.find('\n'));
        static_cast<void>(take(1));
        return text;
    }

    /// Returns a number with any bits.
    template <typename Number>
    [[nodiscard]] Number bits() {
        std::array<char, sizeof(Number)> bytes{};
        std::ranges::copy(take(bytes.size()), bytes.begin());
        Number number{};
        std::memcpy(&number, bytes.data(), bytes.size());
        return number;
    }

    /// Returns one of `usual`. The letter '#' is followed by a number with any bits instead.
    template <typename Number>
    [[nodiscard]] Number number(std::initializer_list<Number> usual) {
        if (!rest_.starts_with('#')) return one_of(usual);
        rest_.remove_prefix(1);
        return bits<Number>();
    }

  private:
    [[nodiscard]] std::string_view take(std::size_t most) {
        const std::string_view taken = rest_.substr(0, most);
        rest_.remove_prefix(taken.size());
        return taken;
    }

    std::string_view rest_;
};

}  // namespace kunci::fuzz
