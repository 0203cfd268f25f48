// Which processes belong to the job of `kunci run`, and how often they hear a signal.
#include "fixtures.hpp"
#include "program.hpp"
#include "support/temporary_directory.hpp"

#include <gtest/gtest.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/types.h>

#include <chrono>
#include <cstddef>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

std::vector<pid_t> children_of(pid_t parent) {
    const std::string id = std::to_string(parent);
    std::istringstream list{content_of("/proc/" + id + "/task/" + id + "/children")};
    std::vector<pid_t> children;
    for (pid_t child = 0; list >> child;) children.push_back(child);
    return children;
}

/// `top` comes first, as the main process of a unit does.
std::vector<pid_t> with_descendants(pid_t top) {
    std::vector<pid_t> all{top};
    for (std::size_t at = 0; at < all.size(); ++at) {
        for (const pid_t child : children_of(all[at])) all.push_back(child);
    }
    return all;
}

/// A job that prints a line for each signal that it hears.
class SignalledJob : public ::testing::Test {
  protected:
    /// `ending` follows the subshell that listens: "&" leaves it behind.
    void start(const std::string& ending = "") {
        // It starts no process while it waits, so none is missed.
        const std::string listener =
            "trap 'echo term' TERM; trap 'echo hup' HUP; trap 'echo end; exit 0' USR2; echo ready; "
            "while :; do read -t 0.05 <> " +
            directory.file("pipe") + "; done";
        ASSERT_EQ(::mkfifo(directory.file("pipe").c_str(), 0600), 0);
        program.emplace(server, Arguments{"run", "k", "--", "bash", "-c",
                                          ending.empty() ? listener : '(' + listener + ") " + ending});
        static_cast<void>(program->line("ready"));
    }

    void signal_all(int signal) {
        for (const pid_t process : with_descendants(program->pid())) ::kill(process, signal);
    }

    /// Returns what the job has printed. The last signal takes as long as any before it, so none is on its way.
    std::string finish() {
        const pid_t watchdog = children_of(program->pid()).at(0);
        EXPECT_TRUE(poll_until([&] { return children_of(watchdog).size() >= 2; }, 10s)) << "no new witness";
        ::kill(program->pid(), SIGUSR2);
        EXPECT_EQ(program->exit_code(), 0) << program->err();
        return program->out();
    }

    const RedisServer server;
    const TemporaryDirectory directory;
    std::optional<Program> program;
};

TEST_F(SignalledJob, hears_once_what_systemd_sends_to_the_whole_unit) {
    start();
    signal_all(SIGTERM);
    signal_all(SIGCONT);
    EXPECT_EQ(finish(), "ready\nterm\nend\n");
}

TEST_F(SignalledJob, hears_that_once_in_the_background_too) {
    start("&");
    const pid_t watchdog = children_of(program->pid()).at(0);
    const auto command_has_ended = [&] {
        return with_descendants(watchdog).size() == 3 && children_of(watchdog).size() == 2;
    };
    ASSERT_TRUE(poll_until(command_has_ended, 10s));
    signal_all(SIGTERM);
    EXPECT_EQ(finish(), "ready\nterm\nend\n");
}

TEST_F(SignalledJob, hears_each_of_several_signals_to_the_whole_unit_once) {
    start();
    const pid_t watchdog = children_of(program->pid()).at(0);
    const std::vector<pid_t> at_first = children_of(watchdog);
    signal_all(SIGHUP);
    // The new witness is ready once it has become cat.
    const auto has_new_witness = [&] {
        const std::vector<pid_t> now = children_of(watchdog);
        return now.size() == 2 && now != at_first &&
               content_of("/proc/" + std::to_string(now[1]) + "/comm") == "cat\n";
    };
    ASSERT_TRUE(poll_until(has_new_witness, 10s));
    signal_all(SIGTERM);
    EXPECT_EQ(finish(), "ready\nhup\nterm\nend\n");
}

// `kill $(pidof kunci)` and `pkill -f kunci` do that.
TEST_F(SignalledJob, hears_what_went_only_to_the_processes_of_kunci) {
    start();
    ::kill(children_of(program->pid()).at(0), SIGTERM);
    ::kill(program->pid(), SIGTERM);
    static_cast<void>(program->line("term"));
    EXPECT_EQ(finish(), "ready\nterm\nend\n");
}

TEST_F(SignalledJob, leaves_no_process_behind) {
    start();
    const std::vector<pid_t> all = with_descendants(program->pid());
    EXPECT_EQ(finish(), "ready\nend\n");
    for (const pid_t process : all) EXPECT_NE(::kill(process, 0), 0);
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
    Program program{server, {"run", "k", "--", "sh", "-c", "exec setsid --fork --wait " + daemon_that_tells}};
    const pid_t process = std::stoi(program.line("daemon "));
    ::kill(program.pid(), SIGTERM);
    EXPECT_EQ(program.exit_code(), 128 + SIGTERM);
    EXPECT_NE(::kill(process, SIGKILL), 0);
}

}  // namespace
}  // namespace kunci::test
