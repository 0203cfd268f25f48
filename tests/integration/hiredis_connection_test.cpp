#include <kunci/engine/redis/connect/login.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/backoff.hpp>
#include <kunci/engine/redis/net/foreign_protocol.hpp>
#include <kunci/engine/redis/net/idle_link.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/resolver.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/hiredis.hpp>

#include "support/locks_on_redis.hpp"
#include "support/monitor.hpp"
#include "support/outcomes.hpp"
#include "support/own_descriptors.hpp"
#include "support/process_facts.hpp"
#include "support/redis_server.hpp"
#include "support/reserved_port.hpp"
#include "support/scripted_server.hpp"
#include "support/signal_storm.hpp"
#include "support/slack.hpp"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <future>
#include <latch>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>
#include <type_traits>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using namespace std::string_view_literals;
using kunci::detail::redis::foreign_protocol;
using kunci::detail::redis::wants_tls;

std::string tcp_url(int port, const std::string& database = "0") {
    return scheme() + "127.0.0.1:" + std::to_string(port) + "/" + database;
}
/// Of what never speaks TLS.
std::string plain_url(int port, const std::string& database = "0") {
    return "redis://127.0.0.1:" + std::to_string(port) + "/" + database;
}

/// Waits until a command to that port is under way: bytes have gone out and are not acknowledged yet.
void await_bytes_under_way(int port) {
    const auto in_flight = [port] {
        const std::vector<int> sockets = sockets_to(port);
        int bytes = 0;
        return !sockets.empty() && ::ioctl(sockets[0], TIOCOUTQ, &bytes) == 0 && bytes > 0;
    };
    EXPECT_TRUE(poll_until(in_flight, patience));
}

/// Overshoot of a deadline. The machine may be busy, so it is the least of a few rounds.
template <typename Round>
Duration least_lateness(Round round) {
    Duration least = Duration::max();
    for (int i = 0; i < 3; ++i) {
        const TimePoint deadline = round();
        least = std::min(least, SteadyClock::now() - deadline);
    }
    return least;
}

// ---- constructing -----------------------------------------------------------------------------------------

TEST(HiredisConnection, refuses_a_bad_url_and_says_what_is_wrong) {
    EXPECT_TRUE(contains(refusal("redis://h:0"), "bad port")) << refusal("redis://h:0");
    EXPECT_TRUE(contains(refusal("unix:///" + std::string(200, 'x')), "path of a Unix socket"));
    EXPECT_EQ(refusal("redis://127.0.0.1:1"), "");
}

TEST(HiredisConnection, refuses_tls_options_that_nothing_would_read) {
    EXPECT_TRUE(contains(refusal("redis://h", {.tls_ca_file = "ca.pem"}), "rediss://"));
    EXPECT_TRUE(contains(refusal("redis://h", {.tls_dangerously_accept_anybody = true}), "rediss://"));
}

TEST(HiredisConnection, refuses_a_negative_min_uptime) {
    EXPECT_TRUE(contains(refusal("redis://h", {.min_uptime = -1ns}), "min_uptime must not be negative"));
}

TEST(HiredisConnection, can_be_moved_but_not_copied) {
    static_assert(std::is_nothrow_move_constructible_v<HiredisConnection>);
    static_assert(!std::is_copy_constructible_v<HiredisConnection>);
    const RedisServer server;
    std::vector<HiredisConnection> connections;
    connections.emplace_back(server.url());
    EXPECT_EQ(text(run(connections[0], {"SET", "k", "v"})), "OK");
    HiredisConnection moved = std::move(connections[0]);
    EXPECT_EQ(text(run(moved, {"GET", "k"})), "v");
    EXPECT_EQ(tcp_clients(server), 1);
}

// ---- connecting -------------------------------------------------------------------------------------------

TEST(HiredisConnection, connects_at_its_first_use) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    EXPECT_EQ(tcp_clients(server), 0);
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    EXPECT_EQ(tcp_clients(server), 1);
}

TEST(HiredisConnection, closes_its_connection_when_it_is_destroyed) {
    const RedisServer server;
    {
        HiredisConnection connection{server.url()};
        EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    }
    EXPECT_TRUE(poll_until([&] { return tcp_clients(server) == 0; }, patience));
}

TEST(HiredisConnection, sends_nothing_of_its_own_where_there_is_nothing_to_say) {
    const RedisServer server;
    Monitor monitor{server};
    HiredisConnection connection{server.url()};
    run(connection, {"SET", "a", "b"});
    EXPECT_EQ(monitor.stop(), (std::vector<std::vector<std::string>>{{"SET", "a", "b"}}));
}

TEST(HiredisConnection, reports_a_dead_port_at_once_as_not_sent) {
    const ReservedPort nobody;
    const int port = nobody.number();
    HiredisConnection connection{tcp_url(port)};
    const TimePoint start = SteadyClock::now();
    const Outcome outcome = connection.execute(Command{"PING"}, within(60s));
    EXPECT_TRUE(is_not_sent(outcome, Errc::connection_refused)) << text(outcome);
    EXPECT_EQ(outcome.fault().message,
              "redis at 127.0.0.1:" + std::to_string(port) + "/0: connect: Connection refused");
    EXPECT_LT(SteadyClock::now() - start, slack);
}

TEST(HiredisConnection, reports_a_missing_unix_socket_with_its_path) {
    HiredisConnection connection{"unix:///nonexistent/redis.sock"};
    const Outcome outcome = run(connection, {"PING"});
    EXPECT_TRUE(is_not_sent(outcome)) << text(outcome);
    EXPECT_EQ(outcome.fault().message,
              "redis at /nonexistent/redis.sock: connect: No such file or directory");
}

TEST(HiredisConnection, tells_nobody_the_failure_of_an_attempt_that_began_before_the_call) {
    std::promise<void> attempt;
    std::promise<void> later_call;
    ScriptedServer server{{[&](int fd) {
                               ScriptedServer::read(fd, "SELECT");
                               attempt.set_value();
                               later_call.get_future().wait();
                               ScriptedServer::write(fd, "-LOADING Redis is loading\r\n");
                           },
                           [](int fd) {
                               ScriptedServer::read(fd, "SELECT");
                               ScriptedServer::write(fd, "+OK\r\n");
                               ScriptedServer::read(fd, "PING");
                               ScriptedServer::write(fd, "+PONG\r\n");
                               ScriptedServer::read(fd);
                           }}};
    HiredisConnection connection{plain_url(server.port(), "1")};
    auto first = std::async(std::launch::async, [&] { return run(connection, {"PING"}); });
    attempt.get_future().wait();
    std::atomic<pid_t> thread{0};
    auto second = std::async(std::launch::async, [&] {
        thread = ::gettid();
        return run(connection, {"PING"});
    });
    EXPECT_TRUE(poll_until([&] { return thread != 0 && sleeps(thread); }, patience));
    later_call.set_value();
    EXPECT_TRUE(is_not_sent(first.get(), Errc::loading));
    EXPECT_EQ(text(second.get()), "PONG");
}

TEST(HiredisConnection, answers_with_the_last_failure_while_it_leaves_a_dead_server_alone) {
    const ReservedPort nobody;
    HiredisConnection connection{tcp_url(nobody.number())};
    for (int i = 0; i < 5; ++i) run(connection, {"PING"});  // each waits for its turn
    run(connection, {"PING"});                              // the pause is over 125 ms now
    const Deadline deadline = within(100ms);
    const Outcome outcome = connection.execute(Command{"PING"}, deadline);
    ASSERT_LT(SteadyClock::now(), deadline) << repeat_if_stalled(25ms);
    EXPECT_TRUE(is_not_sent(outcome)) << text(outcome);
    EXPECT_TRUE(contains(outcome.fault().message, "Connection refused")) << text(outcome);
}

