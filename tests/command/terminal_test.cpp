// `kunci run` in an interactive shell, which has a terminal and jobs.

#include "program.hpp"

#include <gtest/gtest.h>
#include <poll.h>
#include <pty.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <stdexcept>
#include <string>
#include <string_view>

namespace {

using namespace std::chrono_literals;
using kunci::test::RedisServer;
using kunci::test::TemporaryDirectory;

constexpr std::string_view ctrl_z = "\x1A";

/// bash on a terminal of its own, which knows `run` for `kunci run k`. It echoes nothing of what is typed.
class Shell {
  public:
    explicit Shell(const RedisServer& server) {
        process_ = ::forkpty(&terminal_, nullptr, nullptr, nullptr);
        if (process_ == 0) {
            ::setenv("KUNCI_REDIS_URL", server.url().c_str(),
                     1);                      // NOLINT(concurrency-mt-unsafe): a forked child
            ::setenv("GO", go().c_str(), 1);  // NOLINT(concurrency-mt-unsafe)
            ::setenv("PS1", "next> ", 1);     // NOLINT(concurrency-mt-unsafe)
            ::execlp("bash", "bash", "--norc", "--noprofile", "--noediting", "-i", nullptr);
            ::_exit(127);
        }
        type("stty -echo; run() { " + kunci::test::command_path + " run k \"$@\"; }; echo rea\"\"dy\n");
        expect("ready");
    }
    Shell(const Shell&) = delete;
    Shell& operator=(const Shell&) = delete;
    ~Shell() {
        ::close(terminal_);  // hangs up, as the end of a login does
        ::kill(process_, SIGKILL);
        ::waitpid(process_, nullptr, 0);
    }

    /// A file that is not there yet; its name is $GO in the shell.
    [[nodiscard]] std::string go() const { return directory_.file("go"); }

    void type(std::string_view text) const {
        if (::write(terminal_, text.data(), text.size()) != static_cast<ssize_t>(text.size())) {
            throw std::runtime_error("the terminal takes nothing more");
        }
    }

    /// Ctrl-C: what is typed before the shell has heard of it is thrown away.
    void interrupt() {
        type("\x03");
        expect("next> ");
    }

    /// Waits until it shows the text, and forgets what it has shown until then.
    void expect(const std::string& text) {
        const auto deadline = std::chrono::steady_clock::now() + 60s;
        for (std::size_t at = 0; (at = shown_.find(text)) == std::string::npos;) {
            pollfd interest{terminal_, POLLIN, 0};
            char buffer[4096];
            const bool is_late = std::chrono::steady_clock::now() > deadline;
            if (is_late || (::poll(&interest, 1, 100) > 0 && !read_into(buffer))) {
                throw std::runtime_error("no \"" + text + "\" in: " + shown_);
            }
        }
        shown_.erase(0, shown_.find(text) + text.size());
    }

    [[nodiscard]] const std::string& shown() const { return shown_; }

  private:
    template <std::size_t N>
    bool read_into(char (&buffer)[N]) {
        const ssize_t got = ::read(terminal_, buffer, N);
        if (got > 0) shown_.append(buffer, static_cast<std::size_t>(got));
        return got > 0;
    }

