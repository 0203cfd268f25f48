#include <kunci/engine/sentinel/master_choice.hpp>

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <random>
#include <string>
#include <vector>

namespace kunci::sentinel {
namespace {

using namespace std::chrono_literals;

class ChoiceOfMaster : public ::testing::Test {
  protected:
    /// Both return whether the master was replaced.
    bool names(std::size_t sentinel, const std::string& host, std::uint64_t epoch) {
        return choice.note(sentinel, Report{{host, 6379}, epoch}, now);
    }
    bool fails(std::size_t sentinel, Errc code = Errc::connection_refused) {
        return choice.note(sentinel, Trouble{code, "it failed"}, now);
    }
    void all_name(const std::string& host, std::uint64_t epoch) {
        for (std::size_t sentinel = 0; sentinel < 3; ++sentinel) names(sentinel, host, epoch);
    }
    [[nodiscard]] std::string master() const {
        return choice.master() != nullptr ? choice.master()->host : "none";
    }

    MasterChoice choice{{{"s0", 26379}, {"s1", 26379}, {"s2", 26379}}};
    TimePoint now{1h};
};

TEST_F(ChoiceOfMaster, waits_for_a_majority_so_that_a_quick_sentinel_that_lags_does_not_decide) {
    EXPECT_FALSE(names(0, "old", 4));
    EXPECT_EQ(master(), "none");
    EXPECT_FALSE(names(1, "new", 5)) << "the first choice replaces nothing";
    EXPECT_EQ(master(), "new");
    EXPECT_EQ(choice.wake_at(), (TimePoint::max)());
}

TEST_F(ChoiceOfMaster, does_not_count_a_dead_sentinel_towards_that_majority) {
    fails(0);
    names(1, "old", 4);
    EXPECT_EQ(master(), "none");
}

TEST_F(ChoiceOfMaster, takes_the_word_of_one_at_once_if_all_others_have_failed) {
    names(0, "a", 0);
    fails(1);
    fails(2, Errc::no_such_master);
    EXPECT_EQ(master(), "a");
}

TEST_F(ChoiceOfMaster, takes_the_word_of_one_after_the_grace_if_the_others_hang) {
    EXPECT_EQ(choice.wake_at(), (TimePoint::max)());
    names(0, "a", 0);
    EXPECT_EQ(choice.wake_at(), now + MasterChoice::grace);
    choice.on_time(choice.wake_at() - 1ns);
    EXPECT_EQ(master(), "none");
    EXPECT_FALSE(choice.failure(now));
    choice.on_time(choice.wake_at());
    EXPECT_EQ(master(), "a");
}

TEST_F(ChoiceOfMaster, has_nothing_to_wake_for_once_the_only_report_is_gone) {
    names(0, "a", 0);
    fails(0);
    EXPECT_EQ(choice.wake_at(), (TimePoint::max)());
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
    EXPECT_FALSE(choice.failure(now));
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
    now += 1h;
    EXPECT_FALSE(names(1, "a", 1));
    EXPECT_EQ(master(), "b");
}

TEST_F(ChoiceOfMaster, follows_sentinels_that_were_set_up_anew_after_the_patience) {
    all_name("a", 7);
    all_name("b", 0);
    now += MasterChoice::patience - 1ns;
    EXPECT_FALSE(names(0, "b", 0));
    now += 1ns;
    EXPECT_FALSE(names(0, "b", 0));
    EXPECT_TRUE(names(1, "b", 0));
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

TEST_F(ChoiceOfMaster, stays_between_equal_epochs_while_one_sentinel_names_the_master) {
    all_name("a", 0);
    for (int second = 0; second < 60; ++second) {
        now += 1s;
        EXPECT_FALSE(names(0, "b", 0) || names(1, "b", 0) || names(2, "a", 0));
    }
    now += MasterChoice::patience;
    EXPECT_FALSE(names(0, "b", 0));
    EXPECT_TRUE(names(1, "b", 0));
}

TEST_F(ChoiceOfMaster, is_unreachable_once_all_have_failed_and_says_what_each_said) {
    fails(0);
    fails(1, Errc::no_such_master);
    EXPECT_FALSE(choice.failure(now));
    EXPECT_EQ(choice.answers(),
              "sentinel s0:26379: it failed; sentinel s1:26379: it failed; sentinel s2:26379: no answer yet");
    fails(2, Errc::connect_timeout);
    EXPECT_EQ(choice.failure(now), Errc::unreachable);
    EXPECT_FALSE(choice.failure(now + 1ns)) << "a later call deserves a new attempt";
}

TEST_F(ChoiceOfMaster, reports_an_error_of_the_setup_without_waiting_for_a_sentinel_that_hangs) {
    fails(0, Errc::wrong_password);
    EXPECT_FALSE(choice.failure(now));
    fails(2, Errc::wrong_password);
    EXPECT_EQ(choice.failure(now), Errc::wrong_password);
}

TEST_F(ChoiceOfMaster, has_the_greatest_epoch_it_has_heard_whatever_the_order_of_answers) {
    const auto host_of = [](std::uint64_t epoch) { return "h" + std::to_string(epoch % 3); };
    all_name(host_of(0), 0);
    std::mt19937 random{48};  // NOLINT(cert-msc32-c,cert-msc51-cpp): the same cases in each run
    std::vector<std::uint64_t> known(3, 0);
    std::uint64_t greatest_heard = 0;
    for (int step = 0; step < 10'000; ++step) {
        const std::size_t sentinel = random() % 3;
        const std::string before = master();
        if (random() % 4 == 0) known[sentinel] = *std::ranges::max_element(known) + random() % 2;
        const bool answers = random() % 3 != 0;
        const bool replaced =
            answers ? names(sentinel, host_of(known[sentinel]), known[sentinel]) : fails(sentinel);
        if (answers) greatest_heard = (std::max)(greatest_heard, known[sentinel]);
        ASSERT_EQ(master(), host_of(greatest_heard)) << step;
        ASSERT_EQ(replaced, master() != before) << step;
    }
}

}  // namespace
}  // namespace kunci::sentinel
