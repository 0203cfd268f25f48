// LockAdmin on one server, a Redlock, Sentinel and a cluster. admin_list_test.cpp has lists under faults, and
// admin_break_test.cpp has many locks at once and the notice period.
#include <kunci/adapters/admin/impl/outages.hpp>
#include <kunci/admin.hpp>

#include "admin_helpers.hpp"
#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/mentions.hpp"
#include "support/queue_reaches.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"
#include "support/sentinel_group.hpp"
#include "support/stand_in.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <future>
#include <random>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test::admin {

using namespace std::chrono_literals;

const BreakOptions briefly{.notice = 10ms};

/// Lists and breaks an exclusive lock and a shared one, on whatever `urls` lead to.
void expect_list_and_break(const std::string& urls, const std::string& name = "doc") {
    const auto locks = make_lock_client(urls, unhurried);
    const LockAdmin admin{urls, unhurried};
    const LockToken writer = locks->acquire(name, {.ttl = 1h, .wait_timeout = 10s, .label = "user 42"});
    const LockToken reader =
        locks->acquire("readers", {.ttl = 1h, .wait_timeout = 10s, .shared = true, .label = "r"});
    const LockPage page = admin.list();
    ASSERT_EQ(page.locks.size(), 2U);
    EXPECT_EQ(page.next, "");
    const LockStatus& exclusive = page.locks[page.locks[0].key == name ? 0 : 1];
    const LockStatus& shared = page.locks[page.locks[0].key == name ? 1 : 0];
    EXPECT_TRUE(exclusive.state == State::held && shared.state == State::held);
    EXPECT_TRUE(shared.is_shared() && !exclusive.is_shared());
    EXPECT_FALSE(exclusive.is_free() || exclusive.is_reserved());
    EXPECT_EQ(exclusive.label, "user 42");
    EXPECT_GT(exclusive.time_left, 50min);
    EXPECT_EQ(shared.holders.value().list.at(0).label, "r");
    EXPECT_FALSE(mentions(exclusive.tenure, writer.token().substr(0, 8)) ||
                 mentions(shared.tenure, reader.token().substr(0, 8)));

    auto of_shared =
        std::async(std::launch::async, [&] { return admin.break_lock("readers", shared.tenure, briefly); });
    EXPECT_TRUE(admin.break_lock(name, briefly).has_given_notice);
    EXPECT_TRUE(of_shared.get().has_given_notice);
    EXPECT_FALSE(locks->refresh(writer, 1h) || locks->refresh(reader, 1h));
    EXPECT_TRUE(locks->try_lock(name).was_free());
}

class Admin : public ::testing::Test {
  protected:
    RedisServer server_;
    Locks locks_ = client(server_);
    const LockAdmin admin_{server_.url(), unhurried};
};

TEST_F(Admin, lists_and_breaks_on_one_server) {
    expect_list_and_break(server_.url());
}

