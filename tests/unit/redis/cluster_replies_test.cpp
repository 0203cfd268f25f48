// What kunci reads from the nodes of a cluster, and how it finds the slot of a key.
#include <kunci/detail/companion_key.hpp>
#include <kunci/engine/redis/cluster/redirect.hpp>
#include <kunci/engine/redis/cluster/slot_ranges.hpp>
#include <kunci/engine/redis/cluster/slot_table.hpp>
#include <kunci/engine/redis/cluster/table_answer.hpp>

#include "support/trouble_of.hpp"

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

namespace cluster = kunci::detail::cluster;

Reply announced(Reply host, std::int64_t port) {
    return Reply::array({std::move(host), Reply::integer(port), Reply::string("id" + std::to_string(port))});
}

Reply slots_at(std::int64_t first, std::int64_t last, std::vector<Reply> nodes) {
    nodes.insert(nodes.begin(), {Reply::integer(first), Reply::integer(last)});
    return Reply::array(std::move(nodes));
}

// The numbers are the replies of CLUSTER KEYSLOT.
TEST(HashSlot, is_that_of_the_server) {
    using kunci::detail::hash_slot_of;
    EXPECT_EQ(hash_slot_of(""), 0);
    EXPECT_EQ(hash_slot_of("123456789"), 12739);
    EXPECT_EQ(hash_slot_of("\xff\x80"), 4727);
    EXPECT_EQ(hash_slot_of("{}a"), 10875);
    EXPECT_EQ(hash_slot_of("x{123456789}{y}"), 12739);
}

TEST(Redirect, names_slot_and_node) {
    const auto moved = cluster::parse_redirect("MOVED 3999 10.0.0.1:6381", "asked");
    ASSERT_TRUE(moved);
    EXPECT_FALSE(moved->is_once);
    EXPECT_EQ(moved->slot, 3999);
    EXPECT_EQ(moved->node, (HostAndPort{"10.0.0.1", 6381}));
    const auto ask = cluster::parse_redirect("ASK 0 ::1:7000", "asked");
    ASSERT_TRUE(ask);
    EXPECT_TRUE(ask->is_once);
    EXPECT_EQ(ask->node, (HostAndPort{"::1", 7000}));
    EXPECT_EQ(cluster::parse_redirect("MOVED 16383 :1", "asked").value().node, (HostAndPort{"asked", 1}));
}

TEST(Redirect, is_nothing_else) {
    for (const char* text :
         {"MOVED", "MOVED ", "MOVED 1", "MOVED 1 h", "MOVED 1:2", "MOVED 1:2 h", "MOVED 16384 h:1",
          "MOVED -1 h:1", "MOVED 1 h:0", "MOVED 1 h:65536", "MOVED 1 h:1 ", "MOVED 1 a b:1", "MOVED  h:1",
          "ASKING 1 h:1", "ERR MOVED 1 h:1"})
        EXPECT_FALSE(cluster::parse_redirect(text, "asked")) << text;
}

TEST(SlotRanges, have_the_asked_host_where_none_is_announced) {
    const Reply reply = Reply::array({slots_at(0, 9,
                                               {announced(Reply::string(""), 1), announced(Reply::nil(), 2),
                                                announced(Reply::string("without-port"), 0)}),
                                      slots_at(10, 16383, {announced(Reply::string("b"), 3)})});
    const auto ranges = cluster::parse_slots(reply, "asked").value();
    ASSERT_EQ(ranges.size(), 2U);
    EXPECT_EQ(ranges[0].master.address, (HostAndPort{"asked", 1}));
    EXPECT_EQ(ranges[0].replicas, (std::vector<cluster::Node>{{{"asked", 2}, "id2"}, {{}, "id0"}}));
    EXPECT_EQ(ranges[1].first, 10);
    EXPECT_EQ(ranges[1].last, 16383);
    EXPECT_EQ(ranges[1].master.address, (HostAndPort{"b", 3}));
}

