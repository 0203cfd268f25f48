// `kunci` and a server whose certificate it cannot verify, and the advice of its errors about TLS.
#ifdef KUNCI_TLS

#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "support/certificate.hpp"
#include "support/over_tls.hpp"
#include "support/reserved_port.hpp"
#include "support/temporary_directory.hpp"
#include "witnesses.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <fstream>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

constexpr const char* accept_anybody = "--tls-dangerously-accept-anybody";

/// Servers as some providers host them: the certificate is from a private authority, and for another name.
class HostedRedis : public ::testing::Test {
  protected:
    HostedRedis() {
        const Certificate authority{{.subject = "private", .names = ""}};
        authority.write(files_.file("authority"));
        Certificate{{.names = "DNS:inner.example"}, authority}.write(files_.file("server"));
    }

    [[nodiscard]] Arguments serving_tls(const ReservedPort& port, const Arguments& more = {}) const {
        Arguments options = tls_options(port.number(), files_.file("server"), files_.file("authority"));
        options.insert(options.end(), more.begin(), more.end());
        return options;
    }
    [[nodiscard]] std::string url() const { return "rediss://" + local(port_.number()); }
    [[nodiscard]] std::string ca_file() const { return files_.file("authority.crt"); }

    const TemporaryDirectory files_;
    const ReservedPort port_;
};

/// Returns all that each subcommand prints, and expects it to fail with `exit_code`.
std::vector<std::string> failures_on(const std::string& url, const Arguments& options, int exit_code) {
    std::vector<std::string> texts;
    for (Arguments arguments :
         {Arguments{"run", "k", "true"}, Arguments{"status"}, Arguments{"status", "k"},
          Arguments{"release", "k", "--token", "t"}, Arguments{"break", "k", "--yes"}, Arguments{"doctor"}}) {
        arguments.insert(arguments.begin(), options.begin(), options.end());
        const Result result = kunci_on(url, arguments);
        texts.push_back(result.out + result.err);
        EXPECT_EQ(result.exit_code, exit_code) << texts.back();
    }
    return texts;
}

void expect_safe_way_first(const std::vector<std::string>& texts, const std::string& safe_way) {
    for (const std::string& text : texts) {
        EXPECT_PRED2(contains, text, accept_anybody);
        EXPECT_LT(text.find(safe_way), text.find(accept_anybody)) << text;
        EXPECT_FALSE(contains(text, "tls_")) << text;
    }
}

TEST_F(HostedRedis, is_refused_by_default_with_the_safe_way_first) {
    const RedisServer server{serving_tls(port_)};
    const std::string address = local(port_.number());
    for (const std::string& each :
         {url(), "rediss+sentinel://" + address + "/main", "rediss+cluster://" + address}) {
        expect_safe_way_first(failures_on(each, {}, 69), "name its certificate with --tls-ca-file");
        expect_safe_way_first(failures_on(each, {"--tls-ca-file", ca_file()}, 69),
                              "set --tls-server-name to that");
    }
    EXPECT_EQ(kunci_on(url(), {"status", std::string{accept_anybody} + "=false"}).exit_code, 69);
}

TEST_F(HostedRedis, works_in_the_safe_way) {
    const RedisServer server{serving_tls(port_)};
    const Arguments options{"--tls-ca-file", ca_file(), "--tls-server-name", "inner.example"};
    expect_every_subcommand_to_work(url(), options, server);
    EXPECT_EQ(diagnose(url(), options).grade("certificate"), "");
}

TEST_F(HostedRedis, works_with_the_dangerous_flag_of_which_the_doctor_warns) {
    const RedisServer server{serving_tls(port_)};
    expect_every_subcommand_to_work(url(), {accept_anybody}, server);
    const Diagnosis diagnosis = diagnose(url(), {accept_anybody});
    EXPECT_EQ(diagnosis.grade("certificate"), "warn");
    EXPECT_EQ(diagnosis.grade("balancer"), "") << diagnosis.text;
}

