#include <kunci/engine/redis/sentinel/master_choice.hpp>

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <expected>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::detail::sentinel {
namespace {

using namespace std::chrono_literals;

/// The group has the sentinels s0 to s2, and servers whose names have one letter. All else is foreign.
class ChoiceOfMaster : public ::testing::Test {
  protected:
    ChoiceOfMaster() { list(3); }

    static Contact listed(std::size_t sentinel) {
        const std::string host = "s" + std::to_string(sentinel);
        return {{host, 26379}, host};
    }
    static Contact learned(std::size_t sentinel) { return {listed(sentinel).address}; }

    void list(std::size_t sentinels) {
        std::vector<HostAndPort> hosts;
        for (std::size_t i = 0; i < sentinels; ++i) hosts.push_back(listed(i).address);
        choice.note_hosts(UrlHosts::of(hosts));
    }

    [[nodiscard]] Report report_of(std::size_t sentinel, const std::string& host, std::uint64_t epoch) const {
        Report report{{host, 6379}, epoch, "id" + std::to_string(sentinel)};
        for (const char* each : {"a", "b", "c"}) {
            if (are_replicated && each != host) report.replicas.push_back({each, 6379});
        }
        for (std::size_t i = 0; i < group_size; ++i) {
            if (i != sentinel) report.peers.push_back({listed(i).address, "id" + std::to_string(i)});
        }
        return report;
    }
    static Report foreign(const std::string& host = "theirs") {
        return {
            {host, 6379}, 99, "stranger", {}, {{"their-replica", 6379}}, {{{"their-peer", 26379}, "peer"}}};
    }

    /// These return whether the master was replaced or given up.
    bool decide() {
        const bool has_changed = choice.decide(now);
        choice.remember(now);
        return has_changed;
    }
    bool says(const Contact& sentinel, const Answer& answer) {
        choice.note(sentinel, answer, now);
        return decide();
    }
    bool names(std::size_t sentinel, const std::string& host, std::uint64_t epoch) {
        return says(listed(sentinel), report_of(sentinel, host, epoch));
    }
    bool fails(std::size_t sentinel, Errc code = Errc::connection_refused) {
        return says(listed(sentinel), std::unexpected{Trouble{code, "it failed"}});
    }
    bool finds(std::size_t sentinel, Role role) {
        EXPECT_TRUE(choice.wants_role(listed(sentinel), now)) << sentinel;
        choice.note_role(choice.roster().find(listed(sentinel))->report()->master, role);
        return decide();
    }

    void all_name(const std::string& host, std::uint64_t epoch) {
        for (std::size_t sentinel = 0; sentinel < 3; ++sentinel) names(sentinel, host, epoch);
    }
    /// Repeats `answers` each second, and returns the seconds until the master has changed, at most 60.
    int seconds_until_change(const std::function<bool()>& answers) {
        int seconds = 0;
        for (; seconds < 60 && !answers(); ++seconds) now += 1s;
        return seconds;
    }
    [[nodiscard]] std::string master() const {
        return choice.master() != nullptr ? choice.master()->host : "none";
    }
    [[nodiscard]] std::string asked() const {
        std::string hosts;
        for (const auto& each : choice.roster().members()) hosts += each.contact.address.host + " ";
        return hosts;
    }

    MasterChoice choice;
    TimePoint now{1h};
    std::size_t group_size = 3;
    bool are_replicated = true;
};

TEST_F(ChoiceOfMaster, waits_for_a_majority_so_that_a_quick_sentinel_that_lags_does_not_decide) {
    EXPECT_FALSE(names(0, "a", 4));
    EXPECT_EQ(master(), "none");
    EXPECT_FALSE(names(1, "b", 5)) << "the first choice replaces nothing";
    EXPECT_EQ(master(), "b");
    EXPECT_EQ(choice.wake_at(), TimePoint::max());
}

TEST_F(ChoiceOfMaster, does_not_count_a_dead_sentinel_towards_that_majority) {
    fails(0);
    names(1, "a", 4);
    EXPECT_EQ(master(), "none");
}

TEST_F(ChoiceOfMaster, takes_the_word_of_one_at_once_if_all_others_have_failed) {
    names(0, "a", 0);
    fails(1);
    fails(2, Errc::no_such_master);
    EXPECT_EQ(master(), "a");
}

TEST_F(ChoiceOfMaster, takes_the_word_of_one_after_the_grace_if_the_others_hang) {
    EXPECT_EQ(choice.wake_at(), TimePoint::max());
    names(0, "a", 0);
    EXPECT_EQ(choice.wake_at(), now + MasterChoice::grace);
    now = choice.wake_at() - 1ns;
    decide();
    EXPECT_EQ(master(), "none");
    EXPECT_FALSE(choice.failure(now, now));
    now += 1ns;
    decide();
    EXPECT_EQ(master(), "a");
}

TEST_F(ChoiceOfMaster, has_nothing_to_wake_for_once_the_only_report_is_gone) {
    names(0, "a", 0);
    fails(0);
    EXPECT_EQ(choice.wake_at(), TimePoint::max());
}

TEST_F(ChoiceOfMaster, follows_a_greater_epoch_at_once_and_reports_that_once) {
    all_name("a", 1);
    EXPECT_TRUE(names(2, "b", 2));
    EXPECT_FALSE(names(0, "a", 1));
    EXPECT_FALSE(names(1, "b", 2));
    EXPECT_EQ(master(), "b");
}

TEST_F(ChoiceOfMaster, reports_no_switch_for_a_new_epoch_of_the_same_server) {
    all_name("a", 1);
    EXPECT_FALSE(names(0, "a", 3));
    EXPECT_FALSE(names(1, "b", 2));
    EXPECT_EQ(master(), "a");
}

TEST_F(ChoiceOfMaster, keeps_the_master_while_no_sentinel_answers) {
    all_name("a", 1);
    now += 1h;
    for (std::size_t sentinel = 0; sentinel < 3; ++sentinel)
        EXPECT_FALSE(fails(sentinel, Errc::no_such_master));
    EXPECT_EQ(master(), "a");
    EXPECT_FALSE(choice.failure(now, now));
}

TEST_F(ChoiceOfMaster, never_goes_back_for_a_minority) {
    all_name("b", 2);
    fails(0);
    fails(1);
    now += 1h;
    EXPECT_FALSE(names(2, "a", 1));
    EXPECT_EQ(master(), "b");
}

TEST_F(ChoiceOfMaster, never_goes_back_while_one_sentinel_has_the_greater_epoch) {
    all_name("a", 1);
    names(0, "b", 2);
    EXPECT_EQ(seconds_until_change([&] { return names(1, "a", 1) || names(2, "a", 1) || names(0, "b", 2); }),
              60);
}

TEST_F(ChoiceOfMaster, follows_sentinels_that_were_set_up_anew_after_the_patience_even_if_half_are_dead) {
    list(group_size = 4);
    all_name("a", 7);
    fails(2);
    fails(3);
    EXPECT_EQ(seconds_until_change([&] { return names(0, "b", 0) || names(1, "b", 0); }), 5);
    EXPECT_EQ(master(), "b");
}

TEST_F(ChoiceOfMaster, does_not_go_back_for_reports_from_before_a_pause) {
    all_name("a", 5);
    names(0, "b", 6);
    now += 1s;
    names(1, "a", 5);
    names(2, "a", 5);
    now += 1h;
    EXPECT_FALSE(fails(0));
    EXPECT_EQ(master(), "b");
}

TEST_F(ChoiceOfMaster, follows_the_first_failover_at_once_after_the_epochs_have_started_again) {
    all_name("a", 7);
    all_name("a", 0);
    EXPECT_TRUE(names(0, "b", 1));
}

TEST_F(ChoiceOfMaster, joins_the_majority_at_an_equal_epoch_as_a_new_client_would) {
    all_name("a", 0);
    EXPECT_EQ(seconds_until_change([&] { return names(0, "b", 0) || names(1, "b", 0) || names(2, "a", 0); }),
              5);
    EXPECT_EQ(master(), "b");
}

TEST_F(ChoiceOfMaster, ignores_a_foreign_sentinel_with_a_greater_epoch_whoever_else_answers) {
    all_name("a", 1);
    const auto intrudes = [&] { return says(listed(2), foreign()); };
    EXPECT_EQ(seconds_until_change([&] { return intrudes() || names(0, "a", 1) || names(1, "a", 1); }), 60);
    EXPECT_EQ(seconds_until_change([&] { return intrudes() || names(0, "a", 1) || fails(1); }), 60);
    EXPECT_EQ(seconds_until_change([&] { return intrudes() || fails(0); }), 60);
    EXPECT_EQ(asked(), "s0 s1 s2 ");
    EXPECT_TRUE(names(0, "b", 2)) << "a failover";
}

TEST_F(ChoiceOfMaster, ignores_a_foreign_sentinel_whose_master_has_the_address_of_a_replica) {
    all_name("a", 1);
    EXPECT_FALSE(says(listed(2), foreign("b")));
}

TEST_F(ChoiceOfMaster, leaves_a_choice_on_one_word_as_soon_as_two_contradict_it) {
    says(listed(2), foreign());
    now += MasterChoice::grace;
    decide();
    EXPECT_EQ(master(), "theirs");
    EXPECT_TRUE(names(0, "a", 1));
    EXPECT_EQ(master(), "none");
    names(1, "a", 1);
    EXPECT_EQ(master(), "a");
    EXPECT_EQ(asked(), "s0 s1 s2 ");
}

TEST_F(ChoiceOfMaster, refuses_between_masters_of_one_epoch_and_says_who_names_which) {
    are_replicated = false;
    for (std::size_t i = 0; i < 3; ++i) names(i, std::string(1, "abc"[i]), 0);
    EXPECT_FALSE(choice.failure(now, now)) << "two of them may be replicas";
    for (std::size_t i = 0; i < 3; ++i) finds(i, Role::master);
    EXPECT_EQ(choice.failure(now, now), Errc::witnesses_disagree);
    EXPECT_TRUE(choice.roster().answers().starts_with(
        "sentinel s0:26379: it names a:6379 at epoch 0; sentinel s1:26379: it names b:6379 at epoch 0"));

    finds(0, Role::replica);
    finds(2, Role::replica);
    EXPECT_EQ(master(), "b");
}

TEST_F(ChoiceOfMaster, takes_the_master_of_a_replica_that_most_sentinels_name) {
    names(0, "b", 0);
    names(1, "b", 0);
    names(2, "a", 0);
    EXPECT_TRUE(finds(0, Role::replica));
    EXPECT_EQ(master(), "a");
}

TEST_F(ChoiceOfMaster, returns_at_once_from_a_promotion_that_the_replica_denies) {
    all_name("a", 1);
    EXPECT_TRUE(names(0, "b", 2));
    EXPECT_TRUE(finds(0, Role::replica));
    EXPECT_FALSE(names(0, "b", 3));
    EXPECT_EQ(master(), "a");
}

TEST_F(ChoiceOfMaster, asks_no_server_for_its_role_because_of_a_sentinel_that_lags) {
    all_name("b", 2);
    names(0, "a", 1);
    EXPECT_FALSE(choice.wants_role(listed(0), now));
}

TEST_F(ChoiceOfMaster, follows_the_leader_of_a_failover_without_the_right_to_the_lists) {
    const auto bare = [](const char* host, std::uint64_t epoch, const char* former) {
        return Report{{host, 6379}, epoch, {}, {former, 6379}};
    };
    for (std::size_t i = 0; i < 3; ++i) says(listed(i), bare("a", 1, ""));
    EXPECT_FALSE(says(listed(0), bare("theirs", 9, "")));
    EXPECT_TRUE(says(listed(1), bare("b", 2, "a")));
}

TEST_F(ChoiceOfMaster, follows_a_service_without_epochs_at_once) {
    list(1);
    says(listed(0), Report{{"a", 6379}});
    EXPECT_TRUE(says(listed(0), Report{{"b", 6379}}));
}

TEST_F(ChoiceOfMaster, stays_if_a_foreign_address_of_the_only_name_answers_first_after_a_pause) {
    choice.note_hosts({.count = 1, .contacts = {listed(0), listed(1), listed(2)}});
    all_name("a", 1);
    now += 1min;
    EXPECT_EQ(seconds_until_change([&] { return says(listed(2), foreign()); }), 60);
}

TEST_F(ChoiceOfMaster, does_not_let_a_foreign_sentinel_be_confirmed_by_its_own_peer) {
    says(listed(2), foreign());
    now += MasterChoice::grace;
    decide();
    Report peer = foreign();
    peer.id = "peer";
    says(Contact{{"their-peer", 26379}}, peer);
    names(0, "a", 1);
    names(1, "a", 1);
    EXPECT_EQ(master(), "a");
}

TEST_F(ChoiceOfMaster, is_not_held_by_one_learned_sentinel_against_all_of_the_url) {
    list(1);
    names(0, "a", 1);
    EXPECT_EQ(seconds_until_change(
                  [&] { return says(learned(1), report_of(1, "a", 1)) || says(listed(0), foreign()); }),
              5);
}

TEST_F(ChoiceOfMaster, follows_the_last_sentinel_to_an_unknown_server_only_from_a_master_that_fails) {
    all_name("a", 1);
    fails(0);
    fails(1);
    EXPECT_EQ(seconds_until_change([&] { return says(listed(2), foreign()); }), 60);
    choice.note_trouble(now);
    EXPECT_TRUE(says(listed(2), foreign()));
}

TEST_F(ChoiceOfMaster, breaks_a_tie_without_lists_against_an_older_master_that_is_dead) {
    list(2);
    are_replicated = false;
    names(0, "a", 0);
    names(1, "b", 4);
    finds(0, Role::silent);
    EXPECT_EQ(master(), "none");
    finds(1, Role::master);
    EXPECT_EQ(master(), "b");
}

TEST_F(ChoiceOfMaster, sees_no_dispute_in_two_addresses_of_one_server) {
    says(listed(0), Report{.master = {"name", 6379}, .epoch = 0, .run_id = "r"});
    says(listed(1), Report{.master = {"address", 6379}, .epoch = 0, .run_id = "r"});
    EXPECT_FALSE(choice.failure(now, now));
    finds(0, Role::proven);
    EXPECT_EQ(master(), "name");
}

TEST_F(ChoiceOfMaster, counts_a_sentinel_with_two_addresses_once) {
    all_name("a", 1);
    const auto answers = [&] {
        return says(listed(1), foreign()) || says(listed(2), foreign()) || names(0, "a", 1);
    };
    EXPECT_EQ(seconds_until_change(answers), 60);
}

TEST_F(ChoiceOfMaster, learns_the_other_sentinels_and_follows_them_when_those_of_the_url_are_gone) {
    list(1);
    names(0, "a", 1);
    EXPECT_EQ(asked(), "s0 s1 s2 ");
    for (std::size_t i = 1; i < 3; ++i) says(learned(i), report_of(i, "a", 1));
    const auto answers = [&] {
        return says(listed(0), foreign()) || says(learned(1), report_of(1, "a", 1)) ||
               says(learned(2), report_of(2, "a", 1));
    };
    EXPECT_EQ(seconds_until_change(answers), 60);
    fails(0);
    EXPECT_TRUE(says(learned(2), report_of(2, "b", 2)));
}

TEST_F(ChoiceOfMaster, does_not_take_strangers_at_the_addresses_of_learned_sentinels_for_those) {
    list(1);
    names(0, "a", 1);
    Report second = foreign();
    second.id = "another stranger";
    const auto answers = [&] {
        return says(learned(1), foreign()) || says(learned(2), second) || names(0, "a", 1);
    };
    EXPECT_EQ(seconds_until_change(answers), 60);
}

TEST_F(ChoiceOfMaster, learns_a_limited_number_of_sentinels_the_living_first_and_forgets_them) {
    list(1);
    group_size = 20;
    Report report = report_of(0, "a", 1);
    for (std::size_t i = 0; i < 17; ++i) report.peers[i].is_down = true;
    says(listed(0), report);
    EXPECT_EQ(asked(), "s0 s18 s19 s1 s2 s3 s4 s5 s6 ");
    group_size = 2;
    names(0, "a", 1);
    EXPECT_EQ(asked(), "s0 s1 ");
}

TEST_F(ChoiceOfMaster, is_unreachable_once_all_have_failed_and_says_what_each_said) {
    fails(0);
    fails(1, Errc::no_such_master);
    EXPECT_FALSE(choice.failure(now, now));
    EXPECT_EQ(choice.roster().answers(),
              "sentinel s0:26379: it failed; sentinel s1:26379: it failed; sentinel s2:26379: no answer yet");
    fails(2, Errc::connection_refused);
    EXPECT_EQ(choice.failure(now, now), Errc::unreachable);
    fails(2, Errc::no_answer);
    EXPECT_EQ(choice.failure(now, now), Errc::connect_timeout) << "a silent one may answer later";
    EXPECT_FALSE(choice.failure(now + 1ns, now)) << "a later call deserves a new attempt";
}

TEST_F(ChoiceOfMaster, reports_an_error_of_the_setup_without_waiting_for_a_sentinel_that_hangs) {
    fails(0, Errc::wrong_password);
    EXPECT_FALSE(choice.failure(now, now));
    fails(2, Errc::wrong_password);
    EXPECT_EQ(choice.failure(now, now), Errc::wrong_password);
}

/// All sentinels watch the server "a", and some know it by another address.
class AddressOfMaster : public ChoiceOfMaster {
  protected:
    static constexpr const char* loopback = "127.0.0.1";

    bool gives(const Contact& contact, std::size_t sentinel, const std::string& host) {
        Report report = report_of(sentinel, "a", 0);
        report.master.host = host;
        report.run_id = "of a";
        return says(contact, report);
    }
    bool gives(std::size_t sentinel, const std::string& host) {
        return gives(listed(sentinel), sentinel, host);
    }

    void start_anew() {
        choice = {};
        list(3);
    }
    void let_grace_pass() {
        now += MasterChoice::grace;
        decide();
    }
};

TEST_F(AddressOfMaster, is_that_of_the_majority_wherever_the_odd_sentinel_stands_and_whenever_it_answers) {
    for (std::size_t odd = 0; odd < 3; ++odd) {
        std::array<std::size_t, 3> order{0, 1, 2};
        do {
            start_anew();
            for (const std::size_t each : order) {
                EXPECT_FALSE(gives(each, each == odd ? "odd" : "a"));
                EXPECT_NE(master(), "odd");
            }
            if (order.back() != odd) finds((odd + 1) % 3, Role::master);
            EXPECT_EQ(master(), "a");
        } while (std::next_permutation(order.begin(), order.end()));
    }
}

TEST_F(AddressOfMaster, is_not_that_of_a_majority_before_a_master_has_answered_there) {
    gives(0, "a");
    gives(1, "private");
    gives(2, "private");
    let_grace_pass();
    EXPECT_EQ(master(), "none");
    EXPECT_FALSE(choice.failure(now, now));
    finds(0, Role::proven);
    EXPECT_EQ(master(), "a");
}

TEST_F(AddressOfMaster, is_the_loopback_of_other_machines_only_after_the_last_sentinel_has_had_its_time) {
    gives(0, loopback);
    gives(1, loopback);
    EXPECT_EQ(master(), "none");
    let_grace_pass();
    EXPECT_EQ(master(), loopback);
}

TEST_F(AddressOfMaster, is_in_a_tie_the_one_that_has_the_run_id) {
    fails(2);
    gives(0, "odd");
    gives(1, loopback);
    let_grace_pass();
    finds(0, Role::silent);
    EXPECT_EQ(master(), "none");
    finds(1, Role::proven);
    EXPECT_EQ(master(), loopback) << "the client is on the master's machine";
}

TEST_F(AddressOfMaster, is_in_a_tie_without_run_ids_not_loopback_even_while_the_other_is_silent) {
    fails(2);
    gives(0, loopback);
    gives(1, "a");
    let_grace_pass();
    finds(0, Role::master);
    finds(1, Role::silent);
    EXPECT_EQ(choice.failure(now, now), Errc::witnesses_disagree);
    finds(1, Role::master);
    EXPECT_EQ(master(), "a");
}

TEST_F(AddressOfMaster, may_be_any_of_three_that_work_and_stays_while_sentinels_come_and_go) {
    const std::array<std::string, 3> hosts{"localhost", loopback, "::1"};
    for (const Role role : {Role::proven, Role::master}) {
        start_anew();
        for (std::size_t i = 0; i < 3; ++i) gives(i, hosts.at(i));
        finds(2, role);
        let_grace_pass();
        EXPECT_EQ(master(), "::1");
        EXPECT_FALSE(finds(0, role) || finds(1, role));
        EXPECT_EQ(seconds_until_change([&] { return fails(2) || gives(0, hosts[0]) || gives(1, hosts[1]); }),
                  60);
        EXPECT_FALSE(fails(0) || gives(2, hosts[2]));
        EXPECT_FALSE(fails(1) || gives(0, hosts[0]));
    }
}

TEST_F(AddressOfMaster, stays_in_a_tie_and_beside_the_odd_sentinel_alone_even_if_it_fails) {
    gives(1, "a");
    gives(2, "a");
    gives(0, loopback);
    finds(0, Role::master);
    finds(1, Role::silent);
    const auto fails_beside_odd = [&] {
        choice.note_trouble(now);
        return gives(0, loopback) || fails(2);
    };
    EXPECT_EQ(seconds_until_change([&] { return fails_beside_odd() || gives(1, "a"); }), 60);
    EXPECT_EQ(seconds_until_change([&] { return fails_beside_odd() || fails(1); }), 60);
}

TEST_F(AddressOfMaster, that_fails_is_left_for_one_that_is_proven) {
    for (std::size_t i = 0; i < 3; ++i) gives(i, "old");
    const auto answers = [&] { return fails(2) || gives(0, "name") || gives(1, "new"); };
    answers();
    finds(0, Role::proven);
    EXPECT_EQ(seconds_until_change(answers), 60);
    const auto answers_in_trouble = [&] {
        choice.note_trouble(now);
        return answers();
    };
    EXPECT_EQ(seconds_until_change(answers_in_trouble), 5);
    EXPECT_EQ(master(), "name");
}

TEST_F(AddressOfMaster, from_the_word_of_one_is_left_as_soon_as_another_is_given) {
    gives(0, loopback);
    let_grace_pass();
    EXPECT_EQ(master(), loopback);
    EXPECT_TRUE(gives(1, "a"));
    EXPECT_EQ(master(), "none");
    gives(2, "a");
    finds(2, Role::master);
    EXPECT_EQ(master(), "a");
}

TEST_F(AddressOfMaster,
       from_the_only_sentinel_of_the_url_is_left_for_that_of_the_others_unless_it_is_proven) {
    for (const auto& [role, seconds] : {std::pair{Role::silent, 0}, {Role::master, 5}, {Role::proven, 60}}) {
        start_anew();
        list(1);
        const auto answers = [&] {
            return gives(0, loopback) || gives(learned(1), 1, "a") || gives(learned(2), 2, "a");
        };
        EXPECT_FALSE(answers());
        EXPECT_EQ(finds(0, role) ? 0 : seconds_until_change(answers), seconds);
    }
}

TEST_F(AddressOfMaster, is_asked_for_its_role_only_once_while_the_winner_is_sound) {
    gives(0, loopback);
    gives(1, "a");
    gives(2, "a");
    finds(0, Role::silent);
    finds(1, Role::proven);
    for (std::size_t i = 0; i < 3; ++i) EXPECT_FALSE(choice.wants_role(listed(i), now)) << i;
}

TEST_F(AddressOfMaster, changes_at_once_in_a_failover_whichever_sentinel_leads_it) {
    for (std::size_t leader = 0; leader < 3; ++leader) {
        start_anew();
        for (std::size_t i = 0; i < 3; ++i) gives(i, i == 0 ? loopback : "a");
        finds(1, Role::proven);
        EXPECT_TRUE(names(leader, "b", 1));
        EXPECT_EQ(master(), "b");
    }
}

}  // namespace
}  // namespace kunci::detail::sentinel
