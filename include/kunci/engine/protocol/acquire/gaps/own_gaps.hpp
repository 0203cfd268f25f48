#pragma once

#include <kunci/engine/protocol/acquire/lock_notes.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <optional>
#include <string_view>

namespace kunci::detail::protocol {

/// The gaps that a `Line` leaves by itself, while its members pass the lock on without the server's queue. Value type.
///
/// With short tenures, a line that has no rival seldom stands in the queue. The server leaves no gap then, since it
/// forgets its plan whenever the queue runs empty. A client that only tries would have to meet the instant between a
/// release and the next claim.
class OwnGaps {
  public:
    /// `due_at`: of an earlier line. See `GapClocks`.
    explicit OwnGaps(std::optional<TimePoint> due_at = std::nullopt) : due_at_{due_at} {}

    /// When the next gap is due. Empty before the first release.
    [[nodiscard]] std::optional<TimePoint> due_at() const { return due_at_; }
    /// `TimePoint::min()` unless a gap has begun, and no step has followed its end.
    [[nodiscard]] TimePoint ends_at() const { return ends_at_; }
    /// Whether a step has crossed the release that was to begin a gap. The next poll must then let the release go first.
    [[nodiscard]] bool was_missed() const { return was_missed_; }

    /// Call when a release of this client has gone to the queue.
    void note_hand_over(TimePoint now) {
        start_clock(now);
        was_missed_ = false;
    }

    /// Call when a release of this client has found nobody in the queue. A step that is in flight takes the lock.
    void note_release(bool is_step_in_flight, TimePoint now) {
        start_clock(now);
        if (now < *due_at_) return;
        was_missed_ = is_step_in_flight;
        if (was_missed_) return;
        ends_at_ = saturating_add(now, times::gap);
        due_at_ = saturating_add(now, times::gap_period);
    }

    void note_step(TimePoint now) {
        if (now >= ends_at_) ends_at_ = TimePoint::min();
    }

  private:
    /// The first gap comes a period after the first release, so that brief contention never pays for one.
    void start_clock(TimePoint now) {
        if (!due_at_) due_at_ = saturating_add(now, times::gap_period);
    }

    std::optional<TimePoint> due_at_;
    TimePoint ends_at_ = TimePoint::min();
    bool was_missed_ = false;
};

/// Carries the clock of `OwnGaps` from a line whose last caller has got the lock to the line that forms behind it.
/// Two threads that take turns have a new line for each turn, and would otherwise never leave a gap. Thread-safe.
///
/// A clock that is displaced by that of another lock delays a gap. One whose holder never releases costs a later line a
/// needless gap.
class GapClocks {
  public:
    void keep(std::string_view key, const OwnGaps& gaps, TimePoint now) noexcept {
        if (!gaps.due_at()) return;
        auto& note = notes_.oldest_for(key);
        note.due_at = *gaps.due_at();
        note.kept_at = now;
        notes_.keep(note, key, TimePoint::max());
    }

    /// Returns the gaps for a new line: with the clock that was kept, once.
    [[nodiscard]] OwnGaps take(std::string_view key) noexcept {
        auto* note = notes_.find(key, TimePoint::min());  // a clock never expires
        if (note == nullptr || notes_.drop(*note) == TimePoint::min()) return OwnGaps{};
        return OwnGaps{note->due_at.load()};
    }

    /// Call after a release that was sent at `sent_at`. A newer clock is that of the next holder, whose receipt has come
    /// before the release's reply.
    void forget(std::string_view key, TimePoint sent_at = TimePoint::max()) noexcept {
        auto* note = notes_.find(key, TimePoint::min());
        if (note != nullptr && note->kept_at.load() <= sent_at) notes_.drop(*note);
    }

  private:
    struct Fields {
        std::atomic<TimePoint> due_at{TimePoint{}};
        std::atomic<TimePoint> kept_at{TimePoint{}};
    };

    LockNotes<Fields, 1> notes_;  // each release searches them
};

}  // namespace kunci::detail::protocol
