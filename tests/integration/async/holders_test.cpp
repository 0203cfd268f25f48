// `holders()` in its three forms, and its cancellation.
#include "event_loop.hpp"

#include <gtest/gtest.h>

#include <array>
#include <cstddef>
#include <optional>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::test::on_loop::who_holds {

using AsyncHolders = OneServer;

TEST_F(AsyncHolders, are_the_same_in_each_form) {
    server_.command({"SET", "lock:k", std::string(32, 'a') + "/web-1"});
    const LockHolders expected = client(server_).holders("k");
    ASSERT_EQ(expected.list.at(0).label, "web-1");
    EXPECT_EQ(loop_.await(locks_.holders("k")), expected);

    std::error_code error = make_error_code(Errc::no_answer);
    EXPECT_EQ(loop_.await(locks_.holders("k", error)), expected);
    EXPECT_FALSE(error);

    Answer<std::optional<LockHolders>> answer;
    locks_.holders(std::string{"k"}, answer.handler());
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_FALSE(answer.error);
    EXPECT_EQ(*answer.value, expected);
}

TEST_F(AsyncHolders, have_a_label_that_was_made_inside_the_co_await) {
    const auto label_of_holder = [](auto& locks, std::string user) -> asio::awaitable<std::string> {
        const auto guard = co_await locks.lock("k", {.label = "is being edited by user " + user});
        const LockHolders holders = co_await locks.holders("k");
        co_return holders.list.at(0).label;
    };
    EXPECT_EQ(loop_.await(label_of_holder(locks_, "42")), "is being edited by user 42");
}

TEST_F(AsyncHolders, report_a_failure_in_each_form) {
    EXPECT_THROW(static_cast<void>(locks_.holders("")), std::invalid_argument);
    server_.kill();
    EXPECT_THROW(loop_.await(locks_.holders("k")), ConnectionError);
    std::error_code error;
    EXPECT_FALSE(loop_.await(locks_.holders("k", error)));
    EXPECT_EQ(error, Errc::unreachable);

    Answer<std::optional<LockHolders>> answer;
    locks_.holders("k", answer.handler());
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_EQ(answer.error, Errc::unreachable);
    EXPECT_FALSE(*answer.value);
}

TEST_F(AsyncHolders, end_at_a_cancellation_of_any_type_while_the_server_hangs) {
    AsyncDistributedLock patient = loop_.client(server_.url(), {.operation_timeout = 1h});
    warm_up(patient);
    server_.pause();
    for (const Cancellation type : {Cancellation::terminal, Cancellation::total}) {
        Answer<std::optional<LockHolders>> answer;
        patient.holders("k", answer.cancellable());
        answer.signal.emit(type);
        ASSERT_TRUE(loop_.ends(answer));
        EXPECT_EQ(answer.error, Errc::cancelled);
        EXPECT_FALSE(*answer.value);
    }
    server_.resume();
    EXPECT_FALSE(loop_.await(patient.holders("k")).locked);
    EXPECT_TRUE(loop_.runs_dry());
}

TEST(AsyncHoldersOfRedlock, do_without_a_server_that_hangs) {
    std::array<RedisServer, 3> servers;
    Loop loop;
    std::vector<HiredisConnection> connections;
    for (const RedisServer& server : servers) connections.emplace_back(server.url());
    AsyncRedlock locks{loop.executor(), std::move(connections), {.operation_timeout = 1h}};
    servers[2].pause();
    for (const std::size_t each : {0U, 1U})
        servers[each].command({"ZADD", "lock:k", "9000000000000", std::string(32, 'a') + "*/reader"});
    const LockHolders holders = loop.await(locks.holders("k"));
    EXPECT_TRUE(holders.shared);
    EXPECT_EQ(holders.count, 1U);
}

}  // namespace kunci::test::on_loop::who_holds
