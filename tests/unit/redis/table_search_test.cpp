// When and where the table of a cluster is fetched, and which answers are believed.
#include <kunci/engine/redis/cluster/table_search.hpp>

#include "support/model_cluster.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <expected>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using kunci::detail::Trouble;

class TableSearchTest : public ::testing::Test {
  protected:
    TableSearchTest() { let("AaBb", layout_of("Aa Bb")); }

    /// `answer`: nothing lets them hang. A node that was never named refuses connections.
    void let(std::string_view nodes, const std::optional<cluster::Answer>& answer) {
        for (const char each : nodes) answers_.insert_or_assign(each, answer);
    }
    void kill(std::string_view nodes) {
        for (const char each : nodes) answers_.erase(each);
    }

    ModelSearch client(std::string_view seeds) {
        return {seeds, [this](char node) {
                    const Trouble refused{Errc::connection_refused, "refused"};
                    const auto found = answers_.find(node);
                    return found != answers_.end() ? found->second : std::unexpected{refused};
                }};
    }
    /// Returns a client that has had its table for a while.
    ModelSearch running(std::string_view seeds) {
        ModelSearch model = client(seeds);
        for (int i = 0; i < 10; ++i) model.round();
        return model;
    }

    /// Returns the time until the masters change, at most a minute. Every node gets its turn meanwhile.
    static Duration time_until_change(ModelSearch& model) {
        const std::string before = model.masters();
        const TimePoint begun = model.now;
        while (model.masters() == before && model.now - begun < 1min) {
            model.search.note_trouble(nullptr);
            model.round();
        }
        return std::chrono::floor<std::chrono::seconds>(model.now - begun);
    }

  private:
    std::map<char, std::optional<cluster::Answer>> answers_;
};

TEST_F(TableSearchTest, tries_each_seed_at_once_and_gives_the_last_one_more_time) {
    let("x", std::nullopt);
    let("y", std::unexpected{Trouble{Errc::wrong_password, "WRONGPASS"}});
    let("z", std::nullopt);
    ModelSearch model = client("xyz");
    const TimePoint begun = model.now;
    EXPECT_EQ(model.round(), "xyz");
    EXPECT_EQ(model.now - begun, 400ms + ModelSearch::round_trip + 3s);
    EXPECT_EQ(model.search.failed_rounds(), 1U);
    EXPECT_EQ(model.search.failure(), Errc::wrong_password);
    EXPECT_EQ(model.search.answers(), "x:1: no answer; y:1: WRONGPASS; z:1: no answer");
}

TEST_F(TableSearchTest, never_reports_that_a_lock_command_may_have_been_executed) {
    let("x", std::nullopt);
    ModelSearch model = client("x");
    model.round();
    EXPECT_EQ(model.search.failure(), Errc::connect_timeout);
}

TEST_F(TableSearchTest, takes_the_first_table_from_two_hosts_and_does_not_wait_long_for_one_that_hangs) {
    EXPECT_EQ(client("ABab").round(), "AB");
    let("B", std::nullopt);
    ModelSearch model = client("ABab");
    const TimePoint begun = model.now;
    EXPECT_EQ(model.round(), "ABa");
    EXPECT_LT(model.now - begun, cluster::TableSearch::grace);
    EXPECT_EQ(model.masters(), "AB");
}

TEST_F(TableSearchTest, waits_for_a_name_only_until_the_grace_has_passed) {
    ModelSearch model = client("");
    model.search.note_hosts({.count = 2, .is_pending = true});
    EXPECT_EQ(model.round(), "");
    EXPECT_EQ(model.search.due_at(), TimePoint::max());
    model.search.note_hosts(
        {.count = 2, .contacts = ModelSearch::hosts_of("A").contacts, .is_pending = true});
    EXPECT_EQ(model.round(), "A");
    EXPECT_EQ(model.masters(), "");
    model.round();
    EXPECT_EQ(model.pause, cluster::TableSearch::grace);
    EXPECT_EQ(model.masters(), "AB");
}

TEST_F(TableSearchTest, asks_a_host_again_while_the_look_up_of_another_hangs) {
    kill("A");
    ModelSearch model = client("");
    model.search.note_hosts(
        {.count = 2, .contacts = ModelSearch::hosts_of("A").contacts, .is_pending = true});
    const TimePoint begun = model.now;
    EXPECT_EQ(model.round(), "A");
    let("A", layout_of("Aa Bb"));
    for (int i = 0; i < 3; ++i) model.round();
    EXPECT_EQ(model.masters(), "AB");
    EXPECT_LT(model.now - begun, 1s);
    EXPECT_EQ(model.search.failed_rounds(), 0U);
}

