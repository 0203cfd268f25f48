// The program `kunci` with Redis Cluster. A cluster takes seconds to start, so each test checks several things.
#include "support/cluster.hpp"

#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "program.hpp"
#include "support/redis_server.hpp"
#include "support/reserved_port.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>

#include <cstddef>
#include <string>

namespace kunci::test {
namespace {

/// The index of the diagnosis of a master. That of the whole cluster is 0.
constexpr std::size_t first_master = 1;
constexpr std::size_t second_master = 2;

/// Returns a reply to CLUSTER SLOTS with one master, which has all slots.
Reply table_with(int port, const std::string& id) {
    const Reply node = Reply::array({Reply::string("127.0.0.1"), Reply::integer(port), Reply::string(id)});
    return Reply::array({Reply::array({Reply::integer(0), Reply::integer(Slots::count - 1), node})});
}

TEST(CommandWithCluster, every_subcommand_reaches_each_master) {
    const Cluster cluster{{.masters = 2, .password = "p@ss"}};
    const ReservedPort dead;
    const std::string url = Cluster::url_of({dead.number(), cluster.first().port()}, ":p%40ss@");

    for (const ClusterNode* master : {&cluster.first(), &cluster.second()}) {
        const std::string job = cluster.name_on(*master, "job");
        const Arguments run = run_arguments(job, {"--once-per", "1d"}, {"printenv", "KUNCI_FENCING_TOKEN"});
        const Result first = kunci_on(url, run);
        ASSERT_EQ(first.exit_code, 0) << first.err;
        EXPECT_EQ(kunci_on(url, run).exit_code, 75);
        EXPECT_EQ(master->command({"EXISTS", "history:{lock:" + job + '}'}).integer(), 1);
        const std::string status = kunci_on(url, {"status", job, "--json"}).out;
        EXPECT_PRED2(contains, status, first.out.substr(0, first.out.find('\n')));
        EXPECT_PRED2(contains, kunci_on(url, {"status", job}).out, "ran at ");
    }

    for (const std::string subcommand : {"status", "doctor"}) {
        Program program{with_limits({subcommand}),
                        {.url = cluster.url(), .environment = {"KUNCI_REDIS_PASSWORD=p@ss"}}};
        EXPECT_EQ(program.exit_code(), 0) << program.out() << program.err();
    }
    EXPECT_EQ(kunci_on(url, {"status", "--json"}).document()["jobs"].size(), 2U);

    const std::string a = cluster.key_of_first();
    const std::string b = cluster.key_of_second();
    cluster.first().command({"SET", "lock:" + a, "token-a", "PX", "600000"});
    cluster.second().command({"SET", "lock:" + b, "token-b", "PX", "600000"});
    EXPECT_EQ(kunci_on(url, {"status", "--json"}).document()["locks"].size(), 2U);
    EXPECT_EQ(kunci_on(url, {"release", b, "--token", "token-b"}).out, "released\n");
    cluster.second().command({"SET", "lock:" + b, std::string(32, 'b'), "PX", "600000"});
    EXPECT_PRED2(contains, kunci_on(url, {"break", b, "--yes", "--notice=10ms"}).out,
                 "broken; its holder notices");
    EXPECT_EQ(cluster.second().command({"EXISTS", "lock:" + b}).integer(), 0);

    for (const Arguments& status : {Arguments{"status", b}, Arguments{"status"}}) {
        const Result plain = kunci_on("redis://:p%40ss@" + cluster.first().address(), status);
        EXPECT_EQ(plain.exit_code, 69);
        EXPECT_PRED2(contains, plain.err, "redis+cluster://");
    }

    cluster.second().command({"ACL", "SETUSER", "default", "-scan"});
    const Result partial = kunci_on(url, {"status", "--json"});
    EXPECT_EQ(partial.exit_code, 69);
    EXPECT_EQ(partial.document()["locks"].size(), 1U);
    EXPECT_PRED2(contains, partial.err, cluster.second().address());
}

TEST(DoctorWithCluster, examines_each_master) {
    Cluster cluster{{.masters = 2, .replicas = 1}};
    const std::string url = cluster.url();
    const Diagnosis good = diagnose(url);
    ASSERT_EQ(good.exit_code, 0) << good.text;
    ASSERT_EQ(good.document["servers"].size(), 3U);
    EXPECT_EQ(good.found("slots"), "all are served, by 2 masters");
    for (const std::size_t master : {first_master, second_master}) {
        const ClusterNode& node = cluster.node(master - 1);
        EXPECT_EQ(good.document["servers"][master]["address"], node.address() + "/0");
        for (const char* check : {"role", "failover", "eviction", "rights", "locks"})
            EXPECT_EQ(good.grade(check, master), "ok") << check;
        EXPECT_EQ(good.grade("acknowledged", master), "warn");
        EXPECT_EQ(good.grade("moving", master), "");
        EXPECT_PRED2(contains, node.cli({"INFO", "commandstats"}), "cmdstat_evalsha:") << "no trial lock";
        EXPECT_EQ(node.cli({"DBSIZE"}), "0");
    }
    EXPECT_TRUE(diagnose(cluster.node(2)).advice("role").starts_with("write redis+cluster://"));
    EXPECT_EQ(diagnose(url, {"--min-uptime", "1h"}).grade("uptime", first_master), "warn");

    const Diagnosis tagged = diagnose(url, {"--key-prefix", "{lock:" + cluster.key_of_second() + '}'});
    EXPECT_EQ(tagged.grade("locks", first_master), "");
    EXPECT_EQ(tagged.grade("locks", second_master), "ok");

    cluster.open_slot(7, cluster.second());
    cluster.second().command({"CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lru"});
    cluster.second().command({"ACL", "SETUSER", "default", "-asking"});
    const Diagnosis flawed = diagnose(url);
    EXPECT_EQ(flawed.exit_code, 1);
    EXPECT_PRED2(contains, flawed.text, "1 slot half moved (7)");
    for (const std::size_t master : {first_master, second_master})
        EXPECT_EQ(flawed.grade("moving", master), "warn");
    EXPECT_EQ(flawed.grade("eviction", first_master), "ok");
    EXPECT_EQ(flawed.grade("eviction", second_master), "bad");
    EXPECT_EQ(flawed.advice("rights", second_master), "ACL SETUSER default +asking");
}

TEST(DoctorWithCluster, finds_slots_without_a_master_and_masters_without_a_replica) {
    const ClusterNode node;
    const std::string url = Cluster::url_of({node.port()});
    EXPECT_PRED2(contains, diagnose(url).found("seed"), "knows no master");

    node.require({"CLUSTER", "ADDSLOTSRANGE", "1", "99", "200", "16383"});
    const Diagnosis diagnosis = diagnose(url);
    EXPECT_EQ(diagnosis.exit_code, 1);
    EXPECT_PRED2(contains, diagnosis.found("slots"), "no master serves 0, 100-199:");
    EXPECT_EQ(diagnosis.grade("failover", first_master), "warn");

    node.command({"ACL", "SETUSER", "default", "-cluster"});
    const Diagnosis forbidden = diagnose(url);
    EXPECT_EQ(forbidden.exit_code, 69);
    EXPECT_EQ(forbidden.advice("seed"), "on each node: ACL SETUSER default +cluster|slots +asking");
}

TEST(DoctorWithCluster, names_each_seed_and_master_that_is_of_no_use) {
    const RedisServer plain;
    const Diagnosis no_cluster = diagnose(Cluster::url_of({plain.port()}));
    EXPECT_EQ(no_cluster.exit_code, 69);
    EXPECT_EQ(no_cluster.advice("seed"), "write redis://127.0.0.1:" + std::to_string(plain.port()));

    const ReservedPort announced;
    const StandIn seed{StandIn::Answers{{"CLUSTER", table_with(announced.number(), "a")}}};
    const Diagnosis hidden = diagnose(Cluster::url_of({plain.port(), seed.port()}));
    EXPECT_EQ(hidden.exit_code, 1);
    EXPECT_EQ(hidden.advice("seed"), "take it out of the URL");
    EXPECT_PRED2(contains, hidden.advice("reachable", first_master), "this machine cannot reach");
}

}  // namespace
}  // namespace kunci::test
