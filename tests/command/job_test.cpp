// Which processes belong to the job of `kunci run`, and how often they hear a signal.
#include "../../examples/kunci/run/signal_filter.hpp"
#include "fixtures.hpp"
#include "program.hpp"
#include "support/locks_on_redis.hpp"
#include "support/temporary_directory.hpp"

#include <gtest/gtest.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/types.h>

#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// `top` comes first, as the main process of a unit does.
std::vector<pid_t> with_descendants(pid_t top) {
    std::vector<pid_t> all{top};
    for (std::size_t at = 0; at < all.size(); ++at) {
        for (const pid_t child : children_of(all[at])) all.push_back(child);
    }
    return all;
}

std::string stat_of(pid_t process) {
    return content_of("/proc/" + std::to_string(process) + "/stat");
}

/// A job that prints a line for each signal that it hears.
class SignalledJob : public ::testing::Test {
  protected:
    /// In `script`, "$0" is the code that listens.
    void start(const std::string& script = R"(eval "$0")") {
        // It starts no process while it waits, so none is missed.
        const std::string listener =
            "trap 'echo term' TERM; trap 'echo hup' HUP; trap 'echo end; exit 0' USR2; echo ready; "
            "while :; do read -t 0.05 <> " +
            directory.file("pipe") + "; done";
        ASSERT_EQ(::mkfifo(directory.file("pipe").c_str(), 0600), 0);
        program.emplace(server, Arguments{"run", "k", "--", "bash", "-c", script, listener});
        static_cast<void>(program->line("ready"));
    }

    [[nodiscard]] pid_t watchdog() const { return children_of(program->pid()).at(0); }

    /// Waits until a witness lives, and returns it.
    pid_t witness() const {
        pid_t found = 0;
        const auto lives = [&] {
            for (const pid_t child : children_of(watchdog())) {
                if (contains(stat_of(child), "(cat) S")) found = child;
            }
            return found != 0;
        };
        EXPECT_TRUE(poll_until(lives, 10s)) << "no witness";
        return found;
    }

    /// The watchdog stands still until the job has printed `answer`. So a second signal cannot merge with the
    /// first, and a busy machine cannot delay the witness.
    void signal_all(const std::vector<int>& signals, const std::string& answer) {
        const pid_t dying = witness();
        const std::vector<pid_t> all = with_descendants(program->pid());
        ::kill(watchdog(), SIGSTOP);
        ASSERT_TRUE(poll_until([&] { return contains(stat_of(watchdog()), ") T"); }, 10s));
        for (const pid_t process : all) {
            for (const int signal : signals) ::kill(process, signal);
        }
        const auto all_have_heard = [&] {
            const std::string status = content_of("/proc/" + std::to_string(program->pid()) + "/status");
            return contains(status, "ShdPnd:\t0000000000000000") && contains(stat_of(dying), ") Z") &&
                   contains(program->out(), answer);
        };
        EXPECT_TRUE(poll_until(all_have_heard, 10s)) << program->out();
        ::kill(watchdog(), SIGCONT);
    }

    /// Returns what the job has printed. The last signal takes as long as any before it, so none is on its
    /// way.
    std::string finish(int exit_code = 0) {
        witness();
        ::kill(program->pid(), SIGUSR2);
        EXPECT_EQ(program->exit_code(), exit_code) << program->err();
        return program->out();
    }

    const RedisServer server;
    const TemporaryDirectory directory;
    std::optional<Program> program;
};

TEST_F(SignalledJob, hears_once_what_systemd_sends_to_the_whole_unit) {
    start();
    signal_all({SIGTERM}, "term");
    EXPECT_EQ(finish(), "ready\nterm\nend\n");
}

TEST_F(SignalledJob, hears_that_once_in_the_background_too) {
    start(R"(eval "$0" &)");
    witness();
    const auto command_has_ended = [&] {
        return with_descendants(watchdog()).size() == 3 && children_of(watchdog()).size() == 2;
    };
    ASSERT_TRUE(poll_until(command_has_ended, 10s));
    signal_all({SIGTERM}, "term");
    EXPECT_EQ(finish(), "ready\nterm\nend\n");
}

TEST_F(SignalledJob, hears_each_of_several_signals_to_the_whole_unit_once) {
    start();
    signal_all({SIGHUP}, "hup");
    signal_all({SIGTERM}, "term");
    EXPECT_EQ(finish(), "ready\nhup\nterm\nend\n");
}

