// `kunci run --restart`: leader election from a shell, and under systemd.
#include "fixtures.hpp"
#include "program.hpp"
#include "support/temporary_directory.hpp"

#include <gtest/gtest.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstddef>
#include <sstream>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

std::vector<std::string> lines_of(const std::string& text) {
    std::istringstream stream{text};
    std::vector<std::string> lines;
    for (std::string line; std::getline(stream, line);) lines.push_back(line);
    return lines;
}

/// A socket that plays systemd for sd_notify(3).
class NotifySocket {
  public:
    NotifySocket() {
        sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
        path().copy(address.sun_path, sizeof address.sun_path - 1);
        EXPECT_EQ(::bind(socket_, reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
    }
    NotifySocket(const NotifySocket&) = delete;
    NotifySocket& operator=(const NotifySocket&) = delete;
    ~NotifySocket() { ::close(socket_); }

    [[nodiscard]] std::string path() const { return directory_.file("notify"); }

    /// Waits for `text`, and returns all that has come since the last call.
    std::string until(const std::string& text) const {
        std::string heard;
        const auto has_come = [&] {
            std::array<char, 4096> message{};
            const ssize_t size = ::recv(socket_, message.data(), message.size(), MSG_DONTWAIT);
            if (size > 0) heard.append(message.data(), static_cast<std::size_t>(size));
            return contains(heard, text);
        };
        EXPECT_TRUE(poll_until(has_come, 60s)) << "no " << text << " in " << heard;
        return heard;
    }

  private:
    TemporaryDirectory directory_;
    const int socket_ = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
};

class Leader : public ::testing::Test {
  protected:
    /// The daemon prints its process and its fencing token, and then does `work`.
    [[nodiscard]] Program candidate(const std::string& label, const std::string& work = "exec sleep 600",
                                    const Arguments& environment = {}) const {
        return Program{{"run", "--restart", "boss", "--label", label, "--ttl", ttl, "--operation-timeout",
                        "10s", "--", "sh", "-c", "echo \"$$ $KUNCI_FENCING_TOKEN\"; " + work},
                       {.url = server.url(), .environment = environment}};
    }

    struct Term {
        pid_t daemon = 0;
        long long fencing_token = 0;
    };
    /// Waits until the daemon has been started for the `number`th time.
    static Term term(const Program& program, std::size_t number) {
        EXPECT_TRUE(poll_until([&] { return lines_of(program.out()).size() >= number; }, 60s))
            << program.err();
        Term term;
        std::istringstream{lines_of(program.out()).at(number - 1)} >> term.daemon >> term.fencing_token;
        return term;
    }

    static void await_words(const Program& program, const std::string& words) {
        EXPECT_TRUE(poll_until([&] { return contains(program.err(), words); }, 60s)) << program.err();
    }

    RedisServer server;
    std::string ttl = "1m";
};

TEST_F(Leader, hands_over_when_its_daemon_ends_and_waits_again) {
    Program first = candidate("first");
    const Term one = term(first, 1);
    Program second = candidate("second");
    await_words(second, "waiting");
    ::kill(one.daemon, SIGKILL);
    const Term two = term(second, 1);
    await_words(first, "waiting");
    ::kill(second.pid(), SIGTERM);
    EXPECT_EQ(second.exit_code(), 0);
    const Term three = term(first, 2);
    EXPECT_LT(one.fencing_token, two.fencing_token);
    EXPECT_LT(two.fencing_token, three.fencing_token);
    EXPECT_NE(::kill(two.daemon, 0), 0);

    const std::vector<std::string> lines = lines_of(first.err());
    ASSERT_EQ(lines.size(), 4U) << first.err();
    EXPECT_EQ(lines[0], "kunci: leading boss");
    EXPECT_EQ(lines[1], "kunci: no longer leading boss: the command has ended with 137; trying again in 1s");
    EXPECT_EQ(lines[2], "kunci: waiting: boss is held by second");
    EXPECT_EQ(lines[3], "kunci: leading boss");
}

TEST_F(Leader, ends_its_daemon_in_an_outage_and_leads_again_after_it) {
    ttl = "2s";
    Program program = candidate("only");
    const Term one = term(program, 1);
    server.kill();
    await_words(program, "still waiting for boss");
    EXPECT_NE(::kill(one.daemon, 0), 0);
    server.restart();
    EXPECT_GT(term(program, 2).fencing_token, one.fencing_token);
}

TEST_F(Leader, ends_the_workers_of_a_daemon_that_has_crashed) {
    ttl = "4s";
    Program program = candidate("only", "trap '' TERM; sleep 600 & exit 1");
    const Term one = term(program, 1);
    await_words(program, "no longer leading boss: the command has ended with 1");
    EXPECT_NE(::kill(-one.daemon, 0), 0);
}

TEST_F(Leader, starts_a_failing_daemon_less_and_less_often) {
    Program program = candidate("only", "exit 3");
    await_words(program, "ended with 3; trying again in 2s");
    ::kill(program.pid(), SIGTERM);
    EXPECT_EQ(program.exit_code(), 0);
    EXPECT_EQ(server.cli({"EXISTS", "lock:boss"}), "0");
}

TEST_F(Leader, passes_a_reload_to_the_daemon_and_ignores_it_while_waiting) {
    // In a session of its own it has no terminal, as under systemd.
    const auto service = [&] {
        return Program{
            {kunci::test::command_path, "run", "--restart", "boss", "--", "sh", "-c",
             "trap 'echo reloaded' HUP; trap 'exit 7' TERM; echo ready; while :; do sleep 0.01; done"},
            {.url = server.url(), .program = "setsid"}};
    };
    Program leader = service();
    static_cast<void>(leader.line("ready"));
    Program standby = service();
    await_words(standby, "waiting");
    for (const pid_t each : {standby.pid(), leader.pid()}) ::kill(each, SIGHUP);
    static_cast<void>(leader.line("reloaded"));
    ::kill(leader.pid(), SIGTERM);
    EXPECT_EQ(leader.exit_code(), 7);
    static_cast<void>(standby.line("ready"));
}

TEST_F(Leader, ends_on_what_no_restart_cures) {
    EXPECT_EQ(kunci_on(server, {"run", "--restart", "boss", "/no/such/file"}).exit_code, 127);
    EXPECT_EQ(
        kunci_on(server, {"run", "--restart", "boss", "sh", "-c", "kill -KILL $PPID; sleep 600"}).exit_code,
        137);
    server.command({"SET", "lock:boss", std::string(32, 'a'), "EX", "600"});
    EXPECT_EQ(kunci_on(server, {"run", "--restart", "--wait-timeout", "0", "boss", "true"}).exit_code, 75);
    server.command({"CONFIG", "SET", "requirepass", "secret"});
    EXPECT_EQ(kunci_on(server, {"run", "--restart", "boss", "true"}).exit_code, 69);
}

/// Sends one message to $NOTIFY_SOCKET, as a daemon does.
std::string notify(const std::string& message) {
    return "perl -MSocket -e '($to = $ENV{NOTIFY_SOCKET}) =~ s/^@/\\0/; socket(S, AF_UNIX, SOCK_DGRAM, 0); "
           "send(S, \"" +
           message + "\", 0, pack(\"Sa*\", AF_UNIX, $to)) or die'; ";
}

TEST_F(Leader, passes_on_what_the_daemon_tells_systemd_but_not_its_stop) {
    const NotifySocket systemd;
    Program program = candidate(
        "only", notify("STOPPING=1\\nMAINPID=7") + notify("READY=1\\nSTATUS=serving") + "exec sleep 600",
        {"NOTIFY_SOCKET=" + systemd.path()});
    EXPECT_EQ(systemd.until("serving"), "STATUS=leading boss\nREADY=1\nSTATUS=serving\n");
}

TEST_F(Leader, is_ready_and_feeds_the_watchdog_of_systemd_while_it_waits) {
    server.command({"SET", "lock:boss", std::string(32, 'a') + "/web-3", "EX", "600"});
    const NotifySocket systemd;
    const Program program{
        {"-c",
         R"sh(WATCHDOG_PID=$$ exec "$0" run --restart boss sh -c 'echo "for ($WATCHDOG_PID)"; sleep 600')sh",
         kunci::test::command_path},
        {.url = server.url(),
         .environment = {"NOTIFY_SOCKET=" + systemd.path(), "WATCHDOG_USEC=800000"},
         .program = "sh"}};
    EXPECT_TRUE(contains(systemd.until("READY=1"), "STATUS=waiting: boss is held by web-3\n"));
    for (int i = 0; i < 2; ++i) systemd.until("WATCHDOG=1");
    server.command({"DEL", "lock:boss"});
    EXPECT_EQ(program.line("for "), "()");  // so the daemon takes the watchdog for its own
}

TEST_F(Leader, is_ready_while_it_waits_for_the_server) {
    server.kill();
    const NotifySocket systemd;
    const Program program = candidate("only", "true", {"NOTIFY_SOCKET=" + systemd.path()});
    EXPECT_TRUE(contains(systemd.until("READY=1"), "STATUS=still waiting for boss"));
}

TEST_F(Leader, leaves_the_socket_of_systemd_to_a_command_without_restart) {
    const Program program{{"run", "job", "printenv", "NOTIFY_SOCKET"},
                          {.url = server.url(), .environment = {"NOTIFY_SOCKET=/as/it/was"}}};
    EXPECT_EQ(program.line("/as/it/"), "was");
}

}  // namespace
}  // namespace kunci::test
