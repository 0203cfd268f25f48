#pragma once

// The file through which a `WallClock` sets the time of the processes that preload a shim.

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <cstdint>
#include <cstdlib>

namespace kunci::test {

/// The sums of all steps, in nanoseconds.
struct ClockOffsets {
    std::atomic<std::int64_t> wall;
    std::atomic<std::int64_t> boot;
};

/// Maps the file that KUNCI_WALL_CLOCK names, for the life of the process. Returns null if there is no such file.
[[nodiscard]] inline const ClockOffsets* map_clock_offsets() {
    const char* path = std::getenv("KUNCI_WALL_CLOCK");
    const int fd = path != nullptr ? ::open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) return nullptr;
    const void* page = ::mmap(nullptr, sizeof(ClockOffsets), PROT_READ, MAP_SHARED, fd, 0);
    ::close(fd);
    return page != MAP_FAILED ? static_cast<const ClockOffsets*>(page) : nullptr;
}

}  // namespace kunci::test