TEST(HiredisConnection, finds_a_server_that_came_back_within_one_call) {
    RedisServer server;
    HiredisConnection connection{server.url()};
    server.kill();
    for (int i = 0; i < 4; ++i) EXPECT_TRUE(is_not_sent(run(connection, {"PING"})));
    server.restart();
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

TEST(HiredisConnection, tries_the_next_address_of_a_name) {
    const RedisServer server;  // on 127.0.0.1 only, and localhost may be ::1 first
    HiredisConnection connection{scheme() + "localhost:" + std::to_string(server.port())};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

TEST(HiredisConnection, reports_an_unknown_host) {
    HiredisConnection connection{"redis://no-such-host.invalid"};
    const Outcome outcome = connection.execute(Command{"PING"}, within(2s));
    // A machine without a network may have a name server that never answers.
    EXPECT_TRUE(is_not_sent(outcome, Errc::name_not_found) || is_not_sent(outcome, Errc::name_timeout))
        << text(outcome);
    EXPECT_TRUE(contains(outcome.fault().message, "redis at no-such-host.invalid:6379/0: name look-up: "))
        << text(outcome);
}

TEST(HiredisConnection, speaks_over_a_unix_socket) {
    const RedisServer server;
    HiredisConnection connection{"unix://" + server.unix_socket_path() + "?db=2"};
    EXPECT_EQ(text(run(connection, {"SET", "k", "v"})), "OK");
    RawClient raw = server.control();
    raw.command({"SELECT", "2"});
    EXPECT_EQ(raw.command({"GET", "k"}).text(), "v");
}

TEST(HiredisConnection, opens_its_socket_close_on_exec) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    ASSERT_EQ(text(run(connection, {"PING"})), "PONG");
    const std::vector<int> sockets = sockets_to(server.port());
    ASSERT_EQ(sockets.size(), 1U);
    EXPECT_NE(::fcntl(sockets[0], F_GETFD) & FD_CLOEXEC, 0);
}

TEST(HiredisConnection, lets_nobody_wait_on_its_socket_for_long_in_one_call) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    ASSERT_EQ(text(run(connection, {"PING"})), "PONG");
    const std::vector<int> sockets = sockets_to(server.port());
    ASSERT_EQ(sockets.size(), 1U);
    timeval longest{};
    socklen_t size = sizeof longest;
    ASSERT_EQ(::getsockopt(sockets[0], SOL_SOCKET, SO_RCVTIMEO, &longest, &size), 0);
    EXPECT_EQ(longest.tv_sec, 0);
    EXPECT_TRUE(longest.tv_usec > 0 || (::fcntl(sockets[0], F_GETFL) & O_NONBLOCK) != 0) << "for ever";
    EXPECT_LE(longest.tv_usec, 20'000);
}

TEST(HiredisConnection, lets_tcp_probe_an_idle_connection_before_anybody_forgets_it) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    ASSERT_EQ(text(run(connection, {"PING"})), "PONG");
    const std::vector<int> sockets = sockets_to(server.port());
    ASSERT_EQ(sockets.size(), 1U);
    const auto option = [&](int level, int name) {
        int value = 0;
        socklen_t size = sizeof value;
        EXPECT_EQ(::getsockopt(sockets[0], level, name, &value, &size), 0);
        return value;
    };
    EXPECT_EQ(option(SOL_SOCKET, SO_KEEPALIVE), 1);
    EXPECT_EQ(option(IPPROTO_TCP, TCP_KEEPIDLE), 30);
    EXPECT_EQ(option(IPPROTO_TCP, TCP_USER_TIMEOUT), 60'000);
}

// ---- greeting ---------------------------------------------------------------------------------------------

TEST(HiredisConnection, authenticates_and_selects_again_after_it_was_cut_off) {
    const RedisServer server{{"--requirepass", "p@ss/word"}};
    HiredisConnection connection{scheme() + ":p%40ss%2Fword@127.0.0.1:" + std::to_string(server.port()) +
                                 "/3"};
    EXPECT_EQ(text(run(connection, {"SET", "k", "v"})), "OK");
    EXPECT_EQ(server.cli({"CLIENT", "KILL", "TYPE", "normal"}), "1");
    EXPECT_EQ(insist(connection, {"GET", "k"}), Reply::string("v"));
    RawClient raw = server.control();
    raw.command({"SELECT", "3"});
    EXPECT_EQ(raw.command({"GET", "k"}).text(), "v");
}

TEST(HiredisConnection, logs_in_as_the_user_of_the_url) {
    const RedisServer server;
    server.cli({"ACL", "SETUSER", "wor:ker", "on", ">pw", "~*", "+@all"});
    HiredisConnection connection{scheme() + "wor%3Aker:pw@127.0.0.1:" + std::to_string(server.port())};
    EXPECT_EQ(text(run(connection, {"ACL", "WHOAMI"})), "wor:ker");
}

TEST(HiredisConnection, reports_a_wrong_password_without_showing_it) {
    const RedisServer server{{"--requirepass", "right"}};
    HiredisConnection connection{scheme() + ":tops3cret@127.0.0.1:" + std::to_string(server.port()) + "/3"};
    for (int i = 0; i < 2; ++i) {
        const Outcome outcome = run(connection, {"SET", "k", "v"});
        EXPECT_TRUE(is_not_sent(outcome, Errc::wrong_password)) << text(outcome);
        EXPECT_EQ(outcome.fault().code_word, "WRONGPASS");
        EXPECT_TRUE(contains(outcome.fault().message, "127.0.0.1:" + std::to_string(server.port()) + "/3"));
        EXPECT_TRUE(contains(outcome.fault().message, "AUTH: WRONGPASS invalid username-password pair"));
        EXPECT_FALSE(contains(outcome.fault().message, "tops3cret"));
    }
    EXPECT_EQ(server.cli({"DBSIZE"}), "0");
}

TEST(HiredisConnection, says_why_a_password_that_looks_right_is_refused) {
    const RedisServer server{{"--requirepass", "tops3cret"}};
    const auto refusal = [&](const std::string& login) {
        HiredisConnection connection{scheme() + login + "@127.0.0.1:" + std::to_string(server.port())};
        const std::string message = run(connection, {"PING"}).fault().message;
        EXPECT_FALSE(contains(message, "tops3cret")) << message;
        return message;
    };
    EXPECT_TRUE(contains(refusal("tops3cret"), "write ...://:PASSWORD@..."));
    EXPECT_TRUE(contains(refusal("h:tops3cret"), "without the user: ...://:PASSWORD@..."));
    EXPECT_FALSE(contains(refusal("default:wrong"), "without the user"));
    EXPECT_TRUE(contains(refusal(":tops3cret\n"), "ends with a space or a line end"));
}

TEST(HiredisConnection, reports_a_missing_and_an_unexpected_password) {
    const RedisServer closed{{"--requirepass", "right"}};
    HiredisConnection anonymous{tcp_url(closed.port(), "1")};
    const Outcome missing = run(anonymous, {"PING"});
    EXPECT_TRUE(is_not_sent(missing, Errc::password_required)) << text(missing);
    EXPECT_EQ(missing.fault().code_word, "NOAUTH");

    const RedisServer open;
    HiredisConnection eager{scheme() + ":x@127.0.0.1:" + std::to_string(open.port())};
    const Outcome unexpected = run(eager, {"PING"});
    EXPECT_TRUE(is_not_sent(unexpected, Errc::not_permitted)) << text(unexpected);
    EXPECT_EQ(unexpected.fault().code_word, "ERR");
}

TEST(HiredisConnection, hides_a_password_that_the_server_quotes) {
    ScriptedServer server{{ScriptedServer::answer("tops3cret\r\n",
                                                  "-ERR unknown command 'AUTH', with args beginning with: "
                                                  "'tops3cret'\r\n"),
                           ScriptedServer::answer("tops3cret\r\n", "-ERR what is tops3cret?\r\n")}};
    HiredisConnection connection{"redis://:tops3cret@127.0.0.1:" + std::to_string(server.port())};
    const Outcome quoted = run(connection, {"PING"});
    EXPECT_TRUE(contains(text(quoted), "unknown command 'AUTH'")) << text(quoted);
    EXPECT_FALSE(contains(text(quoted), "tops3cret")) << text(quoted);
    const Outcome replaced = run(connection, {"PING"});
    EXPECT_TRUE(contains(text(replaced), "what is ***?")) << text(replaced);
}

TEST(HiredisConnection, reports_a_db_that_the_server_does_not_have_as_misconfigured) {
    const RedisServer server;
    HiredisConnection connection{tcp_url(server.port(), "99")};
    const Outcome outcome = run(connection, {"PING"});
    EXPECT_TRUE(is_not_sent(outcome, Errc::no_such_database)) << text(outcome);
    EXPECT_TRUE(contains(outcome.fault().message, "SELECT: ERR DB index is out of range")) << text(outcome);
}

TEST(HiredisConnection, reports_a_server_that_is_not_ready_as_refusing) {
    ScriptedServer server{
        {ScriptedServer::answer("$1\r\n1\r\n", "-LOADING Redis is loading the dataset in memory\r\n")}};
    HiredisConnection connection{plain_url(server.port(), "1")};
    const Outcome outcome = run(connection, {"PING"});
    EXPECT_TRUE(is_not_sent(outcome, Errc::loading)) << text(outcome);
    EXPECT_EQ(outcome.fault().code_word, "LOADING");
}

TEST(HiredisConnection, reports_a_server_that_has_too_many_clients) {
    const RedisServer server{{"--maxclients", "2"}};
    std::vector<RawClient> crowd;
    crowd.push_back(RawClient::unix_socket(server.unix_socket_path()));
    crowd.push_back(RawClient::unix_socket(server.unix_socket_path()));
    for (RawClient& each : crowd) ASSERT_EQ(each.command({"PING"}).text(), "PONG");

    // The server closes the connection without reading: the reset may overtake its words, but not always.
    const auto says_why = [](const Outcome& outcome) {
        return contains(text(outcome), "ERR max number of clients reached");
    };
    HiredisConnection selecting{tcp_url(server.port(), "1")};
    const auto selecting_is_told = [&] {
        const Outcome outcome = run(selecting, {"PING"});
        EXPECT_TRUE(is_not_sent(outcome, says_why(outcome) ? Errc::too_many_clients : Errc::unreachable))
            << text(outcome);
        return says_why(outcome);
    };
    EXPECT_TRUE(poll_until(selecting_is_told, patience));
    // Without a greeting the command is out before the refusal comes in, which is the reply then.
    HiredisConnection plain{server.url()};
    const auto plain_is_told = [&] {
        const Outcome outcome = run(plain, {"INCR", "n"});
        EXPECT_TRUE(says_why(outcome) || is_maybe_executed(outcome) || is_not_sent(outcome)) << text(outcome);
        return says_why(outcome);
    };
    EXPECT_TRUE(poll_until(plain_is_told, patience));
    crowd.clear();
    EXPECT_EQ(insist(selecting, {"PING"}), Reply::status("PONG"));
    EXPECT_TRUE(poll_until([&] { return text(run(plain, {"INCR", "n"})) == "1"; }, patience));
}

// ---- young servers ----------------------------------------------------------------------------------------

TEST(HiredisConnection, refuses_a_server_that_has_started_too_recently) {
    const RedisServer server;
    for (const std::string database : {"0", "3"}) {
        HiredisConnection connection{tcp_url(server.port(), database), {.min_uptime = 1h}};
        const Outcome outcome = run(connection, {"SET", "k", "v"});
        EXPECT_TRUE(is_not_sent(outcome, Errc::too_young)) << text(outcome);
        EXPECT_TRUE(outcome.fault().message.starts_with(
            "redis at 127.0.0.1:" + std::to_string(server.port()) + "/" + database + ": it has been up for "))
            << text(outcome);
        EXPECT_TRUE(outcome.fault().message.ends_with(" s, and has no vote before 3600 s (min_uptime)"))
            << text(outcome);
    }
    EXPECT_EQ(server.executed("set"), 0U);
}

TEST(HiredisConnection, waits_until_a_server_is_old_enough_after_each_of_its_starts) {
    constexpr auto min_uptime = 2s;
    TimePoint before_start = SteadyClock::now();
    RedisServer server;
    Locks locks{HiredisConnection{server.url(), {.min_uptime = min_uptime}}};
    for (int start = 0; start < 2; ++start) {
        std::error_code error;
        static_cast<void>(locks.try_lock("k", {}, error));
        EXPECT_EQ(error, Errc::too_young) << repeat_if_stalled(500ms) << error.message();
        EXPECT_TRUE(locks.lock("k", {.wait_timeout = 60s}).held());
        EXPECT_GE(SteadyClock::now() - before_start, min_uptime);
        before_start = SteadyClock::now();
        if (start == 0) server.restart();
    }
}

TEST(HiredisConnection, asks_for_the_age_of_a_server_once_for_each_session) {
    const RedisServer server;
    const auto old_enough = [&] {
        HiredisConnection connection{server.url(), {.min_uptime = 1s}};
        return run(connection, {"PING"}).has_reply();
    };
    ASSERT_TRUE(poll_until(old_enough, patience));
    Monitor monitor{server};
    HiredisConnection connection{server.url(), {.min_uptime = 1s}};
    for (int i = 0; i < 2; ++i) run(connection, {"SET", "a", "b"});
    EXPECT_EQ(monitor.stop(), (std::vector<std::vector<std::string>>{
                                  {"INFO", "server"}, {"SET", "a", "b"}, {"SET", "a", "b"}}));
}

TEST(HiredisConnection, tells_at_once_that_a_server_does_not_tell_its_age) {
    const RedisServer server;
    server.cli({"ACL", "SETUSER", "worker", "on", ">pw", "~*", "+@all", "-info"});
    HiredisConnection forbidden{scheme() + "worker:pw@127.0.0.1:" + std::to_string(server.port()),
                                {.min_uptime = 1s}};
    const Outcome outcome = run(forbidden, {"PING"});
    EXPECT_TRUE(is_not_sent(outcome, Errc::acl_denied)) << text(outcome);
    EXPECT_TRUE(contains(text(outcome), "INFO for min_uptime: NOPERM")) << text(outcome);

    const RedisServer without{{"--rename-command", "INFO", ""}};
    HiredisConnection unknown{without.url(), {.min_uptime = 1s}};
    const Outcome renamed = run(unknown, {"PING"});
    EXPECT_TRUE(is_not_sent(renamed, Errc::misconfigured)) << text(renamed);
    EXPECT_TRUE(contains(text(renamed), "INFO for min_uptime: ERR unknown command")) << text(renamed);
}

// ---- the deadline -----------------------------------------------------------------------------------------

TEST(HiredisConnection, sends_nothing_after_the_deadline) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    for (int i = 0; i < 2; ++i) {  // not connected, connected
        const Outcome outcome = connection.execute(make({"INCR", "n"}), within(-1ns));
        EXPECT_TRUE(is_not_sent(outcome)) << text(outcome);
        EXPECT_TRUE(is_not_sent(connection.execute(make({"INCR", "n"}), TimePoint::min())));
        EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    }
    EXPECT_EQ(server.cli({"EXISTS", "n"}), "0");
    EXPECT_EQ(text(connection.execute(Command{"PING"}, TimePoint::max())), "PONG");
}

