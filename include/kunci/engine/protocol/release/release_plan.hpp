#pragma once

#include <kunci/engine/protocol/node/key_record.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <optional>

namespace kunci::detail::protocol {

/// The rules for releasing a lease: what a reply to a release means, and when to retry.
class ReleasePlan {
  public:
    /// `valid_until`: the lease's value at `now`, if it is known.
    void begin(TimePoint now, std::optional<TimePoint> valid_until) {
        begun_ = now;
        valid_before_ = valid_until;
    }

    /// `persistent`: retry until `deadline` while a node is unreachable or an acquire may still be executed.
    /// The last attempt is sent no earlier than `deadline`, so it removes any key that was created until
    /// then. The exception is an earlier `ReleaseBackoff::ends_at()`.
    void set_end(TimePoint deadline, bool persistent) {
        deadline_ = deadline;
        persistent_ = persistent;
    }
    [[nodiscard]] bool is_persistent() const { return persistent_; }

    /// Call if nothing will follow this release. It then leaves no slow node to the background.
    void make_last() { is_last_ = true; }
    [[nodiscard]] bool awaits_every_node() const { return persistent_ || is_last_; }

    /// The deadline for the last reply.
    [[nodiscard]] TimePoint ends_at(Duration operation_timeout) const {
        return persistent_ ? saturating_add(deadline_, operation_timeout) : deadline_;
    }

    /// Keeps the lock taken until `until`, even if it is released earlier.
    void keep_taken_until(TimePoint until) { taken_until_ = until; }
    [[nodiscard]] TimePoint taken_until() const { return taken_until_; }

    /// How long a release that is sent now leaves the key taken, rounded up to whole milliseconds. Empty if
    /// the release deletes the key.
    [[nodiscard]] std::optional<Duration> keep_for(TimePoint now) const {
        if (now >= taken_until_) return std::nullopt;
        return std::chrono::ceil<std::chrono::milliseconds>(saturating_until(now, taken_until_));
    }

    /// Ends the lease on this node. Makes a release due if any command may have reached the node.
    static void start(LeaseNode& node, TimePoint now) {
        node.key.give_up_certainty();
        node.pace.restart();
        node.reopen(now);
        if (!node.key.touched()) give_up(node);
    }

    /// Ends the pause of a release that the node has not answered, and starts its backoff anew.
    static void retry_now(LeaseNode& node, TimePoint now) {
        if (node.pace.is_following_up()) return;
        node.pace.restart();
        if (node.due) node.due = std::min(*node.due, now);
    }

    /// Stops sending to the node. Does nothing while a request is in flight: that one still gets its outcome.
    static void give_up(LeaseNode& node) {
        if (node.exchange.in_flight()) return;
        node.due.reset();
        node.progress = LeaseNode::Progress::answered;
    }

    void note_answer(LeaseNode& node) const {
        if (node.exchange.said(Verdict::Answer::yes)) node.key.note_released();
        if (node.exchange.said(Verdict::Answer::no) && node.key.note_absent()) explain_absence(node);
    }

    /// Schedules the node's next release, if it needs one. Call after an outcome of any verb.
    void plan_next(LeaseNode& node, TimePoint now, Duration operation_timeout) const {
        if (node.exchange.verb() != Verb::release) {  // it was in flight when the release began
            if (now < deadline_) node.reopen(now);
        } else if (persistent_ && wants_another(node)) {
            const Duration pause = node.pace.next(node.exchange.is_definite(), now, operation_timeout);
            const TimePoint end = std::min(deadline_, node.pace.ends_at());
            if (node.exchange.sent_at() >= end) return;
            node.reopen(std::min(saturating_add(now, pause), std::max(now, end)));
        }
    }

  private:
    // True if the release got no definite reply, or if an acquire may still be executed after it. A release
    // on another connection can overtake a SET that is still in transit.
    [[nodiscard]] static bool wants_another(const LeaseNode& node) {
        return !node.exchange.is_definite() || node.key.acquire_pending();
    }

    // Decides why the key is gone, after an earlier release of ours got no reply.
    // - The lease was still valid when this release was sent: the earlier release removed the key. By lease
    //   containment, the key had not expired by then.
    // - The lease had expired before the first release began: the cause does not matter.
    // - Otherwise the cause is unknown.
    void explain_absence(LeaseNode& node) const {
        if (valid_before_ && !node.had_it_last) return;  // the key was not certain here anyway
        if (valid_before_ && node.exchange.sent_at() < *valid_before_) {
            node.key.explain_absence(KeyRecord::KeyState::released);
        } else if (!valid_before_ || begun_ < *valid_before_) {
            node.key.explain_absence(KeyRecord::KeyState::unknown);
            node.exchange.overrule({.answer = Verdict::Answer::unknown,
                                    .permanent = true,
                                    .detail =
                                        "it is free, by an attempt whose answer was lost or because it had "
                                        "expired"});
        }
    }

    TimePoint begun_;
    std::optional<TimePoint> valid_before_;
    TimePoint taken_until_ = TimePoint::min();
    TimePoint deadline_;
    bool persistent_ = false;
    bool is_last_ = false;
};

}  // namespace kunci::detail::protocol
