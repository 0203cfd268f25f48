// A list is complete or says that it is not, and its pages stay small and quick, also while servers fail.
#include <kunci/adapters/admin/impl/cursor.hpp>
#include <kunci/admin.hpp>

#include "admin_helpers.hpp"
#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/mentions.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"
#include "support/resp_framer.hpp"
#include "support/sentinel_group.hpp"
#include "support/stand_in.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <optional>
#include <random>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test::admin {

using namespace std::chrono_literals;
using Random = std::mt19937;

/// Reads lists in pages of random sizes, some by another admin, as another process would. `disturb` runs between two pages,
/// and `mend` after each list and each error. Each list must have all of `held`, and only those.
void expect_complete_lists(const std::string& urls, const Names& held,
                           const std::function<void(Random&)>& disturb, const std::function<void()>& mend,
                           unsigned seeds) {
    const std::set<std::string> wanted{held.begin(), held.end()};
    const LockAdmin usual{urls, unhurried};
    unsigned complete = 0;
    for (unsigned seed = 1; seed <= seeds; ++seed) {
        Random random{seed};
        ListOptions options{.page_size = 5 + random() % 40, .names_only = random() % 4 == 0};
        std::set<std::string> listed;
        int errors = 0;
        for (bool is_over = false; !is_over && errors < 3;) {
            try {
                const LockPage page = (random() % 8 == 0 ? LockAdmin{urls, unhurried} : usual).list(options);
                for (const LockStatus& each : page.locks) listed.insert(each.key);
                options.cursor = page.next;
                is_over = page.next.empty();
                if (!is_over) disturb(random);
            } catch (const Error&) {  // it has said that locks could be missing, and the page may be repeated
                ++errors;
                mend();
            }
        }
        mend();
        if (errors == 3) continue;
        EXPECT_EQ(listed, wanted) << "seed " << seed;
        ++complete;
    }
    EXPECT_GT(complete, seeds / 2);
}

TEST(AdminList, is_complete_on_a_server_that_restarts_with_its_data) {
    RedisServer server;
    const Names held = fill(server, "lock:", 150);
    fill(server, "other:", 300);
    server.command({"SAVE"});
    const auto disturb = [&](Random& random) {
        if (random() % 12 == 0) server.restart();
    };
    expect_complete_lists(server.url(), held, disturb, [] {}, 8);
}

TEST(AdminList, is_complete_on_a_redlock_whose_servers_fail_and_get_their_keys_back) {
    std::array<RedisServer, 3> servers;
    Names held;
    for (const RedisServer& each : servers) held = fill(each, "lock:", 150);
    // One server at a time lacks keys or is down, so a quorum has each lock all along.
    std::optional<std::size_t> victim;
    bool is_down = false;
    const auto mend = [&] {
        if (!victim) return;
        if (std::exchange(is_down, false)) servers[*victim].restart();
        fill(servers[*std::exchange(victim, std::nullopt)], "lock:", 150);
    };
    int faults = 0;
    const auto disturb = [&](Random& random) {
        if (random() % 3 != 0) return;
        if (victim) return mend();
        if (++faults > 2) return;  // a lock that each server lacks just when it is searched is missed
        victim = random() % servers.size();
        is_down = random() % 3 == 0;
        is_down ? servers[*victim].kill() : static_cast<void>(servers[*victim].command({"FLUSHALL"}));
    };
    const auto after_list = [&] {
        mend();
        faults = 0;
    };
    expect_complete_lists(servers[0].url() + ' ' + servers[1].url() + ' ' + servers[2].url(), held, disturb,
                          after_list, 20);
}

TEST(AdminList, is_complete_behind_sentinels_that_fail_over) {
    SentinelGroup group;
    const Names held = fill(group.master(), "lock:", 150);
    for (std::size_t i = 0; i < SentinelGroup::size; ++i)
        ASSERT_TRUE(poll_until([&] { return group.server(i).cli({"DBSIZE"}) == "150"; }, 20s));
    bool has_failed_over = false;
    const auto disturb = [&](Random& random) {
        if (random() % 2 == 0 || std::exchange(has_failed_over, true)) return;
        const RedisServer& old = group.master();
        group.start_failover();
        static_cast<void>(group.await_switch(old));
    };
    expect_complete_lists(group.url(), held, disturb, [] {}, 3);
    EXPECT_TRUE(has_failed_over);
}

