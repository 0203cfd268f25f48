#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/queries/server_settings.hpp>
#include <kunci/engine/tasks/notify.hpp>
#include <kunci/engine/tasks/transport/server_numbers.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::detail::tasks {

/// Shares a `protocol::ServerSettings` between the refreshers, which ask, and the threads that may call the observer.
/// Thread-safe. Each function may throw `std::bad_alloc`.
class SettingsCheck {
  public:
    struct Of {
        Transport& nodes;  ///< Must outlive the check.
        double drift_factor;
    };

    explicit SettingsCheck(const Of& client) : nodes_{client.nodes}, settings_{client.drift_factor} {}
    void leave_to_parent() noexcept {}

    /// Returns the question that the caller must send before `refresh`, if any. Its id is `first_id` plus the number of
    /// its server.
    [[nodiscard]] std::optional<protocol::Request> begin_asking(const protocol::Request& refresh,
                                                                std::uint64_t first_id,
                                                                TimePoint new_server_at) {
        const std::string_view key = refresh.command.routing_key();
        const std::size_t server = server_of(nodes_, refresh.node, key);
        const std::lock_guard lock{mutex_};
        if (!settings_.begin_asking(server, key, new_server_at)) return std::nullopt;
        return settings_.question(server, refresh, first_id + server);
    }

    /// See `protocol::ServerSettings::all_known_at`.
    [[nodiscard]] TimePoint all_known_at() const noexcept { return all_known_at_; }

    void note_answer(protocol::NodeIndex node, std::size_t server, const Outcome& outcome, TimePoint now) {
        const Duration delay = nodes_.failover_delay();
        const std::string address = nodes_.address(node);
        const std::size_t servers = count_servers(nodes_);
        change([&] {
            settings_.note_failover_delay(delay);
            settings_.note_answer(server, address, outcome, now);
            all_known_at_ = settings_.all_known_at(servers);
        });
    }

    /// Call when a guard is refreshed.
    void note_ttl(Duration ttl) {
        if (ttl < least_ttl_without_warning_.load()) change([&] { settings_.warn_of_failover(ttl); });
    }

    [[nodiscard]] std::string likely_cause_of_loss(std::string_view key, const protocol::Verdict& last,
                                                   Duration ttl) {
        std::string cause;
        for (NodeIndex node = 0; node < nodes_.nodes() && cause.empty(); ++node) {
            const std::size_t server = server_of(nodes_, node, key);
            const std::lock_guard lock{mutex_};
            cause = settings_.likely_cause_of_loss(server, last, ttl);
        }
        return cause;
    }

    /// Notifies the observer of the warnings since the last call.
    void notify(Observer& observer) {
        if (!may_have_warnings_) return;
        std::unique_lock lock{mutex_};
        may_have_warnings_ = false;
        const std::vector<protocol::ServerSettings::Warning> warnings = settings_.take_warnings();
        lock.unlock();
        for (const auto& each : warnings) {
            tasks::notify(
                &observer,
                {.kind = Event::Kind::unsafe_setting, .detail = each.words, .server = each.address});
        }
    }

  private:
    template <typename Change>
    void change(Change apply) {
        const std::lock_guard lock{mutex_};
        may_have_warnings_ = true;
        apply();
        least_ttl_without_warning_ = settings_.least_ttl_without_warning();
    }

    Transport& nodes_;
    // These three spare each refresh and each event the mutex.
    std::atomic<TimePoint> all_known_at_{TimePoint::min()};
    std::atomic<Duration> least_ttl_without_warning_{Duration::zero()};
    std::atomic<bool> may_have_warnings_{false};
    std::mutex mutex_;
    protocol::ServerSettings settings_;  // guarded by mutex_
};

}  // namespace kunci::detail::tasks
