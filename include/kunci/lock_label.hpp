#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/detail/utf8.hpp>

#include <array>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <stdexcept>
#include <string_view>
#include <type_traits>

namespace kunci {

/// The type of `LockOptions::label`: a copy of a short text. A string converts to it, and that throws if the string is
/// no valid label. For a text that you do not control, such as a user's name, use `fit()`. Value type; not thread-safe.
class LockLabel {
  public:
    /// The most bytes that a label may have.
    static constexpr std::size_t max_size = 200;

    /// Creates an empty label.
    constexpr LockLabel() noexcept = default;

    /// Copies `text`. Throws `std::invalid_argument` if it is null or too long, or has an ASCII control character.
    template <std::convertible_to<std::string_view> Text>
    constexpr LockLabel(const Text& text) {
        if constexpr (std::is_pointer_v<Text> || std::is_null_pointer_v<Text>) {
            if (text == nullptr) throw std::invalid_argument("kunci: label must not be a null pointer");
        }
        const std::string_view view = text;
        if (view.size() > max_size) refuse();
        for (const char each : view) {
            if (detail::is_ascii_control(each)) refuse();
            bytes_[size_++] = each;
        }
    }

    /// Makes a label of any text. Each ASCII control character becomes a blank. A text that is too long is cut between
    /// two UTF-8 characters, and ends in "...".
    ///
    ///     locks.lock("edit:budget", {.label = kunci::LockLabel::fit("edited by " + user_name)});
    [[nodiscard]] static constexpr LockLabel fit(std::string_view text) noexcept {
        LockLabel label;
        if (text.size() <= max_size) {
            label.append_blanking(text);
            return label;
        }
        constexpr std::string_view ellipsis = "...";
        label.append_blanking(detail::cut_between_characters(text, max_size - ellipsis.size()));
        label.append_blanking(ellipsis);
        return label;
    }

    /// Returns the text. The view ends with this object.
    [[nodiscard]] constexpr std::string_view view() const noexcept { return {bytes_.data(), size_}; }

    /// Compares the texts.
    friend bool operator==(const LockLabel&, const LockLabel&) = default;

  private:
    [[noreturn]] static void refuse() {
        throw std::invalid_argument("kunci: label must have at most 200 bytes, and no control characters");
    }

    constexpr void append_blanking(std::string_view text) noexcept {
        KUNCI_ASSERT(text.size() <= max_size - size_);
        for (const char each : text) bytes_[size_++] = detail::is_ascii_control(each) ? ' ' : each;
    }

    // No `std::string`, so that a label can be a constant, and options are copied without an allocation.
    std::uint8_t size_ = 0;
    std::array<char, max_size> bytes_ = {};
};

}  // namespace kunci
