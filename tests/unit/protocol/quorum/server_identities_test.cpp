#include <kunci/engine/protocol/quorum/server_identities.hpp>
#include <kunci/engine/protocol/quorum/servers.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <optional>
#include <stdexcept>
#include <string>

namespace kunci::detail::protocol::server_identities_test {

using namespace std::chrono_literals;
using test::LeaseScript;

class ServerIdentitiesTest : public ::testing::Test {
  protected:
    void learn(NodeIndex node, const std::string& run_id, std::uint64_t session = 1) {
        servers_.learn(node, {Reply::string("# Server\r\nrun_id:" + run_id + "\r\n"), session}, now_);
    }
    /// The server behind a reply. Empty if it must be asked first.
    std::optional<std::uint64_t> server_of(NodeIndex node, std::uint64_t session) {
        Outcome outcome{Reply::integer(1), session};
        return servers_.identify(node, outcome) ? std::optional{outcome.origin()} : std::nullopt;
    }

    TimePoint now_{1h};
    ServerIdentities servers_{3};
};

TEST_F(ServerIdentitiesTest, ask_again_after_a_passing_failure_but_not_after_a_denial) {
    servers_.learn(0, LeaseScript::unreachable(), now_);
    servers_.learn(0, LeaseScript::error("LOADING Redis is loading the dataset in memory"), now_);
    EXPECT_TRUE(servers_.should_ask(0));
    servers_.learn(0, LeaseScript::error("NOPERM no permissions to run the 'info' command"), now_);
    servers_.learn(1, LeaseScript::error("ERR unknown command 'INFO'"), now_);
    EXPECT_FALSE(servers_.should_ask(0) || servers_.should_ask(1));
    EXPECT_FALSE(servers_.has_twins());
}

TEST_F(ServerIdentitiesTest, name_the_server_of_each_session_whatever_its_node) {
    learn(0, "x", 1);
    learn(0, "y", 2);
    learn(1, "x", 7);
    EXPECT_EQ(server_of(0, 1).value(), server_of(1, 7).value());
    EXPECT_NE(server_of(0, 2).value(), server_of(1, 7).value());
    EXPECT_FALSE(servers_.has_twins());
}

TEST_F(ServerIdentitiesTest, hold_back_a_vote_from_an_unknown_session_but_no_error) {
    learn(0, "x");
    EXPECT_EQ(server_of(0, 2), std::nullopt);
    EXPECT_TRUE(servers_.should_ask(0));
    Outcome error{Reply::error("OOM command not allowed"), 2};
    EXPECT_TRUE(servers_.identify(0, error));
}

TEST_F(ServerIdentitiesTest, ask_again_after_a_fault_only_if_the_connection_reports_no_sessions) {
    learn(0, "x", 0);
    learn(1, "y", 1);
    Outcome fault = LeaseScript::maybe_executed();
    EXPECT_TRUE(servers_.identify(0, fault) && servers_.identify(1, fault));
    EXPECT_TRUE(servers_.should_ask(0));
    EXPECT_FALSE(servers_.should_ask(1));
}

TEST_F(ServerIdentitiesTest, name_twins_and_keep_asking_until_they_differ) {
    learn(0, "x");
    learn(2, "x");
    EXPECT_EQ(servers_.why_no_quorum({"a", "b", ""}),
              "the servers number 1 (a) and number 3 of this Redlock are one and the same: it would have two "
              "votes");
    EXPECT_TRUE(servers_.should_ask(0));
    learn(2, "z", 2);
    EXPECT_EQ(servers_.why_no_quorum({"a", "b", ""}), "");
    EXPECT_FALSE(servers_.should_ask(0));
}

TEST_F(ServerIdentitiesTest, refuse_no_lock_because_of_a_stale_identity) {
    learn(0, "x");
    now_ += 251ms;
    learn(1, "x");
    EXPECT_FALSE(servers_.has_twins());
    EXPECT_TRUE(servers_.should_ask(0) && servers_.should_ask(1));
    learn(0, "x");
    learn(1, "x");
    EXPECT_TRUE(servers_.has_twins());
}

TEST_F(ServerIdentitiesTest, let_twins_reconnect_after_a_while_however_often_they_are_confirmed) {
    learn(1, "x");
    learn(2, "x");
    now_ += 249ms;
    learn(2, "x");
    EXPECT_FALSE(servers_.take_twins_to_reconnect(now_));
    EXPECT_EQ(servers_.take_twins_to_reconnect(now_ + 1ms), ServerIdentities::Twins(1, 2));
    EXPECT_FALSE(servers_.has_twins());
    EXPECT_TRUE(servers_.should_ask(1) && servers_.should_ask(2));
}

TEST(ServersTest, must_be_odd_in_number_and_have_different_addresses) {
    for (const Addresses& bad :
         {Addresses(1), Addresses(4), Addresses(most_nodes + 2), Addresses{"a", "b", "a"}})
        EXPECT_THROW(check_nodes(bad), std::invalid_argument) << bad.size();
    EXPECT_NO_THROW(check_nodes({"a", "", ""}));
    EXPECT_NO_THROW(check_nodes(Addresses(most_nodes)));
}

TEST(ServersTest, share_an_id_only_if_their_addresses_are_known_and_in_the_same_order) {
    EXPECT_EQ(id_of_nodes({"a", "b", "c"}), id_of_nodes({"a", "b", "c"}));
    EXPECT_NE(id_of_nodes({"a", "b", "c"}), id_of_nodes({"b", "a", "c"}));
    EXPECT_NE(id_of_nodes({"ab", "c", "d"}), id_of_nodes({"a", "bc", "d"}));
    EXPECT_NE(id_of_nodes({"a", "", "c"}), id_of_nodes({"a", "", "c"}));
    EXPECT_EQ(id_of_nodes({"a"}), 0U);
}

}  // namespace kunci::detail::protocol::server_identities_test