TEST_F(TableSearchTest, gives_each_node_more_time_after_a_round_in_which_one_was_too_slow) {
    let("x", std::nullopt);
    ModelSearch model = client("xy");
    model.round();
    EXPECT_EQ(model.search.next(model.now).value().timeout, 800ms);
}

TEST_F(TableSearchTest, counts_a_node_with_two_addresses_once) {
    let("Xx", layout_of("X"));
    ModelSearch model = running("XxABa");
    EXPECT_EQ(model.masters(), "AB");

    let("aBb", layout_of("a Bb"));
    let("Xx", std::nullopt);
    let("Az", layout_of("Aa Bb"));
    for (const char* seeds : {"Az", "zA", "aBz"}) {
        ModelSearch beside_stale = running(seeds);
        EXPECT_EQ(beside_stale.masters(), "aB") << seeds;
        EXPECT_EQ(time_until_change(beside_stale), 1min) << seeds;
    }
}

TEST_F(TableSearchTest, lets_the_only_node_of_a_cluster_win_no_tie_by_its_second_address) {
    let("Xx", layout_of("X"));
    ModelSearch model = client("XxA");
    model.round();
    EXPECT_EQ(model.masters(), "");
    EXPECT_EQ(model.search.failure(), Errc::witnesses_disagree);
}

TEST_F(TableSearchTest, finds_the_address_of_a_name_that_leads_to_its_cluster_whatever_the_first_one_is) {
    const std::vector<std::optional<cluster::Answer>> first_answers{
        std::unexpected{Trouble{Errc::cluster_down, "not joined"}},
        std::unexpected{Trouble{Errc::loading, "LOADING"}},
        std::unexpected{Trouble{Errc::misconfigured, "no cluster"}}, layout_of("X"), std::nullopt};
    for (const auto& answer : first_answers) {
        let("x", answer);
        ModelSearch model = client("");
        model.search.note_hosts(
            {.count = 1, .contacts = {{{"x", 1}, "name"}, {{"A", 1}, "name"}, {{"B", 1}, "name"}}});
        const auto way = [&] {
            const kunci::detail::Contact* found = model.search.order().way_to("name");
            return found != nullptr ? found->address.host : "any";
        };
        let("A", layout_of("Aa Bb"));
        EXPECT_EQ(model.round(), "xAB");
        EXPECT_EQ(model.masters(), "AB");
        EXPECT_TRUE(way() == "A" || way() == "B") << way();

        kill("A");
        time_until_change(model);
        EXPECT_EQ(way(), "B");
    }
}

TEST_F(TableSearchTest, leaves_a_name_to_the_resolver_if_all_its_addresses_lead_to_its_cluster) {
    ModelSearch model = client("");
    model.search.note_hosts({.count = 1, .contacts = {{{"A", 1}, "name"}, {{"B", 1}, "name"}}});
    model.round();
    EXPECT_EQ(model.search.order().way_to("name"), nullptr);
}

TEST_F(TableSearchTest, refuses_between_two_clusters_unless_one_is_half_set_up) {
    let("X", layout_of("X"));
    ModelSearch model = client("XA");
    model.round();
    EXPECT_EQ(model.search.failure(), Errc::witnesses_disagree);
    EXPECT_EQ(model.search.answers(), "X:1: it is in the cluster of X:1; A:1: it is in the cluster of A:1");
    let("X", layout_of("X -"));
    model.round();
    EXPECT_EQ(model.masters(), "AB");
}

TEST_F(TableSearchTest, leaves_the_cluster_of_one_host_once_two_others_answer) {
    kill("AaBb");
    let("X", layout_of("X"));
    ModelSearch model = running("XAB");
    EXPECT_EQ(model.masters(), "X");
    let("AaBb", layout_of("Aa Bb"));
    EXPECT_LE(time_until_change(model), 5s);
    EXPECT_EQ(model.masters(), "AB");
}

