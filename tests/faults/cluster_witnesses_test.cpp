// Real nodes that are foreign, half set up or without an address. A cluster takes two seconds to start, so each
// test makes several checks on the same ones.
#include <kunci/hiredis.hpp>

#include "support/cluster_load.hpp"
#include "support/outcomes.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <future>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <vector>

namespace kunci::test::failover::cluster_witnesses {
namespace {

using namespace std::chrono_literals;

/// Leads a client to `node` through a relay, which can give that address to another server.
struct Forwarded {
    explicit Forwarded(const ClusterNode& node) : announced{node.port()}, relay{node.port()} {}

    [[nodiscard]] Locks client(const std::vector<int>& seeds) const {
        const auto map = [this](HostAndPort address) {
            if (address.port == announced) address.port = static_cast<std::uint16_t>(relay.port());
            return address;
        };
        return Locks{HiredisConnection{Cluster::url_of(seeds), {.map_address = map}}, unhurried};
    }

    void give_to(const RedisServer& other) {
        relay.lead_to(other.port());
        relay.cut();
    }

    const int announced;
    Relay relay;
};

void expect_foreign_host_outvoted(const Cluster& ours, const ClusterNode& foreign) {
    const int first = ours.first().port();
    const LockGuard guard =
        client(Cluster::url_of({foreign.port(), first, ours.second().port()})).lock("a", lasting);
    EXPECT_TRUE(has(ours, guard) || stood_still(100ms));

    HiredisConnection torn{Cluster::url_of({foreign.port(), first})};
    const Outcome outcome = run(torn, {"PING"});
    EXPECT_TRUE(is_not_sent(outcome, Errc::witnesses_disagree) || stood_still(100ms)) << text(outcome);
}

void expect_half_set_up_host_skipped(const Cluster& ours) {
    const ClusterNode half;
    half.require({"CLUSTER", "ADDSLOTS", "1"});
    EXPECT_TRUE(has(ours, client(Cluster::url_of({half.port(), ours.first().port()})).lock("b", lasting)));
}

void expect_foreign_master_refused(const Cluster& ours, const ClusterNode& foreign) {
    Forwarded first{ours.first()};
    Locks locks = first.client({first.relay.port()});
    const std::string name = ours.key_of_first();
    const LockGuard guard = locks.lock(name, lasting);
    const std::size_t writes = foreign.executed("set");

    first.give_to(foreign);
    std::error_code error;
    const auto is_refused = [&] {
        return !locks.lock(ours.name_on(ours.first(), "c"), {}, error) && error == Errc::cluster_down;
    };
    EXPECT_TRUE(poll_until(is_refused, patience)) << error.message();
    EXPECT_TRUE(has(ours, locks.lock(ours.key_of_second(), lasting)));
    EXPECT_EQ(foreign.executed("set"), writes);

    first.give_to(ours.first());
    EXPECT_TRUE(has(ours, locks.lock(ours.name_on(ours.first(), "d"), lasting)));
    EXPECT_TRUE(guard.held());
}

void expect_new_cluster_taken(const ClusterNode& old, const Cluster& next) {
    Forwarded only{old};
    Locks locks = only.client({only.relay.port()});
    const Holding holding{locks.lock("e", lasting)};
    only.give_to(next.first());
    EXPECT_TRUE(poll_until([&] { return holding.is_told(); }, 5s + 1s + slack));
    EXPECT_TRUE(has(next, locks.lock("e", lasting)));
}

TEST(ClusterWitnesses, of_another_cluster_are_refused_until_the_known_one_is_gone) {
    auto starting = std::async(std::launch::async, [] { return Cluster{ClusterSettings{.masters = 1}}; });
    const Cluster ours;
    const Cluster theirs = starting.get();
    expect_foreign_host_outvoted(ours, theirs.first());
    expect_half_set_up_host_skipped(ours);
    expect_foreign_master_refused(ours, theirs.first());
    expect_new_cluster_taken(theirs.first(), ours);
}

TEST(ClusterWitnesses, that_have_lost_the_address_of_one_master_serve_the_others) {
    const auto node = [](const char* host, std::int64_t port, const char* id) {
        return Reply::array({Reply::string(host), Reply::integer(port), Reply::string(id)});
    };
    const int lost = slot_of_key("lock:lost");
    std::atomic<int> port{0};
    const StandIn master{[&](const std::string& request) -> std::optional<Reply> {
        if (contains(request, "lock:lost")) return Reply::error("MOVED " + std::to_string(lost) + " :0");
        if (RespFramer::name_of(request) != "CLUSTER") return std::nullopt;
        return Reply::array({Reply::array({Reply::integer(0), Reply::integer(lost - 1), node("", port, "a")}),
                             Reply::array({Reply::integer(lost), Reply::integer(lost), node("", 0, "b")})});
    }};
    port = master.port();
    Locks locks = client(Cluster::url_of({port}));
    EXPECT_TRUE(has(master.real_server(), locks.lock("k", lasting)));
    std::error_code error;
    EXPECT_FALSE(locks.lock("lost", {}, error));
    EXPECT_EQ(error, Errc::cluster_down);
}

// Each MOVED is for a new slot, and several come while one table is on its way.
TEST(ClusterWitnesses, are_heard_by_a_client_that_is_busy_with_redirects) {
    const Cluster cluster({.masters = 1, .replicas = 1});
    Forwarded old{cluster.first()};
    old.relay.delay(Relay::Way::to_client, 10ms, 10ms);
    Locks locks = old.client({old.relay.port()});
    const Holding missing{locks.lock("missing", lasting)};
    cluster.empty_replica_of(cluster.first());
    std::atomic<int> taken{0};
    std::vector<std::jthread> load;
    for (int i = 0; i < 16; ++i) {
        load.emplace_back([&](const std::stop_token& stop) {
            std::error_code ignored;
            while (!stop.stop_requested())
                static_cast<void>(locks.try_lock(std::to_string(++taken), {}, ignored));
        });
    }
    ASSERT_TRUE(poll_until([&] { return taken > 32; }, patience));
    cluster.second().require({"CLUSTER", "FAILOVER", "TAKEOVER"});
    cluster.await_master_after(cluster.first(), 0);
    EXPECT_TRUE(poll_until([&] { return missing.is_told(); }, 1s + slack));
}

}  // namespace
}  // namespace kunci::test::failover::cluster_witnesses
