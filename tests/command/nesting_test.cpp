// One `kunci run` in the job of another.
#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "program.hpp"
#include "support/locks_on_redis.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

class Nesting : public ::testing::Test {
  protected:
    /// `levels` are the key and the options of each run, from the outside in.
    [[nodiscard]] Result nest(const std::vector<Arguments>& levels) const {
        Arguments line;
        for (const Arguments& level : levels) {
            line.insert(line.end(), {command_path, "run", "--operation-timeout", "10s"});
            line.insert(line.end(), level.begin(), level.end());
            line.emplace_back("--");
        }
        line.insert(line.end(), {"echo", "ran"});
        return result_of(Program{line, {.url = server.url(), .program = "env"}});
    }

    void expect_run(const std::vector<Arguments>& levels) const {
        const Result result = nest(levels);
        EXPECT_EQ(result.exit_code, 0);
        EXPECT_EQ(result.out + result.err, "ran\n");
    }
    void expect_silent_skip(const std::vector<Arguments>& levels) const {
        const Result result = nest(levels);
        EXPECT_EQ(result.exit_code, 75);
        EXPECT_EQ(result.out + result.err, "");
    }
    void expect_error(const std::vector<Arguments>& levels) const {
        const Result result = nest(levels);
        EXPECT_EQ(result.exit_code, 64);
        EXPECT_PRED2(contains, result.err, " is held by a kunci run around this one");
    }

    static void occupy(const RedisServer& where, const std::string& key) {
        where.command({"SET", key, std::string(32, 'a') + "/web-3", "EX", "600"});
    }

    const RedisServer server;
};

TEST_F(Nesting, of_one_lock_is_an_error_through_any_levels_and_spellings) {
    expect_error({{"k"}, {"k"}});
    expect_error({{"k"}, {"between"}, {"k", "--wait-timeout", "unlimited"}});
    expect_error({{"k", "--once-per", "1d"}, {"k", "--once-per", "1d"}});
    expect_error({{"k"}, {"lock:k", "--key-prefix", "", "--redis", "unix://" + server.unix_socket_path()}});
}

TEST_F(Nesting, of_one_lock_is_an_error_on_several_servers) {
    const ThreeServers servers;
    const Result result =
        kunci_on(servers.urls(),
                 run_arguments("k", {}, {command_path, "run", "k", "--operation-timeout", "10s", "true"}));
    EXPECT_EQ(result.exit_code, 64) << result.err;
}

TEST_F(Nesting, of_readers_does_not_wait_for_a_server_that_hangs) {
    ThreeServers servers;
    servers[2].pause();
    // Only the server that hangs could now tell whether a quorum has the outer reader.
    const std::string job = R"sh(
        redis-cli -u "$1" del lock:k >/dev/null
        exec "$0" run k --shared --operation-timeout 1h echo the inner one runs)sh";
    Program program{run_arguments("k", {"--shared", "--ttl", "1h", "--operation-timeout", "10s"},
                                  {"sh", "-c", job, command_path, servers[0].url()}),
                    {.url = servers.urls()}};
    EXPECT_EQ(program.line("the inner one "), "runs");
}

TEST_F(Nesting, of_one_name_is_fine_with_another_prefix_or_server) {
    const RedisServer other;
    expect_run({{"k"}, {"k", "--key-prefix", "app:"}});
    expect_run({{"k"}, {"k", "--redis", other.url()}});
    occupy(other, "lock:k");
    expect_silent_skip({{"k", "--label", "web-3"}, {"k", "--redis", other.url()}});
}

TEST_F(Nesting, of_a_shared_lock_is_an_error_only_if_the_outer_runs_leave_no_place) {
    expect_run({{"k", "--shared"}, {"k", "--shared"}, {"k", "--limit", "3"}});
    expect_error({{"k", "--shared"}, {"k"}});
    expect_error({{"k"}, {"k", "--shared"}});
    expect_error({{"k", "--limit", "2"}, {"k", "--shared"}, {"k", "--shared"}});
    expect_error({{"k", "--shared"}, {"k", "--shared"}, {"k", "--limit", "2"}});
}

TEST_F(Nesting, of_a_semaphore_is_no_error_if_a_stranger_has_a_permit) {
    static_cast<void>(client(server).acquire("k", {.ttl = 1h, .limit = 2}));
    expect_silent_skip({{"k", "--limit", "5"}, {"k", "--limit", "5"}});
}

TEST_F(Nesting, is_found_by_the_digest_that_other_releases_know) {
    const std::string job = R"sh(
        token=$(redis-cli -u "$KUNCI_REDIS_URL" get lock:k)
        digest=$((0x$(printf %s "$token" | sha1sum | cut -c 1-8)))
        [ "${KUNCI_OUTER_LOCKS#* }" = "$digest" ])sh";
    EXPECT_EQ(kunci_on(server, run_arguments("k", {}, {"sh", "-c", job})).exit_code, 0);
}

TEST_F(Nesting, lets_a_daemon_wait_for_the_lock_of_the_job_that_has_started_it) {
    // The daemon starts kunci when setsid has ended, and the job ends when that kunci waits.
    const std::string job = R"sh(
        setsid -f sh -c 'until [ -e "$1" ]; do sleep 0.01; done
                         exec "$0" run k --wait-timeout 1m echo the daemon runs' "$0" "$1"
        touch "$1"
        until [ "$(redis-cli -u "$KUNCI_REDIS_URL" exists 'waiters:{lock:k}')" = 1 ]; do sleep 0.01; done)sh";
    const TemporaryDirectory directory;
    Program program{
        server, run_arguments("k", with_limits({}), {"sh", "-c", job, command_path, directory.file("go")})};
    EXPECT_EQ(program.exit_code(), 0);
    EXPECT_EQ(program.line("the daemon "), "runs");
}

TEST_F(Nesting, says_so_if_a_busy_inner_lock_uses_up_the_period) {
    occupy(server, "lock:database");
    const Result result = nest({{"report", "--once-per", "1d"}, {"between"}, {"database"}});
    EXPECT_EQ(result.exit_code, 75);
    EXPECT_EQ(result.err,
              "kunci: database is held by web-3, so the command is skipped, but report counts as run for its "
              "--once-per; give the inner kunci --wait-timeout, or the outer one --retry-failed\n");
}

TEST_F(Nesting, skips_in_silence_if_no_period_is_lost) {
    occupy(server, "lock:database");
    const Arguments retrying{"report", "--once-per", "1d", "--retry-failed"};
    expect_silent_skip({{"plain"}, {"database"}});
    expect_silent_skip({retrying, {"database"}});
    server.command({"DEL", "lock:database"});
    expect_run({retrying, {"database"}});
}

}  // namespace
}  // namespace kunci::test
