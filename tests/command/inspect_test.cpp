// `kunci status`, `kunci release` and `kunci break`: what they say of locks that are held through the library, and what they do.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "fixtures.hpp"
#include "program.hpp"
#include "support/child_process.hpp"
#include "support/locks_on_redis.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using nlohmann::json;

constexpr auto never_long = 1h;  // a ttl that no test outlives

ClientOptions labelled(const std::string& label) {
    return {.operation_timeout = 10s, .label = label};
}

/// The digits alone can release the lock.
std::string secret_of(const LockToken& token) {
    return std::string{token.token().substr(0, 32)};
}

/// `kunci break k` on a terminal, up to its question; `before_answer` happens while it waits.
template <typename Action>
Result break_and_answer(const RedisServer& server, std::string_view answer, Action before_answer,
                        std::vector<std::string> arguments = {"break", "k"}) {
    const PseudoTerminal terminal;
    arguments.insert(arguments.end(), {"--notice=10ms", "--operation-timeout", "10s"});
    Program program{arguments, {.url = server.url(), .input = terminal.path()}};
    EXPECT_TRUE(poll_until([&] { return contains(program.err(), "Break it? [y/N]"); }, 60s)) << program.err();
    before_answer(program);
    terminal.type(answer);
    const int exit_code = program.exit_code();
    return {exit_code, program.out(), program.err()};
}
Result break_and_answer(const RedisServer& server, std::string_view answer) {
    return break_and_answer(server, answer, [](const Program&) {});
}

// ---- status ----

TEST(Status, tells_who_holds_a_lock_and_for_how_long_but_no_secret) {
    const RedisServer server;
    auto locks = client(server, labelled("web-3:4711"));
    const LockToken token = locks.acquire("k", {.ttl = never_long, .fencing = true});
    const Result plain = kunci_on(server, {"status", "k"});
    EXPECT_EQ(plain.exit_code, 0);
    EXPECT_TRUE(plain.out.starts_with("k: held\n")) << plain.out;
    EXPECT_TRUE(contains(plain.out, "web-3:4711")) << plain.out;
    EXPECT_TRUE(contains(plain.out, std::to_string(token.fencing_token().value()))) << plain.out;
    EXPECT_FALSE(contains(plain.out, secret_of(token)));
    EXPECT_EQ(plain.err, "");

    const Result result = kunci_on(server, {"status", "k", "--json"});
    EXPECT_FALSE(contains(result.out, secret_of(token)));
    const json lock = result.document()["locks"][0];
    EXPECT_EQ(lock["key"], "k");
    EXPECT_EQ(lock["state"], "held");
    EXPECT_EQ(lock["holder"], "web-3:4711");
    EXPECT_EQ(lock["fencing_token"], token.fencing_token().value());
    EXPECT_EQ(lock["never_ends"], false);
    EXPECT_GT(lock["ttl_ms"], 0);
    EXPECT_LE(lock["ttl_ms"], 3'600'000);
    EXPECT_FALSE(result.document().contains("error"));
}

