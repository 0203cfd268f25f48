#include <kunci/hiredis.hpp>

#include "support/locks_on_redis.hpp"
#include "support/outcomes.hpp"
#include "support/over_tls.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"
#include "support/reserved_port.hpp"
#include "support/scripted_server.hpp"
#include "support/sentinel_group.hpp"
#include "support/slack.hpp"

#include <gtest/gtest.h>

#ifdef KUNCI_TLS
#include <kunci/engine/redis/tls/tls_context.hpp>
#include <kunci/engine/redis/tls/tls_stream.hpp>

#include "support/certificate.hpp"

#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <thread>
#include <tuple>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using Content = Certificate::Content;
using Way = Relay::Way;

/// Certificates in a directory, and servers that show them on a port for TLS, beside their plain one.
class Tls : public ::testing::Test {
  protected:
    Tls() {
        authority_.write(file("authority"));
        stranger_.write(file("stranger"));
        issue("server");
        issue("client", {.subject = "client", .names = ""});
    }

    [[nodiscard]] std::string file(const std::string& name) const { return directory_.file(name); }

    /// A certificate that the authority has signed.
    void issue(const std::string& name, const Content& content = {}) const {
        Certificate{content, authority_}.write(file(name));
    }

    /// Options for a server that shows the certificate with this name.
    [[nodiscard]] std::vector<std::string> showing(const std::string& name,
                                                   const std::vector<std::string>& more = {}) const {
        std::vector<std::string> options = tls_options(port_, file(name), file("authority"));
        options.insert(options.end(), more.begin(), more.end());
        return options;
    }

    [[nodiscard]] std::string url(const std::string& login = "",
                                  const std::string& host = "127.0.0.1") const {
        return "rediss://" + login + host + ":" + std::to_string(port_);
    }

    [[nodiscard]] HiredisOptions trusting(const std::string& authority) const {
        return {.tls_ca_file = file(authority + ".crt")};
    }
    [[nodiscard]] HiredisOptions showing_to_server(const std::string& name) const {
        return {.tls_ca_file = file("authority.crt"),
                .tls_cert_file = file(name + ".crt"),
                .tls_key_file = file(name + ".key")};
    }

    /// What a server is refused for.
    [[nodiscard]] std::string refusal_of_server(const HiredisOptions& options, const std::string& url) const {
        HiredisConnection connection{url, options};
        const Outcome outcome = run(connection, {"PING"});
        EXPECT_TRUE(is_not_sent(outcome, Errc::tls_failed)) << text(outcome);
        return text(outcome);
    }

    TemporaryDirectory directory_;
    ReservedPort reserved_;
    const int port_ = reserved_.number();
    Certificate authority_{{.subject = "Our authority", .names = ""}};
    Certificate stranger_{{.subject = "Some stranger", .names = ""}};
};

TEST_F(Tls, is_used_with_the_connection_strings_of_other_clients) {
    const RedisServer server{showing("server", {"--requirepass", "a+b/c="})};
    const std::string port = std::to_string(port_);
    RawClient raw = server.control();
    raw.command({"AUTH", "a+b/c="});
    raw.command({"SELECT", "2"});
    for (const std::string& string : {
             "127.0.0.1:" + port + ",password=a+b/c=,ssl=True,abortConnect=False,defaultDatabase=2",
             "redis://127.0.0.1:" + port + "/2?password=a+b/c=&ssl=True",
             "redis-cli --tls -p " + port + " -a a+b/c= -n 2",
             "export REDIS_URL=\"tls://:a+b%2Fc=@127.0.0.1:" + port + "?database=2\"\n",
         }) {
        HiredisConnection connection{string, trusting("authority")};
        EXPECT_EQ(text(run(connection, {"SET", "k", "v"})), "OK") << string;
        EXPECT_EQ(raw.command({"DEL", "k"}), Reply::integer(1)) << string;
    }
}

