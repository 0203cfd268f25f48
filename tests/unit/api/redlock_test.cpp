// A lock over several model servers: what does not need real ones.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "support/child_process.hpp"
#include "support/repeat_if_stalled.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace {

using kunci::Errc;
using kunci::Redlock;
using kunci::Reply;
using kunci::testing::InMemoryConnection;
using kunci::testing::InMemoryServer;
using kunci::testing::ManualClock;

class RedlockOnModels : public ::testing::Test {
  protected:
    [[nodiscard]] auto locks_on(const std::vector<std::size_t>& which) {
        std::vector<InMemoryConnection> connections;
        for (const std::size_t each : which) connections.push_back(servers_.at(each).connect());
        return Redlock{std::move(connections), clock_};
    }
    /// Whether the background has cleaned up, long before the TTL would have.
    [[nodiscard]] bool are_clean() {
        const auto is_empty = [](const InMemoryServer& each) {
            return each.command({"DBSIZE"}) == Reply::integer(0);
        };
        return kunci::test::poll_until(
            [&] {
                clock_.advance(std::chrono::milliseconds{1});
                return std::ranges::all_of(servers_, is_empty);
            },
            std::chrono::seconds{10});
    }

    ManualClock clock_;
    std::array<InMemoryServer, 3> servers_{InMemoryServer{clock_}, InMemoryServer{clock_},
                                           InMemoryServer{clock_}};
};

TEST_F(RedlockOnModels, refuses_a_server_that_is_there_twice) {
    auto locks = locks_on({0, 1, 0});
    try {
        static_cast<void>(locks.acquire("k"));
        ADD_FAILURE() << "granted";
    } catch (const kunci::ServerError& e) {
        EXPECT_EQ(e.errc(), Errc::misconfigured);
        const std::string what = e.what();
        EXPECT_NE(what.find("number 1 and number 3"), std::string::npos) << what;
    }
    EXPECT_TRUE(are_clean());
}

TEST_F(RedlockOnModels, asks_each_server_only_once_who_it_is) {
    auto locks = locks_on({0, 1, 2});
    for (int i = 0; i < 5; ++i) ASSERT_TRUE(locks.release(locks.acquire("k")));
    for (const auto& each : servers_) {
        std::size_t questions = 0;
        for (const auto& command : each.commands()) questions += command.front() == "INFO" ? 1 : 0;
        EXPECT_EQ(questions, 1U);
    }
}

/// A connection that tells no origins, to the server that a name leads to; to none while that is null.
struct ByName {
    using Calls = kunci::testing::ImmediateCalls<ByName>;

    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline) const {
        const InMemoryServer* server = *name;
        if (server == nullptr) return kunci::Fault::not_sent(Errc::unreachable, "no such host");
        kunci::Outcome outcome = server->connect().execute(command, deadline);
        outcome.set_origin(0);
        return outcome;
    }

    const std::atomic<const InMemoryServer*>* name;
};

TEST_F(RedlockOnModels, asks_a_server_again_who_it_is_after_a_fault_if_the_connection_tells_no_origins) {
    std::array<std::atomic<const InMemoryServer*>, 3> names{&servers_[0], &servers_[1], &servers_[2]};
    Redlock locks{std::vector<ByName>{{&names[0]}, {&names[1]}, {&names[2]}}, clock_};
    EXPECT_TRUE(locks.try_acquire("before"));
    names[2] = nullptr;
    EXPECT_TRUE(locks.try_acquire("away"));
    names[2] = &servers_[1];
    EXPECT_THROW(static_cast<void>(locks.acquire("moved")), kunci::ServerError);
    names[2] = &servers_[2];
    int tries = 0;  // the background may be about to tell an older answer
    std::error_code error;
    EXPECT_TRUE(
        kunci::test::poll_until([&] { return locks.acquire(std::to_string(++tries), {}, error).has_value(); },
                                std::chrono::seconds{10}));
}

