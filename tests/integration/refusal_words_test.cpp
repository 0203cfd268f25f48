// How old, full and foreign servers turn a connection away, and what the user is told.

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "support/outcomes.hpp"
#include "support/over_tls.hpp"
#include "support/redis_server.hpp"
#include "support/reserved_port.hpp"
#include "support/resp_framer.hpp"
#include "support/scripted_server.hpp"
#include "support/stand_in.hpp"
#include "support/temporary_directory.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <optional>
#include <string>

namespace kunci::test {
namespace {

/// What becomes of PING at a server that answers the first command with this error.
Outcome ping_refused_with(const std::string& error, const std::string& login) {
    const ScriptedServer server{
        {ScriptedServer::answer(login.empty() ? "PING\r\n" : "pw\r\n", "-" + error + "\r\n")}};
    HiredisConnection connection{"redis://" + login + "127.0.0.1:" + std::to_string(server.port())};
    return run(connection, {"PING"});
}

TEST(RefusalWords, of_upstash_for_too_many_clients_are_known_in_the_greeting_and_as_the_first_reply) {
    for (const std::string login : {":pw@", ""}) {
        const Outcome outcome = ping_refused_with("ERR max concurrent connections exceeded", login);
        EXPECT_TRUE(is_not_sent(outcome, Errc::too_many_clients)) << text(outcome);
    }
}

TEST(RefusalWords, of_redis_5_for_a_user_come_with_the_advice_to_leave_it_out) {
    const std::string error = "ERR wrong number of arguments for 'auth' command";
    const Outcome with_user = ping_refused_with(error, "default:pw@");
    EXPECT_TRUE(is_not_sent(with_user, Errc::not_permitted)) << text(with_user);
    EXPECT_TRUE(contains(text(with_user), "leave out the user")) << text(with_user);
    EXPECT_FALSE(contains(text(ping_refused_with(error, ":pw@")), "leave out the user"));
}

TEST(RefusalWords, that_are_unknown_in_a_later_login_do_not_end_a_wait_without_a_limit) {
    std::atomic<bool> is_limited{false};
    const StandIn provider{[&](const std::string& request) -> std::optional<Reply> {
        const bool is_login = RespFramer::name_of(request) == "AUTH";
        if (!is_limited) return is_login ? std::optional{Reply::status("OK")} : std::nullopt;
        if (!is_login) throw StandIn::HangUp{};
        is_limited = false;
        return Reply::error("ERR this database is rate-limited");
    }};
    RedisLock locks{HiredisConnection{"redis://:pw@127.0.0.1:" + std::to_string(provider.port())},
                    {.operation_timeout = std::chrono::seconds{10}}};
    ASSERT_TRUE(locks.lock("first").release());
    is_limited = true;
    EXPECT_TRUE(locks.lock("second", {.wait_timeout = TimeSpan::max()}).held());
    EXPECT_FALSE(is_limited);
}

TEST(ReplyLimit, is_small_for_the_login) {
    const ScriptedServer server{{ScriptedServer::answer("pw\r\n", "$2000000\r\n")}};
    HiredisConnection connection{"redis://:pw@127.0.0.1:" + std::to_string(server.port())};
    const Outcome outcome = run(connection, {"PING"});
    EXPECT_TRUE(is_not_sent(outcome)) << text(outcome);
    EXPECT_TRUE(contains(text(outcome), "larger than the limit of 1048576 bytes")) << text(outcome);
}

TEST(ReplyLimit, is_large_for_the_commands_after_a_login) {
    const RedisServer server{{"--requirepass", "pw"}};
    server.command({"SETRANGE", "k", "2999999", "x"});
    HiredisConnection connection{scheme() + ":pw@127.0.0.1:" + std::to_string(server.port())};
    EXPECT_EQ(text(run(connection, {"GET", "k"})).size(), 3'000'000U);
}

#ifdef KUNCI_TLS

TEST(RefusalWords, that_a_full_server_cannot_send_before_the_handshake_are_guessed) {
    const TemporaryDirectory directory;
    const std::string path = directory.file("server");
    Certificate{Certificate::Content{}}.write(path);
    const ReservedPort port;
    const RedisServer server{tls_options(port.number(), path, path)};
    RawClient only_client = server.control();
    ASSERT_EQ(to_text(only_client.command({"CONFIG", "SET", "maxclients", "1"})), "OK");
    HiredisConnection connection{"rediss://127.0.0.1:" + std::to_string(port.number()),
                                 {.tls_ca_file = path + ".crt"}};
    const Outcome outcome = run(connection, {"PING"});
    EXPECT_TRUE(is_not_sent(outcome, Errc::unreachable)) << text(outcome);
    EXPECT_TRUE(contains(text(outcome), "maxclients")) << text(outcome);
}

TEST(RecordIo, has_one_type_that_openssl_gives_to_nobody_else) {
    const int type = kunci::detail::redis::record_io_type();
    const int index = type & ~BIO_TYPE_SOURCE_SINK;
    EXPECT_GE(index, BIO_TYPE_START);
    EXPECT_GT(::BIO_get_new_index(), index);
    EXPECT_EQ(kunci::detail::redis::record_io_type(), type);
}

#endif

}  // namespace
}  // namespace kunci::test
