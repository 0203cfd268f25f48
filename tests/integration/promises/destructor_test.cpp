// Promise 6: a guard's destructor releases, never throws, and its wait for the server is bounded.
#include "fixture.hpp"
#include "support/process_facts.hpp"

namespace kunci::test::promises::destructor {

using Destructor = OnEachForm;
INSTANTIATE_TEST_SUITE_P(On, Destructor, ::testing::ValuesIn(joined(all_refreshers, shared_forms)),
                         name_of_form);

// kenn/redis-mutex#14
TEST_P(Destructor, releases_when_its_scope_is_left_by_an_exception_or_a_return) {
    Client locks = client();
    const auto body = [&](bool fail) {
        const Guard guard = locks.lock("k", {.ttl = 60s});
        if (fail) throw std::logic_error{"from the body"};
        return guard.held();
    };
    EXPECT_TRUE(body(false));
    EXPECT_TRUE(is_given_back());
    EXPECT_THROW(body(true), std::logic_error);
    EXPECT_TRUE(is_given_back());
}

TEST_P(Destructor, comes_before_the_next_acquire_of_its_client) {
    Client locks = client();
    for (int i = 0; i < 100; ++i) {
        if (i % 10 == 0) servers_.each_server(forget_scripts);  // the release then takes two round trips
        LockOptions options;
        if (i % 2 == 1) options.limit = 1;  // of a shared lock, only a writer needs the release
        ASSERT_TRUE(locks.try_lock("k", options)) << i;
    }
}

// sewenew/redis-plus-plus#563, kenn/redis-mutex#14
TEST_P(Destructor, ends_quietly_and_in_time_on_a_dead_server_also_by_an_exception) {
    constexpr auto timeout = 300ms;
    Client locks = client({.operation_timeout = timeout});
    TimePoint left_body;
    const auto thrown = thrown_by<std::domain_error>([&] {
        const Guard guard = locks.lock("k", {.ttl = 10s, .wait_timeout = 10s});
        servers_.kill();
        left_body = SteadyClock::now();
        throw std::domain_error{"from the body"};
    });
    EXPECT_STREQ(thrown.what(), "from the body");
    EXPECT_LT(SteadyClock::now() - left_body, 2 * timeout + slack);
}

TEST_P(Destructor, ends_in_time_on_a_hung_server_which_is_cleaned_up_later) {
    constexpr auto timeout = 300ms;
    Client locks = client({.operation_timeout = timeout});
    std::optional guard{locks.lock("k", {.ttl = 30s, .wait_timeout = 10s})};
    servers_.pause();
    EXPECT_LT(time_of([&] { guard.reset(); }), 2 * timeout + slack);
    servers_.resume();
    EXPECT_TRUE(servers_.all_lose("k", 2s + slack));
}

TEST_P(Destructor, of_a_guard_that_outlives_its_service_releases) {
    std::optional locks{client()};
    std::optional guard{locks->lock("k", {.ttl = 5min})};
    end_service(locks);
    EXPECT_TRUE(guard->held());
    guard.reset();
    EXPECT_FALSE(servers_.is_taken());
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

TEST_P(Destructor, of_a_guard_that_outlives_the_loop_with_its_client_releases) {
    Client locks = client();
    std::optional guard{locks.lock("k", {.ttl = 5min})};
    runtime_->end();
    EXPECT_TRUE(guard->held());
    guard.reset();
    EXPECT_TRUE(is_given_back());
}

TEST_P(Destructor, of_a_guard_that_outlives_its_service_waits_one_timeout_and_not_two) {
    constexpr auto timeout = 800ms;  // more than the slack
    std::optional locks{client({.operation_timeout = timeout})};
    std::optional guard{locks->lock("k", {.ttl = 30s, .wait_timeout = 10s})};
    end_service(locks);
    const auto trouble = servers_.suffer(freeze);
    EXPECT_LT(time_of([&] { guard.reset(); }), timeout + 50ms + slack);
}

TEST_P(Destructor, of_many_guards_on_a_hung_server_leaves_no_key_thread_or_memory) {
    constexpr std::size_t guards = 400;
    constexpr auto timeout = 100ms;
    const std::size_t threads = threads_of_this_process();
    const auto round = [&](bool hangs) {
        std::optional locks{new_client({.operation_timeout = timeout})};
        std::vector<std::optional<Guard>> held(guards);
        share_out(guards, 8, [&](std::size_t i) {
            held[i] = locks->lock(numbered(i), {.ttl = 30s, .wait_timeout = 10s});
        });
        if (hangs) servers_.pause();
        std::atomic<Duration> longest{Duration::zero()};
        const Duration all = time_of([&] {
            share_out(guards, is_async() ? 2 : 50,
                      [&](std::size_t i) { note_longest(longest, time_of([&] { held[i].reset(); })); });
        });
        servers_.resume();
        // On Asio, two threads would need 20 s if a destructor waited. A single one may meet a busy loop.
        if (!is_async()) {
            EXPECT_LE(longest.load(), 2 * timeout + slack);
        }
        EXPECT_LT(all, 3800ms + slack);
        EXPECT_TRUE(servers_.become_empty(in_the_end)) << "keys are left that live for 30 s";
        end_service(locks);
        EXPECT_TRUE(poll_until([&] { return threads_of_this_process() == threads; }, in_the_end));
    };
    round(false);  // whatever is allocated once
    const std::size_t descriptors = open_descriptors();
    const std::size_t memory = allocated_bytes();
    round(true);
    EXPECT_LE(open_descriptors(), descriptors);
    EXPECT_LT(allocated_bytes(), memory + 32'000 * servers_.size()) << "a guard leaves something behind";
}

}  // namespace kunci::test::promises::destructor
