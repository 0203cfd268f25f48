// Each operation is ended after each of its steps, in each way. No key stays, no holder is untold, nothing aborts.
//
// A step is one handler of the loop. The seed picks the rest: a callback or a coroutine, the options, and a trouble.
// KUNCI_TEST_ROUNDS and KUNCI_TEST_SEED make a longer run, or another one.
#include "ends_scene.hpp"
#include "event_loop.hpp"
#include "support/number_of.hpp"

#include <gtest/gtest.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <random>
#include <sstream>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test::on_loop::ends {

constexpr std::array<Order, 6> orders{{{Part::loop, Part::client, Part::guards},
                                       {Part::loop, Part::guards, Part::client},
                                       {Part::client, Part::loop, Part::guards},
                                       {Part::client, Part::guards, Part::loop},
                                       {Part::guards, Part::loop, Part::client},
                                       {Part::guards, Part::client, Part::loop}}};

[[nodiscard]] std::string text_of(const Order& order) {
    constexpr std::array names{"loop", "client", "guards"};
    std::string text = "destroyed in the order:";
    for (const Part part : order) text += std::string{" "} + names.at(static_cast<std::size_t>(part));
    return text;
}

/// The parameter is the number of servers.
class AsyncEnds : public ::testing::TestWithParam<std::size_t> {
  protected:
    /// It leaves nothing of the scene but what it takes away.
    using Ending = std::function<void(Scene&, const Plan&)>;

    void at_each_step(const Ending& ending) {
        SCOPED_TRACE("KUNCI_TEST_SEED=" + std::to_string(seed_));
        for (std::uint64_t round = number_from("KUNCI_TEST_ROUNDS", 1); round > 0; --round) {
            for (std::size_t operation = 0; operation < operation_names.size(); ++operation) {
                Plan plan = some_plan(static_cast<Operation>(operation));
                for (int steps = 0; !HasFailure(); ++steps) {
                    plan.holds_at_least = pick(2) == 0;
                    if (!interrupts(plan, steps, ending)) break;
                }
            }
        }
        // A command may have reached its server after the first look.
        for (const std::string& key : freed_) EXPECT_EQ(servers_.having(key), 0U) << key;
    }

    [[nodiscard]] std::size_t pick(std::size_t count) { return random_() % count; }
    [[nodiscard]] const Order& some_order() { return orders.at(pick(orders.size())); }

    void stop_and_destroy(Scene& scene, const Order& order) {
        SCOPED_TRACE(text_of(order));
        scene.loop().stop();
        for (const Part part : order) {
            scene.destroy(part);
            scene.expect_honest_guards();
        }
    }

    /// The child only leaves its scope. The parent finishes the operation, and still holds its locks.
    void fork_and_go_on(Scene& scene, bool notifies) {
        const Order& order = some_order();
        SCOPED_TRACE("in the child, " + text_of(order));
        prepare_to_fork(idle_threads_);
        if (notifies) scene.loop().notify_fork(Fork::fork_prepare);
        EXPECT_TRUE(holds_in_child([&] {
            if (notifies) scene.loop().notify_fork(Fork::fork_child);
            const bool knows = scene.knows_that_it_holds_nothing();
            for (const Part part : order) scene.destroy(part);
            return knows;
        }));
        if (notifies) scene.loop().notify_fork(Fork::fork_parent);
        scene.expect_honest_guards();
        EXPECT_TRUE(scene.finish());
        EXPECT_TRUE(scene.has_succeeded());
        scene.expect_to_hold();
        stop_and_destroy(scene, some_order());
    }

    Servers servers_{GetParam()};
    /// An operation may fail if its connection is killed.
    bool may_kill_connections_ = true;
    /// If it is set, each scene has a bystander with this TTL, and its key may stay.
    std::optional<Duration> survivor_ttl_;

  private:
    /// What is picked here decides how many steps there are. So it is the same for all of them.
    [[nodiscard]] Plan some_plan(Operation operation) {
        return {.operation = operation,
                .is_awaited = pick(2) == 0,
                .has_bystander = pick(4) != 0 || survivor_ttl_.has_value(),
                .bystander_ttl = survivor_ttl_.value_or(5min),
                .fencing = pick(2) == 0};
    }

    [[nodiscard]] static std::string describe(const Plan& plan, int steps, Trouble trouble) {
        constexpr std::array troubles{"", ", NOSCRIPT", ", killed connections"};
        std::ostringstream text;
        text << operation_names.at(static_cast<std::size_t>(plan.operation)) << " after " << steps << " steps"
             << (plan.is_awaited ? ", awaited" : ", with a callback")
             << (plan.has_bystander ? ", a bystander" : "") << (plan.fencing ? ", fencing" : "")
             << (plan.holds_at_least ? ", hold_at_least" : "")
             << troubles.at(static_cast<std::size_t>(trouble));
        return text.str();
    }

    /// Ends a new scene after so many steps. Returns whether its operation was still running then.
    [[nodiscard]] bool interrupts(const Plan& plan, int steps, const Ending& ending) {
        const auto trouble = static_cast<Trouble>(pick(may_kill_connections_ ? 3 : 2));
        const std::string key = "k" + std::to_string(++scenes_);
        SCOPED_TRACE(key + ": " + describe(plan, steps, trouble));

        Scene scene{servers_, plan, key};
        for (int step = 0; step < steps && !scene.has_ended(); ++step) EXPECT_TRUE(scene.step());
        const bool was_running = !scene.has_ended();
        EXPECT_TRUE(was_running || scene.has_succeeded());
        if (pick(2) == 0) servers_.vacate();
        servers_.cause(trouble);
        const Duration took = time_of([&] { ending(scene, plan); });
        servers_.vacate();

        const bool may_leave_one = servers_.size() > 1 && took >= wait_for_a_minority;
        if (scene.keeps_key()) {
            EXPECT_TRUE(servers_.most_have(key));
        } else {
            if (servers_.size() > 1 && scene.is_granted()) outlive_reservation(key);
            expect_free(key, may_leave_one);
        }
        if (!survivor_ttl_) expect_free(scene.bystander_key(), may_leave_one);
        return was_running;
    }

