// No reply of a server may end `kunci doctor` with anything but findings.
#include "fixtures.hpp"
#include "support/rounds.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <limits>
#include <mutex>
#include <optional>
#include <random>
#include <string>
#include <utility>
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

    /// Like `to`, for the only node of a cluster, which listens on `port`.
    std::optional<Reply> as_node(const std::string& request, int port) {
        const std::string name = RespFramer::name_of(request);
        if (name == "ASKING") return Reply::status("OK");
        if (name != "CLUSTER") return to(request);
        const std::lock_guard lock{mutex_};
        if (random_() % 12 == 0) return any(2);
        return contains(request, "NODES") ? Reply::string(nodes()) : table(port);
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
                                  "maxmemory_policy", "aof_enabled", "cluster_enabled", "run_id", "slave0"}) {
            if (random_() % 3 != 0) text += field + (':' + word()) + "\r\n";
        }
        return text;
    }

    std::string nodes() {
        static const std::vector<std::string> pieces{"[", "]", "->-", "-<-", " ", " [", "\n"};
        std::string text;
        for (auto left = random_() % 9; left > 0; --left) text += one_of(pieces) + word();
        return text;
    }

    /// An address in it is either the server's own or malformed, so the doctor connects to nobody else.
    Reply table(int port) {
        const auto mostly = [this](Reply usual, Reply rare) { return random_() % 16 != 0 ? usual : rare; };
        const auto node = [&] {
            const Reply host = mostly(Reply::string(random_() % 2 == 0 ? "127.0.0.1" : ""), Reply::nil());
            const Reply bad_port = Reply::integer(one_of(std::array{-1, 0, port + 65536}));
            return mostly(Reply::array({host, mostly(Reply::integer(port), bad_port), any(0)}), any(0));
        };
        const std::int64_t middle = one_of(std::array{0, 1, 8000, 16382});
        std::vector<Reply> rows;
        for (const auto& [first, last] :
             {std::pair<std::int64_t, std::int64_t>{middle + 1, 16383}, {0, middle}}) {
            std::vector<Reply> row{mostly(Reply::integer(first), any(0)),
                                   mostly(Reply::integer(last), any(0))};
            for (auto left = 1 + random_() % 2; left > 0; --left) row.push_back(node());
            if (random_() % 8 != 0) rows.push_back(Reply::array(row));
        }
        return Reply::array(rows);
    }

    Reply any(int depth) {
        using Limits = std::numeric_limits<std::int64_t>;
        const auto kind = random_() % (depth > 0 ? 7 : 5);
        if (kind == 0) return Reply::nil();
        if (kind == 1) return Reply::status(word());
        if (kind == 2) return Reply::error(word());
        if (kind == 3) return Reply::string(word());
        if (kind == 4)
            return Reply::integer(one_of(std::array<std::int64_t, 4>{0, 1, Limits::min(), Limits::max()}));
        std::vector<Reply> elements;
        for (auto left = random_() % 5; left > 0; --left) elements.push_back(any(depth - 1));
        return Reply::array(elements);
    }

    std::mutex mutex_;
    std::mt19937 random_{44};
};

void assert_only_findings(const Result& result, const char* first_check) {
    const bool is_bad = contains(result.out, "\nbad ");
    ASSERT_TRUE(is_bad ? result.exit_code == 1 || result.exit_code == 69 : result.exit_code == 0)
        << result.exit_code << ' ' << result.out << result.err;
    ASSERT_TRUE(contains(result.out, first_check)) << result.out;
    ASSERT_EQ(result.out.find_first_of("\x1b\xff\x9b"), std::string::npos) << result.out;
    ASSERT_EQ(result.err, "");
}

TEST(Doctor, ends_with_findings_whatever_the_server_answers) {
    RandomReplies replies;
    const StandIn server{[&](const std::string& request) { return replies.to(request); }};
    for (int round = 0; round < kunci::test::share_of_rounds(150); ++round)
        ASSERT_NO_FATAL_FAILURE(assert_only_findings(kunci_on(server.url(), {"doctor"}), " reachable "));
}

TEST(Doctor, ends_with_findings_whatever_a_cluster_answers) {
    RandomReplies replies;
    std::atomic<int> port = 0;
    const StandIn node{[&](const std::string& request) { return replies.as_node(request, port); }};
    port = node.port();
    // A short timeout, because a trial lock may wait that long for a usable table.
    const Arguments doctor{"doctor", "--operation-timeout", "200ms"};
    const std::string url = "redis+cluster://127.0.0.1:" + std::to_string(node.port());
    for (int round = 0; round < kunci::test::share_of_rounds(60); ++round)
        ASSERT_NO_FATAL_FAILURE(assert_only_findings(result_of(Program{doctor, {.url = url}}), " slots "));
}

}  // namespace
}  // namespace kunci::test
