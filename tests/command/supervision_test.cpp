// `kunci run` when something goes wrong: signals, lost locks, and processes that are killed or stopped.

#include "program.hpp"
#include "support/locks_on_redis.hpp"
#include "support/process_facts.hpp"

#include <gtest/gtest.h>
#include <signal.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

namespace {

using namespace std::chrono_literals;
using kunci::test::Arguments;
using kunci::test::poll_until;
using kunci::test::Program;
using kunci::test::RedisServer;
using kunci::test::run_arguments;
using kunci::test::slack;
using std::chrono::nanoseconds;

/// Runs a shell script that first tells its process, which is its group's.
Arguments script(const std::string& text, const Arguments& options = {}) {
    return run_arguments("k", options, {"sh", "-c", "echo \"group $$\"; " + text});
}
pid_t group_of(const Program& program) {
    return std::stoi(program.line("group "));
}
bool has_ended(pid_t group) {
    return ::kill(-group, 0) != 0;
}

/// Milliseconds since 1970, as `date +%s%3N` tells them.
long long milliseconds_now() {
    return std::chrono::system_clock::now().time_since_epoch() / 1ms;
}

// hashicorp/consul#797
TEST(Supervision, passes_signals_on_and_stays_until_the_command_has_ended) {
    const RedisServer server;
    for (const std::string name : {"TERM", "INT", "HUP", "QUIT", "USR1", "USR2"}) {
        Program program{server, script("trap 'echo heard; sleep 0.1; exit 7' " + name +
                                       "; echo ready; while :; do sleep 0.01; done")};
        const pid_t group = group_of(program);
        static_cast<void>(program.line("ready"));
        ::kill(program.pid(), name == "TERM"   ? SIGTERM
                              : name == "INT"  ? SIGINT
                              : name == "HUP"  ? SIGHUP
                              : name == "QUIT" ? SIGQUIT
                              : name == "USR1" ? SIGUSR1
                                               : SIGUSR2);
        static_cast<void>(program.line("heard"));
        EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "1") << name;
        EXPECT_EQ(program.exit_code(), 7) << name;
        EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0") << name;
        EXPECT_TRUE(has_ended(group)) << name;
    }
}

// hashicorp/consul#2022
TEST(Supervision, ends_every_process_of_the_command) {
    const RedisServer server;
    const auto start = [&] {
        auto program = std::make_unique<Program>(
            server,
            script("sleep 60 & (trap '' TERM; echo ready; sleep 60) & wait; sleep 60", {"--ttl", "1s"}));
        static_cast<void>(program->line("ready"));
        return program;
    };
    const auto lost = start();
    const pid_t group = group_of(*lost);
    server.command({"DEL", "lock:k"});
    EXPECT_EQ(lost->exit_code(), 74);
    EXPECT_NE(lost->err().find("the lock k cannot be kept"), std::string::npos) << lost->err();
    EXPECT_TRUE(has_ended(group));

    // Asked to end by the user, the command may take its time, and so may what it has started; the lock is kept for them.
    const auto asked = start();
    ::kill(asked->pid(), SIGTERM);
    EXPECT_FALSE(asked->process().wait_for_exit(1500ms));
    EXPECT_FALSE(has_ended(group_of(*asked)));
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "1");
    ::kill(-group_of(*asked), SIGKILL);
    EXPECT_EQ(asked->exit_code(), 128 + SIGTERM);
}

TEST(Supervision, gives_the_command_a_second_to_end_when_the_lock_is_taken_away) {
    const RedisServer server;
    Program program{server, script("trap '' TERM; echo ready; sleep 60", {"--ttl", "3s", "--grace", "1s"})};
    static_cast<void>(program.line("ready"));
    const auto before = std::chrono::steady_clock::now();
    server.command({"DEL", "lock:k"});  // the next refresh finds that out, in less than a second
    EXPECT_EQ(program.exit_code(), 74) << program.err();
    EXPECT_GE(std::chrono::steady_clock::now() - before, 1s);
}

// timeout(1) makes a process group for itself, a shell with job control one for each job, and su(1) a session.
const std::vector<std::string> groups_of_their_own{
    "timeout 60 sh -c 'PIDS'; true", "set -m; sh -c 'PIDS' & wait", "setsid --wait sh -c 'PIDS'; true"};

