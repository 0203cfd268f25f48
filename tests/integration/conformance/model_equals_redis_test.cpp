#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_info.hpp>
#include <kunci/engine/scripts/fencing_scripts.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/testing/model_redis.hpp>

#include "error_words.hpp"
#include "support/raw_client.hpp"
#include "support/redis_server.hpp"
#include "support/rounds.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <string_view>
#include <vector>

// The model server is only worth something if it answers as Redis does. Random sequences of commands go to
// both, and every reply is compared.

namespace {

using kunci::Reply;
using kunci::testing::ModelRedis;
using kunci::testing::WallTime;
namespace scripts = kunci::detail::scripts;

using Arguments = std::vector<std::string>;

constexpr std::uint64_t sequences = 800;
constexpr int commands_per_sequence = 60;

// Both servers read the time of this machine, but not in the same instant: what remains of a key's life may
// differ by so much. Lives are at least 100 s long and differ from each other by more than this, and
// everything else that is counted is below 90, so no error can hide in it.
constexpr std::int64_t tolerance_ms = 10'000;
constexpr std::int64_t tolerance_s = 10;
constexpr std::int64_t least_seconds = 90;
constexpr std::int64_t least_milliseconds = 90'000;

// Fencing numbers may come from the clock, in microseconds. Only those have this size, between the years 2001 and 2065.
constexpr std::int64_t tolerance_us = tolerance_ms * 1000;
constexpr std::int64_t least_clock_us = 1'000'000'000'000'000;
constexpr std::int64_t most_clock_us = 3'000'000'000'000'000;

const std::vector<std::string> keys{"a", "b", "c"};
// For fencing numbers only: a lock never has such a value, since a refusal tells a digest of it.
const std::vector<std::string> counters{"m", "n"};

struct NamedScript {
    std::string_view name;
    scripts::Script script;
    bool has_counter = false;
};
constexpr std::array<NamedScript, 7> all_scripts{{
    {"claim", scripts::claim},
    {"refresh", scripts::refresh},
    {"release", scripts::release},
    {"fenced_claim", scripts::fenced_claim, true},
    {"next_number", scripts::next_number},
    {"fenced_get", scripts::fenced_get, true},
    {"fenced_set", scripts::fenced_set, true},
}};

/// The model imitates Redis 7.0. This is how the real server stands to that.
enum class Age { older, same, newer };

[[nodiscard]] Age age_of(const kunci::test::RedisServer& server) {
    const std::string info = server.cli({"INFO", "server"});
    const std::string version{kunci::info_field(info, "redis_version").value()};  // Valkey says 7.2.4
    return version.starts_with("7.0.") ? Age::same : std::stoi(version) < 7 ? Age::older : Age::newer;
}

/// Draws one command after the other; the same ones for the same seed.
class Generator {
  public:
    /// It leaves out the commands that a server of this age carries out in another way than Redis 7.0. kunci sends none of those.
    explicit Generator(std::uint64_t seed, Age age = Age::same) : random_{seed}, age_{age} {}

    Arguments next() {
        Arguments command = draw();
        if (one_in(12) && command.size() > 1) {
            command.pop_back();
        } else if (one_in(20)) {
            command.push_back(pick({"foo", "", "px", "xx-large"}));
        }
        if (one_in(4)) change_case(command.front());
        return is_alike_on_the_server(command) ? command : next();
    }

  private:
    [[nodiscard]] bool is_alike_on_the_server(const Arguments& command) const {
        const auto has_any_of = [&](const Arguments& words) {
            return std::ranges::find_first_of(command, words) != command.end();
        };
        // Each version has its own limits for a time to live, and its own way to print a large number of Lua.
        const Arguments huge{"9223372036854775807", "-9223372036854775808", "9000000000000000000",
                             "9223372036854775"};
        if (age_ != Age::same && has_any_of(huge)) return false;
        return age_ != Age::older || !has_any_of({"sync", "SYNC", "async"});  // options of Redis 6.2
    }

    // std::uniform_int_distribution is not the same everywhere; a little bias does no harm here.
    std::size_t below(std::size_t bound) { return static_cast<std::size_t>(random_() % bound); }
    bool one_in(std::size_t n) { return below(n) == 0; }
    std::string pick(const std::vector<std::string>& choices) { return choices[below(choices.size())]; }

