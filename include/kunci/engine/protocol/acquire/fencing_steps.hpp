#pragma once

#include <kunci/engine/protocol/node/exchange.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <utility>

namespace kunci::detail::protocol {

/// Takes a lock with a fencing token while its slot in a cluster is half moved. The lock key and the counter may
/// be on different nodes then, so each command has only one of them:
/// 1. claim the lock;
/// 2. advance the counter;
/// 3. claim the lock again, and see that it has been ours all the time.
///
/// The number counts only if it was drawn while the key held our token. A later tenure gets the key after our
/// step 3, so it draws after our step 2, and the counter only rises. A number that is drawn too late is wasted,
/// which does no harm.
///
/// Step 3 must also end within the lease of step 1. Otherwise the key may have expired, and a late claim of ours
/// may have made it again after another tenure.
///
/// An acquire that has begun with steps stays with them. `scripts::fenced_claim` would find the key ours, and
/// take the last tenure's number for ours.
class FencingSteps {
  public:
    [[nodiscard]] bool are_needed() const { return are_needed_; }
    [[nodiscard]] Verb next() const { return step_ == Step::number ? Verb::number : Verb::claim; }

    /// Call when a try begins.
    void begin() { step_ = Step::claim; }

    /// Call with each outcome of a try. Returns true if the next request follows at once. Otherwise the verdict
    /// of `exchange` is that of a fenced claim.
    [[nodiscard]] bool go_on(Exchange& exchange, Duration validity, TimePoint now) {
        if (!are_needed_) return are_needed_ = exchange.verdict().is_slot_moving();
        const Step done = std::exchange(step_, Step::claim);
        if (!exchange.said(Verdict::Answer::yes)) return false;
        if (done == Step::number) {
            number_ = exchange.verdict().number;
            step_ = Step::confirm;
            return true;
        }
        if (done == Step::claim || !exchange.verdict().was_ours) {
            ours_until_ = saturating_add(exchange.sent_at(), validity);
            step_ = Step::number;
            return true;
        }
        exchange.overrule(now < ours_until_
                              ? Verdict{.answer = Verdict::Answer::yes, .number = number_, .in_reply = true}
                              : granted_too_late());
        return false;
    }

  private:
    enum class Step : std::uint8_t { claim, number, confirm };

    bool are_needed_ = false;
    Step step_ = Step::claim;
    std::uint64_t number_ = 0;
    TimePoint ours_until_;
};

}  // namespace kunci::detail::protocol
