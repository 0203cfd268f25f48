// The command line of `kunci` as people type it, with their habits and their typos.
#include "../../examples/kunci/durations.hpp"
#include "fixtures.hpp"
#include "program.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <random>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// Expects a usage error, and returns its message.
std::string refusal_of(const Arguments& arguments, const std::string& url = "unix:///there/is/no/socket") {
    const Result result = result_of(Program{arguments, {.url = url}});
    EXPECT_EQ(result.exit_code, 64) << result.err;
    EXPECT_EQ(result.out, "");
    return result.err;
}

TEST(CommandLine, shows_the_form_of_a_url_when_one_is_wrong) {
    const std::vector<std::string> messages{refusal_of({"run", "k", "--", "true"}, "redis.internal"),
                                            refusal_of({"status", "k", "--redis", "localhost"}),
                                            refusal_of({"doctor", "--redis", ""}),
                                            refusal_of({"break", "k", "--redis", "tcp://u:secret@h"})};
    for (const std::string& message : messages) {
        EXPECT_TRUE(contains(message, "redis://[user[:password]@]host[:port][/db]")) << message;
        EXPECT_FALSE(contains(message, "xxx")) << message;
        EXPECT_FALSE(contains(message, "secret")) << message;
    }
}

TEST(CommandLine, takes_options_before_the_subcommand) {
    const RedisServer server;
    const Result result =
        result_of(Program{{"--redis", server.url(), "--key-prefix", "run", "--ttl=1h", "run", "status",
                           "redis-cli", "-u", server.url(), "exists", "runstatus"},
                          {.url = "unix:///there/is/no/socket"}});
    EXPECT_EQ(result.exit_code, 0) << result.err;
    EXPECT_EQ(result.out, "1\n");
    EXPECT_EQ(kunci_on(server, {"--json", "status", "k"}).document()["locks"][0]["state"], "free");
}

TEST(CommandLine, takes_keys_that_look_like_options_or_times) {
    const RedisServer server;
    EXPECT_EQ(kunci_on(server, {"run", "-5", "printenv", "KUNCI_KEY"}).out, "-5\n");
    EXPECT_EQ(kunci_on(server, {"status", "--", "--json"}).out, "--json: free\n");
    EXPECT_EQ(
        kunci_on(server, {"run", "--ttl=90", "s", "--max-hold", "1h", "30m", "--", "printenv", "KUNCI_KEY"})
            .out,
        "30m\n");
}

TEST(CommandLine, runs_all_steps_of_a_line_under_the_lock) {
    const RedisServer server;
    const std::string line = "[ a=b ] && redis-cli -u $KUNCI_REDIS_URL exists lock:k && [ -z $0 ]";
    for (const Arguments& arguments : {Arguments{"run", "k", "-c", line}, Arguments{"-c", line, "run", "k"},
                                       Arguments{"run", "k", "--command=" + line}}) {
        const Result result = kunci_on(server, arguments);
        EXPECT_EQ(result.out, "1\n") << result.err;
        EXPECT_EQ(result.exit_code, 1);
    }
    for (const Arguments& arguments :
         {Arguments{"run", "k", "-c", "echo", "a"}, Arguments{"run", "k", "-c", ""}})
        EXPECT_PRED2(contains, refusal_of(arguments), "-c takes the whole command as one argument");
}

TEST(CommandLine, gives_a_line_to_the_shell_of_the_user) {
    const RedisServer server;
    const auto shell_with = [&](const std::string& variable) {
        const Arguments arguments{"run", "k", "--operation-timeout", "10s", "-c", "echo $0"};
        return result_of(Program{arguments, {.url = server.url(), .environment = {variable}}}).out;
    };
    EXPECT_EQ(shell_with("SHELL=bash"), "bash\n");
    EXPECT_EQ(shell_with("SHELL="), "/bin/sh\n");
}

TEST(CommandLine, says_that_a_quoted_line_needs_a_shell) {
    const RedisServer server;
    const Result result = kunci_on(server, {"run", "k", "--", "true && true"});
    EXPECT_EQ(result.exit_code, 127);
    EXPECT_PRED2(contains, result.err, "write -c 'LINE', or -- sh -c 'LINE'");
    EXPECT_EQ(kunci_on(server, {"run", "k", "--", "./missing"}).err,
              "kunci: cannot run ./missing: No such file or directory\n");
}

TEST(CommandLine, guesses_what_a_typo_means) {
    const std::vector<std::pair<Arguments, std::string>> cases{
        {{"runn", "k", "--", "true"}, "unknown subcommand \"runn\"; did you mean run?"},
        {{"statsu"}, "unknown subcommand \"statsu\"; did you mean status?"},
        {{"doc"}, "unknown subcommand \"doc\"; did you mean doctor?"},
        {{"list"}, "unknown subcommand \"list\"; did you mean status?"},
        {{"nightly", "--", "true"}, "unknown subcommand \"nightly\"; see kunci --help"},
        {{"--redsi", "redis://u:secret@h", "status"}, "unknown option --redsi; did you mean --redis?"},
        {{"redis://u:secret@h", "status"}, "unknown subcommand \"redis://u:xxxxxx@h\"; see kunci --help"},
        {{"-v"}, "unknown option -v; see kunci --help"},
        {{"run", "k", "--wait", "1m", "--", "true"},
         "run does not know the option --wait; did you mean --wait-timeout?"},
        {{"status", "--ttl", "5s"}, "status does not know the option --ttl; see kunci status --help"},
        {{}, "a subcommand is required: break, doctor, release, run, status; see kunci --help"}};
    for (const auto& [arguments, message] : cases)
        EXPECT_EQ(refusal_of(arguments), "kunci: " + message + '\n');
}

