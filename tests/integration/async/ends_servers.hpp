#pragma once

#include "event_loop.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

// The servers of ends_test.cpp.

namespace kunci::test::on_loop::ends {

/// What the servers do just before the end.
enum class Trouble { none, no_script, killed_connections };

/// One server or three, and a blocking client that holds the lock for which others wait.
class Servers {
  public:
    explicit Servers(std::size_t count) : servers_(count) {
        for (const RedisServer& server : servers_) controls_.push_back(server.control());
        if (count == 1) {
            rival_ = &one_.emplace(std::move(connections().front()), unhurried);
            warm_up(*one_);
        } else {
            rival_ = &several_.emplace(connections(), unhurried);
            warm_up(*several_, servers_);
        }
    }

    [[nodiscard]] std::size_t size() const { return servers_.size(); }
    [[nodiscard]] std::vector<HiredisConnection> connections() const {
        std::vector<HiredisConnection> all;
        for (const auto& server : servers_) all.emplace_back(server.url());
        return all;
    }

    [[nodiscard]] std::size_t having(const std::string& key) { return sum({"EXISTS", "lock:" + key}); }
    [[nodiscard]] bool most_have(const std::string& key) { return 2 * having(key) > size(); }
    [[nodiscard]] std::size_t waiters(const std::string& key) {
        return sum({"ZCARD", "waiters-order:{lock:" + key + "}"});
    }
    [[nodiscard]] bool has_reservation(const std::string& key) {
        return std::ranges::any_of(controls_, [&](RawClient& control) {
            return to_text(control.command({"GET", "lock:" + key})).ends_with("/next waiter");
        });
    }
    [[nodiscard]] bool has_subscriber() {
        return std::ranges::any_of(controls_, [](RawClient& control) {
            return !control.command({"PUBSUB", "CHANNELS"}).elements().empty();
        });
    }

    /// Lets the blocking client take `key` on all servers.
    void occupy(const std::string& key) {
        occupied_ = key;
        token_ = acquire_everywhere(*rival_, key, {.ttl = 5min}, servers_);
        value_ = controls_.front().command({"GET", "lock:" + key}).text();
    }
    /// Lets it release that key, if it has not yet. A Redlock's release may return before the last server has it.
    void vacate() {
        if (!token_) return;
        EXPECT_TRUE(rival_->release(*token_));
        token_.reset();
        for (RawClient& control : controls_) {
            const auto is_gone = [&] {
                return to_text(control.command({"GET", "lock:" + occupied_})) != value_;
            };
            EXPECT_TRUE(poll_until(is_gone, in_the_end));
        }
    }

    /// The connections that are open now are safe from `cause()`.
    void spare_open_connections() {
        spared_.clear();
        for (const auto& server : servers_) spared_.push_back(next_id(server));
    }
    void cause(Trouble trouble) {
        for (std::size_t i = 0; i < size(); ++i) {
            if (trouble == Trouble::no_script) controls_[i].command({"SCRIPT", "FLUSH"});
            if (trouble != Trouble::killed_connections) continue;
            for (std::int64_t id = next_id(servers_[i]); id > spared_[i]; --id) {
                controls_[i].command({"CLIENT", "KILL", "ID", std::to_string(id)});
            }
        }
    }

  private:
    [[nodiscard]] static std::int64_t next_id(const RedisServer& server) {
        return server.command({"CLIENT", "ID"}).integer();
    }
    [[nodiscard]] std::size_t sum(const std::vector<std::string>& command) {
        std::int64_t total = 0;
        for (RawClient& control : controls_) total += control.command(command).integer();
        return static_cast<std::size_t>(total);
    }

    std::deque<RedisServer> servers_;
    std::vector<RawClient> controls_;
    std::vector<std::int64_t> spared_;
    std::optional<Locks> one_;
    std::optional<Redlock<HiredisConnection>> several_;
    LockOperations* rival_ = nullptr;
    std::optional<LockToken> token_;
    std::string occupied_;
    std::string value_;
};

}  // namespace kunci::test::on_loop::ends