TEST(AdminList, is_complete_if_one_page_comes_from_a_former_master) {
    const std::array<RedisServer, 2> servers;
    Names held;
    for (const RedisServer& each : servers) held = fill(each, "lock:", 150);
    const LockAdmin current{servers[0].url(), unhurried};
    const LockAdmin lagging{servers[1].url(), unhurried};
    const auto reader_of = [&](int page) -> const LockAdmin& { return page == 2 ? lagging : current; };
    EXPECT_EQ(without_repeats(names_read_by(reader_of, {.page_size = 30})), held);
}

TEST(AdminList, is_complete_if_only_some_of_its_readers_may_send_info) {
    const RedisServer server;
    const Names held = fill(server, "lock:", 150);
    server.command({"ACL", "SETUSER", "viewer", "on", ">sesame", "+@all", "-info", "~*"});
    const LockAdmin usual{server.url(), unhurried};
    const LockAdmin viewer{"redis://viewer:sesame@127.0.0.1:" + std::to_string(server.port()), unhurried};
    const auto reader_of = [&](int page) -> const LockAdmin& { return page % 2 == 0 ? viewer : usual; };
    EXPECT_EQ(without_repeats(names_read_by(reader_of, {.page_size = 10, .time_limit = 0s})), held);
}

TEST(AdminList, fails_while_a_busy_server_or_a_proxy_does_not_tell_whether_it_has_restarted) {
    std::atomic<const char*> error = nullptr;
    const StandIn server{[&](const std::string& request) -> std::optional<Reply> {
        const char* text = error;
        if (text == nullptr || RespFramer::name_of(request) != "INFO") return std::nullopt;
        return Reply::error(text);
    }};
    fill(server.real_server(), "lock:", 150);
    const LockAdmin admin{server.url(), unhurried};
    const ListOptions second{.cursor = admin.list({.page_size = 10}).next, .page_size = 10};
    error = "BUSY Redis is busy running a script.";
    EXPECT_EQ(thrown_by<Error>([&] { return admin.list(second); }).code(), Errc::script_running);
    error = "no upstream host";
    EXPECT_EQ(thrown_by<Error>([&] { return admin.list(second); }).code(), Errc::unreachable);
    error = nullptr;
    EXPECT_FALSE(admin.list(second).locks.empty());
}

TEST(AdminList, is_complete_in_a_cluster_whose_slots_move) {
    Cluster cluster{{.masters = 3}};
    Locks locks = client(cluster.url());
    Names held;
    for (int i = 0; i < 150; ++i) {
        const std::string name = '{' + std::to_string(i % 10) + '}' + std::to_string(i);
        static_cast<void>(locks.acquire(name, {.ttl = 1h}));
        held.insert(name);
    }
    int moves = 0;
    const auto disturb = [&](Random& random) {
        if (random() % 3 != 0 || ++moves > 2) return;
        const std::string key = "lock:{" + std::to_string(random() % 10) + '}';
        const int slot = slot_of_key(key);
        cluster.await_last_move();
        cluster.reshard({slot, slot}, cluster.master_beside(cluster.master_of(key)));
    };
    expect_complete_lists(cluster.url(), held, disturb, [&] { moves = 0; }, 8);
}

