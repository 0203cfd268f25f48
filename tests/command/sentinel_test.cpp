// The program `kunci` with Redis Sentinel and with --acknowledged-by.
#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "program.hpp"
#include "support/over_tls.hpp"
#include "support/redis_server.hpp"
#include "support/reserved_port.hpp"
#include "support/sentinel_group.hpp"
#include "support/slack.hpp"
#include "support/temporary_directory.hpp"

#include <gtest/gtest.h>
#include <signal.h>

#include <chrono>
#include <cstddef>
#include <fstream>
#include <string>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

std::string host_and_port(const auto& server) {
    return "127.0.0.1:" + std::to_string(server.port());
}

/// Unlike `Sentinel::watch`, it keeps the default of 30 s, so that a busy machine causes no failover.
void monitor(const Sentinel& sentinel, const RedisServer& master, const std::string& name = "main",
             const std::string& quorum = "1") {
    const Reply reply =
        sentinel.command({"SENTINEL", "MONITOR", name, "127.0.0.1", std::to_string(master.port()), quorum});
    ASSERT_EQ(reply.text(), "OK");
}

/// A master, its replicas and one sentinel, which are up sooner than a `SentinelGroup`.
struct SmallGroup {
    explicit SmallGroup(std::size_t replicas) : servers{replicas} {
        monitor(sentinel, servers[0]);
        EXPECT_TRUE(poll_until([&] { return sentinel.healthy("REPLICAS", "main") == replicas; }, 40s));
    }
    [[nodiscard]] std::string url() const {
        return (over_tls() ? "rediss+sentinel://" : "redis+sentinel://") + sentinel.address() + "/main";
    }

    Replicas servers;
    Sentinel sentinel;
};

TEST(CommandWithSentinel, every_subcommand_finds_the_master_although_a_sentinel_is_dead) {
    const RedisServer master;
    const Sentinel first;
    const Sentinel second;
    monitor(first, master);
    monitor(second, master);
    const ReservedPort dead;
    const std::string url = "redis+sentinel://127.0.0.1:" + std::to_string(dead.number()) + ',' +
                            first.address() + ',' + second.address() + "/main";

    EXPECT_EQ(kunci_on("", run_arguments("job", {"--redis", url}, {"echo", "ran"})).out, "ran\n");
    master.command({"SET", "lock:a", "token-a", "PX", "600000"});
    master.command({"SET", "lock:b", std::string(32, 'b'), "PX", "600000"});
    EXPECT_EQ(kunci_on(url, {"status", "--json"}).document()["locks"].size(), 2U);
    EXPECT_EQ(kunci_on(url, {"release", "a", "--token", "token-a"}).exit_code, 0);
    EXPECT_PRED2(contains, kunci_on(url, {"break", "b", "--yes", "--notice=10ms"}).out,
                 "broken; its holder notices");
    EXPECT_EQ(master.command({"EXISTS", "lock:a", "lock:b"}).integer(), 0);
}

TEST(CommandWithSentinel, gives_each_password_only_to_those_that_it_is_for) {
    const RedisServer master{{"--requirepass", "sesame"}};
    const Sentinel sentinel;
    monitor(sentinel, master);
    sentinel.command({"SENTINEL", "SET", "main", "auth-pass", "sesame"});
    Arguments environment{"KUNCI_REDIS_PASSWORD=sesame"};
    const auto output_of = [&](const Arguments& arguments) {
        const std::string url = "redis+sentinel://" + sentinel.address() + "/main";
        const Result result =
            result_of(Program{with_limits(arguments), {.url = url, .environment = environment}});
        return result.out + result.err;
    };
    const auto expect_success = [&] {
        EXPECT_EQ(output_of({"run", "job", "-c", "echo ran"}), "ran\n");
        EXPECT_PRED2(contains, output_of({"doctor"}), "\nok    locks");
    };
    expect_success();
    const TemporaryDirectory directory;
    std::ofstream{directory.file("secret")} << "other\n";
    sentinel.command({"ACL", "SETUSER", "default", "resetpass", ">other"});
    environment.push_back("KUNCI_SENTINEL_PASSWORD_FILE=" + directory.file("secret"));
    expect_success();
}

