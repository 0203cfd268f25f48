// The routing table of a cluster, and when and where it is fetched.
#include <kunci/engine/cluster/slot_table.hpp>
#include <kunci/engine/cluster/table_search.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using cluster::Place;
using cluster::SlotRange;

HostAndPort node_named(const char* name) {
    return {name, 1};
}

std::vector<SlotRange> halves(const char* lower, const char* upper) {
    return {{0, 8191, node_named(lower), {node_named("replica")}}, {8192, 16383, node_named(upper)}};
}

class SlotTableTest : public ::testing::Test {
  protected:
    SlotTableTest() { static_cast<void>(table_.replace(halves("a", "b"))); }

    [[nodiscard]] std::string master_of(std::uint16_t slot) const {
        const HostAndPort* master = table_.master_at(table_.place_of(slot));
        return master != nullptr ? master->host : "none";
    }

    cluster::SlotTable table_;
};

TEST_F(SlotTableTest, leads_nowhere_before_the_first_table) {
    table_ = {};
    EXPECT_FALSE(table_.is_known());
    EXPECT_EQ(table_.place_of(5), cluster::nowhere);
}

TEST_F(SlotTableTest, knows_the_master_of_each_slot_and_of_one_that_has_moved) {
    table_.note_moved(1, table_.place_for(node_named("c")));
    EXPECT_EQ(master_of(0) + master_of(1) + master_of(8191) + master_of(8192) + master_of(16383), "acabb");
    EXPECT_EQ(table_.masters().size(), 3U);
}

TEST_F(SlotTableTest, sends_a_slot_without_a_master_to_the_first_one) {
    EXPECT_EQ(table_.replace({{9000, 9001, node_named("a")}, {5, 6, node_named("b")}}), std::vector<Place>{});
    EXPECT_EQ(master_of(0) + master_of(16383), "bb");
}

TEST_F(SlotTableTest, gives_the_place_of_a_replaced_master_to_its_successor) {
    const Place place = table_.place_of(9000);
    for (const char* successor : {"c", "d", "b"}) {
        EXPECT_EQ(table_.replace(halves("a", successor)), std::vector<Place>{place});
        EXPECT_EQ(table_.place_of(9000), place);
        EXPECT_EQ(master_of(9000), successor);
    }
}

TEST_F(SlotTableTest, keeps_a_master_that_imports_its_first_slot) {
    const Place importing = table_.place_for(node_named("c"));
    EXPECT_EQ(table_.replace(halves("a", "b")), std::vector<Place>{});
    EXPECT_EQ(table_.place_for(node_named("c")), importing);
    EXPECT_EQ(table_.masters().size(), 2U);
}

TEST_F(SlotTableTest, does_not_grow_without_a_limit) {
    for (std::uint16_t port = 3; port < cluster::most_places; ++port)
        ASSERT_EQ(table_.place_for({"", port}), port);
    EXPECT_EQ(table_.place_for(node_named("one too many")), cluster::nowhere);
    EXPECT_EQ(master_of(0), "a");
}

class TableSearchTest : public ::testing::Test {
  protected:
    /// Waits until a question is due, and returns whom it asks.
    std::string ask() {
        pause_ = saturating_until(now_, search_.due_at());
        now_ += pause_;
        const auto question = search_.begin(now_);
        timeout_ = question.timeout;
        return question.node.host;
    }
    std::string fetch() {
        std::string node = ask();
        EXPECT_TRUE(search_.note_table(halves("a", "b"), now_));
        return node;
    }

    cluster::TableSearch search_{{node_named("seed"), node_named("b")}};
    TimePoint now_{1h};
    Duration pause_{0};
    Duration timeout_{0};
};

TEST_F(TableSearchTest, tries_each_seed_at_once_and_gives_the_last_one_more_time) {
    EXPECT_EQ(ask(), "seed");
    EXPECT_EQ(timeout_, 400ms);
    search_.note_failure({Errc::connection_refused, "refused"});
    EXPECT_EQ(ask(), "b");
    EXPECT_EQ(pause_, 0s);
    EXPECT_EQ(timeout_, 3s);
    EXPECT_EQ(search_.answers(), "seed:1: refused; b:1: no answer yet");
    EXPECT_EQ(search_.failed_rounds(), 0U);

    search_.note_failure({Errc::wrong_password, "WRONGPASS"});
    EXPECT_EQ(search_.failed_rounds(), 1U);
    EXPECT_EQ(search_.failure(), Errc::wrong_password);
    EXPECT_EQ(search_.answers(), "seed:1: refused; b:1: WRONGPASS");
    search_.note_trouble(nullptr);
    EXPECT_EQ(ask(), "seed");
    EXPECT_EQ(pause_, 100ms);
}

TEST_F(TableSearchTest, never_reports_that_a_lock_command_may_have_been_executed) {
    for (int i = 0; i < 2; ++i) {
        ask();
        search_.note_failure({Errc::no_answer, "no answer"});
    }
    EXPECT_EQ(search_.failure(), Errc::unreachable);
}

TEST_F(TableSearchTest, stays_with_one_node_while_all_is_calm) {
    EXPECT_EQ(fetch(), "seed");
    EXPECT_EQ(fetch(), "seed");
    EXPECT_EQ(pause_, 5s);
}

TEST_F(TableSearchTest, asks_all_but_the_suspect_in_turn_while_trouble_lasts) {
    fetch();
    const HostAndPort suspect = node_named("b");
    std::string asked;
    for (int i = 0; i < 4; ++i) {
        for (int caller = 0; caller < 10; ++caller) search_.note_trouble(&suspect);
        asked += fetch() + " ";
        EXPECT_EQ(pause_, 100ms);
    }
    EXPECT_EQ(asked, "a replica seed a ");
}

TEST_F(TableSearchTest, goes_on_for_two_seconds_after_a_master_has_given_one_sign) {
    fetch();
    const HostAndPort suspect = node_named("b");
    search_.note_trouble(&suspect);
    const TimePoint begun = now_;
    while (now_ - begun < 2s) {
        EXPECT_NE(fetch(), "b");
        ASSERT_LT(pause_, 110ms);
    }
    fetch();
    fetch();
    EXPECT_EQ(pause_, 5s);
}

TEST_F(TableSearchTest, asks_less_often_in_a_long_outage_and_often_again_in_the_next) {
    fetch();
    const auto ask_in_trouble = [this] {
        search_.note_trouble(nullptr);
        fetch();
    };
    for (const TimePoint end = now_ + 1min; now_ < end;) ask_in_trouble();
    EXPECT_EQ(pause_, 400ms);
    fetch();
    ask_in_trouble();
    EXPECT_EQ(pause_, 100ms);
}

TEST_F(TableSearchTest, ignores_a_table_that_a_moved_has_overtaken_and_asks_the_new_owner) {
    fetch();
    ask();
    search_.note_moved(node_named("new"));
    EXPECT_FALSE(search_.note_table(halves("a", "b"), now_));
    EXPECT_EQ(fetch(), "new");
}

}  // namespace
}  // namespace kunci::test