TEST(AdminList, is_complete_if_it_began_before_the_connection_knew_of_a_moved_slot) {
    Cluster cluster{{.masters = 3}};
    Locks locks = client(cluster.url());
    std::set<std::string> held;
    std::set<std::string> on_second;
    for (int i = 0; i < 150; ++i) {
        const std::string name = std::to_string(i);
        static_cast<void>(locks.acquire(name, {.ttl = 1h}));
        held.insert(name);
        if (&cluster.master_of("lock:" + name) == &cluster.second()) on_second.insert(name);
    }
    const auto is_on_second = [&](const LockStatus& lock) { return on_second.contains(lock.key); };
    // A connection learns of a move within a second, so a slow round may come too late to show a fault.
    for (int round = 0; round < 3; ++round) {
        const LockAdmin early{cluster.url(), unhurried};
        static_cast<void>(early.list());
        // This brings the first slot of the third master below that of the second master.
        cluster.reshard({100, 100}, cluster.node(2));

        std::set<std::string> listed;
        ListOptions options{.page_size = 10, .names_only = true};
        for (bool has_reached_second = false; !has_reached_second;) {
            const LockPage page = early.list(options);
            for (const LockStatus& each : page.locks) listed.insert(each.key);
            ASSERT_FALSE(page.next.empty());
            has_reached_second = std::ranges::any_of(page.locks, is_on_second);
            options.cursor = page.next;
        }
        for (const std::string& each : names_in(LockAdmin{cluster.url(), unhurried}, options))
            listed.insert(each);
        EXPECT_EQ(listed, held) << "round " << round;
        cluster.await_last_move();
        cluster.reshard({100, 100}, cluster.first());
        cluster.await_last_move();
    }
}

TEST(AdminList, fails_if_its_readers_keep_disagreeing_on_the_order_of_the_masters) {
    const Cluster cluster;
    Locks locks = client(cluster.url());
    for (int i = 0; i < 150; ++i) static_cast<void>(locks.acquire(std::to_string(i), {.ttl = 1h}));
    const LockAdmin admin{cluster.url(), unhurried};
    const auto read_pages = [&] {
        ListOptions options{.page_size = 5};
        for (int page = 0; page < 100; ++page) {
            auto cursor = detail::admin::Cursor::from(admin.list(options).next, 1);
            ++cursor.order;  // as if a process with another table of slots had read the page
            options.cursor = cursor.text();
        }
    };
    EXPECT_TRUE(mentions(thrown_by<Error>(read_pages).what(), "keep moving"));
}

TEST(AdminList, shows_the_locks_that_a_server_gets_back_after_the_first_page) {
    std::array<RedisServer, 3> servers;
    fill(servers[1], "lock:", 300);
    const Names held = fill(servers[2], "lock:", 300);
    const std::string urls = servers[0].url() + ' ' + servers[1].url() + ' ' + servers[2].url();
    const LockPage first = LockAdmin{urls, unhurried}.list({.page_size = 20});
    fill(servers[0], "lock:", 300);
    for (int reading = 0; reading < 2; ++reading) {  // a browser may load the same pages again
        Names listed = names_in(LockAdmin{urls, unhurried}, {.cursor = first.next, .page_size = 20});
        for (const LockStatus& each : first.locks) listed.insert(each.key);
        EXPECT_EQ(listed, held);
    }
}

TEST(AdminList, is_not_misled_by_the_keys_of_another_database_on_a_server_that_has_lost_its_locks) {
    std::array<RedisServer, 3> servers;
    const auto fill_db_3 = [](const RedisServer& server) {
        server.command({"EVAL",
                        "redis.call('select', 3) "
                        "for i = 1, 100 do redis.call('set', 'lock:' .. i, ARGV[1], 'ex', 3600) end",
                        "0", some_token});
    };
    fill(servers[0], "cache:", 1000);
    fill_db_3(servers[1]);
    fill_db_3(servers[2]);
    std::vector<std::string> urls;
    for (const RedisServer& each : servers)
        urls.push_back("redis://127.0.0.1:" + std::to_string(each.port()) + "/3");
    const LockAdmin admin{urls, unhurried};
    const LockPage first = admin.list({.page_size = 10});
    fill_db_3(servers[0]);
    Names listed = names_in(admin, {.cursor = first.next, .page_size = 10});
    for (const LockStatus& each : first.locks) listed.insert(each.key);
    EXPECT_EQ(without_repeats(listed).size(), 100U);
}

