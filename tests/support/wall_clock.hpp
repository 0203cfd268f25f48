#pragma once

#include "built_file.hpp"
#include "redis_server.hpp"
#include "wall_clock_file.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <chrono>
#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::test {

/// A wall clock that can be set, for processes that are started with `environment()`. Their other clocks go on
/// undisturbed. Thread-safe.
class WallClock {
  public:
    WallClock() {
        const int fd = ::open(path().c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
        if (fd < 0 || ::ftruncate(fd, sizeof(ClockOffsets)) != 0)
            throw std::runtime_error("wall clock: " + path());
        void* page = ::mmap(nullptr, sizeof(ClockOffsets), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        ::close(fd);
        if (page == MAP_FAILED) throw std::runtime_error("wall clock: mmap");
        offsets_ = static_cast<ClockOffsets*>(page);
    }
    WallClock(const WallClock&) = delete;
    WallClock& operator=(const WallClock&) = delete;
    ~WallClock() { ::munmap(offsets_, sizeof(ClockOffsets)); }

    /// Sets it forward, or back.
    void step(std::chrono::nanoseconds by) { offsets_->wall += by.count(); }

    /// Imitates a suspension of the machine: this clock and CLOCK_BOOTTIME jump, and CLOCK_MONOTONIC does not.
    void suspend_for(std::chrono::nanoseconds span) {
        step(span);
        offsets_->boot += span.count();
    }

    [[nodiscard]] std::vector<std::string> environment() const {
        return {"LD_PRELOAD=" + built_file(KUNCI_WALL_CLOCK_SHIM), "KUNCI_WALL_CLOCK=" + path(),
                "ASAN_OPTIONS=verify_asan_link_order=0"};
    }

  private:
    [[nodiscard]] std::string path() const { return directory_.file("offset"); }

    TemporaryDirectory directory_;
    ClockOffsets* offsets_;
};

}  // namespace kunci::test
