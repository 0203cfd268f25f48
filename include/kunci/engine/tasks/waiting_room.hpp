#pragma once

#include <kunci/clock.hpp>
#include <kunci/detail/per_process.hpp>
#include <kunci/engine/protocol/acquisition.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/queue/back_offs.hpp>
#include <kunci/engine/protocol/queue/recent_queues.hpp>
#include <kunci/engine/protocol/queue/repeated_tries.hpp>
#include <kunci/engine/protocol/waiting_line.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::tasks {

/// Holds the waiters of this process for the locks of one client, in one line for each lock key and limit. It
/// only synchronises and wakes them. `protocol::WaitingLine` decides which waiter polls the lock, and
/// when. A forked child has its own lines. Thread-safe.
class WaitingRoom {
    /// A lock key and a limit.
    using Name = std::pair<std::string_view, std::int64_t>;
    struct ByName {
        using is_transparent = void;  // NOLINT(readability-identifier-naming): as std::map wants it
        bool operator()(const Name& a, const Name& b) const { return a < b; }
    };

    struct Lines {
        void leave_to_parent() noexcept {}

        std::mutex mutex;
        // Guarded by mutex. No line is empty.
        std::map<std::pair<std::string, std::int64_t>, protocol::WaitingLine, ByName> of_name;
    };

  public:
    /// Marks the time that a caller spends in an acquire, from before its first try.
    class Visit {
      public:
        explicit Visit(WaitingRoom& room) : room_{room} {
            ++room_.present_;
            releases_before_ = room_.releases_;
        }
        Visit(const Visit&) = delete;
        Visit& operator=(const Visit&) = delete;
        ~Visit() { --room_.present_; }

        [[nodiscard]] WaitingRoom& room() const { return room_; }
        /// Whether this client may have released a lock since the visit began.
        [[nodiscard]] bool has_seen_a_release() const { return room_.releases_ != releases_before_; }

      private:
        WaitingRoom& room_;
        std::uint64_t releases_before_ = 0;
    };

    /// A waiter's place in a line. A new seat is not taken: the waiter is in no line yet. The destructor
    /// leaves the line, however the wait ends. For use by that waiter only.
    class Seat final : private protocol::WaitingLine::Place {
      public:
        /// `waiter` is signalled when it has something to do. All arguments must outlive the seat.
        Seat(const Visit& visit, std::string_view key, const protocol::Acquisition& acquisition,
             Waker& waiter)
            : Place{acquisition.retry_policy().retry_interval, acquisition.terms()},
              visit_{visit},
              room_{visit.room()},
              name_{key, acquisition.terms().limit},
              waiter_{waiter} {}
        Seat(const Seat&) = delete;
        Seat& operator=(const Seat&) = delete;
        ~Seat() override {
            if (taken()) leave();
        }

        /// Whether the waiter is in a line. False in a child that was forked during the wait, because the
        /// lines belong to the parent.
        [[nodiscard]] bool taken() const { return lines_ != nullptr && lines_ == room_.lines_.find(); }

        /// Joins the line if others already wait for this lock. Otherwise the waiter must try first.
        void take_behind_others(protocol::Acquisition& acquisition) {
            if (!room_.has_lines()) return;
            Lines& lines = room_.lines_.get();
            const std::lock_guard lock{lines.mutex};
            const auto line = lines.of_name.find(name_);
            if (line == lines.of_name.end() || !line->second.has_live_waiters()) return;
            join(lines, line->second, acquisition.queue_entry().ticket());
            line->second.welcome(acquisition, acquisition.retry_policy().started);
        }

        /// Shares the result of this waiter's own poll with the line. Joins the line first if necessary.
        void share(const protocol::PollResult& poll) {
            Lines& lines = room_.lines_.get();
            const std::lock_guard lock{lines.mutex};
            if (lines_ != &lines) {
                const auto [line, is_first] =
                    lines.of_name.try_emplace({std::string{name_.first}, name_.second});
                join(lines, line->second, poll.ticket);
                room_.size_ = lines.of_name.size();
                // A release right after the poll found no waiter to wake. It may have been a release of
                // another lock, which costs one needless poll.
                if (is_first && visit_.has_seen_a_release()) line_->call(poll.at);
            }
            line_->note(*this, poll);
        }

