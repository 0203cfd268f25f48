#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/scripts/fencing_scripts.hpp>
#include <kunci/scripts/lock_scripts.hpp>
#include <kunci/scripts/queue_scripts.hpp>
#include <kunci/scripts/script.hpp>
#include <kunci/scripts/sha1.hpp>
#include <kunci/testing/model_redis.hpp>

#include "support/raw_client.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <iterator>
#include <optional>
#include <random>
#include <set>
#include <sstream>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

// The model's twins of the queue's scripts do what the Lua does. Random sequences go to both servers.
// The replies, the keys and the messages are compared. The real server plays a stricter one meanwhile.

namespace kunci::test::queue_scripts {

using Words = std::vector<std::string>;

const std::string lock_key = "lock:k";
const std::string mark_key = "waiters:{lock:k}";
const std::string order_key = "waiters-order:{lock:k}";
const std::string alive_key = "waiters-alive:{lock:k}";

/// The clients "a" and "b" listen. The client "c" does not.
const Words channels{"kunci:" + std::string(16, 'a'), "kunci:" + std::string(16, 'b')};
/// A token begins with the letter of its client.
const Words tokens{"a1", "a2", "b1", "b2", "c1"};

[[nodiscard]] std::string name_of(const std::string& token) {
    return std::string(16, token.front())
        .append(scripts::sha1_hex(token).data(), 16)
        .append(scripts::waiter_suffix);
}

/// Lua that goes in front of a script, after a line that sets `fixed_time`. It has the rules of Dragonfly: `math`
/// converts no string, as in Lua 5.4, and a key must be named. Only a lone release may break the latter.
constexpr std::string_view stricter_rules = R"lua(
local math = {ceil = math.ceil, floor = math.floor,
  min = function(a, b) return b < a and b or a end,
  max = function(a, b) return a < b and b or a end}
local function strict(call)
  return function(command, key, ...)
    if command == 'time' then return fixed_time end
    local is_allowed = command == 'publish' or #KEYS == 2
    for _, each in ipairs(KEYS) do is_allowed = is_allowed or each == key end
    assert(is_allowed, 'undeclared key')
    return call(command, key, ...)
  end
end
local redis = {call = strict(redis.call), pcall = strict(redis.pcall), sha1hex = redis.sha1hex}
)lua";

/// Draws the same commands for the same seed.
class Generator {
  public:
    Generator(std::uint64_t seed, std::chrono::microseconds now) : random_{seed}, now_{now.count()} {}

    /// `owner`: the value of the lock. Many commands are the owner's, because only those move the queue.
    [[nodiscard]] Words next(const std::string& owner) {
        const auto owns = [&](const std::string& each) { return each == owner || name_of(each) == owner; };
        const auto found = std::ranges::find_if(tokens, owns);
        const std::string token = found != tokens.end() && below(2) == 0 ? *found : pick(tokens);
        const std::size_t kind = below(22);
        if (kind < 8) {
            const std::string ticket = pick({"0", "0", "0", "0", "5", "7", "4000000000000000"});
            return call(scripts::queue_up,
                        {mark_key, order_key, alive_key, name_of(token), ticket, life(), life(),
                         pick({"130000", "400000"}), pick({"", "polls", "listens", "tells", "tells"}),
                         below(15) == 0 ? pick({"1", "2"}) : "0"});
        }
        if (kind < 10) return call(scripts::hand_over, {mark_key, token});
        if (kind < 11) return call(scripts::hand_over_in_queue, {mark_key, order_key, alive_key, token});
        if (kind < 14)
            return call(scripts::hand_over_in_queue, {mark_key, order_key, alive_key, name_of(token)});
        if (kind < 16) return call(scripts::claim, {token, life()});
        if (kind < 17) return call(scripts::fenced_claim, {"fence:{lock:k}", token, life(), "7"});
        if (kind < 19) return {"HSET", alive_key, "gap", pick({"due ", "open "}) + time_near_now()};
        return disturbance(token);
    }