TEST(CommandLine, gives_help_however_it_is_asked_for) {
    const auto help = [](const Arguments& arguments) {
        const Result result = result_of(Program{arguments, {}});
        EXPECT_EQ(result.exit_code, 0) << result.err;
        return result.out;
    };
    EXPECT_TRUE(contains(help({"--help"}), "doctor"));
    EXPECT_EQ(help({"help"}), help({"--help"}));
    EXPECT_TRUE(contains(help({"run", "--help"}), "--once-per"));
    EXPECT_EQ(help({"help", "run"}), help({"run", "--help"}));
    EXPECT_TRUE(help({"--version"}).starts_with("kunci "));
}

TEST(CommandLine, takes_times_as_people_write_them) {
    const RedisServer server;
    const std::vector<std::pair<Arguments, int>> cases{{{"1h30m"}, 5400},     {{"2min"}, 120},
                                                       {{"90 s"}, 90},        {{"90", "s"}, 90},
                                                       {{"1h", "30m"}, 5400}, {{"1w"}, 604'800}};
    for (const auto& [words, seconds] : cases) {
        Arguments options{"--ttl"};
        options.insert(options.end(), words.begin(), words.end());
        const Result result =
            kunci_on(server, run_arguments("k", options, {"redis-cli", "-u", server.url(), "ttl", "lock:k"}));
        ASSERT_EQ(result.exit_code, 0) << result.err;
        EXPECT_LE(std::stoi(result.out), seconds);
        EXPECT_GT(std::stoi(result.out), seconds - 20);
    }
}

TEST(CommandLine, names_the_shortest_ttl_that_it_takes) {
    for (const std::string ttl : {"0", "1ms", "2ms"}) {
        EXPECT_TRUE(contains(refusal_of({"run", "k", "--ttl", ttl, "--", "true"}), "at least 3 ms")) << ttl;
    }
    const RedisServer server;
    EXPECT_NE(kunci_on(server, {"run", "k", "--ttl", "3ms", "--", "true"}).exit_code, 64);
}

TEST(CommandLine, shows_keys_as_they_were_typed_but_no_control_characters) {
    RedisServer server;
    EXPECT_EQ(kunci_on(server, {"status", "kunci-ключ"}).out, "kunci-ключ: free\n");
    EXPECT_TRUE(contains(kunci_on(server, {"status", "ключ", "--json"}).out, "\"ключ\""));
    const std::string sly = "\x1b[2J\xc2\x9b";
    EXPECT_EQ(kunci_on(server, {"status", sly}).out, "\\x1b[2J\\xc2\\x9b: free\n");
    EXPECT_TRUE(contains(kunci_on(server, {"status", sly, "--json"}).out, R"("\u001b[2J\u009b")"));
    EXPECT_TRUE(contains(refusal_of({"run", sly}), "\\x1b[2J\\xc2\\x9b"));
    server.kill();
    EXPECT_TRUE(contains(kunci_on(server, {"run", "ключ", "--", "true"}).err, "lock:ключ"));
}

TEST(TimeText, is_refused_unless_each_number_has_a_smaller_unit_than_the_last) {
    for (const std::string_view text : {"", " ", "5", "s", "1h30", "1m1h", "1s1s", "-5s", "1h-5m",
                                        "5 parsecs", "infs", "nans", "1M", "1e999s"}) {
        EXPECT_FALSE(command::time_from(text)) << text;
    }
    EXPECT_EQ(command::time_from("1 day 2 hours 0.5 min"), TimeSpan{26h + 30s});
    EXPECT_EQ(command::time_from("1e300w"), (TimeSpan::max)());
}

TEST(TimeText, reads_back_what_it_prints) {
    EXPECT_EQ(command::readable(90min + 59s), "1h30m");
    EXPECT_EQ(command::readable(240h), "10d");
    EXPECT_EQ(command::readable(27'439ms), "27.43s");
    std::mt19937_64 random{44};
    for (int round = 0; round < 10'000; ++round) {
        const std::chrono::milliseconds time{random() >> (24 + random() % 40)};
        const std::string text = command::readable(time);
        const Duration read = command::time_from(text).value_or(-1s);
        ASSERT_TRUE(read <= time + 1ns && read >= time * 0.95) << text << " for " << time.count() << " ms";
    }
}

TEST(TimeText, never_makes_a_negative_time_of_random_text) {
    const std::vector<std::string> parts{"0", "1", "9", ".", "-",   "e",   " ",
                                         "s", "m", "h", "w", "inf", "\xff"};
    std::mt19937 random{44};
    int accepted = 0;
    for (int round = 0; round < 100'000; ++round) {
        std::string text;
        for (std::size_t left = random() % 8; left > 0; --left) text += parts[random() % parts.size()];
        const auto time = command::time_from(text);
        ASSERT_GE(time.value_or(TimeSpan{}), TimeSpan{}) << text;
        accepted += time ? 1 : 0;
    }
    EXPECT_GT(accepted, 1000);
}

}  // namespace
}  // namespace kunci::test
