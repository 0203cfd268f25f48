// Where `kunci` finds its server and its password, and what it says if a setting has gone missing.
#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "program.hpp"

#include <gtest/gtest.h>

#include <fstream>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

class Password : public ::testing::Test {
  protected:
    [[nodiscard]] std::string file_with(const std::string& content) const {
        std::ofstream{directory.file("secret"), std::ios::binary} << content;
        return directory.file("secret");
    }
    [[nodiscard]] Result fire(const Arguments& environment, const Arguments& options = {},
                              const Arguments& command = {"echo", "ran"}) const {
        const Result result = result_of(Program{run_arguments("job", with_limits(options), command),
                                                {.url = url, .environment = environment}});
        EXPECT_FALSE(contains(result.err, "sesame")) << result.err;
        return result;
    }

    const std::string password = " open/sesame#100%@?";  // a URL would need escapes
    const RedisServer server{{"--requirepass", password}};
    const std::string address = "127.0.0.1:" + std::to_string(server.port());
    std::string url = "redis://" + address;
    const TemporaryDirectory directory;
};

TEST_F(Password, comes_from_a_variable_or_a_file_as_people_save_it) {
    for (const std::string& saved :
         {password, password + '\n', password + "\r\n\r\n", "\xEF\xBB\xBF" + password + "\r\n"}) {
        EXPECT_EQ(fire({"KUNCI_REDIS_PASSWORD=" + saved}).out, "ran\n");
        EXPECT_EQ(fire({"KUNCI_REDIS_PASSWORD_FILE=" + file_with(saved)}).out, "ran\n");
        EXPECT_EQ(fire({}, {"--password-file", file_with(saved)}).out, "ran\n");
    }
}

TEST_F(Password, in_a_file_may_have_blank_lines_around_it) {
    for (const std::string& saved : {password + "\n \n", password + "\r\n \t\r\n\r\n  ", '\n' + password,
                                     "\xEF\xBB\xBF\r\n  \r\n" + password + "\r\n\t\r\n"}) {
        const Result result = fire({}, {"--password-file", file_with(saved)});
        EXPECT_EQ(result.out, "ran\n") << result.err;
    }
}

TEST_F(Password, keeps_the_blanks_of_its_own_line) {
    url = "redis://worker@" + address;
    const std::vector<std::pair<std::string, std::string>> cases{
        {"\t both ends ", " \n\t both ends \r\n \n"}, {"  ", "  \r\n\n"}, {"a\rb", "a\rb\n"}};
    for (const auto& [meant, saved] : cases) {
        server.command({"ACL", "SETUSER", "worker", "on", "resetpass", '>' + meant, "+@all", "~*"});
        const Result result = fire({}, {"--password-file", file_with(saved)});
        EXPECT_EQ(result.out, "ran\n") << result.err;
    }
}

TEST_F(Password, serves_every_subcommand_and_the_user_of_the_url) {
    server.command({"ACL", "SETUSER", "worker", "on", ">another", "+@all", "~*"});
    for (const Arguments& arguments : {Arguments{"status"}, Arguments{"break", "k"}, Arguments{"doctor"}}) {
        Program program{
            with_limits(arguments),
            {.url = "redis://worker@" + address, .environment = {"KUNCI_REDIS_PASSWORD=another"}}};
        EXPECT_EQ(program.exit_code(), 0) << program.out() << program.err();
    }
}

TEST_F(Password, of_the_url_wins_and_then_that_of_the_option) {
    const std::string file = file_with(password);
    EXPECT_EQ(fire({"KUNCI_REDIS_PASSWORD=wrong"}, {"--password-file", file}).out, "ran\n");
    const RedisServer second{{"--requirepass", "second"}};
    const RedisServer third{{"--requirepass", password}};
    url += " redis://:second@127.0.0.1:" + std::to_string(second.port()) + ' ' + third.url();
    const Result result = kunci_on(url, {"status", "--password-file", file});
    EXPECT_EQ(result.exit_code, 0);
    EXPECT_EQ(result.err, "");
}

TEST_F(Password, reaches_an_inner_kunci_but_from_a_file_not_the_environment) {
    const Result result = fire({"KUNCI_REDIS_PASSWORD_FILE=" + file_with(password)}, {},
                               {command_path, "run", "inner", "--operation-timeout", "10s", "env"});
    EXPECT_PRED2(contains, result.out, "KUNCI_KEY=inner");
    EXPECT_FALSE(contains(result.out, "sesame"));
}