  private:
    [[nodiscard]] Words disturbance(const std::string& token) {
        const Words keys{lock_key, mark_key, order_key, alive_key};
        const std::size_t kind = below(14);
        if (kind < 3) return {"HSET", alive_key, name_of(token), "1 100000"};  // overdue
        if (kind < 5) return call(scripts::release, {token});
        if (kind < 6) return {"SET", lock_key, "foreign"};
        if (kind < 7) return {"RPUSH", pick(keys), "of another type"};
        if (kind < 9) return call(scripts::hand_over, {mark_key, "probe:" + token});
        return {"DEL", pick(keys)};
    }

    [[nodiscard]] static Words call(const scripts::Script& script, const Words& rest) {
        Words command{"EVALSHA", std::string{script.sha1}, std::string(1, script.keys), lock_key};
        command.insert(command.end(), rest.begin(), rest.end());
        return command;
    }

    // Nothing expires during a sequence, and two lives differ by more than the tolerance.
    [[nodiscard]] std::string life() { return pick({"100000", "170000", "400000"}); }
    [[nodiscard]] std::string time_near_now() {
        return std::to_string(now_ + std::stoll(pick({"-9000", "0", "9000", "5000000"})));
    }
    [[nodiscard]] std::size_t below(std::size_t bound) { return static_cast<std::size_t>(random_() % bound); }
    [[nodiscard]] std::string pick(const Words& choices) { return choices[below(choices.size())]; }

    std::mt19937_64 random_;
    std::int64_t now_;
};

[[nodiscard]] std::optional<std::int64_t> number_in(std::string_view word) {
    std::int64_t number = 0;
    const auto [end, error] = std::from_chars(word.data(), word.data() + word.size(), number);
    return error == std::errc{} && end == word.data() + word.size() ? std::optional{number} : std::nullopt;
}

