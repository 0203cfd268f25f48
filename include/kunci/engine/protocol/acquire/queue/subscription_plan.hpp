#pragma once

#include <kunci/detail/jitter.hpp>
#include <kunci/engine/protocol/acquire/queue/queue_news.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/quorum/queue_node.hpp>
#include <kunci/engine/protocol/quorum/servers.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::protocol {

/// Decides when a client subscribes, when it leaves the `QueueNode`, and whether its waiters listen. It uses no
/// clock, thread or socket. Not thread-safe.
///
/// The waiters count on messages from the first subscription that works, until something fails. Then they poll
/// like a client that cannot subscribe. A subscription that the server has closed is no failure yet: the
/// waiters keep their positions while it is made again.
class SubscriptionPlan {
  public:
    enum class Step {
        subscribe,  ///< Subscribe on `node()`, and call `note_subscribed`.
        check,      ///< Publish on the client's own channel, and call `note_checked`.
        listen,     ///< Wait for a message until `wake_at()`. Call `note_message` or `note_closed`.
        close,      ///< Drop the subscription.
        pause,      ///< Sleep until `wake_at()`.
        end,        ///< No thread has waited for a while. `next` need not be called until one does.
    };

    SubscriptionPlan(const Addresses& addresses, std::uint64_t seed)
        : queue_node_{addresses}, jitter_{seed} {}

    // ---- for the waiters -------------------------------------------------------------------------------

    /// Call before `add_waiter`, with the key of its lock.
    void note_key(std::string_view key) { last_key_ = key; }
    [[nodiscard]] bool has_waiters() const { return waiters_ != 0; }
    void add_waiter() { ++waiters_; }
    void remove_waiter(TimePoint now) {
        --waiters_;
        waited_at_ = now;
    }

    /// See `QueueNews`.
    [[nodiscard]] std::optional<NodeIndex> queue_node() const {
        return is_usable_ ? std::optional{node()} : std::nullopt;
    }
    [[nodiscard]] std::uint64_t session() const { return session_; }

    /// See `PollTimeouts`.
    void note_answer(TimePoint at) { timeouts_.note_answer(at); }

    /// Returns true if the subscription must be dropped now.
    [[nodiscard]] bool note(const QueueTrouble& trouble, TimePoint now) {
        if (trouble.session != session_ || !is_usable_) return false;
        if (trouble.silent_node && queue_node_.has_choice() &&
            !timeouts_.note_timeout(trouble.were_others_prompt, now))
            return false;
        if (!trouble.unheard_since) {
            fail(now);
            return true;
        }
        // The message may still be on its way. If it does not come, the link is dead without a sign.
        if (state_ == State::listening && std::max(opened_at_, heard_at_) <= *trouble.unheard_since)
            hear_by_ = std::min(hear_by_, saturating_add(now, times::longest_message_delay));
        return false;
    }

    /// `at`: when the commands last went over a new connection. Behind a proxy or a name, a failover leaves the
    /// subscription on the old master, where the new one does not count it. Only a single server is expected to
    /// be replaced that way. Returns true if the subscription must be dropped now.
    bool note_new_server(TimePoint at) {
        const bool is_stale = !queue_node_.has_choice() && state_ == State::listening && at > opened_at_;
        if (is_stale) stop_using();
        return is_stale;
    }

    // ---- for the thread that subscribes ----------------------------------------------------------------

    [[nodiscard]] Step next(TimePoint now) {
        const bool is_idle = waiters_ == 0 && now >= saturating_add(waited_at_, times::subscription_linger);
        if (state_ == State::listening && now >= hear_by_) replace(now);
        if (state_ == State::listening && node() != queue_node_.first() &&
            now - opened_at_ >= times::stay_on_later_node) {
            start_over();
            timeouts_ = PollTimeouts::after_return(now);
        }
        if (state_ == State::closing || (is_idle && state_ != State::closed)) {
            state_ = State::closed;
            return Step::close;
        }
        if (is_idle) {
            start_over();
            return Step::end;
        }
        if (state_ != State::closed) return state_ == State::listening ? Step::listen : Step::check;
        if (now < retry_at_) return Step::pause;
        state_ = State::opening;
        return Step::subscribe;
    }

    /// Returns true once after the queue has become usable or unusable, or the subscription is new. All lines
    /// must hear of that.
    [[nodiscard]] bool take_change() {
        const std::uint64_t session = is_usable_ ? session_ : 0;
        return std::exchange(announced_, session) != session;
    }

    [[nodiscard]] NodeIndex node() const { return queue_node_.current(); }
    /// The lock of the newest waiter, for the check.
    [[nodiscard]] std::string_view last_key() const { return last_key_; }
    [[nodiscard]] TimePoint wake_at(TimePoint now) const {
        return std::min(saturating_add(now, times::longest_subscriber_sleep),
                        state_ == State::closed ? retry_at_ : hear_by_);
    }

    void note_subscribed(bool succeeded, TimePoint now) {
        // A node that is in use has passed the check before.
        if (!succeeded || is_usable_) note_checked(succeeded, now);
    }

    /// The check shows that the user may publish, and that both connections lead to one server.
    void note_checked(bool succeeded, TimePoint now) {
        if (state_ != State::opening) return;  // a waiter has reported a failure meanwhile
        if (!succeeded) return fail(now);
        state_ = State::listening;
        is_usable_ = true;
        opened_at_ = now;
        hear_by_ = TimePoint::max();
        ++session_;
    }

    void note_message(TimePoint now) {
        heard_at_ = now;
        hear_by_ = TimePoint::max();
    }

    /// Call when the subscription has ended by itself.
    void note_closed(TimePoint now) {
        if (state_ != State::listening) return;
        back_off(now, times::longest_pause_after_close);
        state_ = State::closing;
    }

  private:
    enum class State { closed, opening, listening, closing };

    void fail(TimePoint now) {
        queue_node_.leave(node());
        if (node() == queue_node_.first()) {  // all have failed
            back_off(now, times::longest_pause_after_failure);
            queue_node_.return_to_first();
        }
        timeouts_ = {};
        stop_using();
    }

    /// The node is not to blame for a dead link, so the next subscription goes to the same one.
    void replace(TimePoint now) {
        back_off(now, times::longest_pause_after_failure);
        stop_using();
    }

    void start_over() {
        queue_node_.return_to_first();
        timeouts_ = {};
        stop_using();
    }

    void stop_using() {
        is_usable_ = false;
        if (state_ != State::closed) state_ = State::closing;
    }

    /// The first retry comes at once.
    void back_off(TimePoint now, Duration longest) {
        if (state_ == State::listening && now - opened_at_ >= times::sound_subscription)
            pause_ = Duration::zero();
        pause_ = std::min(pause_, longest);
        retry_at_ = saturating_add(now, pause_ - jitter_.up_to(pause_ / 2));
        pause_ = std::max(2 * pause_, times::shortest_subscribe_pause);
    }

    QueueNode queue_node_;
    Jitter jitter_;
    State state_ = State::closed;
    bool is_usable_ = false;
    std::uint64_t session_ = 0;
    std::uint64_t announced_ = 0;  // see take_change()
    std::size_t waiters_ = 0;
    std::string last_key_;
    TimePoint waited_at_ = TimePoint::min();
    TimePoint opened_at_;
    TimePoint heard_at_ = TimePoint::min();
    TimePoint hear_by_ = TimePoint::max();
    PollTimeouts timeouts_;  // of `node()`
    TimePoint retry_at_ = TimePoint::min();
    Duration pause_{0};
};

}  // namespace kunci::detail::protocol
