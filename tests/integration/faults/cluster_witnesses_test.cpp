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

    [[nodiscard]] HiredisConnection connection() const {
        const auto map = [this](HostAndPort address) {
            if (address.port == announced) address.port = static_cast<std::uint16_t>(relay.port());
            return address;
        };
        return HiredisConnection{Cluster::url_of({relay.port()}), {.map_address = map}};
    }
    [[nodiscard]] Locks client() const { return Locks{connection(), unhurried}; }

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
    EXPECT_TRUE(has(ours, guard)) << repeat_if_stalled(100ms);

    HiredisConnection torn{Cluster::url_of({foreign.port(), first})};
    const Outcome outcome = run(torn, {"PING"});
    EXPECT_TRUE(is_not_sent(outcome, Errc::witnesses_disagree)) << repeat_if_stalled(100ms) << text(outcome);
}

void expect_half_set_up_host_skipped(const Cluster& ours) {
    const ClusterNode half;
    half.require({"CLUSTER", "ADDSLOTS", "1"});
    EXPECT_TRUE(has(ours, client(Cluster::url_of({half.port(), ours.first().port()})).lock("b", lasting)));
}

void expect_foreign_master_refused(const Cluster& ours, const ClusterNode& foreign) {
    Forwarded first{ours.first()};
    Locks locks = first.client();
    const std::string name = ours.key_of_first();
    const LockGuard guard = locks.lock(name, lasting);
    const std::size_t writes = foreign.executed("set");

    first.give_to(foreign);
    std::error_code error;
    const auto is_refused = [&] {
        return !locks.lock(ours.name_on(ours.first(), "c"), {}, error).was_free() &&
               error == Errc::cluster_down;
    };
    EXPECT_TRUE(poll_until(is_refused, patience)) << error.message();
    EXPECT_TRUE(has(ours, locks.lock(ours.key_of_second(), lasting)));
    EXPECT_EQ(foreign.executed("set"), writes);

    first.give_to(ours.first());
    EXPECT_TRUE(has(ours, locks.lock(ours.name_on(ours.first(), "d"), lasting)));
    EXPECT_TRUE(guard.held());
}

/// The subscription tries again and again, and each time asks for the table.
void expect_no_subscription_on_foreign_master(const Cluster& ours, const ClusterNode& foreign) {
    Forwarded first{ours.first()};
    HiredisConnection connection = first.connection();
    ASSERT_EQ(text(run(connection, {"PING"})), "PONG");
    ASSERT_TRUE(run(connection, {"GET", "lock:" + ours.key_of_second()}).has_reply());
    first.give_to(foreign);
    const std::size_t asked = foreign.executed("cluster|slots");
    HiredisConnection::Subscription subscription{connection};
    EXPECT_TRUE(subscription.subscribe("news", within(patience)));
    EXPECT_TRUE(poll_until([&] { return foreign.executed("cluster|slots") >= asked + 4; }, patience));
    EXPECT_EQ(foreign.executed("subscribe"), 0U);
}

void expect_new_cluster_taken(const ClusterNode& old, const Cluster& next) {
    Forwarded only{old};
    Locks locks = only.client();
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
    expect_no_subscription_on_foreign_master(ours, theirs.first());
    expect_new_cluster_taken(theirs.first(), ours);
}

Reply slots_at(int first, int last, int port, const char* id) {
    const Reply node = Reply::array({Reply::string(""), Reply::integer(port), Reply::string(id)});
    return Reply::array({Reply::integer(first), Reply::integer(last), node});
}

// A real node lists a replica only once it has heard of its first write.
TEST(ClusterWitnesses, are_ours_after_a_failover_to_a_replica_that_no_table_has_listed) {
    std::atomic<int> old_port{0};
    std::atomic<int> new_port{0};
    const auto answer = [&](const std::string& request) -> std::optional<Reply> {
        if (contains(request, "NODES")) return Reply::string("new :1 master\nold :2 slave\n");
        if (RespFramer::name_of(request) != "CLUSTER") return std::nullopt;
        return Reply::array(
            {new_port != 0 ? slots_at(0, 16383, new_port, "new") : slots_at(0, 16383, old_port, "old")});
    };
    const StandIn old{answer};
    const StandIn replica{answer};
    const ReservedPort dead;  // with it, a new cluster would be accepted only after 20 s
    old_port = old.port();
    Locks locks = client(Cluster::url_of({old.port(), dead.number()}));
    const Holding holding{locks.lock("k", lasting)};
    new_port = replica.port();
    EXPECT_TRUE(poll_until([&] { return holding.is_told(); }, 1s + slack));
    EXPECT_TRUE(has(replica.real_server(), locks.lock("k", lasting)));
}

TEST(ClusterWitnesses, that_have_lost_the_address_of_one_master_serve_the_others) {
    const int lost = slot_of_key("lock:lost");
    std::atomic<int> port{0};
    const StandIn master{[&](const std::string& request) -> std::optional<Reply> {
        if (contains(request, "lock:lost")) return Reply::error("MOVED " + std::to_string(lost) + " :0");
        if (RespFramer::name_of(request) != "CLUSTER") return std::nullopt;
        return Reply::array({slots_at(0, lost - 1, port, "a"), slots_at(lost, lost, 0, "b")});
    }};
    port = master.port();
    Locks locks = client(Cluster::url_of({port}));
    EXPECT_TRUE(has(master.real_server(), locks.lock("k", lasting)));
    std::error_code error;
    EXPECT_FALSE(locks.lock("lost", {}, error).was_free());
    EXPECT_EQ(error, Errc::cluster_down);
}

// Each MOVED is for a new slot, and several come while one table is on its way.
TEST(ClusterWitnesses, are_heard_by_a_client_that_is_busy_with_redirects) {
    const Cluster cluster({.masters = 1, .replicas = 1});
    Forwarded old{cluster.first()};
    old.relay.delay(Relay::Way::to_client, 10ms, 10ms);
    Locks locks = old.client();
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
