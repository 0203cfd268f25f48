#pragma once

#include "party.hpp"
#include "support/redis_server.hpp"
#include "support/wall_clock.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <initializer_list>
#include <regex>
#include <string>
#include <vector>

namespace kunci::test {

[[nodiscard]] inline ::testing::AssertionResult matches(const std::string& text, const std::string& pattern) {
    if (std::regex_match(text, std::regex{pattern})) return ::testing::AssertionSuccess();
    return ::testing::AssertionFailure() << '"' << text << "\" does not match " << pattern;
}

struct Pairing {
    const char* name;
    Version one;
    Version other;
    std::size_t servers;
};

inline const std::vector<Pairing> on_one_server{{"release_then_tree", Version::release, Version::tree, 1},
                                                {"tree_then_release", Version::tree, Version::release, 1}};
inline const std::vector<Pairing> on_a_redlock{{"release_then_tree", Version::release, Version::tree, 3},
                                               {"tree_then_release", Version::tree, Version::release, 3}};

/// A process of each version, on servers whose clock stands still until a test steps it. So each stored time is exact,
/// and a waiter gets a reserved lock only if it understands the reservation.
class BothVersions : public ::testing::TestWithParam<Pairing> {
  public:
    static std::string name_of(const ::testing::TestParamInfo<Pairing>& each) { return each.param.name; }

  protected:
    static constexpr std::int64_t start_ms = 1'800'000'000'000;
    static constexpr std::int64_t hour_ms = 3'600'000;
    static constexpr std::chrono::seconds longest_wait{20};

    /// Asks the first server.
    std::string redis(std::initializer_list<std::string> command) const {
        return servers_.front().cli(command);
    }
    std::int64_t ms_left(const std::string& key) const { return std::stoll(redis({"PTTL", key})); }
    /// The 16 digits that stand for a token.
    std::string digest_of(const std::string& token) const {
        return redis({"EVAL", "return redis.sha1hex(ARGV[1])", "0", token}).substr(0, 16);
    }

    /// Lets `party` wait for a lock. Returns its name, once it has the place `rank` in the queue and listens.
    /// The keys of the queue end with `suffix`.
    std::string queue_up(Party& party, const std::string& arguments, int rank = 0,
                         const std::string& suffix = "{lock:k}") {
        party.write_line("lock " + arguments + " wait");
        std::string name;
        const auto has_it = [&](const RedisServer& server) -> bool {
            name =
                server.cli({"ZRANGE", "waiters-order:" + suffix, std::to_string(rank), std::to_string(rank)});
            return matches(server.cli({"HGET", "waiters-alive:" + suffix, name}),
                           R"(\d{16} \d+ (listens|tells|claims))");
        };
        EXPECT_TRUE(poll_until([&] { return std::ranges::any_of(servers_, has_it); }, longest_wait))
            << arguments;
        return name;
    }

    WallClock clock_;
    std::deque<RedisServer> servers_;
    const std::string urls_ = start_servers();
    Party one_{GetParam().one, urls_, "web-1"};
    Party other_{GetParam().other, urls_, "web-2"};

  private:
    std::string start_servers() {
        clock_.step(std::chrono::milliseconds{start_ms});
        std::string urls;
        while (servers_.size() < GetParam().servers)
            urls += (urls.empty() ? "" : " ") +
                    servers_.emplace_back(std::vector<std::string>{}, clock_.environment()).url();
        return urls;
    }
};

/// For what stands in Redis.
class Formats : public BothVersions {};
INSTANTIATE_TEST_SUITE_P(OneServer, Formats, ::testing::ValuesIn(on_one_server), BothVersions::name_of);

/// For what must also hold on a Redlock.
class Sharing : public BothVersions {};
INSTANTIATE_TEST_SUITE_P(OneServer, Sharing, ::testing::ValuesIn(on_one_server), BothVersions::name_of);
INSTANTIATE_TEST_SUITE_P(Redlock, Sharing, ::testing::ValuesIn(on_a_redlock), BothVersions::name_of);

}  // namespace kunci::test
