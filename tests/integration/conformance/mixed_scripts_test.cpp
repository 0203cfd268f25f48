#include <kunci/connection/reply.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/scripts/fencing_scripts.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/engine/scripts/shared_scripts.hpp>

#include "script_bench.hpp"
#include "support/rounds.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>
#include <random>
#include <set>
#include <string>
#include <string_view>

// Random sequences mix writers, readers, limits, their queue and plain SET NX, while time passes. The twins must do
// what the Lua does, and the Lua must keep the promises of a lock.

namespace kunci::test::script_bench::mixed {

[[nodiscard]] std::int64_t limit_of(std::string_view kind) {
    return kind.empty() ? 1 : kind == "*" ? kunci::detail::no_limit : std::stoll(std::string{kind.substr(1)});
}

/// Plays the same commands for the same seed. It knows who holds the lock only from the replies, as clients do.
class Sequence {
  public:
    Sequence(ScriptBench& bench, std::uint64_t seed, std::set<std::string>& seen)
        : bench_{bench}, random_{seed}, seen_{seen} {
        bench_.start_over();
        const Words kinds = std::array<Words, 4>{{{"", "*", "*", "*/label"},
                                                  {"", "*2", "*2", "*2/label"},
                                                  {"*2", "*3", "*"},
                                                  {"", "/label", "*", "*", "*2", "*3"}}}[seed % 4];
        for (int i = 0; i < 8; ++i) tokens_.push_back(token_of("aabbc"[below(5)], i, pick(kinds)));
    }

    void step() {
        const std::size_t what = below(24);
        if (what < 6) return claim(below(2) == 0 ? favoured(turns_) : pick(tokens_));
        if (what < 12) return queue_up(below(4) == 0 ? favoured(turns_) : pick(tokens_));
        if (what < 15) return release(favoured(holders_));
        if (what < 17) return refresh(favoured(holders_));
        if (what < 18) return give_up(favoured(turns_));
        if (what < 23) return pass_time();
        disturb();
    }

    /// Each holder is on the server until its end. They are no more than the lowest of their limits.
    void check_holders() {
        std::erase_if(holders_, [&](const auto& each) { return each.second <= bench_.now(); });
        const Stored& lock = bench_.stored(lock_key);
        for (const auto& [token, ends] : holders_) {
            const std::string_view kind = kunci::detail::kind_of(token);
            EXPECT_LE(std::ssize(holders_), limit_of(kind)) << token;
            EXPECT_GE(bench_.now() + lock.ttl, ends) << token;
            const auto found = lock.content.find(kind.empty() ? "" : token);
            ASSERT_TRUE(found != lock.content.end()) << token;
            EXPECT_TRUE(kind.empty() ? found->second == token : std::stoll(found->second) >= ends) << token;
        }
    }

    /// A group expires with its last member, and no mark outlives its member. Reservations count against a limit.
    void check_group() const {
        const Stored& lock = bench_.stored(lock_key);
        if (lock.type != "zset") return;
        std::int64_t last = 0;
        std::int64_t alive = 0;
        std::int64_t limit = kunci::detail::no_limit;
        for (const auto& [member, score] : lock.content) {
            const std::int64_t ends = std::stoll(score);
            EXPECT_TRUE(ends >= 0 || member == "!writer" || lock.content.contains(member.substr(1)))
                << member;
            last = std::max(last, ends);
            if (ends <= bench_.now()) continue;
            ++alive;
            const std::string rest = member.substr(member.find('*'));
            limit = std::min(limit, limit_of(rest.substr(0, rest.find('/'))));
        }
        EXPECT_EQ(bench_.now() + lock.ttl, last);
        EXPECT_LE(alive, limit);
    }

    [[nodiscard]] const std::string& played() const { return played_; }

  private:
    using Tokens = std::map<std::string, std::int64_t>;  // each with its end

    void claim(const std::string& token) {
        const std::string ttl = span();
        const bool is_fenced = below(3) == 0;
        Words keys = kunci::detail::is_shared(token) && below(5) != 0 ? queue_keys : Words{lock_key};
        if (is_fenced) keys.push_back(counter_key);
        const bool is_own_key = bench_.stored(lock_key).content == testing::Keyspace::Hash{{"", token}};
        Reply reply = Reply::nil();
        if (kunci::detail::is_shared(token)) {
            reply = run("shared_claim", scripts::shared_claim, keys,
                        {token, ttl, pick({"tries", "hurries", "waits", "waits"}), pick({"0", "1", "1", "1"}),
                         pick({"0", "1"})});
        } else if (is_fenced) {
            reply = run("fenced_claim", scripts::fenced_claim, keys, {token, ttl, "7"});
        } else if (below(2) == 0) {
            reply = run("claim", scripts::claim, keys, {token, ttl});
        } else if (command({"set", lock_key, token, "nx", "px", ttl}).text() == "OK") {
            note_grant(token, ttl);
        }
        turns_.erase(token);
        if (reply.elements().empty() || reply.elements()[0].integer() != 1) return;
        if (is_fenced && !is_own_key) note_number(token, reply.elements().at(2).integer());
        note_grant(token, ttl);
    }