TEST_F(Tls, is_not_dropped_by_the_advice_on_a_placeholder_user) {
    const RedisServer server{showing("server", {"--requirepass", "tops3cret"})};
    HiredisConnection refused{url("h:tops3cret@") + "/2", trusting("authority")};
    const std::string message = text(run(refused, {"PING"}));
    EXPECT_TRUE(contains(message, "without the user: ...://:PASSWORD@...")) << message;
    EXPECT_FALSE(contains(message, "redis://") || contains(message, "tops3cret")) << message;
    HiredisConnection advised{url(":tops3cret@") + "/2", trusting("authority")};
    EXPECT_EQ(text(run(advised, {"PING"})), "PONG");
}

TEST_F(Tls, carries_any_bytes_both_ways_for_a_user_with_a_password) {
    const RedisServer server{showing("server", {"--user", "worker", "on", ">pw", "~*", "+@all"})};
    HiredisConnection connection{url("worker:pw@") + "/2", trusting("authority")};
    for (const std::size_t size : {0U, 1U, 16384U, 5'000'000U}) {
        std::string bytes(size, '\0');
        for (std::size_t i = 0; i < size; ++i) bytes[i] = static_cast<char>(i * 31 / 7);
        EXPECT_EQ(text(run(connection, {"SET", "k", bytes})), "OK");
        const Outcome outcome = run(connection, {"GET", "k"});
        ASSERT_TRUE(outcome.has_reply()) << text(outcome);
        EXPECT_TRUE(outcome.reply() == Reply::string(bytes)) << size << " bytes";
    }
    RawClient raw = server.control();
    raw.command({"SELECT", "2"});
    EXPECT_EQ(raw.command({"EXISTS", "k"}), Reply::integer(1));
    EXPECT_EQ(tcp_clients(server), 1);
}

TEST_F(Tls, can_be_for_the_master_alone_and_not_for_its_sentinel) {
    const RedisServer master{showing("server")};
    const Sentinel sentinel{"sentinel monitor m 127.0.0.1 " + std::to_string(port_) + " 2"};
    HiredisOptions options = trusting("authority");
    options.sentinel_without_tls = true;
    HiredisConnection connection{"rediss+sentinel://" + sentinel.address() + "/m", options};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    EXPECT_TRUE(contains(refusal(url(), options), "redis+sentinel://"));
}

// ---- who the server is ------------------------------------------------------------------------------------

TEST_F(Tls, refuses_a_certificate_for_another_name_and_tells_both) {
    issue("elsewhere",
          {.subject = "cache", .names = "DNS:cache.example.com,DNS:*.db.example.com,IP:10.0.0.1"});
    const RedisServer server{showing("elsewhere")};
    for (const std::string host : {"127.0.0.1", "localhost"}) {
        EXPECT_TRUE(
            contains(refusal_of_server(trusting("authority"), url("", host)),
                     "is for 'cache.example.com', '*.db.example.com', '10.0.0.1', not for '" + host + "'"));
    }
    for (const auto& [name, fits] : {std::pair{"cache.example.com", true},
                                     {"cache.example.com.", true},
                                     {"one.db.example.com", true},
                                     {"10.0.0.1", true},
                                     {"db.example.com", false},
                                     {"two.one.db.example.com", false},
                                     {"10.0.0.2", false}}) {
        HiredisOptions through_a_tunnel = trusting("authority");
        through_a_tunnel.tls_server_name = name;
        HiredisConnection connection{url(), through_a_tunnel};
        EXPECT_EQ(run(connection, {"PING"}).has_reply(), fits) << name;
    }
}

TEST_F(Tls, refuses_a_certificate_within_one_round_trip) {
    issue("elsewhere", {.names = "DNS:elsewhere"});
    const RedisServer server{showing("elsewhere")};
    Relay link{port_, true};
    link.delay(Way::both, 500ms, 500ms);
    const auto took =
        time_of([&] { static_cast<void>(refusal_of_server(trusting("authority"), link.url())); });
    EXPECT_GE(took, 1s);
    EXPECT_LT(took, 1s + slack);
}

