// Release 27c95ef put `label` before `observer`, and `own_refresher` and `fencing` before `max_hold`. A list without names that
// was written for aa1be34 must not set these by mistake: it is a compile error, and naming the members mends it.
// EXPECT: could not convert|cannot convert|no viable conversion

#include <kunci/client_options.hpp>
#include <kunci/lock_options.hpp>

#include <chrono>
#include <optional>
#include <stop_token>

using namespace std::chrono_literals;
using kunci::ClientOptions;
using kunci::LockOptions;
using kunci::TimeSpan;

class Logger : public kunci::Observer {
    void on_event(const kunci::Event& /*event*/) override {}
};

template <typename T>
concept FitsFourthOfClient = requires(T observer) {
    ClientOptions{"app:", 0.01, 1s, observer};
};
template <typename T>
concept FitsFifthOfLock = requires(T max_hold) {
    LockOptions{30s, 2s, 50ms, true, max_hold};
};
template <typename T>
concept FitsFifthOfLockInBraces = requires(T max_hold) {
    LockOptions{30s, 2s, 50ms, true, {max_hold}};
};
template <typename T>
concept FitsSixthOfLock = requires(T cancel) {
    LockOptions{30s, 2s, 50ms, true, {}, cancel};
};

// The concepts can be true, so a false one below is no slip in them.
static_assert(FitsFourthOfClient<const char*>);
static_assert(FitsFifthOfLock<bool> && FitsFifthOfLockInBraces<bool> && FitsSixthOfLock<bool>);

static_assert(!FitsFourthOfClient<kunci::Observer*> && !FitsFourthOfClient<Logger*>);
template <typename... T>
constexpr bool none_fits_fifth_of_lock = (... && (!FitsFifthOfLock<T> && !FitsFifthOfLockInBraces<T>));
static_assert(
    none_fits_fifth_of_lock<std::chrono::minutes, std::chrono::duration<double>, TimeSpan, std::nullopt_t,
                            std::optional<TimeSpan>, std::optional<std::chrono::minutes>>);
static_assert(!FitsSixthOfLock<std::stop_token>);

ClientOptions client_options(Logger& logger) {
#ifdef REJECT
    return {"app:", 0.01, 1s, &logger};
#else
    return {.key_prefix = "app:", .drift_factor = 0.01, .operation_timeout = 1s, .observer = &logger};
#endif
}

LockOptions lock_options() {
#ifdef REJECT
    return {30s, 2s, 50ms, true, 10min};
#else
    return {.ttl = 30s, .wait_timeout = 2s, .retry_interval = 50ms, .auto_refresh = true, .max_hold = 10min};
#endif
}