TEST_F(HostedRedis, works_with_the_dangerous_flag_behind_a_sentinel) {
    const RedisServer master{serving_tls(port_, {"--repl-diskless-sync-delay", "0"})};
    const ReservedPort replica_port;
    const RedisServer replica{serving_tls(replica_port, {"--tls-replication", "yes", "--replicaof",
                                                         "127.0.0.1", std::to_string(port_.number())})};
    // The sentinel learns of replicas at its start, and then only every ten seconds.
    ASSERT_TRUE(
        poll_until([&] { return contains(master.cli({"INFO", "replication"}), "state=online"); }, 60s));
    const ReservedPort sentinel_port;
    const std::string settings = files_.file("sentinel.conf");
    std::ofstream{settings} << "sentinel monitor main 127.0.0.1 " << port_.number() << " 1\n";
    Arguments arguments{settings, "--sentinel", "--bind", "127.0.0.1", "--port", "0"};
    for (const std::string& each : serving_tls(sentinel_port, {"--tls-replication", "yes"}))
        arguments.push_back(each);
    const Program sentinel{arguments, {.program = support_detail::server_program()}};
    const std::string url = "rediss+sentinel://" + local(sentinel_port.number()) + "/main";
    ASSERT_TRUE(poll_until([&] { return diagnose(url, {accept_anybody}).grade("failover") == "ok"; }, 60s))
        << sentinel.out();
    expect_every_subcommand_to_work(url, {accept_anybody}, master);
}

TEST_F(HostedRedis, works_with_the_dangerous_flag_behind_a_sentinel_without_tls) {
    const RedisServer master{serving_tls(port_)};
    const StandIn sentinel = imitated_sentinel("127.0.0.1", port_.number());
    expect_every_subcommand_to_work("rediss+sentinel://" + local(sentinel.port()) + "/main",
                                    {accept_anybody, "--sentinel-without-tls"}, master);
}

TEST_F(HostedRedis, works_with_the_dangerous_flag_as_a_cluster) {
    const ReservedPort bus;
    const RedisServer node{serving_tls(port_, {"--cluster-enabled", "yes", "--tls-cluster", "yes",
                                               "--cluster-port", std::to_string(bus.number())})};
    Arguments slots{"CLUSTER", "ADDSLOTS"};
    for (int slot = 0; slot < Slots::count; ++slot) slots.push_back(std::to_string(slot));
    node.command(slots);
    ASSERT_TRUE(poll_until([&] { return contains(node.cli({"CLUSTER", "INFO"}), "cluster_state:ok"); }, 60s));
    expect_every_subcommand_to_work("rediss+cluster://" + local(port_.number()), {accept_anybody}, node);
}

TEST_F(HostedRedis, that_wants_a_client_certificate_is_no_reason_for_the_dangerous_flag) {
    const RedisServer server{serving_tls(port_, {"--tls-auth-clients", "yes"})};
    const Result result =
        kunci_on(url(), {"status", "k", "--tls-ca-file", ca_file(), "--tls-server-name", "inner.example"});
    EXPECT_PRED2(contains, result.err, "set --tls-cert-file and --tls-key-file");
    EXPECT_FALSE(contains(result.err, accept_anybody)) << result.err;
}

TEST_F(HostedRedis, is_not_accepted_by_the_url_of_another_client) {
    expect_safe_way_first(failures_on(url() + "?ssl_cert_reqs=none", {}, 64), "the option --tls-ca-file");
}

TEST_F(HostedRedis, gets_usage_errors_that_name_flags) {
    const std::string missing = files_.file("tls_ca_file");
    const auto refusal = [](const std::string& url, const Arguments& options) {
        return failures_on(url, options, 64).back();
    };
    const std::vector<std::pair<std::string, std::string>> cases{
        {refusal(url(), {"--tls-ca-file", missing}), "kunci: --tls-ca-file '" + missing + "' cannot be used"},
        {refusal(url(), {"--tls-cert-file", ca_file()}),
         "--tls-cert-file and --tls-key-file need each other"},
        {refusal(url(), {"--tls-cert-file", ca_file(), "--tls-key-file", "/dev/null"}),
         "--tls-key-file '/dev/null' cannot be used: it is empty"},
        {refusal(url(), {"--tls-cert-file", ca_file(), "--tls-key-file", ca_file()}),
         "it contains no private key in PEM format"},
        {refusal(url() + "?ssl_ca_path=certs", {}), "as one file, with --tls-ca-file"},
        {refusal("redis://" + local(port_.number()), {accept_anybody}),
         "a --tls option is set, but the URL does not begin with rediss://"}};
    for (const auto& [message, advice] : cases) EXPECT_PRED2(contains, message, advice);
}

}  // namespace
}  // namespace kunci::test

#endif
