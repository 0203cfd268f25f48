#include <kunci/connection/reply.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/engine/scripts/shared_scripts.hpp>

#include "script_bench.hpp"
#include "support/mentions.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

// The branches of the scripts for shared locks that random sequences hardly reach, in Lua on a real server.

namespace kunci::test::script_bench::branches {

using namespace std::chrono_literals;
using Numbers = std::vector<std::int64_t>;

[[nodiscard]] Numbers numbers_in(const Reply& reply) {
    Numbers numbers;
    for (const Reply& each : reply.elements()) numbers.push_back(each.integer());
    return numbers;
}

[[nodiscard]] Numbers without_permits(const Reply& reply) {
    Numbers numbers = numbers_in(reply);
    if (numbers.size() == 3) numbers.pop_back();
    return numbers;
}

[[nodiscard]] std::string reader(int number) {
    return token_of('a', number);
}
[[nodiscard]] std::string one_of_two(int number) {
    return token_of('a', number, "*2");
}

const std::string writer = token_of('b', 0, "");
const Numbers granted{1, -2};

class SharedScripts : public ::testing::Test {
  protected:
    Numbers claim(const std::string& token, const std::string& ttl = "10000") {
        return without_permits(bench_.run(scripts::shared_claim, queue_keys, {token, ttl, "waits"}));
    }
    /// The claim of a caller that cannot wait for a gap.
    Numbers try_once(const std::string& token, const std::string& ttl = "10000") {
        return without_permits(bench_.run(scripts::shared_claim, queue_keys, {token, ttl, "tries"}));
    }
    Reply claim_fenced(const std::string& token) {
        return bench_.run(scripts::shared_claim, all_keys, {token, "10000", "tries"});
    }
    std::int64_t release(const std::string& token) {
        return bench_.run(scripts::shared_release, queue_keys, {token}).integer();
    }
    std::int64_t refresh(const std::string& token, const std::string& ttl) {
        return bench_.run(scripts::shared_refresh, {lock_key}, {token, ttl}).integer();
    }
    Numbers queue_up(const std::string& token) {
        return numbers_in(
            bench_.run(kunci::detail::is_shared(token) ? scripts::shared_queue_up : scripts::queue_up,
                       queue_keys, {name_of(token), "0", "5000", "1000", "60000", "tells", "0"}));
    }
    bool has_turn(const std::string& token) { return queue_up(token).at(0) == 1; }

    bool set_nx() { return bench_.command({"set", lock_key, writer, "nx", "px", "10000"}).text() == "OK"; }
    std::int64_t hand_over() {
        return bench_.run(scripts::hand_over, {lock_key, mark_key}, {writer}).integer();
    }

    [[nodiscard]] const Stored& lock() const { return bench_.stored(lock_key); }
    [[nodiscard]] std::size_t waiters() const { return bench_.stored(order_key).content.size(); }
    /// Counts holders and reservations, dead or alive.
    [[nodiscard]] std::ptrdiff_t members() const {
        return std::ranges::count_if(lock().content,
                                     [](const auto& each) { return std::stoll(each.second) > 0; });
    }
    [[nodiscard]] std::ptrdiff_t told(std::string_view word) const {
        return std::ranges::count_if(bench_.messages(),
                                     [&](const auto& each) { return each.starts_with(word); });
    }

    /// The claim of a writer that a group refuses.
    void show_writer_intent() {
        // Redis 6.0 puts other words in front.
        ASSERT_TRUE(mentions(bench_.run(scripts::claim, {lock_key}, {writer, "10000"}).text(), "WRONGTYPE"));
    }

    /// Lets a reader come every 100 ms, and the one before it leave. Returns when the first one is refused.
    std::chrono::milliseconds time_until_reader_waits(std::chrono::milliseconds longest = 40s) {
        std::chrono::milliseconds time{0};
        for (; time < longest && claim(reader(++readers_)) == granted; time += 100ms) {
            release(reader(readers_ - 1));
            bench_.advance(100ms);
        }
        return time;
    }
    /// Lets the refused reader queue, and the last holder leave.
    void open_gap() {
        ASSERT_FALSE(has_turn(reader(readers_)));
        ASSERT_EQ(release(reader(readers_ - 1)), 2);
        ASSERT_EQ(told("gap"), 1);
    }
    void close_gap(std::chrono::milliseconds length) {
        bench_.advance(length - 1ms);
        ASSERT_FALSE(has_turn(reader(readers_)));
        bench_.advance(1ms);
        ASSERT_TRUE(has_turn(reader(readers_)));
        ASSERT_EQ(claim(reader(readers_)), granted);
    }

