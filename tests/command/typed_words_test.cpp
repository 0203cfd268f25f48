// Each word of a command line means what was typed, or gets an error that names it.
#include "fixtures.hpp"
#include "program.hpp"
#include "support/redis_server.hpp"
#include "support/rounds.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <sstream>
#include <string>
#include <vector>

namespace kunci::test::typed_words {

/// Texts to which parsers of command lines and of configurations give a meaning, and what unset variables leave.
const Arguments odd_texts{"",    " ",  "++",    "%%",     "{}",       "[]",    "[a,b]", "[[a]]", "a,b", "a b",
                          "a=b", "=",  "\"a\"", "'a'",    "B\"(a)\"", "\\x41", "010",   "-5",    "-",   "/a",
                          "@a",  "#a", "run",   "status", "help",     "true",  "ключ",  "x6162"};

class TypedWords : public ::testing::Test {
  protected:
    /// Returns one of `odd_texts`, or two of them joined.
    [[nodiscard]] std::string odd_text() {
        const auto one = [this] { return odd_texts[random_() % odd_texts.size()]; };
        const std::string text = one();
        return random_() % 3 == 0 && text != "-" ? text + one() : text;
    }

    [[nodiscard]] std::string odd_key() {
        const std::string text = odd_text();
        return text.empty() ? "k" : text;
    }

    /// Returns the option in one of its two spellings.
    [[nodiscard]] Arguments option(const std::string& name, const std::string& value) {
        return random_() % 2 == 0 ? Arguments{name, value} : Arguments{name + '=' + value};
    }

    [[nodiscard]] Arguments shuffled(std::vector<Arguments> groups) {
        std::ranges::shuffle(groups, random_);
        Arguments all;
        for (const Arguments& each : groups) all.insert(all.end(), each.begin(), each.end());
        return all;
    }

    [[nodiscard]] static Arguments joined(Arguments first, const Arguments& second) {
        first.insert(first.end(), second.begin(), second.end());
        return first;
    }

    /// Returns the lines that `kunci __complete` prints.
    [[nodiscard]] static Arguments completions(const Arguments& subcommand) {
        std::istringstream lines{result_of(Program{joined({"__complete"}, subcommand), {}}).out};
        Arguments words;
        for (std::string each; std::getline(lines, each);) words.push_back(each);
        return words;
    }

