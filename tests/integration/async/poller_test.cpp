// HiredisConnection::Poller keeps the contract of PollableConnection in a plain poll(2) loop.
#include <kunci/connection/async_connection.hpp>
#include <kunci/hiredis.hpp>

#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"

#include <gtest/gtest.h>
#include <poll.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::test::polled {

using namespace std::chrono_literals;

static_assert(PollableConnection<HiredisConnection>);

template <typename Servers>
class PollerOn : public ::testing::Test {
  protected:
    /// Calls `poll()` only when the contract says so. A missed wake-up therefore fails the test.
    template <typename Take>
    auto await(Take take) {
        const Deadline give_up = within(20s);
        while (true) {
            const Deadline until = std::min(poller_.poll(descriptors_), give_up);
            if (auto taken = take()) return *std::move(taken);
            wait_until(until);
            if (SteadyClock::now() >= give_up) throw std::runtime_error("the poller is not woken");
        }
    }
    Completion completion() {
        return await([this] { return poller_.next(); });
    }
    Outcome message() {
        return await([this] { return poller_.next_message(); });
    }
    Outcome execute(const Command& command, Duration time = 1min) {
        poller_.submit(command, within(time), 0);
        return completion().outcome;
    }

    Servers server_;
    HiredisConnection connection_{server_.url()};
    HiredisConnection::Poller poller_{connection_};
    std::vector<Descriptor> descriptors_;

  private:
    void wait_until(Deadline until) {
        std::vector<pollfd> polls;
        for (const Descriptor& each : descriptors_) {
            const int events = (each.wants_input ? POLLIN : 0) | (each.wants_room ? POLLOUT : 0);
            polls.push_back({events != 0 ? each.fd : -1, static_cast<short>(events), 0});
        }
        const auto left =
            std::chrono::ceil<std::chrono::milliseconds>(saturating_until(SteadyClock::now(), until));
        ::poll(polls.data(), polls.size(), static_cast<int>(left.count()));
        for (std::size_t i = 0; i < polls.size(); ++i) {
            descriptors_[i].has_input = (polls[i].revents & (POLLIN | POLLERR | POLLHUP)) != 0;
            descriptors_[i].has_room = (polls[i].revents & (POLLOUT | POLLERR | POLLHUP)) != 0;
        }
    }
};

using Poller = PollerOn<RedisServer>;
using PollerInCluster = PollerOn<Cluster>;

TEST_F(Poller, returns_each_reply_with_its_tag) {
    EXPECT_FALSE(poller_.next());
    for (std::uint64_t tag = 0; tag < 100; ++tag) poller_.submit(Command{"ECHO"}.add(tag), within(1min), tag);
    for (int i = 0; i < 100; ++i) {
        const Completion next = completion();
        EXPECT_EQ(next.outcome.reply().text(), std::to_string(next.tag));
    }
    EXPECT_FALSE(poller_.next());
    EXPECT_EQ(poller_.poll(descriptors_), Deadline::max());
}