TEST(CommandWithSentinel, takes_the_login_for_the_sentinels_from_the_environment) {
    const RedisServer master;
    const Sentinel sentinel;
    monitor(sentinel, master);
    sentinel.command({"ACL", "SETUSER", "app", "on", ">p@ss,/:%", "+sentinel|master",
                      "+sentinel|get-master-addr-by-name"});
    sentinel.command({"ACL", "SETUSER", "default", "resetpass", ">other"});
    const std::string url = "redis+sentinel://" + sentinel.address() + "/main";
    const auto with_login = [](const std::string& to, Arguments arguments) {
        arguments.insert(arguments.end(), {"--operation-timeout", "10s"});
        const Arguments login{"KUNCI_SENTINEL_USER=app", "KUNCI_SENTINEL_PASSWORD=p@ss,/:%"};
        return result_of(Program{arguments, {.url = to, .environment = login}});
    };

    const Result without = kunci_on(url, run_arguments("job", {}, {"true"}));
    EXPECT_EQ(without.exit_code, 69);
    EXPECT_PRED2(contains, without.err, "KUNCI_SENTINEL_PASSWORD");
    EXPECT_PRED2(contains, diagnose(url).advice("sentinel"), "KUNCI_SENTINEL_PASSWORD");
    EXPECT_EQ(with_login(url, {"status"}).exit_code, 0);
    EXPECT_EQ(with_login(master.url(), {"status"}).exit_code, 0) << "another URL ignores the login";

    const Result doctor = with_login(url, {"doctor", "--json"});
    const Diagnosis diagnosis{doctor.exit_code, doctor.document(), doctor.out};
    EXPECT_EQ(diagnosis.exit_code, 0) << diagnosis.text;
    EXPECT_FALSE(contains(diagnosis.text, "p@ss"));
    for (const char* check : {"events", "quorum", "failover"}) {
        const std::string advice = diagnosis.advice(check);
        ASSERT_PRED2(contains, advice, "on each sentinel: ACL SETUSER app ");
    }
}

TEST(CommandWithSentinel, follows_a_rotated_password_of_the_sentinels) {
    const RedisServer master;
    const Sentinel sentinel;
    monitor(sentinel, master);
    const TemporaryDirectory directory;
    const auto rotate = [&](const std::string& password) {
        std::ofstream{directory.file("secret")} << password << '\n';
        sentinel.command({"ACL", "SETUSER", "app", "on", "resetpass", '>' + password, "+@all"});
        sentinel.command({"CLIENT", "KILL", "USER", "app"});
    };
    rotate("first");
    const Arguments login{"KUNCI_SENTINEL_USER=app",
                          "KUNCI_SENTINEL_PASSWORD_FILE=" + directory.file("secret")};
    Program program{run_arguments("job", {}, endless_job),
                    {.url = "redis+sentinel://" + sentinel.address() + "/main", .environment = login}};
    static_cast<void>(program.line("running"));
    rotate("second");
    EXPECT_TRUE(
        poll_until([&] { return contains(sentinel.command({"CLIENT", "LIST"}).text(), "user=app"); }, 20s));
}

// With this ttl, no regular refresh comes during the test.
TEST(CommandWithSentinel, a_failover_ends_only_the_job_whose_lock_the_new_master_lacks) {
    SmallGroup group{1};
    const Arguments options{"--ttl", "10m", "--operation-timeout", "10s"};
    const Arguments job{"sh", "-c", "trap 'exit 7' USR1; echo running; while :; do sleep 0.05; done"};
    Program kept{run_arguments("kept", options, job), {.url = group.url()}};
    Program lost{run_arguments("lost", options, job), {.url = group.url()}};
    static_cast<void>(kept.line("running") + lost.line("running"));
    const RedisServer& replica = group.servers[1];
    Replicas::await_sync(group.servers[0], 1);
    replica.command({"CONFIG", "SET", "replica-read-only", "no"});
    ASSERT_EQ(replica.command({"DEL", "lock:lost"}).integer(), 1);

    ASSERT_TRUE(poll_until(
        [&] { return group.sentinel.command({"SENTINEL", "FAILOVER", "main"}).text() == "OK"; }, 40s));
    ASSERT_TRUE(poll_until([&] { return group.sentinel.master_port("main") == replica.port(); }, 40s));
    EXPECT_EQ(lost.exit_code(2s + slack), 74);
    EXPECT_PRED2(contains, lost.err(), "lost");

    ASSERT_TRUE(
        poll_until([&] { return contains(replica.cli({"INFO", "commandstats"}), "cmdstat_pexpire:"); }, 40s));
    ::kill(kept.pid(), SIGUSR1);
    EXPECT_EQ(kept.exit_code(), 7) << kept.err();
    EXPECT_EQ(replica.command({"EXISTS", "lock:kept"}).integer(), 0) << "released on the new master";
}