        /// Passes the other waiters' results to `acquisition` and schedules its next action. Returns whether
        /// that action is due now. REQUIRES: the waiter has no poll in flight.
        [[nodiscard]] bool brief(protocol::Acquisition& acquisition) {
            if (lines_ == nullptr) return true;  // not in a line: the waiter polls for itself
            const TimePoint now = room_.clock_.now();
            if (!taken()) {
                lines_ = nullptr;
                acquisition.schedule_poll(now);  // forked: the waiters that it relied on do not exist here
                return true;
            }
            const std::lock_guard lock{lines_->mutex};
            line_->brief(*this, acquisition, now);
            return now >= acquisition.wake_at();
        }

      private:
        void wake() noexcept override { waiter_.signal(); }

        void join(Lines& lines, protocol::WaitingLine& line, std::int64_t ticket) noexcept {
            line.join(*this, ticket == protocol::first_ticket);
            line_ = &line;
            lines_ = &lines;
        }

        void leave() noexcept {
            const std::lock_guard lock{lines_->mutex};
            const TimePoint now = room_.clock_.now();
            line_->leave(*this, now);
            if (!line_->empty()) return;
            if (line_->ticket() != 0) room_.recent_.note(name_.first, line_->ticket(), now);
            lines_->of_name.erase(lines_->of_name.find(name_));
            room_.size_ = lines_->of_name.size();
        }

        const Visit& visit_;
        WaitingRoom& room_;
        const Name name_;
        Waker& waiter_;
        Lines* lines_ = nullptr;  // null: not taken
        protocol::WaitingLine* line_ = nullptr;
    };

    explicit WaitingRoom(const Clock& clock) : clock_{clock} {}

    /// Whether anybody waits in a line, for whatever lock.
    [[nodiscard]] bool has_lines() const { return size_ != 0; }

    /// Returns nothing unless an acquire with this policy starts in the queue. See `protocol::RecentQueues`.
    [[nodiscard]] std::optional<protocol::RecentQueue> take_recent_queue(
        std::string_view key, const protocol::RetryPolicy& policy) {
        if (policy.once()) return std::nullopt;
        std::optional<protocol::RecentQueue> queue = recent_.take(key, policy.started);
        if (queue) queue->pause = back_offs_.take_pause(policy.started);
        return queue;
    }

    [[nodiscard]] protocol::RepeatedTries& repeated_tries() { return repeated_tries_; }

    /// Makes the next wait for this lock start at the front of its line and of its queue.
    void give_first_place(std::string_view key) { recent_.note(key, protocol::first_ticket, clock_.now()); }

    /// Call when an acquire has ended, unless by its shortcut. `thread`: the caller's, or 0 on an event loop.
    void note_end(const protocol::Acquisition& acquisition, std::uint64_t thread) {
        if (!acquisition.once() && acquisition.result() == protocol::LeaseTry::granted)
            back_offs_.note_grant(thread, clock_.now());
        if (acquisition.once() && acquisition.result() == protocol::LeaseTry::refused)
            back_offs_.note_refusal(thread, acquisition.retry_policy().started, clock_.now());
    }

    /// Wakes the oldest waiter of each line for this lock, which may have just been released. Costs one atomic load
    /// if no thread is acquiring any lock of this client. `handed_over`: see `WaitingLine::call`.
    void call(std::string_view key, bool handed_over = false) {
        if (present_ == 0) return;
        ++releases_;
        if (!has_lines()) return;
        Lines* lines = lines_.find();
        if (lines == nullptr) return;  // a forked child in which no thread has waited yet
        const std::lock_guard lock{lines->mutex};
        auto line = lines->of_name.lower_bound(Name{key, 0});
        for (; line != lines->of_name.end() && line->first.first == key; ++line)
            line->second.call(clock_.now(), handed_over);
    }

    /// Calls the oldest waiter, if the release that `lease` has ended may have freed the lock.
    void call_after_release(const protocol::Lease& lease) {
        if (lease.may_have_handed_over()) {
            const TimePoint now = clock_.now();
            recent_.note(lease.key().view(), 0, now);
            back_offs_.note_hand_over(now);
        }
        if (lease.release_state() != protocol::LeaseRelease::not_ours)
            call(lease.key().view(), lease.has_handed_over());
    }

  private:
    const Clock& clock_;
    // In a forked child these may still count the parent's waiters. That costs at most a needless poll.
    std::atomic<std::size_t> present_{0};     // visits
    std::atomic<std::size_t> size_{0};        // lines; written with their mutex held
    std::atomic<std::uint64_t> releases_{0};  // counted only during a visit
    PerProcess<Lines> lines_;
    protocol::RecentQueues recent_;
    protocol::RepeatedTries repeated_tries_;
    protocol::BackOffs back_offs_;
};

}  // namespace kunci::detail::tasks
