// A password file that changes while `kunci` runs.
#include "fixtures.hpp"
#include "program.hpp"
#include "support/redis_server.hpp"
#include "support/temporary_directory.hpp"

#include <gtest/gtest.h>
#include <signal.h>
#include <sys/stat.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <string>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

class RotatedPassword : public ::testing::Test {
  protected:
    RotatedPassword() {
        add_user(server);
        save("first-token\n");
    }

    static void add_user(const RedisServer& to) {
        to.command({"ACL", "SETUSER", "app", "on", ">first-token", "+@all", "~*", "&*"});
    }
    static std::string url_of(const RedisServer& of) {
        return "redis://app@127.0.0.1:" + std::to_string(of.port());
    }
    /// Makes `password` the only valid one, and every client log in again.
    static void demand(const RedisServer& on, const std::string& password) {
        on.command({"ACL", "SETUSER", "app", "resetpass", '>' + password});
        on.command({"CLIENT", "KILL", "USER", "app"});
    }
    void save(const std::string& content) const { std::ofstream{file} << content; }

    /// The job prints "running", and ends when the file `done` exists. The release then needs a login.
    [[nodiscard]] Arguments job_with(const std::string& password_file) const {
        return run_arguments(
            "job", {"--ttl", "1h", "--operation-timeout", "10s", "--password-file", password_file},
            {"sh", "-c", R"(echo running; until [ -e "$0" ]; do sleep 0.01; done; cat)", done});
    }
    /// Runs the job through `script`, in `directory`.
    [[nodiscard]] Program start(const std::string& password_file,
                                const std::string& script = R"(exec "$@")") const {
        Arguments line{"-c", R"(cd "$0" || exit; )" + script, directory.path(), command_path};
        for (const std::string& each : job_with(password_file)) line.push_back(each);
        return Program{line, {.url = url, .program = "sh"}};
    }
    void expect_release(Program& program) const {
        std::ofstream{done}.close();
        EXPECT_EQ(program.exit_code(), 0);
        EXPECT_EQ(program.err(), "");
        EXPECT_EQ(server.command({"EXISTS", "lock:job"}).integer(), 0);
        std::filesystem::remove(done);
    }

    const RedisServer server;
    const TemporaryDirectory directory;
    const std::string file = directory.file("token");
    const std::string done = directory.file("done");
    std::string url = url_of(server);
};

TEST_F(RotatedPassword, lets_a_standby_take_over_from_its_leader) {
    const Arguments line =
        run_arguments("job", {"--restart", "--ttl", "1h", "--operation-timeout", "10s"}, endless_job);
    const Program::Settings settings{.url = url, .environment = {"KUNCI_REDIS_PASSWORD_FILE=" + file}};
    Program leader{line, settings};
    static_cast<void>(leader.line("running"));
    Program standby{line, settings};
    ASSERT_TRUE(poll_until([&] { return contains(standby.err(), "waiting: "); }, 60s));
    save("second-token\n");
    demand(server, "second-token");
    ::kill(leader.pid(), SIGTERM);
    EXPECT_EQ(leader.exit_code(), 0) << leader.err();
    static_cast<void>(standby.line("running"));
    ::kill(standby.pid(), SIGTERM);
    EXPECT_EQ(standby.exit_code(), 0) << standby.err();
}

TEST_F(RotatedPassword, that_comes_late_ends_neither_a_leader_nor_its_standby) {
    const Arguments line = run_arguments(
        "job", {"--restart", "--ttl", "1h", "--operation-timeout", "10s", "--password-file", file},
        endless_job);
    Program leader{line, {.url = url}};
    static_cast<void>(leader.line("running"));
    Program standby{line, {.url = url}};
    ASSERT_TRUE(poll_until([&] { return contains(standby.err(), "waiting: "); }, 60s));
    demand(server, "second-token");
    ASSERT_TRUE(poll_until([&] { return contains(standby.err(), "WRONGPASS"); }, 60s)) << standby.err();
    save("second-token\n");
    ::kill(leader.pid(), SIGTERM);
    EXPECT_EQ(leader.exit_code(), 0) << leader.err();
    server.command({"DEL", "lock:job"});  // the leader's release may have met the last refusal
    static_cast<void>(standby.line("running"));
    ::kill(standby.pid(), SIGTERM);
    EXPECT_EQ(standby.exit_code(), 0) << standby.err();
}