TEST(HiredisConnection, gives_up_at_the_deadline_and_never_takes_a_late_reply_for_the_next) {
    RedisServer server;
    HiredisConnection connection{server.url()};
    ASSERT_EQ(text(run(connection, {"PING"})), "PONG");
    const Duration lateness = least_lateness([&] {
        server.pause();
        const Deadline deadline = within(100ms);
        const Outcome outcome = connection.execute(make({"ECHO", "late"}), deadline);
        EXPECT_TRUE(is_maybe_executed(outcome)) << text(outcome);
        EXPECT_GE(SteadyClock::now(), deadline);
        return deadline;
    });
    EXPECT_LT(lateness, Bound{50ms});
    server.resume();
    for (int i = 0; i < 20; ++i) {
        const std::string mine = "mine " + std::to_string(i);
        EXPECT_EQ(text(run(connection, {"ECHO", mine})), mine);
    }
}

TEST(HiredisConnection, keeps_the_deadline_while_it_authenticates) {
    RedisServer server{{"--requirepass", "right"}};
    server.pause();  // the kernel accepts the connection, nobody answers
    const std::string url = scheme() + ":right@127.0.0.1:" + std::to_string(server.port());
    const Duration lateness = least_lateness([&] {
        HiredisConnection connection{url};
        const Deadline deadline = within(100ms);
        const Outcome outcome = connection.execute(Command{"PING"}, deadline);
        EXPECT_TRUE(is_not_sent(outcome)) << text(outcome);
        EXPECT_TRUE(contains(text(outcome), "AUTH: no answer before the deadline")) << text(outcome);
        return deadline;
    });
    EXPECT_LT(lateness, Bound{50ms});
}

