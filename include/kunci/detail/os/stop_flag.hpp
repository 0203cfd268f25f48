#pragma once

#include <kunci/detail/assert.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <stop_token>

namespace kunci::detail::os {

/// Marks `source` as stopped without running its callbacks. The standard offers no way to do that, so this
/// sets the flag directly. It relies on the ABI of the standard library.
inline void stop_without_callbacks(const std::stop_source& source) noexcept {
    KUNCI_ASSERT(source.stop_possible());
    // The state begins with two words: the flags, and the number of owners. Their order differs.
#ifdef _LIBCPP_VERSION
    constexpr std::size_t flags = 0;
#else
    constexpr std::size_t flags = 1;
#endif
    constexpr std::uint32_t stop_requested = 1;
    static_assert(sizeof source == sizeof(void*));
    void* state = nullptr;
    std::memcpy(&state, static_cast<const void*>(&source), sizeof state);
    static_cast<std::atomic<std::uint32_t>*>(state)[flags].fetch_or(stop_requested);
}

}  // namespace kunci::detail::os
