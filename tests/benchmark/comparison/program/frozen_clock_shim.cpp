// Preloaded into redis-server in place of support/wall_clock_shim.cpp. The time of day is then the sum of the steps of a
// `WallClock`, and stands still between them. So no key expires because the machine is busy.
#include "../../../support/wall_clock_file.hpp"

#include <sys/time.h>

#include <cstdint>
#include <cstdio>
#include <cstdlib>

extern "C" int gettimeofday(timeval* result, void* /*timezone*/) {
    static const auto* const offsets = kunci::test::map_clock_offsets();
    if (offsets == nullptr) {
        std::perror("cannot map the file that KUNCI_WALL_CLOCK names");
        std::abort();
    }
    const std::int64_t microseconds = offsets->wall / 1000;
    *result = {microseconds / 1'000'000, microseconds % 1'000'000};
    return 0;
}
