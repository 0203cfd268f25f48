#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/loss_line.hpp>
#include <kunci/detail/node_set.hpp>
#include <kunci/detail/small_mutex.hpp>
#include <kunci/engine/protocol/client/events.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/client/log_lines.hpp>
#include <kunci/engine/protocol/compact_lease.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/refresh/heartbeat_plan.hpp>
#include <kunci/engine/protocol/refresh/refresh_queue.hpp>
#include <kunci/engine/protocol/tenure.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/engine/tasks/heartbeat.hpp>
#include <kunci/engine/tasks/loss_timer.hpp>
#include <kunci/engine/tasks/refresher.hpp>
#include <kunci/engine/tasks/transport/settings_check.hpp>
#include <kunci/engine/tasks/watched.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::tasks {

/// Keeps the lock of a guard: connects one `protocol::Tenure` to the refresher and the loss timer. Thread-safe.
///
/// A loss is found here, in `poll`. `threads::ThreadKeeper` and `loop::LoopKeeper` tell the holder of it, and answer
/// the questions of the guard. They compare the lease with the clock, so an answer is right even if no task runs.
class TenureKeeper : public Watched, public protocol::Refreshable {
  public:
    /// Holds the mutex, and gives access to the tenure. It is held while the tenure computes, never during I/O.
    class Locked {
      public:
        explicit Locked(const TenureKeeper& keeper) : keeper_{keeper}, lock_{keeper.mutex_} {}
        Locked(const Locked&) = delete;
        Locked& operator=(const Locked&) = delete;
        ~Locked() { publish(); }

        protocol::Tenure* operator->() const { return &keeper_.tenure_; }
        protocol::Tenure& operator*() const { return keeper_.tenure_; }
        /// Updates `held_until_`.
        void publish() const {
            keeper_.held_until_.store(keeper_.tenure_.held_until(), std::memory_order_release);
        }

      private:
        const TenureKeeper& keeper_;
        std::lock_guard<SmallMutex> lock_;
    };

    [[nodiscard]] Locked tenure() const { return Locked{*this}; }

    [[nodiscard]] const protocol::Grant& grant() const { return tenure_.grant(); }
    [[nodiscard]] std::string_view key() const final { return grant().name.key(); }
    [[nodiscard]] TimePoint acquired_at() const { return acquired_at_; }

    /// Leaves to the background what the lease still owes.
    void give_back() noexcept {
        try {
            auto [remains, holder] = take_remains();
            if (remains) client().give_back(*remains, holder);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
        }
    }

    /// `client`: that of the tenure. It is an argument, so that a lock without an observer pays no virtual call.
    void notify_released(Client& client, const protocol::Result& result) noexcept {
        if (!result.was_ours) [[unlikely]]
            note_bad_release(client, result);
        if (!client.has_observer()) return;
        const bool is_last = tenure()->take_end();
        client.notify(protocol::event_of_release(key(), result, client.clock.now() - acquired_at_, is_last));
    }

    /// Gives the tenure its last event, if no release has. Call it when no release will report any more.
    void notify_abandoned() const noexcept {
        if (!client().has_observer() || !tenure()->take_end()) return;
        client().notify(protocol::event_of_abandoning(key(), client().clock.now() - acquired_at_));
    }

    /// If the tenure is lost already, `LossLine::at_once` writes its line now.
    void choose_loss_line(LossLine when) noexcept {
        loss_line_.store(when, std::memory_order_release);
        if (when == LossLine::at_once) log_loss();
    }

