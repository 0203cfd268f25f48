// Which addresses `kunci` dials, and how: names with several addresses, --map-address and --sentinel-without-tls.
#include "../../examples/kunci/address_map.hpp"
#include "../../examples/kunci/host_addresses.hpp"
#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "support/over_tls.hpp"
#include "support/reserved_port.hpp"
#include "support/temporary_directory.hpp"
#include "witnesses.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

TEST(HostAddresses, are_all_those_of_each_name_and_each_only_once) {
    const auto look_up = [](const std::string& host, std::uint16_t port) {
        if (host != "pods") return detail::redis::Addresses{{}, "no such name"};
        detail::redis::Addresses all;
        for (const char* each : {"127.0.0.2", "::1", "127.0.0.3"})
            all.endpoints.push_back(detail::redis::get_addresses(each, port, AI_NUMERICHOST).endpoints.at(0));
        return all;
    };
    const RedisUrl url = parse_redis_url("redis+cluster://127.0.0.3:7,gone:7,pods:7");
    std::vector<std::string> found;
    for (const auto& each : command::addresses_of(url, std::chrono::minutes{1}, look_up))
        found.push_back(each.error ? command::failure_of(each.contact, *each.error) : each.contact.text());
    EXPECT_EQ(found, (std::vector<std::string>{"127.0.0.3:7", "gone:7: no such name", "pods:7 (127.0.0.2)",
                                               "pods:7 (::1)"}));
}

TEST(MapAddress, prefers_a_rule_with_a_port_and_maps_only_once) {
    command::AddressMap map;
    for (const char* rule : {"a=b", "a:1=c:2", "b=d", "[fd00::1]=[::1]", "[fd00::2]:1=e:6379"}) map.add(rule);
    EXPECT_EQ(map({"a", 1}).text(), "c:2");
    EXPECT_EQ(map({"a", 6379}).text(), "b:6379");
    EXPECT_EQ(map({"fd00::1", 5}).text(), "[::1]:5");
    EXPECT_EQ(map({"fd00::2", 1}).text(), "e:6379");
    EXPECT_EQ(map({"fd00::2", 2}).text(), "[fd00::2]:2");
}

TEST(MapAddress, refuses_a_bad_rule_with_one_line) {
    for (const std::string rule : {"", "a", "a=", "=b", "a=b=c", "a:1=b", "a=b:1", "a:0=b:1", "a:1=b:65536",
                                   "a:=b:", "::1=b", "[::1=b", "a/1=b", "a b=c", "a,b=c", "twice=b"}) {
        const Result result = kunci_on("unix:///there/is/no/socket",
                                       {"status", "--map-address", "twice=a", "--map-address", rule});
        EXPECT_EQ(result.exit_code, 64) << rule;
        EXPECT_TRUE(result.err.starts_with("kunci: --map-address: \"" + rule + "\": ")) << result.err;
        EXPECT_EQ(std::ranges::count(result.err, '\n'), 1) << result.err;
    }
}

TEST(MapAddress, leads_to_the_master_that_sentinels_announce) {
    const RedisServer master;
    const ReservedPort announced;
    const StandIn sentinel = imitated_sentinel("127.0.0.1", announced.number());
    const std::string url = "redis+sentinel://" + local(sentinel.port()) + "/main";
    EXPECT_PRED2(contains, diagnose(url).advice("reachable"), "--map-address");
    // The second rule must not touch the host of the URL.
    expect_every_subcommand_to_work(
        url,
        {"--map-address", local(announced.number()) + '=' + local(master.port()),
         "--map-address=" + local(sentinel.port()) + '=' + local(announced.number())},
        master);
}

TEST(MapAddress, leads_to_the_masters_that_a_cluster_announces) {
    PlayedNode node;
    const ReservedPort announced;
    node.tell({{all_slots, "one", announced.number()}});
    const std::string url = "redis+cluster://" + node.address();
    EXPECT_PRED2(contains, diagnose(url).advice("reachable", 1),
                 "set cluster-announce-ip, or use --map-address");
    expect_every_subcommand_to_work(url, {"--map-address", local(announced.number()) + '=' + node.address()},
                                    node.keys());
}

#ifdef KUNCI_TLS
TEST(SentinelWithoutTls, leaves_tls_to_the_master) {
    const TemporaryDirectory directory;
    const std::string certificate = directory.file("server");
    Certificate{Certificate::Content{}}.write(certificate);
    const ReservedPort port;
    const RedisServer master{tls_options(port.number(), certificate, certificate)};
    const StandIn sentinel = imitated_sentinel("127.0.0.1", port.number());
    expect_every_subcommand_to_work("rediss+sentinel://" + local(sentinel.port()) + "/main",
                                    {"--sentinel-without-tls", "--tls-ca-file", certificate + ".crt"},
                                    master);
}
#endif

TEST(SentinelWithoutTls, is_ignored_with_another_url) {
    const RedisServer server;
    EXPECT_EQ(kunci_on(server, {"status", "--sentinel-without-tls"}).exit_code, 0);
}

}  // namespace
}  // namespace kunci::test