TEST(SlotRanges, are_refused_with_a_reason) {
    const auto code_of = [](const Reply& reply) { return trouble_of(cluster::answer_in(reply, "h")).code; };
    const Reply node = announced(Reply::string("a"), 1);
    EXPECT_EQ(code_of(Reply::error("ERR This instance has cluster support disabled")), Errc::misconfigured);
    EXPECT_EQ(code_of(Reply::error("NOPERM no permissions")), Errc::acl_denied);
    EXPECT_EQ(code_of(Reply::error("NOAUTH Authentication required.")), Errc::password_required);
    EXPECT_EQ(code_of(Reply::error("LOADING")), Errc::loading);
    EXPECT_EQ(code_of(Reply::error("upstream failure")), Errc::unreachable);
    EXPECT_EQ(code_of(Reply::error("ERR max number of clients + cluster connections reached")),
              Errc::too_many_clients);
    EXPECT_EQ(code_of(Reply::array({})), Errc::cluster_down);
    EXPECT_EQ(code_of(Reply::status("OK")), Errc::misconfigured);
    EXPECT_EQ(code_of(Reply::array({slots_at(2, 1, {node})})), Errc::misconfigured);
    EXPECT_EQ(code_of(Reply::array({slots_at(0, 16384, {node})})), Errc::misconfigured);
    EXPECT_EQ(code_of(Reply::array({slots_at(0, 1, {})})), Errc::misconfigured);
    EXPECT_EQ(code_of(Reply::array({slots_at(5, 9, {node}), slots_at(0, 5, {node})})), Errc::misconfigured);
}

TEST(SlotRanges, keep_a_master_without_an_address_unless_none_has_one) {
    const Reply unknown = slots_at(0, 9, {announced(Reply::string("?"), 1)});
    const Reply sound = slots_at(10, 19, {announced(Reply::string("b"), 2)});
    const auto layout = cluster::answer_in(Reply::array({unknown, sound}), "h").value();
    EXPECT_FALSE(layout.find("id1")->node.has_address());
    EXPECT_TRUE(layout.find("id2")->node.has_address());
    const auto trouble = trouble_of(cluster::answer_in(Reply::array({unknown}), "h"));
    EXPECT_NE(trouble.why.find("cluster-announce-hostname"), std::string::npos) << trouble.why;
}

TEST(SlotRanges, may_have_each_slot_apart_and_a_limited_number_of_nodes) {
    const auto answer_with = [](std::int64_t masters, std::int64_t replicas) {
        std::vector<Reply> ranges;
        for (std::int64_t slot = 0; slot < 16384; ++slot) {
            ranges.push_back(slots_at(slot, slot,
                                      {announced(Reply::string("m"), 1 + slot % masters),
                                       announced(Reply::string("r"), 20000 + slot % replicas)}));
        }
        return cluster::answer_in(Reply::array(std::move(ranges)), "h");
    };
    cluster::SlotTable table;
    EXPECT_TRUE(table.replace(answer_with(2000, 6000).value(), {}).empty());
    EXPECT_EQ(table.masters().size(), 2000U);
    EXPECT_EQ(trouble_of(answer_with(2001, 1)).why, "its table has more than 2000 masters or 8000 nodes");
    EXPECT_EQ(trouble_of(answer_with(2000, 6001)).code, Errc::misconfigured);
}

TEST(ClusterReplies, damaged_at_random_give_only_usable_addresses_and_slots) {
    std::mt19937 random{49};  // NOLINT(cert-msc32-c,cert-msc51-cpp): the same cases in each run
    const std::vector<Reply> parts{Reply::nil(),          Reply::integer(-1),    Reply::integer(0),
                                   Reply::integer(7000),  Reply::integer(16383), Reply::integer(65537),
                                   Reply::string("host"), Reply::string("a\nb"), Reply::array({})};
    const auto or_damaged = [&](const Reply& sound) {
        return random() % 8 == 0 ? parts[random() % parts.size()] : sound;
    };
    const auto is_usable = [](const HostAndPort& node) {
        return node.port != 0 && !node.host.empty() && node.host.find_first_of(" \n") == std::string::npos;
    };
    std::size_t tables = 0;
    std::size_t redirects = 0;
    cluster::SlotTable table;
    for (int i = 0; i < 500; ++i) {
        const Reply node = or_damaged(Reply::array({or_damaged(parts[6]), or_damaged(parts[3])}));
        const Reply reply =
            Reply::array({or_damaged(Reply::array({or_damaged(parts[2]), or_damaged(parts[4]), node}))});
        const cluster::Answer answer = cluster::answer_in(reply, "asked");
        if (answer) {
            ++tables;
            static_cast<void>(table.replace(*answer, {}));
            const HostAndPort* master = table.master_at(table.place_of(0));
            ASSERT_TRUE(master != nullptr && is_usable(*master));
        }
        std::string text = "MOVED 1638 host:7000";
        text.insert(random() % text.size(), random() % 2, " :9-\n"[random() % 5]);
        text.erase(random() % text.size(), random() % 3);
        if (const auto redirect = cluster::parse_redirect(text, "asked")) {
            ++redirects;
            ASSERT_TRUE(is_usable(redirect->node) && redirect->slot < 16384) << text;
        }
    }
    EXPECT_GT(tables, 100U);
    EXPECT_LT(tables, 400U);
    EXPECT_GT(redirects, 100U);
    EXPECT_LT(redirects, 400U);
}

}  // namespace
}  // namespace kunci::test
