#pragma once

#include <kunci/detail/os/system.hpp>

#include <sys/mman.h>

#include <cstddef>

namespace kunci::detail::os {

/// Maps a page that the kernel zeroes in a forked child. The page is never unmapped. Returns null where there
/// is no such page: on macOS, before Linux 4.14, and in some emulators.
[[nodiscard]] inline void* map_page_wiped_by_fork() noexcept {
#ifdef KUNCI_OS_LINUX_CALLS
    constexpr std::size_t size = 1;  // the kernel rounds it up to a page
    void* page = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (page == MAP_FAILED) return nullptr;
    constexpr int wipe_on_fork = 18;  // MADV_WIPEONFORK, which old headers do not define
    constexpr int invalid_advice = -1;
    // A success counts only if invalid advice fails. qemu 7.2 accepts all advice and wipes nothing, so a child
    // would release its parent's locks.
    if (::madvise(page, size, wipe_on_fork) == 0 && ::madvise(page, size, invalid_advice) != 0) return page;
    ::munmap(page, size);
#endif
    return nullptr;
}

}  // namespace kunci::detail::os
