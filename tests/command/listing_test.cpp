// `kunci status` without a key, and the names that redis-cli shows.
#include "fixtures.hpp"
#include "program.hpp"
#include "support/locks_on_redis.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>
#include <signal.h>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

const std::string some_token(32, 'a');

std::vector<std::string> listed_keys(const Result& result) {
    const nlohmann::json document = result.document();
    std::vector<std::string> keys;
    for (const nlohmann::json& lock : document["locks"]) keys.push_back(lock["key"]);
    return keys;
}

TEST(Listing, tells_who_holds_which_lock) {
    const RedisServer server;
    EXPECT_EQ(kunci_on(server, {"status"}).out, "no lock is held under \"lock:\"\n");
    server.command({"SET", "lock:ключ", some_token + "/web-3"});
    server.command({"SET", "lock:鍵", some_token});
    server.command({"RPUSH", "lock:list", "1"});
    server.command({"SET", "session:1", "not under the prefix"});
    const Result result = kunci_on(server, {"status"});
    EXPECT_EQ(result.exit_code, 0);
    EXPECT_EQ(result.out,
              "KEY   HOLDER    SINCE    FOR      TIME LEFT  STATE    WAITERS\n"
              "list  -         -        -        unlimited  foreign  0\n"
              "ключ  web-3     unknown  unknown  unlimited  held     0\n"
              "鍵    no label  unknown  unknown  unlimited  held     0\n");
}

