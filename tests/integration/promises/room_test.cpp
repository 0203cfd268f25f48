// Work in the background never crowds out a call.
#include "fixture.hpp"

namespace kunci::test::promises::room {

using Room = OnEachForm;
INSTANTIATE_TEST_SUITE_P(On, Room, ::testing::ValuesIn(all_forms), name_of_form);

TEST_P(Room, stays_for_release_refresh_and_try_among_many_waiters_on_a_link_that_gets_slow) {
    // A blocking waiter is a thread, of which a sanitizer bears fewer.
    const std::size_t waiters = is_async() ? 900 / servers_.size() : 150;
    constexpr auto one_way = 100ms;
    // With a longer timeout, the client would not take this link for slow.
    std::optional locks{relayed_client(observed(2s))};
    Guard guard = locks->lock("guard", {.ttl = 5min, .wait_timeout = 10s});
    LockToken token = locks->acquire("token", {.ttl = 5min, .wait_timeout = 10s});
    servers_.command({"EVAL",
                      "for i = 0, ARGV[1] do redis.call('set', 'lock:k' .. i, 'stranger', 'ex', 600) end",
                      "0", std::to_string(waiters)});
    for (std::size_t i = 0; i < waiters; ++i) locks->start_waiter(numbered(i), {.wait_timeout = 5min});
    ASSERT_TRUE(observer_.await(Kind::waiting, waiters));
    servers_.each_relay([&](Relay& relay) { relay.delay(Way::both, one_way, one_way); });
    let_pass(1s);  // the polls pile up

    const std::vector<std::function<bool(std::error_code&)>> calls{
        [&](std::error_code& error) { return guard.release(error); },
        [&](std::error_code& error) { return locks->refresh(token, 5min, error); },
        [&](std::error_code& error) { return locks->try_acquire("free", {}, error).has_value(); }};
    std::atomic<std::size_t> ended = 0;
    std::jthread callers{[&] {
        share_out(calls.size(), 3, [&](std::size_t i) {
            std::error_code error;
            EXPECT_TRUE(calls[i](error)) << i << ": " << error.message();
            ++ended;
        });
    }};
    EXPECT_TRUE(poll_until([&] { return ended == calls.size(); }, 15 * one_way + slack));
    servers_.heal();
    callers.join();
    end_service(locks);
}

TEST_P(Room, is_not_taken_by_a_copy_of_a_script_for_each_caller_of_a_server_that_lacks_it) {
    constexpr int callers = 100;
    Client locks = relayed_client();
    servers_.command({"SCRIPT", "FLUSH"});
    servers_.command({"CONFIG", "RESETSTAT"});
    servers_.each_relay([&](Relay& relay) { relay.delay(Way::both, 100ms, 100ms); });

    share_out(callers, callers, [&](std::size_t i) {
        EXPECT_TRUE(locks.try_acquire(numbered(i), {.ttl = 5min, .shared = true})) << i;
    });
    EXPECT_LT(servers_[0].server.executed("eval"), std::size_t{callers / 10});
}

}  // namespace kunci::test::promises::room