TEST(HiredisConnection, keeps_the_deadline_against_a_peer_that_trickles) {
    std::vector<ScriptedServer::Script> scripts(3, [](int fd) {
        ScriptedServer::read(fd, "PING\r\n");
        ScriptedServer::write(fd, "$1000000000\r\n");
        while (ScriptedServer::write(fd, "x")) ::poll(nullptr, 0, 1);
    });
    ScriptedServer server{std::move(scripts)};
    HiredisConnection connection{plain_url(server.port())};
    const Duration lateness = least_lateness([&] {
        const Deadline deadline = within(100ms);
        const Outcome outcome = connection.execute(Command{"PING"}, deadline);
        EXPECT_TRUE(is_maybe_executed(outcome)) << text(outcome);
        return deadline;
    });
    EXPECT_LT(lateness, Bound{50ms});
}

/// Executes a command that nobody answers for so short a time that a busy machine may not even have sent it: then again.
template <typename... Recall>
Outcome send_and_give_up(HiredisConnection& connection, const Command& command, Duration after,
                         const Recall&... recall) {
    while (true) {
        Outcome outcome = connection.execute(command, within(after), recall...);
        if (outcome.has_reply() || outcome.fault().delivery != Fault::Delivery::not_sent) return outcome;
    }
}

TEST(HiredisConnection, writes_the_recall_behind_a_command_that_it_gives_up) {
    RedisServer server;
    HiredisConnection connection{server.url()};
    ASSERT_EQ(text(run(connection, {"PING"})), "PONG");
    Monitor monitor{server};
    server.pause();
    const Outcome outcome =
        send_and_give_up(connection, make({"SET", "lock:a", "token"}), 50ms, make({"DEL", "lock:a"}));
    EXPECT_TRUE(is_maybe_executed(outcome)) << text(outcome);
    server.resume();
    EXPECT_TRUE(poll_until([&] { return server.executed("del") != 0; }, patience));
    EXPECT_EQ(server.cli({"EXISTS", "lock:a"}), "0");
    const auto seen = monitor.stop();
    const std::vector<std::vector<std::string>> both{{"SET", "lock:a", "token"}, {"DEL", "lock:a"}};
    EXPECT_NE(std::search(seen.begin(), seen.end(), both.begin(), both.end()), seen.end());
}

TEST(HiredisConnection, writes_no_recall_behind_a_command_that_was_answered) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    const Outcome outcome =
        connection.execute(make({"SET", "lock:a", "token"}), within(patience), make({"DEL", "lock:a"}));
    EXPECT_EQ(text(outcome), "OK");
    EXPECT_EQ(text(run(connection, {"GET", "lock:a"})), "token");
}

TEST(HiredisConnection, writes_no_recall_into_a_command_that_went_out_in_part) {
    std::promise<void> given_up;
    std::promise<std::string> seen;
    ScriptedServer server{{[&](int fd) {
        ScriptedServer::read(fd, "PING\r\n");
        ScriptedServer::write(fd, "+PONG\r\n");
        given_up.get_future().wait();
        seen.set_value(ScriptedServer::read(fd));
    }}};
    HiredisConnection connection{plain_url(server.port())};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    const std::string large(64 * 1024 * 1024, 'x');  // more than any socket buffer takes
    const Command command = make({"SET", "k", large});
    const auto send_within = [&](Duration limit) {
        return connection.execute(command, within(limit), make({"DEL", "k"}));
    };
    // On a busy machine the deadline may pass while the command is copied.
    Outcome outcome = send_within(200ms);
    for (Duration limit = 1s; !is_maybe_executed(outcome) && limit < 30s; limit *= 4)
        outcome = send_within(limit);
    EXPECT_TRUE(is_maybe_executed(outcome)) << text(outcome);
    given_up.set_value();
    const std::string bytes = seen.get_future().get();
    EXPECT_LT(bytes.size(), command.wire().size());
    EXPECT_TRUE(command.wire().starts_with(bytes));
}

