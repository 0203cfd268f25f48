// What a connection does when its packets vanish. A filter on the server's socket drops them, which needs no privilege.
// tests/stress/network has the same faults between hosts, with locks.
#include <kunci/engine/redis/connect/connector.hpp>
#include <kunci/hiredis.hpp>

#include "support/kernel_sockets.hpp"
#include "support/other_kernels.hpp"
#include "support/outcomes.hpp"
#include "support/own_descriptors.hpp"
#include "support/process_facts.hpp"
#include "support/scripted_server.hpp"

#include <gtest/gtest.h>
#include <netdb.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <future>
#include <memory>
#include <optional>
#include <set>
#include <string>

namespace kunci::test::lost_packets {
namespace {

using namespace std::chrono_literals;
using kunci::detail::redis::Addresses;
using kunci::detail::redis::get_addresses;

/// A socket of the server's side. Its calls wait for `patience` at most.
class End {
  public:
    explicit End(int fd) : fd_{fd} {
        const timeval longest{patience.count(), 0};
        ::setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &longest, sizeof longest);
    }
    End(const End&) = delete;
    End& operator=(const End&) = delete;
    ~End() { ::close(fd_); }

    [[nodiscard]] int fd() const { return fd_; }
    [[nodiscard]] End accept() const { return End{::accept4(fd_, nullptr, nullptr, SOCK_CLOEXEC)}; }

    void answer(const std::string& command, const std::string& reply) const {
        EXPECT_TRUE(contains(ScriptedServer::read(fd_, command), command));
        ScriptedServer::write(fd_, reply);
    }

    void drop_packets() const { EXPECT_TRUE(drop_packets_at(fd_)); }
    void heal() const {
        const int unused = 0;
        EXPECT_EQ(::setsockopt(fd_, SOL_SOCKET, SO_DETACH_FILTER, &unused, sizeof unused), 0);
    }

  private:
    int fd_;
};

class LostPackets : public ::testing::Test {
  protected:
    [[nodiscard]] std::string url(const std::string& database = "0") const {
        return "redis://127.0.0.1:" + std::to_string(port_) + "/" + database;
    }

    [[nodiscard]] std::set<std::string> senders() const { return senders_to(port_); }

    /// Connects so slowly that the session is kept after a short call has timed out. `connection` selects a database.
    void log_in_slowly(HiredisConnection& connection, std::optional<End>& server) const {
        auto ping = start(connection, "PING");
        server.emplace(::accept4(listener_.fd(), nullptr, nullptr, SOCK_CLOEXEC));
        let_pass(400ms);
        server->answer("SELECT", "+OK\r\n");
        server->answer("PING", "+PONG\r\n");
        ASSERT_EQ(text(ping.get()), "PONG");
    }

    /// Whether the client's socket would be reset if its process ended now.
    [[nodiscard]] bool would_be_reset() const {
        const int fd = sockets_to(port_).at(0);
        linger option{};
        socklen_t size = sizeof option;
        return ::getsockopt(fd, SOL_SOCKET, SO_LINGER, &option, &size) == 0 && option.l_onoff != 0;
    }

    [[nodiscard]] static std::future<Outcome> start(HiredisConnection& connection, const std::string& name,
                                                    Duration time = patience) {
        return std::async(std::launch::async, [&connection, name, time] {
            return connection.execute(Command{name}, within(time));
        });
    }

