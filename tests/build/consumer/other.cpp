#include "other.hpp"

#include <kunci/batch_mutex.hpp>
#include <kunci/recursive_mutex.hpp>
#include <kunci/run_every.hpp>

#include <chrono>
#include <mutex>
#include <stop_token>

bool takes_the_lock(kunci::LockOperations& locks) {
    return locks.try_acquire("daily-notif", {.ttl = std::chrono::seconds{30}}).has_value();
}

bool uses_the_optional_headers(kunci::LockOperations& locks) {
    kunci::BatchMutex stock{locks, "stock"};
    kunci::RecursiveMutex account{locks, "account"};
    std::stop_source shutdown;
    bool holds_both = false;
    kunci::run_every(locks, "digest", std::chrono::hours{1}, {.cancel = shutdown.get_token()}, [&] {
        const std::scoped_lock both{stock, account};
        const std::lock_guard again{account};
        holds_both = stock.held() && account.held();
        shutdown.request_stop();
    });
    return holds_both;
}