    std::string key() { return pick(keys); }
    std::string any_key() { return one_in(4) ? pick(counters) : key(); }
    std::string token() { return pick({"t1", "t1", "t2", "t2", ""}); }
    std::string milliseconds() {
        if (one_in(4)) return odd_number();
        return pick({"100000", "150000", "200000", "400000", "86400000", "1000000000000000"});
    }
    std::string seconds() {
        if (one_in(4)) return odd_number();
        return pick({"100", "150", "4000", "86400"});
    }
    // None that a script compares with a life of the same length: it would depend on the elapsed time.
    std::string odd_number() {
        return pick({"0",
                     "-1",
                     "-100000",
                     "-0",
                     "+100",
                     "007",
                     "abc",
                     "",
                     " 120000",
                     "1.5",
                     "0.5",
                     "1.2e5",
                     "0x10",
                     "0x",
                     "inf",
                     "nan",
                     "120000 ",
                     "9223372036854775807",
                     "-9223372036854775808",
                     "9223372036854775808",
                     "9000000000000000000",
                     "9223372036854775"});
    }

    std::string fencing_number() {
        if (one_in(3)) return pick({"0", "-1", "007", "abc", "", " 12 ", "1.5", "0x10", "+100"});
        return pick({"7", "7", "7", "12", "4000000000000000"});
    }
    std::string counter_value() {
        if (one_in(2)) return fencing_number();
        return pick({"9007199254740990", "9007199254740991", "99999999999999999999", "abc"});
    }
    // How far a number may be from the server's clock, in microseconds: by more than the tolerance, or not at all.
    std::string reach() {
        if (one_in(4)) return pick({"abc", "", "inf", "-60000000", " 6e7 "});
        return pick({"0", "60000000", "3000000000"});
    }

    void change_case(std::string& word) {
        std::ranges::transform(word, word.begin(), [&](char c) {
            return c >= 'A' && c <= 'Z' && one_in(2) ? static_cast<char>(c - 'A' + 'a') : c;
        });
    }

    Arguments draw() {
        switch (below(28)) {
            case 0:
            case 1:
            case 2:
                return set({"SET", key(), token()});
            case 3:
                return {"GET", any_key()};
            case 4:
                return {pick({"DEL", "EXISTS"}), any_key(), any_key()};
            case 5:
                return {pick({"TYPE", "PTTL", "TTL", "PERSIST"}), any_key()};
            case 6:
                return {"PEXPIRE", any_key(), milliseconds()};
            case 7:
                return {"EXPIRE", any_key(), seconds()};
            case 8:
                return {"RPUSH", any_key(), token(), token()};
            case 9:
                return {"HSET", any_key(), token(), "1", token(), "2"};
            case 10:
                return {pick({"DBSIZE", "PING", "ECHO", "NOPE", ""}), token()};
            case 11:
                return one_in(4) ? Arguments{pick({"FLUSHALL", "FLUSHDB"}), pick({"sync", "ASYNC", "x"})}
                                 : Arguments{"DBSIZE"};
            case 12:
                return script_command();
            case 13:
                return set({"SET", pick(counters), counter_value()});
            default:
                return script_call();
        }
    }

    Arguments set(Arguments command) {
        if (one_in(2)) command.push_back(pick({"NX", "nx", "XX"}));
        if (one_in(2)) {
            const bool in_seconds = one_in(2);
            command.push_back(in_seconds ? pick({"EX", "ex"}) : pick({"PX", "pX"}));
            command.push_back(in_seconds ? seconds() : milliseconds());
        }
        if (one_in(6)) command.push_back(pick({"KEEPTTL", "NX", "XX", "foo", ""}));
        if (one_in(12)) command.push_back(pick({"PX", "EX"}));
        return command;
    }

    const NamedScript& script() { return all_scripts[below(all_scripts.size())]; }

    Arguments script_command() {
        const std::string sha1{script().script.sha1};
        switch (below(5)) {
            case 0:
                return {"SCRIPT", "LOAD", std::string{script().script.text}};
            case 1:
                return {"SCRIPT", "FLUSH"};
            case 2:
                return {"SCRIPT", pick({"FLUSH", "nope"}), pick({"SYNC", "async", "x"})};
            default:
                return {"script", "exists", sha1, std::string{script().script.sha1}, "no digest"};
        }
    }