TEST(CommandWithReplicas, runs_no_job_until_enough_replicas_have_the_lock) {
    Replicas servers{1};
    const std::string url = servers[0].url();
    const Arguments enough{"--acknowledged-by", "1", "--wait-timeout", "40s"};
    EXPECT_EQ(kunci_on(url, run_arguments("job", enough, {"echo", "ran"})).out, "ran\n");

    const Result refused = kunci_on(url, run_arguments("job", {"--acknowledged-by", "2"}, {"echo", "ran"}));
    EXPECT_EQ(refused.exit_code, 69);
    EXPECT_EQ(refused.out, "");
    EXPECT_PRED2(contains, refused.err, "of 2 replicas");
    EXPECT_EQ(kunci_on(url, {"status", "--acknowledged-by", "-1"}).exit_code, 64);
}

TEST(CommandWithReplicas, waits_for_replicas_when_it_writes_the_record_of_a_run) {
    const RedisServer lone;
    ASSERT_EQ(kunci_on(lone, run_arguments("job", {"--once-per", "1d"}, {"true"})).exit_code, 0);
    const Result result = kunci_on(lone, {"break", "job@last-run", "--yes", "--acknowledged-by", "1"});
    EXPECT_EQ(result.exit_code, 69);
    EXPECT_PRED2(contains, result.err, "0 of 1 replicas");
}

TEST(DoctorWithSentinel, passes_a_good_group_and_counts_its_replicas) {
    SmallGroup group{2};
    const Diagnosis plain = diagnose(group.url());
    EXPECT_EQ(plain.exit_code, 0) << plain.text;
    EXPECT_EQ(plain.document["servers"][0]["address"], host_and_port(group.servers[0]) + "/0 (main)");
    EXPECT_EQ(plain.found("master"), host_and_port(group.servers[0]) + ", named by 1 of 1 sentinel (" +
                                         group.sentinel.address() + ')');
    for (const char* check : {"quorum", "failover", "role", "locks"})
        EXPECT_EQ(plain.grade(check), "ok") << check;
    for (const char* check : {"sentinel", "events", "url"}) EXPECT_EQ(plain.grade(check), "") << check;
    EXPECT_PRED2(contains, plain.advice("outage"), "--ttl 1m39s");
    EXPECT_PRED2(contains, plain.advice("acknowledged"), "--acknowledged-by 1");
    EXPECT_PRED2(contains, plain.advice("min-replicas"), "min-replicas-to-write 1");

    group.servers[0].command({"CONFIG", "SET", "min-replicas-to-write", "1"});
    const Diagnosis cured = diagnose(group.url(), {"--acknowledged-by", "1"});
    for (const char* check : {"acknowledged", "min-replicas"}) EXPECT_EQ(cured.grade(check), "ok") << check;
    EXPECT_EQ(diagnose(group.url(), {"--acknowledged-by", "2"}).grade("acknowledged"), "warn");
    EXPECT_EQ(diagnose(group.url(), {"--acknowledged-by", "3"}).grade("acknowledged"), "bad");
    EXPECT_EQ(diagnose(group.url(), {"--min-uptime", "1h"}).grade("uptime"), "warn");
}

TEST(DoctorWithSentinel, warns_of_a_master_that_needs_its_only_replica) {
    SmallGroup group{1};
    group.servers[0].command({"CONFIG", "SET", "min-replicas-to-write", "1"});
    const Diagnosis diagnosis = diagnose(group.url());
    EXPECT_EQ(diagnosis.exit_code, 0) << diagnosis.text;
    EXPECT_EQ(diagnosis.grade("min-replicas"), "warn");
    EXPECT_PRED2(contains, diagnosis.advice("min-replicas"), "min-replicas-to-write 0");
}

TEST(DoctorWithSentinel, compares_the_replicas_with_those_that_the_master_needs) {
    SmallGroup group{2};
    const RedisServer& master = group.servers[0];
    master.command({"CONFIG", "SET", "min-replicas-to-write", "3"});
    EXPECT_EQ(diagnose(group.url()).found("min-replicas"),
              "set to 3, with 2 replicas in sync: no lock is granted");

    master.command({"CONFIG", "SET", "min-replicas-to-write", "2"});
    const Diagnosis all = diagnose(group.url());
    EXPECT_EQ(all.exit_code, 0) << all.text;
    EXPECT_EQ(all.grade("min-replicas"), "warn");
    EXPECT_PRED2(contains, all.found("min-replicas"), "after a failover");
    EXPECT_PRED2(contains, all.advice("min-replicas"), "min-replicas-to-write 1");

    master.command({"ACL", "SETUSER", "default", "-config"});
    const Diagnosis unknown = diagnose(group.url());
    EXPECT_EQ(unknown.exit_code, 0) << unknown.text;
    EXPECT_EQ(unknown.grade("min-replicas"), "warn");
    EXPECT_PRED2(contains, unknown.advice("min-replicas"), "see that it is below 2");
}

