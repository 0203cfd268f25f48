// No reply of a server may end `kunci doctor` with anything but findings.
#include "fixtures.hpp"
#include "stand_in.hpp"

#include <gtest/gtest.h>

#include <array>
#include <cstdint>
#include <limits>
#include <mutex>
#include <optional>
#include <random>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

/// Makes replies of every kind, from the words that the doctor looks for and from junk. Thread-safe.
class RandomReplies {
  public:
    /// Returns nothing for most requests, so that the examination also gets to its last checks.
    std::optional<Reply> to(const std::string& request) {
        const std::lock_guard lock{mutex_};
        if (RespFramer::name_of(request) == "INFO" && random_() % 2 == 0) return Reply::string(info());
        if (random_() % 12 != 0) return std::nullopt;
        return any(2);
    }

  private:
    template <typename List>
    auto one_of(const List& list) {
        return list[random_() % list.size()];
    }

    std::string word() {
        static const std::vector<std::string> words{
            "",        "0",           "1",        "-1",      "99999999999999999999",
            "6.2.",    "slave",       "sentinel", "cluster", "name=,address=",
            "NOPERM",  "MOVED",       "NOSCRIPT", "OOM",     "ERR unknown command",
            "\x1b[2J", "\xff\xc2\x9b"};
        return one_of(words);
    }

    std::string info() {
        std::string text;
        for (const char* field : {"redis_version", "valkey_version", "redis_mode", "role", "master0",
                                  "master_host", "connected_slaves", "min_slaves_good_slaves", "maxmemory",
                                  "maxmemory_policy", "aof_enabled", "cluster_enabled", "run_id"}) {
            if (random_() % 3 != 0) text += field + (':' + word()) + "\r\n";
        }
        return text;
    }

    Reply any(int depth) {
        using Limits = std::numeric_limits<std::int64_t>;
        const auto kind = random_() % (depth > 0 ? 7 : 5);
        if (kind == 0) return Reply::nil();
        if (kind == 1) return Reply::status(word());
        if (kind == 2) return Reply::error(word());
        if (kind == 3) return Reply::string(word());
        if (kind == 4)
            return Reply::integer(
                one_of(std::array<std::int64_t, 4>{0, 1, (Limits::min)(), (Limits::max)()}));
        std::vector<Reply> elements;
        for (auto left = random_() % 5; left > 0; --left) elements.push_back(any(depth - 1));
        return Reply::array(elements);
    }

    std::mutex mutex_;
    std::mt19937 random_{44};
};

TEST(Doctor, ends_with_findings_whatever_the_server_answers) {
    RandomReplies replies;
    const StandIn server{[&](const std::string& request) { return replies.to(request); }};
    for (int round = 0; round < 150; ++round) {
        const Result result = kunci_on(server.url(), {"doctor"});
        const bool is_bad = contains(result.out, "\nbad ");
        ASSERT_TRUE(is_bad ? result.exit_code == 1 || result.exit_code == 69 : result.exit_code == 0)
            << result.exit_code << ' ' << result.out << result.err;
        ASSERT_TRUE(contains(result.out, " reachable ")) << result.out;
        ASSERT_EQ(result.out.find_first_of("\x1b\xff\x9b"), std::string::npos) << result.out;
        ASSERT_EQ(result.err, "");
    }
}

}  // namespace
}  // namespace kunci::test