TEST_F(Password, that_is_missing_or_wrong_is_reported_once) {
    const std::string missing = fire({}).err;
    EXPECT_TRUE(missing.ends_with(
        "NOAUTH Authentication required; set KUNCI_REDIS_PASSWORD, or give --password-file\n"))
        << missing;
    const std::string wrong = fire({"KUNCI_REDIS_PASSWORD=close sesame"}).err;
    EXPECT_PRED2(contains, wrong, "WRONGPASS");
    EXPECT_FALSE(contains(wrong, "does not accept") || contains(wrong, ".:")) << wrong;
    EXPECT_PRED2(contains, kunci_on(url, {"doctor"}).out, "Authentication required; give the right");
}

TEST_F(Password, that_is_wrong_is_suspected_of_blanks_only_if_it_has_any) {
    const std::string hint = "ends with a blank; in a password file, blanks on its line are part of it";
    const std::string file = file_with("sesame \t\r\n");
    for (const std::string& each : {url, "redis+cluster://" + address}) {
        for (Arguments arguments : {Arguments{"run", "k", "true"}, Arguments{"status"},
                                    Arguments{"break", "k"}, Arguments{"doctor"}}) {
            arguments.insert(arguments.begin(), {"--password-file", file});
            const Result result = kunci_on(each, arguments);
            EXPECT_PRED2(contains, result.out + result.err, hint);
        }
    }
    const std::string without_blanks = fire({}, {"--password-file", file_with("sesame\r\n \n")}).err;
    EXPECT_PRED2(contains, without_blanks, "WRONGPASS");
    EXPECT_FALSE(contains(without_blanks, "blank")) << without_blanks;
    url = "redis+sentinel://" + address + "/main";
    EXPECT_PRED2(contains, fire({"KUNCI_SENTINEL_PASSWORD_FILE=" + file_with("sesame \n")}).err, hint);
}

