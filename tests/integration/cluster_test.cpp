// Locks over a cluster URL, while the cluster stays as it is. tests/integration/faults/cluster_test.cpp changes it.
// A cluster takes two seconds to start, so each test makes several checks on one.

#include "support/cluster.hpp"

#include <kunci/hiredis.hpp>

#include "support/cluster_load.hpp"
#include "support/outcomes.hpp"
#include "support/process_facts.hpp"
#include "support/scripted_server.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <latch>
#include <optional>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

namespace kunci::test::cluster_url {
namespace {

using namespace std::chrono_literals;
using failover::has;
using failover::lasting;

/// The name of one lock on each master.
std::vector<std::string> names_on_all(const Cluster& cluster, const std::string& stem = "k") {
    return {cluster.name_on(cluster.node(0), stem), cluster.name_on(cluster.node(1), stem),
            cluster.name_on(cluster.node(2), stem)};
}

/// No try may fail: the options leave no time for a second one.
void expect_all_masters_served(const Cluster& cluster, const std::string& url,
                               const LockOptions& options = {}) {
    SCOPED_TRACE(url);
    Locks locks = client(url);
    for (const std::string& name : names_on_all(cluster)) {
        LockGuard guard = locks.lock(name, options);
        EXPECT_TRUE(has(cluster, guard));
        EXPECT_TRUE(guard.release());
        EXPECT_FALSE(cluster.master_of("lock:" + name).has_key("lock:" + name));
    }
}

/// Expects that `lock()` fails with `code`, and returns the message.
std::string refusal_of(Locks locks, const std::string& name, Errc code, const LockOptions& options) {
    try {
        static_cast<void>(locks.lock(name, options));
        ADD_FAILURE() << "granted";
    } catch (const Error& error) {
        EXPECT_EQ(error.code(), code) << error.what();
        return error.what();
    }
    return {};
}

void expect_bad_seeds_skipped(const Cluster& cluster) {
    const ReservedPort dead;
    RedisServer hung;
    hung.pause();
    for (const int bad : {dead.number(), hung.port()}) {
        const std::string url = Cluster::url_of({bad, cluster.first().port()});
        // The bad seed must not get the 3 s of a last seed. TableSearchTest has its exact time, on a model's clock.
        // In a stall, the good seed may miss its own timeout, which costs a second round.
        EXPECT_LT(time_of([&] { EXPECT_TRUE(client(url).try_lock("seed").was_free()); }), 2s + slack)
            << repeat_if_stalled(25ms) << url;
    }
    hung.resume();
}

void expect_table_fetched_once_for_many_threads(const Cluster& cluster) {
    constexpr int threads = 16;
    cluster.tell_all({"CONFIG", "RESETSTAT"});
    Locks locks = client(Cluster::url_of({cluster.first().port()}));
    std::latch start{threads};
    std::vector<std::jthread> crew;
    crew.reserve(threads);
    for (int i = 0; i < threads; ++i) {
        crew.emplace_back([&, i] {
            start.arrive_and_wait();
            EXPECT_TRUE(locks.try_lock(std::to_string(i)).was_free());
        });
    }
    crew.clear();
    std::size_t fetches = 0;
    for (std::size_t i = 0; i < cluster.size(); ++i) fetches += cluster.node(i).executed("cluster|slots");
    // One for the table, one to confirm it, and one on the new connection to each master.
    EXPECT_LE(fetches, 2U + 3U) << repeat_if_stalled(100ms);
    EXPECT_EQ(cluster.errors("MOVED"), 0U);
}

TEST(ClusterUrl, serves_any_key_through_any_seed) {
    const Cluster cluster({.replicas = 1});
    const std::size_t descriptors = open_descriptors();
    expect_all_masters_served(cluster, cluster.url());
    for (std::size_t i = 0; i < cluster.size(); ++i)  // the last three are replicas
        expect_all_masters_served(cluster, Cluster::url_of({cluster.node(i).port()}));
    std::string by_name = Cluster::url_of({cluster.second().port()});
    expect_all_masters_served(cluster, by_name.replace(by_name.find("127.0.0.1"), 9, "localhost"));
    EXPECT_TRUE(poll_until([&] { return open_descriptors() == descriptors; }, slack));
    expect_bad_seeds_skipped(cluster);
    expect_table_fetched_once_for_many_threads(cluster);

    HiredisConnection connection{Cluster::url_of({cluster.second().port()})};
    EXPECT_EQ(connection.address(), cluster.second().address() + " (cluster)");
    EXPECT_EQ(text(run(connection, {"CLUSTER", "MYID"})), cluster.first().id()) << "a command without a key";
}

void expect_any_braces_routed_at_once(const Cluster& cluster) {
    Locks locks = client(cluster.url());
    FencedStore store{HiredisConnection{cluster.url()}, patience};
    for (const std::string name :
         {"a", "{user:7}:cart", "{}x", "{", "}", "a}b", "}{", "{}{a}", "a{b{c}d}", "\xff"}) {
        SCOPED_TRACE(name);
        const FencingToken older = locks.lock(name, {.fencing = true}).fencing_token();
        const LockGuard guard = locks.lock(name, {.fencing = true});
        EXPECT_TRUE(has(cluster, guard));
        store.set(name, "new", guard.fencing_token());
        EXPECT_THROW(store.set(name, "old", older), FencedOut);
        EXPECT_EQ(store.get(name, guard.fencing_token()), "new");
    }
    EXPECT_EQ(cluster.errors("MOVED"), 0U);
}

void expect_one_thread_refreshes_on_all_masters(const Cluster& cluster) {
    Locks locks = client(cluster.url());
    std::vector<LockGuard> guards;
    const auto hold_until_refreshed = [&](const std::vector<std::string>& names) {
        for (const std::string& name : names) guards.push_back(locks.lock(name, {.ttl = 3s}));
        const TimePoint last = guards.back().valid_until();
        for (const LockGuard& each : guards)
            EXPECT_TRUE(poll_until([&] { return each.valid_until() > last; }, 3s + slack))
                << repeat_if_stalled(1s);
    };
    hold_until_refreshed({cluster.name_on(cluster.first(), "alone")});
    const std::size_t threads = threads_of_this_process();
    hold_until_refreshed(names_on_all(cluster));
    EXPECT_TRUE(poll_until([&] { return threads_of_this_process() <= threads; }, slack));
}

void expect_child_has_its_own_locks(const Cluster& cluster) {
    Locks locks = client(cluster.url());
    const std::vector<std::string> names = names_on_all(cluster, "forked");
    const LockGuard parents = locks.lock(names[0], lasting);
    EXPECT_TRUE(holds_in_child([&] {
        return !locks.try_lock(names[0]).was_free() && locks.lock(names[1]).release() &&
               locks.lock(names[2]).release();
    }));
    EXPECT_TRUE(has(cluster, parents));
    EXPECT_TRUE(locks.lock(names[1]).release());
}

TEST(ClusterUrl, has_fencing_for_any_name_guards_on_all_masters_and_forked_children) {
    const Cluster cluster({.masters = 3});
    expect_any_braces_routed_at_once(cluster);
    expect_one_thread_refreshes_on_all_masters(cluster);
    if (children_can_have_threads) expect_child_has_its_own_locks(cluster);
}

TEST(ClusterUrl, makes_a_new_connection_after_reconnect) {
    const Cluster cluster({.masters = 1});
    HiredisConnection connection{cluster.url()};
    const auto client_id = [&] { return insist(connection, {"CLIENT", "ID"}).integer(); };
    const auto first = client_id();
    EXPECT_EQ(client_id(), first);
    connection.reconnect();
    EXPECT_GT(client_id(), first);
}

TEST(ClusterUrl, waits_for_the_replica_of_the_master_that_has_the_key) {
    Cluster cluster({.masters = 2, .replicas = 1});
    Locks locks{HiredisConnection{cluster.url(), {.acknowledged_by = 1}}, unhurried};
    ClusterNode& replica = cluster.replica_of(cluster.second());
    const std::string asked = cluster.name_on(cluster.first(), "asked");
    cluster.open_slot(slot_of_key("lock:" + asked), cluster.second());
    for (const std::string& name : {cluster.key_of_second(), asked}) {
        // Counted, because a replica of Redis 8 does not list the keys of a slot that its master imports.
        const std::size_t before = replica.executed("set");
        const LockGuard guard = locks.lock(name, lasting);
        EXPECT_GT(replica.executed("set"), before) << name;
    }

    replica.pause();
    EXPECT_TRUE(locks.lock(cluster.key_of_first(), lasting).release());
    for (const std::string& name : {cluster.key_of_second(), asked}) {
        const std::string message = refusal_of(
            Locks{HiredisConnection{cluster.url(), {.acknowledged_by = 1}}}, name, Errc::maybe_executed, {});
        EXPECT_TRUE(contains(message, "replica")) << repeat_if_stalled(200ms) << message;
    }
    replica.resume();
}

/// Gives the user "app" these rules, and no others.
void allow(const Cluster& cluster, const std::string& rules) {
    std::vector<std::string> command{"ACL", "SETUSER", "app", "reset", "on", ">pw"};
    std::istringstream words{rules};
    for (std::string word; words >> word;) command.push_back(word);
    cluster.tell_all(command);
}

TEST(ClusterUrl, logs_in_at_each_node_and_needs_only_the_documented_rights) {
    Cluster cluster({.password = "s3cret"});
    const LockOptions endless{.wait_timeout = 1h};
    expect_all_masters_served(cluster, cluster.url(":s3cret@"));
    refusal_of(client(cluster.url()), "k", Errc::password_required, endless);
    EXPECT_FALSE(
        contains(refusal_of(client(cluster.url(":wr0ng@")), "k", Errc::wrong_password, endless), "wr0ng"));

    const std::string url = cluster.url("app:pw@");
    const std::string any_lock = "+set +get +del +pttl +pexpire +evalsha +eval ~lock:* ";
    allow(cluster, any_lock + "+asking");
    const std::string without_slots = refusal_of(client(url), "k", Errc::acl_denied, endless);
    EXPECT_TRUE(contains(without_slots, "cluster|slots")) << without_slots;

    allow(cluster, any_lock + "+cluster|slots +asking");
    expect_all_masters_served(cluster, url);
    allow(cluster, any_lock + "+cluster|slots +asking +time ~fence*");
    expect_all_masters_served(cluster, url, {.fencing = true});
    const std::string asked = cluster.name_on(cluster.first(), "asked");
    cluster.open_slot(slot_of_key("lock:" + asked), cluster.second());
    EXPECT_TRUE(client(url).lock(asked).release());
    EXPECT_TRUE(client(url).lock(asked, {.fencing = true}).release());

    allow(cluster, any_lock + "+cluster|slots");
    const std::string without_asking = refusal_of(client(url), asked, Errc::cluster_down, {});
    EXPECT_TRUE(contains(without_asking, "+asking")) << without_asking;
}

TEST(ClusterUrl, that_leads_to_a_server_without_cluster_mode_says_so_without_any_wait) {
    const RedisServer server;
    const std::string message =
        refusal_of(client(Cluster::url_of({server.port()})), "k", Errc::misconfigured, {.wait_timeout = 1h});
    EXPECT_TRUE(contains(message, "leave +cluster out of the URL")) << message;
}

TEST(ClusterUrl, says_what_each_seed_did_and_keeps_the_deadline_while_one_hangs) {
    const ReservedPort first;
    const ReservedPort second;
    const std::string message =
        refusal_of(client(Cluster::url_of({first.number(), second.number()})), "k", Errc::unreachable, {});
    for (const int port : {first.number(), second.number()})
        EXPECT_TRUE(contains(message, std::to_string(port) + ": connect: Connection refused")) << message;

    RedisServer hung;
    hung.pause();
    std::optional<HiredisConnection> connection{std::in_place, Cluster::url_of({hung.port()})};
    const TimePoint begun = SteadyClock::now();
    const Outcome outcome = connection->execute(make({"PING"}), within(100ms));
    EXPECT_TRUE(is_not_sent(outcome, Errc::unreachable)) << text(outcome);
    connection.reset();
    EXPECT_LT(SteadyClock::now() - begun, 150ms + slack);
    hung.resume();
}

TEST(ClusterUrl, and_a_sentinel_url_end_a_reply_that_announces_too_many_bytes) {
    for (const std::string kind : {"cluster", "sentinel"}) {
        const ScriptedServer server{{ScriptedServer::answer("\r\n", "*1\r\n$100000000\r\n")}};
        HiredisConnection connection{"redis+" + kind + "://127.0.0.1:" + std::to_string(server.port()) +
                                     "/0"};
        const Outcome outcome = run(connection, {"PING"});
        EXPECT_TRUE(is_not_sent(outcome) && contains(text(outcome), "larger than the limit"))
            << text(outcome);
    }
}

TEST(ClusterUrl, gives_up_on_a_node_that_redirects_to_itself_for_ever) {
    for (const std::string word : {"MOVED", "ASK"}) {
        std::atomic<int> port{0};
        std::atomic<int> tries{0};
        const StandIn node{[&](const std::string& request) -> std::optional<Reply> {
            const std::string name = RespFramer::name_of(request);
            if (name == "ASKING") return Reply::status("OK");
            const Reply address = Reply::array({Reply::string("127.0.0.1"), Reply::integer(port)});
            if (name == "CLUSTER")
                return Reply::array(
                    {Reply::array({Reply::integer(0), Reply::integer(Slots::count - 1), address})});
            if (name != "SET") return std::nullopt;
            ++tries;
            return Reply::error(word + " " + std::to_string(slot_of_key("lock:k")) +
                                " 127.0.0.1:" + std::to_string(port));
        }};
        port = std::stoi(node.url().substr(node.url().rfind(':') + 1));
        refusal_of(client(Cluster::url_of({port})), "k", Errc::cluster_down, {});
        EXPECT_EQ(tries, 6) << "the first try, and five hops after " << word;
    }
}

}  // namespace
}  // namespace kunci::test::cluster_url