TEST(AdminList, notices_a_flush_although_a_search_of_the_other_servers_begins_with_no_lock) {
    // The cursor 0 gets nothing, as among many other keys. The next one gets all locks.
    const StandIn::Rule begins_empty = [](const std::string& request) -> std::optional<Reply> {
        if (RespFramer::name_of(request) != "SCAN") return std::nullopt;
        const bool is_second = mentions(request, "further");
        std::vector<Reply> keys;
        for (int i = 1; is_second && i <= 100; ++i)
            keys.push_back(Reply::string("lock:" + std::to_string(i)));
        return Reply::array({Reply::string(is_second ? "0" : "further"), Reply::array(std::move(keys))});
    };
    const RedisServer fullest;
    const StandIn second{begins_empty};
    const StandIn third{begins_empty};
    const Names held = fill(fullest, "lock:", 100);
    fill(fullest, "cache:", 10);
    for (const StandIn* each : {&second, &third}) fill(each->real_server(), "lock:", 100);
    const LockAdmin admin{{fullest.url(), second.url(), third.url()}, unhurried};

    Names listed;
    ListOptions options{.time_limit = 0s};
    const auto read_page = [&](std::size_t size) {
        options.page_size = size;
        const LockPage page = admin.list(options);
        for (const LockStatus& each : page.locks) listed.insert(each.key);
        options.cursor = page.next;
    };
    read_page(5);
    fullest.command({"FLUSHALL"});
    read_page(100);
    fill(fullest, "lock:", 100);
    while (!options.cursor.empty()) read_page(100);
    EXPECT_EQ(without_repeats(listed), held);
}

TEST(AdminList, shows_each_lock_and_job_of_a_sound_redlock_once_whoever_reads_the_pages) {
    std::array<RedisServer, 3> servers;
    const std::string urls = servers[0].url() + ' ' + servers[1].url() + ' ' + servers[2].url();
    fill(servers[1], "cache:", 1000);
    Names held;
    for (const RedisServer& each : servers) {
        held = fill(each, "lock:", 200);
        each.command({"SET", "lock:nightly@last-run", "1"});
    }
    // Two locks have only a quorum.
    servers[0].command({"DEL", "lock:" + *held.begin()});
    servers[1].command({"DEL", "lock:" + *held.rbegin()});
    for (const bool names_only : {false, true}) {
        Names listed;
        std::vector<std::string> jobs;
        ListOptions options{.page_size = 30, .names_only = names_only};
        for (int pages = 0; pages == 0 || !options.cursor.empty(); ++pages) {
            const LockPage page = LockAdmin{urls, unhurried}.list(options);
            for (const LockStatus& each : page.locks) {
                if (!each.key.starts_with("new")) listed.insert(each.key);
            }
            jobs.insert(jobs.end(), page.jobs.begin(), page.jobs.end());
            options.cursor = page.next;
            // Further locks come meanwhile.
            for (const RedisServer& each : servers) fill(each, "lock:new" + std::to_string(pages) + ':', 5);
        }
        EXPECT_EQ(listed, held);
        EXPECT_EQ(jobs, std::vector<std::string>{"nightly"});
    }
}

TEST(AdminList, shows_a_lock_whose_place_on_a_searched_server_a_rival_has_taken_since) {
    std::array<RedisServer, 3> servers;
    fill(servers[0], "cache:", 1000);
    fill(servers[1], "lock:", 100);
    const Names held = fill(servers[2], "lock:", 100);
    const LockAdmin admin{{servers[0].url(), servers[1].url(), servers[2].url()}, unhurried};
    const LockPage first = admin.list({.page_size = 10});
    for (const std::string& name : held) servers[0].command({"SET", "lock:" + name, "rival", "EX", "60"});
    Names listed = names_in(admin, {.cursor = first.next, .page_size = 10});
    for (const LockStatus& each : first.locks) listed.insert(each.key);
    EXPECT_EQ(listed, held);
}

TEST(AdminList, does_not_take_the_expired_keys_that_it_deletes_for_a_flush) {
    std::array<RedisServer, 3> servers;
    Names held;
    for (const RedisServer& each : servers) {
        each.command({"DEBUG", "SET-ACTIVE-EXPIRE", "0"});
        each.command({"EVAL", "for i = 1, 500 do redis.call('set', 'lock:old' .. i, 'x', 'px', 1) end", "0"});
        held = fill(each, "lock:", 50);
    }
    ASSERT_TRUE(gone(servers[2], "lock:old500", 10s));
    const LockAdmin admin{{servers[0].url(), servers[1].url(), servers[2].url()}, unhurried};
    const Names listed = names_in(admin, {.page_size = 20});
    EXPECT_EQ(without_repeats(listed), held);
    EXPECT_LT(listed.size(), 2 * held.size()) << "the list has begun anew";
}

