#include <kunci/connection/reply.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/scripts/fencing_scripts.hpp>
#include <kunci/engine/scripts/holders_script.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/shared_scripts.hpp>

#include "script_bench.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

// The scripts and branches that the sequences of claims and releases do not run.

namespace kunci::test::script_bench::other {

using namespace std::chrono_literals;

// ---- holders ----

class HoldersScript : public ::testing::Test {
  protected:
    /// The limit, the waiters, the holders, the reservations, and the rests of `hold_at_least`.
    using Counts = std::vector<std::int64_t>;

    Counts counts(const std::string& most = "100", const Words& keys = {lock_key, order_key, alive_key}) {
        const Reply reply = bench_.run(scripts::holders, keys, {most});
        Counts numbers;
        for (std::size_t i = 0; i < 5; ++i) numbers.push_back(reply.elements().at(i).integer());
        listed_ = reply.elements().at(5).elements();
        return numbers;
    }

    void share(const std::string& token, const std::string& ttl = "10000") {
        const Reply reply = bench_.run(scripts::shared_claim, queue_keys, {token, ttl, "tries"});
        EXPECT_EQ(reply.elements().at(0), Reply::integer(1)) << token;
    }
    void queue_up(const std::string& token, const std::string& life = "5000") {
        bench_.run(kunci::detail::is_shared(token) ? scripts::shared_queue_up : scripts::queue_up, queue_keys,
                   {name_of(token), "0", life, "1000", "60000", "tells", "0"});
    }