TEST_F(RedlockOnModels, tells_what_each_server_has_said) {
    auto locks = locks_on({0, 1, 2});
    for (const std::size_t i : {0U, 1U}) servers_.at(i).command({"SET", "lock:k", "theirs"});
    std::error_code error;
    EXPECT_FALSE(locks.lock("k", {}, error).was_free());
    EXPECT_EQ(error, make_error_code(Errc::lock_held));
    try {
        static_cast<void>(locks.lock("k"));
        ADD_FAILURE() << "granted";
    } catch (const kunci::LockAcquisitionFailed& e) {
        ASSERT_EQ(e.nodes().size(), 3U);
        EXPECT_EQ(e.nodes()[0].error, make_error_code(Errc::lock_held));
        EXPECT_EQ(e.nodes()[1].error, make_error_code(Errc::lock_held));
    }
}

TEST_F(RedlockOnModels, counts_on_the_servers_that_still_have_the_key_and_on_no_others) {
    auto locks = locks_on({0, 1, 2});
    auto token = locks.acquire("k", {.ttl = std::chrono::seconds{60}});
    servers_[1].command({"DEL", "lock:k"});
    ASSERT_TRUE(locks.refresh(token, std::chrono::seconds{5}));
    EXPECT_GT(token.valid_until(), clock_.now() + std::chrono::seconds{50}) << "two have it for a minute";
    servers_[2].command({"DEL", "lock:k"});
    EXPECT_FALSE(locks.refresh(token, std::chrono::seconds{5}));
    EXPECT_LE(token.valid_until(), clock_.now());
}

/// The machine's clock, on which the background is slow: each call from another thread takes a millisecond.
class SlowBackground : public kunci::Clock {
  public:
    [[nodiscard]] kunci::TimePoint now() const noexcept override {
        if (std::this_thread::get_id() != foreground_) kunci::Wakeup{}.wait_for(std::chrono::milliseconds{1});
        return real_.now();
    }
    void sleep_until(kunci::Wakeup& wakeup, kunci::TimePoint until) override {
        real_.sleep_until(wakeup, until);
    }

  private:
    kunci::SystemClock real_;
    const std::thread::id foreground_ = std::this_thread::get_id();
};

/// A server on which somebody else has the lock until it has been asked for `commands` things; for ever, if that is 0. It
/// answers in no time, without a thread.
class TakenAtFirst {
  public:
    using Calls = kunci::testing::ImmediateCalls<TakenAtFirst>;

    TakenAtFirst(InMemoryServer server, std::string_view holder, int commands)
        : server_{std::move(server)}, left_{std::make_shared<std::atomic<int>>(commands)} {
        server_.command({"SET", "lock:k", holder});
    }
    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline) {
        if (--*left_ == 0) server_.command({"DEL", "lock:k"});
        return server_.connect().execute(command, deadline);
    }

  private:
    InMemoryServer server_;
    std::shared_ptr<std::atomic<int>> left_;
};

TEST(RedlockInASplitVote, gets_out_of_its_own_way_though_the_background_is_slow) {
    kunci::SystemClock real;
    SlowBackground clock;
    std::vector<TakenAtFirst> servers;
    for (const int commands : {0, 0, 8, 1, 1}) {
        servers.emplace_back(InMemoryServer{real}, std::to_string(servers.size()), commands);
    }
    Redlock locks{std::move(servers), clock};
    std::error_code error;
    // A key that refuses for 150 ms counts as a holder's, and the third server's refuses several rounds.
    EXPECT_TRUE(locks.lock("k", {.auto_refresh = false}, error).was_free())
        << error.message() << kunci::test::repeat_if_stalled(std::chrono::milliseconds{20});
}

TEST(DistributedLockErrors, know_of_no_nodes) {
    ManualClock clock;
    InMemoryServer server{clock};
    kunci::DistributedLock locks{server.connect(), clock};
    const auto token = locks.acquire("k");
    try {
        static_cast<void>(locks.acquire("k"));
        ADD_FAILURE() << "granted";
    } catch (const kunci::Error& e) {
        EXPECT_TRUE(e.nodes().empty());
    }
}

}  // namespace