    const End listener_{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    const int port_ = listen_on_loopback(listener_.fd());
};

// ---- commands that were given up ----------------------------------------------------------------------------

TEST_F(LostPackets, of_a_command_are_not_sent_again_once_the_connection_is_destroyed) {
    // The kernel has not begun to retransmit after the shorter time.
    for (const auto time : {50ms, 500ms}) {
        auto connection = std::make_unique<HiredisConnection>(url());
        auto ping = start(*connection, "PING");
        const End server = listener_.accept();
        server.answer("PING", "+PONG\r\n");
        ASSERT_EQ(text(ping.get()), "PONG");
        server.drop_packets();
        const Outcome outcome = connection->execute(Command{"LATE"}, within(time), Command{"RECALL"});
        EXPECT_TRUE(is_maybe_executed(outcome)) << repeat_if_stalled(time) << text(outcome);
        connection.reset();
        EXPECT_TRUE(senders().empty());
    }
}

TEST_F(LostPackets, of_a_command_are_not_sent_again_once_the_process_is_killed) {
    const pid_t child = ::fork();
    if (child == 0) {
        HiredisConnection connection{url()};
        while (run(connection, {"PING"}).has_reply()) {
        }
        ::_exit(1);
    }
    const End server = listener_.accept();
    ScriptedServer::read(server.fd(), "PING");
    server.drop_packets();
    ScriptedServer::write(server.fd(), "+PONG\r\n");
    EXPECT_TRUE(poll_until([&] { return !senders().empty(); }, patience));
    ::kill(child, SIGKILL);
    static_cast<void>(end_of(child));
    EXPECT_TRUE(senders().empty());
}

TEST_F(LostPackets, of_a_command_are_not_sent_again_for_the_sake_of_a_more_patient_call) {
    HiredisConnection connection{url()};
    auto patient = start(connection, "BLPOP", 50s);
    const End server = listener_.accept();
    ScriptedServer::read(server.fd(), "BLPOP");
    server.drop_packets();
    EXPECT_TRUE(is_maybe_executed(connection.execute(Command{"LATE"}, within(1s))));
    EXPECT_EQ(patient.wait_for(patience), std::future_status::ready);
    EXPECT_TRUE(senders().empty());
    EXPECT_TRUE(is_maybe_executed(patient.get()));
}

TEST_F(LostPackets, of_a_recall_are_sent_again_if_the_server_has_its_command) {
    auto connection = std::make_unique<HiredisConnection>(url());
    auto late = std::async(std::launch::async, [&] {
        return connection->execute(Command{"LATE"}, within(1s), Command{"RECALL"});
    });
    const End server = listener_.accept();
    ScriptedServer::read(server.fd(), "LATE");
    server.drop_packets();
    EXPECT_TRUE(is_maybe_executed(late.get()));
    connection.reset();
    let_pass(1s);  // for several retransmissions
    server.heal();
    EXPECT_TRUE(contains(ScriptedServer::read(server.fd()), "RECALL")) << repeat_if_stalled(500ms);
}

TEST_F(LostPackets, of_a_command_are_not_sent_again_where_the_kernel_does_not_tell_of_them) {
    for (const Kernel kernel : {Kernel::gvisor, Kernel::wsl1}) {
        const AsOnKernel as_on{kernel};
        auto connection = std::make_unique<HiredisConnection>(url());
        auto ping = start(*connection, "PING");
        const End server = listener_.accept();
        server.answer("PING", "+PONG\r\n");
        ASSERT_EQ(text(ping.get()), "PONG");
        server.drop_packets();
        const Outcome outcome = connection->execute(Command{"LATE"}, within(50ms), Command{"RECALL"});
        ASSERT_TRUE(is_maybe_executed(outcome)) << repeat_if_stalled(25ms) << text(outcome);
        connection.reset();
        EXPECT_TRUE(senders().empty());
    }
}

TEST_F(LostPackets, of_a_release_are_sent_again_if_all_before_it_is_answered) {
    for (const Kernel kernel : {Kernel::native, Kernel::gvisor}) {
        const AsOnKernel as_on{kernel};
        auto connection = std::make_unique<HiredisConnection>(url());
        auto ping = start(*connection, "PING");
        const End server = listener_.accept();
        server.answer("PING", "+PONG\r\n");
        ASSERT_EQ(text(ping.get()), "PONG");
        server.drop_packets();
        const Outcome outcome = connection->execute(Command{"RELEASE"}.make_urgent(), within(50ms));
        ASSERT_TRUE(is_maybe_executed(outcome)) << repeat_if_stalled(25ms) << text(outcome);
        connection.reset();
        server.heal();
        EXPECT_TRUE(contains(ScriptedServer::read(server.fd()), "RELEASE"));
    }
}

// The end of a session takes its commands out of the pipeline, as if they had been answered.
TEST_F(LostPackets, of_a_command_are_not_sent_again_once_its_session_is_broken) {
    auto connection = std::make_unique<HiredisConnection>(url());
    auto ping = start(*connection, "PING");
    const End server = listener_.accept();
    server.answer("PING", "+PONG\r\n");
    ASSERT_EQ(text(ping.get()), "PONG");
    server.drop_packets();
    auto late = start(*connection, "LATE");
    EXPECT_TRUE(poll_until([&] { return !senders().empty(); }, patience));
    ScriptedServer::write(server.fd(), "?\r\n");
    EXPECT_TRUE(is_maybe_executed(late.get()));
    connection.reset();
    EXPECT_TRUE(senders().empty());
}

TEST_F(LostPackets, end_a_session_whose_login_was_slow_as_soon_as_any_other) {
    HiredisConnection connection{url("1")};
    auto ping = start(connection, "PING");
    const End first = listener_.accept();
    let_pass(1s);
    first.answer("SELECT", "+OK\r\n");
    first.answer("PING", "+PONG\r\n");
    ASSERT_EQ(text(ping.get()), "PONG");
    first.drop_packets();
    EXPECT_TRUE(is_maybe_executed(connection.execute(Command{"LATE"}, within(700ms))));

    ping = start(connection, "PING");
    const End second = listener_.accept();
    second.answer("SELECT", "+OK\r\n");
    second.answer("PING", "+PONG\r\n");
    EXPECT_EQ(text(ping.get()), "PONG");
}

// ---- the reset, at a server that has stalled --------------------------------------------------------------

using ResetAtClose = LostPackets;

TEST_F(ResetAtClose, is_lifted_for_a_recall_and_returns_with_the_next_acquire) {
    HiredisConnection connection{url("1")};
    std::optional<End> server;
    log_in_slowly(connection, server);
    EXPECT_TRUE(would_be_reset());
    static_cast<void>(connection.execute(Command{"LATE"}, within(250ms), Command{"RECALL"}));
    ASSERT_FALSE(would_be_reset()) << repeat_if_stalled(100ms);

    [[maybe_unused]] auto leave = start(connection, "LEAVE");
    ScriptedServer::read(server->fd(), "LEAVE");
    EXPECT_FALSE(would_be_reset());

    auto acquire = std::async(std::launch::async, [&] {
        const auto grants = [](const Reply&) { return true; };
        return connection.execute(Command{"ACQUIRE"}.set_grant_test(grants), within(patience));
    });
    ScriptedServer::read(server->fd(), "ACQUIRE");
    EXPECT_TRUE(would_be_reset());
    ScriptedServer::write(server->fd(), "+1\r\n+2\r\n+3\r\n+4\r\n");
    EXPECT_EQ(text(acquire.get()), "4");
}

// As on a Redlock, whose other servers have granted the lock.
TEST_F(ResetAtClose, is_lifted_for_a_release_behind_an_awaited_acquire) {
    HiredisConnection connection{url()};
    [[maybe_unused]] auto acquire = start(connection, "ACQUIRE");
    const End server = listener_.accept();
    ScriptedServer::read(server.fd(), "ACQUIRE");
    EXPECT_TRUE(poll_until([&] { return senders().empty(); }, patience));
    let_pass(20ms);  // the server has stalled
    auto release = std::async(std::launch::async, [&] {
        return connection.execute(Command{"RELEASE"}.make_urgent(), within(patience));
    });
    ScriptedServer::read(server.fd(), "RELEASE");
    EXPECT_FALSE(would_be_reset());
    ScriptedServer::write(server.fd(), "+1\r\n+2\r\n");
    EXPECT_EQ(text(release.get()), "2");
}

// ---- connecting ---------------------------------------------------------------------------------------------

TEST_F(LostPackets, of_a_connect_are_repeated_on_new_sockets_while_the_first_stays_open) {
    listener_.drop_packets();
    HiredisConnection connection{url()};
    auto ping = start(connection, "PING", 3 * patience);
    std::set<std::string> seen;
    std::string first;
    const auto has_seen_five = [&] {
        const std::set<std::string> open = senders();
        EXPECT_LE(open.size(), 4U);  // three, but the table is not read in one step
        if (seen.empty() && open.size() == 1) first = *open.begin();
        seen.insert(open.begin(), open.end());
        return seen.size() >= 5;
    };
    EXPECT_TRUE(poll_until(has_seen_five, patience));
    ASSERT_FALSE(first.empty()) << repeat_if_stalled(25ms) << "the first socket was never seen alone";
    EXPECT_TRUE(poll_until([&] { return senders().contains(first); }, patience));
    listener_.heal();
    // Two sockets may connect in one instant, and the loser is closed.
    while (ping.wait_for(0s) != std::future_status::ready) {
        const End server = listener_.accept();
        if (ScriptedServer::read(server.fd(), "PING").empty()) continue;
        ScriptedServer::write(server.fd(), "+PONG\r\n");
        ping.wait();
    }
    EXPECT_EQ(text(ping.get()), "PONG");
    EXPECT_TRUE(poll_until([&] { return senders().empty(); }, patience));
}

TEST_F(LostPackets, of_a_login_lead_to_another_connection_within_the_call) {
    HiredisConnection connection{url("1")};
    auto ping = start(connection, "PING", 3 * patience);
    const End first = listener_.accept();
    ScriptedServer::read(first.fd(), "SELECT");
    first.drop_packets();
    // The client may first probe whether the silent server wants TLS.
    while (ping.wait_for(0s) != std::future_status::ready) {
        const End next = listener_.accept();
        if (!contains(ScriptedServer::read(next.fd(), "\r\n"), "SELECT")) continue;
        ScriptedServer::write(next.fd(), "+OK\r\n");
        next.answer("PING", "+PONG\r\n");
        ping.wait();
    }
    EXPECT_EQ(text(ping.get()), "PONG");
}

std::atomic<int> look_ups{0};

/// "both" is 127.0.0.1 and 127.0.0.2. "moving" is the first of these twice, and then the second.
Addresses look_up(const std::string& host, std::uint16_t port, int /*flags*/) {
    Addresses second = get_addresses("127.0.0.2", port, AI_NUMERICHOST);
    if (host == "moving" && ++look_ups > 2) return second;
    Addresses found = get_addresses("127.0.0.1", port, AI_NUMERICHOST);
    if (host == "both") found.endpoints.push_back(second.endpoints.at(0));
    return found;
}

/// The server's port of 127.0.0.2 is open too.
class LostPacketsToAName : public LostPackets {
  protected:
    LostPacketsToAName() {
        look_ups = 0;
        const auto address =
            get_addresses("127.0.0.2", static_cast<std::uint16_t>(port_), AI_NUMERICHOST).endpoints.at(0);
        EXPECT_EQ(::bind(other_.fd(), address.address(), address.size()), 0);
        EXPECT_EQ(::listen(other_.fd(), 8), 0);
    }