TEST(HiredisConnection, lets_a_thread_wait_for_its_turn_until_its_own_deadline_only) {
    RedisServer server;
    HiredisConnection connection{server.url()};
    ASSERT_EQ(text(run(connection, {"PING"})), "PONG");
    server.pause();
    const Deadline end = within(800ms);
    std::vector<std::thread> holders;
    for (int i = 0; i < 2; ++i) {
        holders.emplace_back([&] { EXPECT_FALSE(connection.execute(make({"INCR", "n"}), end).has_reply()); });
    }
    // Whichever of the two threads has the turn, the third is not served before its deadline.
    const Duration lateness = least_lateness([&] {
        const Deadline deadline = within(100ms);
        const Outcome outcome = connection.execute(make({"INCR", "n"}), deadline);
        EXPECT_FALSE(outcome.has_reply()) << text(outcome);
        return deadline;
    });
    EXPECT_LT(lateness, Bound{50ms});
    for (std::thread& each : holders) each.join();
    server.resume();
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

// ---- broken peers -----------------------------------------------------------------------------------------

TEST(HiredisConnection, survives_replies_that_come_byte_by_byte) {
    ScriptedServer server{{[](int fd) {
        ScriptedServer::read(fd, "PING\r\n");
        for (const char byte : std::string_view{"*2\r\n$3\r\na\r\n\r\n:7\r\n"}) {
            ScriptedServer::write(fd, {&byte, 1});
        }
        ScriptedServer::read(fd);
    }}};
    HiredisConnection connection{plain_url(server.port())};
    const Outcome outcome = run(connection, {"PING"});
    ASSERT_TRUE(outcome.has_reply()) << text(outcome);
    EXPECT_EQ(outcome.reply(), Reply::array({Reply::string("a\r\n"), Reply::integer(7)}));
}

TEST(HiredisConnection, closes_a_connection_with_a_malformed_reply) {
    std::promise<std::string> behind;
    ScriptedServer server{{[&](int fd) {
                               ScriptedServer::read(fd, "PING\r\n");
                               ScriptedServer::write(fd, "+PONG\r\n");
                               ScriptedServer::read(fd, "PING\r\n");
                               ScriptedServer::write(fd, "HTTP/1.1 502 Bad Gateway\r\n\r\n");
                               behind.set_value(ScriptedServer::read(fd));
                           },
                           ScriptedServer::answer("PING\r\n", "+PONG\r\n")}};
    HiredisConnection connection{plain_url(server.port())};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    const Outcome outcome = connection.execute(Command{"PING"}, within(patience), Command{"QUIT"});
    EXPECT_TRUE(is_maybe_executed(outcome, Errc::bad_reply)) << text(outcome);
    EXPECT_TRUE(contains(text(outcome), "malformed reply: ")) << text(outcome);
    EXPECT_EQ(behind.get_future().get(), "");  // no recall: the caller may repeat the command
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

TEST(HiredisConnection, trusts_no_reply_that_another_one_came_with) {
    ScriptedServer server{{ScriptedServer::answer("PING\r\n", "+STRAY\r\n+PONG\r\n"),
                           ScriptedServer::answer("PING\r\n", "+PONG\r\n")}};
    HiredisConnection connection{plain_url(server.port())};
    const Outcome outcome = run(connection, {"PING"});
    EXPECT_TRUE(is_maybe_executed(outcome)) << text(outcome);
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

TEST(HiredisConnection, does_not_send_again_what_a_peer_took_and_did_not_answer) {
    std::promise<std::string> second;
    ScriptedServer server{{[](int fd) { ScriptedServer::read(fd, "one\r\n"); },
                           [](int fd) { ScriptedServer::read(fd, "\r\n"); },  // whether it wants TLS
                           [&](int fd) {
                               second.set_value(ScriptedServer::read(fd, "two\r\n"));
                               ScriptedServer::write(fd, "+OK\r\n");
                           }}};
    HiredisConnection connection{plain_url(server.port())};
    const Outcome outcome = run(connection, {"ECHO", "one"});
    EXPECT_TRUE(is_maybe_executed(outcome)) << text(outcome);
    EXPECT_EQ(text(run(connection, {"ECHO", "two"})), "OK");
    EXPECT_EQ(second.get_future().get(), "*2\r\n$4\r\nECHO\r\n$3\r\ntwo\r\n");
}

TEST(HiredisConnection, notices_before_sending_that_the_server_closed_an_idle_connection) {
    const RedisServer server{{"--timeout", "1"}};
    HiredisConnection connection{server.url()};
    for (int i = 1; i <= 2; ++i) {
        EXPECT_EQ(text(run(connection, {"INCR", "n"})), std::to_string(i));
        ASSERT_TRUE(poll_until([&] { return tcp_clients(server) == 0; }, patience));
    }
    EXPECT_EQ(text(run(connection, {"GET", "n"})), "2");
}

TEST(HiredisConnection, has_time_for_a_new_connection_when_an_idle_one_is_silent) {
    std::promise<std::string> on_the_old_one;
    ScriptedServer server{{[&](int fd) {
                               ScriptedServer::read(fd, "one\r\n");
                               ScriptedServer::write(fd, "+OK\r\n");
                               on_the_old_one.set_value(ScriptedServer::read(fd));
                           },
                           ScriptedServer::answer("two\r\n", "+OK\r\n")}};
    HiredisConnection connection{plain_url(server.port())};
    EXPECT_EQ(text(run(connection, {"ECHO", "one"})), "OK");
    let_pass(std::chrono::ceil<std::chrono::milliseconds>(kunci::detail::redis::link_is_sound_for) + 10ms);
    const Command command = make({"ECHO", "two"});
    const Deadline deadline = within(4s);
    const Outcome outcome = connection.execute(command, deadline, Command{"QUIT"});
    EXPECT_LT(SteadyClock::now() - deadline, Bound{0ms});
    EXPECT_TRUE(is_maybe_executed(outcome, Errc::connection_lost)) << text(outcome);
    EXPECT_TRUE(contains(text(outcome), "it seems to be dead")) << text(outcome);
    EXPECT_EQ(text(connection.execute(command, deadline)), "OK");
    EXPECT_EQ(on_the_old_one.get_future().get(), "*2\r\n$4\r\nECHO\r\n$3\r\ntwo\r\n") << "no recall";
}

TEST(HiredisConnection, takes_no_slow_answer_for_an_idle_connection) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    EXPECT_EQ(text(run(connection, {"BLPOP", "none", "1.1"})), "(nil)");
    const Outcome outcome = connection.execute(make({"BLPOP", "none", "1.5"}), within(2500ms));
    EXPECT_EQ(text(outcome), "(nil)");
}

TEST(HiredisConnection, notices_before_sending_that_the_server_was_restarted) {
    RedisServer server;
    HiredisConnection connection{server.url()};
    for (int i = 0; i < 3; ++i) {
        EXPECT_EQ(text(run(connection, {"INCR", "n"})), "1");
        const TimePoint trusted_until = within(100ms);
        server.kill();
        server.restart();
        let_pass(std::chrono::ceil<std::chrono::milliseconds>(trusted_until + 1ms - SteadyClock::now()));
    }
}

TEST(HiredisConnection, looks_at_once_at_a_connection_on_which_an_error_may_have_been_the_last_word) {
    ScriptedServer server{{[](int fd) {
                               ScriptedServer::read(fd, "one\r\n");
                               ScriptedServer::write(fd, "-ERR goodbye\r\n");
                               ::shutdown(fd, SHUT_WR);
                               ScriptedServer::read(fd);
                           },
                           ScriptedServer::answer("two\r\n", "+OK\r\n")}};
    HiredisConnection connection{plain_url(server.port())};
    EXPECT_EQ(text(run(connection, {"ECHO", "one"})), "ERR goodbye");
    const std::vector<int> sockets = sockets_to(server.port());
    ASSERT_EQ(sockets.size(), 1U);
    pollfd closed{sockets[0], POLLRDHUP, 0};
    ASSERT_EQ(::poll(&closed, 1, 10000), 1);
    EXPECT_EQ(text(run(connection, {"ECHO", "two"})), "OK");
}

TEST(HiredisConnection, raises_no_sigpipe_on_a_stream_that_breaks_in_the_middle_of_a_command) {
    const std::vector<ScriptedServer::Script> scripts(20, [](int fd) {
        ScriptedServer::read(fd, "\r\n");
        ScriptedServer::write(fd, "+PONG\r\n");
    });
    ScriptedServer server{scripts};
    HiredisConnection connection{plain_url(server.port())};
    const std::string large(8 * 1024 * 1024, 'x');
    for (int i = 0; i < 5; ++i) {
        EXPECT_EQ(insist(connection, {"PING"}), Reply::status("PONG"));
        static_cast<void>(run(connection, {"SET", "k", large}));  // that we survive it is what is tested
    }
}

TEST(HiredisConnection, leaves_sigpipe_alone_and_survives_the_death_of_the_server) {
    struct sigaction before{};
    ::sigaction(SIGPIPE, nullptr, &before);
    ASSERT_EQ(before.sa_handler, SIG_DFL);
    RedisServer server;
    HiredisConnection connection{server.url()};
    const std::string large(8 * 1024 * 1024, 'x');
    for (int i = 0; i < 3; ++i) {
        EXPECT_EQ(insist(connection, {"PING"}), Reply::status("PONG"));
        server.pause();  // so that the large command is under way when the server dies
        std::thread killer{[&] {
            await_bytes_under_way(server.port());
            server.kill();
        }};
        EXPECT_FALSE(run(connection, {"SET", "k", large}).has_reply());
        killer.join();
        EXPECT_TRUE(is_not_sent(run(connection, {"SET", "k", large})));
        server.restart();
    }
    struct sigaction after{};
    ::sigaction(SIGPIPE, nullptr, &after);
    EXPECT_EQ(after.sa_handler, SIG_DFL);
}

// ---- many callers on one session ---------------------------------------------------------------------------

/// The outcomes of the same command, sent by so many threads at once.
std::vector<std::string> run_together(HiredisConnection& connection, int threads, const std::string& word,
                                      Duration patience_of_each = patience) {
    std::latch start{threads};
    std::vector<std::future<std::string>> calls;
    for (int i = 0; i < threads; ++i) {
        calls.push_back(std::async(std::launch::async, [&] {
            start.arrive_and_wait();
            return text(connection.execute(make({"ECHO", word}), within(patience_of_each)));
        }));
    }
    std::vector<std::string> outcomes;
    for (auto& each : calls) outcomes.push_back(each.get());
    std::ranges::sort(outcomes);
    return outcomes;
}

/// Reads two commands that end in `end`, however they come.
void read_two(int fd, const std::string& end) {
    std::string bytes = ScriptedServer::read(fd, end);
    if (bytes.find(end) == bytes.rfind(end)) ScriptedServer::read(fd, end);
}

TEST(HiredisConnection, takes_a_late_refusal_for_the_answer_to_one_command_only) {
    ScriptedServer server{{[](int fd) {
        ScriptedServer::read(fd, "PING\r\n");
        ScriptedServer::write(fd, "+PONG\r\n");
        read_two(fd, "both\r\n");  // a proxy passes on what its backend says
        ScriptedServer::write(fd, "-ERR max number of clients reached\r\n+OK\r\n");
        ScriptedServer::read(fd);
    }}};
    HiredisConnection connection{plain_url(server.port())};
    ASSERT_EQ(text(run(connection, {"PING"})), "PONG");
    EXPECT_EQ(run_together(connection, 2, "both"),
              (std::vector<std::string>{"ERR max number of clients reached", "OK"}));
}

TEST(HiredisConnection, notices_behind_a_late_reply_that_the_server_has_hung_up) {
    std::promise<void> given_up;
    std::promise<void> hung_up;
    ScriptedServer server{{[&](int fd) {
                               ScriptedServer::read(fd, "PING\r\n");
                               ScriptedServer::write(fd, "+PONG\r\n");
                               ScriptedServer::read(fd, "late\r\n");
                               given_up.get_future().wait();
                               ScriptedServer::write(fd, "+LATE\r\n");
                               ::shutdown(fd, SHUT_WR);
                               hung_up.set_value();
                               ScriptedServer::read(fd);
                           },
                           ScriptedServer::answer("next\r\n", "+OK\r\n")}};
    HiredisConnection connection{plain_url(server.port())};
    ASSERT_EQ(text(run(connection, {"PING"})), "PONG");
    // Too short to give the session up for it.
    const Outcome late = send_and_give_up(connection, make({"ECHO", "late"}), 2ms);
    EXPECT_FALSE(late.has_reply()) << text(late);
    given_up.set_value();
    hung_up.get_future().wait();
    EXPECT_EQ(text(run(connection, {"ECHO", "next"})), "OK");
}

TEST(HiredisConnection, trusts_an_idle_link_again_for_all_when_one_of_them_is_answered) {
    ScriptedServer server{{[](int fd) {
        ScriptedServer::read(fd, "PING\r\n");
        ScriptedServer::write(fd, "+PONG\r\n");
        read_two(fd, "both\r\n");
        ScriptedServer::write(fd, "+OK\r\n");
        let_pass(2500ms);  // more than half of the time
        ScriptedServer::write(fd, "+OK\r\n");
        ScriptedServer::read(fd);
    }}};
    HiredisConnection connection{plain_url(server.port())};
    ASSERT_EQ(text(run(connection, {"PING"})), "PONG");
    let_pass(1100ms);
    EXPECT_EQ(run_together(connection, 2, "both", 4s), (std::vector<std::string>{"OK", "OK"}));
}

TEST(HiredisConnection, keeps_a_sound_session_that_several_threads_find_with_a_late_reply) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    int replaced = 0;
    for (int i = 0; i < 10; ++i) {
        const std::string session = text(run(connection, {"CLIENT", "ID"}));
        static_cast<void>(connection.execute(make({"BLPOP", "none", "0.005"}), within(1ms)));
        let_pass(150ms);  // the server looks ten times a second who has waited long enough
        EXPECT_EQ(run_together(connection, 8, "x"), std::vector<std::string>(8, "x"));
        replaced += text(run(connection, {"CLIENT", "ID"})) == session ? 0 : 1;
    }
    EXPECT_LE(replaced, 3) << "where the machine stands still, it may look as if the server did";
}

// ---- many calls -------------------------------------------------------------------------------------------

TEST(HiredisConnection, carries_any_bytes_both_ways) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    const std::string zeros("\0a\0", 3);
    std::string all;
    for (int i = 0; i < 256; ++i) all += static_cast<char>(i);
    std::string large;
    while (large.size() < 1024 * 1024) large += all;
    for (const std::string& bytes : {zeros, std::string{"\r\n$3\r\n"}, std::string{}, all, large}) {
        EXPECT_EQ(text(run(connection, {"SET", bytes, bytes})), "OK");
        const Outcome outcome = run(connection, {"GET", bytes});
        ASSERT_TRUE(outcome.has_reply()) << text(outcome);
        EXPECT_TRUE(outcome.reply() == Reply::string(bytes)) << bytes.size() << " bytes";
    }
}

