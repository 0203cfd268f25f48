// The decisions of lock_all: which keys, in which order, for how long, and what follows a loss.
#include <kunci/engine/interface/several_keys.hpp>

#include "support/mentions.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <numeric>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::test::several_keys {

using namespace std::chrono_literals;
using detail::KeyWalk;
using detail::SortedKeys;
using Step = KeyWalk::Step;

struct RefusesEmptyKeys {
    static void validate(std::string_view key, const LockOptions& /*options*/) {
        if (key.empty()) throw std::invalid_argument("empty");
    }
};

SortedKeys sorted(std::vector<std::string> keys) {
    return {std::move(keys), {}, RefusesEmptyKeys{}};
}

std::string refusal_of(const std::vector<std::string>& keys) {
    return thrown_by<std::invalid_argument>([&] { sorted(keys); }).what();
}

TEST(SortedKeys, are_in_the_order_of_their_bytes_and_count_once) {
    const SortedKeys keys = sorted({"\xff", "b", "B", "ba", "b"});
    ASSERT_EQ(keys.size(), 4U);
    EXPECT_EQ((std::vector{keys[0], keys[1], keys[2], keys[3]}),
              (std::vector<std::string>{"B", "b", "ba", "\xff"}));
    EXPECT_EQ(keys.index_of("ba"), 2U);
    EXPECT_THROW(static_cast<void>(keys.index_of("a")), std::invalid_argument);
    EXPECT_THROW(static_cast<void>(keys.index_of("\xff\xff")), std::invalid_argument);
}

TEST(SortedKeys, refuse_no_key_a_bad_key_and_too_many) {
    EXPECT_TRUE(mentions(refusal_of({}), "from 1 to 10000 different keys, but got 0"));
    EXPECT_EQ(refusal_of({"a", ""}), "empty");
    std::vector<std::string> keys{"0"};
    for (std::size_t i = 0; i < SortedKeys::most; ++i) keys.push_back(std::to_string(i));
    EXPECT_EQ(sorted(keys).size(), SortedKeys::most);
    keys.emplace_back("one more");
    EXPECT_TRUE(mentions(refusal_of(keys), "but got 10001"));
}

class KeyWalks : public ::testing::Test {
  protected:
    static bool all_held(std::size_t /*index*/) { return true; }
    static bool second_is_lost(std::size_t index) { return index != 1; }

    /// Grants all three keys at `now`, and returns the last step.
    static Step grant_all(KeyWalk& walk, TimePoint now, bool (*is_held)(std::size_t)) {
        for (const char* key : {"a", "b"}) {
            EXPECT_EQ(walk.key(), key);
            EXPECT_EQ(walk.after_grant(now, is_held), Step::acquire);
        }
        EXPECT_EQ(walk.key(), "c");
        return walk.after_grant(now, is_held);
    }

    const SortedKeys keys_ = sorted({"c", "a", "b"});
    const TimePoint start_ = TimePoint{} + 1h;
};

TEST_F(KeyWalks, succeed_even_after_the_wait_if_all_keys_are_held) {
    KeyWalk walk{keys_, {.wait_timeout = 1s}, start_};
    EXPECT_EQ(grant_all(walk, start_ + 2s, all_held), Step::succeed);
}

TEST_F(KeyWalks, share_one_wait_and_pass_the_other_options_on) {
    const KeyWalk walk{keys_, {.ttl = 7s, .wait_timeout = 10s, .fencing = true}, start_};
    const LockOptions options = walk.options_at(start_ + 4s);
    EXPECT_EQ(options.wait_timeout.value(), 6s);
    EXPECT_EQ(options.ttl.value(), 7s);
    EXPECT_TRUE(options.fencing);
    EXPECT_EQ(walk.options_at(start_ + 11s).wait_timeout.value(), 0s);
}

TEST_F(KeyWalks, keep_an_endless_wait_endless) {
    const KeyWalk walk{keys_, {.wait_timeout = TimeSpan::max()}, start_};
    EXPECT_EQ(walk.options_at(start_ + 24h).wait_timeout.value(), Duration::max());
}

TEST_F(KeyWalks, begin_again_after_a_loss_until_the_wait_is_over) {
    KeyWalk walk{keys_, {.wait_timeout = 10s}, start_};
    EXPECT_EQ(grant_all(walk, start_ + 1s, second_is_lost), Step::begin_again);
    EXPECT_EQ(grant_all(walk, start_ + 2s, [](std::size_t index) { return index != 0; }), Step::begin_again);
    EXPECT_EQ(grant_all(walk, start_ + 10s, second_is_lost), Step::fail);
    EXPECT_TRUE(mentions(walk.loss().what(), detail::printable("b")));
}

