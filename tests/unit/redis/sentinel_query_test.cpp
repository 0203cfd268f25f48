#include <kunci/engine/redis/sentinel/sentinel_query.hpp>

#include "support/trouble_of.hpp"

#include <gtest/gtest.h>

#include <expected>
#include <initializer_list>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace kunci::detail::sentinel {
namespace {

class QueryToSentinel : public ::testing::Test {
  protected:
    static Reply strings(std::initializer_list<std::string> texts) {
        std::vector<Reply> parts;
        for (const std::string& each : texts) parts.push_back(Reply::string(each));
        return Reply::array(std::move(parts));
    }
    static Reply event(const std::string& text) { return strings({"message", "+switch-master", text}); }

    /// Asks, and answers with these replies to the two main commands. `around` answers those that subscribe.
    Answer exchange(const Reply& to_master, const Reply& to_address,
                    const Reply& around = strings({"subscribe"})) {
        wire = query.ask();
        for (const Reply* each : {&around, &around, &to_master, &to_address}) query.take(*each);
        if (asks("MYID")) query.take(id);
        if (asks("REPLICAS")) query.take(replicas);
        if (asks("SENTINELS")) query.take(peers);
        for (int i = 0; i < 2; ++i) query.take(around);
        return query.answer() != nullptr ? *query.answer() : std::unexpected{Trouble{Errc::no_answer}};
    }
    [[nodiscard]] bool asks(const std::string& word) const { return wire.find(word) != std::string::npos; }
    Errc code_for(const Reply& to_master, const Reply& to_address) {
        return test::trouble_of(exchange(to_master, to_address)).code;
    }