/// TTLs may differ by 20 s, because time passes for the keys of the real server.
[[nodiscard]] bool are_alike_words(const std::string& one, const std::string& other) {
    const auto first = number_in(one);
    const auto second = number_in(other);
    if (!first || !second) return one == other;
    const bool is_life_in_ms = (*first > 50'000 && *first <= 400'000) || *second == 2000;
    return std::abs(*first - *second) <= (is_life_in_ms ? 20'000 : 0);
}

/// Any two errors are alike, because the twins do not have the server's words.
[[nodiscard]] bool are_alike(const Reply& one, const Reply& other) {
    if (one.kind() != other.kind()) return false;
    if (one.is(Reply::Kind::error)) return true;
    if (one.is(Reply::Kind::array)) return std::ranges::equal(one.elements(), other.elements(), are_alike);
    const auto words_of = [](const Reply& reply) {
        std::istringstream text{to_text(reply)};
        return Words{std::istream_iterator<std::string>{text}, {}};
    };
    return std::ranges::equal(words_of(one), words_of(other), are_alike_words);
}

/// A real server and a model, with the same listeners.
class Both final : testing::detail::Audience {
  public:
    Both() {
        for (const std::string& channel : channels) listener_.command({"SUBSCRIBE", channel});
        for (const scripts::Script& script : {scripts::queue_up, scripts::hand_over, scripts::claim,
                                              scripts::fenced_claim, scripts::release}) {
            EXPECT_EQ(run({"SCRIPT", "LOAD", std::string{script.text}}).text(), script.sha1);
        }
    }

    /// Empties both. Returns the time that the scripts see from now on.
    std::chrono::microseconds start_over() {
        run({"FLUSHALL"});
        return now_ = std::chrono::floor<std::chrono::microseconds>(
                   std::chrono::system_clock::now().time_since_epoch());
    }

    /// Adds so many waiters behind all others that one of them comes near the front at each turn.
    void lengthen_queue() {
        run({"SET", lock_key, tokens.front()});
        for (int i = 0; i < 70; ++i) {
            run({"EVALSHA", std::string{scripts::queue_up.sha1}, "4", lock_key, mark_key, order_key,
                 alive_key, name_of("a-" + std::to_string(i)), "5000000000000000", "100000", "100000"});
        }
    }

    /// Returns the reply of the real server, and expects the same of the model.
    Reply run(const Words& words) {
        Command command{words.front()};
        for (std::size_t i = 1; i < words.size(); ++i) command.add(words[i]);
        const Reply of_model = model_.execute(command, now_, this);
        Reply of_server = client_.command(with_stricter_rules(words));
        EXPECT_TRUE(are_alike(of_server, of_model)) << ::testing::PrintToString(words) << "\nserver:\n"
                                                    << to_text(of_server) << "\nmodel:\n"
                                                    << to_text(of_model);
        return of_server;
    }

    void compare_keys(const std::string& waiter) {
        for (const std::string& key : {lock_key, mark_key, order_key, alive_key}) {
            const std::int64_t left = run({"PTTL", key}).integer();
            // No key may expire, nor get the short TTL of a gap.
            if (left >= -1 && left <= 2000) run({"PEXPIRE", key, "100000"});
        }
        run({"ZRANGE", order_key, "0", "-1", "withscores"});
        for (const std::string& field : Words{waiter, "gap", "teller", "grace"})
            run({"HGET", alive_key, field});
    }

    /// Returns the messages since the last call.
    Words compare_messages() {
        client_.command({"PUBLISH", channels.front(), "end"});
        Words of_server;
        for (Reply push = listener_.read_reply(); push.elements()[2].text() != "end";
             push = listener_.read_reply()) {
            of_server.push_back(push.elements()[2].text() + " on " + push.elements()[1].text());
        }
        EXPECT_EQ(of_server, std::exchange(of_model_, {}));
        return of_server;
    }

  private:
    [[nodiscard]] Words with_stricter_rules(Words words) const {
        for (const scripts::Script& script : {scripts::queue_up, scripts::hand_over, scripts::fenced_claim}) {
            if (words.front() != "EVALSHA" || words.at(1) != script.sha1) continue;
            words[0] = "EVAL";
            words[1] = "local fixed_time = {'0', '" + std::to_string(now_.count()) + "'}";
            words[1].append(stricter_rules).append(script.text);
        }
        return words;
    }

    std::int64_t publish(std::string_view channel, std::string_view message) override {
        if (std::ranges::find(channels, channel) == channels.end()) return 0;
        of_model_.push_back(std::string{message}.append(" on ").append(channel));
        return 1;
    }

    const RedisServer server_;
    RawClient client_ = server_.control();
    RawClient listener_ = server_.control();
    testing::ModelRedis model_;
    Words of_model_;
    std::chrono::microseconds now_{0};
};

/// The script, what it has met, and the first number of its reply.
[[nodiscard]] std::string case_of(const Words& command, const std::string& owner, const Reply& reply) {
    const std::string met = owner.ends_with(scripts::waiter_suffix) ? " reserved " : " other ";
    return command.at(1) + met + to_text(reply.elements().empty() ? reply : reply.elements().front());
}

TEST(QueueScripts, do_the_same_on_the_model_and_on_the_server) {
    Both both;
    std::set<std::string> seen;
    for (std::uint64_t seed = 1; seed <= 60; ++seed) {
        Generator generator{seed, both.start_over()};
        if (seed % 10 == 0) both.lengthen_queue();
        for (std::size_t step = 0; step < 40; ++step) {
            const std::string owner = both.run({"GET", lock_key}).text();
            const Words command = generator.next(owner);
            seen.insert(case_of(command, owner, both.run(command)));
            both.compare_keys(name_of(tokens[step % tokens.size()]));
            for (const std::string& each : both.compare_messages())
                seen.insert(each.substr(0, each.find(' ')));
            ASSERT_FALSE(HasFailure()) << "seed " << seed << ", step " << step << ", the lock was " << owner
                                       << ", after " << ::testing::PrintToString(command);
        }
    }
    // The sequences are worth something only if they reach every result.
    const auto expect_seen = [&](const scripts::Script& script, const Words& results) {
        for (const std::string& each : results) {
            EXPECT_TRUE(seen.contains(std::string{script.sha1} + ' ' + each)) << script.sha1 << ' ' << each;
        }
    };
    expect_seen(scripts::queue_up, {"other 0", "other 1", "reserved 0", "reserved 1"});
    expect_seen(scripts::hand_over,
                {"other 0", "other 1", "other 2", "reserved 0", "reserved 1", "reserved 2"});
    expect_seen(scripts::claim, {"reserved 0", "reserved 1"});
    expect_seen(scripts::fenced_claim, {"reserved 0", "reserved 1"});
    EXPECT_TRUE(seen.contains("turn") && seen.contains("first") && seen.contains("near"));
}

}  // namespace kunci::test::queue_scripts