TEST_F(Admin, lists_each_lock_once_in_pages_of_about_the_given_size) {
    const Names locks = fill(server_, "lock:", 700);
    fill(server_, "other:", 3000);
    for (const std::size_t size : {1U, 7U, 100U, 100'000U})
        EXPECT_EQ(names_in(admin_, {.page_size = size}), locks);
    const LockPage first = admin_.list();
    EXPECT_GE(first.locks.size(), 100U);
    EXPECT_TRUE(std::ranges::is_sorted(first.locks, {}, &LockStatus::key));
    const std::string by_name = "redis://localhost:" + std::to_string(server_.port());
    EXPECT_EQ(first.locks.size() + names_in(LockAdmin{by_name, unhurried}, {.cursor = first.next}).size(),
              700U);
    EXPECT_EQ(server_.executed("keys"), 0U);

    const std::size_t scripts = server_.executed("evalsha");
    EXPECT_EQ(names_in(admin_, {.names_only = true}), locks);
    EXPECT_EQ(server_.executed("evalsha"), scripts);
}

TEST_F(Admin, searches_a_large_database_in_few_round_trips_or_until_its_time_is_over) {
    fill(server_, "other:", 100'000);
    const Names locks = fill(server_, "lock:", 3);
    EXPECT_EQ(names_in(admin_, {.page_size = 4}), locks);
    EXPECT_LT(server_.executed("scan"), 100U) << "also while the page is nearly full";
    EXPECT_NE(admin_.list({.time_limit = 0s}).next, "");
    EXPECT_EQ(names_in(admin_, {.time_limit = 0s}), locks);
}

TEST_F(Admin, takes_both_prefixes_as_text_and_leaves_out_the_keys_beside_locks) {
    for (const char* key : {"[a]:*?\\1", "[a]:*?\\2", "[a]:xy\\1", "a:*?\\1"})
        server_.command({"SET", key, some_token});
    EXPECT_EQ(names_in(LockAdmin{server_.url(), {.key_prefix = "[a]:"}}, {.prefix = "*?\\"}),
              (Names{"*?\\1", "*?\\2"}));

    server_.command({"FLUSHALL"});
    const LockToken fenced = locks_.acquire("k", {.fencing = true});
    const LockToken booking = locks_.acquire("room@2027-01-02T10:00:00Z");
    server_.command({"SET", "lock:job@last-run", "{}"});
    server_.command({"SET", "lock:job@2027-01-02T10:00:00Z", "see-last-run/1"});
    const LockPage page = LockAdmin{server_.url(), {.key_prefix = ""}}.list();
    ASSERT_EQ(page.locks.size(), 2U);
    EXPECT_EQ(page.locks[1].key, booking.key());
    EXPECT_EQ(page.locks[0].key, "lock:k");
    EXPECT_EQ(page.jobs, std::vector<std::string>{"lock:job"});
}

TEST_F(Admin, lists_no_claim_ahead_as_a_lock) {
    const LockToken held = locks_.acquire("k");
    const std::string claim = some_token + "/next waiter 30000 " + some_token + ' ' + some_token;
    server_.command({"SET", "lock:k{lock:k}@kunci-claim", claim, "EX", "600"});
    for (const bool names_only : {false, true})
        EXPECT_EQ(names_in(admin_, {.names_only = names_only}), Names{"k"});
    EXPECT_EQ(admin_.select({.prefix = "k"}).locks.size(), 1U);
}

TEST_F(Admin, refuses_bad_arguments_and_survives_any_cursor) {
    EXPECT_THROW(static_cast<void>(admin_.status("")), std::invalid_argument);
    EXPECT_THROW(admin_.break_lock(""), std::invalid_argument);
    EXPECT_THROW(static_cast<void>(admin_.list({.page_size = 0})), std::invalid_argument);
    for (const char* cursor :
         {"0", "x", "1-0-0-0-1-5.0.0.0.0.0.0", "0-2-0-0-1-5.0.0.0.0.0.0", "0-0-70000-0-1-5.0.0.0.0.0.0",
          "0-0-0-0-1-.0.0.0.0.0.0", "0-0-0-0-1-5.0.0.0.0.0.0 x"})
        EXPECT_TRUE(mentions(words_of_refusal([&] { return admin_.list({.cursor = cursor}); }), "cursor"))
            << cursor;
    EXPECT_EQ(server_.executed("scan"), 0U);

    const Names locks = fill(server_, "lock:", 30);
    const std::string good = admin_.list({.page_size = 3}).next;
    std::mt19937 random{1};  // NOLINT(cert-msc32-c,cert-msc51-cpp): the same in each run
    int accepted = 0;
    for (int i = 0; i < 300; ++i) {
        std::string cursor = good;
        cursor.replace(random() % cursor.size(), random() % 2, random() % 22, "09-7x"[random() % 5]);
        try {
            for (const std::string& name : names_in(admin_, {.cursor = cursor}))
                EXPECT_TRUE(locks.contains(name)) << cursor;
            ++accepted;
        } catch (const std::invalid_argument&) {  // NOLINT(bugprone-empty-catch): as it should
        } catch (const ServerError& error) {
            EXPECT_TRUE(mentions(error.what(), "invalid cursor")) << error.what();
        }
    }
    EXPECT_GT(accepted, 0);
}

TEST_F(Admin, breaks_only_the_tenure_that_was_seen) {
    const std::string of_none = admin_.status("k").tenure;
    const LockToken first = locks_.acquire("k", {.ttl = 1h});
    const std::string of_first = admin_.status("k").tenure;
    ASSERT_TRUE(locks_.refresh(first, 2h));
    EXPECT_EQ(admin_.status("k").tenure, of_first);
    ASSERT_TRUE(locks_.release(first));
    EXPECT_EQ(admin_.break_lock("k", of_first).outcome, BreakResult::Outcome::was_free);
    EXPECT_EQ(admin_.break_lock("k").outcome, BreakResult::Outcome::was_free);
    for (const bool shared : {false, true}) {
        const LockToken next = locks_.acquire("k", {.ttl = 1h, .shared = shared});
        for (const std::string& tenure : {of_first, of_none, std::string{"a"}})
            EXPECT_EQ(admin_.break_lock("k", tenure).outcome, BreakResult::Outcome::changed_hands);
        EXPECT_TRUE(locks_.release(next));
    }
}

TEST_F(Admin, breaks_a_shared_lock_only_while_a_holder_that_was_seen_is_left) {
    const LockOptions permit{.ttl = 1h, .limit = 500};
    const LockToken gone = locks_.acquire("k", permit);
    const std::string old = admin_.status("k").tenure;
    std::vector<LockToken> crowd;
    for (int i = 0; i < 300; ++i) crowd.push_back(locks_.acquire("k", permit));
    ASSERT_TRUE(locks_.release(gone));
    EXPECT_EQ(admin_.break_lock("k", old).outcome, BreakResult::Outcome::changed_hands);

    const std::string seen = admin_.status("k").tenure;
    EXPECT_LE(seen.size(), 1600U);
    for (std::size_t i = 0; i < 150; ++i) ASSERT_TRUE(locks_.refresh(crowd[i], 2h));
    EXPECT_TRUE(admin_.break_lock("k", seen, briefly).has_given_notice);
    EXPECT_FALSE(locks_.refresh(crowd.back(), 1h));
}

TEST_F(Admin, tells_the_holder_and_gives_the_lock_to_the_first_waiter) {
    const LockGuard holder = locks_.lock("k");
    auto waiter = std::async(std::launch::async, [this] {
        return client(server_).acquire("k", {.wait_timeout = 1min, .label = "next"});
    });
    ASSERT_TRUE(queue_reaches(server_, 1));
    EXPECT_EQ(admin_.status("k").holders.value().waiters, 1U);
    EXPECT_TRUE(admin_.break_lock("k", briefly).has_given_notice);
    const LockToken next = waiter.get();
    EXPECT_EQ(admin_.status("k").label, "next");
    EXPECT_TRUE(poll_until([&] { return !holder.held(); }, 20s));
}

TEST_F(Admin, names_what_is_no_holder_and_breaks_what_it_can_compare) {
    ASSERT_TRUE(locks_.release(locks_.acquire("kept", {.hold_at_least = 1h})));
    server_.command({"SET", "lock:string", "another's"});
    server_.command({"HSET", "lock:hash", "a", "1"});
    server_.command({"SET", "lock:empty", ""});
    server_.command({"SET", "lock:turn", some_token + "/next waiter", "EX", "600"});
    std::vector<State> states;
    for (const LockStatus& each : admin_.status_of_all({"free", "kept", "string", "hash"}))
        states.push_back(each.state);
    EXPECT_EQ(states, (std::vector{State::free, State::released, State::foreign, State::foreign}));
    EXPECT_TRUE(admin_.status("free").is_free());
    EXPECT_TRUE(admin_.status("string").is_stuck);
    EXPECT_TRUE(admin_.status("turn").is_reserved());
    for (const char* key : {"kept", "string", "turn"}) EXPECT_TRUE(is_broken_at_once(admin_.break_lock(key)));
    for (const char* key : {"hash", "empty"})
        EXPECT_EQ(admin_.break_lock(key).outcome, BreakResult::Outcome::not_a_lock);
    EXPECT_EQ(names_in(admin_), (Names{"empty", "hash"}));
}

TEST_F(Admin, never_takes_a_failure_for_a_lack_of_locks) {
    server_.command({"CONFIG", "SET", "requirepass", "sesame"});
    const auto error = thrown_by<ServerError>([&] { return admin_.list(); });
    EXPECT_EQ(error.code(), Errc::password_required);
    EXPECT_TRUE(mentions(error.what(), "cannot list the locks: redis at")) << error.what();
    server_.kill();
    EXPECT_EQ(admin_.status("k").state, State::unknown);
    EXPECT_THROW(admin_.break_lock("k"), ConnectionError);
    const LockPage page = admin_.list({.allow_partial = true});
    EXPECT_TRUE(page.is_partial && page.next.empty() && page.errors.size() == 1);
}

TEST(AdminWithoutScripts, reveals_no_token_by_the_words_of_the_server) {
    const RedisServer server{{"--rename-command", "EVAL", "", "--rename-command", "EVALSHA", ""}};
    server.command({"SET", "lock:k", some_token + "/web", "EX", "600"});
    const LockAdmin admin{server.url(), unhurried};
    EXPECT_EQ(admin.list().locks.at(0).label, "web");
    EXPECT_FALSE(admin.status("k").holders);
    try {
        EXPECT_TRUE(admin.break_lock("k", briefly).has_given_notice)
            << "only a server with SET IFEQ can do that";
    } catch (const ServerError& error) {
        EXPECT_FALSE(mentions(error.what(), "with args")) << error.what();
    }
}

TEST(AdminWithoutScripts, breaks_by_the_compare_and_delete_of_tair) {
    const StandIn server{StandIn::Answers{{"EVAL", Reply::error("ERR unknown command 'EVAL'")},
                                          {"SET", Reply::error("ERR syntax error")},
                                          {"CAD", Reply::integer(1)}}};
    server.real_server().command({"SET", "lock:k", some_token, "EX", "600"});
    EXPECT_TRUE(is_broken_at_once(LockAdmin(server.url(), unhurried).break_lock("k")));
}

class AdminOfRedlock : public ::testing::Test {
  protected:
    std::array<RedisServer, 3> servers_;
    const std::string urls_ = servers_[0].url() + ' ' + servers_[1].url() + ' ' + servers_[2].url();
    const LockAdmin admin_{urls_, unhurried};
};

TEST_F(AdminOfRedlock, lists_and_breaks_while_a_minority_is_down) {
    servers_[0].kill();
    expect_list_and_break(urls_);
}

TEST_F(AdminOfRedlock, lists_what_a_quorum_has_once) {
    Names locks;
    for (std::size_t lacking = 0; lacking <= servers_.size(); ++lacking) {
        Names some;
        for (std::size_t i = 0; i < servers_.size(); ++i) {
            if (i != lacking) some = fill(servers_[i], "lock:" + std::to_string(lacking) + '-', 40);
        }
        locks.merge(some);
    }
    fill(servers_[1], "lock:alone", 5);
    EXPECT_EQ(names_in(admin_, {.page_size = 9}), locks);
    EXPECT_EQ(admin_.status("0-1").on_servers, 2U);

    servers_[0].kill();
    const LockPage page = admin_.list({.prefix = "3-"});
    EXPECT_TRUE(page.locks.size() == 40 && page.errors.size() == 1 && !page.is_partial);
    servers_[2].kill();
    EXPECT_THROW(names_in(admin_, {.page_size = 9}), ConnectionError);
    EXPECT_THROW(admin_.break_lock("3-1"), ConnectionError);
}

TEST_F(AdminOfRedlock, does_not_ask_a_server_that_hangs_in_each_step) {
    Names locks;
    for (const RedisServer& each : servers_) locks = fill(each, "lock:", 300);
    Relay relay{servers_[2].port()};
    relay.drop(Relay::Way::to_client);
    const LockAdmin admin{{servers_[0].url(), servers_[1].url(), relay.url()}, {.operation_timeout = 3s}};
    EXPECT_EQ(names_in(admin, {.page_size = 10}), locks);
    EXPECT_LT(servers_[2].executed("pttl"), 100U);
    EXPECT_LT(servers_[1].executed("scan"), 20U) << "it has no lock that is new";
    const LockStatus lock = admin.status("1");
    EXPECT_TRUE(lock.state == State::held && lock.holders && lock.errors.size() == 1);
}

TEST(AdminOutages, leave_a_server_out_only_while_a_quorum_of_the_others_works) {
    const TimePoint now = TimePoint{} + 1h;
    for (const Outcome& failure : {Outcome{Fault::not_sent(Errc::unreachable, "refused")},
                                   Outcome{Reply::error("LOADING the dataset")}}) {
        detail::admin::RecentOutages outages{3, 1s};
        const auto left_out = [&outages](TimePoint time) {
            std::string words;
            for (const auto& fault : outages.left_out(time)) words += fault ? fault->message : "-";
            return words;
        };
        outages.note(2, Fault::not_sent(Errc::connect_timeout, "no answer"), now);
        EXPECT_EQ(left_out(now), "--no answer");
        outages.note(0, failure, now);
        EXPECT_EQ(left_out(now), "---");
        outages.note(0, Reply::error("WRONGTYPE is an answer"), now);
        EXPECT_EQ(left_out(now + 4s), "--no answer");
        EXPECT_EQ(left_out(now + 5s), "---");
    }
}

TEST(AdminOfSentinel, lists_and_breaks_and_searches_a_new_master_from_its_start) {
    SentinelGroup group;
    expect_list_and_break(group.url());
    const Names locks = fill(group.master(), "lock:", 300);
    const LockAdmin admin{group.url(), unhurried};
    const LockPage first = admin.list();
    const int old_master = group.master().port();
    for (std::size_t i = 0; i < 3; ++i)
        ASSERT_TRUE(poll_until([&] { return group.server(i).cli({"DBSIZE"}) == "300"; }, 20s));
    group.start_failover();
    bool was_cut_off = false;
    const auto begins_anew = [&] {
        try {
            return names_in(admin, {.cursor = first.next}) == locks;
        } catch (const Error& error) {
            // The switch fails the page that is in flight, and no other.
            if (std::exchange(was_cut_off, true)) throw;
            EXPECT_TRUE(mentions(error.what(), "no longer the master"));
            return false;
        }
    };
    ASSERT_TRUE(poll_until(begins_anew, 60s));
    EXPECT_NE(group.master().port(), old_master);
}

TEST(AdminOfCluster, lists_and_breaks_on_each_master_and_tells_of_one_that_is_missing) {
    const Cluster cluster{{.masters = 3}};
    expect_list_and_break(cluster.url(), cluster.name_on(cluster.node(2)));
    Locks locks = client(cluster.url());
    Names names;
    for (int i = 0; i < 200; ++i) {
        static_cast<void>(locks.acquire(std::to_string(i), {.ttl = 1h}));
        names.insert(std::to_string(i));
    }
    const LockAdmin admin{cluster.url(), unhurried};
    EXPECT_EQ(names_in(admin, {.page_size = 9}), names);
    const LockAdmin of_one_node{"redis://" + cluster.first().address(), unhurried};
    EXPECT_EQ(thrown_by<Error>([&] { return of_one_node.list(); }).code(), Errc::wrong_node);

    cluster.second().kill();
    EXPECT_THROW(names_in(admin), Error);
    const Names rest = names_in(admin, {.allow_partial = true});
    EXPECT_TRUE(!rest.empty() && rest.size() < names.size());
}

}  // namespace kunci::test::admin