    void note_grant(const std::string& token, const std::string& ttl) {
        holders_[token] = std::max<std::int64_t>(holders_[token], bench_.now() + std::stoll(ttl));
    }

    /// The members of a group have one number. Any other number is larger than all before it.
    void note_number(const std::string& token, std::int64_t number) {
        const bool is_shared = kunci::detail::is_shared(token);
        if (is_shared && group_number_ != 0) {
            EXPECT_EQ(number, group_number_);
        } else {
            EXPECT_GT(number, newest_number_);
        }
        newest_number_ = number;
        group_number_ = is_shared ? number : 0;
    }

    void queue_up(const std::string& token) {
        const Words arguments{name_of(token),
                              pick({"0", "0", "0", "0", "5"}),
                              pick({"400", "3000", "3000"}),
                              pick({"100", "1000"}),
                              "60000",
                              token[0] == 'c' ? pick({"polls", "polls", "listens"})
                                              : pick({"listens", "listens", "tells", "tells"}),
                              below(20) == 0 ? pick({"1", "2"}) : "0"};
        const Reply reply = kunci::detail::is_shared(token)
                                ? run("shared_queue_up", scripts::shared_queue_up, queue_keys, arguments)
                                : run("queue_up", scripts::queue_up, queue_keys, arguments);
        if (!reply.elements().empty() && reply.elements()[0].integer() == 1) turns_.emplace(token, 0);
    }

    void release(const std::string& token) {
        const bool has_held = holders_.erase(token) == 1;
        const std::size_t form = below(8);
        const Words arguments = form == 0 ? Words{token, span()} : Words{token};
        if (kunci::detail::is_shared(token)) {
            const Words keys = form < 2 ? Words{lock_key} : queue_keys;
            EXPECT_EQ(run("shared_release", scripts::shared_release, keys, arguments).integer() > 0,
                      has_held);
        } else if (form < 2) {
            run("release", scripts::release, {lock_key}, arguments);
        } else {
            run("hand_over", scripts::hand_over, form < 5 ? Words{lock_key, mark_key} : queue_keys,
                arguments);
        }
    }

    void refresh(const std::string& token) {
        const std::string ttl = span();
        const bool is_shared = kunci::detail::is_shared(token);
        const Reply reply = is_shared
                                ? run("shared_refresh", scripts::shared_refresh, {lock_key}, {token, ttl})
                                : run("refresh", scripts::refresh, {lock_key}, {token, ttl});
        const bool is_granted = reply.is(Reply::Kind::integer) && reply.integer() != -2;
        EXPECT_TRUE(!is_shared || is_granted == holders_.contains(token)) << token;
        if (is_granted) note_grant(token, ttl);
    }

    void give_up(const std::string& token) {
        turns_.erase(token);
        const bool is_shared = kunci::detail::is_shared(token);
        run(is_shared ? "shared leave" : "leave", is_shared ? scripts::shared_release : scripts::hand_over,
            queue_keys, {name_of(token)});
    }

    /// Some steps end exactly with a ttl or a gap.
    void pass_time() {
        const std::string micros =
            pick({"1", "777", "10000", "57000", "100000", "100000", "333333", "1000000"});
        played_ += micros + " us later\n";
        bench_.advance(std::chrono::microseconds{std::stoll(micros)});
        note_end_of_group();
    }

    void disturb() {
        const std::size_t what = below(8);
        const std::string key = pick({mark_key, order_key, alive_key});
        if (what < 4) {
            const std::int64_t quiet =
                bench_.now() + std::stoll(pick({"-29000", "-1000", "0", "9000", "9000"}));
            command({"hset", alive_key, "gap", "due " + std::to_string(bench_.now() * 1000), "quiet",
                     std::to_string(quiet * 1000)});
        } else if (what < 5) {
            command({"rpush", key, "of another type"});
        } else if (what < 7) {
            command({"del", key});
        } else {
            holders_.clear();
            command({"del", lock_key});
        }
    }

