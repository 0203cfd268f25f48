// What `kunci status` shows the person on call: the lock that is waited for, and when a job is due.
#include <kunci/run_every.hpp>

#include "fixtures.hpp"
#include "program.hpp"
#include "support/locks_on_redis.hpp"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include <chrono>
#include <sstream>
#include <stop_token>
#include <string>

namespace kunci::test::incident {

using namespace std::chrono_literals;

const std::string any_token(32, 'a');

/// Writes a queue whose waiters never take the lock, since a real one is free only for a moment.
void add_waiters(const RedisServer& server, const std::string& name, int count) {
    const std::string tag = ":{lock:" + name + '}';
    server.command({"SET", "waiters" + tag, "1"});
    for (int i = 0; i < count; ++i) {
        server.command({"ZADD", "waiters-order" + tag, "1", std::to_string(i)});
        server.command({"HSET", "waiters-alive" + tag, std::to_string(i), "9000000000000000 1000 polls"});
    }
}

/// Returns the first word of each row.
Arguments keys_in(const std::string& table) {
    std::istringstream lines{table.substr(table.find('\n') + 1)};
    Arguments keys;
    for (std::string line; std::getline(lines, line);) keys.push_back(line.substr(0, line.find(' ')));
    return keys;
}

Arguments keys_in_json(const nlohmann::json& list) {
    Arguments keys;
    for (const nlohmann::json& each : list) keys.push_back(each["key"]);
    return keys;
}

std::string job_table_of(const RedisServer& server) {
    const std::string out = kunci_on(server, {"status"}).out;
    return out.substr(out.find("\n\n") + 2);
}

TEST(Contention, puts_the_lock_with_most_waiters_first_even_while_it_is_free) {
    const RedisServer server;
    for (const char* key : {"lock:order:1", "lock:order:2", "lock:order:3"})
        server.command({"SET", key, any_token, "EX", "3600"});
    add_waiters(server, "order:3", 1);
    add_waiters(server, "stock:7", 3);
    add_waiters(server, "abandoned", 0);
    const std::string table = kunci_on(server, {"status"}).out;
    EXPECT_EQ(keys_in(table), (Arguments{"stock:7", "order:3", "order:1", "order:2"}));
    expect_cells(table, "stock:7",
                 {{"HOLDER", "-"}, {"TIME LEFT", "-"}, {"STATE", "free"}, {"WAITERS", "3"}});

    const nlohmann::json document = kunci_on(server, {"status", "--json"}).document();
    EXPECT_EQ(keys_in_json(document["locks"]), (Arguments{"order:1", "order:2", "order:3"}));
    EXPECT_EQ(keys_in_json(document["contended"]), (Arguments{"stock:7", "order:3"}));
    EXPECT_EQ(document["contended"][0]["waiters"], 3);
}

TEST(Contention, is_shown_in_a_list_that_is_cut_off) {
    const RedisServer server;
    server.command(
        {"EVAL", "for i = 1, 20000 do redis.call('set', 'lock:order:' .. i, ARGV[1]) end", "0", any_token});
    for (const int i : {1, 2, 3, 4}) add_waiters(server, "stock:" + std::to_string(i), i);
    const Result result = kunci_on(server, {"status", "--limit", "3"});
    EXPECT_EQ(keys_in(result.out), (Arguments{"stock:4", "stock:3", "stock:2"}));
    EXPECT_EQ(result.err, "kunci: there are more than 3 locks, and jobs may be missing; see --limit\n");
    EXPECT_LT(server.executed("evalsha"), 20U) << "the other locks are not read";
}

TEST(Contention, is_shown_to_a_user_who_may_not_read_the_queue) {
    const RedisServer server;
    server.command({"ACL", "SETUSER", "viewer", "on", ">secret", "~lock:*", "+@all"});
    server.command({"SET", "lock:order:1", any_token});
    add_waiters(server, "stock:7", 3);
    const Result result =
        kunci_on("redis://viewer:secret@127.0.0.1:" + std::to_string(server.port()), {"status"});
    EXPECT_EQ(result.exit_code, 0) << result.err;
    EXPECT_EQ(keys_in(result.out), (Arguments{"stock:7", "order:1"}));
    expect_cells(result.out, "stock:7", {{"STATE", "free"}, {"WAITERS", "unknown"}});
}

TEST(NextRun, of_run_every_is_listed_beside_the_jobs_of_once_per) {
    const RedisServer server;
    auto locks = client(server, {.operation_timeout = 10s, .label = "web-3"});
    std::stop_source stop;
    run_every(locks, "digest", 7 * 24h, {.ttl = 1h, .cancel = stop.get_token()}, [&] {
        expect_cells(job_table_of(server), "digest", {{"RESULT", "running"}});
        stop.request_stop();
    });
    ASSERT_EQ(kunci_on(server, {"run", "export", "--once-per", "1d", "true"}).exit_code, 0);

    const std::string table = job_table_of(server);
    EXPECT_EQ(keys_in(table), (Arguments{"digest", "export"}));
    expect_cells(table, "digest",
                 {{"ONCE PER", "run_every"}, {"ON", "web-3"}, {"RESULT", "unknown"}, {"DUE", "in 6d23h"}});
    EXPECT_TRUE(row_of(table, "export")["DUE"].starts_with("in ")) << table;
    const std::string text = kunci_on(server, {"status", "digest"}).out;
    EXPECT_TRUE(text.starts_with("digest: free\n  next run            in 6d23h, at ")) << text;
    EXPECT_TRUE(text.ends_with("\n  last run on         web-3\n")) << text;

    const nlohmann::json document = kunci_on(server, {"status", "--json"}).document();
    EXPECT_EQ(keys_in_json(document["locks"]), Arguments{});
    EXPECT_EQ(keys_in_json(document["jobs"]), Arguments{"export"});
    ASSERT_EQ(keys_in_json(document["run_every_jobs"]), Arguments{"digest"});
    const nlohmann::json& next = document["run_every_jobs"][0]["run_every"];
    EXPECT_EQ(next["holder"], "web-3");
    EXPECT_GT(next["next_at"], document["jobs"][0]["once_per"][0]["next_at"]);
}

void expect_requested_run(const RedisServer& server) {
    expect_cells(job_table_of(server), "digest",
                 {{"ON", "unknown"}, {"NEXT RUN FROM", "-"}, {"DUE", "requested"}});
    EXPECT_EQ(kunci_on(server, {"status", "digest"}).out,
              "digest: free\n  next run            due, since it has been requested\n");
    EXPECT_EQ(kunci_on(server, {"status", "digest", "--json"}).document()["locks"][0]["run_every"],
              (nlohmann::json{{"holder", nullptr}, {"next_at", nullptr}, {"requested", true}}));
}

TEST(NextRun, is_requested_from_a_break_of_the_record_until_the_run) {
    const RedisServer server;
    const auto begin_run = [&] {
        server.command({"SET", "lock:digest@kunci-next-run", any_token, "EX", "7200"});
    };
    begin_run();
    ASSERT_EQ(kunci_on(server, {"break", "digest@kunci-next-run", "--yes"}).exit_code, 0);
    expect_requested_run(server);
    begin_run();
    const std::string table = job_table_of(server);
    EXPECT_EQ(keys_in(table), Arguments{"digest"});
    EXPECT_TRUE(row_of(table, "digest")["DUE"].starts_with("in 1h")) << table;
}

TEST(NextRun, is_requested_during_the_notice_period_of_a_break) {
    const RedisServer server;
    for (const char* mark : {"released", "00000000000000000000000000000001/being broken"}) {
        server.command({"SET", "lock:digest@kunci-next-run", mark, "EX", "3600"});
        expect_requested_run(server);
    }
}

TEST(NextRun, never_comes_if_the_record_has_lost_its_expiry) {
    const RedisServer server;
    server.command({"SET", "lock:digest@kunci-next-run", any_token});
    expect_cells(job_table_of(server), "digest", {{"DUE", "never"}});
    EXPECT_PRED2(contains, kunci_on(server, {"status", "digest"}).out, "never: ");
}

}  // namespace kunci::test::incident
