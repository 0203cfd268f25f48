// Names in a Sentinel or cluster URL. A function of the test stands in for the system's look-up.
#include <kunci/engine/redis/cluster/cluster.hpp>
#include <kunci/engine/redis/cluster/cluster_map.hpp>
#include <kunci/engine/redis/net/host_names.hpp>
#include <kunci/engine/redis/sentinel/sentinels.hpp>

#include "support/cluster_node.hpp"
#include "support/locks_on_redis.hpp"
#include "support/outcomes.hpp"
#include "support/sentinel_group.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>
#include <netdb.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

namespace kunci::test::host_names {
namespace {

using namespace std::chrono_literals;
using kunci::detail::redis::Addresses;
using kunci::detail::redis::HostNames;

std::atomic<bool> is_slow{false};  // the name "slow" has no answer meanwhile
std::atomic<int> slow_look_ups{0};

/// "both" is 127.0.0.2 and 127.0.0.1, "slow" is 127.0.0.1, and no other name exists.
Addresses look_up(const std::string& host, std::uint16_t port, int /*flags*/) {
    if (host != "both" && host != "slow") return {{}, "name look-up: unknown"};
    Addresses addresses = kunci::detail::redis::get_addresses("127.0.0.1", port, AI_NUMERICHOST);
    if (host == "slow") {
        ++slow_look_ups;
        is_slow.wait(true);
    } else {
        addresses.endpoints.insert(
            addresses.endpoints.begin(),
            kunci::detail::redis::get_addresses("127.0.0.2", port, AI_NUMERICHOST).endpoints.at(0));
    }
    return addresses;
}

class NamesInUrl : public ::testing::Test {
  protected:
    NamesInUrl() {
        is_slow = true;
        slow_look_ups = 0;
    }
    ~NamesInUrl() override { let_answer(); }

    static void let_answer() {
        is_slow = false;
        is_slow.notify_all();
    }

    static kunci::detail::redis::Target target_of(const std::string& url) {
        kunci::detail::redis::Target target{url, {}};
        target.look_up = kunci::detail::redis::SharedLookUps{look_up};
        return target;
    }
};

TEST_F(NamesInUrl, give_all_their_addresses_and_a_slow_one_delays_no_other) {
    const auto target = target_of("redis+cluster://slow:1,both:2,127.0.0.1:2,none:3");
    HostNames names{target, [] {}};
    const auto summary = [&] {
        std::string text;
        const auto hosts = names.hosts();
        for (const auto& each : hosts.contacts) text += each.text() + ", ";
        for (const auto& each : hosts.failures) text += each.why + ", ";
        return text + (hosts.is_pending ? "pending" : "done");
    };
    const auto comes_to = [&](const std::string& text) {
        return poll_until([&] { return summary() == text; }, patience);
    };
    names.refresh(HostNames::Urgency::awaited);
    EXPECT_TRUE(
        comes_to("both:2 (127.0.0.2), both:2 (127.0.0.1), slow:1: name look-up: no answer yet, "
                 "none:3: name look-up: unknown, pending"))
        << summary();
    EXPECT_EQ(names.hosts().failures.at(0).code, Errc::name_timeout);
    EXPECT_EQ(names.hosts().failures.at(1).code, Errc::name_not_found);
    let_answer();
    EXPECT_TRUE(
        comes_to("slow:1 (127.0.0.1), both:2 (127.0.0.2), both:2 (127.0.0.1), "
                 "none:3: name look-up: unknown, done"))
        << summary();
}

TEST_F(NamesInUrl, are_looked_up_once_at_a_time_and_a_late_answer_brings_the_table) {
    std::atomic<int> port{0};
    const StandIn node{[&](const std::string& /*request*/) -> std::optional<Reply> {
        const Reply master =
            Reply::array({Reply::string("127.0.0.1"), Reply::integer(port), Reply::string("id")});
        return Reply::array({Reply::array({Reply::integer(0), Reply::integer(16383), master})});
    }};
    port = node.port();
    const auto target = target_of("redis+cluster://slow:1,slow:" + std::to_string(port));
    kunci::detail::redis::ClusterMap map{target, [](const auto& /*left*/) {}};
    for (int i = 0; i < 3; ++i) EXPECT_TRUE(map.await_masters(within(20ms)).places.empty());
    EXPECT_TRUE(poll_until([] { return slow_look_ups > 0; }, patience));
    EXPECT_EQ(slow_look_ups, 1);
    let_answer();
    EXPECT_EQ(map.await_masters(within(patience)).places.size(), 1U);
}

// A node that has never met another one announces no host.
TEST_F(NamesInUrl, lead_to_the_only_master_though_their_first_address_is_another_server) {
    const ClusterNode master;
    master.require({"CLUSTER", "ADDSLOTS", std::to_string(slot_of_key("k"))});
    const std::string port = std::to_string(master.port());
    const auto expect_master_reached_beside = [&](const RedisServer& first) {
        ASSERT_EQ(first.cli({"CONFIG", "SET", "bind", "127.0.0.2"}), "OK");
        ASSERT_EQ(first.cli({"CONFIG", "SET", "port", port}), "OK");
        const auto target = target_of("redis+cluster://both:" + port);
        kunci::detail::redis::FailoverListeners listeners;
        kunci::detail::redis::Cluster cluster{target, listeners};
        const Outcome id = cluster.execute(Command{"CLUSTER"}.add("MYID"), within(patience), nullptr);
        EXPECT_EQ(text(id), master.id());
    };
    expect_master_reached_beside(ClusterNode{});
    expect_master_reached_beside(RedisServer{});
}

TEST_F(NamesInUrl, lead_to_the_sentinel_at_each_of_their_addresses) {
    const RedisServer master;
    const Sentinel sentinel{lagging_behind("m", master) + "\nbind 127.0.0.1 127.0.0.2"};
    const auto target = target_of("redis+sentinel://both:" + std::to_string(sentinel.port()) + ",slow/m");
    kunci::detail::redis::FailoverListeners listeners;
    kunci::detail::redis::Sentinels sentinels{target, listeners};
    kunci::detail::redis::MasterFinder::Master found;
    EXPECT_FALSE(sentinels.await_master(found, within(patience)));
    EXPECT_EQ(found.address.port, master.port());
    for (const std::string each : {"laddr=127.0.0.1:", "laddr=127.0.0.2:"})
        EXPECT_TRUE(poll_until([&] { return contains(sentinel.command({"CLIENT", "LIST"}).text(), each); },
                               patience));
}

}  // namespace
}  // namespace kunci::test::host_names