    Arguments script_call() {
        const NamedScript& called = script();
        Arguments command;
        if (one_in(2)) {
            command = {"EVAL", std::string{called.script.text}};
        } else {
            command = {"EVALSHA", std::string{called.script.sha1}};
            if (one_in(8)) std::ranges::transform(command[1], command[1].begin(), upper);
            if (one_in(30)) command[1] = pick({"", "abc", std::string(40, 'f')});
        }
        const bool has_spare = (called.name == "fenced_get" || called.name == "fenced_set") && one_in(2);
        const std::string key_count = has_spare ? "4" : called.has_counter ? "2" : "1";
        command.push_back(one_in(12) ? pick({"0", "1", "2", "3", "9", "-1", "x", "1.0"}) : key_count);
        // With three keys, its fencing number would be read as the ttl. A life that short depends on the time.
        if (called.name == "fenced_claim" && command.back() == "3") command.back() = "9";
        command.push_back(called.name == "next_number" ? pick(counters) : key());
        if (called.has_counter) command.push_back(pick(counters));
        if (has_spare) command.insert(command.end(), {pick(counters), key()});
        std::ranges::copy(arguments_for(called.name), std::back_inserter(command));
        return command;
    }

    Arguments arguments_for(std::string_view script) {
        if (script == "next_number") return {milliseconds()};
        if (script == "fenced_get") return {fencing_number()};
        if (script == "fenced_set") return {fencing_number(), token()};
        Arguments arguments{token()};
        if (script != "release" || one_in(3)) arguments.push_back(milliseconds());
        if (script == "refresh" && one_in(2)) arguments.push_back(milliseconds());
        if (script == "fenced_claim") arguments.push_back(fencing_number());
        if (script == "fenced_claim" && one_in(2)) arguments.push_back(reach());
        return arguments;
    }

    static char upper(char c) { return c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c; }

    std::mt19937_64 random_;
    Age age_;
};

[[nodiscard]] Reply ask_model(ModelRedis& model, const Arguments& command, WallTime now) {
    const std::vector<std::string_view> views{command.begin(), command.end()};
    return model.execute(views, now);
}

[[nodiscard]] WallTime time_of_day() {
    return std::chrono::floor<WallTime>(std::chrono::system_clock::now().time_since_epoch());
}

[[nodiscard]] bool equal_but_for_elapsed_time(std::int64_t a, std::int64_t b) {
    const std::int64_t smaller = std::min(a, b);
    const std::int64_t larger = std::max(a, b);
    if (smaller >= least_clock_us && smaller < most_clock_us) return larger - smaller <= tolerance_us;
    if (smaller >= least_milliseconds) return larger - smaller <= tolerance_ms;
    if (smaller >= least_seconds) return larger - smaller <= tolerance_s;
    return smaller == larger;
}

/// The number that a counter has from the clock; empty for every other text.
[[nodiscard]] std::optional<std::int64_t> clock_number(const std::string& text) {
    std::int64_t number = 0;
    const char* end = text.data() + text.size();
    if (std::from_chars(text.data(), end, number).ptr != end) return std::nullopt;
    return number >= least_clock_us && number < most_clock_us ? std::optional{number} : std::nullopt;
}

[[nodiscard]] bool equal_but_for_elapsed_time(const std::string& a, const std::string& b) {
    const auto first = clock_number(a);
    const auto second = clock_number(b);
    return first && second ? equal_but_for_elapsed_time(*first, *second) : a == b;
}

[[nodiscard]] bool equal_but_for_elapsed_time(const Reply& a, const Reply& b) {
    if (a.kind() != b.kind()) return false;
    if (a.is(Reply::Kind::integer)) return equal_but_for_elapsed_time(a.integer(), b.integer());
    return equal_but_for_elapsed_time(a.text(), b.text()) &&
           std::ranges::equal(a.elements(), b.elements(), [](const Reply& x, const Reply& y) {
               return equal_but_for_elapsed_time(x, y);
           });
}

[[nodiscard]] std::string to_text(const Arguments& command) {
    std::string line;
    for (const std::string& argument : command) {
        std::string shown = argument;
        for (const NamedScript& each : all_scripts) {
            if (argument == each.script.text) shown = '<' + std::string{each.name} + '>';
        }
        line += '"' + shown + "\" ";
    }
    return line;
}

/// Returns an error without the place in a script, which the model does not know. Nor does it have Lua's own words.
[[nodiscard]] std::string without_place(const std::string& error) {
    return error.starts_with("ERR user_script") ? "ERR user_script"
                                                : error.substr(0, error.find(" script: "));
}

/// One sequence, played to a fresh model and to a server that is emptied first.
class Duel {
  public:
    Duel(kunci::test::RawClient& redis, Age age, std::uint64_t seed)
        : redis_{redis}, age_{age}, generator_{seed, age} {
        redis_.command({"FLUSHALL"});
        redis_.command({"SCRIPT", "FLUSH"});
    }

