#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/engine/protocol/node/exchange.hpp>
#include <kunci/engine/protocol/node/key_record.hpp>
#include <kunci/engine/protocol/node/late_replies.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::detail::protocol {

/// How an outcome has changed what a held lease knows of its key on a node.
enum class KeyChange : std::uint8_t {
    none,
    gone,
    granted,  ///< The acquire has made the key, and the lease learns that only now.
    claimed,  ///< A claim after the grant may have made it.
};

/// One node of a lease: its current request, its last reply, and what is known about the key there.
struct LeaseNode {
    /// The node's progress in the current operation: a try, a refresh or a release.
    enum class Progress {
        open,      ///< A request is due or in flight.
        repeated,  ///< The request is repeated at once, after an unknown outcome.
        answered,  ///< The try or release is done with this node.
    };

    /// Whether the node's release may touch the queue of waiters.
    enum class HandOver : std::uint8_t {
        possible,
        refused,    ///< The user or the server does not allow it.
        suspended,  ///< Not for now: a cluster is moving the slot, or the server refuses all commands.
    };

    Exchange exchange;
    KeyRecord key;
    Progress progress = Progress::open;
    std::optional<TimePoint> due;  ///< When to send the next request.
    /// Set while the request that is due or in flight is an extra one: a heartbeat, or an early claim. It is then the
    /// time of the next regular refresh, or `TimePoint::max()` if none is planned.
    std::optional<TimePoint> regular_due;
    bool had_it_last = false;  ///< The node certainly held our token when the release began.
    HandOver hand_over = HandOver::possible;
    /// By its last reply; `TimePoint::min()` if that had no grace. See `Outcome::restart_grace`.
    TimePoint grace_ends_at = TimePoint::min();
    // Only a Redlock needs the rest.
    LateReplies late_replies;
    bool has_refused = false;  ///< It has refused an acquire with this token. See `hand_over_of`.
    // For these, see `RefreshPlan`:
    bool was_not_awaited = false;  ///< The grant has come without its reply, and no outcome has come since.
    bool owes_heartbeat = false;   ///< A heartbeat was due while the request in flight had no outcome.
    TimePoint claims_from;         ///< Since when it gets early claims, if it lacks the key.
    // For these, see `QuorumVote`:
    bool in_trouble = false;             ///< The last refresh on this node failed.
    bool has_key_too_late = false;       ///< It has come when the lock may have been lost already.
    std::uint64_t server = 0;            ///< `Outcome::origin()` of its last vote; 0 if unknown.
    std::optional<TimePoint> missed_at;  ///< The key was found missing, and the cause is not known yet.
    /// At the latest. `min()`: the acquire has made the key, or a quorum has confirmed the lock since it came.
    TimePoint has_key_since = TimePoint::min();

    /// Forgets the last round. A refusal of the queue stays, or each round would ask for it again.
    void reset() {
        const bool is_refused = hand_over == HandOver::refused;
        *this = LeaseNode{};
        if (is_refused) hand_over = HandOver::refused;
    }

    [[nodiscard]] bool is_due(TimePoint now) const { return due && *due <= now && !exchange.in_flight(); }
    /// By its last definite reply.
    [[nodiscard]] bool has_key() const { return key.is(KeyRecord::KeyState::ours); }
    [[nodiscard]] bool answered() const { return progress == Progress::answered; }
    /// The node's vote in the current operation, once it has `answered()`.
    [[nodiscard]] bool voted_yes() const { return answered() && exchange.said(Verdict::Answer::yes); }
    [[nodiscard]] bool voted_no() const { return answered() && exchange.said(Verdict::Answer::no); }

    [[nodiscard]] bool is_young() const { return grace_ends_at != TimePoint::min(); }
    void note_restart_grace(Duration rest, TimePoint now) {
        grace_ends_at = rest > Duration::zero() ? saturating_add(now, rest) : TimePoint::min();
    }

    /// Makes a new request due at `at`.
    void reopen(TimePoint at) {
        progress = Progress::open;
        due = at;
    }

    /// Moves the next request forward to `now` if the last one was sent before `since`. Returns whether it
    /// did.
    bool ask_now_if_older(TimePoint since, TimePoint now) {
        const bool is_older = due && *due > now && exchange.sent_at() < since;
        if (is_older) due = now;
        return is_older;
    }

    /// Call once for each outcome of a held lease. `had_key`: `has_key()` before it.
    [[nodiscard]] KeyChange take_key_change(bool had_key) {
        const bool is_about_acquire = std::exchange(was_not_awaited, false);
        if (had_key == has_key()) return KeyChange::none;
        if (had_key) return KeyChange::gone;
        return is_about_acquire ? KeyChange::granted : KeyChange::claimed;
    }

