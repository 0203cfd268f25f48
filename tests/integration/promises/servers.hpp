#pragma once

#include "support/locks_on_redis.hpp"
#include "support/notes_of_groups.hpp"
#include "support/troubles.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <type_traits>
#include <vector>

namespace kunci::test::promises {

/// The servers of one lock, each with a relay before it. A command or a fault meets all of them. An answer is that of a
/// quorum.
class Servers {
  public:
    /// `environment` is added to that of each server.
    explicit Servers(std::size_t count, const std::vector<std::string>& environment = {}) {
        for (std::size_t i = 0; i < count; ++i)
            benches_.push_back(std::unique_ptr<Bench>{new Bench{RedisServer{{}, environment}}});
    }

    [[nodiscard]] std::size_t size() const { return benches_.size(); }
    [[nodiscard]] Bench& operator[](std::size_t i) const { return *benches_.at(i); }

    [[nodiscard]] std::vector<std::reference_wrapper<const RedisServer>> all() const {
        return ask([](const Bench& each) { return std::cref(each.server); });
    }
    [[nodiscard]] std::vector<std::string> urls() const {
        return ask([](const Bench& each) { return each.server.url(); });
    }
    [[nodiscard]] std::vector<std::string> relay_urls() const {
        return ask([](const Bench& each) { return each.relay.url(); });
    }

    void each_server(const std::function<void(RedisServer&)>& action) const {
        for (const auto& each : benches_) action(each->server);
    }
    void each_relay(const std::function<void(Relay&)>& action) const {
        for (const auto& each : benches_) action(each->relay);
    }
    void command(const std::vector<std::string>& words) const {
        each_server([&](RedisServer& server) { server.command(words); });
    }
    /// Lets a stranger hold the lock for ten minutes.
    void occupy(const std::string& key = "k") const {
        command({"SET", "lock:" + key, "stranger", "EX", "600"});
    }
    void pause() const { each_server(&RedisServer::pause); }
    void resume() const { each_server(&RedisServer::resume); }
    void kill() const { each_server(&RedisServer::kill); }
    void restart() const { each_server(&RedisServer::restart); }
    void heal() const { each_relay(&Relay::heal); }
    /// The trouble lasts as long as the result.
    [[nodiscard]] std::vector<std::shared_ptr<void>> suffer(const BeginTrouble& begin) const {
        std::vector<std::shared_ptr<void>> all;
        for (const auto& each : benches_) all.push_back(begin(*each));
        return all;
    }

    /// The value of the lock's key, or the member of a group that ends last. It is "(nil)" also if none has a quorum.
    [[nodiscard]] std::string owner(const std::string& key = "k") const {
        const auto values = ask([&](const Bench& each) { return owner_on(each.server, key); });
        for (const std::string& each : values) {
            if (static_cast<std::size_t>(std::ranges::count(values, each)) > size() / 2) return each;
        }
        return "(nil)";
    }
    [[nodiscard]] bool is_taken(const std::string& key = "k") const { return owner(key) != "(nil)"; }
    /// For how long a quorum keeps the key.
    [[nodiscard]] std::chrono::milliseconds ttl_left(const std::string& key = "k") const {
        auto times =
            ask([&](const Bench& each) { return each.server.command({"PTTL", "lock:" + key}).integer(); });
        std::ranges::sort(times);
        return std::chrono::milliseconds{times.at(size() / 2)};
    }
    /// On how many servers the key is.
    [[nodiscard]] std::size_t copies(const std::string& key = "k") const {
        return sum(
            [&](const Bench& each) { return each.server.command({"EXISTS", "lock:" + key}).integer(); });
    }
    /// The number of keys on all servers together.
    [[nodiscard]] std::size_t keys() const {
        return sum([](const Bench& each) { return each.server.command({"DBSIZE"}).integer(); });
    }

    /// Whether the key comes to all servers in time. An acquire returns when a quorum has it, and a guard then claims
    /// the other servers. A bare token does not: see `Stage::acquire_everywhere`.
    [[nodiscard]] bool all_get(const std::string& key = "k",
                               const Patience& time = std::chrono::seconds{10} + slack) const {
        return poll_until([&] { return copies(key) == size(); }, time);
    }
    /// Whether the key is gone from all servers in time.
    [[nodiscard]] bool all_lose(const std::string& key, const Patience& time) const {
        return poll_until([&] { return copies(key) == 0; }, time);
    }
    /// A group's note of when it leaves gaps does not count. That lives for a minute if a writer has used one.
    [[nodiscard]] bool become_empty(const Patience& time) const {
        const auto notes = [](const Bench& bench) { return notes_of_groups(bench.server); };
        return poll_until([&] { return keys() == sum(notes); }, time);
    }

    [[nodiscard]] static std::string owner_on(const RedisServer& server, const std::string& key) {
        const Reply value = server.command({"GET", "lock:" + key});
        if (!value.is(Reply::Kind::error)) return to_text(value);
        const Reply last = server.command({"ZRANGE", "lock:" + key, "-1", "-1"});
        return last.elements().empty() ? "(nil)" : last.elements().front().text();
    }

  private:
    template <typename Question>
    [[nodiscard]] std::vector<std::invoke_result_t<Question, const Bench&>> ask(Question question) const {
        std::vector<std::invoke_result_t<Question, const Bench&>> answers;
        for (const auto& each : benches_) answers.push_back(question(*each));
        return answers;
    }
    [[nodiscard]] std::size_t sum(const std::function<std::int64_t(const Bench&)>& question) const {
        std::size_t total = 0;
        for (const auto& each : benches_) total += static_cast<std::size_t>(question(*each));
        return total;
    }

    std::vector<std::unique_ptr<Bench>> benches_;
};

}  // namespace kunci::test::promises
