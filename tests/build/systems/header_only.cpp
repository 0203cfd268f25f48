// For the build for macOS: the library header-only, and what can be checked without running it.
#include <kunci/hiredis.hpp>
#include <kunci/testing.hpp>
#include <kunci/testing/simulation.hpp>

#include <chrono>
#include <cstdint>
#include <ratio>

// The first count of this tick that overflows. In a double, its product rounds down and seems to fit.
using OddTicks = std::chrono::duration<std::int64_t, std::ratio<103, 1'000'000'000>>;
static_assert(kunci::TimeSpan{OddTicks{89'547'301'328'687'144}} == kunci::TimeSpan::max());

int main(int argc, char** argv) {
    return argc == 2 && kunci::RedisLock{argv[1]}.try_lock("k").was_free() ? 0 : 1;
}
