// Preloaded into a process: shifts its wall clock and its boot clock by what another process writes into a file,
// and slows its name look-ups down. The other clocks are left alone.
#include "wall_clock_file.hpp"

#include <dlfcn.h>
#include <netdb.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>

namespace {

/// In nanoseconds.
std::int64_t offset_of(clockid_t id) {
    static const auto* const offsets = kunci::test::map_clock_offsets();
    if (offsets == nullptr) return 0;
    return id == CLOCK_BOOTTIME ? offsets->boot : offsets->wall;
}

/// Not by `dlsym`: that may free memory, and AddressSanitizer's allocator then reads the clock.
int real_clock(clockid_t id, timespec* result) {
    return static_cast<int>(::syscall(SYS_clock_gettime, id, result));
}

timespec shifted_now(clockid_t id = CLOCK_REALTIME) {
    timespec now{};
    real_clock(id, &now);
    constexpr std::int64_t second = 1'000'000'000;
    const std::int64_t total = now.tv_sec * second + now.tv_nsec + offset_of(id);
    return {static_cast<time_t>(total / second), static_cast<long>(total % second)};
}

}  // namespace

extern "C" {

int clock_gettime(clockid_t id, timespec* result) {
    if (id != CLOCK_REALTIME && id != CLOCK_REALTIME_COARSE && id != CLOCK_BOOTTIME)
        return real_clock(id, result);
    *result = shifted_now(id == CLOCK_BOOTTIME ? id : CLOCK_REALTIME);
    return 0;
}

int gettimeofday(timeval* result, void* /*timezone*/) {
    const timespec now = shifted_now();
    *result = {now.tv_sec, now.tv_nsec / 1000};
    return 0;
}

time_t time(time_t* result) {
    const time_t now = shifted_now().tv_sec;
    if (result != nullptr) *result = now;
    return now;
}

int getaddrinfo(const char* node, const char* service, const addrinfo* hints, addrinfo** result) {
    static auto* const look_up = reinterpret_cast<decltype(&getaddrinfo)>(::dlsym(RTLD_NEXT, "getaddrinfo"));
    const char* slow = std::getenv("KUNCI_SLOW_NAMES");
    const bool by_name = hints == nullptr || (hints->ai_flags & AI_NUMERICHOST) == 0;
    if (slow != nullptr && by_name) ::usleep(static_cast<useconds_t>(std::atoi(slow)) * 1000);
    return look_up(node, service, hints, result);
}

}  // extern "C"