    SentinelQuery query{"m"};
    const Reply facts = strings({"name", "m", "ip", "10.0.0.1", "port", "6379", "config-epoch", "12"});
    const Reply address = strings({"10.0.0.2", "7000"});
    Reply id = Reply::string("me");
    Reply replicas = Reply::array({strings({"ip", "10.0.0.3", "port", "7000"}), strings({"ip", "no port"})});
    Reply peers =
        Reply::array({strings({"ip", "s", "port", "1", "runid", "peer", "flags", "s_down,sentinel"})});
    std::string wire;
};

TEST_F(QueryToSentinel, asks_for_the_epoch_before_the_address_and_ends_subscribed) {
    wire = query.ask();
    EXPECT_LT(wire.rfind("UNSUBSCRIBE"), wire.find("\nMASTER"));
    EXPECT_LT(wire.find("\nMASTER"), wire.find("GET-MASTER-ADDR-BY-NAME"));
    EXPECT_TRUE(wire.ends_with(Command{"SUBSCRIBE"}.add("+promoted-slave").wire()));
    EXPECT_EQ(query.answer(), nullptr);
}

TEST_F(QueryToSentinel, takes_the_promoted_replica_from_a_leader_that_still_lists_the_old_master) {
    const auto report = exchange(facts, address).value();
    EXPECT_EQ(report.master.text(), "10.0.0.2:7000");
    EXPECT_EQ(report.epoch, 12U);
}

TEST_F(QueryToSentinel, takes_no_run_id_from_the_leader_of_a_failover) {
    const auto run_id_with = [&](const std::string& flags) {
        return exchange(strings({"runid", "old", "flags", flags}), address).value().run_id;
    };
    EXPECT_EQ(run_id_with("master"), "old");
    EXPECT_EQ(run_id_with("master,failover_in_progress"), "");
}

TEST_F(QueryToSentinel, gets_its_report_from_a_sentinel_that_forbids_subscribing) {
    EXPECT_TRUE(exchange(facts, address, Reply::error("NOPERM no channels")).has_value());
}

TEST_F(QueryToSentinel, notices_only_the_events_of_its_own_master) {
    ASSERT_TRUE(exchange(facts, address).has_value());
    query.take(event("m2 10.0.0.1 6379 10.0.0.2 6379"));
    EXPECT_FALSE(query.has_news());
    query.take(event("m 10.0.0.1 6379 10.0.0.2 6379"));
    EXPECT_TRUE(query.has_news());
    static_cast<void>(query.ask());
    EXPECT_FALSE(query.has_news());
    query.take(event("slave 10.0.0.2:6379 10.0.0.2 6379 @ m 10.0.0.1 6379"));
    EXPECT_TRUE(query.has_news());
    for (const Reply& each : {Reply::nil(), Reply::nil(), facts, address, Reply::nil(), Reply::nil()})
        query.take(each);
    EXPECT_TRUE(query.answer()->has_value()) << "an event is no reply";
}

TEST_F(QueryToSentinel, tells_the_refusals_apart) {
    const auto code_of = [&](const std::string& error) {
        return code_for(Reply::error(error), Reply::error(error));
    };
    EXPECT_EQ(code_of("ERR No such master with that name"), Errc::no_such_master);
    EXPECT_EQ(code_for(facts, Reply::nil()), Errc::no_such_master);
    EXPECT_EQ(code_of("ERR unknown command 'SENTINEL'"), Errc::misconfigured);
    EXPECT_EQ(code_of("NOAUTH Authentication required."), Errc::password_required);
    EXPECT_EQ(code_of("NOPERM this user has no permissions"), Errc::acl_denied);
    EXPECT_EQ(code_of("ERR something new"), Errc::server_refused);
}

TEST_F(QueryToSentinel, has_its_answer_when_the_sentinel_turns_the_connection_away) {
    static_cast<void>(query.ask());
    query.take(Reply::error("DENIED Redis is running in protected mode"));
    ASSERT_NE(query.answer(), nullptr);
    EXPECT_EQ(test::trouble_of(*query.answer()).code, Errc::not_permitted);
}

TEST_F(QueryToSentinel, refuses_what_is_no_address_and_no_epoch) {
    for (const Reply& bad :
         {strings({"h"}), strings({"", "1"}), strings({"a b", "1"}), strings({"h", "0"}),
          strings({"h", "65536"}), strings({"h", "1x"}), strings({std::string(256, 'h'), "1"})}) {
        EXPECT_EQ(code_for(facts, bad), Errc::bad_reply);
    }
    EXPECT_EQ(code_for(strings({"config-epoch", "-1"}), address), Errc::bad_reply);
}

TEST_F(QueryToSentinel, gets_a_report_without_an_epoch_from_a_service_that_only_imitates_sentinel) {
    id = replicas = peers = Reply::error("ERR unknown sentinel subcommand");
    for (const Reply& description : {strings({"name", "m"}), id}) {
        const auto report = exchange(description, address).value();
        EXPECT_EQ(report.master.text(), "10.0.0.2:7000");
        EXPECT_FALSE(report.epoch);
    }
    for (int i = 0; i < 20; ++i) {
        ASSERT_TRUE(exchange(id, address).has_value());
        ASSERT_FALSE(asks("MYID") || asks("REPLICAS") || asks("SENTINELS"))
            << "each refusal fills the ACL log";
    }
}

TEST_F(QueryToSentinel, asks_for_the_lists_at_first_after_a_change_and_every_tenth_time) {
    int lists = 0;
    for (int i = 0; i < 15; ++i) {
        const auto report = exchange(facts, address).value();
        ASSERT_EQ(report.replicas, (std::vector<HostAndPort>{{"10.0.0.3", 7000}}));
        ASSERT_TRUE(report.id == "me" && report.peers.at(0).id == "peer" && report.peers.at(0).is_down);
        ASSERT_FALSE(query.has_news());
        lists += asks("SENTINELS") ? 1 : 0;
    }
    EXPECT_EQ(lists, 2);
    const Reply changed = strings({"num-other-sentinels", "3"});
    ASSERT_TRUE(exchange(changed, address).has_value());
    EXPECT_TRUE(query.has_news());
    EXPECT_EQ(exchange(changed, strings({"new", "1"})).value().former.text(), "10.0.0.2:7000");
    EXPECT_TRUE(asks("SENTINELS") && !query.has_news());
}

TEST_F(QueryToSentinel, reports_no_other_master_whatever_comes_in_whatever_order) {
    const std::vector<Reply> pieces{
        facts, address, event("m"), Reply::nil(), Reply::error("ERR"), strings({"h", ""})};
    std::mt19937 random{48};  // NOLINT(cert-msc32-c,cert-msc51-cpp): the same cases in each run
    int reports = 0;
    for (int round = 0; round < 5000; ++round) {
        static_cast<void>(query.ask());
        while (query.answer() == nullptr) query.take(pieces[random() % pieces.size()]);
        if (const Answer& report = *query.answer()) {
            ASSERT_EQ(report->master.text(), "10.0.0.2:7000");
            ASSERT_EQ(report->epoch.value_or(12), 12U);
            ++reports;
        }
    }
    EXPECT_GT(reports, 0);
}

}  // namespace
}  // namespace kunci::detail::sentinel
