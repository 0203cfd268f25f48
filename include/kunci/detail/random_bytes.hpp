#pragma once

#include <kunci/detail/os/random.hpp>
#include <kunci/detail/scheduler.hpp>
#include <kunci/detail/token_kind.hpp>

#include <errno.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <system_error>

namespace kunci::detail {

/// Fills `values` with random bytes from the operating system. kunci keeps no generator state that a fork
/// could copy or a bad seed could weaken. In a simulation, the bytes come from the simulation's seed. Throws
/// `std::system_error` if the system's generator is unavailable. Thread-safe.
template <typename T, std::size_t N>
void fill_random(std::array<T, N>& values) {
    constexpr std::size_t size = N * sizeof(T);
    static_assert(size <= os::most_random_bytes);
    if (Scheduler* const scheduler = Scheduler::current()) [[unlikely]]
        return scheduler->fill_random(values.data(), size);
    while (!os::get_random(values.data(), size)) {
        if (errno != EINTR) throw std::system_error(errno, std::generic_category(), "kunci: no random bytes");
    }
}

/// The secret token of one tenure: 32 hexadecimal digits, at least 28 of them random. If the lock is shared, its
/// `kind_of` follows. If the holder has a label, "/" and the label follow. The label is not secret.
class RandomToken {
  public:
    static constexpr std::size_t digits = token_digits;

    /// `limit`: how many may hold the lock together. `notifies`: see `notifies_at_release`.
    explicit RandomToken(std::string_view label = {}, std::int64_t limit = 1, bool notifies = false) {
        std::array<std::uint64_t, 2> bits;  // NOLINT: filled next
        fill_random(bits);
        char* at = text_.extend(digits);
        for (const std::uint64_t half : bits) {  // the digits are random, so their order does not matter
            at = write_digits(half & low_half_of_bytes, at);
            at = write_digits(half >> 4U & low_half_of_bytes, at);
        }
        if (notifies) std::memcpy(at - notify_flag_digits, at - digits, notify_flag_digits);
        if (limit != 1) [[unlikely]]
            add_kind(limit);
        if (label.empty()) return;
        text_.append("/");
        text_.append(label);
    }

    /// Returns the whole token: the digits, then any kind and label.
    [[nodiscard]] std::string_view view() const noexcept { return text_.view(); }

    /// Returns one of two seeds, so that every tenure has different jitter. `which` is 0 or 1.
    [[nodiscard]] std::uint64_t seed(std::size_t which) const noexcept {
        std::uint64_t seed = 0;
        std::memcpy(&seed, view().data() + which * sizeof seed, sizeof seed);
        return seed;
    }

  private:
    static constexpr std::uint64_t each_byte = 0x0101010101010101U;
    static constexpr std::uint64_t low_half_of_bytes = 0x0F * each_byte;

    [[gnu::noinline]] void add_kind(std::int64_t limit) {
        text_.append("*");
        if (limit != no_limit) text_.append(std::to_string(limit));
    }

    /// Writes eight hexadecimal digits, one for each byte of `values`. Returns the end of the output.
    static char* write_digits(std::uint64_t values, char* at) noexcept {
        const std::uint64_t are_letters = (values + 6 * each_byte) >> 4U & each_byte;
        const std::uint64_t text = values + '0' * each_byte + are_letters * ('a' - '0' - 10);
        std::memcpy(at, &text, sizeof text);
        return at + sizeof text;
    }

    TokenBytes text_;
};

}  // namespace kunci::detail