TEST_F(Poller, writes_and_reads_more_than_a_socket_holds) {
    const std::string large(8'000'000, 'x');
    poller_.submit(Command{"SET"}.add("large").add(large), within(1min), 0);
    EXPECT_EQ(completion().outcome.reply().text(), "OK");
    EXPECT_EQ(execute(Command{"GETRANGE"}.add("large").add(1).add(60'000)).reply().text().size(), 60'000U);
}

TEST_F(Poller, has_the_outcome_of_a_withdrawn_command_at_once) {
    poller_.submit(Command{"SET"}.add("k").add("v"), within(1min), 7);
    poller_.withdraw(7);
    const std::optional<Completion> withdrawn = poller_.next();
    ASSERT_TRUE(withdrawn);
    EXPECT_EQ(withdrawn->tag, 7U);
    EXPECT_EQ(withdrawn->outcome.fault().delivery, Fault::Delivery::not_sent);
    EXPECT_EQ(execute(Command{"EXISTS"}.add("k")).reply().integer(), 0);
}

TEST_F(Poller, ends_a_late_command_and_gives_its_reply_to_no_other) {
    ASSERT_TRUE(execute(Command{"PING"}).has_reply());
    server_.pause();
    const Duration took =
        time_of([&] { EXPECT_FALSE(execute(Command{"ECHO"}.add("old"), 100ms).has_reply()); });
    EXPECT_GE(took, 100ms);
    EXPECT_LT(took, 100ms + slack);
    server_.resume();
    EXPECT_EQ(execute(Command{"ECHO"}.add("new")).reply().text(), "new");
}

TEST_F(Poller, gives_a_new_connection_a_new_id) {
    std::set<std::uint64_t> ids;
    for (int i = 0; i < 3; ++i) {
        // After a quick restart, the old connection is still trusted. The first command then finds it closed.
        ASSERT_TRUE(execute(Command{"PING"}).has_reply() || execute(Command{"PING"}).has_reply());
        const std::size_t before = ids.size();
        for (const Descriptor& each : descriptors_) ids.insert(each.id);
        EXPECT_GT(ids.size(), before);
        server_.restart();
    }
}

TEST_F(Poller, confirms_a_subscription_and_returns_its_messages_until_a_fault) {
    poller_.subscribe("news", within(1min));
    ASSERT_TRUE(message().has_reply());
    for (const char* text : {"one", "two"}) server_.command({"PUBLISH", "news", text});
    EXPECT_EQ(message().reply().text(), "one");
    EXPECT_EQ(message().reply().text(), "two");
    server_.command({"CLIENT", "KILL", "TYPE", "pubsub"});
    EXPECT_FALSE(message().has_reply());
}

TEST_F(Poller, replaces_and_ends_a_subscription) {
    poller_.subscribe("old", within(1min));
    poller_.subscribe("new", within(1min));
    ASSERT_TRUE(message().has_reply());
    server_.command({"PUBLISH", "old", "stale"});
    for (const char* text : {"fresh", "unread"}) server_.command({"PUBLISH", "new", text});
    EXPECT_EQ(message().reply().text(), "fresh");
    poller_.unsubscribe();
    EXPECT_FALSE(poller_.next_message());
    EXPECT_TRUE(poll_until([&] { return server_.command({"PUBSUB", "CHANNELS"}).elements().empty(); }, 10s));
}

TEST_F(Poller, ends_a_subscription_that_is_not_confirmed_in_time) {
    server_.pause();
    poller_.subscribe("news", within(100ms));
    EXPECT_LT(time_of([&] { EXPECT_FALSE(message().has_reply()); }), 100ms + slack);
    server_.resume();
}

TEST_F(PollerInCluster, subscribes_on_a_master_that_has_hung_and_ends_with_any_master) {
    ClusterNode& hung = server_.second();
    ASSERT_TRUE(execute(Command{"PING"}).has_reply());
    hung.pause();
    poller_.subscribe("news", within(1s));
    ASSERT_TRUE(message().has_reply());
    server_.first().require({"PUBLISH", "news", "meanwhile"});
    EXPECT_EQ(message().reply().text(), "meanwhile");

    hung.resume();
    ASSERT_TRUE(poll_until([&] { return hung.cli({"PUBSUB", "NUMSUB", "news"}) == "news\n1"; }, 10s));
    hung.require({"PUBLISH", "news", "once"});
    EXPECT_EQ(message().reply().text(), "once");
    EXPECT_EQ(server_.first().executed("subscribe"), 1U);
    hung.require({"CLIENT", "KILL", "TYPE", "pubsub"});
    EXPECT_FALSE(message().has_reply());

    for (const ClusterNode* master : {&server_.first(), &server_.second()}) {
        poller_.subscribe("news", within(1min));
        ASSERT_TRUE(message().has_reply());
        master->require({"CLIENT", "KILL", "TYPE", "pubsub"});
        EXPECT_FALSE(message().has_reply());
    }
}

}  // namespace kunci::test::polled
