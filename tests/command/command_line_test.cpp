// The command line of `kunci` as people type it, with their habits and their typos.
#include "../../examples/kunci/durations.hpp"
#include "fixtures.hpp"
#include "program.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <iterator>
#include <random>
#include <sstream>
#include <string>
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

TEST(CommandLine, names_what_is_wrong_with_a_url_or_a_time) {
    const std::vector<std::pair<std::string, std::string>> cases{
        {refusal_of({"run", "k", "--", "true"}, "redis.internal"), "has no scheme; expected redis://host"},
        {refusal_of({"run", "k", "--redis", "", "true"}), "is empty"},
        {refusal_of({"break", "k", "--redis", "http://u:secret@h"}), "unknown scheme"},
        {refusal_of({"status"}, "redis://u:my secret@h"), "write a space as %20"},
        {refusal_of({"status"}, "redis://u:secret@h?socket_timeout=5"), "set the option --operation-timeout"},
        {refusal_of({"run", "k", "--once-per", "1month", "true"}), "kunci: --once-per: "},
        {refusal_of({"run", "k", "--once-per", "1month", "true"}), "28d"}};
    for (const auto& [message, cause] : cases) {
        EXPECT_PRED2(contains, message, cause);
        EXPECT_FALSE(contains(message, "secret")) << message;
    }
}