    /// Makes an extra request due at `at`, and keeps the time of the regular one.
    void ask_extra(TimePoint at) {
        if (!regular_due) regular_due = due.value_or(TimePoint::max());
        due = at;
    }

    /// Like `ask_now_if_older`, but with an extra request. A key that is missing must wait for its quorum.
    bool ask_extra_if_older(TimePoint since, TimePoint now) {
        if (exchange.sent_at() >= since) return false;
        owes_heartbeat = exchange.in_flight();
        if (exchange.in_flight() || (due && *due <= now) || missed_at) return false;
        ask_extra(now);
        return true;
    }

    /// What is known about the key if the request in flight never gets an outcome.
    [[nodiscard]] KeyRecord key_without_answer() const {
        KeyRecord known = key;
        if (exchange.in_flight()) known.note_unanswered(exchange.verb());
        return known;
    }
    /// Treats the request in flight as unanswered from now on.
    void forget_request() {
        key = key_without_answer();
        exchange.forget();
    }

    /// Whether `key` and `due` are all the state that must be kept.
    [[nodiscard]] bool is_compact() const {
        return !exchange.in_flight() && exchange.said(Verdict::Answer::yes) && !regular_due;
    }

    /// Whether a release found no key of ours here, or was not needed.
    [[nodiscard]] bool lacked_the_key() const {
        KUNCI_ASSERT(answered());
        return !key.touched() || exchange.said(Verdict::Answer::no);
    }

    [[nodiscard]] bool may_be_released() const {
        return key.is(KeyRecord::KeyState::released) || key_without_answer().release_pending();
    }

    /// Whether nothing is left to release on this node.
    [[nodiscard]] bool is_clean() const {
        return answered() && exchange.is_definite() && !key.may_exist() && !key.may_revive();
    }

    /// Raises the time until which the key is certainly ours. The server starts the TTL after we sent the
    /// request, so counting from before we sent it is safe.
    void extend(Duration validity) {
        KUNCI_ASSERT(exchange.said(Verdict::Answer::yes) && exchange.verb() != Verb::release);
        key.make_certain_until(saturating_add(exchange.sent_at(), validity));
    }

    /// Records that a command with an unknown outcome may still be executed. If a retry of such a command
    /// cannot reach the server, its error becomes `maybe_executed`: the earlier attempt is still in doubt.
    void note_doubt() {
        const bool doubt = progress == Progress::repeated ||
                           (exchange.is_acquire() && key.acquire_pending()) ||
                           (exchange.verb() == Verb::release && key.release_pending());
        if (exchange.said(Verdict::Answer::unknown)) {
            key.note_unanswered(exchange.verb());
        } else if (doubt && exchange.said(Verdict::Answer::failed) &&
                   group_of(exchange.verdict().code) == Errc::unreachable) {
            exchange.overrule(Errc::maybe_executed);
        }
    }

    /// Call with each outcome, after `note_doubt`.
    void review_acquires() {
        has_refused |=
            late_replies.has_refusal() || (exchange.is_acquire() && exchange.said(Verdict::Answer::no));
        late_replies.note_outcome(exchange, key);
    }

    /// Makes the request due again, if that is worth it. An unknown outcome before the deadline means a broken
    /// connection. Most often the server had closed it while it was idle. Every verb is safe to repeat. One
    /// retry is enough to distinguish that case from a failing server.
    [[nodiscard]] bool repeats(TimePoint now) {
        const bool is_worth_it = exchange.said(Verdict::Answer::unknown) && !exchange.verdict().permanent &&
                                 exchange.verdict().code != Errc::cancelled &&
                                 progress != Progress::repeated && now < exchange.deadline();
        if (!is_worth_it) return false;
        progress = Progress::repeated;
        due = now;
        return true;
    }
};

/// The nodes of a lease, at least one. The common case, a single node, needs no allocation.
class LeaseNodes {
  public:
    explicit LeaseNodes(std::size_t size) : many_(size > 1 ? size : 0) {}

    [[nodiscard]] std::size_t size() const noexcept { return many_.empty() ? 1 : many_.size(); }
    [[nodiscard]] auto* begin(this auto& self) noexcept {
        return self.many_.empty() ? &self.one_ : self.many_.data();
    }
    [[nodiscard]] auto* end(this auto& self) noexcept { return self.begin() + self.size(); }
    [[nodiscard]] auto& operator[](this auto& self, std::size_t index) noexcept {
        return self.begin()[index];
    }
    [[nodiscard]] const LeaseNode& front() const noexcept { return *begin(); }

  private:
    LeaseNode one_;
    std::vector<LeaseNode> many_;
};

}  // namespace kunci::detail::protocol