    /// Writes the line of a loss or of a failed release, if one is due. REQUIRES: the mutex is not held.
    void log_loss() noexcept try {
        Client& client = this->client();
        if (!client.log.is_on() || loss_line() != LossLine::at_once) return;
        const bool is_certain = tenure()->was_lost() || was_gone();
        if ((!is_certain && bad_release_ == BadRelease::none) || has_loss_line_.exchange(true)) return;
        if (!is_certain)
            return client.log.write_loss(protocol::words_of_failed_release(key()), client.clock.now());
        client.log.write_loss(describe_loss(known_cause_of_loss()), client.clock.now());
    } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the line is missed
    }

  protected:
    /// `source`: the argument of a `protocol::Tenure`. If this throws, `source` is unchanged. So the constructor of a
    /// derived class must not throw.
    template <typename Source>
    TenureKeeper(Source&& source, TimePoint now) : acquired_at_{now}, tenure_{std::forward<Source>(source)} {}

    /// Has the lease watched and refreshed. Throws if memory or threads run out.
    void keep(std::shared_ptr<TenureKeeper> self) {
        KUNCI_ASSERT(self.get() == this);
        KUNCI_ASSERT(self.use_count() > 1);  // the caller keeps another reference
        Client& client = this->client();
        const auto [refresh_at, watch_at] = first_polls(*tenure());
        LossTimer& loss_timer = client.loss_timer();
        loss_timer.add(self, watch_at);
        if (!grant().auto_refresh()) return;
        refresher().add(std::move(self), refresh_at);
        if (Heartbeat* heartbeat = loss_timer.heartbeat()) heartbeat->note_guard(acquired_at_);
        // The loss timer has missed this guard if the server changed between the grant and now.
        const TimePoint new_server_at = client.nodes->new_server_at();
        if (!protocol::Tenure::may_be_older(new_server_at, held_until_, grant().ttl)) return;
        tenure()->refresh_if_older(new_server_at, acquired_at_);
        refresher().poll_now(*this);
    }

    /// For `on_outcome`. It is a template, as `Tenure::on_outcome` is, and for the same reason.
    template <typename OnDemand>
    void take_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome,
                      TimePoint now) noexcept {
        Client& client = this->client();
        TimePoint certain_before;
        bool is_missing = false;
        {
            const Locked locked = tenure();
            certain_before = locked->certain_until(node);
            try {
                const bool was_held = locked->is_held();
                const protocol::Verdict* settled = locked->on_outcome<OnDemand>(node, id, outcome, now);
                locked.publish();  // before the observer hears of it
                if (was_held && client.has_observer()) {
                    if (SettingsCheck* settings = client.nodes->settings()) settings->note_ttl(grant().ttl);
                    if (settled != nullptr) report_refresh(locked, *settled, now);
                }
            } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; a refresh or its event is missed
            }
            is_missing =
                certain_before != TimePoint::min() && locked->certain_until(node) == TimePoint::min();
            // The reply may have come from the old server.
            locked->refresh_if_older(client.nodes->new_server_at(), now);
            locked->compact();
        }
        if (!is_missing) return;
        if (Heartbeat* heartbeat = client.loss_timer().heartbeat())
            heartbeat->note_missing(node, key(), grant().confirmed_at(certain_before),
                                    client.nodes->new_server_at(), now);
    }

    [[nodiscard]] LossLine loss_line() const noexcept { return loss_line_.load(std::memory_order_acquire); }

    /// Whether a release has not found the key.
    [[nodiscard]] bool was_gone() const noexcept { return bad_release_ == BadRelease::found_no_key; }

    /// The message for a loss. It takes the mutex only if `cause` is empty, which means that no refresh explains it.
    [[nodiscard]] std::string describe_loss(std::string_view cause) const {
        if (!cause.empty()) return protocol::words_of_loss(key(), cause);
        const Locked locked = tenure();
        return protocol::words_of_loss(key(), locked->was_lost() ? protocol::plain_cause_of_loss(*locked)
                                                                 : protocol::words_of_missing_key);
    }

    /// Says why the last refresh of a lost tenure has failed. Empty if it has not.
    [[nodiscard]] std::string describe_last_refresh(const Locked& locked) const {
        const protocol::Verdict* last = locked->verdict();
        if (last == nullptr) return {};
        std::string words = protocol::words_of_refresh(*last, client().address_of());
        SettingsCheck* settings = client().nodes->settings();
        if (settings == nullptr) return words;
        return protocol::with_likely_cause(words, settings->likely_cause_of_loss(key(), *last, grant().ttl));
    }

  private:
    enum class BadRelease : std::uint8_t { none, failed, found_no_key };

    [[nodiscard]] virtual Client& client() const = 0;
    [[nodiscard]] virtual Refresher& refresher() = 0;
    /// Has the holder told soon, if `Tenure::take_loss` says so. It runs no code of the application.
    virtual void queue_loss() noexcept = 0;
    /// What `queue_loss` has found. It may be empty.
    [[nodiscard]] virtual std::string known_cause_of_loss() = 0;
    /// The mutex ensures that no refresh is reported after the tenure has ended.
    virtual void report_refresh(const Locked& tenure, const protocol::Verdict& verdict, TimePoint now) = 0;

    [[nodiscard]] std::pair<std::optional<protocol::Lease>, protocol::HolderIs> take_remains() const {
        const Locked locked = tenure();
        return {locked->take_remains(), locked->holder()};
    }

    [[nodiscard]] std::pair<TimePoint, TimePoint> first_polls(const protocol::Tenure& tenure) const {
        return {tenure.wake_at(), tenure.watch_at(acquired_at_)};
    }

    std::optional<TimePoint> poll(TimePoint now) final {
        Client& client = this->client();
        const TimePoint new_server_at = client.nodes->new_server_at();
        if (const auto watch = tenure()->watch(now, new_server_at); watch.is_held) {
            const bool has_heartbeat = plan_heartbeats(client, new_server_at, now);
            if (watch.refresh_is_late) refresher().wake();
            if (watch.refresh_is_sooner || has_heartbeat) refresher().poll_now(*this);
            return watch.again_at;
        }
        queue_loss();
        give_back();
        return std::nullopt;
    }

    /// Returns whether any is due now. A new server gets one if no refresh is planned, as shortly before `max_hold`.
    [[nodiscard]] bool plan_heartbeats(Client& client, TimePoint new_server_at, TimePoint now) {
        Heartbeat* heartbeat = client.loss_timer().heartbeat();
        if (heartbeat == nullptr || (new_server_at == TimePoint::min() && !heartbeat->has_orders()))
            return false;
        bool any = false;
        for (protocol::NodeIndex node = 0; node < client.nodes->nodes(); ++node) {
            const TimePoint since = std::max(heartbeat->take_order(*this, node, now), new_server_at);
            if (since != TimePoint::min()) any |= tenure()->send_heartbeat_if_older(node, since, now);
        }
        return any;
    }

    std::optional<protocol::HeartbeatPlan::Key> key_for_heartbeat(protocol::NodeIndex node,
                                                                  TimePoint now) const final {
        const Locked locked = tenure();
        if (locked->held_until() <= now || now >= grant().refresh_until) return std::nullopt;
        const TimePoint end = locked->certain_until(node);
        const bool is_lacking = end == TimePoint::min();
        return {{.confirmed_at = is_lacking ? acquired_at_ : grant().confirmed_at(end),
                 .is_lacking = is_lacking}};
    }

    /// The line of a loss that was known before is left to `queue_loss`, which lets the stop token go first.
    [[gnu::cold]] void note_bad_release(Client& client, const protocol::Result& result) noexcept {
        if (!result.failure) note_missing_at_release(client);
        if (!was_gone()) bad_release_ = result.failure ? BadRelease::failed : BadRelease::found_no_key;
        if (!tenure()->was_lost()) log_loss();
    }

    /// The heartbeat of this guard may have come too late to tell the others.
    void note_missing_at_release(Client& client) const noexcept {
        Heartbeat* heartbeat = client.loss_timer().heartbeat();
        if (heartbeat == nullptr || tenure()->was_lost()) return;
        const TimePoint now = client.clock.now();
        for (protocol::NodeIndex node = 0; node < client.nodes->nodes(); ++node)
            heartbeat->note_missing(node, key(), now, client.nodes->new_server_at(), now);
    }

    std::optional<protocol::Request> next_refresh(TimePoint now, NodeSet busy, std::uint64_t id) final {
        Client& client = this->client();
        const NodeSet backlogged = client.releaser().backlogged_nodes();
        return tenure()->next_request(now, busy, id, client.state.time_of_day(), backlogged);
    }

    std::optional<TimePoint> next_refresh_at(TimePoint now, NodeSet busy) noexcept final {
        const std::optional<TimePoint> next = tenure()->next_refresh_at(now, busy);
        if (!next) client().loss_timer().poll_now(*this);
        return next;
    }

    // This order, with the bases, gives the smallest object. There is one for each held lock.
    mutable SmallMutex mutex_;
    const TimePoint acquired_at_;
    [[no_unique_address]] mutable protocol::Tenure tenure_;

  protected:
    /// See `protocol::Tenure::held_until`. It may be read without the mutex.
    mutable std::atomic<TimePoint> held_until_{tenure_.held_until()};

  private:
    // Last, so that a derived class can use the padding behind them.
    std::atomic<BadRelease> bad_release_{BadRelease::none};
    std::atomic<LossLine> loss_line_{LossLine::at_once};
    std::atomic<bool> has_loss_line_{false};
};

}  // namespace kunci::detail::tasks
