// HiredisOptions as programs of the releases aa1be34 and 27c95ef write them. The sixth member was `tls_verify` in the first,
// and `tls_dangerously_accept_anybody` in the second.

#include <kunci/hiredis.hpp>

#include "support/outcomes.hpp"
#include "support/over_tls.hpp"
#include "support/redis_server.hpp"
#include "support/reserved_port.hpp"
#include "support/temporary_directory.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <type_traits>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

static_assert(std::is_aggregate_v<HiredisOptions>);
// Parsers of command lines bind a `bool&` to them.
static_assert(std::is_same_v<decltype(HiredisOptions::tls_verify), bool>);
static_assert(std::is_same_v<decltype(HiredisOptions::tls_dangerously_accept_anybody), bool>);

TEST(ReleasedOptions, have_min_uptime_by_name_and_in_the_seventh_place) {
    const RedisServer server;
    for (const HiredisOptions& options :
         {HiredisOptions{"", "", "", "", "", false, 1h},
          HiredisOptions{.tls_server_name = "", .tls_dangerously_accept_anybody = false, .min_uptime = 1h}}) {
        HiredisConnection connection{server.url(), options};
        const Outcome outcome = run(connection, {"PING"});
        EXPECT_TRUE(contains(text(outcome), "no vote before 3600 s")) << text(outcome);
    }
}

TEST(ReleasedOptions, that_leave_the_check_on_go_with_a_url_without_tls) {
    EXPECT_EQ(refusal("redis://h", {"", "", "", "", "", true}), "");
    EXPECT_EQ(refusal("redis://h", {"", "", "", "", "", false}), "");
    EXPECT_EQ(refusal("redis://h", {.tls_verify = true}), "");
    EXPECT_TRUE(contains(refusal("redis://h", {.tls_verify = false}), "rediss://"));
}

#ifdef KUNCI_TLS

/// A server whose certificate nobody trusts.
class ReleasedTlsOptions : public ::testing::Test {
  protected:
    [[nodiscard]] bool checks(const HiredisOptions& options) const {
        HiredisConnection connection{"rediss://127.0.0.1:" + std::to_string(port_.number()), options};
        return is_not_sent(run(connection, {"PING"}), Errc::tls_failed);
    }
    [[nodiscard]] bool accepts(const HiredisOptions& options) const {
        HiredisConnection connection{"rediss://127.0.0.1:" + std::to_string(port_.number()), options};
        return text(run(connection, {"PING"})) == "PONG";
    }

  private:
    [[nodiscard]] std::string write_certificate(const std::string& name) const {
        Certificate{{.subject = name}}.write(directory_.file(name));
        return directory_.file(name);
    }

    TemporaryDirectory directory_;
    ReservedPort port_;
    std::string stranger_ = write_certificate("stranger");
    RedisServer server_{tls_options(port_.number(), stranger_, stranger_)};

  protected:
    const std::string authority_ = write_certificate("authority") + ".crt";
};

TEST_F(ReleasedTlsOptions, without_names_always_check_the_certificate) {
    EXPECT_TRUE(checks({authority_, "", "", "", "localhost", true}));
    EXPECT_TRUE(checks({authority_, "", "", "", "localhost", false}));
    EXPECT_TRUE(checks({authority_, "", "", "", "localhost", false, 30s}));
    EXPECT_TRUE(checks({authority_, "", "", "", "localhost", true, 30s}));
}

TEST_F(ReleasedTlsOptions, with_names_mean_what_they_meant) {
    EXPECT_TRUE(checks({.tls_ca_file = authority_, .tls_server_name = "localhost", .tls_verify = true}));
    EXPECT_TRUE(accepts({.tls_ca_file = authority_, .tls_server_name = "localhost", .tls_verify = false}));
    EXPECT_TRUE(
        checks({.tls_ca_file = authority_, .tls_dangerously_accept_anybody = false, .min_uptime = 0s}));
    EXPECT_TRUE(
        accepts({.tls_ca_file = authority_, .tls_dangerously_accept_anybody = true, .min_uptime = 0s}));
}

TEST_F(ReleasedTlsOptions, can_be_assigned_after_an_initialiser_without_names) {
    HiredisOptions options{authority_, "", "", "", "localhost", true};
    options.tls_verify = false;
    EXPECT_TRUE(accepts(options));
    options.tls_verify = true;
    EXPECT_TRUE(checks(options));
    options.tls_dangerously_accept_anybody = true;
    EXPECT_TRUE(accepts(options));
}

#endif

}  // namespace
}  // namespace kunci::test