std::string with_pids(std::string command) {
    return command.replace(command.find("PIDS"), 4,
                           "trap : TERM; echo \"process $$\"; while :; do sleep 0.01; done");
}

TEST(Supervision, ends_what_has_made_a_group_for_itself) {
    const RedisServer server;
    for (const std::string& command : groups_of_their_own) {
        Program program{server, script(with_pids(command), {"--ttl", "1s"})};
        const pid_t process = std::stoi(program.line("process "));
        server.command({"DEL", "lock:k"});
        EXPECT_EQ(program.exit_code(), 74);
        EXPECT_TRUE(poll_until([&] { return ::kill(process, 0) != 0; }, 10s)) << command;
    }
}

TEST(Supervision, ends_that_also_if_the_watchdog_is_killed) {
    const RedisServer server;
    for (const std::string& command : {groups_of_their_own[0], groups_of_their_own[1]}) {
        Program program{server, script("echo \"watchdog $PPID\"; " + with_pids(command))};
        const pid_t process = std::stoi(program.line("process "));
        ::kill(std::stoi(program.line("watchdog ")), SIGKILL);
        EXPECT_EQ(program.exit_code(), 128 + SIGKILL);
        EXPECT_TRUE(poll_until([&] { return ::kill(process, 0) != 0; }, 10s)) << command;
    }
}

TEST(Supervision, lets_each_process_hear_a_signal_once) {
    const RedisServer server;
    const std::string inner =
        "trap 'echo heard' TERM; echo ready; while [ -z \"$(redis-cli -u $KUNCI_REDIS_URL get go)\" ]; do :; "
        "done";
    Program program{server,
                    {"run", "k", "--", kunci::test::command_path, "run", "inner", "--", "sh", "-c", inner}};
    static_cast<void>(program.line("ready"));
    ::kill(program.pid(), SIGTERM);
    static_cast<void>(program.line("heard"));
    server.command({"SET", "go", "1"});
    EXPECT_EQ(program.exit_code(), 0);
    EXPECT_EQ(program.out(), "ready\nheard\n");
}

// hashicorp/consul#4439
TEST(Supervision, hears_signals_while_it_waits) {
    const RedisServer server;
    server.command({"SET", "lock:k", "somebody"});
    for (const int signal : {SIGTERM, SIGINT, SIGHUP}) {
        Program program{server, {"run", "k", "--wait-timeout", "1m", "--", "echo", "it runs"}};
        ASSERT_TRUE(poll_until([&] { return !server.cli({"PUBSUB", "CHANNELS"}).empty(); }, 60s));
        ::kill(program.pid(), signal);
        EXPECT_LT(kunci::test::time_of([&] { EXPECT_EQ(program.exit_code(), 128 + signal); }), 100ms + slack);
        EXPECT_EQ(program.out(), "");
        ASSERT_TRUE(poll_until(
            [&] { return server.cli({"INFO", "clients"}).find("connected_clients:1") != std::string::npos; },
            60s));
    }
    EXPECT_EQ(server.cli({"GET", "lock:k"}), "somebody");
}

// hashicorp/consul#9788
TEST(Supervision, ends_the_command_before_the_next_one_can_start) {
    RedisServer server;
    const Arguments options{"--ttl", "3s", "--wait-timeout", "1m"};
    Program first{
        server,
        script("trap 'echo \"asked $(date +%s%3N)\"; exit 0' TERM; echo ready; while :; do sleep 0.01; done",
               options)};
    static_cast<void>(first.line("ready"));
    server.pause();
    const long long paused = milliseconds_now();
    const long long asked = std::stoll(first.line("asked "));
    EXPECT_LE(std::chrono::milliseconds{asked - paused}, 3s + slack);
    EXPECT_EQ(first.exit_code(), 74);
    Program second{server, script("date +\"started %s%3N\"", options)};
    server.resume();
    EXPECT_GT(std::stoll(second.line("started ")), asked);
    EXPECT_EQ(second.exit_code(), 0);
}