TEST(Status, names_each_kind_of_thing_that_can_be_there) {
    const RedisServer server;
    auto locks = client(server);
    ASSERT_TRUE(locks.release(locks.acquire("kept", {.ttl = never_long, .hold_at_least = never_long})));
    const std::string token(32, 'a');
    server.command({"SET", "lock:eternal", token});
    server.command({"SET", "lock:string", "another's secret"});
    server.command({"SET", "lock:almost", token + 'a'});
    server.command({"RPUSH", "lock:list", "1"});
    const std::vector<std::string> keys{"free", "kept", "eternal", "string", "almost", "list"};
    std::vector<std::string> arguments{"status"};
    arguments.insert(arguments.end(), keys.begin(), keys.end());

    const Result plain = kunci_on(server, arguments);
    EXPECT_EQ(plain.exit_code, 0);
    EXPECT_TRUE(contains(plain.out, "free: free\n")) << plain.out;
    EXPECT_TRUE(contains(plain.out, "kept: released, but kept taken")) << plain.out;
    EXPECT_TRUE(contains(plain.out, "eternal: held\n")) << plain.out;
    EXPECT_TRUE(contains(plain.out, "nobody else will ever get it")) << plain.out;
    EXPECT_TRUE(contains(plain.out, "list: taken by something that is no lock of kunci")) << plain.out;
    EXPECT_FALSE(contains(plain.out, "another's secret"));

    arguments.emplace_back("--json");
    const json found = kunci_on(server, arguments).document()["locks"];
    std::vector<std::string> states;
    std::vector<bool> never_ending;
    for (const json& lock : found) {
        states.push_back(lock["state"]);
        never_ending.push_back(lock["never_ends"]);
    }
    EXPECT_EQ(states,
              (std::vector<std::string>{"free", "released", "held", "foreign", "foreign", "foreign"}));
    EXPECT_EQ(never_ending, (std::vector<bool>{false, false, true, true, true, true}));
}

TEST(Status, shows_a_foreign_key_that_expires_as_the_lock_of_another_library) {
    const RedisServer server;
    server.command({"SET", "lock:string", "another's secret", "EX", "600"});
    server.command({"HSET", "lock:hash", "another's secret", "1"});
    server.command({"EXPIRE", "lock:hash", "600"});
    for (const std::string key : {"string", "hash"}) {
        const std::string text = kunci_on(server, {"status", key}).out;
        EXPECT_TRUE(text.starts_with(key + ": held by another library\n  time left")) << text;
        EXPECT_FALSE(contains(text, "break") || contains(text, "secret")) << text;
        const json lock = kunci_on(server, {"status", key, "--json"}).document()["locks"][0];
        EXPECT_EQ(lock["state"], "held");
        EXPECT_EQ(lock["other_library"], true);
    }
    expect_cells(kunci_on(server, {"status"}).out, "hash",
                 {{"HOLDER", "another library"}, {"SINCE", "unknown"}, {"STATE", "held"}});
    EXPECT_EQ(kunci_on(server, {"break", "hash", "--yes"}).err,
              "kunci: not broken, since only that library can release it\n");
}

TEST(Status, shows_keys_and_labels_of_any_bytes_without_obeying_them) {
    const RedisServer server;
    const std::string key = "a\x1b[2J\xff";
    const std::string token = std::string(32, 'a') + "/\x1b]0;evil\x07";  // by nobody who uses kunci properly
    server.command({"SET", "lock:" + key, token});
    const Result plain = kunci_on(server, {"status", key});
    EXPECT_EQ(plain.exit_code, 0);
    EXPECT_TRUE(contains(plain.out, ": held\n")) << plain.out;
    EXPECT_FALSE(contains(plain.out, "\x1b"));
    EXPECT_EQ(kunci_on(server, {"status", key, "--json"}).document()["locks"][0]["key"], "a\x1b[2J\uFFFD");
}

TEST(Status, ends_with_trouble_if_the_server_does_not_answer) {
    RedisServer server{{"--requirepass", "sesame"}};
    const std::string url = "redis://:open@127.0.0.1:" + std::to_string(server.port());
    for (const std::string& each : {url, server.url()}) {
        const Result result = kunci_on(each, {"status", "k", "--json"});
        EXPECT_EQ(result.exit_code, 69);
        EXPECT_EQ(result.document()["locks"][0]["state"], "unknown");
        EXPECT_TRUE(contains(result.document()["error"].get<std::string>(), std::to_string(server.port())))
            << result.out;
        EXPECT_FALSE(contains(result.out + result.err, "open"));
    }
    server.kill();
    const Result plain = kunci_on(server, {"status", "k"});
    EXPECT_EQ(plain.exit_code, 69);
    EXPECT_TRUE(contains(plain.out, "k: unknown")) << plain.out;
    EXPECT_TRUE(contains(plain.err, std::to_string(server.port()))) << plain.err;
}