TEST(DoctorWithSentinel, does_not_count_replicas_that_have_stalled) {
    SmallGroup group{2};
    const RedisServer& master = group.servers[0];
    master.command({"CONFIG", "SET", "min-replicas-to-write", "1"});
    master.command({"CONFIG", "SET", "min-replicas-max-lag", "1"});
    for (const std::size_t replica : {1U, 2U}) group.servers[replica].pause();
    const auto info = [&] { return master.cli({"INFO", "replication"}); };
    ASSERT_TRUE(poll_until([&] { return contains(info(), "min_slaves_good_slaves:0"); }, 40s));
    const Diagnosis diagnosis = diagnose(group.url());
    EXPECT_EQ(diagnosis.found("min-replicas"), "set to 1, with 0 replicas in sync: no lock is granted");
    EXPECT_PRED2(contains, diagnosis.advice("locks"), "bring the replicas back");
}

TEST(DoctorWithSentinel, names_each_sentinel_that_is_of_no_use) {
    const RedisServer master;
    const RedisServer other;
    const Sentinel good;
    const Sentinel ignorant;
    monitor(good, master, "main", "2");
    monitor(ignorant, master, "cache");
    const ReservedPort closed;
    const std::string dead = "127.0.0.1:" + std::to_string(closed.number());
    const auto url = [](const std::string& hosts) { return "redis+sentinel://" + hosts + "/main"; };

    const Diagnosis some =
        diagnose(url(good.address() + ',' + ignorant.address() + ',' + dead + ',' + host_and_port(other)));
    EXPECT_PRED2(contains, some.found("master"), "named by 1 of 4 sentinels (" + good.address() + ')');
    EXPECT_EQ(some.grade("sentinel"), "warn");
    EXPECT_PRED2(contains, some.text, ignorant.address() + ": it knows no master named main, only cache");
    EXPECT_PRED2(contains, some.text, dead + ": ");
    EXPECT_PRED2(contains, some.text, host_and_port(other) + ": it is not a sentinel");
    EXPECT_EQ(some.grade("quorum"), "bad");
    EXPECT_EQ(some.grade("failover"), "bad");
    EXPECT_EQ(some.grade("locks"), "ok");
    EXPECT_EQ(some.exit_code, 1);

    const Diagnosis none = diagnose(url(ignorant.address() + ',' + dead));
    EXPECT_EQ(none.exit_code, 69);
    EXPECT_EQ(none.grade("master"), "bad");
    EXPECT_EQ(none.advice("sentinel"), "correct the master's name in the URL");
}

TEST(DoctorWithSentinel, tells_the_url_with_all_sentinels) {
    const RedisServer master;
    const ReservedPort other;
    const std::string port = std::to_string(other.number());
    const Sentinel sentinel{"sentinel monitor my/main 127.0.0.1 " + std::to_string(master.port()) +
                            " 1\nsentinel known-sentinel my/main 127.0.0.1 " + port + ' ' +
                            std::string(40, 'a')};
    const std::string rest = sentinel.address() + ",127.0.0.1:" + port + "/my%2Fmain";
    const std::string advice = "write redis+sentinel://" + rest;

    EXPECT_EQ(diagnose("redis+sentinel://" + sentinel.address() + "/my%2Fmain").advice("url"), advice);
    EXPECT_EQ(diagnose("redis://" + sentinel.address()).advice("role"), advice);
    EXPECT_EQ(diagnose(advice.substr(advice.find(' ') + 1)).grade("locks"), "ok");
    // A sentinel refuses both the master's password and SELECT.
    EXPECT_EQ(diagnose("redis://app:sesame@" + sentinel.address() + "/2").advice("reachable"),
              "this is a sentinel: write redis+sentinel://app:PASSWORD@" + rest + "/2");
}

TEST(DoctorWithReplicas, asks_for_the_right_to_wait_only_if_it_is_needed) {
    const RedisServer server;
    server.command({"ACL", "SETUSER", "default", "-wait"});
    EXPECT_EQ(diagnose(server).grade("rights"), "ok");
    EXPECT_EQ(diagnose(server, {"--acknowledged-by", "1"}).advice("rights"), "ACL SETUSER default +wait");
}

}  // namespace
}  // namespace kunci::test