TEST(Listing, tells_since_when_as_exactly_as_that_is_known) {
    const RedisServer server;
    auto locks = client(server, {.operation_timeout = 10s});
    const LockToken fenced = locks.acquire("a", {.ttl = 1h, .fencing = true});
    const LockToken plain = locks.acquire("b", {.ttl = 1h});
    const Program job{server, run_arguments("c", {"--ttl", "1h"}, endless_job)};
    ASSERT_TRUE(poll_until([&] { return server.cli({"EXISTS", "history:{lock:c}"}) == "1"; }, 60s));
    const nlohmann::json found = kunci_on(server, {"status", "--json"}).document()["locks"];
    ASSERT_EQ(found.size(), 3U);
    EXPECT_EQ(found[0]["held_ms_is"], "at most");
    EXPECT_LT(found[0]["held_ms"], 120'000);
    EXPECT_TRUE(found[1]["held_ms"].is_null());
    EXPECT_EQ(found[2]["held_ms_is"], "exact");
    EXPECT_LT(found[2]["held_ms"], 120'000);
    EXPECT_TRUE(contains(kunci_on(server, {"status", "c"}).out, ", since "));

    const std::string table = kunci_on(server, {"status"}).out;
    EXPECT_TRUE(row_of(table, "a")["SINCE"].ends_with(" or later")) << table;
    EXPECT_TRUE(row_of(table, "a")["FOR"].starts_with("at most ")) << table;
    expect_cells(table, "b", {{"SINCE", "unknown"}, {"FOR", "unknown"}});
    EXPECT_EQ(row_of(table, "c")["SINCE"].find_first_not_of("0123456789:- "), std::string::npos) << table;
    EXPECT_LT(parse_time(row_of(table, "c")["FOR"]), 2min);

    ASSERT_EQ(kunci_on(server, {"run", "b", "true"}).exit_code, 75);
    Cells seen = row_of(kunci_on(server, {"status"}).out, "b");
    EXPECT_TRUE(seen["SINCE"].ends_with(" or earlier")) << seen["SINCE"];
    EXPECT_TRUE(seen["FOR"].starts_with("at least ")) << seen["FOR"];
}

TEST(Listing, keeps_each_fact_in_its_own_column) {
    const RedisServer server;
    auto locks = client(server, {.operation_timeout = 10s, .label = "web"});
    const LockToken plain = locks.acquire("plain", {.ttl = 1h});
    const LockToken reader = locks.acquire("readers", {.ttl = 1h, .shared = true});
    const LockToken one_of_three = locks.acquire("semaphore", {.ttl = 1h, .limit = 3});
    ASSERT_TRUE(locks.release(locks.acquire("kept", {.ttl = 1h, .hold_at_least = 1h})));
    const Program writer{server, run_arguments("readers", {"--wait-timeout", "1h"}, {"true"})};
    ASSERT_TRUE(poll_until([&] { return locks.holders("readers").waiters == 1U; }, 60s));
    // A real reservation ends too soon to be listed.
    ASSERT_TRUE(locks.release(locks.acquire("reserved", {.ttl = 1h, .fencing = true})));
    server.command({"SET", "lock:reserved", some_token + "/next waiter", "EX", "3600"});
    const std::string never = "9000000000000";
    server.command({"ZADD", "lock:semaphore", never, some_token.substr(16) + "*3/next waiter"});

    const std::string table = kunci_on(server, {"status"}).out;
    const Arguments headings{"KEY",     "HOLDER",  "SINCE", "FOR",     "STATE",
                             "WAITERS", "HOLDERS", "LIMIT", "RESERVED"};
    for (const Arguments& row :
         {Arguments{"plain", "web", "unknown", "unknown", "held", "0", "-", "-", "-"},
          Arguments{"readers", "web", "unknown", "unknown", "shared", "1", "1", "none", "-"},
          Arguments{"semaphore", "web", "unknown", "unknown", "shared", "0", "1", "3", "1"},
          Arguments{"kept", "-", "-", "-", "released", "0", "-", "-", "-"},
          Arguments{"reserved", "-", "-", "-", "reserved", "0", "-", "-", "-"}}) {
        for (std::size_t i = 0; i < row.size(); ++i) expect_cells(table, row[0], {{headings[i], row[i]}});
        EXPECT_GT(parse_time(row_of(table, row[0])["TIME LEFT"]), 50min);
    }
    EXPECT_EQ(row_of(table, "plain").size(), headings.size() + 1) << table;
    const std::string reserved = kunci_on(server, {"status", "reserved"}).out;
    EXPECT_PRED2(contains, reserved, "for the next waiter");
    EXPECT_FALSE(contains(reserved, "held for")) << reserved;
}

TEST(Listing, tells_how_many_servers_have_a_lock) {
    ThreeServers servers;
    for (const std::size_t each : {1U, 2U}) {
        servers[each].command({"SET", "lock:held", some_token + "/web", "EX", "3600"});
        servers[each].command({"SET", "lock:stuck", some_token + '/' + std::to_string(each)});
    }
    const std::string table = kunci_on(servers.urls(), {"status"}).out;
    expect_cells(table, "held", {{"HOLDER", "web"}, {"STATE", "held"}, {"SERVERS", "2 of 3"}});
    expect_cells(table, "stuck", {{"HOLDER", "-"}, {"STATE", "stuck"}, {"TIME LEFT", "unlimited"}});
    servers[2].kill();
    expect_cells(
        kunci_on(servers.urls(), {"status"}).out, "held",
        {{"HOLDER", "unknown"}, {"STATE", "unknown"}, {"TIME LEFT", "unknown"}, {"SERVERS", "1 of 3"}});
}

TEST(Listing, leaves_out_what_kunci_keeps_beside_the_locks) {
    const RedisServer server;
    for (const std::string prefix : {"", "lock:"}) {
        server.command({"FLUSHALL"});
        server.command({"SET", prefix + "held", some_token});
        server.command({"SET", prefix + "job@2026-12-20T13:00:00Z", "see-last-run/1"});
        ASSERT_EQ(
            kunci_on(server, {"--key-prefix", prefix, "run", "job", "--once-per", "1d", "true"}).exit_code,
            0);
        EXPECT_EQ(listed_keys(kunci_on(server, {"--key-prefix", prefix, "status", "--json"})),
                  Arguments{"held"});
    }
}

TEST(Listing, shows_a_lock_that_is_named_like_a_time_slot) {
    const std::string name = "report@2027-01-05T10:00:00Z";
    ThreeServers servers;
    for (std::size_t i = 0; i < 3; ++i) {
        servers[i].command({"SET", "lock:" + name, some_token, "EX", "600"});
        // They come first in the alphabet, and must not use up the limit.
        for (const char* slot : {"lock:job@2027-01-05T09:00:00Z", "lock:job@2027-01-05T00:00:00"})
            servers[i].command({"SET", slot, "see-last-run/1", "EX", "600"});
    }
    for (const std::string& urls : {servers[0].url(), servers.urls()})
        EXPECT_EQ(listed_keys(kunci_on(urls, {"status", "--json", "--limit", "1"})), Arguments{name}) << urls;
}

TEST(Listing, shows_the_last_run_of_each_job) {
    const RedisServer server;
    const Arguments daily{"--once-per",          "1d",  "--ttl",   "1h",
                          "--operation-timeout", "10s", "--label", "web-3"};
    EXPECT_EQ(Program(server, run_arguments("backup", daily, {"true"})).exit_code(), 0);
    EXPECT_EQ(Program(server, run_arguments("export", daily, {"sh", "-c", "exit 3"})).exit_code(), 3);
    const Program job{server, run_arguments("report", daily, endless_job)};
    static_cast<void>(job.line("running"));

    Program listing{server, {"status", "--operation-timeout", "10s"}};
    EXPECT_PRED2(contains, listing.line("JOB     ONCE PER  LAST RUN "), "NEXT RUN FROM");
    EXPECT_PRED2(contains, listing.line("backup  1d "), "web-3  ok ");
    EXPECT_PRED2(contains, listing.line("export  1d "), "web-3  exit code 3 ");
    EXPECT_PRED2(contains, listing.line("report  1d "), "web-3  running ");

    const Result all = kunci_on(server, {"status", "--json"});
    EXPECT_EQ(listed_keys(all), Arguments{"report"});
    EXPECT_EQ(all.document()["jobs"][1]["once_per"][0]["exit_code"], 3);
    EXPECT_EQ(all.document()["jobs"][2]["once_per"][0]["running"], true);
    const Result some = kunci_on(server, {"status", "--json", "--limit", "2"});
    EXPECT_EQ(listed_keys(some), Arguments{"report"});
    EXPECT_EQ(some.document()["jobs"].size(), 2U);
    EXPECT_EQ(some.err, "kunci: there are more than 2 jobs; see --limit\n");
}

TEST(Listing, names_the_process_that_keeps_a_lock_after_the_command_has_ended) {
    const RedisServer server;
    Program job{server, run_arguments("job", {"--ttl", "1h", "--operation-timeout", "10s"},
                                      {"sh", "-c", "nohup sleep 600 & echo process $!"})};
    const std::string id = job.line("process ");
    const std::string words = "process " + id + " (sleep)";
    EXPECT_TRUE(
        poll_until([&] { return contains(server.cli({"GET", "history:{lock:job}"}), "sleep"); }, 60s));
    expect_cells(kunci_on(server, {"status"}).out, "job", {{"KEPT BY", words}});
    EXPECT_PRED2(contains, kunci_on(server, {"status", "job"}).out,
                 words + ", which the command has left behind");
    EXPECT_EQ(kunci_on(server, {"status", "--json"}).document()["locks"][0]["kept_by"]["pid"], std::stoi(id));
    EXPECT_TRUE(poll_until([&] { return contains(job.err(), words); }, 60s)) << job.err();
    ::kill(std::stoi(id), SIGTERM);
    EXPECT_EQ(job.exit_code(), 0);
}

TEST(Listing, takes_the_prefix_literally) {
    const RedisServer server;
    for (const char* key : {"a[1]*:mine", "a1:other", "a[1]x:other"})
        server.command({"SET", key, some_token});
    EXPECT_EQ(listed_keys(kunci_on(server, {"status", "--key-prefix", "a[1]*:", "--json"})),
              Arguments{"mine"});
}

TEST(Listing, scans_a_large_database_up_to_a_limit) {
    const RedisServer server;
    server.command(
        {"EVAL",
         "for i = 1, 20000 do redis.call('set', (i <= 150 and 'lock:' or 'other:') .. i, ARGV[1]) end", "0",
         some_token});
    const Result some = kunci_on(server, {"status", "--json"});
    EXPECT_EQ(some.exit_code, 0);
    EXPECT_EQ(listed_keys(some).size(), 100U);
    EXPECT_EQ(some.document()["cut_off"], true);
    EXPECT_LE(server.executed("evalsha"), 100U) << "only the locks that are shown are read";
    // A search that takes long has several pages, and then adds that jobs may be missing.
    EXPECT_PRED2(contains, some.err, "kunci: there are more than 100 locks");
    const Result all = kunci_on(server, {"status", "--json", "--limit", "150"});
    EXPECT_EQ(listed_keys(all).size(), 150U);
    EXPECT_EQ(all.err, "");
    EXPECT_EQ(server.executed("keys"), 0U);

    server.command({"EVAL", "for i = 151, 20000 do redis.call('del', 'other:' .. i) end", "0"});
    EXPECT_EQ(kunci_on(server, {"status", "--json"}).err,
              "kunci: there are more than 100 locks; see --limit\n");
}

TEST(Listing, shows_its_progress_on_a_terminal) {
    std::atomic<bool> goes_on = true;
    const StandIn huge{[&](const std::string& request) -> std::optional<Reply> {
        if (RespFramer::name_of(request) != "SCAN") return std::nullopt;
        return Reply::array({Reply::string(goes_on ? "7" : "0"), Reply::array({})});
    }};
    PseudoTerminal terminal;
    Program program = terminal.run(huge.url(), {"status", "--operation-timeout", "10s"});
    EXPECT_TRUE(poll_until([&] { return contains(terminal.shown(), " keys, found 0 locks"); }, 60s));
    goes_on = false;
    EXPECT_EQ(program.exit_code(), 0);
    EXPECT_TRUE(contains(terminal.shown(), "\r\x1b[Kno lock is held")) << terminal.shown();
}

TEST(Listing, is_what_a_quorum_has) {
    ThreeServers servers;
    for (const std::size_t each : {1U, 2U}) servers[each].command({"SET", "lock:held", some_token});
    servers[0].command({"SET", "lock:alone", some_token});
    EXPECT_EQ(listed_keys(kunci_on(servers.urls(), {"status", "--json"})), Arguments{"held"});
    servers[0].kill();
    const Result result = kunci_on(servers.urls(), {"status", "--json"});
    EXPECT_EQ(result.exit_code, 0);
    EXPECT_EQ(listed_keys(result), Arguments{"held"});
    EXPECT_TRUE(contains(result.err, std::to_string(servers[0].port()))) << result.err;
}

TEST(Listing, does_not_say_that_nothing_is_held_when_it_cannot_scan) {
    for (const Reply& answer :
         {Reply::error("NOPERM no permissions to run the 'scan' command"), Reply::integer(7)}) {
        const StandIn server{StandIn::Answers{{"SCAN", answer}}};
        const Result result = kunci_on(server.url(), {"status"});
        EXPECT_EQ(result.exit_code, 69);
        EXPECT_EQ(result.out, "");
        EXPECT_TRUE(contains(result.err, "scan") || contains(result.err, "SCAN")) << result.err;
    }
}

TEST(Listing, is_renewed_with_watch_through_an_outage) {
    RedisServer server;
    Program program{server, {"status", "--watch"}};
    static_cast<void>(program.line("no lock is held"));
    server.kill();
    ASSERT_TRUE(poll_until([&] { return !program.err().empty(); }, 60s));
    server.restart();
    server.command({"SET", "lock:job", some_token + "/web-3"});
    EXPECT_TRUE(contains(program.line("job "), "web-3"));
    EXPECT_FALSE(contains(program.out(), "\x1b"));
}

TEST(Listing, puts_the_holder_first_that_watch_has_seen_for_longest) {
    const RedisServer server;
    server.command({"SET", "lock:a", some_token + "/web-1", "EX", "600"});
    server.command({"SET", "lock:hung", some_token + "/web-1", "EX", "600"});
    Program program{server, {"status", "--watch"}};
    static_cast<void>(program.line("hung "));
    server.command({"SET", "lock:a", std::string(32, 'b') + "/web-2", "EX", "600"});
    // In the update that first shows the new holder, the row of `a` is the last.
    ASSERT_TRUE(poll_until([&] { return contains(program.out(), "web-2"); }, 60s));
    const std::string out = program.out();
    const std::size_t changed = out.find("web-2");
    const std::size_t begin = out.rfind("KEY ", changed);
    const std::string table = out.substr(begin, out.find('\n', changed) - begin);
    EXPECT_PRED2(contains, table.substr(0, table.rfind('\n')), "at least");
    EXPECT_FALSE(contains(table.substr(table.rfind('\n')), "at least")) << table;
}

TEST(NameWithPrefix, means_the_lock_in_status_break_and_release) {
    const RedisServer server;
    server.command({"SET", "lock:job", some_token});
    EXPECT_TRUE(kunci_on(server, {"status", "lock:job"}).out.starts_with("job: held\n"));
    EXPECT_EQ(kunci_on(server, {"break", "lock:job", "--yes", "--notice=10ms"}).exit_code, 0);
    EXPECT_EQ(server.cli({"EXISTS", "lock:job"}), "0");
    server.command({"SET", "lock:job", some_token});
    EXPECT_EQ(kunci_on(server, {"release", "lock:job", "--token", some_token}).out, "released\n");
}

TEST(NameWithPrefix, means_a_lock_of_that_very_name_if_one_is_in_use) {
    const RedisServer server;
    server.command({"SET", "lock:job", some_token});
    EXPECT_EQ(kunci_on(server, {"run", "lock:job", "true"}).exit_code, 0);
    const Result result = kunci_on(server, {"break", "lock:job", "--yes"});
    EXPECT_TRUE(result.out.starts_with("lock:job: free\n")) << result.out;
    EXPECT_TRUE(contains(result.err, "for the lock job, which is taken, say job")) << result.err;
    EXPECT_EQ(server.cli({"EXISTS", "lock:job"}), "1");
}

}  // namespace
}  // namespace kunci::test
