#pragma once

#include <kunci/detail/jitter.hpp>
#include <kunci/engine/protocol/node/queue_reply.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

namespace kunci::detail::protocol {

/// How often a waiter in the queue polls, and how long the server waits for it. Value type.
///
/// Messages can be lost, holders can die or send none, and the waiters ahead can freeze. So every waiter polls.
/// engine/design/queue.md has the table of the pauses, under "Polls".
struct QueuePace {
    std::int64_t position = 0;     ///< How many waiters were ahead at the last poll.
    bool holder_notifies = false;  ///< The holder's release will send a message.
    std::int64_t polls = 0;        ///< Of the queue, in this wait.
    /// The digest of the reservation that this waiter's own poll has made for another, or 0 for such a gap.
    std::optional<std::int64_t> own_move = std::nullopt;

    void note(const QueueReply& reply) {
        position = std::max<std::int64_t>(reply.ahead, 0);
        holder_notifies = reply.outlook == QueueReply::holder_notifies;
        if (reply.outlook == QueueReply::passed_on) own_move = reply.holder;
        if (own_move != reply.holder) own_move.reset();
    }

    /// The least pause behind a holder whose release sends a message. It is shorter than a reservation, so a lost
    /// message costs no turn, unless the waiter's `ttl` is under a second.
    [[nodiscard]] static Duration quiet_pause(Jitter& jitter) {
        return times::longest_pause_near_front * 9 / 10 - jitter.up_to(times::longest_pause_near_front / 10);
    }

    [[nodiscard]] Duration pause_of_listener(Duration retry_interval) const {
        if (position > near_front)
            return times::longest_pause_near_front * std::min(position, far_back) / near_front;
        const Duration of_first = std::min(retry_interval, times::longest_poll_pause);
        return position == 0 ? of_first : doubled(of_first, position, times::longest_pause_near_front);
    }

    /// The lock stands idle from the reservation to the next poll. Growing pauses keep that short in a fast queue.
    [[nodiscard]] Duration pause_of_poller(Duration retry_interval, Duration ttl) const {
        const Duration of_first =
            doubled(times::first_pause_of_poller, polls, std::min(retry_interval, times::longest_poll_pause));
        return std::min(std::max(of_first, head_start_of_others()), reservation(ttl, {}) / 2);
    }

    /// How much later than the first waiter this one polls when the holder's key expires. It must poll too,
    /// because the waiters ahead may have died with the holder. Once it had to act for them, they get no head start.
    [[nodiscard]] Duration head_start_of_others() const {
        return own_move ? Duration::zero() : std::min(position, 4 * far_back) * times::head_start;
    }

    /// How long an entry counts. `time_for_poll`: two round trips.
    [[nodiscard]] static Duration life(Duration retry_interval, Duration time_for_poll) {
        return polls_to_miss * std::clamp(std::max(retry_interval, time_for_poll),
                                          times::longest_pause_near_front, times::longest_poll_pause);
    }

    /// The most that the waiter can delay the others. On a slow link, that is four round trips: the message and
    /// the claim, a poll in flight, the text of a script, and one to spare.
    [[nodiscard]] static Duration reservation(Duration ttl, Duration time_for_poll) {
        return std::min(
            ttl, std::max(times::usual_reservation, 2 * std::min(time_for_poll, times::longest_poll_pause)));
    }

  private:
    static constexpr std::int64_t near_front = scripts::constant(scripts::turn_functions, "NEAR_RANK");
    static constexpr std::int64_t far_back = scripts::constant(scripts::waiter_functions, "FAR_RANK");
    static constexpr std::int64_t polls_to_miss =
        scripts::constant(scripts::waiter_functions, "POLLS_TO_MISS");

    [[nodiscard]] static Duration doubled(Duration pause, std::int64_t count, Duration longest) {
        for (; count > 0 && pause < longest; --count) pause *= 2;
        return std::min(pause, longest);
    }
};

/// Makes the first waiter poll faster while clients outside the queue take the lock again and again. Value type.
///
/// Such a client may ask again right after its release. The lock is then free for one round trip, and only a poll
/// in that instant wins it back for the queue.
///
/// A holder that rewrites its value looks the same, and there is no such instant. So fast polls that fail are
/// followed by a rest, which grows to 64 times their duration.
class Barging {
  public:
    /// Call after each poll. `holder`: a digest of its token; 0 unless the waiter is first and expects no message.
    void note(std::int64_t holder, TimePoint now) {
        const std::int64_t before = std::exchange(holder_, holder);
        if (holder == 0 || now - changed_at_ > times::longest_barging_tenure) changes_ = 0;
        if (holder == 0 || before == 0 || holder == before || now < rests_until_) return;
        if (++changes_ == 1) began_at_ = now;
        changed_at_ = now;
        if (changes_ < fewest_changes || now - began_at_ < times::shortest_fast_polling) return;
        changes_ = 0;
        rests_until_ = saturating_add(now, (now - began_at_) * rest_factor_);
        rest_factor_ = std::min(8 * rest_factor_, 64);
    }

    /// From the second new holder on, each one cuts the pause to a sixteenth.
    [[nodiscard]] Duration shortened(Duration pause) const {
        if (changes_ < 2) return pause;
        return std::clamp(pause / (1 << 4 * std::min(changes_ - 1, 4)),
                          std::min(pause, times::shortest_fast_pause), pause);
    }

  private:
    // The fast polls go on for at least this number of new holders.
    static constexpr int fewest_changes = 8;

    std::int64_t holder_ = 0;
    int changes_ = 0;
    int rest_factor_ = 1;
    TimePoint began_at_;
    TimePoint changed_at_;
    TimePoint rests_until_ = TimePoint::min();
};

}  // namespace kunci::detail::protocol
