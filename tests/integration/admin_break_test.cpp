// LockAdmin breaks many locks at once, only the tenures that were seen, and with the notice that the caller wants.
#include <kunci/admin.hpp>

#include "admin_helpers.hpp"
#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/mentions.hpp"
#include "support/queue_reaches.hpp"
#include "support/redis_server.hpp"
#include "support/sentinel_group.hpp"
#include "support/server_faults.hpp"
#include "support/slack.hpp"
#include "support/stand_in.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <future>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <vector>

namespace kunci::test::admin {

using namespace std::chrono_literals;
using Keys = std::vector<std::string>;

const BreakOptions at_once{.notice = 0s};
const BreakOptions safely{.notice = BreakOptions::until_lease_ends};

/// Cancels one call at its first report of progress, so that a test need not await the `notice`.
BreakOptions cancelled_after_first_round(std::optional<TimeSpan> notice) {
    std::stop_source stop;
    return {.notice = notice,
            .cancel = stop.get_token(),
            .on_progress = [stop](const BreakProgress&) mutable { stop.request_stop(); }};
}

Keys keys_of(const std::vector<LockStatus>& locks) {
    Keys keys;
    for (const LockStatus& each : locks) keys.push_back(each.key);
    return keys;
}

std::ptrdiff_t count_broken(const std::vector<BreakReport>& reports) {
    return std::ranges::count_if(reports, &BreakReport::is_broken);
}

/// Clears the locks of a dead host, on whatever `urls` lead to.
void expect_to_clear_a_host(const std::string& urls) {
    const auto locks = make_lock_client(urls, unhurried);
    const auto acquire = [&](const std::string& key, const std::string& label, bool shared) {
        return locks->acquire(key, {.ttl = 1h, .wait_timeout = 10s, .shared = shared, .label = label});
    };
    for (int i = 0; i < 450; ++i)
        static_cast<void>(acquire("job:" + std::to_string(i), "web-1:" + std::to_string(i), false));
    const LockToken dead_reader = acquire("readers", "web-1:7", true);
    const LockToken live_reader = acquire("readers", "web-2:7", true);
    const LockToken neighbour = acquire("job:x", "web-10:7", false);

    const LockAdmin admin{urls, unhurried};
    const SelectedLocks selected = admin.select({.label_prefix = "web-1:"});
    EXPECT_EQ(selected.locks.size(), 451U);
    EXPECT_EQ(count_broken(admin.break_locks(selected.locks, {.notice = 100ms})), 451);
    EXPECT_EQ(without_repeats(names_in(admin)), (Names{"job:x", "readers"}));
    EXPECT_FALSE(locks->refresh(dead_reader, 1h));
    EXPECT_TRUE(locks->refresh(live_reader, 1h) && locks->refresh(neighbour, 1h));
}

class AdminBreak : public ::testing::Test {
  protected:
    [[nodiscard]] std::int64_t ttl_of(const std::string& name) const {
        return server_.command({"PTTL", "lock:" + name}).integer();
    }