    /// Where the two differ first, for a human; empty if nowhere.
    std::optional<std::string> first_difference() {
        for (int i = 0; i < commands_per_sequence; ++i) {
            const Arguments command = generator_.next();
            played_ += to_text(command) + '\n';
            std::vector<Arguments> batch{command};
            for (const std::string& key : keys) batch.push_back({"PTTL", key});
            for (const std::string& key : counters) {
                batch.push_back({"GET", key});
                batch.push_back({"PTTL", key});
            }
            if (auto difference = compare(batch)) return difference;
        }
        std::vector<Arguments> contents;
        for (const auto* group : {&keys, &counters}) {
            for (const std::string& key : *group) {
                contents.push_back({"TYPE", key});
                contents.push_back({"GET", key});
            }
        }
        return compare(contents);
    }

  private:
    std::optional<std::string> compare(const std::vector<Arguments>& batch) {
        for (const Arguments& command : batch) redis_.send(command);
        std::vector<Reply> expected;
        std::ranges::generate_n(std::back_inserter(expected), static_cast<std::ptrdiff_t>(batch.size()),
                                [&] { return redis_.read_reply(); });
        const WallTime now = time_of_day();
        for (std::size_t i = 0; i < batch.size(); ++i) {
            const Reply actual = ask_model(model_, batch[i], now);
            if (agree(expected[i], actual)) continue;
            return played_ + "--> " + to_text(batch[i]) + "\nRedis: " + kunci::test::to_text(expected[i]) +
                   "\nmodel: " + kunci::test::to_text(actual);
        }
        return std::nullopt;
    }

    /// Other versions have other words behind the first of an error. Those of kunci's own scripts are the same everywhere.
    [[nodiscard]] bool agree(const Reply& real, const Reply& model) const {
        if (!model.is(Reply::Kind::error) || !real.is(Reply::Kind::error))
            return equal_but_for_elapsed_time(real, model);
        if (age_ == Age::same || model.text().starts_with("ERR kunci:"))
            return without_place(real.text()) == without_place(model.text());
        return kunci::test::first_words(real) == kunci::test::first_words(model);
    }