TEST_F(KeyWalks, never_begin_again_without_a_wait) {
    for (const Duration wait : {Duration{0}, Duration::min()}) {
        KeyWalk walk{keys_, {.wait_timeout = wait}, start_};
        EXPECT_EQ(walk.options_at(start_).wait_timeout.value(), 0s);
        EXPECT_EQ(grant_all(walk, start_, second_is_lost), Step::fail);
    }
}

TEST_F(KeyWalks, repeat_only_a_try_that_the_end_of_the_wait_has_cut_short) {
    const auto tries_again = [&](Duration wait, Errc error, Duration after) {
        KeyWalk walk{keys_, {.wait_timeout = wait}, start_, 2s};
        const bool again = walk.tries_again(make_error_code(error), start_ + after);
        EXPECT_FALSE(walk.tries_again(make_error_code(error), start_ + after));
        return again;
    };
    EXPECT_TRUE(tries_again(1s, Errc::no_answer, 1s));
    EXPECT_FALSE(tries_again(1s, Errc::lock_held, 1s));
    EXPECT_FALSE(tries_again(1s, Errc::cancelled, 1s));
    EXPECT_FALSE(tries_again(1s, Errc::no_answer, 1ms));
    EXPECT_FALSE(tries_again(0s, Errc::no_answer, 1s));
    EXPECT_FALSE(tries_again(3s, Errc::no_answer, 3s));
}

TEST_F(KeyWalks, batch_a_few_keys_only_while_they_may_wait) {
    const auto batch_after_first_key = [&](Duration wait) {
        KeyWalk walk{keys_, {.wait_timeout = wait}, start_, 2s};
        EXPECT_TRUE(walk.batch().empty());
        EXPECT_EQ(walk.after_grant(start_ + 10ms, all_held), Step::acquire);
        return walk.batch().size();
    };
    EXPECT_EQ(batch_after_first_key(1s), 2U);
    EXPECT_EQ(batch_after_first_key(10ms), 0U);
    EXPECT_EQ(batch_after_first_key(0s), 0U);
}

TEST_F(KeyWalks, measure_the_link_by_the_last_step_with_a_grant) {
    KeyWalk walk{keys_, {.wait_timeout = 1min}, start_, 2s};
    EXPECT_EQ(walk.after_grant(start_ + 10ms, all_held), Step::acquire);
    EXPECT_EQ(walk.after_grant(start_ + 10ms, all_held, 0), Step::acquire);  // a batch that was not sent
    EXPECT_EQ(walk.time_per_key(), 10ms);
    EXPECT_EQ(walk.after_grant(start_ + 910ms, all_held), Step::acquire);
    EXPECT_EQ(walk.time_per_key(), 900ms);
}

class LongKeyWalks : public KeyWalks {
  protected:
    using Sizes = std::vector<std::size_t>;

    /// Returns how many of 1000 keys each step sends. A batch finds every key busy whose index `busy` divides.
    [[nodiscard]] Sizes steps(Duration round_trip, Duration for_each_key, std::size_t busy = 1000) const {
        std::vector<std::string> names;
        for (int i = 0; i < 1000; ++i) names.push_back(std::to_string(i));
        const SortedKeys keys = sorted(names);
        KeyWalk walk{keys, {}, start_, 2s};
        Sizes sizes;
        for (TimePoint now = start_;;) {
            const std::size_t size = sizes.emplace_back(std::max<std::size_t>(walk.batch().size(), 1));
            now += round_trip + for_each_key * static_cast<int>(size);
            const std::size_t granted = size == 1 ? 1 : std::min(size, (busy - walk.taken() % busy) % busy);
            if (walk.after_grant(now, all_held, granted) == Step::succeed) return sizes;
        }
    }
};

TEST_F(LongKeyWalks, take_1000_free_keys_in_4_round_trips) {
    EXPECT_EQ(steps(30ms, 10us), (Sizes{1, 16, 256, 727}));
}

TEST_F(LongKeyWalks, keep_a_batch_within_half_a_timeout_on_a_slow_link) {
    EXPECT_EQ(std::ranges::max(steps(0ms, 20ms)), 50U);
}

TEST_F(LongKeyWalks, make_at_most_three_times_as_many_tries_as_they_have_keys) {
    for (std::size_t busy = 1; busy < 1000; busy += 1 + busy / 20) {
        const Sizes sizes = steps(1ms, 0ms, busy);
        EXPECT_LE(std::reduce(sizes.begin(), sizes.end()), 3000U) << busy;
    }
}

TEST_F(LongKeyWalks, need_few_round_trips_for_each_busy_key) {
    for (const std::size_t busy : {100U, 200U, 333U})
        EXPECT_LE(steps(1ms, 0ms, busy).size(), 1000 / busy * 10) << busy;
}

}  // namespace kunci::test::several_keys