    /// Makes one attempt for a call that has `time`. Returns the address that it has reached, or the fault.
    [[nodiscard]] std::string connect(const std::string& host, Duration time,
                                      const std::string& database = "0") const {
        kunci::detail::redis::Target target{"redis://" + host + ":" + std::to_string(port_) + "/" + database,
                                            {}};
        target.look_up = kunci::detail::redis::SharedLookUps{look_up};
        kunci::detail::redis::Connector connector{target};
        std::unique_ptr<kunci::detail::redis::Session> session;
        if (const auto fault = connector.connect(session, within(patience), within(time)))
            return fault->message;
        sockaddr_storage peer{};
        socklen_t size = sizeof peer;
        auto* address = reinterpret_cast<sockaddr*>(&peer);
        ::getpeername(session->fd(), address, &size);
        return kunci::detail::redis::Endpoint{address, size}.numeric_host();
    }

    const End other_{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
};

TEST_F(LostPacketsToAName, lead_to_its_second_address_only_if_the_first_is_silent) {
    EXPECT_EQ(connect("both", patience), "127.0.0.1") << repeat_if_stalled(100ms);
    listener_.drop_packets();
    EXPECT_EQ(connect("both", patience), "127.0.0.2");
    EXPECT_TRUE(senders().empty());
}

TEST_F(LostPacketsToAName, lead_to_its_new_address_within_one_attempt) {
    listener_.drop_packets();
    EXPECT_EQ(connect("moving", patience), "127.0.0.2");
}

TEST_F(LostPacketsToAName, leave_a_slow_server_its_time_if_the_other_address_is_silent) {
    other_.drop_packets();
    auto reached = std::async(std::launch::async, [&] { return connect("both", 200ms, "1"); });
    const End abandoned = listener_.accept();
    ScriptedServer::read(abandoned.fd());  // until the client has given the other address its chance
    const End kept = listener_.accept();
    let_pass(500ms);
    kept.answer("SELECT", "+OK\r\n");
    EXPECT_EQ(reached.get(), "127.0.0.1");
}

// As for a name with an IPv6 address, on a host without IPv6.
TEST_F(LostPacketsToAName, leave_a_slow_server_its_time_if_the_other_address_fails_at_once) {
    ::shutdown(other_.fd(), SHUT_RDWR);
    auto reached = std::async(std::launch::async, [&] { return connect("both", 200ms, "1"); });
    const End abandoned = listener_.accept();
    ScriptedServer::read(abandoned.fd());
    listener_.accept().answer("SELECT", "+OK\r\n");
    EXPECT_EQ(reached.get(), "127.0.0.1");
}

TEST_F(LostPacketsToAName, end_an_attempt_that_no_call_needs_before_its_limit) {
    listener_.drop_packets();
    other_.drop_packets();
    const Deadline limit = within(patience);
    EXPECT_TRUE(contains(connect("both", 100ms), "connect: no answer"));
    EXPECT_LT(SteadyClock::now(), limit) << repeat_if_stalled(1s);
    EXPECT_TRUE(senders().empty());
}

}  // namespace
}  // namespace kunci::test::lost_packets