    kunci::test::RawClient& redis_;
    Age age_;
    ModelRedis model_;
    Generator generator_;
    std::string played_;
};

TEST(ModelRedis, answers_random_commands_as_a_real_server_does) {
    const kunci::test::RedisServer server;
    kunci::test::RawClient redis = server.control();
    const Age age = age_of(server);
    for (std::uint64_t seed = 1; seed <= kunci::test::share_of_rounds(sequences); ++seed) {
        const std::optional<std::string> difference = Duel{redis, age, seed}.first_difference();
        ASSERT_FALSE(difference) << "seed " << seed << '\n' << *difference;
    }
}

/// What a reply says, without the numbers that depend on the time.
[[nodiscard]] std::string gist(const Reply& reply) {
    switch (reply.kind()) {
        case Reply::Kind::error:
            return without_place(reply.text());
        case Reply::Kind::integer:
            return reply.integer() >= least_seconds ? "large" : std::to_string(reply.integer());
        case Reply::Kind::array: {
            std::string text = "{";
            for (const Reply& element : reply.elements()) text += gist(element) + ' ';
            return text + '}';
        }
        case Reply::Kind::nil:
            return "nil";
        case Reply::Kind::status:
        case Reply::Kind::string:
            break;
    }
    return "text";
}

TEST(ModelRedis, is_compared_in_every_situation_that_matters_to_a_lock) {
    std::set<std::string> seen;
    for (std::uint64_t seed = 1; seed <= sequences; ++seed) {
        ModelRedis model;
        Generator generator{seed};
        for (int i = 0; i < commands_per_sequence; ++i) {
            const Arguments command = generator.next();
            std::string script;
            for (const NamedScript& each : all_scripts) {
                if (command.size() > 1 && command[1] == each.script.sha1)
                    script = ' ' + std::string{each.name};
            }
            seen.insert(command[0] + script + ": " + gist(ask_model(model, command, time_of_day())));
        }
    }
    const std::string wrong_type = "WRONGTYPE Operation against a key holding the wrong kind of value";
    for (const std::string& situation : {
             std::string{"SET: text"},
             std::string{"SET: nil"},
             std::string{"SET: ERR syntax error"},
             std::string{"SET: ERR value is not an integer or out of range"},
             std::string{"SET: ERR invalid expire time in 'set' command"},
             std::string{"PEXPIRE: 1"},
             std::string{"PEXPIRE: 0"},
             std::string{"PEXPIRE: ERR invalid expire time in 'pexpire' command"},
             std::string{"PERSIST: 1"},
             std::string{"EVALSHA claim: NOSCRIPT No matching script. Please use EVAL."},
             std::string{"EVALSHA claim: {1 -2 }"},
             std::string{"EVALSHA claim: {1 -1 }"},
             std::string{"EVALSHA claim: {1 large }"},
             std::string{"EVALSHA claim: {0 -1 large }"},
             std::string{"EVALSHA claim: {0 large large }"},
             std::string{"EVALSHA claim: ERR kunci: the ttl must be at least 1 ms"},
             std::string{"EVALSHA claim: ERR user_script"},
             std::string{"EVALSHA claim: ERR value is not an integer or out of range"},
             "EVALSHA claim: " + wrong_type,
             std::string{"EVALSHA refresh: -2"},
             std::string{"EVALSHA refresh: -1"},
             std::string{"EVALSHA refresh: large"},
             "EVALSHA refresh: " + wrong_type,
             std::string{"EVALSHA release: 0"},
             std::string{"EVALSHA release: 1"},
             "EVALSHA release: " + wrong_type,
             std::string{"EVALSHA fenced_claim: {1 -2 large large }"},
             std::string{"EVALSHA fenced_claim: {1 -2 7 large }"},
             std::string{"EVALSHA fenced_claim: {1 -2 8 large }"},
             std::string{"EVALSHA fenced_claim: {1 -1 large large }"},
             std::string{"EVALSHA fenced_claim: {1 large large large }"},
             std::string{"EVALSHA fenced_claim: {0 large large }"},
             std::string{"EVALSHA fenced_claim: ERR kunci: the ttl must be at least 1 ms"},
             std::string{"EVALSHA fenced_claim: ERR kunci: the fencing counter of this lock is no number"},
             std::string{"EVALSHA fenced_claim: ERR kunci: the next fencing token of this lock would be "
                         "beyond 2^53 - 1"},
             std::string{"EVALSHA fenced_claim: ERR user_script"},
             "EVALSHA fenced_claim: " + wrong_type,
             std::string{"EVALSHA next_number: large"},
             std::string{"EVALSHA next_number: ERR kunci: the fencing counter of this lock is no number"},
             std::string{"EVALSHA fenced_get: {1 nil }"},
             std::string{"EVALSHA fenced_get: {1 text }"},
             std::string{"EVALSHA fenced_get: {0 text }"},
             std::string{"EVALSHA fenced_get: ERR user_script"},
             "EVALSHA fenced_get: " + wrong_type,
             std::string{"EVALSHA fenced_set: {1 }"},
             std::string{"EVALSHA fenced_set: {0 text }"},
             std::string{
                 "EVALSHA fenced_set: ERR Lua redis lib command arguments must be strings or integers"},
             "EVALSHA fenced_set: " + wrong_type,
         }) {
        EXPECT_TRUE(seen.contains(situation)) << situation;
    }
}

}  // namespace