TEST_F(Password, in_a_file_that_cannot_be_one_is_refused_with_the_cause) {
    const auto expect_refusal = [this](const std::string& file, const std::string& why) {
        const Result result = fire({}, {"--password-file", file});
        EXPECT_EQ(result.exit_code, 64);
        EXPECT_EQ(result.err, "kunci: the file of --password-file " + why + '\n');
    };
    expect_refusal(password, "cannot be read: No such file or directory");
    expect_refusal("~/none", "cannot be read: No such file or directory; write out the '~' of its path");
    for (const char* text :
         {"redis://:p@h", " \"valkey://h\"", "redis+sentinel://h/m", "REDIS_URL=rediss://h"})
        expect_refusal(file_with(text), "has a URL; leave only the password");
    expect_refusal(directory.path(), "cannot be read: Is a directory");
    expect_refusal(file_with("\r\n"), "is empty");
    expect_refusal(file_with(" \n\t\n"), "has only blank lines");
    for (const char* before : {"worker\n", "\nworker\n \n", "# a comment\n"})
        expect_refusal(file_with(before + password), "has several lines; leave only the password");
    expect_refusal(file_with({"\xFF\xFEo\0p\0", 6}), "has a NUL byte; save it as UTF-8");
    for (const std::string& file : {file_with(std::string(65'537, 'a')), std::string{"/dev/zero"}})
        expect_refusal(file, "is too long for a password: it has more than 64 KiB");
    EXPECT_EQ(fire({"KUNCI_REDIS_PASSWORD=sesame", "KUNCI_REDIS_PASSWORD_FILE=" + file_with(password)}).err,
              "kunci: set KUNCI_REDIS_PASSWORD or KUNCI_REDIS_PASSWORD_FILE, not both\n");
}

class UrlFile : public Password {
  protected:
    UrlFile() { url.clear(); }

    void expect_refusal(const Arguments& environment, const Arguments& options,
                        const std::string& why) const {
        const Result result = fire(environment, options);
        EXPECT_EQ(result.exit_code, 64);
        EXPECT_EQ(result.out + result.err, "kunci: " + why + '\n');
    }

    const std::string secret_url = "redis://:%20open%2Fsesame%23100%25%40%3F@" + address;
    const std::string dead_url = "unix://" + directory.file("no-socket");
};

TEST_F(UrlFile, is_read_as_people_save_it) {
    for (const std::string& saved :
         {secret_url, secret_url + '\n', "\xEF\xBB\xBF\"" + secret_url + "\"\r\n \r\n",
          "# ask ops@example.com\n\n  '" + secret_url + "'  # production\n"}) {
        EXPECT_EQ(fire({"KUNCI_REDIS_URL_FILE=" + file_with(saved)}).out, "ran\n");
        const Result result = fire({}, {"--url-file", file_with(saved)});
        EXPECT_EQ(result.out + result.err, "ran\n");
    }
}

TEST_F(UrlFile, with_several_urls_makes_a_redlock) {
    const RedisServer second;
    const RedisServer third{{"--requirepass", "third"}};
    const std::string file = file_with(secret_url + "\r\n" + second.url() + ",\r\n" + third.url() + "\r\n");
    const Result result = fire({"KUNCI_REDIS_URL_FILE=" + file, "KUNCI_REDIS_PASSWORD=third"}, {},
                               {command_path, "status", "job", "--json", "--operation-timeout", "10s"});
    ASSERT_EQ(result.exit_code, 0) << result.err;
    EXPECT_EQ(result.document()["locks"][0]["state"], "held");
    EXPECT_EQ(result.document()["locks"][0]["servers"], 3);
}

TEST_F(UrlFile, serves_every_subcommand) {
    const std::string token(32, 'a');
    const std::string file = file_with(secret_url);
    const std::vector<std::pair<Arguments, std::string>> cases{
        {{"status", "k"}, "k: held"},
        {{"release", "k", "--token", token}, "released"},
        {{"break", "k", "--yes", "--notice=10ms"}, "k: held"},
        {{"doctor"}, address}};
    for (const auto& [arguments, expected] : cases) {
        for (const bool by_option : {true, false}) {
            server.command({"SET", "lock:k", token});
            Arguments line = with_limits(arguments);
            if (by_option) line.insert(line.begin(), {"--url-file", file});
            const Result result = result_of(
                Program{line, {.environment = {"KUNCI_REDIS_URL_FILE=" + (by_option ? "" : file)}}});
            EXPECT_EQ(result.exit_code, 0) << result.err;
            EXPECT_PRED2(contains, result.out + result.err, expected);
            EXPECT_FALSE(contains(result.out + result.err, "sesame"));
        }
    }
}

TEST_F(UrlFile, may_be_a_pipe) {
    const Result result =
        result_of(Program{{"-c", R"(echo "$1" | "$0" status k --operation-timeout 10s --url-file /dev/stdin)",
                           command_path, secret_url},
                          {.program = "sh"}});
    EXPECT_EQ(result.out + result.err, "k: free\n");
}

TEST_F(UrlFile, keeps_its_password_out_of_the_environment_and_the_command_lines) {
    const Result result = fire({"KUNCI_REDIS_URL_FILE=" + file_with(secret_url)}, {},
                               {command_path, "run", "inner", "--operation-timeout", "10s", "-c",
                                "env; cat /proc/$PPID/cmdline /proc/$PPID/environ"});
    EXPECT_EQ(result.exit_code, 0) << result.err;
    EXPECT_PRED2(contains, result.out, "KUNCI_KEY=inner");
    EXPECT_FALSE(contains(result.out, "sesame"));
}

TEST_F(UrlFile, and_the_other_sources_follow_one_rule) {
    const std::string file = file_with(secret_url + '\n');
    const Arguments broken{"KUNCI_REDIS_URL=" + dead_url, "KUNCI_REDIS_URL_FILE=" + directory.file("none")};
    EXPECT_EQ(fire(broken, {"--url-file", file}).out, "ran\n");
    EXPECT_EQ(fire(broken, {"--redis", secret_url}).out, "ran\n");
    EXPECT_EQ(fire({"KUNCI_REDIS_URL=", "KUNCI_REDIS_URL_FILE=" + file}).out, "ran\n");
    EXPECT_EQ(fire({"KUNCI_REDIS_URL=" + secret_url, "KUNCI_REDIS_URL_FILE="}).out, "ran\n");
    EXPECT_EQ(fire({"KUNCI_REDIS_URL=" + secret_url, "KUNCI_REDIS_URL_FILE=" + file}).out, "ran\n");
    expect_refusal({"KUNCI_REDIS_URL=" + dead_url, "KUNCI_REDIS_URL_FILE=" + file}, {},
                   "the file of KUNCI_REDIS_URL_FILE differs from KUNCI_REDIS_URL; set only one of the two");
    expect_refusal({}, {"--redis", secret_url, "--url-file", file}, "give --redis or --url-file, not both");
    EXPECT_EQ(fire({}, {"--url-file", file, "--url-file", file}).exit_code, 64);
}

TEST_F(UrlFile, that_cannot_be_one_is_refused_with_the_cause) {
    const auto expect_why = [this](const std::string& file, const std::string& why) {
        expect_refusal({}, {"--url-file", file}, "the file of --url-file " + why);
        expect_refusal({"KUNCI_REDIS_URL_FILE=" + file}, {}, "the file of KUNCI_REDIS_URL_FILE " + why);
    };
    expect_why(directory.file("none"), "cannot be read: No such file or directory");
    expect_why(secret_url, "cannot be read: No such file or directory; give the path of a file, not a URL");
    expect_why(directory.path(), "cannot be read: Is a directory");
    for (const char* text : {"", " \r\n", "# redis://:sesame@old\n"})
        expect_why(file_with(text), "has no URL");
    expect_why(file_with({"\xFF\xFEr\0e\0", 6}), "has a NUL byte; save it as UTF-8");
    expect_why(file_with(secret_url + std::string(100'000, '\n')),
               "is too long for a list of URLs: it has more than 64 KiB");
    expect_refusal(
        {}, {"--url-file", file_with("sesame\n")},
        "in the file of --url-file, the Redis URL has no scheme; expected redis://host[:port][/db], "
        "or host:port");
    expect_refusal(
        {}, {"--url-file", file_with(dead_url + '\n' + secret_url + "x\n" + dead_url)},
        "in the file of --url-file, the Redis URL has a bad port; expected a number from 1 to 65535 "
        "(URL 2 of 3)");
}

TEST_F(UrlFile, has_the_same_limit_as_the_variable_and_the_option) {
    const std::string longest = secret_url + std::string(65'536 - secret_url.size(), '\n');
    EXPECT_EQ(fire({}, {"--url-file", file_with(longest)}).out, "ran\n");
    expect_refusal({"KUNCI_REDIS_URL=" + longest + '\n'}, {}, "KUNCI_REDIS_URL has more than 64 KiB");
    expect_refusal({}, {"--redis", longest + '\n'}, "--redis has more than 64 KiB");
}

/// Runs `kunci` with no variable for the server but those of `variables`.
Result kunci_with_only(const Arguments& variables, const Arguments& arguments) {
    Arguments line{"-u", "KUNCI_REDIS_URL", "-u", "KUNCI_REDIS_URL_FILE"};
    line.insert(line.end(), variables.begin(), variables.end());
    line.push_back(command_path);
    line.insert(line.end(), arguments.begin(), arguments.end());
    return result_of(Program{line, {.program = "env"}});
}

TEST(NoServer, is_a_usage_error_of_each_subcommand_that_says_what_to_write) {
    for (const Arguments& variables :
         {Arguments{}, Arguments{"KUNCI_REDIS_URL="}, Arguments{"KUNCI_REDIS_URL= \t\r\n"},
          Arguments{"KUNCI_REDIS_URL=# none yet"}, Arguments{"KUNCI_REDIS_URL=", "KUNCI_REDIS_URL_FILE="}}) {
        for (const Arguments& arguments :
             {run_arguments("job", {"--trouble-exit-code", "0"}, {"echo", "ran"}), Arguments{"status"},
              Arguments{"release", "k", "--token", "t"}, Arguments{"break", "k", "--yes"},
              Arguments{"doctor"}}) {
            const Result result = kunci_with_only(variables, arguments);
            EXPECT_EQ(result.exit_code, 64) << arguments.front();
            EXPECT_EQ(result.out, "");
            EXPECT_EQ(result.err,
                      "kunci: no server is named; give --redis redis://HOST:PORT, or set KUNCI_REDIS_URL; "
                      "cron and sudo do not pass your variables on\n");
        }
    }
}

TEST(NoServer, is_needed_for_the_help_or_the_version) {
    for (const Arguments& arguments : {Arguments{"--help"}, Arguments{"run", "--help"},
                                       Arguments{"--version"}, Arguments{"doctor", "--version"}}) {
        const Result result = kunci_with_only({}, arguments);
        EXPECT_EQ(result.exit_code, 0) << result.err;
        EXPECT_PRED2(contains, result.out, "kunci");
    }
}

TEST(EmptyOption, does_not_fall_back_on_the_server_of_the_variable) {
    const RedisServer server;
    for (const Arguments& options : {Arguments{"--redis", ""}, Arguments{"--redis", " \n"},
                                     Arguments{"--url-file", ""}, Arguments{"--url-file", "/dev/null"}}) {
        const Result result = kunci_on(server, run_arguments("job", options, {"echo", "ran"}));
        EXPECT_EQ(result.exit_code, 64) << result.err;
        EXPECT_EQ(result.out, "");
    }
}

TEST(PeriodOfZero, runs_the_job_each_time_and_says_so) {
    const RedisServer server;
    for (const std::string zero : {"0s", "0"}) {
        const Result result = kunci_on(server, run_arguments("job", {"--once-per", zero}, {"echo", "ran"}));
        EXPECT_EQ(result.out, "ran\n");
        EXPECT_PRED2(contains, result.err, "the job runs each time; give a period from 1s on");
    }
}

}  // namespace
}  // namespace kunci::test
