#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/loop/pump.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/owed_releases.hpp>
#include <kunci/engine/protocol/release_queue.hpp>
#include <kunci/engine/tasks/waiting_room.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::loop {

/// The task that sends the releases that are still owed. It runs a `protocol::ReleaseQueue`.
class BackgroundReleaser final : public Runner {
  public:
    /// `timeout`: for one command. The oldest waiter in `room` is called when its lock may be free.
    BackgroundReleaser(RunQueue& tasks, Commands& commands, const Clock& clock, tasks::WaitingRoom& room,
                       std::size_t nodes, Duration timeout)
        : Runner{tasks},
          clock_{clock},
          room_{room},
          owed_{timeout},
          queue_{nodes, timeout},
          pump_{commands, *this} {}

    /// Takes over what `lease` still owes, if anything. The lease is unusable afterwards.
    void give_back(protocol::Lease& lease, protocol::HolderIs holder) noexcept {
        try {
            if (lease.owes_a_release(holder) && owed_.add(std::move(lease), holder, clock_.now())) signal();
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
        }
    }

    [[nodiscard]] bool has_unfinished() const { return is_busy_ || owed_.size() != 0; }

    /// See `protocol::ReleaseQueue::is_urgent`.
    [[nodiscard]] bool is_urgent() const { return owed_.has_new() || (is_busy_ && queue_.is_urgent()); }

    /// See `protocol::OwedReleases::blocking`.
    [[nodiscard]] std::vector<protocol::Lease> unfinished(std::string_view key) const {
        return has_unfinished() ? owed_.blocking(key) : std::vector<protocol::Lease>{};
    }

    /// See `protocol::ReleaseQueue::note_failover`.
    void retry_now() {
        queue_.note_failover(clock_.now());
        signal();
    }

    // See `protocol::ReleaseQueue`.
    void hurry() {
        queue_.hurry();
        if (has_unfinished()) retry_now();
    }
    [[nodiscard]] TimePoint freed_at() const { return queue_.freed_at(); }

    /// Gives the unfinished releases their last round. See `protocol::ReleaseQueue::stop`.
    void finish(Deadline latest) {
        if (!has_unfinished() || std::exchange(is_finishing_, true)) return;
        queue_.stop(clock_.now(), latest);
        signal();
    }
    [[nodiscard]] bool is_finishing() const { return is_finishing_; }

    /// Leaves the keys of all unfinished releases to expire.
    void give_up() noexcept {
        pump_.forget();
        static_cast<void>(owed_.take_new());
        become_idle();
    }

  private:
    friend Pump;

    TimePoint step() override {
        while (queue_.begin_batch(owed_.take_new(), clock_.now())) {
            is_busy_ = true;
            if (pump_.drive(*this)) return queue_.wake_at(clock_.now());
            if (const auto until = queue_.rest(clock_.now())) return *until;
        }
        become_idle();
        return (TimePoint::max)();
    }

    /// After a last round, the keys are left to expire.
    void become_idle() noexcept {
        is_busy_ = is_finishing_ = false;
        owed_.finish_all();
        queue_.start_anew();
    }

    // ---- the queue as Pump needs it --------------------------------------------------------------------

    [[nodiscard]] std::optional<protocol::Request> next_request(TimePoint now) {
        auto request = queue_.next_request(now);
        for (const protocol::Lease& lease : queue_.take_finished()) owed_.finish(lease);
        return request;
    }
    void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        if (const LockKey* key = queue_.on_outcome(node, id, outcome, now)) room_.call(key->view());
    }
    [[nodiscard]] bool awaits_outcomes() const { return queue_.awaits_outcomes(clock_.now()); }
    void forget_requests() { queue_.forget_requests(); }

    const Clock& clock_;
    tasks::WaitingRoom& room_;
    protocol::OwedReleases owed_;
    protocol::ReleaseQueue queue_;
    Pump pump_;
    bool is_busy_ = false;  // the queue has leases
    bool is_finishing_ = false;
};

}  // namespace kunci::detail::loop