TEST(Status, does_without_the_right_to_fencing_counters) {
    const RedisServer server;
    server.command({"ACL", "SETUSER", "worker", "on", ">sesame", "~lock:*", "+get", "+pttl"});
    const std::string url = "redis://worker:sesame@127.0.0.1:" + std::to_string(server.port());
    const Result result = kunci_on(url, {"status", "k"});
    EXPECT_EQ(result.exit_code, 0);
    EXPECT_EQ(result.out, "k: free\n");
    server.command({"ACL", "SETUSER", "worker", "-pttl"});
    const Result refused = kunci_on(url, {"status", "k"});
    EXPECT_EQ(refused.exit_code, 69);
    EXPECT_TRUE(contains(refused.err, "NOPERM")) << refused.err;
}

TEST(Status, tells_when_no_quorum_will_have_the_lock_any_more) {
    ThreeServers servers;
    const std::array<const char*, 3> seconds{"20000", "10000", "30000"};
    for (std::size_t i = 0; i < seconds.size(); ++i) {
        servers[i].command({"SET", "lock:k", std::string(32, 'a'), "EX", seconds[i]});
    }
    const json lock = kunci_on(servers.urls(), {"status", "k", "--json"}).document()["locks"][0];
    EXPECT_GT(lock["ttl_ms"], 10'000'000);
    EXPECT_LE(lock["ttl_ms"], 20'000'000);
    servers[0].command({"PERSIST", "lock:k"});
    servers[1].command({"PERSIST", "lock:k"});
    EXPECT_EQ(kunci_on(servers.urls(), {"status", "k", "--json"}).document()["locks"][0]["never_ends"], true);
}

TEST(Status, of_several_servers_is_what_a_quorum_says) {
    ThreeServers servers;
    auto locks = servers.locks(labelled("web-3"));
    const LockToken token = acquire_everywhere(locks, "k", {.ttl = never_long}, servers.all());
    servers[0].command({"SET", "lock:alone", std::string(32, 'a')});
    servers[1].kill();

    const Result plain = kunci_on(servers.urls(), {"status", "k"});
    EXPECT_EQ(plain.exit_code, 0);
    EXPECT_TRUE(contains(plain.out, "k: held\n")) << plain.out;
    EXPECT_TRUE(contains(plain.out, "2 of 3 servers")) << plain.out;
    EXPECT_TRUE(contains(plain.err, std::to_string(servers[1].port()))) << plain.err;

    // The dead one could make it two.
    const Result partly = kunci_on(servers.urls(), {"status", "k", "alone", "free", "--json"});
    EXPECT_EQ(partly.exit_code, 69);
    const json found = partly.document()["locks"];
    EXPECT_EQ(found[0]["state"], "held");
    EXPECT_EQ(found[1]["state"], "unknown");
    EXPECT_EQ(found[1]["on_servers"], 1);
    EXPECT_EQ(found[2]["state"], "free");

    servers[1].restart();
    EXPECT_EQ(kunci_on(servers.urls(), {"status", "alone", "--json"}).document()["locks"][0]["state"],
              "free");
}

// ---- release ----

TEST(Release, gives_back_the_lock_of_this_token_only) {
    const RedisServer server;
    auto locks = client(server);
    const LockToken token = locks.acquire("k", {.ttl = never_long});
    const std::string secret{token.token()};
    const Result wrong = kunci_on(server, {"release", "k", "--token", std::string(32, 'a')});
    EXPECT_EQ(wrong.exit_code, 1);
    EXPECT_EQ(wrong.out, "not held by this token\n");
    EXPECT_EQ(server.command({"GET", "lock:k"}).text(), secret);

    const Result right = kunci_on(server, {"release", "k", "--token", secret});
    EXPECT_EQ(right.exit_code, 0);
    EXPECT_EQ(right.out, "released\n");
    EXPECT_EQ(server.command({"EXISTS", "lock:k"}).integer(), 0);

    const Result again = kunci_on(server, {"release", "k", "--token", secret, "--json"});
    EXPECT_EQ(again.exit_code, 1);
    EXPECT_EQ(again.document(), (json{{"key", "k"}, {"released", false}}));
}