TEST(Supervision, kills_a_command_that_does_not_want_to_end) {
    RedisServer server;
    Program program{
        server, script("trap '' TERM; while :; do date +\"%s%3N\" >&2; sleep 0.01; done", {"--ttl", "1s"})};
    const pid_t group = group_of(program);
    ASSERT_TRUE(poll_until([&] { return !program.err().empty(); }, 10s));  // its first sign of life
    server.pause();
    const long long paused = milliseconds_now();
    EXPECT_EQ(program.exit_code(), 74);
    EXPECT_TRUE(has_ended(group));
    // Its last sign of life is within the lease.
    long long last = 0;
    std::istringstream lines{program.err()};
    for (std::string line; std::getline(lines, line);) {
        if (!line.starts_with("kunci")) last = std::stoll(line);
    }
    EXPECT_GT(last, 0);
    EXPECT_LE(std::chrono::milliseconds{last - paused}, 1s + slack);
}

TEST(Supervision, keeps_the_lock_through_short_outages) {
    RedisServer server;
    Program program{server, script("sleep 5", {"--ttl", "4s"})};
    static_cast<void>(group_of(program));
    for (int i = 0; i < 3; ++i) {
        kunci::test::let_pass(1s);
        server.pause();
        kunci::test::let_pass(300ms);
        server.resume();
    }
    EXPECT_EQ(program.exit_code(), 0) << program.err();
}

// kvz/cronlock#11
TEST(Supervision, gives_the_code_of_the_command_though_the_server_has_gone) {
    RedisServer server;
    Program program{server, script("trap 'exit 3' USR1; echo ready; while :; do sleep 0.01; done",
                                   {"--operation-timeout", "300ms"})};
    static_cast<void>(program.line("ready"));
    server.pause();
    ::kill(-group_of(program), SIGUSR1);
    const auto took = kunci::test::time_of([&] { EXPECT_EQ(program.exit_code(), 3); });
    EXPECT_LT(took, 1200ms + slack);
    EXPECT_NE(program.err().find("could not be released"), std::string::npos) << program.err();
}

// hashicorp/consul#797, kvz/cronlock#11
TEST(Supervision, ends_the_command_if_kunci_is_killed) {
    const RedisServer server;
    const Arguments options{"--ttl", "2s", "--wait-timeout", "1m"};
    Program first{
        server, script("trap 'sleep 0.1; echo asked; exit 0' TERM; echo ready; while :; do sleep 0.01; done",
                       options)};
    const pid_t group = group_of(first);
    static_cast<void>(first.line("ready"));
    first.process().kill();
    static_cast<void>(first.line("asked"));
    Program second{server, script("if kill -0 -" + std::to_string(group) +
                                      " 2>&-; then echo \"both run\"; fi; echo \"it runs\"",
                                  options)};
    EXPECT_LT(kunci::test::time_of([&] { static_cast<void>(second.line("it runs")); }), 2s + slack);
    EXPECT_EQ(second.exit_code(), 0);
    EXPECT_EQ(second.out().find("both run"), std::string::npos);
    EXPECT_TRUE(has_ended(group));
}

TEST(Supervision, ends_the_command_if_the_watchdog_is_killed) {
    const RedisServer server;
    Program program{server, script("sleep 60 & echo \"watchdog $PPID\"; wait; sleep 60")};
    const pid_t group = group_of(program);
    ::kill(std::stoi(program.line("watchdog ")), SIGKILL);
    EXPECT_EQ(program.exit_code(), 128 + SIGKILL);
    EXPECT_TRUE(poll_until([&] { return has_ended(group); }, 10s));
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
}

// The command may run before the watchdog gets the processor back. That happens in about one round of fifteen.
TEST(Supervision, ends_the_command_if_the_watchdog_is_killed_as_the_command_starts) {
    const RedisServer server;
    for (int round = 0; round < 100; ++round) {
        Program program{server, script("sleep 60 & kill -KILL $PPID; wait")};
        ASSERT_EQ(program.exit_code(), 128 + SIGKILL) << program.err();
        ASSERT_TRUE(has_ended(group_of(program)));
    }
}

