#pragma once

#include <kunci/engine/protocol/key_record.hpp>
#include <kunci/engine/protocol/lease_node.hpp>
#include <kunci/engine/protocol/verdict.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <optional>

namespace kunci::protocol {

/// How a lease is given back: what an answer to a release means, and when to ask again.
class ReleasePlan {
  public:
    /// `valid_until`: of the lease at this instant, if that is known.
    void begin(TimePoint now, std::optional<TimePoint> valid_until) {
        begun_ = now;
        valid_before_ = valid_until;
    }

    /// `persistent`: go on until `deadline`, though a node cannot be reached, or as long as an acquire may yet be executed; and
    /// ask for the last time no sooner, so that nothing stays that was executed until then.
    void set_end(TimePoint deadline, bool persistent) {
        deadline_ = deadline;
        persistent_ = persistent;
    }
    [[nodiscard]] bool is_persistent() const { return persistent_; }

    /// When the last answer must have come.
    [[nodiscard]] TimePoint ends_at(Duration operation_timeout) const {
        return persistent_ ? saturating_add(deadline_, operation_timeout) : deadline_;
    }

    /// The lock stays taken until then, whenever it is released.
    void keep_taken_until(TimePoint until) { taken_until_ = until; }
    [[nodiscard]] TimePoint taken_until() const { return taken_until_; }

    /// For how long a release that is sent now leaves the key taken, in whole milliseconds.
    [[nodiscard]] std::optional<Duration> keep_for(TimePoint now) const {
        if (now >= taken_until_) return std::nullopt;
        return std::chrono::ceil<std::chrono::milliseconds>(saturating_until(now, taken_until_));
    }

    /// The lease ends here, and the release is due where anything was ever asked.
    static void start(LeaseNode& node, TimePoint now) {
        node.key.give_up_certainty();
        node.pace.restart();
        node.reopen(now);
        if (!node.key.touched()) give_up(node);
    }

    /// Asks no more; what is under way still gets its outcome.
    static void give_up(LeaseNode& node) {
        if (node.exchange.under_way()) return;
        node.due.reset();
        node.progress = LeaseNode::Progress::answered;
    }

    void note_answer(LeaseNode& node) const {
        if (node.exchange.said(Verdict::Answer::yes)) node.key.note_released();
        if (node.exchange.said(Verdict::Answer::no) && node.key.note_absent()) explain_absence(node);
    }

    /// After an answer, of whatever verb.
    void plan_next(LeaseNode& node, TimePoint now, Duration operation_timeout) const {
        if (node.exchange.verb() != Verb::release) {  // it was under way when the release came
            if (now < deadline_) node.reopen(now);
        } else if (persistent_ && wants_another(node)) {
            const Duration pause = node.pace.next(node.exchange.is_definite(), now, operation_timeout);
            const TimePoint end = (std::min)(deadline_, node.pace.ends_at());
            if (node.exchange.sent_at() >= end) return;
            node.reopen((std::min)(saturating_add(now, pause), (std::max)(now, end)));
        }
    }

  private:
    // There was no answer, or an acquire may yet be executed behind it. On another connection, a release can overtake
    // a SET whose bytes are still on the way (3 of 20 trials with a stopped server).
    [[nodiscard]] static bool wants_another(const LeaseNode& node) {
        return !node.exchange.is_definite() || node.key.acquire_pending();
    }

    // The key is gone, and an earlier release of ours had no answer. By containment the key was certainly ours while
    // the lease was valid, so if it still was when this release was sent, the earlier one took it away. If the lease
    // was over when the first one was asked for, it does not matter. In between, nobody can know.
    void explain_absence(LeaseNode& node) const {
        if (valid_before_ && !node.had_it_last) return;  // there is nothing to be explained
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
    TimePoint taken_until_ = (TimePoint::min)();
    TimePoint deadline_;
    bool persistent_ = false;
};

}  // namespace kunci::protocol