TEST_F(SignalledJob, hears_once_the_hangup_that_systemd_may_send_behind_sigterm) {
    start();
    signal_all({SIGTERM, SIGHUP}, "hup");
    const std::string heard = finish();
    EXPECT_TRUE(heard == "ready\nhup\nterm\nend\n" || heard == "ready\nterm\nhup\nend\n") << heard;
}

// su(1) puts the work into a session of its own, and dies before it.
TEST_F(SignalledJob, keeps_the_lock_for_work_whose_parent_systemd_has_ended) {
    start(R"(exec setsid --fork --wait bash -c "$0")");
    signal_all({SIGTERM}, "term");
    witness();
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "1");
    EXPECT_EQ(finish(128 + SIGTERM), "ready\nterm\nend\n");
}

// `kill $(pidof kunci)` and `pkill -f kunci` do that.
TEST_F(SignalledJob, hears_after_a_moment_what_went_only_to_the_processes_of_kunci) {
    start();
    witness();
    const auto took = time_of([&] {
        for (const pid_t process : {watchdog(), program->pid()}) ::kill(process, SIGTERM);
        static_cast<void>(program->line("term"));
    });
    EXPECT_GE(took, std::chrono::nanoseconds{250ms});  // systemd has so long to reach the others
    EXPECT_EQ(finish(), "ready\nterm\nend\n");
}

TEST_F(SignalledJob, leaves_no_process_behind) {
    start();
    witness();
    const std::vector<pid_t> all = with_descendants(program->pid());
    EXPECT_EQ(finish(), "ready\nend\n");
    for (const pid_t process : all) EXPECT_NE(::kill(process, 0), 0);
}

TEST_F(SignalledJob, lets_a_daemon_go_after_a_reload) {
    start(R"(setsid sh -c 'echo "daemon $$"; exec sleep 600' & eval "$0")");
    const pid_t daemon = std::stoi(program->line("daemon "));
    ::kill(program->pid(), SIGHUP);
    static_cast<void>(program->line("hup"));
    finish();
    EXPECT_TRUE(contains(stat_of(daemon), ") S") || contains(stat_of(daemon), ") R")) << stat_of(daemon);
    ::kill(daemon, SIGKILL);
}

TEST(SignalFilter, passes_on_each_of_two_signals_that_come_close_together) {
    command::SignalFilter filter;
    filter.witness().start();
    const TimePoint start = SteadyClock::now();
    filter.add(SIGTERM, start);
    filter.add(SIGTERM, start + 100ms);
    for (const auto at : {250ms, 350ms}) {
        EXPECT_FALSE(filter.next(start + at - 1ms));
        EXPECT_TRUE(filter.next(start + at));
    }
}

const std::string daemon_that_tells = "sh -c 'echo \"daemon $$\"; exec sleep 600'";

TEST(Job, lets_a_daemon_go_whichever_part_starts_it) {
    const RedisServer server;
    const std::string detach = "setsid -f " + daemon_that_tells;
    // The last one has its session for over a second before it loses its parent.
    for (const std::string& command :
         {detach, '(' + detach + ") &", "(setsid " + daemon_that_tells + " & sleep 1.2) &"}) {
        Program program{server, {"run", "k", "--", "sh", "-c", command}};
        const pid_t process = std::stoi(program.line("daemon "));
        EXPECT_EQ(program.process().wait_for_exit(20s), 0) << command;
        EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0") << command;
        EXPECT_EQ(::kill(process, SIGKILL), 0) << command;
    }
}

TEST(Job, keeps_the_lock_for_another_session_while_its_parent_lives) {
    const RedisServer server;
    Program program{server,
                    {"run", "k", "--ttl", "1500ms", "--", "sh", "-c",
                     "setsid --fork --wait " + daemon_that_tells + " &"}};
    const pid_t process = std::stoi(program.line("daemon "));
    const std::size_t refreshes = server.executed("pexpire");
    EXPECT_TRUE(poll_until([&] { return server.executed("pexpire") > refreshes; }, 10s));
    EXPECT_TRUE(program.process().running());
    ::kill(process, SIGKILL);
    EXPECT_EQ(program.exit_code(), 0);
}

TEST(Job, passes_a_signal_on_to_a_session_whose_parent_it_has_ended) {
    const RedisServer server;
    for (const int signal : {SIGTERM, SIGHUP}) {
        Program program{server,
                        {"run", "k", "--", "sh", "-c", "exec setsid --fork --wait " + daemon_that_tells}};
        const pid_t process = std::stoi(program.line("daemon "));
        ::kill(program.pid(), signal);
        EXPECT_EQ(program.exit_code(), 128 + signal);
        EXPECT_NE(::kill(process, SIGKILL), 0);
    }
}

}  // namespace
}  // namespace kunci::test
