// The routing table of a cluster.
#include <kunci/engine/redis/cluster/slot_table.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

namespace cluster = kunci::detail::cluster;
using namespace std::chrono_literals;
using cluster::Place;
using cluster::SlotRange;

HostAndPort node_named(const char* name) {
    return {name, 1};
}

cluster::Node node(const char* name) {
    return {node_named(name), name};
}

std::vector<SlotRange> halves(const char* lower, const char* upper) {
    return {{0, 8191, node(lower), {node("replica")}}, {8192, 16383, node(upper)}};
}

class SlotTableTest : public ::testing::Test {
  protected:
    SlotTableTest() { static_cast<void>(replace(halves("a", "b"))); }

    [[nodiscard]] std::string master_of(std::uint16_t slot) const {
        const HostAndPort* master = table_.master_at(table_.place_of(slot));
        return master != nullptr ? master->host : "none";
    }

    std::vector<Place> replace(const std::vector<SlotRange>& ranges) {
        return table_.replace(cluster::Layout{ranges}, now_);
    }

    cluster::SlotTable table_;
    TimePoint now_{1h};
};

TEST_F(SlotTableTest, leads_nowhere_before_the_first_table) {
    table_ = {};
    EXPECT_FALSE(table_.is_known());
    EXPECT_EQ(table_.place_of(5), cluster::nowhere);
}

TEST_F(SlotTableTest, knows_the_master_of_each_slot_and_of_one_that_has_moved) {
    table_.note_moved(1, table_.place_for(node_named("c")), now_);
    EXPECT_EQ(master_of(0) + master_of(1) + master_of(8191) + master_of(8192) + master_of(16383), "acabb");
    EXPECT_EQ(table_.masters().size(), 3U);
}

TEST_F(SlotTableTest, sends_a_slot_without_a_master_to_the_first_one) {
    EXPECT_EQ(replace({{5, 6, node("b")}, {9000, 9001, node("a")}}), std::vector<Place>{});
    EXPECT_EQ(master_of(0) + master_of(16383), "bb");
}

TEST_F(SlotTableTest, gives_the_place_of_a_replaced_master_to_its_successor) {
    const Place place = table_.place_of(9000);
    for (const char* successor : {"c", "d", "b"}) {
        EXPECT_EQ(replace(halves("a", successor)), std::vector<Place>{place});
        EXPECT_EQ(table_.place_of(9000), place);
        EXPECT_EQ(master_of(9000), successor);
    }
}

TEST_F(SlotTableTest, keeps_a_master_that_imports_its_first_slot) {
    const Place importing = table_.place_for(node_named("c"));
    EXPECT_EQ(replace(halves("a", "b")), std::vector<Place>{});
    EXPECT_EQ(table_.place_for(node_named("c")), importing);
    EXPECT_EQ(table_.masters().size(), 2U);
}

TEST_F(SlotTableTest, does_not_grow_without_a_limit) {
    for (std::uint16_t port = 3; port < cluster::most_places; ++port)
        ASSERT_EQ(table_.place_for({"", port}), port);
    EXPECT_EQ(table_.place_for(node_named("one too many")), cluster::nowhere);
    EXPECT_EQ(master_of(0), "a");
}

TEST_F(SlotTableTest, takes_another_node_at_the_same_address_for_a_new_master) {
    const Place place = table_.place_of(0);
    const cluster::Node stranger{node_named("a"), "another"};
    EXPECT_EQ(replace({{0, 8191, stranger}, {8192, 16383, node("b")}}), std::vector<Place>{place});
}

TEST_F(SlotTableTest, serves_the_other_slots_while_a_master_has_no_address) {
    EXPECT_EQ(replace({{0, 8191, {{}, "a"}}, {8192, 16383, node("b")}}).size(), 1U);
    EXPECT_EQ(master_of(0) + master_of(16383), "bb");
}

TEST_F(SlotTableTest, keeps_a_moved_slot_for_a_second_against_nodes_that_do_not_know_of_it) {
    const Place place = table_.place_for(node_named("c"));
    table_.note_moved(1, place, now_);
    now_ += 999ms;
    EXPECT_EQ(replace(halves("a", "d")).size(), 1U) << "the rest of such a table counts";
    EXPECT_EQ(master_of(1) + master_of(9000), "cd");
    now_ += 1ms;
    EXPECT_EQ(replace(halves("a", "d")), std::vector<Place>{place});
    EXPECT_EQ(master_of(1), "a");
    EXPECT_FALSE(table_.has_moves());
}

}  // namespace
}  // namespace kunci::test