    Reply command(const Words& words) {
        played_ += ::testing::PrintToString(words) + '\n';
        Reply reply = bench_.command(words);
        note_end_of_group();
        return reply;
    }

    /// Notes the script, what it has met, the first number of its reply, and the word of each message.
    Reply run(const std::string& name, const scripts::Script& script, const Words& keys,
              const Words& arguments) {
        const std::string met = bench_.stored(lock_key).type;
        Reply reply = bench_.run(script, keys, arguments);
        played_ +=
            name + ' ' + std::to_string(keys.size()) + ' ' + ::testing::PrintToString(arguments) + '\n';
        const std::int64_t first = (reply.elements().empty() ? reply : reply.elements()[0]).integer();
        const std::string result = name.ends_with("refresh") && first > 0 ? "left" : std::to_string(first);
        seen_.insert(name + ' ' + met + ' ' + (reply.is(Reply::Kind::error) ? "error" : result));
        for (const std::string& message : bench_.messages()) {
            seen_.insert(name + " says " + message.substr(0, message.find(' ')));
            for (const std::string& token : tokens_) {
                if (message.starts_with("turn " + name_of(token))) turns_.emplace(token, 0);
            }
        }
        note_end_of_group();
        return reply;
    }

    /// Only a group that has no holder left may drop its number.
    void note_end_of_group() {
        if (group_number_ == 0 || bench_.stored(lock_key).content.contains(std::to_string(group_number_)))
            return;
        for (const auto& [token, ends] : holders_)
            EXPECT_LE(ends, bench_.now()) << token << " has lost its number";
        group_number_ = 0;
    }

    /// Returns one of `these` more often than not.
    [[nodiscard]] std::string favoured(const Tokens& these) {
        if (these.empty() || below(5) == 0) return pick(tokens_);
        return std::next(these.begin(), static_cast<std::ptrdiff_t>(below(these.size())))->first;
    }
    [[nodiscard]] std::string span() { return pick({"100", "1000", "1000", "3000"}); }
    [[nodiscard]] std::size_t below(std::size_t bound) { return static_cast<std::size_t>(random_() % bound); }
    [[nodiscard]] std::string pick(const Words& choices) { return choices[below(choices.size())]; }

    ScriptBench& bench_;
    std::mt19937_64 random_;
    std::set<std::string>& seen_;
    Words tokens_;
    Tokens holders_;
    Tokens turns_;  // those that were told of a reservation
    std::int64_t newest_number_ = 0;
    std::int64_t group_number_ = 0;  // of the present group
    std::string played_;
};

TEST(MixedScripts, do_the_same_on_the_model_and_on_the_server_and_keep_the_limits) {
    ScriptBench bench;
    std::set<std::string> seen;
    const std::uint64_t seeds = 48;
    for (std::uint64_t seed = 1; seed <= share_of_rounds(seeds); ++seed) {
        Sequence sequence{bench, seed, seen};
        for (int step = 0; step < 80; ++step) {
            sequence.step();
            sequence.check_holders();
            sequence.check_group();
            ASSERT_FALSE(HasFailure()) << "seed " << seed << ":\n" << sequence.played();
        }
    }
    if (share_of_rounds(seeds) < seeds) return;
    // The sequences are worth something only if they reach every result.
    for (const char* each : {"shared_claim none 0",
                             "shared_claim none 1",
                             "shared_claim string 0",
                             "shared_claim string 1",
                             "shared_claim zset 0",
                             "shared_claim zset 1",
                             "shared_claim says turn",
                             "shared_claim says first",
                             "shared_refresh none -2",
                             "shared_refresh string -2",
                             "shared_refresh zset -2",
                             "shared_refresh zset left",
                             "shared_release string 0",
                             "shared_release zset 0",
                             "shared_release zset 1",
                             "shared_release zset 2",
                             "shared_release says turn",
                             "shared_release says gap",
                             "shared leave zset 0",
                             "shared leave string 0",
                             "shared leave says turn",
                             "shared_queue_up none 0",
                             "shared_queue_up none 1",
                             "shared_queue_up string 0",
                             "shared_queue_up string 1",
                             "shared_queue_up zset 0",
                             "shared_queue_up zset 1",
                             "queue_up zset 0",
                             "leave zset 0",
                             "hand_over zset error",
                             "claim zset error",
                             "fenced_claim zset error",
                             "refresh zset error",
                             "release zset error"})
        EXPECT_TRUE(seen.contains(each)) << each;
}

}  // namespace kunci::test::script_bench::mixed
