#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/engine/protocol/acquire/queue/queue_commands.hpp>
#include <kunci/engine/protocol/node/key_record.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <optional>

namespace kunci::detail::protocol {

/// The release for `node`. Before `taken_until` it leaves the key taken until then, instead of deleting it.
[[nodiscard]] inline Command release_command(const LockCommands& commands, const LeaseNode& node,
                                             const LeaseTerms& terms, TimePoint taken_until, TimePoint now) {
    const scripts::Form form = node.exchange.form();
    if (now < taken_until)
        return commands.release(
            form, std::chrono::ceil<std::chrono::milliseconds>(saturating_until(now, taken_until)));
    return hands_over(node, terms) ? commands.hand_over(form, terms.was_queued)
                                   : commands.release(form, std::nullopt);
}

/// The rules for a holder's release: what a reply means. It asks each node once; see `OwedRelease` for the rest.
class ReleasePlan {
  public:
    /// `valid_until`: the lease's value at `now`, if it is known.
    void begin(TimePoint now, std::optional<TimePoint> valid_until) {
        begun_ = now;
        valid_before_ = valid_until;
    }

    /// The deadline for the last reply.
    void set_end(TimePoint deadline) { deadline_ = deadline; }
    [[nodiscard]] TimePoint ends_at() const { return deadline_; }

    /// Keeps the lock taken until `until`, even if it is released earlier.
    void keep_taken_until(TimePoint until) { taken_until_ = until; }
    [[nodiscard]] TimePoint taken_until() const { return taken_until_; }

    /// Ends the lease on this node. Makes a release due if any command may have reached the node.
    static void start(LeaseNode& node, TimePoint now) {
        node.key.give_up_certainty();
        node.reopen(now);
        if (node.key.touched() || node.exchange.in_flight()) return;
        node.due.reset();
        node.progress = LeaseNode::Progress::answered;
    }

    void note_answer(LeaseNode& node) const {
        if (node.exchange.said(Verdict::Answer::yes)) node.key.note_released();
        if (node.exchange.said(Verdict::Answer::no) && node.key.note_absent()) explain_absence(node);
    }

  private:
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
};

}  // namespace kunci::detail::protocol