TEST_F(TableSearchTest, stays_with_its_cluster_while_one_known_node_answers) {
    ModelSearch model = running("ABa");
    let("ABa", layout_of("X"));
    EXPECT_EQ(time_until_change(model), 1min);
    kill("b");
    EXPECT_EQ(time_until_change(model), 5s);
    EXPECT_EQ(model.masters(), "X");
}

TEST_F(TableSearchTest, takes_a_new_cluster_late_from_one_of_several_hosts_and_never_from_a_learned_node) {
    ModelSearch model = running("AB");
    kill("AB");
    let("ab", layout_of("X"));
    EXPECT_EQ(time_until_change(model), 1min);
    let("AaBb", layout_of("Aa Bb"));
    model.round();
    kill("aBb");
    let("A", layout_of("X"));
    EXPECT_EQ(time_until_change(model), 20s);
}

TEST_F(TableSearchTest, takes_a_new_cluster_at_once_if_that_has_all_known_addresses) {
    let("A", layout_of("A"));
    ModelSearch model = running("A");
    let("A", layout_of("X"));
    model.round();
    EXPECT_EQ(model.masters(), "X");
}

TEST_F(TableSearchTest, takes_turns_between_two_nodes_while_all_is_calm) {
    ModelSearch model = running("AB");
    std::multiset<std::string> asked;
    for (int i = 0; i < 10; ++i) {
        asked.insert(model.round());
        ASSERT_EQ(model.pause + ModelSearch::round_trip, 400ms);
    }
    EXPECT_EQ(asked.count(*asked.begin()), 5U);
    EXPECT_EQ(asked.count(*asked.rbegin()), 5U);
}

TEST_F(TableSearchTest, asks_all_but_the_suspect_in_turn_for_two_seconds_after_one_sign) {
    ModelSearch model = running("AB");
    const HostAndPort suspect{"B", 1};
    model.search.note_trouble(&suspect);
    std::set<std::string> asked;
    for (int i = 0; i < 20; ++i) {
        asked.insert(model.round());
        ASSERT_LT(model.pause, 100ms);
    }
    EXPECT_EQ(asked, (std::set<std::string>{"A", "a", "b"}));
    model.round();
    model.round();
    EXPECT_GT(model.pause, 390ms);
}

TEST_F(TableSearchTest, asks_less_often_in_a_long_outage_and_often_again_in_the_next) {
    ModelSearch model = running("AB");
    time_until_change(model);
    EXPECT_GT(model.pause, 390ms);
    model.round();
    model.search.note_trouble(nullptr);
    model.round();
    EXPECT_LT(model.pause, 100ms);
}

TEST_F(TableSearchTest,
       follows_the_promotion_of_the_only_other_node_without_waiting_for_a_master_that_hangs) {
    let("Aa", layout_of("Aa"));
    ModelSearch model = running("Aa");
    let("A", std::nullopt);
    let("a", layout_of("a"));
    const HostAndPort suspect{"A", 1};
    model.search.note_trouble(&suspect);
    EXPECT_EQ(model.round(), "a");
    EXPECT_EQ(model.masters(), "a");

    let("A", layout_of("Aa"));
    EXPECT_EQ(time_until_change(model), 1min) << "the old master has woken up, and knows nothing";
    EXPECT_EQ(running("Aa").masters() + running("aA").masters(), "aa");
}

TEST_F(TableSearchTest, takes_each_slot_that_two_nodes_agree_on_though_they_differ_in_others) {
    ModelSearch model = running("AB");
    let("A", layout_of("aA aA aA Bb"));
    let("a", layout_of("aA Bb Bb Bb"));
    let("B", layout_of("aA aA Bb aA"));
    kill("b");
    model.round();
    EXPECT_EQ(model.masters(), "aB");
    EXPECT_EQ(model.search.layout()->spans.front().last, 8191);
}

TEST_F(TableSearchTest, keeps_the_address_of_a_master_that_one_node_spells_differently) {
    ModelSearch model = running("AB");
    cluster::Layout layout = layout_of("Aa Bb");
    layout.members.at("B").node.address.host = "Z";
    let("B", layout);
    EXPECT_EQ(time_until_change(model), 1min);
    EXPECT_EQ(running("B").masters() + running("BA").masters(), "ABAB");
    let("Aab", layout);
    EXPECT_EQ(time_until_change(model), 0s);
    EXPECT_EQ(model.masters(), "AZ");
}

}  // namespace
}  // namespace kunci::test