TEST(AdminList, reads_each_lock_of_a_redlock_once) {
    std::array<RedisServer, 3> servers;
    Names held;
    for (const RedisServer& each : servers) held = fill(each, "lock:", 1000);
    EXPECT_EQ(names_in(LockAdmin{{servers[0].url(), servers[1].url(), servers[2].url()}, unhurried}), held);
    EXPECT_LE(servers[0].executed("pttl"), 2000U) << "one by itself, and one in the script of the holders";
}

TEST(AdminList, keeps_a_page_small_where_many_locks_follow_many_other_keys) {
    const Cluster cluster;
    const auto fill_master_of = [&](int slot, const std::string& stem, const char* count) {
        const ClusterNode& master = cluster.master_of_slot(slot);
        const char* script =
            "for i = 1, ARGV[1] + 0 do redis.call('set', KEYS[1] .. i, ARGV[2], 'ex', 3600) end";
        master.command(
            {"EVAL", script, "1", stem + "{lock:" + cluster.name_on(master) + '}', count, some_token});
    };
    fill_master_of(0, "cache:", "10000");
    fill_master_of(16'383, "lock:", "3000");
    const LockAdmin admin{cluster.url(), unhurried};
    EXPECT_EQ(names_in(admin, {.page_size = 50}).size(), 3000U);
}

TEST(AdminList, reads_few_locks_after_its_time_limit) {
    const RedisServer server;
    const Names held = fill(server, "lock:", 5000);
    const LockAdmin admin{server.url(), unhurried};
    ListOptions options{.page_size = 100'000, .time_limit = 0s};
    Names listed;
    do {
        const LockPage page = admin.list(options);
        EXPECT_LE(page.locks.size(), 1000U);
        for (const LockStatus& each : page.locks) listed.insert(each.key);
        options.cursor = page.next;
    } while (!options.cursor.empty());
    EXPECT_EQ(listed, held);
}

TEST(AdminList, follows_a_cursor_that_is_no_number) {
    const std::string odd = "_lock:a b.-%\xff";
    const StandIn server{[&](const std::string& request) -> std::optional<Reply> {
        if (RespFramer::name_of(request) != "SCAN") return std::nullopt;
        const bool is_second = mentions(request, odd);
        return Reply::array({Reply::string(is_second ? "0" : odd),
                             Reply::array({Reply::string(is_second ? "lock:2" : "lock:1")})});
    }};
    const Names held = fill(server.real_server(), "lock:", 2);
    const LockAdmin admin{server.url(), unhurried};
    EXPECT_EQ(names_in(admin, {.page_size = 1}), held);
    EXPECT_EQ(admin.list({.page_size = 1}).next.find_first_not_of("0123456789abcdefx-."), std::string::npos);
}

TEST(AdminCursor, reads_back_any_cursor_of_a_server) {
    using detail::admin::Cursor;
    Random random{1};  // NOLINT(cert-msc32-c,cert-msc51-cpp): the same in each run
    for (int i = 0; i < 1000; ++i) {
        Cursor cursor{.server = random() % 3, .of_scan = std::string(1 + random() % 6, ' ')};
        cursor.searched = random() % 8 & ~(1U << cursor.server);
        for (char& each : cursor.of_scan)
            each = random() % 2 == 0 ? "x0.-a"[random() % 5] : static_cast<char>(random());
        const Cursor read = Cursor::from(cursor.text(), 3);
        EXPECT_EQ(read.of_scan, cursor.of_scan);
        EXPECT_EQ(read.searched, cursor.searched);
        EXPECT_EQ(read.text(), cursor.text());
    }
    const std::string text = "2-1-0-4711-100-96.0.0.5.0.0.0";
    EXPECT_EQ(Cursor::from(text, 3).searched, 0b10U);
    EXPECT_EQ(Cursor::from(text, 3).text(), text);
    for (const char* wrong : {"0-0-0-0-1-0.0.0.0.0.0.0.1", "0-0-0-0-1-0.0.0.0.0.0.0.8",
                              "64-0-0-0-1-0.0.0.0.0.0.0", "0-0-0-0-1-0"})
        EXPECT_THROW(static_cast<void>(Cursor::from(wrong, 3)), std::invalid_argument) << wrong;
}

std::vector<std::string> numbers(int count) {
    std::vector<std::string> names;
    for (int i = 1; i <= count; ++i) names.push_back(std::to_string(i));
    return names;
}

TEST(AdminOutages, cost_a_call_one_timeout_on_a_single_server) {
    const RedisServer server;
    Relay relay{server.port()};
    const LockAdmin admin{relay.url(), {.operation_timeout = 2s}};
    ASSERT_TRUE(admin.status("k").is_free());
    relay.drop(Relay::Way::to_client);
    const std::vector<LockStatus> locks = admin.status_of_all(numbers(2000));
    EXPECT_EQ(std::ranges::count(locks, State::unknown, &LockStatus::state), 2000);
    EXPECT_LE(server.executed("pttl"), 2 * detail::admin::locks_per_round_trip + 2)
        << "the first round may only lose its connection";
    relay.heal();
    EXPECT_TRUE(poll_until([&] { return admin.status("k").is_free(); }, 20s));
}

TEST(AdminOutages, of_one_master_leave_the_others_of_a_cluster_in_use) {
    const Cluster cluster{{.masters = 3}};
    cluster.tell_all({"CONFIG", "SET", "cluster-require-full-coverage", "no"});
    const LockAdmin admin{cluster.url(), {.operation_timeout = 3s}};
    const std::vector<std::string> names = numbers(1000);
    std::vector<bool> is_on_second;
    for (const std::string& each : names)
        is_on_second.push_back(&cluster.master_of("lock:" + each) == &cluster.second());
    cluster.second().kill();
    const std::vector<LockStatus> locks = admin.status_of_all(names);
    for (std::size_t i = 0; i < names.size(); ++i)
        ASSERT_EQ(locks[i].state, is_on_second[i] ? State::unknown : State::free) << i;
}

TEST(AdminOutages, keep_a_redlock_from_asking_a_server_that_is_down_until_it_is_needed) {
    std::array<RedisServer, 3> servers;
    Names held;
    for (const RedisServer& each : servers) held = fill(each, "lock:", 300);
    Relay relay{servers[2].port()};
    const LockAdmin admin{{servers[0].url(), servers[1].url(), relay.url()}, unhurried};
    relay.refuse();
    EXPECT_EQ(admin.status("1").errors.at(0).code(), Errc::connection_refused);
    relay.accept();
    EXPECT_EQ(names_in(admin), held);
    EXPECT_EQ(relay.accepted(), 0U);
    servers[0].kill();
    EXPECT_EQ(admin.status("1").state, State::held);
}

TEST(AdminUrls, are_refused_where_a_client_refuses_them) {
    const std::array<RedisServer, 2> servers;
    const std::string a = servers[0].url();
    const std::string b = servers[1].url();
    EXPECT_TRUE(mentions(words_of_refusal([&] { return LockAdmin{{a, b}, unhurried}; }), "odd number"));
    EXPECT_TRUE(mentions(words_of_refusal([&] { return LockAdmin{{a, b, b}, unhurried}; }), "twice"));

    const LockAdmin admin{{a, b, "redis://localhost:" + std::to_string(servers[1].port())}, unhurried};
    fill(servers[0], "lock:", 1);
    const LockStatus lock = admin.status("1");
    EXPECT_EQ(lock.state, State::unknown);
    EXPECT_TRUE(mentions(lock.errors.at(0).what(), "one and the same"));
    EXPECT_EQ(thrown_by<Error>([&] { return admin.list(); }).code(), Errc::misconfigured);
    EXPECT_EQ(thrown_by<Error>([&] { return admin.break_lock("1"); }).code(), Errc::misconfigured);
}

}  // namespace kunci::test::admin