    TemporaryDirectory directory_;
    int terminal_ = -1;
    pid_t process_ = -1;
    std::string shown_;
};

/// Runs until there is the file. It starts no process: one that is just being started may miss a signal.
std::string until(const std::string& file) {
    return "until [ -e " + file + " ]; do :; done";
}

TEST(Terminal, interrupts_the_command_and_the_script_around_it) {
    const RedisServer server;
    Shell shell{server};
    const std::string command = "run -- sh -c \"echo started; " + until("/no/such/file") + "\"";
    for (const std::string& line : {command, "export -f run; bash -c '" + command + "; echo went on'"}) {
        shell.type(line + '\n');
        shell.expect("started");
        shell.interrupt();
        shell.type("echo code $?\n");
        shell.expect("code 130");
        EXPECT_EQ(shell.shown().find("went on"), std::string::npos);
        EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
    }
}

TEST(Terminal, remembers_an_interrupt_that_is_followed_by_other_signals) {
    const RedisServer server;
    Shell shell{server};
    // Not all streams are the terminal's, so that the command stays in the background, and the interrupt comes to us.
    shell.type("export -f run; bash -c 'run -- sh -c \"trap \\\"echo heard; " + until("$GO") +
               "; trap - INT; kill -INT \\$\\$\\\" INT; echo started; " + until("/no/such/file") +
               "\" 2>/dev/null; echo went on'\n");
    shell.expect("started");
    shell.type("\x03");
    shell.expect("heard");
    const std::string value = server.cli({"GET", "lock:k"});
    ::kill(std::stoi(value.substr(value.rfind(':') + 1)), SIGWINCH);
    EXPECT_EQ(std::system(("touch " + shell.go()).c_str()), 0);
    shell.expect("next> ");
    EXPECT_EQ(shell.shown().find("went on"), std::string::npos);
}

TEST(Terminal, belongs_to_the_command_from_the_beginning) {
    const RedisServer server;
    Shell shell{server};
    shell.type(
        "run -- sh -c 'set -- $(ps -o pgid=,tpgid= -p $$); [ $1 = $2 ] && echo \"in front\"'; echo code "
        "$?\n");
    shell.expect("in front");
    shell.expect("code 0");
}

TEST(Terminal, comes_back_if_there_is_no_such_command) {
    const RedisServer server;
    Shell shell{server};
    shell.type(
        "export -f run; bash -c 'run -- /there/is/no/such/file; read answer; echo \"answer $answer\"'\n");
    shell.expect("cannot run");
    shell.type("yes\n");
    shell.expect("answer yes");
}

TEST(Terminal, interrupts_the_wait) {
    const RedisServer server;
    server.command({"SET", "lock:k", "somebody"});
    Shell shell{server};
    shell.type("run --wait-timeout 1m -- echo it runs\n");
    shell.expect("waiting");
    shell.interrupt();
    shell.type("echo code $?\n");
    shell.expect("code 130");
}

TEST(Terminal, interrupts_a_leader_for_good) {
    const RedisServer server;
    Shell shell{server};
    shell.type("run --restart -- sh -c 'trap \"exit 0\" INT; echo star\"\"ted; " + until("$GO") + "'\n");
    shell.expect("started");
    shell.interrupt();
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
}

TEST(Terminal, stops_and_continues) {
    const RedisServer server;
    Shell shell{server};
    for (const std::string continuing : {"fg", "bg; wait"}) {
        const TemporaryDirectory directory;
        const std::string go = directory.file("go");
        shell.type("run -- sh -c 'echo started; " + until(go) + "; echo done'\n");
        shell.expect("started");
        shell.type(ctrl_z);
        shell.expect("Stopped");
        shell.type("echo lock $(redis-cli -u $KUNCI_REDIS_URL exists lock:k); touch " + go + '\n');
        shell.expect("lock 1");
        shell.type(continuing + "; echo code $?\n");
        shell.expect("done");
        shell.expect("code 0");
    }
}

TEST(Terminal, ends_a_command_that_stands_still_for_longer_than_its_lease) {
    const RedisServer server;
    Shell shell{server};
    shell.type("run --ttl 1s -- sh -c 'echo started; " + until("/no/such/file") + "'\n");
    shell.expect("started");
    shell.type(ctrl_z);
    shell.expect("Stopped");
    ASSERT_TRUE(kunci::test::poll_until([&] { return server.cli({"EXISTS", "lock:k"}) == "0"; }, 60s));
    shell.type("run -- echo the next one; fg; echo code $?\n");
    shell.expect("the next one");
    shell.expect("code 74");
}

TEST(Terminal, is_lent_to_a_command_that_reads_from_it) {
    const RedisServer server;
    Shell shell{server};
    const TemporaryDirectory directory;
    const std::string go = directory.file("go");
    shell.type("run -- sh -c 'echo ask; read answer; echo \"answer $answer\"; " + until(go) + "; echo on; " +
               until("/no/such/file") + "'\n");
    shell.expect("ask");
    shell.type("yes\n");
    shell.expect("answer yes");
    shell.type(ctrl_z);  // goes to the command alone now
    shell.expect("Stopped");
    shell.type("touch " + go + "; fg\n");
    shell.expect("on\r\n");
    shell.interrupt();
    shell.type("echo code $?\n");
    shell.expect("code 130");

    // One in the background has to wait for it.
    shell.type("run -- sh -c 'read answer; echo \"answer $answer\"' &\n");
    shell.type("until [ \"$(jobs -s)\" ]; do :; done; echo it waits; fg; echo code $?\n");
    shell.expect("it waits");
    shell.type("no\n");
    shell.expect("answer no");
    shell.expect("code 0");

    // It may also set it.
    shell.type("run -- stty -icanon; stty -a | grep -o '.icanon'; stty icanon\n");
    shell.expect("-icanon");
}

// After `fg`, the news of such a stop can reach kunci when it has already lent the terminal.
TEST(Terminal, continues_a_command_that_has_stopped_for_it_and_has_it_by_now) {
    const RedisServer server;
    Shell shell{server};
    shell.type("run -- sh -c 'kill -TTIN $$; kill -TTOU $$; exit 7'; echo code $?\n");
    shell.expect("code 7");
}

}  // namespace
