// Real sentinels that are foreign, disagree or are replaced, and clients that reach them in roundabout ways.
#include <kunci/engine/redis/net/reply_parts.hpp>
#include <kunci/hiredis.hpp>

#include "support/failover_load.hpp"
#include "support/outcomes.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test::failover::sentinel_witnesses {
namespace {

using namespace std::chrono_literals;

const std::string name = SentinelGroup::name;

/// Whether a client listens to the events of `sentinel`. It does so from its first answer on.
bool is_asked(const Sentinel& sentinel) {
    return contains(sentinel.command({"CLIENT", "LIST"}).text(), " sub=2 ");
}

TEST(SentinelWitnesses, a_foreign_one_with_a_greater_epoch_moves_neither_a_running_client_nor_a_new_one) {
    const RedisServer ours;
    const RedisServer theirs;
    const std::array<Sentinel, 3> group{Sentinel{lagging_behind(name, ours)},
                                        Sentinel{lagging_behind(name, ours)},
                                        Sentinel{lagging_behind(name, ours)}};
    const Sentinel foreign{lagging_behind(name, theirs) + "\nsentinel config-epoch " + name + " 4"};
    Relay address{group[0].port()};
    const std::string url = SentinelGroup::url_of({address.port(), group[1].port(), group[2].port()});
    Locks running = client(url);
    const LockGuard guard = running.lock("k", lasting);

    address.lead_to(foreign.port());
    address.cut();
    ASSERT_TRUE(poll_until([&] { return is_asked(foreign); }, patience));
    EXPECT_TRUE(has(ours, running.lock("later", lasting)));
    // A new client waits only briefly for a second opinion.
    Locks started_later = client(url);
    ASSERT_TRUE(has(ours, started_later.lock("new", lasting))) << repeat_if_stalled(200ms);
    EXPECT_FALSE(started_later.try_lock("k").was_free());
    EXPECT_TRUE(guard.held());
}

TEST(SentinelWitnesses, that_name_three_masters_are_refused_until_two_of_these_are_replicas) {
    const std::array<RedisServer, 3> servers{RedisServer{}, RedisServer{}, RedisServer{}};
    const std::array<Sentinel, 3> apart{Sentinel{lagging_behind(name, servers[0])},
                                        Sentinel{lagging_behind(name, servers[1])},
                                        Sentinel{lagging_behind(name, servers[2])}};
    HiredisConnection connection{SentinelGroup::url_of({apart[0].port(), apart[1].port(), apart[2].port()})};
    std::string refusal;
    // On a busy machine, the first sentinel may be alone for longer than the grace.
    ASSERT_TRUE(poll_until(
        [&] {
            const Outcome outcome = run(connection, {"PING"});
            refusal = text(outcome);
            return is_not_sent(outcome, Errc::witnesses_disagree);
        },
        patience))
        << refusal;
    for (std::size_t i = 0; i < 3; ++i) {
        const std::string word =
            apart[i].address() + ": it names 127.0.0.1:" + std::to_string(servers[i].port());
        EXPECT_TRUE(contains(refusal, word)) << refusal;
    }

    for (const std::size_t i : {0U, 2U})
        servers[i].command({"REPLICAOF", "127.0.0.1", std::to_string(servers[1].port())});
    Locks locks{std::move(connection), unhurried};
    EXPECT_TRUE(has(servers[1], locks.lock("k", lasting)));
}

/// A sentinel that knows the run ID of the master at `port`, and no other sentinel.
struct Watching : Sentinel {
    explicit Watching(int port)
        : Sentinel{"sentinel monitor " + name + " 127.0.0.1 " + std::to_string(port) + " 2\n" +
                   "sentinel rename-command " + name + " PUBLISH NO-SUCH-COMMAND"} {
        const auto has_run_id = [this] {
            return !kunci::detail::field_in(command({"SENTINEL", "MASTER", name}), "runid").empty();
        };
        support_detail::require_soon("the sentinel knows the run ID", has_run_id);
    }
};

TEST(SentinelWitnesses, whose_address_of_the_master_leads_the_client_elsewhere_are_outvoted_or_found_out) {
    const RedisServer master;
    const RedisServer of_client;
    Relay loopback{master.port()};
    const Watching odd{loopback.port()};
    const Watching second{master.port()};
    Watching third{master.port()};
    loopback.lead_to(of_client.port());  // the sentinel keeps its connection

    const auto expect_lock_on_master = [&](const std::vector<int>& ports) {
        const LockGuard guard = client(SentinelGroup::url_of(ports)).lock("k", lasting);
        EXPECT_TRUE(has(master, guard)) << repeat_if_stalled(200ms);
    };
    expect_lock_on_master({odd.port(), second.port(), third.port()});
    expect_lock_on_master({second.port(), third.port(), odd.port()});
    third.kill();
    expect_lock_on_master({odd.port(), second.port(), third.port()});
    expect_lock_on_master({second.port(), odd.port()});
}

TEST(SentinelWitnesses, that_each_give_another_address_of_the_master_lead_there_even_without_info) {
    const RedisServer master;
    const std::array<Relay, 2> ways{Relay{master.port()}, Relay{master.port()}};
    const std::array<Watching, 3> group{Watching{ways[0].port()}, Watching{ways[1].port()},
                                        Watching{master.port()}};
    const std::string url = SentinelGroup::url_of({group[0].port(), group[1].port(), group[2].port()});
    EXPECT_TRUE(has(master, client(url).lock("a", lasting)));
    ASSERT_EQ(master.cli({"ACL", "SETUSER", "default", "-info"}), "OK");
    EXPECT_TRUE(has(master, client(url).lock("b", lasting)));
}

TEST(SentinelWitnesses, that_do_not_know_the_master_give_a_slower_one_its_time) {
    const RedisServer master;
    const Sentinel ignorant;
    const Sentinel knowing{lagging_behind(name, master)};
    Relay slow{knowing.port()};
    slow.delay(Relay::Way::to_client, 20ms, 20ms);
    HiredisConnection connection{SentinelGroup::url_of({ignorant.port(), slow.port()})};
    const Outcome outcome = run(connection, {"PING"});
    EXPECT_TRUE(outcome.has_reply()) << repeat_if_stalled(100ms) << text(outcome);
}

TEST(SentinelWitnesses, that_the_url_lacks_are_learned_and_tell_of_a_failover_when_its_own_is_gone) {
    SentinelGroup group;
    group.fail_over_only_by_hand();
    const IdleHolder idle{group, SentinelGroup::url_of({group.sentinel(0).port()})};
    ASSERT_TRUE(
        poll_until([&] { return is_asked(group.sentinel(1)) && is_asked(group.sentinel(2)); }, patience));
    group.sentinel(0).kill();
    group.start_failover(1);
    const Switch change = group.await_switch(group.server(0), {1, 2});
    ASSERT_TRUE(poll_until([&] { return idle.missing.is_told(); }, patience));
    EXPECT_LE(idle.missing.told_at() - change.at, 300ms + slack);
    EXPECT_TRUE(idle.kept.guard().held() && has(change.master, idle.kept.guard()));
}

TEST(SentinelWitnesses, that_only_give_an_address_are_followed) {
    const std::array<RedisServer, 2> servers{RedisServer{}, RedisServer{}};
    std::atomic<int> port{servers[0].port()};
    const StandIn service{[&](const std::string& request) -> std::optional<Reply> {
        if (!contains(request, "GET-MASTER-ADDR-BY-NAME")) return Reply::error("ERR unknown command");
        return Reply::array({Reply::string("127.0.0.1"), Reply::string(std::to_string(port))});
    }};
    Locks locks = client(SentinelGroup::url_of({service.port()}));
    const Holding holding{locks.lock("k", lasting)};
    EXPECT_TRUE(has(servers[0], holding.guard()));
    port = servers[1].port();
    EXPECT_TRUE(poll_until([&] { return holding.is_told(); }, 1s + 300ms + slack));
    EXPECT_TRUE(has(servers[1], locks.lock("k", lasting)));
}

TEST(SentinelWitnesses, may_announce_an_address_that_only_map_address_makes_reachable) {
    const RedisServer master;
    const Sentinel sentinel{"sentinel monitor " + name + " 127.0.0.1 1 2"};
    std::atomic<bool> knows_it{false};
    const auto map = [&](const HostAndPort& announced) {
        if (!knows_it) throw std::out_of_range{"not yet"};
        EXPECT_EQ(announced.text(), "127.0.0.1:1") << "the hosts of the URL are not mapped";
        return HostAndPort{"localhost", static_cast<std::uint16_t>(master.port())};
    };
    HiredisConnection connection{SentinelGroup::url_of({sentinel.port()}), {.map_address = map}};
    const Outcome refused = run(connection, {"PING"});
    EXPECT_TRUE(is_not_sent(refused) && contains(text(refused), "map_address has thrown for 127.0.0.1:1"))
        << text(refused);
    knows_it = true;
    Locks locks{std::move(connection), unhurried};
    EXPECT_TRUE(has(master, locks.lock("k", lasting)));
}

}  // namespace
}  // namespace kunci::test::failover::sentinel_witnesses
