#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/engine/protocol/acquire/wait/cancellations.hpp>
#include <kunci/engine/protocol/acquire/wait/line_member.hpp>
#include <kunci/engine/protocol/acquire/wait/times.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>

namespace kunci::detail::protocol {

/// Chooses the member of a `Line` that takes the next step. Not thread-safe.
///
/// That is the oldest call, among those that are *ready*: they stand in the line, and take no step. There are three
/// exceptions:
/// - A member whose wait is about to end is *passed over*, because a claim that is cut off wastes the line's turn.
/// - So are those that timers are about to cancel. See `Cancellations`.
/// - A member that is *absent* cannot take a step. The younger ones wait for it, but only for a moment.
class CallerOrder {
  public:
    /// `step_time` must outlive this.
    explicit CallerOrder(const wait::StepTime& step_time) : step_time_{step_time} {}

    [[nodiscard]] bool empty() const { return all_.empty(); }
    [[nodiscard]] std::size_t ready() const { return ready_.size(); }
    /// The `LineMember::number` of the last one that has joined.
    [[nodiscard]] std::uint64_t last_number() const { return last_number_; }
    /// No member's wait ends later.
    [[nodiscard]] TimePoint latest_deadline() const { return latest_deadline_; }
    /// That of the most urgent member.
    [[nodiscard]] Duration retry_interval() const {
        KUNCI_ASSERT(!empty());
        return all_.begin()->first.time;
    }

    /// The member that gets the next step, or null.
    [[nodiscard]] LineMember* first() const {
        if (ready_.empty()) return nullptr;
        LineMember* const oldest = ready_.begin()->second;
        const TimePoint earliest = cancellations_.earliest_to_last(oldest->called_at, step_time_.ample());
        const auto likely_to_last = ready_.lower_bound({.time = earliest});
        return likely_to_last != ready_.end() ? likely_to_last->second : oldest;
    }

    /// Until when `member` leaves the next step to an older one that is absent.
    [[nodiscard]] TimePoint awaits_absent_until(const LineMember& member) const {
        TimePoint until = TimePoint::min();
        for (const auto& [key, absent] : absent_) {
            if (key < by_call(member))
                until = std::max(until, saturating_add(absent->absent_since, times::moment));
        }
        return until;
    }

    /// The oldest member that sleeps and has not reported its wait, or null. Null also while a member is absent: a crowd
    /// in a slow observer would keep each other away for so long that they lose their order.
    [[nodiscard]] LineMember* next_to_report() const {
        return unreported_.empty() || !absent_.empty() ? nullptr : unreported_.begin()->second;
    }
    void add_unreported(LineMember& member) { unreported_.emplace(by_call(member), &member); }
    void remove_unreported(const LineMember& member) noexcept { unreported_.erase(by_call(member)); }

    /// The member is not ready yet.
    void add(LineMember& member, bool goes_first) {
        KUNCI_ASSERT(!member.is_in_line());
        member.called_at = goes_first ? LineMember::front : member.caller.retry_policy().started;
        member.number = ++last_number_;
        all_.emplace(by_interval(member), &member);
        latest_deadline_ = std::max(latest_deadline_, member.deadline());
    }

    void remove(const LineMember& member) noexcept {
        ready_.erase(by_call(member));
        absent_.erase(by_call(member));
        passed_over_.erase(by_deadline(member));
        remove_unreported(member);
        all_.erase(by_interval(member));
        KUNCI_ASSERT(check_invariants());
    }

    /// A member that comes back from a step is before those that have called later, as it was.
    void make_ready(LineMember& member) {
        ready_.emplace(by_call(member), &member);
        KUNCI_ASSERT(check_invariants());
    }
    void make_busy(const LineMember& member) noexcept { ready_.erase(by_call(member)); }

    /// Both do nothing to a member that is in a step. One that was passed over is ready when it returns.
    void make_absent(LineMember& member, TimePoint now) noexcept {
        member.absent_since = now;
        take_back(member);
        absent_.insert(ready_.extract(by_call(member)));
    }
    void make_present(const LineMember& member) noexcept { ready_.insert(absent_.extract(by_call(member))); }

    /// Returns false if it is the only one that is ready. That one stays, because a turn may still come in time.
    [[nodiscard]] bool pass_over(LineMember& member) {
        if (ready_.size() == 1) return false;
        passed_over_.emplace(by_deadline(member), &member);
        make_busy(member);
        KUNCI_ASSERT(check_invariants());
        return true;
    }

    /// Call after each step. It may show that the link is faster than it seemed, and that some have enough time.
    void review_passed_over(TimePoint now) {
        while (!passed_over_.empty()) {
            LineMember& latest = *passed_over_.rbegin()->second;
            if (saturating_add(now, step_time_.ample()) >= latest.deadline()) break;
            take_back(latest);
        }
        KUNCI_ASSERT(check_invariants());
    }

    void note_cancelled(const LineMember& member) noexcept {
        cancellations_.note(member.called_at, member.owes_result);
    }
    void note_grant() { cancellations_.note_grant(); }

  private:
    template <typename Time>
    struct SortKey {
        Time time;
        std::uint64_t number = 0;  // decides between equal times

        bool operator<(const SortKey& other) const {
            return time != other.time ? time < other.time : number < other.number;
        }
    };

    [[nodiscard]] static SortKey<TimePoint> by_call(const LineMember& member) {
        return {member.called_at, member.number};
    }
    [[nodiscard]] static SortKey<TimePoint> by_deadline(const LineMember& member) {
        return {member.deadline(), member.number};
    }
    [[nodiscard]] static SortKey<Duration> by_interval(const LineMember& member) {
        return {member.caller.retry_policy().retry_interval, member.number};
    }

    /// Makes a member ready if it was passed over.
    void take_back(const LineMember& member) noexcept {
        auto node = passed_over_.extract(by_deadline(member));
        if (node.empty()) return;
        node.key() = by_call(member);
        ready_.insert(std::move(node));
    }

    [[nodiscard]] bool check_invariants() const {
        KUNCI_ASSERT(ready_.size() + absent_.size() + passed_over_.size() <= all_.size());
        KUNCI_ASSERT(ready_.empty() || !passed_over_.contains(by_deadline(*ready_.begin()->second)));
        return true;
    }

    const wait::StepTime& step_time_;
    std::map<SortKey<Duration>, LineMember*> all_;  // by interval
    // Invariant: these three have only members of `all_`, and none in common.
    std::map<SortKey<TimePoint>, LineMember*> ready_;        // by call
    std::map<SortKey<TimePoint>, LineMember*> absent_;       // by call
    std::map<SortKey<TimePoint>, LineMember*> passed_over_;  // by deadline
    std::map<SortKey<TimePoint>, LineMember*> unreported_;   // by call; only members of `all_`
    Cancellations cancellations_;
    std::uint64_t last_number_ = 0;
    TimePoint latest_deadline_ = TimePoint::min();
};

}  // namespace kunci::detail::protocol