TEST(Release, works_on_a_quorum_and_tells_trouble) {
    ThreeServers servers;
    auto locks = servers.locks({.operation_timeout = 10s});
    const LockToken token = acquire_everywhere(locks, "k", {.ttl = never_long}, servers.all());
    const std::string secret{token.token()};
    servers[1].kill();
    EXPECT_EQ(kunci_on(servers.urls(), {"release", "k", "--token", secret}).out, "released\n");
    servers[2].kill();
    const Result trouble = kunci_on(servers.urls(), {"release", "k", "--token", secret, "--json"});
    EXPECT_EQ(trouble.exit_code, 69);
    EXPECT_TRUE(trouble.document()["released"].is_null());
    EXPECT_TRUE(contains(trouble.document()["error"].get<std::string>(), std::to_string(servers[2].port())));
    EXPECT_FALSE(contains(trouble.out + trouble.err, secret));
}

// ---- break ----

TEST(Break, asks_and_takes_the_lock_away_from_its_holder) {
    const RedisServer server;
    auto locks = client(server, labelled("web-3"));
    const LockToken token = locks.acquire("k", {.ttl = never_long});
    const auto look = [](const Program& program) { EXPECT_TRUE(contains(program.out(), "web-3")); };
    const Result result = break_and_answer(server, "y\n", look);
    EXPECT_EQ(result.exit_code, 0);
    EXPECT_TRUE(contains(result.out, "\nbroken")) << result.out;
    EXPECT_TRUE(contains(result.out, "next refresh")) << result.out;
    EXPECT_FALSE(contains(result.out + result.err, secret_of(token)));
    EXPECT_FALSE(locks.refresh(token, never_long));
}

TEST(Break, leaves_everything_as_it_is_unless_the_answer_is_yes) {
    const RedisServer server;
    auto locks = client(server);
    const LockToken token = locks.acquire("k", {.ttl = never_long});
    for (const char* answer : {"n\n", "\n", "yikes\n", "\x04"}) {  // the last is the end of the input
        const Result result = break_and_answer(server, answer);
        EXPECT_EQ(result.exit_code, 1);
        EXPECT_TRUE(contains(result.err, "not broken")) << result.err;
    }
    EXPECT_TRUE(locks.refresh(token, never_long));
}

TEST(Break, says_that_a_sorted_set_is_no_lock_though_a_member_looks_like_a_limit) {
    const RedisServer server;
    for (const char* score : {"5", "9999999999999"}) {  // as the end of a holder: long ago, and far ahead
        server.command({"ZADD", "lock:sizes", score, "2*4"});
        server.command({"EXPIRE", "lock:sizes", "600"});
        const Result result = kunci_on(server, {"break", "sizes", "--yes"});
        EXPECT_EQ(result.exit_code, 1);
        EXPECT_TRUE(contains(result.err, "it is no lock")) << result.err;
        EXPECT_EQ(server.command({"ZSCORE", "lock:sizes", "2*4"}).text(), score);
    }
}

TEST(Break, does_not_hurt_a_holder_who_came_after_the_question) {
    const RedisServer server;
    auto locks = client(server);
    const LockToken old = locks.acquire("k", {.ttl = never_long});
    std::optional<LockToken> next;
    const Result result = break_and_answer(server, "y\n", [&](const Program&) {
        EXPECT_TRUE(locks.release(old));
        next = locks.acquire("k", {.ttl = never_long});
    });
    EXPECT_EQ(result.exit_code, 1);
    EXPECT_TRUE(contains(result.err, "changed hands")) << result.err;
    ASSERT_TRUE(next);
    EXPECT_TRUE(locks.refresh(*next, never_long));
}