TEST_F(RotatedPassword, ends_a_standby_that_cannot_learn_the_new_one) {
    server.command({"SET", "lock:job", "stranger", "EX", "600"});
    for (const std::string script : {R"(KUNCI_REDIS_PASSWORD=first-token exec "$@")",
                                     R"(echo first-token | KUNCI_REDIS_PASSWORD_FILE=/dev/stdin "$@")"}) {
        SCOPED_TRACE(script);
        demand(server, "first-token");
        Arguments line{"-c", script, "sh", command_path};
        for (const std::string& each :
             run_arguments("job", {"--restart", "--operation-timeout", "10s"}, endless_job))
            line.push_back(each);
        Program standby{line, {.url = url, .program = "sh"}};
        ASSERT_TRUE(poll_until([&] { return contains(standby.err(), "waiting: "); }, 60s));
        demand(server, "second-token");
        EXPECT_EQ(standby.exit_code(), 69);
        EXPECT_TRUE(contains(standby.err(), "WRONGPASS")) << standby.err();
    }
}

// Kubernetes links each file into `..data`, and renames a link to the new folder over that.
TEST_F(RotatedPassword, is_found_by_a_relative_path_behind_a_swapped_link) {
    const auto publish = [this](const std::string& password) {
        std::filesystem::create_directory(directory.file(password));
        std::ofstream{directory.file(password + "/secret")} << password;
        std::filesystem::create_directory_symlink(password, directory.file("next"));
        std::filesystem::rename(directory.file("next"), directory.file("..data"));
    };
    publish("first-token");
    std::filesystem::create_symlink("..data/secret", directory.file("secret"));
    Program program = start("secret");
    static_cast<void>(program.line("running"));
    publish("short");
    demand(server, "short");
    expect_release(program);
}

TEST_F(RotatedPassword, serves_each_server_of_a_quorum) {
    RedisServer second;
    RedisServer third;
    for (const RedisServer* each : {&second, &third}) {
        add_user(*each);
        url += ' ' + url_of(*each);
    }
    // The program ends when a quorum has its release. With one server down, it needs both others.
    for (RedisServer* down : {&second, &third}) {
        down->kill();
        Program program = start(file);
        static_cast<void>(program.line("running"));
        const std::string password = "token-" + std::to_string(down->port());
        save(password + '\n');
        demand(server, password);
        demand(down == &second ? third : second, password);
        expect_release(program);
        down->restart();
        add_user(*down);
        demand(*down, password);
    }
}

TEST_F(RotatedPassword, is_not_taken_from_a_file_that_is_empty_half_written_or_missing) {
    for (const std::string content : {"", "second-", "second-token\nand more\n", "missing"}) {
        SCOPED_TRACE(content);
        save("first-token\n");
        Program program = start(file);
        static_cast<void>(program.line("running"));
        save(content);
        if (content == "missing") std::filesystem::remove(file);
        demand(server, "first-token");
        expect_release(program);
    }
}

TEST_F(RotatedPassword, is_not_taken_from_a_half_written_file_with_blank_lines) {
    for (const std::string content : {" \n", " \n \n \n \n \n \nsecond-"}) {
        SCOPED_TRACE(content);
        save("first-token\n ");
        Program program = start(file);
        static_cast<void>(program.line("running"));
        save(content);
        demand(server, "first-token");
        expect_release(program);
    }
}

TEST_F(RotatedPassword, without_a_line_end_is_taken_once_its_file_has_stayed_so) {
    Program program = start(file);
    static_cast<void>(program.line("running"));
    save("short");
    std::filesystem::last_write_time(file, std::filesystem::last_write_time(file) - 1min);
    demand(server, "short");
    expect_release(program);
}

TEST_F(RotatedPassword, is_not_awaited_from_a_named_pipe) {
    ASSERT_EQ(::mkfifo(directory.file("pipe").c_str(), 0600), 0);
    Program program = start("pipe", R"(cat token >pipe & exec "$@")");
    static_cast<void>(program.line("running"));
    demand(server, "first-token");
    expect_release(program);
}

TEST_F(RotatedPassword, is_not_sought_in_the_input_of_the_job) {
    Program piped = start("/dev/stdin", R"(cat token | "$@")");
    static_cast<void>(piped.line("running"));
    demand(server, "first-token");
    expect_release(piped);
    Program redirected = start("/dev/stdin", R"(exec "$@" <token)");
    static_cast<void>(redirected.line("running"));
    demand(server, "first-token");
    expect_release(redirected);
    EXPECT_EQ(redirected.out(), "running\nfirst-token\n");
}

}  // namespace
}  // namespace kunci::test
