#pragma once

#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/verdict.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace kunci::protocol {

/// What a tenure knows of its lock key on one node, and which of its commands may yet change that.
class KeyRecord {
  public:
    KeyRecord() = default;

    enum class KeyState : std::uint8_t {
        untouched,  ///< No command of this tenure can have reached the node.
        unknown,    ///< One may have; the node has not said whose the key is.
        ours,       ///< So it said last.
        not_ours,   ///< So it said last.
        released,   ///< Certainly by this tenure.
    };

    [[nodiscard]] KeyState standing() const { return standing_; }
    [[nodiscard]] bool is(KeyState standing) const { return standing_ == standing; }
    [[nodiscard]] bool touched() const { return !is(KeyState::untouched); }

    /// The node certainly holds our token until then.
    [[nodiscard]] TimePoint certain_until() const { return certain_until_; }
    /// An earlier instant that reaches further stays true.
    void make_certain_until(TimePoint until) { certain_until_ = (std::max)(certain_until_, until); }
    void give_up_certainty() { certain_until_ = (TimePoint::min)(); }

    /// A command goes out.
    void note_sent() {
        if (!touched()) standing_ = KeyState::unknown;
    }

    /// Nobody will bring the answer to a command of this verb.
    void note_unanswered(Verb verb) {
        if (verb == Verb::refresh) {
            refresh_pending_ = true;
        } else if (verb == Verb::release) {
            release_pending_ = true;
        } else if (verb != Verb::probe) {
            ++acquires_pending_;
        }
    }

    void note_acquire(const Verdict& verdict) {
        if (verdict.answer == Verdict::Answer::yes) {
            if (verdict.was_ours) settle_one_acquire();
            standing_ = KeyState::ours;
        } else if (verdict.answer == Verdict::Answer::no) {
            standing_ = KeyState::not_ours;
            give_up_certainty();
        }
    }

    void note_refresh(const Verdict& verdict) {
        if (verdict.answer == Verdict::Answer::yes) {
            standing_ = KeyState::ours;
        } else if (verdict.answer == Verdict::Answer::no) {
            standing_ = KeyState::not_ours;
            refresh_pending_ = false;  // there is nothing any more that it could prolong
            give_up_certainty();
        }
    }

    /// The release found the key, and ended it.
    void note_released() {
        settle_one_acquire();
        standing_ = KeyState::released;
        refresh_pending_ = false;  // there is nothing any more that it could prolong
    }

    /// The release found no key of ours. Returns whether an earlier release without an answer may be why; that is
    /// settled thereby.
    bool note_absent() {
        if (!is(KeyState::released)) standing_ = KeyState::not_ours;
        refresh_pending_ = false;
        return std::exchange(release_pending_, false);
    }

    /// It was found absent, and this says more about it.
    void explain_absence(KeyState why) { standing_ = why; }

    /// Notes what who will know no more than that has to know of it.
    void leave_traces(kunci::detail::Traces& traces, std::size_t node) const {
        if (!is(KeyState::ours)) traces.absent.add(node);
        if (may_revive()) traces.in_doubt.add(node);
        if (acquires_pending_ > (is(KeyState::ours) ? 0 : 1)) traces.asked_again.add(node);
    }
    /// What is known of a token that was acquired elsewhere. `release`: one of it has had no answer.
    KeyRecord(const kunci::detail::Traces& traces, std::size_t node, bool release)
        : release_pending_{release} {
        const bool in_doubt = traces.in_doubt.has(node);
        if (!traces.absent.has(node)) {
            standing_ = KeyState::ours;
            refresh_pending_ = in_doubt;
        } else if (in_doubt) {
            standing_ = KeyState::unknown;
            acquires_pending_ = 1;
        }
        if (traces.asked_again.has(node)) acquires_pending_ = uncounted;
        if (traces.certain.has(node)) certain_until_ = traces.certain_until;
    }

    /// Whether an acquire, or a release, without an answer may have been executed, or may yet be.
    [[nodiscard]] bool acquire_pending() const { return acquires_pending_ > 0; }
    [[nodiscard]] bool release_pending() const { return release_pending_; }

    /// Whether a command without an answer may yet make the key, or let it live longer.
    [[nodiscard]] bool may_revive() const { return acquire_pending() || refresh_pending_; }
    /// Whether the key may be there with our token, or may yet come.
    [[nodiscard]] bool may_exist() const { return is(KeyState::ours) || acquire_pending(); }

  private:
    // The key is ours, or was until now. If nobody knew of it, an acquire without an answer has made it; and each is
    // executed once.
    void settle_one_acquire() {
        if (!is(KeyState::ours) && acquires_pending_ > 0) --acquires_pending_;
    }

    static constexpr int uncounted = 1000;  // so many that they are never settled one by one

    TimePoint certain_until_ = (TimePoint::min)();
    int acquires_pending_ = 0;
    KeyState standing_ = KeyState::untouched;
    bool refresh_pending_ = false;
    bool release_pending_ = false;
};

}  // namespace kunci::protocol
