#pragma once

#include <kunci/detail/os/system.hpp>

#include <sys/random.h>
#include <unistd.h>

#include <cstddef>

namespace kunci::detail::os {

/// Up to this many bytes are delivered whole, whatever signals arrive.
inline constexpr std::size_t most_random_bytes = 256;

/// Fills the bytes from the kernel's generator. Needs no descriptor. On failure, returns false and sets errno.
[[nodiscard]] inline bool get_random(void* bytes, std::size_t size) {
#ifdef KUNCI_OS_LINUX_CALLS
    return ::getrandom(bytes, size, 0) == static_cast<ssize_t>(size);
#else
    return ::getentropy(bytes, size) == 0;  // macOS has no getrandom(2)
#endif
}

}  // namespace kunci::detail::os