TEST(Break, prints_one_document_though_it_asks) {
    const RedisServer server;
    auto locks = client(server, labelled("web-3"));
    const LockToken token = locks.acquire("k", {.ttl = never_long});
    const auto look = [](const Program& program) { EXPECT_TRUE(contains(program.err(), "web-3")); };
    const Result result = break_and_answer(server, "y\n", look, {"break", "k", "--json"});
    EXPECT_EQ(result.exit_code, 0);
    EXPECT_EQ(result.document()["broken"], true);
    EXPECT_EQ(result.document()["holder"], "web-3");
    const Result free = kunci_on(server, {"break", "k", "--json"});
    EXPECT_EQ(free.exit_code, 0);
    EXPECT_EQ(free.document()["broken"], false);
    EXPECT_FALSE(free.document().contains("error"));
}

TEST(Break, refuses_without_a_terminal_or_yes) {
    const RedisServer server;
    auto locks = client(server);
    const LockToken token = locks.acquire("k", {.ttl = never_long});
    const Result refused = kunci_on(server, {"break", "k"});
    EXPECT_EQ(refused.exit_code, 64);
    EXPECT_TRUE(contains(refused.err, "--yes")) << refused.err;
    EXPECT_TRUE(locks.refresh(token, never_long));
    EXPECT_EQ(kunci_on(server, {"break", "k", "--yes", "--notice=10ms"}).exit_code, 0);
    EXPECT_FALSE(locks.refresh(token, never_long));
    const Result free = kunci_on(server, {"break", "k"});
    EXPECT_EQ(free.exit_code, 0);
    EXPECT_EQ(free.out, "k: free\nnothing to do\n");
}

TEST(Break, also_takes_away_what_is_no_lock_if_it_can_compare_it) {
    const RedisServer server;
    for (const std::string& value : {std::string(32, 'a'), std::string{"foreign"}, std::string{"released"}}) {
        server.command({"SET", "lock:k", value});
        EXPECT_EQ(kunci_on(server, {"break", "k", "--yes", "--notice=10ms"}).exit_code, 0) << value;
        EXPECT_EQ(server.command({"EXISTS", "lock:k"}).integer(), 0) << value;
    }
    server.command({"RPUSH", "lock:list", "1"});
    server.command({"SET", "lock:empty", ""});
    for (const std::string& key : {std::string{"list"}, std::string{"empty"}}) {
        const Result refused = kunci_on(server, {"break", key, "--yes"});
        EXPECT_EQ(refused.exit_code, 1);
        EXPECT_TRUE(contains(refused.err, "redis-cli del")) << refused.err;
        EXPECT_EQ(server.command({"EXISTS", "lock:" + key}).integer(), 1);
    }
}

TEST(Break, works_while_most_servers_answer) {
    ThreeServers servers;
    auto locks = servers.locks({.operation_timeout = 10s});
    const LockToken token = acquire_everywhere(locks, "k", {.ttl = never_long}, servers.all());
    servers[2].kill();
    EXPECT_EQ(kunci_on(servers.urls(), {"break", "k", "--yes", "--notice=10ms"}).exit_code, 0);
    EXPECT_FALSE(locks.refresh(token, never_long));
    servers[1].kill();
    const Result trouble = kunci_on(servers.urls(), {"break", "k", "--yes", "--json"});
    EXPECT_EQ(trouble.exit_code, 69);
    EXPECT_EQ(trouble.document()["broken"], false);
    EXPECT_TRUE(trouble.document().contains("error"));
    servers[0].command({"SET", "lock:k", std::string(32, 'a')});
    const Result partly = kunci_on(servers.urls(), {"break", "k", "--yes", "--notice=10ms"});
    EXPECT_EQ(partly.exit_code, 69);
    EXPECT_TRUE(contains(partly.err, "may be broken or not")) << partly.err;
}

}  // namespace
}  // namespace kunci::test
