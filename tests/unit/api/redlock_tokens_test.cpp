// What a token of a lock on several servers knows: until when it is valid, and what it has left where.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "support/child_process.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using kunci::LockToken;
using kunci::testing::InMemoryServer;

/// A server that can be away. It answers in no time.
class Node {
  public:
    using Calls = kunci::testing::ImmediateCalls<Node>;

    Node(kunci::Clock& clock, std::string name) : server_{clock}, state_{std::make_shared<State>()} {
        state_->name = std::move(name);
    }

    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline) {
        if (state_->away) return kunci::Fault::not_sent(kunci::Errc::connection_refused, "nobody listens");
        if (state_->before_set && command.name() == "SET") state_->before_set();
        return server_.connect().execute(command, deadline);
    }
    [[nodiscard]] std::string address() const { return state_->name; }

    void leave() const { state_->away = true; }
    void come_back() const { state_->away = false; }
    void before_set(std::function<void()> call) const { state_->before_set = std::move(call); }
    void lose_all() const { server_.command({"FLUSHALL"}); }
    [[nodiscard]] bool is_empty() const { return server_.command({"DBSIZE"}) == kunci::Reply::integer(0); }

  private:
    struct State {
        std::string name;
        std::atomic<bool> away{false};
        std::function<void()> before_set;
    };

    InMemoryServer server_;
    std::shared_ptr<State> state_;
};

class RedlockTokens : public ::testing::Test {
  protected:
    using Locks = kunci::Redlock<Node>;

    [[nodiscard]] Locks locks_on(const std::vector<std::size_t>& which) {
        std::vector<Node> nodes;
        for (const std::size_t each : which) nodes.push_back(nodes_.at(each));
        return Locks{std::move(nodes), clock_};
    }
    [[nodiscard]] Locks all_five() { return locks_on({0, 1, 2, 3, 4}); }

    /// Whether the background finds all that was left, long before the TTL would end it.
    [[nodiscard]] bool are_clean() {
        return kunci::test::poll_until(
            [&] {
                clock_.advance(10ms);
                return std::ranges::all_of(nodes_, &Node::is_empty);
            },
            10s);
    }

    kunci::testing::ManualClock clock_;
    std::vector<Node> nodes_{{clock_, "a"}, {clock_, "b"}, {clock_, "c"}, {clock_, "d"}, {clock_, "e"}};
};

// ---- until when it is valid -------------------------------------------------------------------------------

TEST_F(RedlockTokens, do_not_believe_in_a_quorum_that_a_failed_refresh_has_found_gone) {
    auto locks = locks_on({0, 1, 2});
    nodes_[1].leave();
    LockToken token = locks.acquire("k", {.ttl = 30s});
    nodes_[2].lose_all();
    EXPECT_THROW(static_cast<void>(locks.refresh(token, 30s)), kunci::Error);
    EXPECT_LE(token.valid_until(), clock_.now()) << "one server of three is left";
    std::error_code error;
    EXPECT_FALSE(locks.refresh(token, 30s, error)) << "what is over is not revived";
    EXPECT_FALSE(error);
}

TEST_F(RedlockTokens, get_no_key_back_by_a_refresh) {
    auto locks = locks_on({0, 1, 2});
    LockToken token = locks.acquire("k", {.ttl = 30s});
    nodes_[0].lose_all();
    EXPECT_TRUE(locks.refresh(token, 30s));
    EXPECT_TRUE(nodes_[0].is_empty());
    nodes_[1].lose_all();
    EXPECT_FALSE(locks.refresh(token, 30s));
}

