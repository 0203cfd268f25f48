// `kunci doctor` and `kunci status` with nodes that are foreign, stale or half set up.
#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "support/cluster_node.hpp"
#include "witnesses.hpp"

#include <gtest/gtest.h>

#include <initializer_list>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

std::string url_with(std::initializer_list<const PlayedNode*> seeds) {
    std::string hosts;
    for (const PlayedNode* each : seeds) hosts += (hosts.empty() ? "" : ",") + each->address();
    return "redis+cluster://" + hosts;
}

/// Two masters that agree, and a third node for each test to spoil. The lock "a" is held.
class ClusterWitnesses : public ::testing::Test {
  public:
    ClusterWitnesses() {
        tell_both({{low, "one", one.port()}, {high, "two", two.port()}});
        for (const PlayedNode* each : {&one, &two})
            each->keys().command({"SET", "lock:a", "token", "PX", "600000"});
    }

    void tell_both(const std::vector<TableRow>& rows) {
        one.tell(rows);
        two.tell(rows);
    }

    void expect_listing_without_third(const std::string& url, int exit_code) const {
        const auto scans = one.keys().executed("scan");
        const Result result = kunci_on(url, {"status", "--json"});
        EXPECT_EQ(result.exit_code, exit_code) << result.err;
        EXPECT_EQ(one.keys().executed("scan"), scans + 1);
        EXPECT_EQ(third.keys().executed("scan"), 0U);
    }

    static constexpr Slots low{0, 99};
    static constexpr Slots high{100, Slots::count - 1};
    PlayedNode one;
    PlayedNode two;
    PlayedNode third;
};

TEST_F(ClusterWitnesses, the_first_seed_is_blamed_if_most_are_in_another_cluster) {
    third.tell({{all_slots, "three", third.port()}});
    const std::string url = url_with({&third, &one, &two});
    const Diagnosis diagnosis = diagnose(url);
    EXPECT_EQ(diagnosis.exit_code, 1);
    EXPECT_EQ(diagnosis.found("slots"), "all are served, by 2 masters");
    EXPECT_PRED2(contains, diagnosis.found("seed"), third.address() + " is in another cluster than most");
    expect_listing_without_third(url, 0);
}

TEST_F(ClusterWitnesses, no_cluster_is_chosen_if_none_has_most_seeds) {
    third.tell({{all_slots, "three", third.port()}});
    const std::string url = url_with({&third, &one});
    const Diagnosis diagnosis = diagnose(url);
    EXPECT_EQ(diagnosis.exit_code, 1);
    EXPECT_PRED2(contains, diagnosis.advice("slots"), "witnesses_disagree");
    const Result status = kunci_on(url, {"status"});
    EXPECT_EQ(status.exit_code, 69);
    for (const std::string& node : {third.address(), one.address()}) {
        EXPECT_PRED2(contains, diagnosis.text, node + " is in the cluster of " + node);
        EXPECT_PRED2(contains, status.err, node + ": it is in the cluster of " + node);
    }
}

TEST_F(ClusterWitnesses, a_stale_seed_is_outvoted_even_if_it_is_the_only_one) {
    third.tell({{{0, 49}, "three", third.port()}, {{50, 99}, "one", one.port()}, {high, "two", two.port()}});
    const Diagnosis diagnosis = diagnose(url_with({&third}));
    EXPECT_EQ(diagnosis.found("slots"), "all are served, by 2 masters");
    EXPECT_EQ(diagnosis.grade("seed"), "warn");
    EXPECT_PRED2(contains, diagnosis.found("seed"), third.address() + " has a stale table");
    expect_listing_without_third(url_with({&third}), 0);
}

TEST_F(ClusterWitnesses, a_seed_that_is_half_set_up_is_only_a_warning) {
    const std::string url = url_with({&third, &one});
    EXPECT_PRED2(contains, diagnose(url).advice("seed"), "finish its setup");
    third.tell({{low, "three", third.port()}});
    const Diagnosis diagnosis = diagnose(url);
    EXPECT_EQ(diagnosis.grade("slots"), "ok");
    EXPECT_EQ(diagnosis.grade("seed"), "warn");
    EXPECT_EQ(diagnosis.found("seed"), third.address() + " is half set up: it knows no master for 100-16383");
}

TEST_F(ClusterWitnesses, a_master_without_an_address_leaves_the_others_in_use) {
    for (const TableRow& lost : {TableRow{low, "one", 0, ""}, TableRow{low, "one", one.port(), "?"}}) {
        two.tell({lost, {high, "two", two.port()}});
        const Diagnosis diagnosis = diagnose(url_with({&two}));
        EXPECT_EQ(diagnosis.exit_code, 1);
        EXPECT_PRED2(contains, diagnosis.found("slots"), "no address is known for the master of 0-99");
        EXPECT_EQ(diagnosis.grade("locks", 1), "ok");
        const Result status = kunci_on(url_with({&two}), {"status", "--json"});
        EXPECT_EQ(status.exit_code, 69);
        EXPECT_EQ(status.document()["locks"].size(), 1U);
        EXPECT_PRED2(contains, status.err, "master of slots 0-99");
    }
}

TEST_F(ClusterWitnesses, a_foreign_node_at_the_address_of_a_master_is_left_alone) {
    tell_both({{{0, 49}, "gone", third.port()}, {{50, 99}, "one", one.port()}, {high, "two", two.port()}});
    third.tell({{all_slots, "three", third.port()}});
    const Diagnosis diagnosis = diagnose(url_with({&one}));
    EXPECT_EQ(diagnosis.grade("node"), "bad");
    EXPECT_PRED2(contains, diagnosis.found("node"), third.address() + " is in another cluster");
    EXPECT_EQ(third.keys().executed("set"), 0U);
    expect_listing_without_third(url_with({&one}), 69);
}

TEST(CommandWithCluster, reaches_each_master_in_the_db_of_the_url) {
    PlayedNode node;
    node.tell({{all_slots, "one", node.port()}});
    RawClient client = node.keys().control();
    client.command({"SELECT", "2"});
    client.command({"SET", "lock:a", "token", "PX", "600000"});
    const std::string url = url_with({&node}) + "/2";
    EXPECT_EQ(kunci_on(url, {"status", "--json"}).document()["locks"].size(), 1U);
    const Diagnosis diagnosis = diagnose(url);
    EXPECT_EQ(diagnosis.document["servers"][1]["address"], node.address() + "/2");
    EXPECT_EQ(diagnosis.grade("database", 1), "ok");
    EXPECT_PRED2(contains, diagnose(url + "00").advice("seed"), "cluster-databases");
}

}  // namespace
}  // namespace kunci::test
