#pragma once

#include <kunci/detail/assert.hpp>

#include <cstddef>
#include <string_view>

namespace kunci::detail {

/// Returns the beginning of `text`, with at most `most` bytes. It does not end inside a UTF-8 character.
[[nodiscard]] constexpr std::string_view cut_between_characters(std::string_view text,
                                                                std::size_t most) noexcept {
    constexpr std::size_t most_continuation_bytes = 3;
    KUNCI_ASSERT(most >= most_continuation_bytes);
    if (text.size() <= most) return text;
    for (std::size_t back = 0; back <= most_continuation_bytes; ++back) {
        const bool continues = (static_cast<unsigned char>(text[most - back]) & 0xC0U) == 0x80U;
        if (!continues) return {text.data(), most - back};
    }
    return {text.data(), most};  // it is not UTF-8
}

}  // namespace kunci::detail