TEST(Supervision, ends_also_what_the_command_has_left_if_the_watchdog_is_killed) {
    const RedisServer server;
    Program program{server, script("sleep 60 & echo \"watchdog $PPID\"")};
    const pid_t group = group_of(program);
    const pid_t watchdog = std::stoi(program.line("watchdog "));
    const auto stat_of = [](pid_t process) {
        return kunci::test::content_of("/proc/" + std::to_string(process) + "/stat");
    };
    ASSERT_TRUE(poll_until([&] { return stat_of(group).empty(); }, 10s));
    // The watchdog reaps the command first, and reports its exit code before it sleeps again.
    ASSERT_TRUE(poll_until([&] { return stat_of(watchdog).find(") S ") != std::string::npos; }, 10s));
    ::kill(watchdog, SIGKILL);
    EXPECT_EQ(program.exit_code(), 0);
    EXPECT_TRUE(poll_until([&] { return has_ended(group); }, 10s));
}

/// The process that `kunci` has beside it.
pid_t watchdog_of(pid_t kunci) {
    poll_until([&] { return !kunci::test::children_of(kunci).empty(); }, 10s);
    return kunci::test::children_of(kunci).at(0);
}

TEST(Supervision, does_not_take_what_has_never_run_for_done) {
    const RedisServer server;
    server.command({"SET", "lock:k", "somebody"});
    Program program{server, {"run", "k", "--wait-timeout", "1m", "--", "true"}};
    ::kill(watchdog_of(program.pid()), SIGKILL);
    server.command({"DEL", "lock:k"});
    EXPECT_EQ(program.exit_code(), 69);
    EXPECT_NE(program.err().find("has not run"), std::string::npos) << program.err();
}

TEST(Supervision, tells_how_it_ended_through_a_storm_of_signals) {
    const RedisServer server;
    for (int i = 0; i < 40; ++i) {
        Program program{server, {"run", "k", "--", "/there/is/no/such/file"}};
        while (program.process().running()) {
            for (const int signal : {SIGWINCH, SIGURG, SIGCONT}) ::kill(program.pid(), signal);
        }
        ASSERT_EQ(program.exit_code(), 127);
    }
}

TEST(Supervision, works_without_standard_streams) {
    const RedisServer server;
    Program program{
        {"-c", "exec \"$0\" \"$@\" <&- >&- 2>&-", kunci::test::command_path, "run", "k", "--", "sh", "-c",
         "trap 'exit 7' TERM; redis-cli -u $KUNCI_REDIS_URL set ready 1; while :; do sleep 0.01; done"},
        {.url = server.url(), .program = "sh"}};
    ASSERT_TRUE(poll_until([&] { return server.cli({"EXISTS", "ready"}) == "1"; }, 60s));
    ::kill(program.pid(), SIGTERM);
    EXPECT_EQ(program.exit_code(), 7);
}

TEST(Supervision, does_not_stop_when_only_the_command_was_stopped) {
    const RedisServer server;
    Program program{server, script("sleep 4", {"--ttl", "3s"})};
    const pid_t group = group_of(program);
    for (const int signal : {SIGTSTP, SIGSTOP}) {
        ::kill(-group, signal);
        kunci::test::let_pass(100ms);
        ::kill(-group, SIGCONT);
    }
    EXPECT_EQ(program.exit_code(), 0) << program.err();
}

TEST(Supervision, keeps_the_lock_though_nobody_reads_what_it_says) {
    const RedisServer server;
    const kunci::test::TemporaryDirectory directory;
    // The reader of the error output comes late, and that is full. The message is that the command has left something.
    const std::string pipe =
        "exec 9<>$1; (yes | timeout 0.2 cat >&9); exec \"$0\" run k --ttl 4s -- sh -c 'sleep 6 & exit 3' "
        "2>&9";
    ASSERT_EQ(::mkfifo(directory.file("pipe").c_str(), 0600), 0);
    Program program{{"-c", pipe, kunci::test::command_path, directory.file("pipe")},
                    {.url = server.url(), .program = "sh"}};
    EXPECT_EQ(program.exit_code(), 3);
}

TEST(Supervision, ends_the_command_after_max_hold) {
    const RedisServer server;
    Program program{server, script("sleep 60", {"--max-hold", "500ms"})};  // the ttl is 30 s
    EXPECT_LT(kunci::test::time_of([&] { EXPECT_EQ(program.exit_code(), 74); }), 10s + slack);
    EXPECT_NE(program.err().find("--max-hold"), std::string::npos) << program.err();
}

