// Promise 4: an acquire that fails or is cancelled leaves nothing behind.
#include "fixture.hpp"
#include "support/process_facts.hpp"

namespace kunci::test::promises::leftovers {

class Leftovers : public OnEachForm {
  protected:
    /// Tries the lock, and cancels that as soon as `is_time` is true. Returns the error.
    static std::error_code cancel_when(Client& locks, const std::string& key, LockOptions options,
                                       const std::function<bool()>& is_time) {
        std::stop_source cancel;
        options.cancel = cancel.get_token();
        const std::jthread canceller{[&] {
            EXPECT_TRUE(poll_until(is_time, in_the_end));
            cancel.request_stop();
        }};
        std::error_code error;
        if (std::optional<Guard> guard = locks.try_lock(key, options, error)) guard->release();
        return error;
    }

    static inline const LockOptions lasting{.ttl = 5min, .hold_at_least = 5min};
};
INSTANTIATE_TEST_SUITE_P(On, Leftovers, ::testing::ValuesIn(joined(all_forms, shared_forms)), name_of_form);

/// Counts the commands that can put a holder on the server.
std::size_t grants_of(const RedisServer& server) {
    return server.executed("set") + server.executed("zadd");
}

// leandromoreira/redlock-rb#76, redisson/redisson#1966
TEST_P(Leftovers, none_of_an_acquire_that_a_stopped_server_executes_later) {
    Client locks = client({.operation_timeout = 200ms});
    servers_.pause();
    std::error_code error;
    const LockOptions options{.ttl = 30s, .wait_timeout = 400ms, .hold_at_least = 5min};
    const auto took = time_of([&] { EXPECT_FALSE(locks.try_lock("k", options, error)); });
    EXPECT_EQ(error, Errc::maybe_executed) << error.message();
    EXPECT_GE(took, 400ms);
    EXPECT_LE(took, 400ms + slack);
    servers_.resume();
    EXPECT_TRUE(servers_.all_lose("k", 1s + slack));
    EXPECT_TRUE(locks.try_lock("k", {.ttl = 30s, .wait_timeout = 10s, .limit = 1}));
}

// redisson/redisson#1966
TEST_P(Leftovers, none_are_kept_alive_for_a_caller_who_never_got_the_lock) {
    Client locks = new_client({.operation_timeout = 200ms});
    {
        const auto trouble = servers_.suffer(
            [](Bench& bench) { return std::make_shared<PausedClients>(bench.server, "ALL", 800ms); });
        std::error_code error;
        EXPECT_FALSE(locks.lock("k", {.ttl = 1s, .wait_timeout = 300ms}, error)) << repeat_if_stalled(200ms);
    }
    Client other = new_client();
    EXPECT_LE(time_of([&] { EXPECT_TRUE(other.lock("k", {.wait_timeout = 5s, .limit = 1}).held()); }),
              1s + slack);
}

// spring-projects/spring-integration#1888
TEST_P(Leftovers, none_of_a_release_that_fails_on_the_wire_block_this_process) {
    Client locks = relayed_client({.operation_timeout = 100ms});
    Guard guard = locks.lock("k", {.ttl = 400ms, .wait_timeout = 10s, .auto_refresh = false});
    {
        const auto trouble = servers_.suffer(black_hole);
        std::error_code error;
        EXPECT_FALSE(guard.release(error));
        EXPECT_EQ(error, Errc::maybe_executed) << repeat_if_stalled(100ms) << error.message();
    }
    EXPECT_TRUE(locks.lock("k", {.ttl = 1s, .wait_timeout = 5s, .limit = 1}).held());
}

TEST_P(Leftovers, none_of_a_thousand_tries_while_the_server_stands_still) {
    const std::size_t threads = threads_of_this_process();
    std::optional locks{client({.operation_timeout = 200ms})};
    const std::size_t descriptors = open_descriptors();
    servers_.pause();
    // On Asio, a try also waits for room.
    const auto longest = is_async() ? 6 * 200ms : 200ms;
    const TimePoint end = within(1500ms);
    share_out(1000, 100, [&](std::size_t i) {
        if (i > 100 && SteadyClock::now() >= end) return;  // a slow machine still makes over a hundred
        std::error_code error;
        const Duration took =
            time_of([&] { EXPECT_FALSE(locks->try_lock(numbered(i), {.ttl = 30s}, error)); });
        EXPECT_TRUE(error == Errc::maybe_executed || error == Errc::unreachable) << error.message();
        EXPECT_LT(took, longest + slack);
    });
    servers_.resume();
    EXPECT_TRUE(servers_.become_empty(in_the_end)) << "orphans are left that live for 30 s";
    end_service(locks);  // it looks out for late orphans for 30 s otherwise
    EXPECT_TRUE(poll_until([&] { return threads_of_this_process() == threads; }, in_the_end));
    EXPECT_LE(open_descriptors(), descriptors);
}

// blnkfinance/blnk#354
TEST_P(Leftovers, none_of_a_cancelled_wait_which_ends_at_once) {
    servers_.occupy();
    Client locks = client(observed());
    std::stop_source cancel;
    std::atomic<TimePoint> cancelled{};
    const std::jthread canceller{[&] {
        EXPECT_TRUE(observer_.await(Kind::waiting));
        cancelled = SteadyClock::now();
        cancel.request_stop();
    }};
    try {
        locks.lock("k", {.wait_timeout = 60s, .retry_interval = 30s, .cancel = cancel.get_token()});
        ADD_FAILURE() << "granted";
    } catch (const std::system_error& error) {
        EXPECT_EQ(error.code(), Errc::cancelled);
        EXPECT_EQ(dynamic_cast<const WaitCancelled*>(&error) != nullptr, form_.api != Api::asio)
            << "Asio throws its own error";
    }
    EXPECT_LT(SteadyClock::now() - cancelled.load(), slack);
    EXPECT_EQ(servers_.owner(), "stranger");
    EXPECT_TRUE(poll_until([&] { return servers_.keys() == servers_.size(); }, 2s + slack));
    servers_.command({"DEL", "lock:k"});
    EXPECT_TRUE(new_client().try_lock("k"));
}

TEST_P(Leftovers, none_of_a_cancelled_acquire_whose_grant_comes_late) {
    Client locks = relayed_client();
    servers_.each_relay([](Relay& relay) { relay.hold(Way::to_client); });
    EXPECT_EQ(cancel_when(locks, "k", lasting, [&] { return servers_.copies() == servers_.size(); }),
              Errc::cancelled);
    servers_.heal();
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

TEST_P(Leftovers, none_of_a_cancelled_acquire_that_a_hung_majority_executes_later) {
    Client locks = relayed_client();
    const std::string long_key(2000, 'k');  // so that no late release of the warm-up passes for the acquire
    const auto sent = [&] { return servers_[0].relay.bytes(Way::to_server); };
    const auto before = sent();
    const std::size_t grants = grants_of(servers_[0].server);
    {
        const auto first = freeze(servers_[0]);
        const auto second = is_redlock() ? freeze(servers_[1]) : nullptr;
        const auto is_sent = [&] { return sent() >= before + long_key.size(); };
        EXPECT_EQ(cancel_when(locks, long_key, lasting, is_sent), Errc::cancelled);
    }
    EXPECT_TRUE(poll_until([&] { return grants_of(servers_[0].server) > grants; }, in_the_end));
    EXPECT_TRUE(servers_.become_empty(in_the_end));
    if (!is_shared() || !is_redlock()) {  // each shared claim of a Redlock tests its server with more
        EXPECT_EQ(grants_of(servers_[0].server), grants + 1);
    }
}

TEST_P(Leftovers, none_of_a_cancelled_acquire_whose_reply_is_lost) {
    Client locks = relayed_client();
    servers_.each_relay([](Relay& relay) { relay.drop(Way::to_client); });
    EXPECT_EQ(cancel_when(locks, "k", lasting, [&] { return servers_.copies() == servers_.size(); }),
              Errc::cancelled);
    servers_.each_relay([](Relay& relay) {
        relay.cut();
        EXPECT_TRUE(poll_until([&] { return relay.accepted() > 1 || relay.open() == 0; }, in_the_end));
        relay.heal();
        relay.cut();  // a connection that was made meanwhile has lost a reply
    });
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

TEST_P(Leftovers, none_of_a_cancelled_acquire_refuse_the_next_one_though_a_minority_hangs) {
    Client locks = relayed_client({.operation_timeout = 5s});
    servers_.each_relay([](Relay& relay) { relay.delay(Way::to_client, 30ms, 30ms); });
    const auto trouble = is_redlock() ? freeze(servers_[2]) : nullptr;
    for (std::size_t i = 0; i < 5; ++i) {
        const std::string key = numbered(i);
        const std::size_t before = grants_of(servers_[0].server);
        static_cast<void>(
            cancel_when(locks, key, {}, [&] { return grants_of(servers_[0].server) > before; }));
        std::optional<Guard> next = locks.try_lock(key, {.limit = 1});
        ASSERT_TRUE(next) << i;
        EXPECT_TRUE(next->release());
    }
}

// blnkfinance/blnk#354
TEST_P(Leftovers, none_of_a_guard_whose_work_was_cancelled) {
    Client locks = client();
    std::stop_source work;
    {
        const Guard guard = locks.lock("k", {.ttl = 60s, .cancel = work.get_token()});
        work.request_stop();
    }
    EXPECT_TRUE(is_given_back());
}

/// A quorum goes on at full speed while the third server is silent, so the releases for that server pile up.
class Backlog : public OnEachForm {
  protected:
    static constexpr std::size_t limit = 1000;  // the releases owed to a silent server, by limits.md

    [[nodiscard]] Relay& relay() const { return servers_[2].relay; }
    [[nodiscard]] std::size_t grants() const { return grants_of(servers_[2].server); }
    void heal() const {
        relay().heal();
        relay().cut();  // its connections have lost bytes
    }

    /// Takes many locks, whose releases then vanish on their way to the third server.
    void lose_many_releases(Client& locks) const {
        const std::size_t before = grants();
        std::vector<Guard> guards;
        for (std::size_t i = 0; i < 2 * limit; ++i) guards.push_back(locks.lock(numbered(i), {.ttl = 5min}));
        ASSERT_TRUE(poll_until([&] { return grants() > before; }, in_the_end));
        relay().drop(Way::both);
        for (Guard& each : guards) EXPECT_TRUE(each.release());
    }
};
INSTANTIATE_TEST_SUITE_P(On, Backlog, ::testing::Values(blocking_forms[1], asio_forms[1]), name_of_form);

TEST_P(Backlog, leaves_no_key_that_the_server_has_granted) {
    Client locks = relayed_client();
    lose_many_releases(locks);
    heal();
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

TEST_P(Backlog, leaves_no_key_of_an_acquire_whose_reply_is_lost) {
    Client locks = relayed_client();
    relay().drop(Way::to_client);
    lose_many_releases(locks);
    heal();
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

TEST_P(Backlog, keeps_further_acquires_from_the_server_until_it_replies) {
    Client locks = relayed_client();
    relay().drop(Way::to_client);
    std::size_t next_key = 0;
    const auto grants_among = [&](std::size_t acquires) {
        const std::size_t before = grants();
        for (std::size_t i = 0; i < acquires; ++i)
            EXPECT_TRUE(locks.lock(numbered(next_key++), {.ttl = 5min}).release());
        return grants() - before;
    };
    EXPECT_GT(grants_among(limit), 0U);  // outside the wait, since a busy machine may need longer for it
    EXPECT_TRUE(poll_until([&] { return grants_among(limit / 2) == 0; }, in_the_end));
    const Guard guard = locks.lock("k");
    heal();
    EXPECT_TRUE(servers_.all_get("k"));
}

}  // namespace kunci::test::promises::leftovers