TEST_F(RedlockTokens, believe_as_before_in_the_quorum_that_is_left_when_a_refresh_fails) {
    auto locks = all_five();
    LockToken token = locks.acquire("k", {.ttl = 30s});
    const auto before = token.valid_until();
    nodes_[0].lose_all();
    for (const std::size_t away : {1U, 2U, 3U}) nodes_[away].leave();
    clock_.advance(1s);
    EXPECT_THROW(static_cast<void>(locks.refresh(token, 30s)), kunci::Error);
    EXPECT_EQ(token.valid_until(), before) << "four have it still";
    // One more has lost it, and the quorum is exactly the rest.
    nodes_[1].lose_all();
    nodes_[1].come_back();
    EXPECT_THROW(static_cast<void>(locks.refresh(token, 30s)), kunci::Error);
    EXPECT_EQ(token.valid_until(), before);
    nodes_[2].lose_all();
    nodes_[2].come_back();
    EXPECT_FALSE(locks.refresh(token, 30s));
    EXPECT_LE(token.valid_until(), clock_.now());
}

TEST_F(RedlockTokens, are_valid_no_more_when_a_refresh_or_a_release_has_ended_them) {
    auto locks = all_five();
    LockToken lost = locks.acquire("lost");
    for (const Node& each : nodes_) each.lose_all();
    EXPECT_FALSE(locks.refresh(lost, 30s));
    EXPECT_LE(lost.valid_until(), clock_.now());
    LockToken released = locks.acquire("released");
    EXPECT_TRUE(locks.release(released));
    EXPECT_LE(released.valid_until(), clock_.now());
}

// ---- what it has left -------------------------------------------------------------------------------------

TEST_F(RedlockTokens, are_released_on_a_server_that_was_away_for_longer_than_the_default_ttl) {
    auto locks = locks_on({0, 1, 2});
    LockToken acquired = locks.acquire("acquired", {.ttl = 10min});
    LockToken refreshed = locks.acquire("refreshed", {.ttl = 1s});
    ASSERT_TRUE(locks.refresh(refreshed, 10min));
    const LockToken known = locks.acquire("rebuilt", {.ttl = 10min});
    const LockToken rebuilt{known.key(), known.token()};
    nodes_[2].leave();
    EXPECT_TRUE(locks.release(acquired));
    EXPECT_TRUE(locks.release(refreshed));
    EXPECT_TRUE(locks.release(rebuilt));
    for (int i = 0; i < 500; ++i) clock_.advance(1s);
    nodes_[2].come_back();
    EXPECT_TRUE(are_clean());
}

TEST_F(RedlockTokens, are_released_everywhere_by_a_client_that_names_the_servers_in_another_order) {
    nodes_[2].leave();
    auto locks = locks_on({0, 1, 2});
    LockToken token = locks.acquire("k", {.ttl = 10min});
    nodes_[2].come_back();
    auto others = locks_on({2, 1, 0});
    EXPECT_TRUE(others.release(token));
    EXPECT_TRUE(are_clean());
}

// ---- hold_at_least ----------------------------------------------------------------------------------------

TEST_F(RedlockTokens, leave_nothing_if_the_wait_was_cancelled_as_the_lock_was_granted) {
    auto locks = locks_on({0, 1, 2});
    for (std::size_t last = 0; last < 3; ++last) {
        std::stop_source stop;
        nodes_[last].before_set([&] { stop.request_stop(); });
        const kunci::LockOptions options{
            .ttl = 30s, .wait_timeout = 1s, .hold_at_least = 1h, .cancel = stop.get_token()};
        EXPECT_THROW(static_cast<void>(locks.lock("k", options)), kunci::WaitCancelled);
        EXPECT_TRUE(are_clean());
        nodes_[last].before_set(nullptr);
    }
}

TEST_F(RedlockTokens, leave_nothing_when_the_lock_was_lost) {
    auto locks = locks_on({0, 1, 2});
    auto guard = locks.lock("k", {.ttl = 30s, .auto_refresh = false, .hold_at_least = 1h});
    LockToken token = locks.acquire("token", {.ttl = 30s, .hold_at_least = 1h});
    // It lives on a little longer than the holder may believe.
    clock_.advance_to(guard.valid_until());
    EXPECT_FALSE(guard.held());
    static_cast<void>(locks.release(token));
    EXPECT_TRUE(are_clean());
}

}  // namespace