TEST(Supervision, ends_the_command_in_time_while_kunci_stands_still) {
    const RedisServer server;
    Program first{server, script("trap '' TERM; while :; do sleep 0.01; done", {"--ttl", "1s"})};
    const pid_t group = group_of(first);
    first.process().pause();
    Program second{
        server, script("if kill -0 -" + std::to_string(group) + " 2>&-; then echo \"both run\"; fi; sleep 2",
                       {"--ttl", "5s", "--wait-timeout", "1m"})};
    static_cast<void>(group_of(second));
    EXPECT_TRUE(has_ended(group));
    EXPECT_EQ(second.exit_code(), 0) << second.err();  // 3 ttls have passed
    EXPECT_EQ(second.out().find("both run"), std::string::npos);
    first.process().resume();
    EXPECT_EQ(first.exit_code(), 74);
    EXPECT_NE(first.err().find("cannot be kept"), std::string::npos) << first.err();
}

// zoolutions/sidekiq-unique-jobs#379
TEST(Supervision, leaves_nothing_behind_when_many_are_killed) {
    const RedisServer server;
    Program survivor{server, {"run", "survivor", "--ttl", "2s", "--no-fencing", "--", "sleep", "60"}};
    std::vector<std::unique_ptr<Program>> killed;
    for (int i = 0; i < 50; ++i) {
        killed.push_back(std::make_unique<Program>(
            server, Arguments{"run", "k" + std::to_string(i), "--ttl", "2s", "--no-fencing", "--", "sh", "-c",
                              "echo \"group $$\"; sleep 60"}));
    }
    std::vector<pid_t> groups;
    for (const auto& program : killed) groups.push_back(group_of(*program));
    for (const auto& program : killed) program->process().kill();
    EXPECT_TRUE(poll_until([&] { return server.cli({"KEYS", "*"}) == "lock:survivor"; }, 2s + slack))
        << server.cli({"KEYS", "*"});
    EXPECT_TRUE(std::ranges::all_of(groups, has_ended));
    EXPECT_TRUE(survivor.process().running());
}

// Those that the process has not reaped.
std::size_t zombies_of(pid_t parent) {
    std::size_t count = 0;
    for (const auto& entry : std::filesystem::directory_iterator{"/proc"}) {
        const std::string stat = kunci::test::content_of(entry.path() / "stat");
        const auto name_end = stat.rfind(')');
        if (name_end != std::string::npos &&
            stat.substr(name_end + 2).starts_with("Z " + std::to_string(parent) + ' '))
            ++count;
    }
    return count;
}

// hashicorp/consul#1503
TEST(Supervision, reaps_the_orphans_of_the_command) {
    const RedisServer server;
    const std::string orphans = "for i in $(seq 50); do (sleep 0.01 &) ; done; echo \"watchdog $PPID\"; ";
    Program program{
        server,
        script(orphans + "until test -n \"$(redis-cli -u $KUNCI_REDIS_URL get go)\"; do sleep 0.01; done")};
    const pid_t watchdog = std::stoi(program.line("watchdog "));
    EXPECT_TRUE(poll_until([&] { return zombies_of(watchdog) == 0; }, 10s));
    server.command({"SET", "go", "1"});
    EXPECT_EQ(program.exit_code(), 0);
}

// hashicorp/consul#1503
TEST(Supervision, is_fit_for_the_first_process_of_a_container) {
    Program trial{{"--user", "--map-root-user", "--pid", "--fork", "--mount-proc", "true"},
                  {.program = "unshare"}};
    if (trial.exit_code() != 0) GTEST_SKIP() << "no namespaces here: " << trial.err();
    const RedisServer server;
    const std::string command =
        "for i in $(seq 50); do (sleep 0.01 &) ; done; while ps -e -o stat= | grep -q ^Z; do sleep 0.01; "
        "done; exit 5";
    Program program{{"--user", "--map-root-user", "--pid", "--fork", "--mount-proc",
                     kunci::test::command_path, "run", "k", "--", "sh", "-c", command},
                    {.url = server.url(), .program = "unshare"}};
    EXPECT_EQ(program.exit_code(), 5) << program.err();
}