    const RedisServer server_;
    std::mt19937 random_{114};  // NOLINT(cert-msc32-c,cert-msc51-cpp): the same in each run
};

TEST_F(TypedWords, reach_the_key_and_the_label_of_a_run) {
    const char* script =
        "local key = redis.call('keys', '*')[1] return key .. '|' .. redis.call('get', key):sub(34) .. '|' "
        ".. math.ceil(redis.call('ttl', key) / 3600)";
    for (int round = 0; round < share_of_rounds(120); ++round) {
        const std::string key = odd_key();
        const std::string prefix = odd_text();
        const std::string label = odd_key();
        const Arguments arguments = shuffled({{key},
                                              option("--key-prefix", prefix),
                                              option("--label", label),
                                              option("--ttl", "5h"),
                                              {"--no-fencing"}});
        const Result result =
            kunci_on(server_, joined(joined({"run"}, arguments),
                                     {"--", "redis-cli", "--raw", "-u", server_.url(), "eval", script, "0"}));
        EXPECT_EQ(result.out, prefix + key + '|' + label + "|5\n")
            << ::testing::PrintToString(arguments) << result.err;
    }
}

TEST_F(TypedWords, reach_the_keys_of_status_release_and_break) {
    const std::string token(32, 'a');
    for (int round = 0; round < share_of_rounds(60); ++round) {
        const std::string prefix = odd_text();
        const std::string key = odd_key();
        const std::string foreign_token = odd_key();
        const auto run = [&](const std::string& subcommand, std::vector<Arguments> groups) {
            groups.insert(groups.end(), {{key}, option("--key-prefix", prefix), {"--json"}});
            const Arguments arguments = joined({subcommand}, shuffled(groups));
            const Result result = kunci_on(server_, arguments);
            EXPECT_EQ(result.exit_code, 0) << ::testing::PrintToString(arguments) << result.err;
            return result.document();
        };
        server_.command({"SET", prefix + key, foreign_token, "EX", "600"});
        const nlohmann::json locks = run("status", {})["locks"];
        EXPECT_TRUE(locks.size() == 1 && locks[0]["key"] == key && locks[0]["state"] == "held") << locks;
        EXPECT_EQ(run("release", {option("--token", foreign_token)})["released"], true);
        const std::string label = odd_key();
        server_.command({"SET", prefix + key, token + '/' + label, "EX", "600"});
        EXPECT_EQ(run("break",
                      {option("--label", label), option("--notice", "0"), {"--yes"}})["locks"][0]["broken"],
                  true);
    }
}

// It takes the options from the program, so a new option is tested too.
TEST_F(TypedWords, of_any_option_never_swallow_the_next_word) {
    for (const std::string& subcommand : completions({})) {
        for (const std::string& name : completions({subcommand})) {
            for (const Arguments& given :
                 {Arguments{name + '='}, Arguments{name}, option(name, odd_text())}) {
                // The last option is refused by its name, unless the option before it has taken it for its value.
                const Arguments arguments =
                    joined(joined({subcommand}, given),
                           {name == "--min-uptime" ? "--operation-timeout=never" : "--min-uptime=never"});
                const Result result = result_of(Program{server_, arguments});
                EXPECT_EQ(result.exit_code, 64) << ::testing::PrintToString(arguments);
                EXPECT_TRUE(contains(result.err, name) || contains(result.err, "\"never\" is no time"))
                    << ::testing::PrintToString(arguments) << result.err;
            }
        }
    }
}

TEST_F(TypedWords, in_any_order_get_an_answer_or_an_error_without_the_password) {
    const Arguments others{
        "--", "-h", "--help", "--version", "-c", "-y", "k", "5s", "90", "s", "unix://:sesame@/no/socket"};
    const auto one_of = [this](const Arguments& words) { return words[random_() % words.size()]; };
    for (const std::string& subcommand : completions({})) {
        Arguments options = completions({subcommand});
        // The first two never end, and the third could name a server that is not the test's.
        for (const char* each : {"--watch", "--restart", "--redis"}) std::erase(options, each);
        for (int round = 0; round < share_of_rounds(80); ++round) {
            std::vector<Arguments> groups{{subcommand}};
            for (auto left = random_() % 3; left > 0; --left) groups.push_back({one_of(others)});
            if (random_() % 2 == 0) groups.push_back({one_of(options)});
            const std::string value = random_() % 2 == 0 ? odd_text() : one_of(others);
            if (random_() % 2 == 0) groups.push_back(option(one_of(options), value));
            const Arguments arguments = shuffled(groups);
            const Result result = result_of(Program{arguments, {.url = "unix:///there/is/no/socket"}});
            SCOPED_TRACE(::testing::PrintToString(arguments) + result.err);
            EXPECT_PRED2(contains, " 0 1 64 69 ", ' ' + std::to_string(result.exit_code) + ' ');
            if (result.exit_code != 64) continue;
            EXPECT_TRUE(result.err.starts_with("kunci: "));
            EXPECT_FALSE(contains(result.err, "sesame"));
        }
    }
}

TEST_F(TypedWords, that_are_no_number_time_or_truth_are_refused_by_name) {
    for (const char* name :
         {"--ttl", "--once-per", "--max-hold", "--operation-timeout", "--limit", "--busy-exit-code",
          "--acknowledged-by", "--shared", "--no-fencing", "--tls-dangerously-accept-anybody"}) {
        for (const char* text :
             {"", " ", "{}", "[1]", "1 2", "1x", "-5", "run", "0xa", "+10", " 10", "t", "yes", "enable"}) {
            const Result result = result_of(
                Program{server_, {"run", std::string{name} + '=' + text, "30s", "--", "echo", "ran"}});
            EXPECT_EQ(result.exit_code, 64) << name << '=' << text;
            EXPECT_PRED2(contains, result.err, name);
        }
    }
    EXPECT_PRED2(contains, kunci_on(server_, {"run", "k", "--label", "--once-per=1d", "--", "true"}).err,
                 "--label needs a value, but the option --once-per follows");
    EXPECT_PRED2(contains, kunci_on(server_, {"doctor", "++"}).err, "does not expect the argument \"++\"");
    EXPECT_EQ(server_.cli({"DBSIZE"}), "0");
}

TEST_F(TypedWords, keep_their_meaning_as_numbers_and_as_values_of_flags) {
    server_.command({"SET", "lock:k", "taken", "EX", "600"});
    for (const char* ten : {"10", "010"})
        EXPECT_EQ(kunci_on(server_, {"run", "k", "--busy-exit-code", ten, "true"}).exit_code, 10) << ten;
    EXPECT_EQ(kunci_on(server_, {"status", "a", "--json=false"}).out, "a: free\n");
    EXPECT_TRUE(kunci_on(server_, {"status", "a", "--json=true"}).out.starts_with('{'));
    EXPECT_EQ(
        kunci_on(server_, {"run", "a", "--no-fencing=false", "printenv", "KUNCI_FENCING_TOKEN"}).exit_code,
        0);
    EXPECT_EQ(kunci_on(server_, {"run", "a", "--label=--ttl", "-c=echo ran"}).out, "ran\n");
}

TEST_F(TypedWords, of_the_environment_reach_the_server_as_a_password) {
    for (int round = 0; round < 20; ++round) {
        const std::string password = odd_key();
        server_.command({"ACL", "SETUSER", "app", "reset", "on", '>' + password, "+@all", "~*"});
        const Result result =
            result_of(Program{{"status", "k", "--operation-timeout=10s"},
                              {.url = "redis://app@127.0.0.1:" + std::to_string(server_.port()),
                               .environment = {"KUNCI_REDIS_PASSWORD=" + password,
                                               "KUNCI_REDIS_URL_FILE=", "KUNCI_REDIS_PASSWORD_FILE="}}});
        EXPECT_EQ(result.out, "k: free\n") << password << result.err;
    }
}

}  // namespace kunci::test::typed_words