    RedisServer server_;
    Locks locks_ = client(server_);
    const LockAdmin admin_{server_.url(), unhurried};
};

TEST_F(AdminBreak, clears_a_host_on_one_server) {
    expect_to_clear_a_host(server_.url());
}

TEST(AdminBreakOfRedlock, clears_a_host_while_a_minority_is_down) {
    std::array<RedisServer, 3> servers;
    servers[1].kill();
    expect_to_clear_a_host(servers[0].url() + ' ' + servers[1].url() + ' ' + servers[2].url());
}

TEST(AdminBreakOfSentinel, clears_a_host) {
    const SentinelGroup group;
    expect_to_clear_a_host(group.url());
}

TEST(AdminBreakOfCluster, clears_a_host_on_each_master) {
    const Cluster cluster{{.masters = 3}};
    expect_to_clear_a_host(cluster.url());
}

TEST_F(AdminBreak, takes_all_locks_before_the_first_notice_ends) {
    fill(server_, "lock:", 1000);
    std::stop_source stop;
    const auto stop_once_all_are_taken = [&](const BreakProgress& progress) {
        EXPECT_EQ(progress.total, 1000U);
        if (progress.done == progress.total) stop.request_stop();
    };
    const auto reports = admin_.break_locks(
        admin_.select({.everything = true}).locks,
        {.notice = 30min, .cancel = stop.get_token(), .on_progress = stop_once_all_are_taken});
    EXPECT_EQ(count_broken(reports), 1000);
    EXPECT_EQ(admin_.select({.label = "being broken"}).locks.size(), 1000U);
    EXPECT_TRUE(ttl_of("1") > 0 && ttl_of("1") <= 1'800'000);
}

TEST_F(AdminBreak, leaves_each_lock_untouched_or_ending_if_it_is_cancelled) {
    fill(server_, "lock:", 1000);
    const auto reports =
        admin_.break_locks(admin_.select({.everything = true}).locks, cancelled_after_first_round(1min));
    EXPECT_TRUE(count_broken(reports) > 0 && count_broken(reports) < 1000);
    for (const BreakReport& each : reports) {
        EXPECT_EQ(each.is_broken(), ttl_of(each.key) <= 60'000) << each.key;
        EXPECT_TRUE(each.is_broken() || each.error.value().code() == Errc::cancelled);
    }
}

TEST_F(AdminBreak, gives_each_lock_its_own_result) {
    const LockToken ends = locks_.acquire("ends", {.ttl = 1h});
    const LockToken changes = locks_.acquire("changes", {.ttl = 1h});
    static_cast<void>(locks_.acquire("stays", {.ttl = 1h}));
    server_.command({"SET", "lock:foreign", "another's", "EX", "600"});
    server_.command({"SET", "lock:job@last-run", "{}"});
    server_.command({"SET", "lock:denied", some_token});
    const auto seen = admin_.status_of_all({"ends", "changes", "stays", "foreign", "job@last-run", "denied"});
    ASSERT_TRUE(locks_.release(ends) && locks_.release(changes));
    const LockToken later = locks_.acquire("changes", {.ttl = 1h});

    server_.command({"ACL", "SETUSER", "janitor", "on", ">sesame", "+@all", "~lock:[^d]*"});
    const LockAdmin janitor{"redis://janitor:sesame@127.0.0.1:" + std::to_string(server_.port()), unhurried};
    const std::vector<BreakReport> reports = janitor.break_locks(seen, at_once);
    using enum BreakResult::Outcome;
    std::size_t i = 0;
    for (const auto outcome : {was_free, changed_hands, broken, not_a_lock, not_a_lock})
        EXPECT_EQ(reports.at(i++).result.value().outcome, outcome) << i;
    EXPECT_EQ(reports.at(i).error.value().code(), Errc::acl_denied);
    EXPECT_TRUE(locks_.refresh(later, 1h));
    EXPECT_EQ(server_.cli({"DBSIZE"}), "4");
}

TEST_F(AdminBreak, selects_by_each_condition_and_spares_what_is_no_lock) {
    static_cast<void>(locks_.acquire("a:1", {.label = "web-1"}));
    static_cast<void>(locks_.acquire("a:2", {.label = "web-10"}));
    static_cast<void>(locks_.acquire("b:1", {.fencing = true, .label = "web-1"}));
    server_.command({"SET", "lock:a:foreign", "another's", "EX", "600"});
    server_.command({"HSET", "lock:a:hash", "a", "1"});
    server_.command({"SET", "lock:a:job@last-run", "{}"});
    server_.command({"SET", "lock:a:job@2027-01-02T10:00:00Z", "see-last-run/1", "EX", "600"});
    server_.command({"SET", "lock:a:room@2027-01-02T10:00:00Z", some_token, "EX", "600"});
    server_.command({"SET", "lock:a:turn", some_token + "/next waiter", "EX", "600"});
    EXPECT_EQ(keys_of(admin_.select({.label = "web-1"}).locks), (Keys{"a:1", "b:1"}));
    EXPECT_EQ(keys_of(admin_.select({.prefix = "a:", .label_prefix = "web-1"}).locks), (Keys{"a:1", "a:2"}));
    EXPECT_EQ(keys_of(admin_.select({.label_prefix = "next"}).locks), Keys{});
    const SelectedLocks all = admin_.select({.everything = true});
    EXPECT_EQ(keys_of(all.locks), (Keys{"a:1", "a:2", "a:room@2027-01-02T10:00:00Z", "a:turn", "b:1"}));
    EXPECT_EQ(keys_of(all.spared), (Keys{"a:foreign", "a:hash"}));
    const SelectedLocks named = admin_.select({.names = {"b:1", "free", "a:2", "b:1"}, .label = "web-1"});
    EXPECT_EQ(keys_of(named.locks), Keys{"b:1"});
    EXPECT_EQ(keys_of(named.spared), (Keys{"a:2", "free"}));
}

TEST_F(AdminBreak, refuses_a_selection_that_may_be_wider_than_was_meant) {
    for (const LockSelection& each :
         {LockSelection{}, LockSelection{.prefix = ""}, LockSelection{.prefix = "a", .label = ""},
          LockSelection{.label_prefix = ""}, LockSelection{.names = {"a", ""}},
          LockSelection{.prefix = "a", .everything = true}})
        EXPECT_THROW(static_cast<void>(admin_.select(each)), std::invalid_argument);
    EXPECT_THROW(static_cast<void>(LockAdmin(server_.url(), {.key_prefix = ""}).select({.everything = true})),
                 std::invalid_argument);
    EXPECT_THROW(admin_.break_lock("k", {.notice = -1s}), std::invalid_argument);
    EXPECT_EQ(server_.executed("scan"), 0U);
    server_.kill();
    EXPECT_THROW(static_cast<void>(admin_.select({.prefix = "a"})), ConnectionError);
    EXPECT_THROW(static_cast<void>(admin_.select({.names = {"a"}, .label = "web-1"})), ConnectionError);
}

TEST_F(AdminBreak, takes_only_the_permits_that_were_seen_and_passes_them_on) {
    const LockOptions permit{.ttl = 1h, .limit = 151};
    std::vector<LockToken> crowd;
    for (int i = 0; i < 150; ++i) crowd.push_back(locks_.acquire("k", permit));
    const SelectedLocks seen = admin_.select({.names = {"k"}});
    const LockToken later = locks_.acquire("k", permit);
    auto waiter = std::async(std::launch::async, [this] {
        return client(server_).acquire("k", {.wait_timeout = 1min, .limit = 151});
    });
    ASSERT_TRUE(queue_reaches(server_, 1));
    EXPECT_TRUE(admin_.break_locks(seen.locks, {.notice = 100ms}).at(0).result.value().has_given_notice);
    for (const LockToken& each : crowd) EXPECT_FALSE(locks_.refresh(each, 1h));
    EXPECT_TRUE(locks_.refresh(later, 1h));
    EXPECT_TRUE(locks_.refresh(waiter.get(), 1h));
}

TEST_F(AdminBreak, spares_a_later_holder_once_the_permit_that_was_seen_has_expired) {
    const LockToken dead = locks_.acquire("k", {.ttl = 1h, .limit = 3});
    const LockStatus seen = admin_.status("k");
    const LockToken later = locks_.acquire("k", {.ttl = 1h, .limit = 3});
    server_.command({"ZADD", "lock:k", "XX", "1000", dead.token()});  // its end, in 1970
    EXPECT_EQ(admin_.break_lock("k", seen.tenure).outcome, BreakResult::Outcome::changed_hands);
    EXPECT_TRUE(locks_.refresh(later, 1h));
}

TEST_F(AdminBreak, tells_the_rest_of_one_run_from_that_of_the_next) {
    const auto run_job = [this](TimeSpan hold) {
        return locks_.try_with_lock("k", {.hold_at_least = hold}, [] {});
    };
    ASSERT_TRUE(run_job(1h));
    const std::string first = admin_.status("k").tenure;
    ASSERT_TRUE(admin_.break_lock("k", first));
    for (const TimeSpan hold : {TimeSpan{1h + 1s}, TimeSpan{10min}}) {
        ASSERT_TRUE(run_job(hold));
        EXPECT_EQ(admin_.break_lock("k", first).outcome, BreakResult::Outcome::changed_hands);
        // A user without scripts gets only the digest.
        EXPECT_TRUE(admin_.break_lock("k", first.substr(0, 16)));
    }
}

TEST_F(AdminBreak, keeps_the_lock_taken_for_the_notice_or_the_rest_of_the_lease) {
    const auto ttl_during = [this](const std::string& key, TimeSpan notice) {
        EXPECT_TRUE(admin_.break_lock(key, cancelled_after_first_round(notice)));
        return std::chrono::round<std::chrono::minutes>(std::chrono::milliseconds{ttl_of(key)});
    };
    for (const char* key : {"a", "b", "c", "d"})
        static_cast<void>(locks_.acquire(key, {.ttl = 1h, .lock_delay = 1h}));
    static_cast<void>(locks_.acquire("readers", {.ttl = 1h, .shared = true}));
    server_.command({"SET", "lock:foreign", "another's", "EX", "3600"});
    EXPECT_EQ(ttl_during("a", 20min), 20min);
    EXPECT_EQ(ttl_during("b", 24h), 2h);
    for (int repeat = 0; repeat < 2; ++repeat) EXPECT_EQ(ttl_during("c", BreakOptions::until_lease_ends), 2h);
    for (const char* key : {"readers", "foreign"})
        EXPECT_EQ(ttl_during(key, BreakOptions::until_lease_ends), 1h);
    EXPECT_TRUE(is_broken_at_once(admin_.break_lock("d", at_once)));
    EXPECT_TRUE(admin_.status("d").is_free());
}

TEST_F(AdminBreak, gives_the_default_notice_or_exactly_the_one_that_is_given) {
    const auto expect_notice = [this](std::optional<TimeSpan> given, Duration expected) {
        BreakOptions options = cancelled_after_first_round(given);
        Duration announced{0};
        options.on_progress = [&announced, stop = options.on_progress](const BreakProgress& progress) {
            announced = progress.time_left;
            stop(progress);
        };
        const TimePoint begun = SteadyClock::now();
        EXPECT_TRUE(admin_.break_lock("k", options).has_given_notice);
        const Duration left = std::chrono::milliseconds{ttl_of("k")};
        EXPECT_LE(left, expected);
        EXPECT_LE(announced, expected + 200ms);
        EXPECT_GE(std::min(left, announced) + (SteadyClock::now() - begun), expected - 2ms);
        server_.command({"DEL", "lock:k"});
    };
    for (const bool shared : {false, true}) {
        static_cast<void>(locks_.acquire("k", {.shared = shared}));
        expect_notice(std::nullopt, 12s);
        static_cast<void>(locks_.acquire("k", {.shared = shared}));
        expect_notice(1500ms, 1500ms);
    }
    for (const Duration given : {Duration{1500ms}, BreakOptions::default_notice.value()}) {
        server_.command({"SET", "lock:k", "of another library", "EX", "600"});
        expect_notice(given, given);
    }
}

TEST_F(AdminBreak, gives_no_default_notice_to_the_record_of_a_periodic_job) {
    static_cast<void>(locks_.acquire("digest@kunci-next-run", {.ttl = 1h}));
    EXPECT_TRUE(is_broken_at_once(admin_.break_lock("digest@kunci-next-run")));
}

TEST_F(AdminBreak, leaves_a_request_for_a_run_that_is_no_lock_and_outlasts_the_record) {
    static_cast<void>(locks_.acquire("digest@kunci-next-run", {.ttl = 1h}));
    ASSERT_TRUE(admin_.break_lock("digest@kunci-next-run"));
    EXPECT_GT(admin_.status("digest@kunci-run-now").time_left, 50min);
    EXPECT_TRUE(admin_.list().locks.empty());
}

TEST_F(AdminBreak, keeps_the_record_of_a_periodic_job_if_it_may_not_request_a_run) {
    static_cast<void>(locks_.acquire("digest@kunci-next-run", {.ttl = 1h}));
    const AclUser user{server_, "ops", {"on", ">secret", "+@all", "~lock:*-next-run"}};
    const LockAdmin admin{scheme() + "ops:secret@127.0.0.1:" + std::to_string(server_.port()), unhurried};
    EXPECT_EQ(thrown_by([&] { static_cast<void>(admin.break_lock("digest@kunci-next-run")); }).code(),
              Errc::acl_denied);
    EXPECT_TRUE(locks_.holders("digest@kunci-next-run").locked);
}

TEST_F(AdminBreak, neither_shortens_nor_prolongs_the_default_notice_of_an_earlier_break) {
    static_cast<void>(locks_.acquire("k"));
    const TimePoint begun = SteadyClock::now();
    ASSERT_TRUE(admin_.break_lock("k", cancelled_after_first_round(std::nullopt)));
    EXPECT_FALSE(admin_.break_lock("k", {.notice = 1500ms})) << repeat_if_stalled(3s);
    server_.command({"PEXPIRE", "lock:k", "10000"});  // as if 2 s had passed
    EXPECT_TRUE(admin_.break_lock("k", cancelled_after_first_round(std::nullopt))) << repeat_if_stalled(3s);
    const std::chrono::milliseconds left{ttl_of("k")};
    EXPECT_LE(left, 10s + 1ms);
    EXPECT_GE(left + (SteadyClock::now() - begun), 10s - 2ms);
}

// The stand-in plays SET IFEQ, which Redis has only from 8.4 on.
TEST(AdminBreakWithoutScripts, gives_no_longer_notice_than_the_key_would_have_lived) {
    const StandIn server{
        StandIn::Answers{{"EVAL", Reply::error("ERR unknown command 'EVAL'")}, {"SET", Reply::status("OK")}}};
    server.real_server().command({"SET", "lock:k", some_token, "EX", "600"});
    BreakOptions options = cancelled_after_first_round(1h);
    options.on_progress = [stop = options.on_progress](const BreakProgress& progress) {
        EXPECT_LT(progress.time_left, 601s);
        stop(progress);
    };
    EXPECT_TRUE(LockAdmin(server.url(), unhurried).break_lock("k", options).has_given_notice);
}

/// Begins a break that lasts until the lease has ended, and does not wait for that.
void begin_safe_break(const LockAdmin& admin, const LockSelection& selection) {
    const auto reports = admin.break_locks(admin.select(selection).locks,
                                           cancelled_after_first_round(BreakOptions::until_lease_ends));
    EXPECT_TRUE(reports.at(0).is_broken());
}

TEST_F(AdminBreak, lets_the_long_notice_of_an_earlier_break_run_unless_it_is_to_give_none) {
    for (const bool shared : {false, true}) {
        static_cast<void>(locks_.acquire("k", {.ttl = 1h, .shared = shared}));
        begin_safe_break(admin_, {.everything = true});
        EXPECT_EQ(admin_.break_lock("k").outcome, BreakResult::Outcome::changed_hands);
        EXPECT_EQ(
            count_broken(admin_.break_locks(admin_.select({.everything = true}).locks, {.notice = 1min})), 0);
        EXPECT_GT(ttl_of("k"), 3'000'000);
        EXPECT_TRUE(admin_.break_lock("k", at_once));
        EXPECT_TRUE(admin_.status("k").is_free());
    }
}

TEST_F(AdminBreak, awaits_no_lease_where_only_the_rest_of_hold_at_least_is_left) {
    ASSERT_TRUE(locks_.release(locks_.acquire("job", {.hold_at_least = 1h})));
    ASSERT_TRUE(locks_.release(locks_.acquire("pool", {.hold_at_least = 1h, .limit = 2})));
    EXPECT_EQ(count_broken(admin_.break_locks(admin_.select({.everything = true}).locks, safely)), 2);
    EXPECT_EQ(server_.cli({"DBSIZE"}), "0");
}

TEST_F(AdminBreak, leaves_the_free_permits_of_a_semaphore_in_use) {
    static_cast<void>(locks_.acquire("k", {.ttl = 1h, .limit = 2, .label = "dead"}));
    begin_safe_break(admin_, {.label = "dead"});
    EXPECT_TRUE(locks_.try_acquire("k", {.limit = 2}));
    EXPECT_FALSE(locks_.try_acquire("k", {.limit = 2}));
}

TEST_F(AdminBreak, tells_a_guard_that_loses_its_permit) {
    const LockGuard guard = locks_.lock("k", {.limit = 2});
    EXPECT_EQ(count_broken(admin_.break_locks(admin_.status_of_all({"k"}), {.notice = 1500ms})), 1);
    EXPECT_FALSE(guard.held()) << repeat_if_stalled(300ms);
}

TEST_F(AdminBreak, spares_the_permanent_keys_of_an_application_under_any_key_prefix) {
    server_.command(
        {"MSET", "shop:etag", some_token, "shop:avatar", some_token + "/me.png", "shop:order", "released"});
    for (const std::string key_prefix : {"", "shop:"}) {
        server_.command({"SET", "shop:import", some_token, "EX", "600"});
        ClientOptions options = unhurried;
        options.key_prefix = key_prefix;
        const LockAdmin admin{server_.url(), options};
        const SelectedLocks selected = admin.select(key_prefix.empty() ? LockSelection{.prefix = "shop:"}
                                                                       : LockSelection{.everything = true});
        EXPECT_EQ(selected.spared.size(), 3U);
        EXPECT_EQ(count_broken(admin.break_locks(selected.locks, at_once)), 1);
        EXPECT_EQ(count_broken(admin.break_locks(selected.spared, at_once)), 0);
        EXPECT_EQ(server_.cli({"DBSIZE"}), "3");
    }
}

TEST(AdminBreakOfRedlock, spares_a_permanent_key_of_one_server_but_not_the_lock_on_the_others) {
    const std::array<RedisServer, 3> servers;
    servers[0].command({"SET", "lock:etag", some_token});
    const LockAdmin admin{{servers[0].url(), servers[1].url(), servers[2].url()}, unhurried};
    EXPECT_EQ(count_broken(admin.break_locks(admin.status_of_all({"etag"}), at_once)), 0);
    for (const std::size_t i : {1U, 2U})
        servers[i].command({"SET", "lock:etag", std::string(32, 'b'), "EX", "600"});
    EXPECT_EQ(count_broken(admin.break_locks(admin.select({.everything = true}).locks, at_once)), 1);
    EXPECT_EQ(servers[0].cli({"GET", "lock:etag"}), some_token);
}

TEST(AdminBreakOfRedlock, selects_by_label_among_readers_that_only_one_of_the_live_servers_has) {
    std::array<RedisServer, 3> servers;
    for (const char* label : {"dead", "alive"})
        static_cast<void>(client(servers[0]).acquire(label, {.ttl = 1h, .shared = true, .label = label}));
    servers[2].kill();
    const LockAdmin admin{{servers[0].url(), servers[1].url(), servers[2].url()}, unhurried};
    EXPECT_EQ(count_broken(admin.break_locks(admin.select({.label = "dead"}).locks, at_once)), 1);
    EXPECT_EQ(servers[0].cli({"KEYS", "lock:*"}), "lock:alive");
}

/// Only one of a client's guards has the heartbeat, so the others notice late.
void expect_no_overlap(const std::string& urls) {
    const auto service = make_lock_client(urls, unhurried);
    const auto other = make_lock_client(urls, unhurried);
    std::vector<LockGuard> guards;
    for (int i = 0; i < 20; ++i)
        guards.push_back(service->lock(std::to_string(i), {.ttl = 6s, .wait_timeout = 10s}));
    const LockAdmin admin{urls, unhurried};
    auto breaker = std::async(
        std::launch::async, [&] { return admin.break_locks(admin.status_of_all({"2", "9", "17"}), safely); });
    for (const std::size_t victim : {2U, 9U, 17U}) {
        const LockGuard next = other->lock(std::to_string(victim), {.wait_timeout = 1min});
        EXPECT_FALSE(guards[victim].held()) << victim;
    }
    EXPECT_EQ(count_broken(breaker.get()), 3);
}

TEST_F(AdminBreak, lets_no_holder_begin_before_the_lease_has_ended) {
    expect_no_overlap(server_.url());
}

TEST(AdminBreakOfRedlock, lets_no_holder_begin_before_the_lease_has_ended) {
    const std::array<RedisServer, 3> servers;
    expect_no_overlap(servers[0].url() + ' ' + servers[1].url() + ' ' + servers[2].url());
}

// The slowest case: the guard was just granted, and the older guards get all heartbeats until its refresh is due.
TEST_F(AdminBreak, lets_no_holder_begin_beside_a_guard_with_default_options) {
    std::vector<LockGuard> guards;
    for (int i = 0; i < 20; ++i) guards.push_back(locks_.lock(std::to_string(i)));
    EXPECT_TRUE(admin_.break_lock("19").has_given_notice);
    EXPECT_FALSE(guards.back().held()) << repeat_if_stalled(1s);
    EXPECT_TRUE(client(server_).try_lock("19").was_free());
}

TEST(AdminBreakOfRedlock, keeps_each_server_taken_for_the_longest_lease) {
    const std::array<RedisServer, 3> servers;
    servers[0].command({"SET", "lock:k", some_token, "EX", "3600"});
    servers[1].command({"SET", "lock:k", some_token, "EX", "600"});
    const LockAdmin admin{{servers[0].url(), servers[1].url(), servers[2].url()}, unhurried};
    EXPECT_TRUE(admin.break_lock("k", cancelled_after_first_round(BreakOptions::until_lease_ends)));
    for (const RedisServer& each : servers) {
        EXPECT_TRUE(poll_until([&] { return each.cli({"GET", "lock:k"}).ends_with("/being broken"); }, 10s));
        EXPECT_GT(each.command({"TTL", "lock:k"}).integer(), 3000);
    }
}

TEST_F(AdminBreak, changes_nothing_where_the_end_of_the_lease_cannot_be_awaited) {
    server_.command({"SET", "lock:k", some_token});
    EXPECT_TRUE(
        mentions(thrown_by<Error>([&] { return admin_.break_lock("k", safely); }).what(), "never expires"));
    server_.command({"EXPIRE", "lock:k", "600"});
    server_.command({"ACL", "SETUSER", "janitor", "on", ">sesame", "+@all", "-set", "~*"});
    const LockAdmin janitor{"redis://janitor:sesame@127.0.0.1:" + std::to_string(server_.port()), unhurried};
    EXPECT_THROW(janitor.break_lock("k", safely), Error);
    EXPECT_EQ(server_.cli({"GET", "lock:k"}), some_token);

    const StandIn tair{
        StandIn::Answers{{"EVAL", Reply::error("ERR unknown command 'EVAL'")}, {"CAD", Reply::integer(1)}}};
    tair.real_server().command({"SET", "lock:k", some_token, "EX", "600"});
    EXPECT_THROW(LockAdmin(tair.url(), unhurried).break_lock("k", safely), Error);
}

}  // namespace kunci::test::admin