TEST(HiredisConnection, gives_a_server_error_as_a_reply_and_goes_on) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    const Outcome outcome = run(connection, {"EVALSHA", std::string(40, 'f'), "0"});
    ASSERT_TRUE(outcome.has_reply()) << text(outcome);
    EXPECT_TRUE(outcome.reply().is(Reply::Kind::error));
    EXPECT_TRUE(outcome.reply().text().starts_with("NOSCRIPT "));
    const Outcome nested = run(connection, {"EVAL", "return {1, {redis.error_reply('ERR x')}, false}", "0"});
    ASSERT_TRUE(nested.has_reply()) << text(nested);
    EXPECT_EQ(nested.reply(),
              Reply::array({Reply::integer(1), Reply::array({Reply::error("ERR x")}), Reply::nil()}));
    EXPECT_EQ(tcp_clients(server), 1);
}

TEST(HiredisConnection, executes_every_command_once_in_a_storm_of_signals) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    const SignalStorm storm;
    int answered = 0;
    for (int i = 1; i <= 2000; ++i) answered += text(run(connection, {"INCR", "n"})) == std::to_string(i);
    for (int i = 0; i < 20; ++i) answered += text(run(connection, {"BLPOP", "none", "0.01"})) == "(nil)";
    EXPECT_EQ(answered, 2020);
    EXPECT_EQ(server.cli({"GET", "n"}), "2000");
    EXPECT_GT(SignalStorm::count(), 100);
}