    ScriptBench bench_;
    std::vector<Reply> listed_;  // the holders in the last reply
};

TEST_F(HoldersScript, tells_of_an_exclusive_lock_from_its_claim_to_the_next_turn) {
    EXPECT_EQ(counts(), (Counts{0, 0, 0, 0, 0}));
    const std::string holder = token_of('a', 1, "/report");
    bench_.run(scripts::claim, {lock_key}, {holder, "10000"});
    queue_up(token_of('b', 2, ""));
    queue_up(token_of('b', 3, ""));
    EXPECT_EQ(counts("100", {lock_key}), (Counts{1, -1, 1, 0, 0}));
    ASSERT_EQ(counts(), (Counts{1, 2, 1, 0, 0}));
    EXPECT_EQ(listed_.at(0).elements().at(1), Reply::string("report"));
    EXPECT_EQ(listed_.at(0).elements().at(2), Reply::integer(10000));
    bench_.run(scripts::hand_over, {lock_key, mark_key}, {holder});
    EXPECT_EQ(counts(), (Counts{1, 1, 0, 1, 0}));
}

TEST_F(HoldersScript, tells_of_a_semaphore_with_waiters_and_a_reservation) {
    for (const int number : {1, 2, 3}) share(token_of('a', number, "*3"));
    EXPECT_EQ(counts(), (Counts{3, 0, 3, 0, 0}));
    for (const int number : {4, 5}) queue_up(token_of('b', number, "*3"));
    EXPECT_EQ(counts(), (Counts{3, 2, 3, 0, 0}));
    bench_.run(scripts::shared_release, queue_keys, {token_of('a', 1, "*3")});
    EXPECT_EQ(counts(), (Counts{3, 1, 2, 1, 0}));
    bench_.run(scripts::shared_release, queue_keys, {token_of('a', 2, "*3"), "4000"});
    EXPECT_EQ(counts(), (Counts{3, 1, 1, 1, 1}));
}

TEST_F(HoldersScript, tells_of_readers_and_leaves_out_those_who_have_ended) {
    share(token_of('a', 1), "1000");
    share(token_of('a', 2, "*/report"));
    queue_up(token_of('b', 3, ""));
    queue_up(token_of('b', 4, ""), "1000");
    EXPECT_EQ(counts(), (Counts{-1, 2, 2, 0, 0}));
    bench_.advance(1500ms);
    ASSERT_EQ(counts(), (Counts{-1, 1, 1, 0, 0}));
    EXPECT_EQ(listed_.at(0).elements().at(1), Reply::string("report"));
    EXPECT_EQ(listed_.at(0).elements().at(2), Reply::integer(8500));
}

TEST_F(HoldersScript, counts_the_members_that_it_does_not_look_at) {
    for (const int number : {1, 2, 3}) share(token_of('a', number, "*3"));
    EXPECT_EQ(counts("2"), (Counts{3, 0, 3, 0, 0}));
    EXPECT_EQ(listed_.size(), 2U);
}

TEST_F(HoldersScript, takes_a_key_of_another_type_for_an_exclusive_lock) {
    bench_.command({"rpush", lock_key, "foreign"});
    bench_.command({"rpush", order_key, "foreign"});
    EXPECT_EQ(counts(), (Counts{1, -1, 0, 0, 0}));
}

// ---- fencing ----

TEST(NextNumberScript, follows_the_clock_or_a_counter_that_is_ahead) {
    ScriptBench bench;
    const auto next = [&] { return bench.run(scripts::next_number, {counter_key}, {"10000"}); };
    const std::int64_t micros = bench.now() * 1000;
    EXPECT_EQ(next(), Reply::integer(micros));
    EXPECT_EQ(next(), Reply::integer(micros + 1));
    bench.command({"set", counter_key, "9007199254740990"});
    EXPECT_EQ(next(), Reply::integer(9007199254740991));
    EXPECT_TRUE(next().is(Reply::Kind::error)) << "Lua 5.1 has no larger number that is exact";
    bench.command({"set", counter_key, "no number"});
    EXPECT_TRUE(next().is(Reply::Kind::error));
}

const Reply written = Reply::array({Reply::integer(1)});

[[nodiscard]] Reply read(const Reply& value) {
    return Reply::array({Reply::integer(1), value});
}

TEST(FencedStoreScripts, refuse_a_token_that_is_older_than_the_last_access) {
    ScriptBench bench;
    const Words keys{data_key, newest_key};
    const std::string older = "1700000000000001";
    const std::string newer = "1700000000000002";
    EXPECT_EQ(bench.run(scripts::fenced_get, keys, {older}), read(Reply::nil()));
    EXPECT_EQ(bench.run(scripts::fenced_set, keys, {older, "first"}), written);
    EXPECT_EQ(bench.run(scripts::fenced_get, keys, {newer}), read(Reply::string("first")));
    const Reply refused = Reply::array({Reply::integer(0), Reply::string(newer)});
    EXPECT_EQ(bench.run(scripts::fenced_set, keys, {older, "second"}), refused);
    EXPECT_EQ(bench.run(scripts::fenced_get, keys, {older}), refused);
}

TEST(FencedStoreScripts, keep_the_value_of_a_lock_key_under_the_spare_key) {
    ScriptBench bench;
    bench.run(scripts::fenced_claim, {lock_key, counter_key}, {token_of('a', 1, ""), "10000", "7"});
    const Words keys{lock_key, newest_key, counter_key, data_key};
    EXPECT_EQ(bench.run(scripts::fenced_set, keys, {"7", "value"}), written);
    EXPECT_EQ(bench.stored(data_key).content.at(""), "value");
    EXPECT_EQ(bench.run(scripts::fenced_get, keys, {"7"}), read(Reply::string("value")));
}

// ---- a clock that was set back ----

TEST(RefreshScript, shortens_a_key_only_if_it_ends_when_its_holder_expects) {
    ScriptBench bench;
    const std::string token = token_of('a', 1, "");
    bench.run(scripts::claim, {lock_key}, {token, "60000"});
    bench.run(scripts::refresh, {lock_key}, {token, "1000", std::to_string(bench.now() + 1000)});
    EXPECT_EQ(bench.stored(lock_key).ttl, 60000);
    bench.run(scripts::refresh, {lock_key}, {token, "1000", std::to_string(bench.now() + 60000)});
    EXPECT_EQ(bench.stored(lock_key).ttl, 1000);
}

}  // namespace kunci::test::script_bench::other