TEST(CommandLine, takes_urls_as_people_save_them) {
    ThreeServers servers;
    const std::string address = "127.0.0.1:" + std::to_string(servers[0].port());
    servers[0].command({"ACL", "SETUSER", "app", "on", ">two words", "+@all", "~*"});
    const auto servers_of = [](const Result& result) { return result.document()["locks"][0]["servers"]; };
    const std::vector<std::pair<std::string, int>> cases{
        {"\xEF\xBB\xBF\"redis://" + address + "\"\r\n", 1},
        {address + " # production", 1},
        {"tcp://" + address + "?db=1," + servers[1].url() + ",\n" + servers[2].url(), 3}};
    for (const auto& [saved, count] : cases) {
        EXPECT_EQ(servers_of(kunci_on(saved, {"status", "k", "--json"})), count);
        EXPECT_EQ(servers_of(kunci_on(servers.urls(), {"status", "k", "--json", "--redis", saved})), count);
    }
    EXPECT_EQ(kunci_on(servers.urls(), {"status", "k", "--redis", "redis://app:two words@" + address}).out,
              "k: free\n");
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

TEST(CommandLine, takes_no_url_of_an_unquoted_list_for_a_key) {
    const RedisServer server;
    const std::string url = server.url();
    const std::string second = "redis://:sesame@127.0.0.1:" + std::to_string(server.port());
    for (const Arguments& arguments : {Arguments{"status", "--redis", url, second, url},
                                       Arguments{"run", "--redis=" + url, second, url, "k", "--", "true"},
                                       Arguments{"run", "k", "--redis", url, second, url, "--", "true"}}) {
        const Result result = kunci_on(server, arguments);
        EXPECT_EQ(result.exit_code, 64);
        EXPECT_EQ(result.out + result.err,
                  "kunci: --redis takes a list as one argument: --redis \"URL URL URL\"\n");
    }
    EXPECT_EQ(server.command({"DBSIZE"}).integer(), 0);
    EXPECT_EQ(kunci_on(server, {"run", "--redis", url, url, "printenv", "KUNCI_KEY"}).out, url + '\n');
}

TEST(CommandLine, runs_all_steps_of_a_line_under_the_lock) {
    const RedisServer server;
    const std::string line = "[ a=b ] && redis-cli -u $KUNCI_REDIS_URL exists lock:k && [ -z $0 ]";
    for (const Arguments& arguments : {Arguments{"run", "k", "-c", line}, Arguments{"-c", line, "run", "k"},
                                       Arguments{"run", "k", "--ttl", "1h", "30m", "-c", line},
                                       Arguments{"run", "k", "-c", line, "--ttl", "1h", "30m"},
                                       Arguments{"run", "k", "--ttl", "1h", "30m", "--command=" + line}}) {
        const Result result = kunci_on(server, arguments);
        EXPECT_EQ(result.out, "1\n") << result.err;
        EXPECT_EQ(result.exit_code, 1);
    }
    for (const Arguments& arguments :
         {Arguments{"run", "k", "-c", "echo", "a"}, Arguments{"run", "k", "-c", ""}})
        EXPECT_PRED2(contains, refusal_of(arguments), "-c takes the whole command as one argument");
    EXPECT_PRED2(contains, refusal_of({"run", "k", "-c", "rsync", "-av", "a", "b"}),
                 "give -c the whole command in quotes");
}

TEST(CommandLine, gives_a_line_to_the_shell_of_the_user) {
    const RedisServer server;
    const auto shell_with = [&](const std::string& variable) {
        const Arguments arguments{"run", "k", "--operation-timeout", "10s", "-c", "echo $0"};
        return result_of(Program{arguments, {.url = server.url(), .environment = {variable}}}).out;
    };
    EXPECT_EQ(shell_with("SHELL=bash"), "bash\n");
    EXPECT_EQ(shell_with("SHELL="), "/bin/sh\n");
    EXPECT_EQ(shell_with("SHELL=rbash"), "rbash\n");
}

TEST(CommandLine, gives_a_line_to_sh_if_the_shell_of_the_user_runs_nothing) {
    const RedisServer server;
    for (const std::string shell : {"/usr/sbin/nologin", "/bin/false", "true"}) {
        // A parent that ignores SIGCHLD must not hide what the shell does.
        const Arguments arguments{"--ignore-signal=CHLD",
                                  "SHELL=" + shell,
                                  command_path,
                                  "run",
                                  shell,
                                  "--operation-timeout",
                                  "10s",
                                  "--once-per",
                                  "1d",
                                  "-c",
                                  "echo $0"};
        const Result result = result_of(Program{arguments, {.url = server.url(), .program = "env"}});
        EXPECT_EQ(result.exit_code, 0) << shell;
        EXPECT_EQ(result.out + result.err, "/bin/sh\n") << shell;
    }
}

TEST(CommandLine, says_that_a_quoted_line_needs_a_shell) {
    const RedisServer server;
    const Result result = kunci_on(server, {"run", "k", "--", "true && true"});
    EXPECT_EQ(result.exit_code, 127);
    EXPECT_PRED2(contains, result.err, "write -c 'LINE', or -- sh -c 'LINE'");
    EXPECT_PRED2(contains, kunci_on(server, {"run", "k", "--", "TZ=UTC", "true"}).err, "needs a shell");
    EXPECT_EQ(kunci_on(server, {"run", "k", "--", "./missing"}).err,
              "kunci: cannot run ./missing: No such file or directory\n");
}

TEST(CommandLine, guesses_what_a_typo_means) {
    const std::vector<std::pair<Arguments, std::string>> cases{
        {{"runn", "k", "--", "true"}, "unknown subcommand \"runn\"; did you mean run?"},
        {{"statsu"}, "unknown subcommand \"statsu\"; did you mean status?"},
        {{"doc"}, "unknown subcommand \"doc\"; did you mean doctor?"},
        {{"list"}, "unknown subcommand \"list\"; did you mean status?"},
        {{"help"}, "unknown subcommand \"help\"; see kunci --help"},
        {{"nightly", "--", "true"}, "unknown subcommand \"nightly\"; see kunci --help"},
        {{"--redsi", "redis://u:secret@h", "status"}, "unknown option --redsi; did you mean --redis?"},
        {{"redis://u:secret@h", "status"}, "unknown subcommand \"redis://u:xxxxxx@h\"; see kunci --help"},
        {{"-v"}, "unknown option -v; see kunci --help"},
        {{"run", "k", "--wait", "1m", "--", "true"},
         "run does not know the option --wait; did you mean --wait-timeout?"},
        {{"break", "--al", "--yes"}, "break does not know the option --al; did you mean --all?"},
        {{"--ttl", "5s", "status"}, "status does not know the option --ttl; see kunci status --help"},
        {{"status", "--ttl", "5s"}, "status does not know the option --ttl; see kunci status --help"},
        {{}, "a subcommand is required: run, status, release, break, doctor; see kunci --help"}};
    for (const auto& [arguments, message] : cases)
        EXPECT_EQ(refusal_of(arguments), "kunci: " + message + '\n');
}

TEST(CommandLine, names_its_option_for_the_timeout_of_flock) {
    for (const Arguments& arguments :
         {Arguments{"run", "-w", "5", "k", "true"}, Arguments{"run", "k", "-w5", "true"},
          Arguments{"-w", "5", "run", "k", "true"}, Arguments{"run", "--timeout", "5", "k", "true"},
          Arguments{"run", "k", "--timeout=5", "true"}, Arguments{"run", "k", "--wait=5", "true"}})
        EXPECT_PRED2(contains, refusal_of(arguments), "; did you mean --wait-timeout?");
    EXPECT_EQ(refusal_of({"status", "-w"}),
              "kunci: status does not know the option -w; see kunci status --help\n");
}

/// Expects success, and returns the output.
std::string answer_to(const Arguments& arguments) {
    const Result result = result_of(Program{arguments, {.url = "unix:///there/is/no/socket"}});
    EXPECT_EQ(result.exit_code, 0) << ::testing::PrintToString(arguments) << result.err;
    return result.out;
}

TEST(CommandLine, gives_help_and_version_in_every_position) {
    const std::string version = answer_to({"--version"});
    EXPECT_TRUE(version.starts_with("kunci ")) << version;
    EXPECT_PRED2(contains, answer_to({"--help"}), "Subcommands:");
    // One word for each option, so that any gap is a position. The subcommand is the second word.
    for (const Arguments& line :
         {Arguments{"--ttl=5s", "run", "k", "--shared"}, Arguments{"--json", "status", "a", "b"},
          Arguments{"--token=t", "release", "k"}, Arguments{"-y", "break", "--all"},
          Arguments{"--key-prefix=a:", "doctor", "--json"}}) {
        const std::string help = answer_to({line[1], "--help"});
        EXPECT_PRED2(contains, help, "Usage: kunci " + line[1]);
        for (const std::string flag : {"--help", "-h", "--version"}) {
            for (std::ptrdiff_t at = 0; at <= std::ssize(line); ++at) {
                Arguments arguments = line;
                arguments.insert(arguments.begin() + at, flag);
                EXPECT_EQ(answer_to(arguments), flag == "--version" ? version : help)
                    << ::testing::PrintToString(arguments);
            }
        }
    }
}

TEST(CommandLine, leaves_the_options_of_the_job_alone) {
    const RedisServer server;
    const Arguments job{"printf", "%s|", "--version", "-h", "--", "--ttl", "-c"};
    Arguments without_dashes{"run", "k"};
    without_dashes.insert(without_dashes.end(), job.begin(), job.end());
    for (const Arguments& arguments : {run_arguments("k", {}, job), without_dashes})
        EXPECT_EQ(kunci_on(server, arguments).out, "--version|-h|--|--ttl|-c|");
}

TEST(CommandLine, refuses_a_second_value_for_an_option) {
    EXPECT_EQ(refusal_of({"--ttl=5s", "run", "k", "--ttl", "6s", "--", "true"}),
              "kunci: --ttl is given more than once\n");
    EXPECT_EQ(refusal_of({"run", "k", "-c", "true", "--command", "false"}),
              "kunci: --command is given more than once\n");
}

TEST(CommandLine, has_help_that_fits_a_terminal) {
    for (const Arguments& arguments :
         {Arguments{"-h"}, Arguments{"run", "-h"}, Arguments{"status", "-h"}, Arguments{"release", "-h"},
          Arguments{"break", "-h"}, Arguments{"doctor", "-h"}}) {
        const std::string help = answer_to(arguments);
        EXPECT_PRED2(contains, help, "man kunci");
        std::istringstream lines{help};
        for (std::string line; std::getline(lines, line);) EXPECT_LE(line.size(), 80U) << line;
    }
}

TEST(CommandLine, has_help_that_explains_options_in_the_usual_words) {
    std::istringstream words{answer_to({"run", "--help"})};
    std::string help;
    for (std::string word; words >> word;) help += word + ' ';
    for (const char* part : {"--tls-key-file FILE Private key of the client certificate ",
                             "--min-uptime TIME Use a server only after it has been up this long,",
                             "--shared Take a shared (read) lock", "[default: $KUNCI_REDIS_URL_FILE]",
                             "[default: 75]", "A TIME is a number with a unit"})
        EXPECT_PRED2(contains, help, part);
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

TEST(TimeText, reads_back_what_it_prints) {
    EXPECT_EQ(command::readable(90min + 59s), "1h30m");
    EXPECT_EQ(command::readable(240h), "10d");
    EXPECT_EQ(command::readable(27'439ms), "27.43s");
    std::mt19937_64 random{44};
    for (int round = 0; round < 10'000; ++round) {
        const std::chrono::milliseconds time{random() >> (24 + random() % 40)};
        const std::string text = command::readable(time);
        const Duration read = parse_time(text);
        ASSERT_TRUE(read <= time + 1ns && read >= time * 0.95) << text << " for " << time.count() << " ms";
    }
}

TEST(CommandLine, runs_no_job_and_says_why_if_descriptors_run_out) {
    const RedisServer server;
    const Result result =
        result_of(Program{{"-c", "ulimit -n 4; exec \"$0\" run k -- echo ran", command_path},
                          {.url = server.url(), .program = "/bin/sh"}});
    EXPECT_EQ(result.exit_code, 69);
    EXPECT_EQ(result.out, "");
    EXPECT_PRED2(contains, result.err, std::generic_category().message(EMFILE));
}

TEST(CommandLine, fails_if_its_output_cannot_be_written) {
    const RedisServer server;
    const Result result = result_of(Program{{"-c", "exec \"$0\" status --json >/dev/full", command_path},
                                            {.url = server.url(), .program = "/bin/sh"}});
    EXPECT_EQ(result.exit_code, 69);
    EXPECT_PRED2(contains, result.err, "the output cannot be written");
}

}  // namespace
}  // namespace kunci::test