TEST(HiredisConnection, serves_many_threads_and_gives_each_its_own_reply) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    std::atomic<int> own = 0;
    std::vector<std::thread> threads;
    for (int t = 0; t < 8; ++t) {
        threads.emplace_back([&, t] {
            for (int i = 0; i < 500; ++i) {
                run(connection, {"INCR", "n"});
                const std::string word = std::to_string(t) + ":" + std::to_string(i);
                own += text(run(connection, {"ECHO", word})) == word;
            }
        });
    }
    for (std::thread& each : threads) each.join();
    EXPECT_EQ(own, 4000);
    EXPECT_EQ(server.cli({"GET", "n"}), "4000");
    EXPECT_EQ(tcp_clients(server), 1);
}

TEST(HiredisConnection, serves_many_threads_though_each_reply_makes_it_look_whether_the_server_has_hung_up) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    std::atomic<int> own = 0;
    std::vector<std::thread> threads;
    for (int t = 0; t < 8; ++t) {
        threads.emplace_back([&, t] {
            for (int i = 0; i < 1000; ++i) {
                const std::string word = std::to_string(t) + "-" + std::to_string(i);
                own += contains(text(run(connection, {word})), "'" + word + "'");  // an unknown command
            }
        });
    }
    for (std::thread& each : threads) each.join();
    EXPECT_EQ(own, 8000);
    EXPECT_EQ(tcp_clients(server), 1);
}

// ---- the parts --------------------------------------------------------------------------------------------

TEST(StepTimeout, is_rounded_up_and_never_overflows) {
    const TimePoint now = SteadyClock::now();
    const auto poll_timeout = [](TimePoint at, Deadline deadline) {
        return kunci::detail::redis::Limit{deadline}.poll_timeout(at);
    };
    EXPECT_EQ(poll_timeout(now, now + 1ns), 1);
    EXPECT_EQ(poll_timeout(now, now + 3ms), 3);
    EXPECT_EQ(poll_timeout(now, now), 0);
    EXPECT_EQ(poll_timeout(now, TimePoint::min()), 0);
    EXPECT_EQ(poll_timeout(now, TimePoint::max()), 1000);
    EXPECT_EQ(poll_timeout(TimePoint::min(), TimePoint::max()), 1000);
}

/// Two sockets connected to each other.
struct SocketPair {
    SocketPair() {
        int fds[2];
        if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds) != 0) {
            throw std::runtime_error("socketpair");
        }
        ours = kunci::detail::redis::Socket{fds[0]};
        theirs = kunci::detail::redis::Socket{fds[1]};
    }

    kunci::detail::redis::Socket ours;
    kunci::detail::redis::Socket theirs;
};

TEST(Socket, delivers_its_last_words_although_there_are_bytes_that_nobody_read) {
    SocketPair pair;
    EXPECT_TRUE(ScriptedServer::write(pair.theirs.fd(), std::string(50000, 'x')));
    EXPECT_TRUE(ScriptedServer::write(pair.ours.fd(), "last words"));
    pair.ours.finish();
    EXPECT_EQ(ScriptedServer::read(pair.theirs.fd(), "words"), "last words");
    char byte = 0;
    EXPECT_EQ(::recv(pair.theirs.fd(), &byte, 1, 0), 0);  // an orderly end, no reset
}

TEST(Session, looks_once_after_the_deadline_however_much_there_is_to_read) {
    using namespace kunci::detail::redis;
    SocketPair pair;
    const int ours = pair.ours.fd();
    EXPECT_TRUE(ScriptedServer::write(pair.theirs.fd(), "$1000000\r\n" + std::string(100000, 'x')));
    Session session{Stream{std::move(pair.ours)}};
    std::vector<Reply> replies;
    const std::optional<SessionError> error = session.receive(replies, TimePoint::min());
    EXPECT_TRUE(replies.empty());
    ASSERT_TRUE(error);
    EXPECT_TRUE(error->code == Errc::no_answer);
    char byte = 0;
    EXPECT_EQ(::recv(ours, &byte, 1, MSG_PEEK), 1);  // it did not go on for as long as there were bytes
}

TEST(Session, gives_a_reply_that_is_there_already_however_late_it_is_asked_for) {
    using namespace kunci::detail::redis;
    SocketPair pair;
    EXPECT_TRUE(ScriptedServer::write(pair.theirs.fd(), ":7\r\n"));
    Session session{Stream{std::move(pair.ours)}};
    std::vector<Reply> replies;
    EXPECT_FALSE(session.receive(replies, TimePoint::min()));
    EXPECT_EQ(replies, std::vector<Reply>{Reply::integer(7)});
}

TEST(Login, hears_why_a_server_closed_the_connection_before_it_was_greeted) {
    using namespace kunci::detail::redis;
    SocketPair pair;
    EXPECT_TRUE(ScriptedServer::write(pair.theirs.fd(), "-ERR max number of clients reached\r\n"));
    pair.theirs.finish();
    Session session{Stream{std::move(pair.ours)}};
    const Login login{parse_redis_url("redis://h/1")};
    const std::optional<Fault> fault = login.exchange(session, "here: ", within(patience));
    ASSERT_TRUE(fault);
    EXPECT_EQ(fault->code, Errc::too_many_clients);
    EXPECT_EQ(fault->message, "here: SELECT: ERR max number of clients reached");
}

TEST(Login, refuses_a_server_whose_info_has_no_uptime_if_min_uptime_is_set) {
    using namespace kunci::detail::redis;
    const Login login{parse_redis_url("redis://h/1"), {.min_uptime = 60s}};
    const auto refusal_of = [&](const std::string& info) {
        SocketPair pair;
        const std::string size = std::to_string(info.size());
        EXPECT_TRUE(ScriptedServer::write(pair.theirs.fd(), "+OK\r\n$" + size + "\r\n" + info + "\r\n"));
        Session session{Stream{std::move(pair.ours)}};
        const std::optional<Fault> fault = login.exchange(session, "", within(patience));
        EXPECT_NE(session.server_started_by.has_value(), fault.has_value());
        return fault ? make_error_code(fault->code).message() + ": " + fault->message : "";
    };
    EXPECT_EQ(refusal_of("# Server\r\nuptime_in_seconds:7\r\n"), "");
    for (const std::string info :
         {"", "# Server\r\n", "uptime_in_seconds:\r\n", "uptime_in_seconds:61x\r\n"}) {
        EXPECT_EQ(refusal_of(info), make_error_code(Errc::misconfigured).message() +
                                        ": INFO for min_uptime: no uptime_in_seconds in the reply");
    }
}

TEST(Login, tells_the_refusals_of_a_server_apart) {
    using kunci::detail::redis::classify_refusal;
    EXPECT_EQ(classify_refusal("AUTH", "WRONGPASS invalid"), Errc::wrong_password);
    for (const char* error :
         {"ERR invalid password", "ERR Client sent AUTH, but no password is set",
          "ERR AUTH <password> called without any password configured for the default user.",
          "ERR unknown command 'auth'"})
        EXPECT_EQ(classify_refusal("AUTH", error), Errc::not_permitted) << error;
    EXPECT_EQ(classify_refusal("AUTH", "ERR max number of clients reached"), Errc::too_many_clients);
    EXPECT_EQ(classify_refusal("AUTH", "BUSY Redis is busy"), Errc::script_running);
    EXPECT_EQ(classify_refusal("AUTH", "DENIED Redis is running in protected mode"), Errc::not_permitted);
    EXPECT_EQ(classify_refusal("SELECT", "NOPERM this user has no permissions"), Errc::acl_denied);
    EXPECT_EQ(classify_refusal("SELECT", "ERR SELECT is not allowed in cluster mode"),
              Errc::no_such_database);
    EXPECT_EQ(classify_refusal("SELECT", "MASTERDOWN Link with MASTER is down"), Errc::master_down);
    EXPECT_EQ(classify_refusal("ROLE", "ERR unknown command 'HELLO'"), Errc::misconfigured);
    EXPECT_EQ(classify_refusal(kunci::detail::redis::trying_wait, "unsupported command 'WAIT'"),
              Errc::misconfigured);
}

