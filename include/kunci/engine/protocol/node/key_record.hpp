#pragma once

#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/token_state/key_on_nodes.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace kunci::detail::protocol {

/// What a tenure knows about its lock key on one node, and which of its unanswered commands may still change
/// that key.
class KeyRecord {
  public:
    KeyRecord() = default;

    enum class KeyState : std::uint8_t {
        untouched,  ///< No command of this tenure can have reached the node.
        unknown,    ///< A command may have reached it. No reply has shown the key's owner.
        ours,       ///< The last definite reply said that the key holds our token.
        not_ours,   ///< The last definite reply said that it does not.
        released,   ///< This tenure has certainly released the key.
    };

    /// The record after a first acquire that has succeeded.
    [[nodiscard]] static KeyRecord granted_until(TimePoint until) {
        KeyRecord record;
        record.state_ = KeyState::ours;
        record.certain_until_ = until;
        return record;
    }

    [[nodiscard]] bool is(KeyState state) const { return state_ == state; }
    [[nodiscard]] bool touched() const { return !is(KeyState::untouched); }

    /// The node certainly holds our token until then.
    [[nodiscard]] TimePoint certain_until() const { return certain_until_; }
    /// Never lowers `certain_until()`: a bound from an earlier request stays true.
    void make_certain_until(TimePoint until) { certain_until_ = std::max(certain_until_, until); }
    void give_up_certainty() { certain_until_ = TimePoint::min(); }

    /// Records that a command is being sent.
    void note_sent() {
        if (!touched()) state_ = KeyState::unknown;
    }

    /// Records that a command with this verb will never get a reply.
    void note_unanswered(Verb verb) {
        if (verb == Verb::refresh) {
            refresh_pending_ = true;
        } else if (verb == Verb::release) {
            release_pending_ = true;
        } else if (is_acquire(verb)) {
            ++acquires_pending_;
        }
    }

    void note_acquire(const Verdict& verdict) {
        if (verdict.answer == Verdict::Answer::yes) {
            if (verdict.was_ours) settle_one_acquire();
            state_ = KeyState::ours;
        } else if (verdict.answer == Verdict::Answer::no) {
            state_ = KeyState::not_ours;
            give_up_certainty();
        }
    }

    /// Records that no unanswered acquire can still be executed, or has left a key that this record does not know.
    void settle_all_acquires() { acquires_pending_ = 0; }

    void note_refresh(const Verdict& verdict) {
        if (verdict.answer == Verdict::Answer::yes) {
            settle_one_acquire();
            state_ = KeyState::ours;
            is_assumed_ = false;
        } else if (verdict.answer == Verdict::Answer::no) {
            state_ = KeyState::not_ours;
            refresh_pending_ = false;  // no key is left that a late refresh could extend
            give_up_certainty();
        }
    }

    /// Records that a release found our key and released it.
    void note_released() {
        settle_one_acquire();
        state_ = KeyState::released;
        refresh_pending_ = false;  // no key is left that a late refresh could extend
    }

    /// Records that a release found no key of ours. Returns true if an earlier, unanswered release may be the
    /// reason. That release is no longer pending afterwards.
    bool note_absent() {
        if (!is(KeyState::released)) state_ = KeyState::not_ours;
        refresh_pending_ = false;
        return std::exchange(release_pending_, false);
    }

    /// Call after `note_absent`, to record what is known about why the key is gone.
    void explain_absence(KeyState why) { state_ = why; }

    /// Adds this node's state to `key_on_nodes`, for code that continues the tenure without this record.
    void add_to(KeyOnNodes& key_on_nodes, std::size_t node) const {
        if (!is(KeyState::ours)) key_on_nodes.absent.add(node);
        if (is(KeyState::ours) && !is_assumed_) key_on_nodes.confirmed.add(node);
        // Where the key is absent, a doubt stands for an acquire. A refresh can make no key.
        if (may_revive() && may_exist()) key_on_nodes.in_doubt.add(node);
        if (acquires_pending_ > (is(KeyState::ours) ? 0 : 1)) key_on_nodes.asked_again.add(node);
    }
    /// Rebuilds the record for a token that was acquired elsewhere.
    KeyRecord(const KeyOnNodes& key_on_nodes, std::size_t node)
        : release_pending_{key_on_nodes.release_in_doubt.has(node)} {
        const bool in_doubt = key_on_nodes.in_doubt.has(node);
        if (!key_on_nodes.absent.has(node)) {
            state_ = KeyState::ours;
            is_assumed_ = !key_on_nodes.confirmed.has(node);
            refresh_pending_ = in_doubt;
        } else if (in_doubt) {
            state_ = KeyState::unknown;
            acquires_pending_ = 1;
        }
        if (key_on_nodes.asked_again.has(node)) acquires_pending_ = uncounted;
        if (key_on_nodes.certain.has(node)) certain_until_ = key_on_nodes.certain_until;
    }

    /// Whether an unanswered acquire, or release, may have been executed or may still be executed.
    [[nodiscard]] bool acquire_pending() const { return acquires_pending_ > 0; }
    [[nodiscard]] bool release_pending() const { return release_pending_; }

    /// Whether an unanswered command may still create or extend the key.
    [[nodiscard]] bool may_revive() const { return acquire_pending() || refresh_pending_; }
    /// Whether the key may exist with our token, now or later.
    [[nodiscard]] bool may_exist() const { return is(KeyState::ours) || acquire_pending(); }
    /// Like `may_exist`, but false for a key that is only assumed, because a token does not say which nodes have it.
    [[nodiscard]] bool is_likely() const { return (is(KeyState::ours) && !is_assumed_) || acquire_pending(); }

    /// Whether no acquire was executed, or can be: it was withheld, was not sent, or was turned away.
    [[nodiscard]] bool was_never_reached() const { return is(KeyState::unknown) && !may_revive(); }

    /// Whether the background must release the key. It must watch for a late command in any case. A key that
    /// may exist is left to the holder if `holder_will_release`.
    [[nodiscard]] bool is_owed_a_release(bool holder_will_release) const {
        return may_revive() || (may_exist() && !holder_will_release);
    }

    friend bool operator==(const KeyRecord&, const KeyRecord&) = default;

  private:
    // Call when a reply shows that the key held our token. If that was not known, an unanswered acquire
    // created the key. A command is executed at most once, so that acquire is no longer pending.
    void settle_one_acquire() {
        if (!is(KeyState::ours) && acquires_pending_ > 0) --acquires_pending_;
    }

    static constexpr int uncounted = 1000;  // too many to be settled one by one

    TimePoint certain_until_ = TimePoint::min();
    int acquires_pending_ = 0;
    KeyState state_ = KeyState::untouched;
    bool is_assumed_ = false;  // the record began as `ours` without a reply that says so
    bool refresh_pending_ = false;
    bool release_pending_ = false;
};

}  // namespace kunci::detail::protocol