    /// An acquire ends with its quorum, and may miss the server that has reserved the lock for it. That reservation
    /// ends by itself, long before the TTL.
    void outlive_reservation(const std::string& key) {
        EXPECT_TRUE(poll_until([&] { return !servers_.has_reservation(key); }, in_the_end));
    }

    /// The process may end with the last destructor. So this waits only if a survivor's is still to come.
    void expect_free(const std::string& key, bool may_leave_one) {
        const auto is_free = [&] { return servers_.having(key) == 0 && servers_.waiters(key) == 0; };
        if (poll_until(is_free, survivor_ttl_ ? Patience{in_the_end} : Patience{0s}))
            return freed_.push_back(key);
        EXPECT_TRUE(may_leave_one && !servers_.most_have(key))
            << key << " stays on " << servers_.having(key) << " servers, with " << servers_.waiters(key)
            << " waiters";
    }

    /// A Redlock waits only so long for a key that locks nobody out. A busy machine can take longer.
    static constexpr Duration wait_for_a_minority = 50ms;

    const std::uint64_t seed_ = number_from("KUNCI_TEST_SEED", 1);
    std::mt19937_64 random_ = generator_of_this_test(seed_);
    const std::size_t idle_threads_ = threads_of_this_process();
    std::size_t scenes_ = 0;
    std::vector<std::string> freed_;

    /// With the seed alone, all tests would pick alike.
    [[nodiscard]] static std::mt19937_64 generator_of_this_test(std::uint64_t seed) {
        const auto* test = ::testing::UnitTest::GetInstance()->current_test_info();
        const std::string text = std::to_string(seed) + (test != nullptr ? test->name() : "");
        std::seed_seq sequence(text.begin(), text.end());
        return std::mt19937_64{sequence};
    }
};

TEST_P(AsyncEnds, the_loop_is_stopped_and_all_is_destroyed_in_each_order) {
    for (const Order& order : orders) {
        at_each_step([&](Scene& scene, const Plan&) { stop_and_destroy(scene, order); });
    }
}

TEST_P(AsyncEnds, the_operation_is_cancelled_and_the_loop_goes_on) {
    at_each_step([&](Scene& scene, const Plan& plan) {
        const bool was_granted = scene.is_granted();
        scene.cancel();
        EXPECT_TRUE(scene.finish());
        // Asio may pass a cancellation on to a coroutine in a later handler.
        EXPECT_TRUE(plan.is_awaited || scene.is_granted() == was_granted);
        scene.expect_honest_guards();
        scene.destroy(Part::guards);
        EXPECT_TRUE(plan.operation == Operation::shutdown || scene.loop().runs_dry());
        stop_and_destroy(scene, some_order());
    });
}

TEST_P(AsyncEnds, the_operation_is_cancelled_just_before_the_loop_is_stopped) {
    at_each_step([&](Scene& scene, const Plan&) {
        scene.cancel();
        stop_and_destroy(scene, some_order());
    });
}

TEST_P(AsyncEnds, the_client_is_destroyed_and_the_loop_goes_on) {
    may_kill_connections_ = false;
    at_each_step([&](Scene& scene, const Plan&) {
        scene.destroy(Part::client);
        EXPECT_TRUE(scene.finish());
        EXPECT_TRUE(scene.has_succeeded());
        scene.expect_to_hold();
        scene.destroy(Part::guards);
        EXPECT_TRUE(scene.loop().runs_dry());
        scene.destroy(Part::loop);
    });
}

TEST_P(AsyncEnds, the_client_is_shut_down) {
    at_each_step([&](Scene& scene, const Plan&) {
        scene.shut_down();
        EXPECT_FALSE(servers_.most_have(scene.bystander_key()));
        EXPECT_TRUE(scene.loop().runs_dry());
        EXPECT_TRUE(scene.has_ended());
        stop_and_destroy(scene, some_order());
    });
}

TEST_P(AsyncEnds, a_guard_outlives_the_loop_and_is_told_of_its_loss) {
    survivor_ttl_ = 500ms;
    may_kill_connections_ = false;
    std::vector<std::pair<AsyncLockGuard, std::stop_token>> survivors;
    at_each_step([&](Scene& scene, const Plan&) {
        AsyncLockGuard guard = scene.take_bystander();
        std::stop_token loss = guard.stop_token();
        if (loss.stop_possible()) survivors.emplace_back(std::move(guard), std::move(loss));
        stop_and_destroy(scene, {Part::guards, Part::client, Part::loop});
    });
    for (const auto& survivor : survivors) {
        ASSERT_TRUE(poll_until([&] { return survivor.second.stop_requested(); }, in_the_end));
        EXPECT_FALSE(survivor.first.held());
    }
}

TEST_P(AsyncEnds, a_forked_child_leaves_its_scope) {
    may_kill_connections_ = false;
    at_each_step([&](Scene& scene, const Plan&) { fork_and_go_on(scene, false); });
}

TEST_P(AsyncEnds, a_forked_child_notifies_the_loop_and_leaves_its_scope) {
    may_kill_connections_ = false;
    at_each_step([&](Scene& scene, const Plan&) { fork_and_go_on(scene, true); });
}

INSTANTIATE_TEST_SUITE_P(Servers, AsyncEnds, ::testing::Values(1U, 3U), ::testing::PrintToStringParamName());

}  // namespace kunci::test::on_loop::ends
