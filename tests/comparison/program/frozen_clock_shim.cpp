// Preloaded into redis-server in place of support/wall_clock_shim.cpp. The time of day is then the sum of the steps of a
// `WallClock`, and stands still between them. So no key expires because the machine is busy.
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <unistd.h>

#include <atomic>
#include <cstdint>
#include <cstdio>
#include <cstdlib>

namespace {

using Nanoseconds = std::atomic<std::int64_t>;

const Nanoseconds& map_clock() {
    const char* path = std::getenv("KUNCI_WALL_CLOCK");
    const int fd = path != nullptr ? ::open(path, O_RDONLY | O_CLOEXEC) : -1;
    const void* page = ::mmap(nullptr, sizeof(Nanoseconds), PROT_READ, MAP_SHARED, fd, 0);
    if (page == MAP_FAILED) {
        std::perror("cannot map the file that KUNCI_WALL_CLOCK names");
        std::abort();
    }
    ::close(fd);
    return *static_cast<const Nanoseconds*>(page);
}

}  // namespace

extern "C" int gettimeofday(timeval* result, void* /*timezone*/) {
    static const Nanoseconds& clock = map_clock();
    const std::int64_t microseconds = clock.load() / 1000;
    *result = {microseconds / 1'000'000, microseconds % 1'000'000};
    return 0;
}
