// Leader election, tested as an application would: with the model Redis and the functions that await a manual clock.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include <cassert>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <thread>

using namespace std::chrono_literals;

namespace ab1d898 {

struct Election {
    auto client(const std::string& name) {
        return kunci::DistributedLock{redis.connect(), clock, {.label = name}};
    }

    void stand(const std::stop_token& shutdown, const std::string& name) {
        client(name).run_as_leader("leader", {.ttl = 30s, .cancel = shutdown},
                                   [&](const std::stop_token& step_down) {
                                       std::unique_lock lock{mutex};
                                       leaders += name;
                                       changed.notify_all();
                                       changed.wait(lock, step_down, [] { return false; });
                                   });
    }

    void await_leaders(const std::string& names) {
        std::unique_lock lock{mutex};
        assert(changed.wait_for(lock, 4min, [&] { return leaders == names; }));
    }

    kunci::testing::ManualClock clock;
    kunci::testing::InMemoryServer redis{clock};
    std::mutex mutex;
    std::condition_variable_any changed;
    std::string leaders;  // a letter for each term
};

void a_leader_outlasts_a_loss_and_yields_at_its_shutdown() {
    Election election;
    std::jthread a{[&](const std::stop_token& shutdown) { election.stand(shutdown, "a"); }};
    election.await_leaders("a");
    assert(election.clock.advance_in_steps(2min, 4min));
    election.await_leaders("a");

    assert(election.clock.await_idle(4min));
    election.clock.advance(1min);  // a pause that is longer than the lease
    election.await_leaders("aa");

    const std::jthread b{[&](const std::stop_token& shutdown) { election.stand(shutdown, "b"); }};
    assert(election.clock.await_waiters("leader", 1, 4min));
    a.request_stop();
    a.join();
    assert(election.clock.advance_in_steps(5s, 4min));
    election.await_leaders("aab");
    assert(election.client("page").holders("leader").list.at(0).label == "b");
}

void the_end_of_the_work_ends_the_call() {
    Election election;
    auto locks = election.client("a");
    int terms = 0;
    locks.run_as_leader(
        "leader", {.fencing = true}, [&](const std::stop_token& step_down, const kunci::LockGuard& guard) {
            assert(!step_down.stop_requested() && guard.held() && guard.fencing_token().value() > 0);
            ++terms;
        });
    try {
        locks.run_as_leader("leader", {},
                            [](const std::stop_token& /*step_down*/) { throw std::range_error{"work"}; });
    } catch (const std::range_error&) {
        ++terms;
    }
    assert(terms == 2 && !locks.holders("leader").locked);
}

}  // namespace ab1d898

int main() {
    ab1d898::a_leader_outlasts_a_loss_and_yields_at_its_shutdown();
    ab1d898::the_end_of_the_work_ends_the_call();
    return 0;
}
