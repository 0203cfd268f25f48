#pragma once

#include <kunci/hiredis.hpp>
#include <kunci/testing.hpp>

#include "support/child_process.hpp"
#include "support/locks_on_redis.hpp"
#include "support/redis_server.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdlib>
#include <initializer_list>
#include <memory>
#include <optional>
#include <ostream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::test {

/// The servers on which a lock is tested. A new kind is tested by one more entry in `world_kinds`.
class World {
  public:
    World() = default;
    World(const World&) = delete;
    World& operator=(const World&) = delete;
    virtual ~World() = default;

    /// A new client of these servers.
    [[nodiscard]] virtual std::shared_ptr<LockOperations> locks() = 0;
    /// What the servers answer to somebody else.
    virtual Reply command(std::initializer_list<std::string_view> arguments) = 0;
    /// Lets time pass until the servers have dropped the key by themselves.
    virtual void outlive(std::string_view key) {
        if (!poll_until([&] { return command({"EXISTS", key}).integer() == 0; }, std::chrono::seconds{10})) {
            throw std::runtime_error("the key does not go away");
        }
    }
    /// As after a restart.
    void forget_scripts() { command({"SCRIPT", "FLUSH"}); }

  protected:
    template <typename Client>
    [[nodiscard]] static std::shared_ptr<LockOperations> shared(Client client) {
        return std::make_shared<Client>(std::move(client));
    }
};

/// The model server, on a clock that only the test moves.
class ModelWorld final : public World {
  public:
    std::shared_ptr<LockOperations> locks() override {
        return shared(DistributedLock{server_.connect(), clock_});
    }
    Reply command(std::initializer_list<std::string_view> arguments) override {
        return server_.command(arguments);
    }
    void outlive(std::string_view) override { clock_.advance(std::chrono::hours{1}); }

  private:
    kunci::testing::ManualClock clock_;
    kunci::testing::InMemoryServer server_{clock_};
};

/// A real redis-server through hiredis.
class RedisWorld final : public World {
  public:
    std::shared_ptr<LockOperations> locks() override {
        // How long the machine takes for a connection or an answer is not the subject here.
        Locks locks = client(server_);
        warm_up(locks);
        return shared(std::move(locks));
    }
    Reply command(std::initializer_list<std::string_view> arguments) override {
        return server_.command(arguments);
    }

  private:
    RedisServer server_;
};

/// What most of several servers answer, to somebody who waits until most agree: nobody waits for the last of them.
template <typename Servers>
Reply common_answer(const Servers& servers, std::initializer_list<std::string_view> arguments) {
    const std::string_view name = *arguments.begin();
    const auto same = [&](const Reply& one, const Reply& other) {
        const bool has_time = name == "PTTL" && one.integer() > 0 && other.integer() > 0;
        return has_time ? std::abs(one.integer() - other.integer()) < 1000 : one == other;
    };
    std::optional<Reply> common;
    const auto agree = [&] {
        std::vector<Reply> replies;
        for (const auto& each : servers) replies.push_back(each.command(arguments));
        for (const Reply& one : replies) {
            const auto agreeing =
                std::ranges::count_if(replies, [&](const Reply& r) { return same(one, r); });
            if (static_cast<std::size_t>(agreeing) > replies.size() / 2) common = one;
        }
        return common.has_value();
    };
    const bool is_question = name == "GET" || name == "EXISTS" || name == "PTTL";
    if (!agree() && (!is_question || !poll_until(agree, std::chrono::seconds{10}))) {
        throw std::runtime_error("the servers do not agree on " + std::string{name});
    }
    return *common;
}

/// A connection that can do nothing but execute: several of them are asked at once by a thread for each.
struct ExecutingConnection {
    Outcome execute(const Command& command, Deadline deadline) { return inner.execute(command, deadline); }

    kunci::testing::InMemoryConnection inner;
};
static_assert(!SubmittingConnection<ExecutingConnection>);

/// Three model servers, on a clock that only the test moves.
template <Connection C>
class ModelQuorumWorld final : public World {
  public:
    std::shared_ptr<LockOperations> locks() override {
        std::vector<C> connections;
        for (const auto& each : servers_) connections.push_back(C{each.connect()});
        return shared(Redlock{std::move(connections), clock_});
    }
    Reply command(std::initializer_list<std::string_view> arguments) override {
        return common_answer(servers_, arguments);
    }
    void outlive(std::string_view) override { clock_.advance(std::chrono::hours{1}); }

  private:
    using Server = kunci::testing::InMemoryServer;

    kunci::testing::ManualClock clock_;
    std::array<Server, 3> servers_{Server{clock_}, Server{clock_}, Server{clock_}};
};

/// So many real servers through hiredis.
template <std::size_t N>
class RedisQuorumWorld final : public World {
  public:
    std::shared_ptr<LockOperations> locks() override {
        std::vector<std::string> urls;
        for (const RedisServer& each : servers_) urls.push_back(each.url());
        Redlock<HiredisConnection> locks{urls, {.operation_timeout = std::chrono::seconds{10}}};
        warm_up(locks, servers_);
        return shared(std::move(locks));
    }
    Reply command(std::initializer_list<std::string_view> arguments) override {
        return common_answer(servers_, arguments);
    }

  private:
    std::array<RedisServer, N> servers_;
};

struct WorldKind {
    template <typename Kind>
    [[nodiscard]] static constexpr WorldKind of(std::string_view name) {
        return {name, []() -> std::unique_ptr<World> { return std::make_unique<Kind>(); }};
    }
    friend std::ostream& operator<<(std::ostream& out, const WorldKind& kind) { return out << kind.name; }

    std::string_view name;
    std::unique_ptr<World> (*make)();
};

inline constexpr std::array world_kinds{
    WorldKind::of<ModelWorld>("Model"),
    WorldKind::of<RedisWorld>("Redis"),
    WorldKind::of<ModelQuorumWorld<kunci::testing::InMemoryConnection>>("ThreeModels"),
    WorldKind::of<ModelQuorumWorld<ExecutingConnection>>("ThreeExecutingModels"),
    WorldKind::of<RedisQuorumWorld<3>>("ThreeRedis"),
    WorldKind::of<RedisQuorumWorld<5>>("FiveRedis"),
};

}  // namespace kunci::test
