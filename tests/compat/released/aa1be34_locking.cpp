// The everyday uses on a real server: a guard, a token, a mutex, errors and an observer.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include <atomic>
#include <cassert>
#include <chrono>
#include <mutex>
#include <stop_token>
#include <string>
#include <system_error>

using namespace std::chrono_literals;

namespace {

class Counter final : public kunci::Observer {
  public:
    std::atomic<int> held{0};

    void on_event(const kunci::Event& event) override {
        switch (event.kind) {
            case kunci::Event::Kind::acquired:
                ++held;
                break;
            case kunci::Event::Kind::released:
                --held;
                break;
            default:
                break;
        }
    }
};

void with_a_guard(kunci::LockOperations& locks, const Counter& counter) {
    const std::stop_source shutdown;
    const kunci::LockGuard guard = locks.lock("report", {.ttl = 60s,
                                                         .wait_timeout = 10s,
                                                         .retry_interval = 20ms,
                                                         .auto_refresh = true,
                                                         .max_hold = 10min,
                                                         .cancel = shutdown.get_token()});
    assert(guard.held() && guard.remaining() > 30s && !guard.stop_token().stop_requested());
    assert(guard.token().key() == "app:report" && counter.held == 1);
}

void by_hand(kunci::LockOperations& locks) {
    const kunci::LockToken token = locks.acquire("report", kunci::LockOptions{60s, 10s, 50ms, false});
    kunci::LockToken rebuilt{std::string{token.key()}, std::string{token.token()}};
    assert(locks.refresh(rebuilt, 10min) && rebuilt.valid_until() > locks.now() + 5min);
    assert(locks.release(rebuilt));
    assert(!locks.release(token));
}

void refused(kunci::LockOperations& locks) {
    std::error_code error;
    assert(!locks.lock("report", {}, error) && error == kunci::Errc::lock_held);
    try {
        static_cast<void>(locks.lock("report"));
        assert(false);
    } catch (const kunci::LockAcquisitionFailed& failure) {
        assert(failure.errc() == kunci::Errc::lock_held);
    }
}

void with_a_mutex(kunci::LockOperations& locks) {
    kunci::DistributedMutex mutex{locks, "report"};
    const std::scoped_lock lock{mutex};
    assert(mutex.held());
    refused(locks);
}

}  // namespace

int main(int argc, char** argv) {
    assert(argc == 2);
    Counter counter;
    kunci::DistributedLock<kunci::HiredisConnection> locks{
        kunci::HiredisConnection{argv[1]},
        {.key_prefix = "app:", .drift_factor = 0.02, .operation_timeout = 10s, .observer = &counter}};
    with_a_guard(locks, counter);
    assert(counter.held == 0);
    by_hand(locks);
    with_a_mutex(locks);
    return 0;
}
