#pragma once

#include <kunci/engine/protocol/acquire/wait/caller.hpp>
#include <kunci/engine/protocol/acquire/wait/line_member.hpp>
#include <kunci/engine/protocol/acquire/wait/step.hpp>
#include <kunci/engine/protocol/acquire/wait/try_constraints.hpp>
#include <kunci/engine/protocol/acquire/wait/wait_report.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <optional>
#include <utility>

namespace kunci::detail::protocol {

/// The result of the last step of a `Line`. It counts for all members, and each reads it when it next wakes. Value type.
class LineResult {
  public:
    /// How many steps have had a result.
    [[nodiscard]] std::size_t count() const { return count_; }
    [[nodiscard]] TimePoint at() const { return at_; }
    [[nodiscard]] const WaitReport& report() const { return report_; }
    /// Whether it is a failure that callers with other options need not have.
    [[nodiscard]] bool depends_on_options() const { return constraints_.has_value(); }

    /// Call when `member` has ended a step.
    void take(LineMember& member, const StepResult& step, TimePoint now) {
        if (step.was_cut_off) return pass_to(member);
        const LeaseTerms& terms = member.caller.terms();
        // A grant may have come too late to be used. For the others, the lock is taken either way.
        const bool was_granted = step.found == LeaseTry::granted || step.verdict.code == Errc::lease_lost;
        const Verdict taken{.answer = Verdict::Answer::no, .holder_ttl = terms.key_ttl()};
        if (was_granted ? report_.note(LeaseTry::refused, taken, false)
                        : report_.note(step.found, step.verdict, false)) {
            at_ = now;
            constraints_ =
                step.found == LeaseTry::failed ? TryConstraints::of(step.verdict, terms) : std::nullopt;
        }
        member.results_heard = ++count_;
    }

    /// For a caller that joins. The result is older than its call, so it counts as no attempt.
    void show_to(Caller& caller) const {
        if (count_ != 0 && concerns(caller)) caller.hear(report_, 0);
    }

    void pass_to(LineMember& member) const {
        const std::size_t unheard = count_ - std::exchange(member.results_heard, count_);
        if (unheard != 0 && concerns(member.caller)) member.caller.hear(report_, unheard);
    }

  private:
    [[nodiscard]] bool concerns(const Caller& caller) const {
        return !constraints_ || constraints_->concerns(caller.terms());
    }

    WaitReport report_;
    std::optional<TryConstraints> constraints_;
    TimePoint at_ = TimePoint::min();
    std::size_t count_ = 0;
};

}  // namespace kunci::detail::protocol