    /// Leaves a group whose gap is wanted and due, and whose only member is number 3 and has stayed for `age`.
    void reach_gap(std::string (*token)(int), std::chrono::milliseconds age) {
        ASSERT_EQ(claim(token(1)), granted);
        show_writer_intent();
        ASSERT_EQ(claim(token(2)), granted);
        ASSERT_EQ(release(token(1)), 1);
        const std::string plan = bench_.stored(alive_key).content.at("gap");
        ASSERT_TRUE(plan.starts_with("due "));
        bench_.advance(std::chrono::milliseconds{std::stoll(plan.substr(4)) / 1000 - bench_.now()} - age);
        ASSERT_EQ(try_once(token(3)), granted);
        ASSERT_EQ(release(token(2)), 1);
        bench_.advance(age);
    }

    ScriptBench bench_;
    int readers_ = 0;
};

// ---- gaps ----

TEST_F(SharedScripts, empty_a_group_for_a_gap_in_which_set_nx_gets_the_lock) {
    ASSERT_NO_FATAL_FAILURE(reach_gap(reader, 300ms));
    EXPECT_EQ(claim(reader(4)), (Numbers{0, 9700, 1, 1}));
    EXPECT_EQ(queue_up(reader(4)).at(4), 600) << "it looks again when the member has stayed for 900 ms";
    EXPECT_EQ(release(reader(3)), 2);
    EXPECT_EQ(told("gap"), 1);
    bench_.advance(56ms);
    EXPECT_FALSE(has_turn(reader(4)));
    EXPECT_TRUE(set_nx());
}

TEST_F(SharedScripts, end_a_gap_that_nobody_has_used_after_57_ms) {
    ASSERT_NO_FATAL_FAILURE(reach_gap(reader, 300ms));
    ASSERT_FALSE(has_turn(reader(4)));
    ASSERT_FALSE(has_turn(reader(5)));
    ASSERT_EQ(release(reader(3)), 2);
    bench_.advance(57ms);
    EXPECT_TRUE(has_turn(reader(4)));
    EXPECT_EQ(members(), 2) << "the second reader comes with the first";
    EXPECT_EQ(claim(reader(6)), granted) << "the next gap is far";
}

TEST_F(SharedScripts, admit_a_try_to_a_group_that_empties_and_in_its_gap) {
    ASSERT_NO_FATAL_FAILURE(reach_gap(reader, 300ms));
    ASSERT_FALSE(has_turn(reader(4)));
    EXPECT_EQ(try_once(reader(5)), granted);
    ASSERT_EQ(release(reader(5)), 2);
    ASSERT_EQ(release(reader(3)), 2);
    EXPECT_EQ(try_once(reader(6)), granted);
    EXPECT_TRUE(bench_.stored(alive_key).content.at("gap").starts_with("open "))
        << "it is no sign of a writer";
}

TEST_F(SharedScripts, leave_a_gap_out_when_a_reader_has_stayed_for_900_ms) {
    ASSERT_NO_FATAL_FAILURE(reach_gap(reader, 300ms));
    bench_.advance(599ms);
    EXPECT_FALSE(has_turn(reader(4)));
    bench_.advance(1ms);
    EXPECT_TRUE(has_turn(reader(4)));
    EXPECT_EQ(claim(reader(5)), granted);
}

TEST_F(SharedScripts, empty_a_semaphore_for_100_ms_and_then_leave_one_place_as_its_gap) {
    ASSERT_NO_FATAL_FAILURE(reach_gap(one_of_two, 40ms));
    EXPECT_EQ(queue_up(one_of_two(4)).at(4), 60);
    bench_.advance(60ms);
    EXPECT_FALSE(has_turn(one_of_two(4)));
    EXPECT_TRUE(bench_.stored(alive_key).content.at("gap").starts_with("open "));
    EXPECT_EQ(try_once(one_of_two(5)), granted);
    bench_.advance(57ms);
    EXPECT_FALSE(has_turn(one_of_two(4)));
    EXPECT_EQ(release(one_of_two(5)), 2);
    EXPECT_EQ(told("turn"), 1);
}

TEST_F(SharedScripts, leave_a_gap_once_in_30_s_if_no_writer_has_shown_itself) {
    for (int i = 0; i < 2; ++i) {
        const std::chrono::milliseconds time = time_until_reader_waits();
        EXPECT_TRUE(time > 29s && time < 31500ms) << time.count();
        ASSERT_NO_FATAL_FAILURE(open_gap());
        ASSERT_NO_FATAL_FAILURE(close_gap(257ms));
    }
}

TEST_F(SharedScripts, leave_a_gap_each_second_for_a_writer_that_has_used_one) {
    ASSERT_LT(time_until_reader_waits(), 40s);
    ASSERT_NO_FATAL_FAILURE(open_gap());
    ASSERT_TRUE(set_nx());
    ASSERT_FALSE(has_turn(reader(readers_)));
    bench_.command({"del", lock_key});
    for (int i = 0; i < 10; ++i) {
        ASSERT_NO_FATAL_FAILURE(close_gap(i == 0 ? 257ms : 57ms));
        ASSERT_LE(time_until_reader_waits(), 1s);
        ASSERT_NO_FATAL_FAILURE(open_gap());
    }
}

TEST_F(SharedScripts, answer_a_writer_intent_at_once_and_are_quiet_again_after_5_s) {
    ASSERT_EQ(time_until_reader_waits(2s), 2s);
    show_writer_intent();
    for (int i = 0; i < 5; ++i) {
        ASSERT_LE(time_until_reader_waits(), i == 0 ? 0s : 1s);
        EXPECT_FALSE(lock().content.contains("!writer"));
        ASSERT_NO_FATAL_FAILURE(open_gap());
        ASSERT_NO_FATAL_FAILURE(close_gap(i == 4 ? 257ms : 57ms));
    }
    EXPECT_EQ(time_until_reader_waits(5s), 5s);
}

TEST_F(SharedScripts, want_gaps_for_a_writer_in_the_queue_only_if_its_wait_is_short) {
    ASSERT_EQ(claim(reader(1)), granted);
    for (const std::string rest_of_wait : {"60000", "100"}) {
        bench_.run(scripts::queue_up, queue_keys,
                   {name_of(writer), "0", "3000", "1000", rest_of_wait, "tells", "0"});
        ASSERT_NE(claim(reader(2)), granted);
        EXPECT_EQ(bench_.stored(alive_key).content.contains("quiet"), rest_of_wait == "100");
        bench_.run(scripts::hand_over, queue_keys, {name_of(writer)});
    }
}

TEST_F(SharedScripts, leave_the_gaps_between_writers_alone) {
    const std::string second = token_of('b', 1, "");
    ASSERT_TRUE(set_nx());
    ASSERT_FALSE(has_turn(second));
    bench_.command({"hset", alive_key, "gap", "due " + std::to_string(bench_.now() * 1000)});
    ASSERT_NE(claim(reader(1)), granted);
    ASSERT_EQ(hand_over(), 2);
    EXPECT_EQ(told("gap"), 1);
    EXPECT_EQ(try_once(reader(1)), granted);
}

TEST_F(SharedScripts, keep_the_plan_after_a_group_for_as_long_as_a_gap_or_as_gaps_are_wanted) {
    for (const bool is_wanted : {false, true}) {
        ASSERT_EQ(claim(reader(1)), granted);
        if (is_wanted) show_writer_intent();
        ASSERT_EQ(claim(reader(2)), granted);
        for (const int i : {1, 2}) ASSERT_EQ(release(reader(i)), 1);
        EXPECT_EQ(bench_.stored(alive_key).ttl, is_wanted ? 5000 : 57);
    }
}

TEST_F(SharedScripts, count_the_30_s_on_through_a_moment_in_which_the_lock_is_free) {
    ASSERT_EQ(time_until_reader_waits(2s), 2s);
    const std::string quiet = bench_.stored(alive_key).content.at("quiet");
    ASSERT_EQ(release(reader(readers_)), 1);
    bench_.advance(50ms);
    ASSERT_EQ(time_until_reader_waits(2s), 2s);
    EXPECT_EQ(bench_.stored(alive_key).content.at("quiet"), quiet);
}

TEST_F(SharedScripts, leave_a_free_lock_free_for_a_gap_that_is_wanted_and_due) {
    ASSERT_NO_FATAL_FAILURE(reach_gap(reader, 300ms));
    ASSERT_EQ(release(reader(3)), 1);
    EXPECT_EQ(claim(reader(4)), (Numbers{0, -2, 1, 1}));
    bench_.advance(57ms);
    EXPECT_EQ(claim(reader(4)), granted);
}

TEST_F(SharedScripts, end_a_writer_intent_with_its_group) {
    ASSERT_EQ(claim(reader(1)), granted);
    show_writer_intent();
    EXPECT_TRUE(lock().content.contains("!writer"));
    EXPECT_EQ(release(reader(1)), 1);
    EXPECT_EQ(lock().type, "none");
}

TEST_F(SharedScripts, want_gaps_for_a_try_at_a_full_semaphore_but_not_for_a_short_wait) {
    for (const int i : {1, 2}) ASSERT_EQ(try_once(one_of_two(i)), granted);
    ASSERT_FALSE(has_turn(one_of_two(3)));
    bench_.run(scripts::shared_claim, queue_keys, {one_of_two(4), "10000", "hurries"});
    EXPECT_FALSE(bench_.stored(alive_key).content.contains("quiet"));
    ASSERT_NE(try_once(one_of_two(4)), granted);
    EXPECT_EQ(bench_.stored(alive_key).content.at("quiet"), std::to_string((bench_.now() + 5000) * 1000));
}

// ---- the queue ----

TEST_F(SharedScripts, refuse_each_reader_behind_a_waiting_writer_and_then_reserve_the_whole_key) {
    ASSERT_EQ(claim(reader(1)), granted);
    ASSERT_FALSE(has_turn(writer));
    EXPECT_EQ(claim(reader(2)), (Numbers{0, 10000, 1, 1}));
    EXPECT_EQ(try_once(reader(2)), (Numbers{0, 10000, 1, 1}));
    EXPECT_EQ(claim(reader(1)), (Numbers{1, 10000})) << "a repeated claim is no newcomer";
    EXPECT_EQ(release(reader(1)), 2);
    EXPECT_EQ(lock(), (Stored{"string", 1000, {{"", name_of(writer)}}}));
}

TEST_F(SharedScripts, turn_the_reservation_of_a_writers_release_into_a_member) {
    ASSERT_TRUE(set_nx());
    ASSERT_FALSE(has_turn(one_of_two(1)));
    ASSERT_EQ(hand_over(), 2);
    ASSERT_EQ(lock().type, "string");
    bench_.advance(400ms);
    EXPECT_EQ(claim(reader(2), "100"), granted);
    EXPECT_EQ(lock().ttl, 600) << "the rest of the reservation";
    EXPECT_EQ(claim(reader(3)), (Numbers{0, 100, 1, 0})) << "it takes a place, and its limit counts";
    EXPECT_EQ(claim(one_of_two(1)), granted);
    EXPECT_EQ(members(), 2);
}

TEST_F(SharedScripts, let_in_32_waiters_at_a_time) {
    ASSERT_TRUE(set_nx());
    for (int i = 0; i < 100; ++i) ASSERT_FALSE(has_turn(reader(i)));
    ASSERT_EQ(hand_over(), 2);
    EXPECT_EQ(claim(reader(0)), granted);
    EXPECT_EQ(told("turn"), 32);
    EXPECT_EQ(told("near"), 32);
    EXPECT_EQ(waiters(), 67U);
    for (int i = 1; i <= 3; ++i) EXPECT_EQ(claim(reader(i)), granted);
    EXPECT_EQ(members(), 100);
    EXPECT_EQ(bench_.stored(mark_key).type, "none");
}

TEST_F(SharedScripts, pass_a_place_over_a_waiter_that_does_not_listen_and_one_that_gives_up) {
    for (const int i : {1, 2}) ASSERT_EQ(claim(one_of_two(i)), granted);
    for (const std::string& each : {token_of('c', 3, "*2"), one_of_two(4), one_of_two(5)})
        ASSERT_FALSE(has_turn(each));
    ASSERT_EQ(release(one_of_two(1)), 2);
    EXPECT_EQ(waiters(), 1U);
    EXPECT_EQ(release(name_of(one_of_two(4))), 0);
    EXPECT_EQ(bench_.messages(), Words{"turn " + name_of(one_of_two(5)) + ' ' + lock_key});
}

TEST_F(SharedScripts, ignore_a_queue_of_another_type) {
    ASSERT_EQ(claim(reader(1)), granted);
    bench_.command({"set", mark_key, "1", "px", "10000"});
    bench_.command({"rpush", alive_key, "x"});
    EXPECT_EQ(claim(reader(2)), granted);
    EXPECT_EQ(release(reader(2)), 1);
    EXPECT_EQ(members(), 1);
}

// ---- members ----

TEST_F(SharedScripts, say_how_many_places_a_grant_leaves_free) {
    const auto reply_to = [&](const std::string& token) {
        return numbers_in(bench_.run(scripts::shared_claim, queue_keys, {token, "10000", "waits", "0", "0"}));
    };
    EXPECT_EQ(reply_to(reader(1)), granted);
    EXPECT_EQ(reply_to(token_of('a', 2, "*5")), (Numbers{1, -2, 3}));
    EXPECT_EQ(reply_to(token_of('a', 2, "*5")), (Numbers{1, 10000, 3}));
    EXPECT_EQ(reply_to(reader(3)), (Numbers{1, -2, 2}));
    EXPECT_EQ(numbers_in(claim_fenced(token_of('a', 4, "*4"))).at(4), 0);
}

TEST_F(SharedScripts, promise_a_message_only_if_each_holder_has_the_sign_in_its_token) {
    const std::string with_sign = "0123456789abcdef0123456789ab0123";
    const std::string without = "0123456789abcdef0123456789ab0124";
    ASSERT_EQ(claim(with_sign + "*"), granted);
    ASSERT_EQ(claim(without + "*"), granted);
    EXPECT_EQ(queue_up(writer).at(5), 0);
    release(without + "*");
    EXPECT_EQ(queue_up(writer).at(5), 1);
    for (const std::string& value :
         {with_sign, with_sign + "/label", without, with_sign + "0123", std::string{"0123"}}) {
        bench_.command({"set", lock_key, value, "px", "10000"});
        EXPECT_EQ(queue_up(writer).at(5), value == with_sign || value.ends_with("label") ? 1 : 0) << value;
    }
}

TEST_F(SharedScripts, remove_16_dead_members_at_a_time_and_count_none) {
    for (int i = 0; i < 40; ++i) ASSERT_EQ(try_once(reader(i), "100"), granted);
    ASSERT_EQ(try_once(reader(40)), granted);
    bench_.advance(100ms);
    EXPECT_EQ(refresh(reader(39), "10000"), -2);
    EXPECT_EQ(try_once(one_of_two(41)), granted);
    EXPECT_EQ(members(), 2 + 24);
    EXPECT_EQ(release(reader(39)), 0);
    for (int i = 0; i < 2; ++i) EXPECT_EQ(try_once(one_of_two(42)), (Numbers{0, 9900, 1, 0}));
    EXPECT_EQ(members(), 2);
}

TEST_F(SharedScripts, free_the_key_with_its_last_live_member_though_dead_ones_are_left) {
    for (int i = 0; i < 40; ++i) ASSERT_EQ(try_once(reader(i), "100"), granted);
    ASSERT_EQ(try_once(reader(40)), granted);
    bench_.advance(100ms);
    EXPECT_EQ(release(reader(40)), 1);
    EXPECT_TRUE(set_nx());
}

TEST_F(SharedScripts, move_only_one_member_and_only_forward) {
    ASSERT_EQ(claim(reader(1), "500"), granted);
    ASSERT_EQ(claim(reader(2), "500"), granted);
    EXPECT_EQ(refresh(reader(1), "2000"), 500);
    EXPECT_EQ(refresh(reader(1), "100"), 2000);
    EXPECT_EQ(refresh(reader(2), "100"), 500);
    EXPECT_EQ(lock().ttl, 2000);
    EXPECT_EQ(release(reader(1)), 1);
    EXPECT_EQ(lock().ttl, 500);
}

// As after a move from a server whose clock is ahead.
TEST_F(SharedScripts, mend_an_expiry_before_the_last_end_with_each_claim) {
    ASSERT_EQ(claim(reader(1), "9000"), granted);
    for (const Numbers& reply : {granted, Numbers{1, 500}}) {
        bench_.command({"pexpire", lock_key, "100"});
        EXPECT_EQ(claim(reader(2), "500"), reply);
        EXPECT_EQ(lock().ttl, 9000);
    }
}

TEST_F(SharedScripts, keep_one_place_taken_after_a_release_that_asks_for_it) {
    for (const int i : {1, 2}) ASSERT_EQ(claim(one_of_two(i)), granted);
    EXPECT_EQ(bench_.run(scripts::shared_release, {lock_key}, {one_of_two(1), "300"}).integer(), 1);
    EXPECT_EQ(refresh(one_of_two(1), "1000"), -2);
    EXPECT_EQ(try_once(one_of_two(3)), (Numbers{0, 300, 1, 0}));
    bench_.advance(300ms);
    EXPECT_EQ(try_once(one_of_two(3)), granted);
}

TEST_F(SharedScripts, leave_a_foreign_sorted_set_alone) {
    bench_.command({"zadd", lock_key, "1", "low", "2", "high"});
    const Stored before = lock();
    EXPECT_EQ(claim(reader(1)), (Numbers{0, -1, 1, 0}));
    EXPECT_FALSE(has_turn(reader(1)));
    EXPECT_EQ(refresh(reader(1), "1000"), -2);
    EXPECT_EQ(release(reader(1)), 0);
    EXPECT_EQ(release(name_of(reader(1))), 0);
    show_writer_intent();
    EXPECT_EQ(lock(), before);
}

TEST_F(SharedScripts, refuse_a_ttl_below_1_ms) {
    for (const scripts::Script& script : {scripts::shared_claim, scripts::shared_refresh})
        EXPECT_EQ(bench_.run(script, {lock_key}, {reader(1), "0"}).text(),
                  "ERR kunci: the ttl must be at least 1 ms");
}

// ---- fencing ----

TEST_F(SharedScripts, draw_one_number_for_a_group_and_a_larger_one_for_the_next) {
    bench_.command({"set", counter_key, "4000000000000000", "px", "1000"});
    ASSERT_EQ(claim(reader(1)), granted);
    for (const int i : {2, 3}) EXPECT_EQ(numbers_in(claim_fenced(reader(i))).at(2), 4000000000000001);
    for (const int i : {1, 2, 3}) ASSERT_EQ(release(reader(i)), 1);
    EXPECT_EQ(numbers_in(claim_fenced(reader(4))).at(2), 4000000000000002);
}

TEST_F(SharedScripts, admit_nobody_with_a_bad_counter) {
    bench_.command({"rpush", counter_key, "7"});
    EXPECT_EQ(claim_fenced(reader(1)).text(), "ERR kunci: the fencing counter of this lock is no number");
    bench_.command({"set", counter_key, "-7", "px", "1000"});
    EXPECT_EQ(claim_fenced(reader(1)).text(), "ERR kunci: the fencing counter of this lock is no number");
    bench_.command({"set", counter_key, "9007199254740991", "px", "1000"});
    EXPECT_EQ(claim_fenced(reader(1)).text(),
              "ERR kunci: the next fencing token of this lock would be beyond 2^53 - 1");
    EXPECT_EQ(lock().type, "none");
}

// ---- without memory ----

// The bench would write an expiry before each command, and a script that has written passes the test for memory.
TEST(SharedScriptsWithoutMemory, admit_nobody_but_refresh_and_release) {
    const RedisServer server;
    const auto run = [&](const scripts::Script& script, const std::string& token, const std::string& span) {
        return server.command(
            {"EVAL", script.text, "4", lock_key, mark_key, order_key, alive_key, token, span});
    };
    for (const int i : {1, 2})
        ASSERT_EQ(numbers_in(run(scripts::shared_claim, reader(i), "100000")), granted);
    ASSERT_EQ(server.command({"CONFIG", "SET", "maxmemory", "1"}).text(), "OK");
    EXPECT_NE(run(scripts::shared_claim, reader(3), "100000").text().find("OOM"), std::string::npos);
    EXPECT_TRUE(server.command({"ZSCORE", lock_key, reader(3)}).is(Reply::Kind::nil));
    EXPECT_GT(run(scripts::shared_refresh, reader(1), "900000").integer(), 0);
    EXPECT_GT(run(scripts::shared_refresh, reader(1), "900000").integer(), 100000);
    EXPECT_EQ(run(scripts::shared_release, reader(1), "200000").integer(), 1);
    EXPECT_EQ(run(scripts::shared_release, reader(2), "1").integer(), 1);
    const std::int64_t left = server.command({"PTTL", lock_key}).integer();
    EXPECT_TRUE(left > 0 && left <= 200000) << left;
}

}  // namespace kunci::test::script_bench::branches
