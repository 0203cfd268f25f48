// The blocking with_lock and its relatives, tested as an application would: with the model Redis and a manual clock.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "9e9e210_common.hpp"

#include <cassert>
#include <concepts>
#include <memory>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <system_error>

namespace v9e9e210 {

struct Service {
    bool is_locked(const char* key) { return locks.holders(key).locked; }

    /// A pause that is longer than the default lease.
    void freeze_until(const std::stop_token& stop) {
        assert(clock.await_idle(patience));
        clock.advance(1h);
        await([&] { return stop.stop_requested(); });
    }

    kunci::testing::ManualClock clock;
    kunci::testing::InMemoryServer redis{clock};
    kunci::DistributedLock<decltype(redis.connect())> locks{redis.connect(), clock};
};

int answer() {
    return 42;
}

void must_not_run() {
    assert(false);
}

void work_takes_what_it_needs() {
    Service service;
    kunci::LockOperations& locks = service.locks;
    static_assert(std::same_as<decltype(locks.with_lock("a", {}, must_not_run)), void>);
    assert(locks.with_lock("a", {}, answer) == 42);
    assert(locks.with_lock("a", {}, [&] { return service.is_locked("a"); }));
    assert(*locks.with_lock("a", {}, [] { return std::make_unique<int>(7); }) == 7);
    assert(locks.with_lock("a", {.fencing = true},
                           [](kunci::LockGuard& guard) { return guard.fencing_token().value(); }) > 0);

    std::stop_token kept;
    locks.with_lock("a", {}, [&](const std::stop_token& stop, kunci::LockGuard& guard) {
        assert(!stop.stop_requested() && guard.held());
        kept = stop;
    });
    assert(kept.stop_requested() && !service.is_locked("a"));

    std::stop_source cancel;
    locks.with_lock("a", {.cancel = cancel.get_token()}, [&](const std::stop_token& stop) {
        cancel.request_stop();
        assert(stop.stop_requested());
    });
    assert(!service.is_locked("a"));
}

void the_result_says_whether_the_work_has_run() {
    Service service;
    kunci::LockOperations& locks = service.locks;
    std::error_code error;
    static_assert(std::same_as<decltype(locks.try_with_lock("a", {}, must_not_run)), bool>);
    static_assert(std::same_as<decltype(locks.with_lock("a", {}, must_not_run, error)), bool>);
    static_assert(std::same_as<decltype(locks.try_with_lock("a", {}, answer)), std::optional<int>>);
    assert(locks.try_with_lock("a", {}, [] {}) && locks.try_with_lock("a", {}, answer) == 42);
    assert(locks.with_lock("a", {}, answer, error) == 42 && !error);
    assert(locks.try_with_lock("a", {}, answer, error) == 42 && !error);

    const kunci::LockGuard rival = locks.lock("a");
    assert(throws<kunci::LockAcquisitionFailed>([&] { locks.with_lock("a", {}, must_not_run); }));
    assert(!locks.try_with_lock("a", {}, must_not_run));
    assert(!locks.with_lock("a", {}, must_not_run, error) && error == kunci::Errc::lock_held);
    assert(!locks.try_with_lock("a", {}, must_not_run, error) && !error);
}

void an_exception_of_the_work_frees_the_lock() {
    Service service;
    const auto fail = [] { throw std::range_error{"work"}; };
    std::error_code error;
    assert(throws<std::range_error>([&] { service.locks.with_lock("a", {}, fail); }));
    assert(throws<std::range_error>([&] { return service.locks.with_lock("a", {}, fail, error); }));
    assert(!service.is_locked("a"));
}

void a_loss_counts_however_the_work_ends() {
    Service service;
    const auto freeze = [&](const std::stop_token& stop) { service.freeze_until(stop); };
    assert(throws<kunci::LeaseLost>([&] { service.locks.with_lock("a", {}, freeze); }));
    assert(throws<kunci::LeaseLost>([&] { service.locks.with_lock_all({"b", "c"}, {}, freeze); }));
    std::error_code error;
    assert(!service.locks.try_with_lock("d", {}, freeze, error) && error == kunci::Errc::lease_lost);

    bool has_cause = false;
    try {
        service.locks.with_lock("e", {}, [&](const std::stop_token& stop) {
            freeze(stop);
            throw std::range_error{"work"};
        });
    } catch (const kunci::LeaseLost& lost) {
        has_cause = has_nested<std::range_error>(lost);
    }
    assert(has_cause);
}

void work_runs_under_several_keys() {
    Service service;
    kunci::LockOperations& locks = service.locks;
    std::error_code error;
    assert(locks.with_lock_all({"a", "b"}, {}, [&](kunci::MultiLockGuard& both) {
        return both.held() && service.is_locked("a") && service.is_locked("b");
    }));
    assert(locks.try_with_lock_all({"a", "b"}, {}, answer) == 42);
    assert(locks.with_lock_all({"a", "b"}, {}, answer, error) == 42 && !error);
    assert(locks.try_with_lock_all({"a", "b"}, {}, answer, error) == 42 && !error);

    const kunci::LockGuard rival = locks.lock("b");
    assert(throws<kunci::LockAcquisitionFailed>([&] { locks.with_lock_all({"a", "b"}, {}, must_not_run); }));
    assert(!locks.try_with_lock_all({"a", "b"}, {}, must_not_run));
    assert(!locks.with_lock_all({"a", "b"}, {}, must_not_run, error) && error == kunci::Errc::lock_held);
    assert(!locks.try_with_lock_all({"a", "b"}, {}, must_not_run, error) && !error);
    assert(!service.is_locked("a"));
}

void a_leader_stands_again_after_an_error_that_came_with_its_loss() {
    Service service;
    const kunci::LockGuard rival = service.locks.lock("other", {.ttl = 24h});
    int terms = 0;
    std::stop_token last;
    service.locks.run_as_leader("leader", {}, [&](const std::stop_token& step_down) {
        last = step_down;
        if (++terms > 1) return;
        service.freeze_until(step_down);
        service.locks.with_lock("other", {}, must_not_run);  // throws an Error
    });
    assert(terms == 2 && last.stop_requested());
}

void a_mutex_tells_of_options_that_it_would_ignore() {
    Service service;
    const auto is_refused = [&](const kunci::LockOptions& options) {
        const kunci::DistributedMutex mutex{service.locks, "a", options};
        return throws<std::invalid_argument>([&] { mutex.validate_exclusive(); });
    };
    assert(!is_refused({}) && !is_refused({.limit = 1}));
    assert(is_refused({.shared = true}) && is_refused({.limit = 2}));
}

}  // namespace v9e9e210

int main() {
    v9e9e210::work_takes_what_it_needs();
    v9e9e210::the_result_says_whether_the_work_has_run();
    v9e9e210::an_exception_of_the_work_frees_the_lock();
    v9e9e210::a_loss_counts_however_the_work_ends();
    v9e9e210::work_runs_under_several_keys();
    v9e9e210::a_leader_stands_again_after_an_error_that_came_with_its_loss();
    v9e9e210::a_mutex_tells_of_options_that_it_would_ignore();
    return 0;
}