TEST(Login, takes_an_error_that_is_not_about_its_step_for_an_unknown_one) {
    namespace redis = kunci::detail::redis;
    for (const std::string_view step : std::vector<std::string_view>{
             "AUTH", "SELECT", "ROLE", redis::asking_for_uptime, redis::trying_wait, "PING"}) {
        for (const char* error : {"ERR max requests limit exceeded. Limit: 9",
                                  "ERR This database is rate-limited; wait, or ask for more information"})
            EXPECT_EQ(redis::classify_refusal(step, error), Errc::server_refused) << step << ": " << error;
    }
}

TEST(ForeignProtocol, knows_a_server_by_its_first_bytes) {
    EXPECT_EQ(foreign_protocol("HTTP/1.1 400 Bad Request\r\n"), "an HTTP server");
    EXPECT_EQ(foreign_protocol("SSH-2.0-OpenSSH_9.2p1\r\n"), "an SSH server");
    EXPECT_EQ(foreign_protocol("ERROR\r\nERROR\r\n"), "memcached");
    EXPECT_EQ(foreign_protocol("\x15\x03\x01\0\x02\x02\x46"sv), wants_tls);
    EXPECT_EQ(foreign_protocol("220 mail.example.com ESMTP\r\n"), "another kind of server");
}

TEST(ForeignProtocol, knows_mysql_although_its_packets_may_begin_like_a_reply) {
    EXPECT_EQ(foreign_protocol("\x4a\0\0\0\x0a"
                               "8.0.36\0"sv),
              "MySQL");
    EXPECT_EQ(foreign_protocol("$\0\0\0\x0a"
                               "5.0\0"sv),
              "MySQL");
    EXPECT_EQ(foreign_protocol("\x45\0\0\0\xff\x6a\x04Host"sv), "MySQL");
}

TEST(ForeignProtocol, finds_nothing_foreign_in_what_a_redis_may_say) {
    for (const auto bytes :
         {""sv, "+OK\r\n"sv, "+"sv, "-ERR max number of clients reached\r\n"sv, ":1\r\n"sv, "$-1\r\n"sv,
          "$3\r\n\0\0\x0a\r\n"sv, "*2\r\n:1\r\n:-2\r\n"sv, "_\r\n"sv, "$"sv}) {
        EXPECT_EQ(foreign_protocol(bytes), "") << bytes;
    }
}

TEST(IdleLink, has_half_of_the_time) {
    using kunci::detail::redis::wait_on_idle_link;
    const TimePoint now = SteadyClock::now();
    EXPECT_EQ(wait_on_idle_link(now, now + 1s), now + 500ms);
    EXPECT_EQ(wait_on_idle_link(now, now - 1s), now);
    EXPECT_LT(wait_on_idle_link(now, TimePoint::max()), TimePoint::max());
}

TEST(Backoff, grows_from_10_to_250_ms_with_jitter_and_starts_again_after_a_success) {
    kunci::detail::redis::Backoff backoff;
    EXPECT_EQ(backoff.retry_at(), TimePoint::min());
    const TimePoint now = SteadyClock::now();
    for (int round = 0; round < 2; ++round) {
        for (const Duration longest : {10ms, 20ms, 40ms, 80ms, 160ms, 250ms, 250ms}) {
            backoff.failed(now);
            EXPECT_LE(backoff.retry_at(), now + longest);
            EXPECT_GE(backoff.retry_at(), now + longest / 2);
        }
        backoff.succeeded();
        EXPECT_EQ(backoff.retry_at(), TimePoint::min());
    }
}

/// A name server in the test's hands. It is shared with the look-up threads, which may outlive the test.
struct NameServer {
    std::mutex mutex;
    std::condition_variable changed;
    bool answers = false;  // guarded by mutex
    bool fails = false;    // guarded by mutex
    int asked = 0;         // guarded by mutex
    bool takes_signals = false;

    kunci::detail::redis::Addresses look_up(const std::string& /*host*/, std::uint16_t port) {
        sigset_t blocked;
        ::pthread_sigmask(SIG_BLOCK, nullptr, &blocked);
        std::unique_lock lock{mutex};
        ++asked;
        takes_signals = takes_signals || ::sigismember(&blocked, SIGALRM) == 0;
        changed.notify_all();
        changed.wait(lock, [this] { return answers; });
        if (fails) return {{}, "name look-up: try again", true};
        return kunci::detail::redis::get_addresses("127.0.0.1", port, AI_NUMERICHOST);
    }

    void set(bool& flag, bool value) {
        const std::lock_guard lock{mutex};
        flag = value;
        changed.notify_all();
    }
};

class SlowNames : public ::testing::Test {
  protected:
    SlowNames() = default;
    ~SlowNames() override { names->set(names->answers, true); }

    std::shared_ptr<NameServer> names = std::make_shared<NameServer>();
    kunci::detail::redis::Resolver resolver{
        parse_redis_url("redis://slow.example"),
        [names = names](const std::string& host, std::uint16_t port) { return names->look_up(host, port); }};
};

TEST_F(SlowNames, do_not_hold_the_caller_beyond_the_deadline_and_do_not_pile_up) {
    const Duration lateness = least_lateness([&] {
        const Deadline deadline = within(30ms);
        const auto found = resolver.resolve(deadline);
        EXPECT_TRUE(found.endpoints.empty());
        EXPECT_EQ(found.code, Errc::name_timeout);
        EXPECT_GE(SteadyClock::now(), deadline);
        return deadline;
    });
    EXPECT_LT(lateness, Bound{50ms});
    names->set(names->answers, true);
    EXPECT_EQ(resolver.resolve(within(patience)).endpoints.size(), 1U);
    EXPECT_EQ(names->asked, 1) << repeat_if_stalled(1s);
    EXPECT_FALSE(names->takes_signals);
}

TEST_F(SlowNames, are_looked_up_again_if_the_late_answer_is_old) {
    EXPECT_TRUE(resolver.resolve(within(1ms)).endpoints.empty());
    names->set(names->answers, true);
    let_pass(1100ms);
    names->set(names->fails, true);
    EXPECT_EQ(resolver.resolve(within(patience)).endpoints.size(), 1U) << repeat_if_stalled(50ms);
    EXPECT_EQ(names->asked, 2) << repeat_if_stalled(50ms);
}

TEST_F(SlowNames, leave_the_last_good_addresses_and_the_time_to_use_them) {
    names->set(names->answers, true);
    ASSERT_EQ(resolver.resolve(within(patience)).endpoints.size(), 1U);
    names->set(names->fails, true);
    EXPECT_EQ(resolver.resolve(within(patience)).endpoints.size(), 1U);
    names->set(names->answers, false);
    const Deadline deadline = within(200ms);
    EXPECT_EQ(resolver.resolve(deadline).endpoints.size(), 1U);
    EXPECT_LT(SteadyClock::now() - deadline, Bound{0ms});
}

}  // namespace
}  // namespace kunci::test
