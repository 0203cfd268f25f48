// `kunci run` from the outside: what the command is given, and what the caller gets back.

#include "program.hpp"
#include "support/connections_received.hpp"
#include "support/locks_on_redis.hpp"
#include "support/over_tls.hpp"
#include "support/redis_server.hpp"
#include "support/reserved_port.hpp"
#include "support/temporary_directory.hpp"
#ifdef KUNCI_TLS
#include "support/certificate.hpp"
#endif

#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <string>
#include <vector>

namespace {

using namespace std::chrono_literals;
using kunci::test::Arguments;
using kunci::test::connections_received;
using kunci::test::Program;
using kunci::test::RawClient;
using kunci::test::RedisServer;
using kunci::test::run_arguments;
using kunci::test::slack;
using std::chrono::nanoseconds;

int exit_code_of(const RedisServer& server, const Arguments& command) {
    return Program{server, run_arguments("k", {}, command)}.exit_code();
}

// hashicorp/consul#947
TEST(Run, ends_as_the_command_does) {
    const RedisServer server;
    for (const int code : {0, 1, 2, 42, 255}) {
        EXPECT_EQ(exit_code_of(server, {"sh", "-c", "exit " + std::to_string(code)}), code);
    }
    for (const int signal : {9, 15}) {
        EXPECT_EQ(exit_code_of(server, {"sh", "-c", "kill -" + std::to_string(signal) + " $$"}),
                  128 + signal);
    }
    EXPECT_EQ(exit_code_of(server, {"/there/is/no/such/file"}), 127);
    EXPECT_EQ(exit_code_of(server, {"/"}), 126);
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
}

TEST(Run, keeps_the_last_fencing_token_for_as_long_as_it_is_told) {
    const RedisServer server;
    const auto fire = [&](const std::string& time) {
        return Program{server, run_arguments("k", {"--fencing-retention", time}, {"true"})}.exit_code();
    };
    EXPECT_EQ(fire("1h"), 0);
    const std::chrono::seconds left{server.command({"TTL", "fence:{lock:k}"}).integer()};
    EXPECT_TRUE(left > 50min && left < 70min) << left.count();
    EXPECT_EQ(fire("unlimited"), 64);
}

// hashicorp/consul#1063
TEST(Run, leaves_the_arguments_of_the_command_alone) {
    const RedisServer server;
    const Arguments command{"printf", "[%s]", "-v", "--help", "", "a b", "--", "--ttl", "'\"$x\n"};
    const std::string expected = "[-v][--help][][a b][--][--ttl]['\"$x\n]";
    for (Arguments arguments :
         {Arguments{"run", "k", "--"}, {"run", "--ttl", "5s", "k", "--"}, {"run", "k"}}) {
        arguments.insert(arguments.end(), command.begin(), command.end());
        Program program{server, arguments};
        EXPECT_EQ(program.exit_code(), 0);
        EXPECT_EQ(program.out(), expected);
    }
}

TEST(Run, refuses_what_makes_no_sense_before_it_asks_for_the_lock) {
    const RedisServer server;
    const std::vector<std::pair<Arguments, std::string>> cases{
        {{"run"}, "needs the KEY"},
        {{"run", "k"}, "needs a command"},
        {{"run", "k", "--"}, "needs a command"},
        {{"run", "", "--", "true"}, "needs the KEY"},
        {{"run", "--tll", "5s", "k", "--", "true"}, "does not know the option --tll"},
        {{"run", "k", "--tll", "5s", "--", "true"}, "does not know the option --tll"},
        {{"run", "k", "--ttl", "5", "--", "true"}, "\"5\" is no time"},
        {{"run", "k", "--ttl", "1ms", "--", "true"}, "ttl of 1 ms"},
        {{"run", "k", "--grace", "20s", "--", "true"}, "--grace"},
        {{"run", "k", "--once-per", "500ms", "--", "true"}, "--once-per must be from 1s"},
        {{"run", "k", "--once-per", "unlimited", "--", "true"}, "--once-per must be from 1s"},
        {{"run", "k", "--retry-failed", "--", "true"}, "--retry-failed requires --once-per"},
        {{"run", "k", "--restart", "--once-per", "1h", "--", "true"}, "excludes"},
        {{"run", "k", "--busy-exit-code", "256", "--", "true"}, "--busy-exit-code"},
        {{"run", "k", "--once-per=-1h", "--", "true"}, "\"-1h\" is no time"},
        {{"run", "k", "--redis", "http://u:secret@h", "--", "true"}, "unknown scheme"},
        {{"doctor", "redis://u:secret@h"}, "u:xxxxxx@h"},
        {{"run", "k", "--rediss=redis://u:secret@h", "--", "true"}, "did you mean --redis?"},
        {{"run", "k", "--redis", "redis://a", "--redis", "redis://b", "--", "true"}, "odd number of servers"},
    };
    for (const auto& [arguments, text] : cases) {
        Program program{server, arguments};
        EXPECT_EQ(program.exit_code(), 64) << text;
        EXPECT_NE(program.err().find(text), std::string::npos) << program.err();
        EXPECT_EQ(program.err().find("secret"), std::string::npos) << program.err();
        EXPECT_EQ(program.out(), "");
    }
    EXPECT_EQ(server.cli({"KEYS", "*"}), "");
}

// hashicorp/consul#780
TEST(Run, is_busy_at_once_and_without_a_word) {
    const RedisServer server;
    auto locks = kunci::test::client(server);
    const auto held = locks.acquire("k");
    const auto busy = [&](const Arguments& options, int code) {
        Program program{server, run_arguments("k", options, {"echo", "it runs"})};
        const auto took = kunci::test::time_of([&] { EXPECT_EQ(program.exit_code(), code); });
        EXPECT_EQ(program.out() + program.err(), "");
        return took;
    };
    EXPECT_LT(busy({}, 75), 100ms + slack);
    EXPECT_LT(busy({"--busy-exit-code", "0"}, 0), 100ms + slack);
    EXPECT_GE(busy({"--wait-timeout", "300ms"}, 75), nanoseconds{250ms});  // it was started a moment ago
}

TEST(Run, waits_for_the_lock) {
    const RedisServer server;
    auto locks = kunci::test::client(server);
    auto held = locks.acquire("k");
    Program program{server, {"run", "k", "--wait-timeout", "1m", "--", "echo", "it runs"}};
    ASSERT_TRUE(kunci::test::poll_until(
        [&] { return server.cli({"INFO", "commandstats"}).find("cmdstat_evalsha") != std::string::npos; },
        60s));
    ASSERT_TRUE(locks.release(held));
    EXPECT_EQ(program.exit_code(), 0);
    EXPECT_EQ(program.out(), "it runs\n");
}

// BerriAI/litellm#36636
TEST(Run, never_runs_the_command_without_the_lock) {
    RedisServer server;
    const auto trouble = [](const std::string& url, const std::string& text) {
        Program program{{"run", "k", "--", "echo", "it runs"}, {.url = url}};
        EXPECT_EQ(program.exit_code(), 69);
        EXPECT_EQ(program.out(), "");
        EXPECT_NE(program.err().find(text), std::string::npos) << program.err();
    };
    server.command({"REPLICAOF", "127.0.0.1", "1"});
    trouble(server.url(), "READONLY");
    server.command({"REPLICAOF", "NO", "ONE"});

    server.command({"CONFIG", "SET", "maxmemory", "1"});
    trouble(server.url(), "OOM");
    server.command({"CONFIG", "SET", "maxmemory", "0"});

    server.command({"CONFIG", "SET", "requirepass", "secret"});
    trouble(server.url(), "NOAUTH");
    server.kill();
    trouble(server.url(), "Connection refused");
    trouble("redis://no.such.host.invalid", "no.such.host.invalid");

    Program program{{"run", "k", "--trouble-exit-code", "9", "--", "true"}, {.url = server.url()}};
    EXPECT_EQ(program.exit_code(), 9);
}

TEST(Run, does_not_say_that_a_command_may_have_been_executed_when_the_job_has_not_run) {
    RedisServer server;
    server.pause();
    Program program{server, {"run", "k", "--operation-timeout", "200ms", "--", "true"}};
    EXPECT_EQ(program.exit_code(), 69);
    EXPECT_NE(program.err().find(std::to_string(server.port())), std::string::npos) << program.err();
    EXPECT_EQ(program.err().find("executed"), std::string::npos) << program.err();
}

#ifdef KUNCI_TLS
TEST(Run, talks_tls_with_the_certificates_that_it_is_told) {
    const kunci::test::TemporaryDirectory directory;
    const kunci::test::Certificate authority{{.subject = "authority", .names = ""}};
    authority.write(directory.file("authority"));
    kunci::test::Certificate{{.names = "DNS:redis.example.com"}, authority}.write(directory.file("ours"));
    const std::string certificate = directory.file("ours.crt");
    const std::string key = directory.file("ours.key");
    const kunci::test::ReservedPort reserved;
    const int port = reserved.number();
    std::vector<std::string> options =
        kunci::test::tls_options(port, directory.file("ours"), directory.file("authority"));
    options.insert(options.end(), {"--tls-auth-clients", "yes"});
    const RedisServer server{options};
    const std::string url = "rediss://127.0.0.1:" + std::to_string(port);
    Program nameless{{"run", "k", "--", "true"}, {.url = url}};
    EXPECT_EQ(nameless.exit_code(), 69);
    EXPECT_NE(nameless.err().find("which is not trusted"), std::string::npos) << nameless.err();
    Program program{
        {"run", "k", "--tls-ca-file", directory.file("authority.crt"), "--tls-cert-file", certificate,
         "--tls-key-file", key, "--tls-server-name", "redis.example.com", "--", "echo", "it runs"},
        {.url = url}};
    EXPECT_EQ(program.exit_code(), 0) << program.err();
    EXPECT_EQ(program.out(), "it runs\n");
}
#endif

// hashicorp/consul#2399
TEST(Run, waits_as_long_as_it_was_told_whatever_happens_meanwhile) {
    RedisServer server{{"--appendonly", "yes", "--appendfsync", "always"}};
    server.command({"SET", "lock:k", "somebody"});
    const auto start = std::chrono::steady_clock::now();
    Program program{server,
                    {"run", "k", "--wait-timeout", "4s", "--operation-timeout", "100ms", "--retry-interval",
                     "200ms", "--", "echo", "it runs"}};
    kunci::test::let_pass(1s);
    server.restart();
    const nanoseconds restarted = std::chrono::steady_clock::now() - start;  // on a busy machine late
    EXPECT_EQ(program.exit_code(), 75);
    const nanoseconds took = std::chrono::steady_clock::now() - start;
    EXPECT_GE(took, nanoseconds{4s});
    EXPECT_LT(took, std::max(restarted, nanoseconds{4200ms}) + slack);
    EXPECT_EQ(program.out(), "");
}

// hashicorp/consul#1503
TEST(Run, leaves_the_streams_to_the_command) {
    const RedisServer server;
    const kunci::test::TemporaryDirectory directory;
    const std::string path = directory.file("input");
    {
        std::ofstream input{path, std::ios::binary};
        std::string block(1 << 20, '\0');
        for (std::size_t at = 0; at < block.size(); ++at) block[at] = static_cast<char>(at * 31 + at / 256);
        for (int i = 0; i < 50; ++i) input << block << i;
    }
    Program program{{"run", "k", "--", "cat"}, {.url = server.url(), .input = path}};
    EXPECT_EQ(program.exit_code(), 0);
    EXPECT_TRUE(program.out() == kunci::test::content_of(path));
}

TEST(Run, lets_the_reader_hear_when_the_command_closes_its_output) {
    const RedisServer server;
    const std::string early_end =
        kunci::test::command_path +
        " run k -- sh -c 'echo first; exec >&-; until redis-cli -u $KUNCI_REDIS_URL get read | grep -q yes; "
        "do sleep 0.01; done'"
        " | { cat; redis-cli -u $KUNCI_REDIS_URL set read yes; }";
    Program program{{"run", "other", "--", "sh", "-c", early_end}, {.url = server.url()}};
    EXPECT_EQ(program.exit_code(), 0);
    EXPECT_EQ(program.out(), "first\nOK\n");
}

TEST(Run, tells_the_command_its_key_and_a_rising_fencing_token) {
    const RedisServer server;
    long long last = 0;
    for (int i = 0; i < 3; ++i) {
        Program program{
            server,
            {"run", "a b", "--", "sh", "-c", "echo \"key $KUNCI_KEY\"; echo \"token $KUNCI_FENCING_TOKEN\""}};
        EXPECT_EQ(program.line("key "), "a b");
        const long long token = std::stoll(program.line("token "));
        EXPECT_GT(token, last);
        last = token;
        EXPECT_EQ(program.exit_code(), 0);
    }
    EXPECT_EQ(server.cli({"GET", "fence:{lock:a b}"}), std::to_string(last));

    Program program{server,
                    {"run", "k", "--no-fencing", "--", "sh", "-c", "echo \"token $KUNCI_FENCING_TOKEN\""}};
    EXPECT_EQ(program.line("token "), "");
    EXPECT_EQ(Program(server, {"run", "outer", "--", kunci::test::command_path, "run", "k", "--no-fencing",
                               "--", "sh", "-c", "test -z \"$KUNCI_FENCING_TOKEN\""})
                  .exit_code(),
              0);
    EXPECT_EQ(server.cli({"EXISTS", "fence:{lock:k}"}), "0");
}

TEST(Run, says_in_redis_who_holds_the_lock) {
    const RedisServer server;
    const auto label_seen_by = [&](const Arguments& options) {
        Program program{server,
                        run_arguments("k", options, {"redis-cli", "-u", server.url(), "get", "lock:k"})};
        EXPECT_EQ(program.exit_code(), 0);
        std::string value = program.out();
        value.pop_back();
        const std::string label{kunci::label_of(value)};
        return std::pair{label, std::to_string(program.pid())};
    };
    const auto [label, process] = label_seen_by({});
    EXPECT_TRUE(label.ends_with(':' + process)) << label;
    EXPECT_EQ(label_seen_by({"--label", "web-3"}).first, "web-3");
}

TEST(Run, connects_once_for_the_lock_and_its_records) {
    const RedisServer server;
    RawClient control = server.control();
    const long before = connections_received(control);
    const Arguments options{"--once-per", "1h", "--operation-timeout", "10s"};
    EXPECT_EQ(Program(server, run_arguments("k", options, {"true"})).exit_code(), 0);
    EXPECT_EQ(connections_received(control) - before, 1);
}

TEST(Run, keeps_the_lock_on_a_quorum) {
    const RedisServer first;
    const RedisServer second;
    RedisServer third;
    third.kill();
    const std::string urls = first.url() + ' ' + second.url() + ' ' + third.url();
    const std::string look =
        "for u in " + first.url() + ' ' + second.url() + "; do redis-cli -u $u exists lock:k; done";
    Program program{{"run", "k", "--ttl", "5s", "--", "sh", "-c", look}, {.url = urls}};
    EXPECT_EQ(program.exit_code(), 0) << program.err();
    EXPECT_EQ(program.out(), "1\n1\n");
    EXPECT_EQ(first.cli({"EXISTS", "lock:k"}), "0");
}

TEST(Run, shows_nobody_the_password) {
    const std::string password =
        "word-" + std::to_string(::getpid());  // nothing else on the machine is called so
    const RedisServer server{{"--requirepass", password}};
    const std::string url = "redis://:" + password + "@127.0.0.1:" + std::to_string(server.port());
    // The process, the watchdog and the command.
    Program program{{"run", "k", "--redis", url, "--", "sh", "-c",
                     "cat /proc/[0-9]*/cmdline | tr '\\0' ' ' | grep -o 'kunci run k.*' ; echo end"},
                    {}};
    EXPECT_EQ(program.exit_code(), 0) << program.err();
    EXPECT_NE(program.out().find("redis://:" + std::string(password.size(), 'x') + "@127.0.0.1"),
              std::string::npos)
        << program.out();
    EXPECT_EQ(program.out().find("//:" + password), std::string::npos) << program.out();
}

// lukas-krecan/ShedLock#6
TEST(Run, holds_the_lock_at_least_so_long) {
    const RedisServer server;
    EXPECT_EQ(Program(server, {"run", "k", "--hold-at-least", "1m", "--", "true"}).exit_code(), 0);
    EXPECT_EQ(Program(server, {"run", "k", "--", "true"}).exit_code(), 75);
    EXPECT_GT(std::stoll(server.cli({"PTTL", "lock:k"})), 30'000);
    // Where nothing has run nobody is kept out.
    EXPECT_EQ(Program(server, {"run", "other", "--hold-at-least", "1m", "--", "/there/is/no/such/file"})
                  .exit_code(),
              127);
    EXPECT_EQ(server.cli({"EXISTS", "lock:other"}), "0");
}

}  // namespace