/// `kunci run` where /proc tells less than usual. It gets namespaces of its own, so that mounts touch nobody else.
class SupervisionWithoutProc : public ::testing::Test {
  protected:
    void SetUp() override {
        Program trial{{"--user", "--map-root-user", "--mount", "mount", "-t", "tmpfs", "none", "/proc"},
                      {.program = "unshare"}};
        if (trial.exit_code() != 0) GTEST_SKIP() << "no namespaces here: " << trial.err();
    }

    /// The script runs when an empty folder covers `hidden`. In that, $PPID is the watchdog.
    [[nodiscard]] std::unique_ptr<Program> run(const std::string& hidden, const std::string& text,
                                               const Arguments& options = {}) const {
        Arguments arguments{"--user", "--map-root-user", "--mount", kunci::test::command_path};
        const Arguments own = script("mount -t tmpfs none " + hidden + " || exit; " + text, options);
        arguments.insert(arguments.end(), own.begin(), own.end());
        return std::make_unique<Program>(arguments,
                                         Program::Settings{.url = server.url(), .program = "unshare"});
    }

    static bool ends(pid_t process) {
        return poll_until([&] { return ::kill(process, 0) != 0; }, 10s);
    }

    const std::string all_of_proc = "/proc";
    const std::string lists_of_children = "/proc/$PPID/task";  // as in a kernel without CONFIG_PROC_CHILDREN
    const RedisServer server;
};

TEST_F(SupervisionWithoutProc, keeps_the_lock_for_what_the_command_has_left) {
    for (const std::string& hidden : {all_of_proc, lists_of_children}) {
        const auto program = run(hidden, "sleep 60 & echo \"process $!\"", {"--ttl", "1500ms"});
        const pid_t process = std::stoi(program->line("process "));
        ASSERT_TRUE(ends(group_of(*program)));
        const std::size_t refreshes = server.executed("pexpire");
        const auto has_refreshed = [&] { return server.executed("pexpire") > refreshes; };
        EXPECT_TRUE(poll_until([&] { return has_refreshed() || !program->process().running(); }, 10s));
        EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "1") << hidden;
        ::kill(process, SIGKILL);
        EXPECT_EQ(program->exit_code(), 0) << program->err();
        EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0") << hidden;
    }
}

TEST_F(SupervisionWithoutProc, ends_what_the_command_has_left_in_its_group) {
    const auto program = run(all_of_proc, "sleep 60 & echo \"process $!\"", {"--ttl", "1500ms"});
    const pid_t process = std::stoi(program->line("process "));
    ASSERT_TRUE(ends(group_of(*program)));
    server.command({"DEL", "lock:k"});
    EXPECT_EQ(program->exit_code(), 74);
    EXPECT_TRUE(ends(process));
}

TEST_F(SupervisionWithoutProc, says_what_it_cannot_end_and_waits_for_it) {
    const auto program =
        run(all_of_proc, "setsid sh -c 'echo \"process $$\"; exec sleep 60' & wait", {"--ttl", "1s"});
    const pid_t process = std::stoi(program->line("process "));
    server.command({"DEL", "lock:k"});
    EXPECT_TRUE(poll_until([&] { return program->err().find("without /proc") != std::string::npos; }, 10s));
    EXPECT_TRUE(program->process().running());
    ::kill(process, SIGKILL);
    EXPECT_EQ(program->exit_code(), 74);
}

TEST_F(SupervisionWithoutProc, finds_other_groups_without_the_lists_of_children) {
    const auto program = run(lists_of_children, with_pids(groups_of_their_own[0]), {"--ttl", "1s"});
    const pid_t process = std::stoi(program->line("process "));
    server.command({"DEL", "lock:k"});
    EXPECT_EQ(program->exit_code(), 74);
    EXPECT_TRUE(ends(process));
}

TEST_F(SupervisionWithoutProc, lets_a_daemon_go_without_the_lists_of_children) {
    const auto program = run(lists_of_children, "setsid -f sh -c 'echo \"process $$\"; exec sleep 60'");
    const pid_t daemon = std::stoi(program->line("process "));
    EXPECT_EQ(program->exit_code(20s), 0);
    EXPECT_EQ(::kill(daemon, SIGKILL), 0);
}

}  // namespace