TEST_F(Tls, refuses_a_certificate_that_is_not_valid_now_or_not_signed_by_who_is_trusted) {
    issue("old", {.valid_from = -48h, .valid_until = -24h});
    issue("new", {.valid_from = 24h, .valid_until = 48h});
    for (const auto& [name, authority, complaint] :
         {std::tuple{"old", "authority", "the server's certificate has expired on '"},
          {"new", "authority", "check this machine's clock"},
          {"server", "stranger", "is signed by 'CN = Our authority', which is not trusted"},
          {"stranger", "authority", "is signed by 'CN = Some stranger', which is not trusted"}}) {
        const RedisServer server{showing(name)};
        const std::string told = refusal_of_server(trusting(authority), url());
        EXPECT_TRUE(contains(told, complaint)) << told;
        HiredisOptions careless = trusting(authority);
        careless.tls_dangerously_accept_anybody = true;
        HiredisConnection anybody{url(), careless};
        EXPECT_EQ(text(run(anybody, {"PING"})), "PONG");
    }
}

TEST_F(Tls, finds_authorities_by_their_hash_in_a_directory) {
    const RedisServer server{showing("server")};
    HiredisOptions options{.tls_ca_directory = directory_.path()};
    EXPECT_TRUE(contains(refusal_of_server(options, url()), "which is not trusted"));
    std::filesystem::copy_file(file("authority.crt"), file(authority_.hash() + ".0"));
    HiredisConnection connection{url(), options};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

TEST_F(Tls, asks_the_server_for_the_name_that_it_expects_unless_that_is_an_address) {
    const auto asked = [](const std::string& url, const HiredisOptions& options = {}) {
        const kunci::detail::redis::Target target{url, options};
        const auto session = kunci::detail::redis::TlsContext{target}.start();
        const char* name = ::SSL_get_servername(session.get(), TLSEXT_NAMETYPE_host_name);
        return std::string{name != nullptr ? name : ""};
    };
    EXPECT_EQ(asked("rediss://db.example.com."), "db.example.com");
    EXPECT_EQ(asked("rediss://127.0.0.1", {.tls_server_name = "db.example.com"}), "db.example.com");
    EXPECT_EQ(asked("rediss://127.0.0.1"), "");
    EXPECT_EQ(asked("rediss://[fe80::1%25eth0]"), "");
}

// ---- who we are -------------------------------------------------------------------------------------------

TEST_F(Tls, shows_its_certificate_to_a_server_that_asks_for_one) {
    for (const std::string version : {"TLSv1.2", "TLSv1.3"}) {
        const RedisServer server{
            showing("server", {"--tls-auth-clients", "yes", "--tls-protocols", version})};
        const std::string nameless = refusal_of_server(trusting("authority"), url());
        EXPECT_TRUE(contains(nameless, "set tls_cert_file and tls_key_file")) << nameless;
        HiredisOptions careless;
        careless.tls_dangerously_accept_anybody = true;
        const std::string still_nameless = refusal_of_server(careless, url());
        EXPECT_TRUE(contains(still_nameless, "set tls_cert_file and tls_key_file")) << still_nameless;
        const std::string unknown = refusal_of_server(showing_to_server("stranger"), url());
        EXPECT_TRUE(contains(unknown, "does not accept the certificate in tls_cert_file")) << unknown;
        HiredisConnection known{url(), showing_to_server("client")};
        EXPECT_EQ(text(run(known, {"PING"})), "PONG");
    }
}

TEST_F(Tls, shows_the_whole_chain_of_its_certificate) {
    const RedisServer server{showing("server", {"--tls-auth-clients", "yes"})};
    const Certificate intermediate{{.subject = "Our team", .names = "", .is_intermediate = true}, authority_};
    intermediate.write(file("team"));
    Certificate{{.subject = "member", .names = ""}, intermediate}.write(file("member"));
    EXPECT_PRED2(contains, refusal_of_server(showing_to_server("member"), url()),
                 "does not accept the certificate");

    std::ofstream{file("member.crt"), std::ios::app} << std::ifstream{file("team.crt")}.rdbuf();
    HiredisConnection connection{url(), showing_to_server("member")};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

TEST_F(Tls, names_the_option_if_its_own_certificate_has_expired) {
    const RedisServer server{showing("server", {"--tls-auth-clients", "yes"})};
    issue("expired", {.valid_from = -48h, .valid_until = -24h});
    EXPECT_PRED2(contains, refusal_of_server(showing_to_server("expired"), url()),
                 "does not accept the certificate in tls_cert_file");
}

TEST_F(Tls, refuses_files_that_cannot_be_used_and_says_why) {
    std::ofstream{file("empty.crt")} << "no certificate\n";
    std::ofstream{file("damaged.crt")} << "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n";
    std::ofstream{file("der.key")} << "\x30\x81\x87\x02\x01";
    std::ofstream{file("damaged.key")} << "-----BEGIN PRIVATE KEY-----\nMIIB\n-----END PRIVATE KEY-----\n";
    stranger_.write(file("locked"), "passphrase");
    Certificate{{.key = EVP_PKEY_RSA}, authority_}.write(file("other-kind"));
    const std::string certificate = file("client.crt");
    const std::vector<std::pair<HiredisOptions, std::string>> useless{
        {{.tls_ca_file = file("none")}, "tls_ca_file '" + file("none") + "' cannot be used: No such file"},
        {{.tls_ca_file = file(".")}, "cannot be used: Is a directory"},
        {{.tls_ca_file = file("empty.crt")}, "it contains no certificate in PEM format"},
        {{.tls_ca_file = file("damaged.crt")}, "tls_ca_file '"},
        {{.tls_ca_file = "/dev/zero"}, "tls_ca_file '/dev/zero' cannot be used: it has more than 16 MiB"},
        {{.tls_cert_file = "/dev/zero"}, "tls_cert_file '/dev/zero' cannot be used: it has more than 16 MiB"},
        {{.tls_key_file = "/dev/zero"}, "tls_key_file '/dev/zero' cannot be used: it has more than 16 MiB"},
        {{.tls_ca_directory = file("none")}, "tls_ca_directory '"},
        {{.tls_cert_file = certificate}, "tls_cert_file and tls_key_file need each other"},
        {{.tls_cert_file = certificate, .tls_key_file = file("server.key")}, "tls_key_file '"},
        {{.tls_cert_file = certificate, .tls_key_file = file("other-kind.key")},
         "it does not belong to tls_cert_file"},
        {{.tls_server_name = "."}, "no certificate can bear the name ''"},
        {{.tls_server_name = ".example.com"}, "no certificate can bear the name '.example.com'"},
        {{.tls_cert_file = certificate, .tls_key_file = certificate},
         "it contains no private key in PEM format"},
        {{.tls_cert_file = certificate, .tls_key_file = "/dev/null"},
         "tls_key_file '/dev/null' cannot be used: it is empty"},
        {{.tls_cert_file = certificate, .tls_key_file = file("der.key")},
         "it contains no private key in PEM format"},
        {{.tls_cert_file = certificate, .tls_key_file = file("damaged.key")}, "its private key is damaged"},
        {{.tls_cert_file = certificate, .tls_key_file = file("locked.key")}, "it has a passphrase"}};
    for (const auto& [options, complaint] : useless) {
        EXPECT_TRUE(contains(refusal(url(), options), complaint)) << refusal(url(), options);
    }
}

TEST_F(Tls, finds_its_authority_at_the_end_of_a_large_bundle_without_line_ends_between_its_files) {
    const auto pem_of = [this](const std::string& name) {
        std::string pem;
        std::getline(std::ifstream{file(name)}, pem, '\0');
        return pem.substr(0, pem.find_last_not_of('\n') + 1);
    };
    const std::string stranger = pem_of("stranger.crt");
    std::ofstream{file("bundle.crt")} << std::string(1'000'000, '#') << '\n'
                                      << stranger << stranger << pem_of("authority.crt");
    const RedisServer server{showing("server")};
    HiredisConnection connection{url(), trusting("bundle")};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

TEST_F(Tls, uses_renewed_certificates_without_a_restart) {
    issue("short-lived", {.valid_until = 24h});
    RedisServer server{showing("server", {"--tls-auth-clients", "yes"})};
    HiredisConnection connection{url(), showing_to_server("short-lived")};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    authority_ = Certificate{{.subject = "Our new authority", .names = ""}};
    for (const char* each : {"server", "short-lived"}) issue(each);
    std::ofstream{file("short-lived.key")} << "half of it";
    authority_.write(file("authority"));
    server.restart();
    EXPECT_FALSE(run(connection, {"PING"}).has_reply()) << "the new key is not there yet";
    issue("short-lived");
    EXPECT_EQ(insist(connection, {"PING"}), Reply::status("PONG"));
}

TEST_F(Tls, subscriptions_use_the_authorities_that_the_connection_has_loaded) {
    const RedisServer server{showing("server")};
    std::filesystem::create_directory(file("trusted"));
    std::filesystem::copy_file(file("authority.crt"), file("trusted/" + authority_.hash() + ".0"));
    HiredisConnection connection{url(), {.tls_ca_directory = file("trusted")}};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    std::filesystem::remove(file("trusted/" + authority_.hash() + ".0"));
    for (const char* channel : {"one", "two"})
        EXPECT_TRUE(HiredisConnection::Subscription{connection}.subscribe(channel, within(patience)));
}

TEST_F(Tls, subscription_loads_a_renewed_file_for_all_that_follow) {
    const RedisServer server{showing("server")};
    HiredisConnection connection{url(), trusting("stranger")};
    const auto subscribes = [&] {
        return HiredisConnection::Subscription{connection}.subscribe("news", within(patience));
    };
    EXPECT_FALSE(subscribes());
    authority_.write(file("stranger"));
    EXPECT_TRUE(subscribes());
    std::filesystem::remove(file("stranger.crt"));
    EXPECT_TRUE(subscribes());
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

TEST_F(Tls, checks_the_name_of_each_node_though_they_share_the_authorities) {
    issue("named", {.names = "DNS:localhost"});
    const RedisServer server{showing("named", {"--bind", "127.0.0.1", "127.0.0.2"})};
    const std::string port = std::to_string(port_);
    HiredisConnection connection{"rediss+cluster://localhost:" + port + ",127.0.0.2:" + port,
                                 trusting("authority")};
    const std::string told = text(run(connection, {"PING"}));
    EXPECT_TRUE(contains(told, "localhost:" + port + " (127.0.0.1): ERR This instance")) << told;
    EXPECT_TRUE(contains(told, "127.0.0.2:" + port + ": TLS")) << told;
}

#ifndef __SANITIZE_THREAD__  // it ends a forked child that starts a thread
TEST_F(Tls, forked_child_connects_though_it_may_not_read_the_files_any_more) {
    const RedisServer server{showing("server", {"--tls-auth-clients", "yes"})};
    HiredisConnection connection{url(), showing_to_server("client")};
    EXPECT_EQ(text(run(connection, {"INCR", "n"})), "1");
    for (const char* each : {"authority.crt", "client.crt", "client.key"})
        std::filesystem::remove(file(each));
    const pid_t child = ::fork();
    if (child == 0) ::_exit(run(connection, {"INCR", "n"}).has_reply() ? 0 : 1);
    int status = 0;
    ASSERT_EQ(::waitpid(child, &status, 0), child);
    EXPECT_EQ(status, 0);
    EXPECT_EQ(text(run(connection, {"INCR", "n"})), "3") << "the parent's connection lives on";
}
#endif

// ---- who does not speak TLS, or nothing that we do ----------------------------------------------------------

TEST_F(Tls, tells_a_server_without_it_long_before_the_deadline) {
    for (const std::vector<std::string>& options : {std::vector<std::string>{}, {"--requirepass", "pw"}}) {
        const RedisServer server{options};
        const std::string address = "rediss://127.0.0.1:" + std::to_string(server.port());
        const auto took = time_of([&] {
            const std::string told = refusal_of_server(trusting("authority"), address);
            EXPECT_TRUE(contains(told, "does not speak TLS (should the URL begin with redis://?)")) << told;
        });
        EXPECT_LT(took, patience / 2 + slack);
    }
}

TEST_F(Tls, is_missed_at_once_by_a_client_without_it) {
    const RedisServer server{showing("server")};
    for (const std::string login : {"", ":secret@"}) {
        HiredisConnection connection{"redis://" + login + "127.0.0.1:" + std::to_string(port_)};
        for (int i = 0; i < 2; ++i) {
            const Outcome outcome = run(connection, {"PING"});
            EXPECT_TRUE(is_not_sent(outcome, Errc::not_redis)) << text(outcome);
            EXPECT_TRUE(contains(text(outcome), "should the URL begin with rediss://?")) << text(outcome);
        }
    }
}

TEST_F(Tls, wants_a_version_that_is_safe) {
    // "@SECLEVEL=0": without it such a server has nothing to offer.
    const RedisServer server{
        showing("server", {"--tls-protocols", "TLSv1.1", "--tls-ciphers", "DEFAULT:@SECLEVEL=0"})};
    const std::string told = refusal_of_server(trusting("authority"), url());
    EXPECT_TRUE(contains(told, "wants 1.2 or later")) << told;
}

// ---- faults of the network ----------------------------------------------------------------------------------

TEST_F(Tls, waits_for_a_slow_handshake_until_the_deadline_and_no_longer) {
    RedisServer server{showing("server")};
    HiredisConnection connection{url(), trusting("authority")};
    server.pause();
    const Deadline deadline = within(1s);
    const Outcome late = connection.execute(Command{"PING"}, deadline);
    EXPECT_LT(SteadyClock::now() - deadline, slack);
    EXPECT_TRUE(is_not_sent(late, Errc::connect_timeout)) << text(late);
    const std::jthread recovery{[&] {
        let_pass(1s);
        server.resume();
    }};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

/// Each handshake that a client gives up costs a busy server as much as one that it completes.
TEST_F(Tls, goes_on_with_a_slow_handshake_when_its_calls_have_ended) {
    const RedisServer server{showing("server")};
    Relay link{port_, true};
    HiredisConnection connection{link.url(), trusting("authority")};
    ASSERT_EQ(text(run(connection, {"PING"})), "PONG");
    const auto before = link.bytes(Way::to_server);
    link.hold(Way::to_client);
    connection.reconnect();
    const auto send_in_vain = [&] {
        EXPECT_TRUE(is_not_sent(connection.execute(Command{"PING"}, within(1s)), Errc::connect_timeout));
        return link.bytes(Way::to_server) - before;
    };
    ASSERT_TRUE(poll_until([&] { return send_in_vain() != 0; }, patience));
    const auto hello = link.bytes(Way::to_server) - before;
    for (int i = 0; i < 3; ++i) EXPECT_LT(send_in_vain(), 2 * hello) << "a probe has only a few bytes";
    link.let_go(Way::to_client);
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

TEST_F(Tls, leaves_a_handshake_that_is_stuck_in_a_proxy_once_new_connections_work) {
    const RedisServer server{showing("server")};
    Relay proxy{port_, true};
    HiredisConnection connection{proxy.url(), trusting("authority")};
    proxy.hold(Way::to_server);
    EXPECT_TRUE(is_not_sent(connection.execute(Command{"PING"}, within(100ms))));
    ASSERT_TRUE(poll_until([&] { return proxy.accepted() != 0; }, patience));
    proxy.hold_open_connections();
    proxy.let_go(Way::to_server);
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

/// The server hangs until a probe has ended at another address of its name.
class TlsProbe : public Tls {
  protected:
    [[nodiscard]] bool keeps_the_handshake(const ScriptedServer::Script& answer) const {
        namespace redis = kunci::detail::redis;
        const auto addresses_of = [](int port) {
            return redis::get_addresses("127.0.0.1", static_cast<std::uint16_t>(port), AI_NUMERICHOST)
                .endpoints;
        };
        RedisServer server{showing("server")};
        server.pause();
        const ScriptedServer other{{[&](int fd) {
            ScriptedServer::read(fd, "\r\n");
            answer(fd);
            ScriptedServer::read(fd);
            let_pass(1s);  // time for the client to leave
            server.resume();
        }}};
        std::vector<redis::Endpoint> own = addresses_of(port_);
        redis::Socket socket = redis::ConnectRace{}.run(own, within(patience), within(patience)).socket;
        const auto find_other = [&](const redis::Limit& /*limit*/) { return addresses_of(other.port()); };
        redis::StreamFactory streams{redis::Target{url(), trusting("authority")}};
        return streams.open(std::move(socket), within(patience), true, find_other).has_value();
    }

    static void send_alert(int fd) { ScriptedServer::write(fd, "\x15\x03\x03"); }
};

TEST_F(TlsProbe, that_is_answered_at_once_ends_the_handshake) {
    EXPECT_FALSE(keeps_the_handshake(send_alert)) << repeat_if_stalled(50ms);
}

// As when it is another address of the same crowded server.
TEST_F(TlsProbe, that_is_slow_too_does_not_end_the_handshake) {
    const auto send_late = [](int fd) {
        let_pass(1s);
        send_alert(fd);
    };
    EXPECT_TRUE(keeps_the_handshake(send_late));
}

// As by a load balancer without a backend.
TEST_F(TlsProbe, that_is_only_closed_does_not_end_the_handshake) {
    EXPECT_TRUE(keeps_the_handshake([](int fd) { ::shutdown(fd, SHUT_WR); }));
}

TEST_F(Tls, keeps_the_deadline_against_a_server_that_never_ceases_to_greet) {
    const std::string hello_request{"\x16\x03\x03\0\x04\0\0\0\0", 9};  // which a client may ignore
    ScriptedServer server{{[&](int fd) {
        while (ScriptedServer::write(fd, hello_request)) {
        }
    }}};
    HiredisConnection connection{"rediss://127.0.0.1:" + std::to_string(server.port()),
                                 trusting("authority")};
    const Deadline deadline = within(300ms);
    const Outcome outcome = connection.execute(Command{"PING"}, deadline);
    EXPECT_LT(SteadyClock::now() - deadline, slack);
    EXPECT_TRUE(is_not_sent(outcome, Errc::connect_timeout)) << text(outcome);
}

/// Wherever the stream breaks off, in the handshake or behind it: nothing is executed twice, or without a word of doubt.
TEST_F(Tls, cut_at_any_byte_leaves_no_doubt_that_is_not_told) {
    const RedisServer server{showing("server")};
    Relay link{port_, true};
    HiredisConnection connection{link.url(), trusting("authority")};
    std::vector<std::pair<std::string, Outcome>> attempts;
    const auto attempt = [&] {
        const std::string key = "n" + std::to_string(attempts.size());
        attempts.emplace_back(key, run(connection, {"INCR", key}));
    };
    attempt();
    const auto to_server = link.bytes(Way::to_server);  // of a connection with one command
    const auto to_client = link.bytes(Way::to_client);
    for (const Way way : {Way::to_server, Way::to_client}) {
        const auto whole = static_cast<std::size_t>(way == Way::to_server ? to_server : to_client);
        for (std::size_t last = 0; last < whole; last += last < 100 ? 9 : 150) {
            link.cut();
            link.cut_after(way, whole - last);
            for (const std::size_t before = link.cuts(); link.cuts() == before;) attempt();
        }
    }
    int lost_replies = 0;
    for (const auto& [key, outcome] : attempts) {
        const std::string counted = to_text(server.command({"GET", key}));
        if (outcome.has_reply()) {
            EXPECT_EQ(counted, "1") << text(outcome);
        } else if (outcome.fault().delivery == Fault::Delivery::not_sent) {
            EXPECT_EQ(counted, "(nil)") << text(outcome);
        } else {
            lost_replies += counted == "1" ? 1 : 0;
            EXPECT_TRUE(counted == "1" || counted == "(nil)") << counted;
        }
    }
    EXPECT_GT(lost_replies, 0);
}

}  // namespace
}  // namespace kunci::test

#else

TEST(Tls, is_refused_by_a_program_without_openssl) {
    const std::string told = kunci::test::refusal("rediss://h");
    EXPECT_NE(told.find("built without OpenSSL"), std::string::npos) << told;
}

#endif
