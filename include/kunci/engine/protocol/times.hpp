#pragma once

#include <kunci/engine/scripts/fencing_scripts.hpp>
#include <kunci/engine/scripts/group_functions.hpp>
#include <kunci/engine/scripts/queue_functions.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <string_view>

// The fixed times of the protocol. Each topic ends with assertions on how they depend on each other.

namespace kunci::detail::protocol::times {

using namespace std::chrono_literals;

// ---- the scripts: each time has its value and its reason in Lua ------------------------------------------

[[nodiscard]] consteval Duration in_lua(std::string_view lua, std::string_view name) {
    return std::chrono::milliseconds{scripts::constant(lua, name)};
}

inline constexpr Duration default_fencing_retention = in_lua(scripts::counter_functions, "RETENTION_MS");
inline constexpr Duration longest_pause_near_front = in_lua(scripts::waiter_functions, "PAUSE_MS");
inline constexpr Duration least_gain_of_renewal = in_lua(scripts::waiter_functions, "END_OF_WAIT_MS");
inline constexpr Duration keys_outlive_entry = in_lua(scripts::waiter_functions, "KEYS_OUTLIVE_MS");
inline constexpr Duration shortest_reservation = in_lua(scripts::turn_functions, "SHORTEST_RESERVATION_MS");
inline constexpr Duration time_to_subscribe_again = in_lua(scripts::entry_functions, "GRACE_MS");
inline constexpr Duration time_to_queue_again = in_lua(scripts::waiter_functions, "RETURN_MS");
inline constexpr Duration claim_ahead = in_lua(scripts::claim_ahead_constant, "AHEAD_MS");
inline constexpr Duration gap = in_lua(scripts::gap_constants, "GAP_MS");
inline constexpr Duration gap_period = in_lua(scripts::gap_functions, "GAP_PERIOD_MS");
inline constexpr Duration shortest_gap_period = in_lua(scripts::gap_functions, "SHORTEST_PERIOD_MS");
inline constexpr Duration spread_of_first_gap = in_lua(scripts::gap_functions, "FIRST_SPREAD_MS");
inline constexpr Duration spread_after_unused_gap = in_lua(scripts::gap_functions, "UNUSED_SPREAD_MS");
inline constexpr Duration spread_after_used_gap = in_lua(scripts::gap_functions, "USED_SPREAD_MS");
inline constexpr Duration longest_gap_plan = in_lua(scripts::open_queue_function, "LONGEST_PLAN_MS");
inline constexpr Duration life_of_gap_plan = in_lua(scripts::gap_constants, "PLAN_LIFE_MS");
inline constexpr Duration pause_in_gap = in_lua(scripts::waiter_functions, "LOOK_MS");
inline constexpr Duration pause_in_gap_of_group = in_lua(scripts::waiter_functions, "SHARED_LOOK_MS");
inline constexpr Duration readers_empty_in = in_lua(scripts::closing_functions, "READERS_EMPTY_MS");
inline constexpr Duration semaphore_empties_in = in_lua(scripts::closing_functions, "PLACES_EMPTY_MS");
inline constexpr Duration rare_gap = in_lua(scripts::closing_functions, "RARE_GAP_MS");
inline constexpr Duration between_rare_gaps = in_lua(scripts::closing_functions, "QUIET_MS");
inline constexpr Duration chance_of_rare_gap = in_lua(scripts::closing_functions, "RARE_CHANCE_MS");
inline constexpr Duration gaps_after_intent = in_lua(scripts::closing_functions, "AFTER_INTENT_MS");
inline constexpr Duration gaps_after_use = in_lua(scripts::closing_functions, "AFTER_USE_MS");

// Promise 7: a writer that tries every 50 ms meets each gap, and one comes within 2 s.
static_assert(gap > 50ms && gap_period + readers_empty_in + gap <= 2s);
// The first waiter sees whether a gap is used.
static_assert(pause_in_gap < gap && pause_in_gap_of_group < gap);
// The next gap is planned for the future, and the plan lasts until then.
static_assert(spread_of_first_gap < gap_period && spread_after_unused_gap < gap_period);
static_assert(spread_after_used_gap < shortest_gap_period && gap_period < life_of_gap_plan);
// No plan looks as if the clock was set back.
static_assert(gap_period <= longest_gap_plan && rare_gap <= longest_gap_plan);
static_assert(time_to_queue_again <= longest_gap_plan);
// A writer that has shown itself is remembered until the next gap.
static_assert(gap_period < gaps_after_intent / 2 && gap_period < gaps_after_use / 2);

// ---- a lease -----------------------------------------------------------------------------------------------

/// What is subtracted from the TTL besides drift. 1 ms is for the server's clock, which counts whole
/// milliseconds. 1 ms is for servers that expire a key at its last millisecond instead of after it.
inline constexpr Duration granularity = 2ms;
/// For a reply that the user has not asked for, because `operation_timeout` may be long or unlimited.
inline constexpr Duration longest_background_timeout = 5s;
inline constexpr Duration shortest_destructor_timeout = 1s;  ///< A short `ttl` makes no release faster.
/// How long a release is retried if the TTL is unknown. A token rebuilt from its strings does not say how
/// long its key may live on an unreachable server.
inline constexpr Duration most_of_unknown_ttl = 24h;

// ---- refreshes and the heartbeat ---------------------------------------------------------------------------

inline constexpr Duration shortest_refresh_retry = 1ms;  ///< So that a tiny `ttl` causes no busy loop.
/// How long a guard lets its server go unchecked. It is the same for any `ttl`, because a rival does not know the `ttl`
/// of the holder that a restart has forgotten.
inline constexpr Duration heartbeat_interval = 1s;
/// A heartbeat may be this late. Otherwise each guard that is almost old enough for one could cost a review.
inline constexpr Duration shortest_review_pause = 50ms;
inline constexpr Duration replies_of_sweep = 500ms;  ///< A sweep is over this long after its last request.
/// A Redlock that is released sooner than this pays for no early claim.
inline constexpr Duration first_claim_pause = 50ms;
inline constexpr Duration shortest_claim_pause = 10ms;  ///< After a refusal: a rival's try soon goes.

// A holder learns of a restart before a rival takes the new server's grant.
static_assert(heartbeat_interval + shortest_review_pause < restart_grace);
static_assert(replies_of_sweep < heartbeat_interval);       // the next heartbeat can start a sweep
static_assert(shortest_claim_pause <= heartbeat_interval);  // the bounds of a claim's pause

// ---- a wait ------------------------------------------------------------------------------------------------

/// The first try gets at least this long. Otherwise a wait shorter than a round trip would learn nothing.
inline constexpr Duration shortest_first_try = 100ms;
/// A result counts as new for this long. It also is the longest pause of a line that must poll soon.
inline constexpr Duration moment = 50ms;
inline constexpr Duration step_margin = 1ms;  ///< What a poll and a claim take besides their round trips.
/// The longest pause after a failure, which does not show when the lock becomes free.
inline constexpr Duration longest_rest = 1s;
/// For so long, another client is expected to queue again after its turn at a semaphore.
inline constexpr Duration rivals_return_in = 1s;
/// From one writer intent to the next. Most tries of a fast loop stay a SET, which costs the server less.
inline constexpr Duration intent_pause = 200ms;
inline constexpr Duration recent_refusal = 5s;  ///< A try within this time of a refusal is a repeated one.

// A refusal is remembered until its intent is due, and a group wants gaps from one intent to the next.
static_assert(2 * intent_pause < recent_refusal && intent_pause < gaps_after_intent / 2);

// ---- the subscription --------------------------------------------------------------------------------------

inline constexpr Duration subscription_linger = 5s;  ///< It stays open after the last wait, for the next.
inline constexpr Duration longest_subscriber_sleep = 1s;  ///< Nothing wakes it when the last waiter goes.
inline constexpr Duration longest_message_delay = 1s;     ///< After that, the link counts as dead.
/// The bounds of the backoff. A server that has closed a subscription may soon take one. One that refuses it may not.
inline constexpr Duration shortest_subscribe_pause = 100ms;
inline constexpr Duration longest_pause_after_close = 2s;
inline constexpr Duration longest_pause_after_failure = 10s;
inline constexpr Duration sound_subscription = 4s;  ///< One that has lasted this long resets the backoff.

// The waiters keep their positions on a new master.
static_assert(longest_pause_after_close <= time_to_subscribe_again);

// ---- a waiter in the queue ---------------------------------------------------------------------------------

/// A reservation lasts this long, unless the link is slow or the `ttl` is short. So a waiter polls within its turn.
inline constexpr Duration usual_reservation = longest_pause_near_front;
/// Bounds how long the entry of a dead waiter stays on the server.
inline constexpr Duration longest_poll_pause = 1min;
/// Of each waiter before the next, when the holder's key expires.
inline constexpr Duration head_start = 5ms;
/// How long a waiter tries to leave the queue. The server drops most waiters by then.
inline constexpr Duration longest_leaving = 3s;
/// For so long after a client has left a queue, its next wait starts there.
inline constexpr Duration recent_queue = 5s;
/// For so long after its ACL has refused a claim ahead, a client sends none. Each refusal goes into the server's log.
inline constexpr Duration claims_denied = 1h;
/// A waiter without a subscription polls soon at first, because the lock stands idle in its turn until then.
inline constexpr Duration first_pause_of_poller = 2ms;
/// It asks for a position again after these times. A listener may soon join the queue, but a failure tends to stay.
inline constexpr Duration rest_of_refused_poller = 500ms;
inline constexpr Duration rest_of_failed_poller = 10s;
/// Polling fast through a longer tenure of a barging client would cost the server too much.
inline constexpr Duration longest_barging_tenure = 5s;
inline constexpr Duration shortest_fast_pause = 50us;  ///< A barging client frees the lock for a round trip.
inline constexpr Duration shortest_fast_polling = 3s;  ///< To meet that instant takes a few tenures.

static_assert(shortest_reservation <= usual_reservation && longest_pause_near_front <= longest_poll_pause);
static_assert(longest_leaving >=
              scripts::constant(scripts::waiter_functions, "POLLS_TO_MISS") * longest_pause_near_front);
static_assert(recent_queue <= subscription_linger);  // such a wait need not subscribe first

// ---- the queue of a Redlock --------------------------------------------------------------------------------

/// The node of the queue may hang while a quorum works.
inline constexpr Duration quorum_poll_timeout = 250ms;
/// A client leaves that node if its polls time out for this long on end,
inline constexpr Duration longest_poll_silence = 1s;
/// or if it answers between stalls that go on for this long,
inline constexpr Duration longest_recurring_stalls = 4s;
/// without a break of this length. A client meets only those stalls in which it happens to poll.
inline constexpr Duration break_between_stalls = 10s;
/// After this time on a later node, the first one gets another chance. If it hangs, that delays the client again.
inline constexpr Duration stay_on_later_node = 10s;
/// The first waiter tries all nodes only after these times. A new holder may still be claiming the other nodes, and a
/// group may be emptying for a gap.
inline constexpr Duration holder_claims_in = 10ms;
inline constexpr Duration group_empties_in = 1s;
/// The keys of one holder expire at slightly different times. A winner should get the queue's node, too.
inline constexpr Duration expiry_worth_awaiting = 40ms;
/// The bounds of the pause between those tries, which grows while they show that the holder's key is no orphan.
inline constexpr Duration shortest_orphan_pause = 100ms;
inline constexpr Duration longest_orphan_pause = 30s;
/// The upper bound if the tries leave no keys.
inline constexpr Duration orphan_pause_for_each_node = 700ms;
inline constexpr Duration first_pause_in_turn = 1ms;  ///< The last holder's release is about to arrive.
/// Pauses grow while turns fail, so that the holder can claim the node of the queue.
inline constexpr Duration longest_pause_after_turn = 30s;

static_assert(quorum_poll_timeout < longest_poll_silence);  // a client stays through one stall
static_assert(readers_empty_in + gap < group_empties_in);
static_assert(moment <= quorum_poll_timeout && shortest_orphan_pause <= orphan_pause_for_each_node);
// A standby stays under three requests a second, on any number of nodes. See `QueuePace::quiet_pause`.
static_assert(1.0s / (longest_pause_near_front * 8 / 10) + 1.0s / orphan_pause_for_each_node < 3);

// ---- the votes of a Redlock --------------------------------------------------------------------------------

/// Even with a short `ttl`, the nodes need time to reply.
inline constexpr Duration shortest_quorum_try = 50ms;
/// A try that a restart grace has put off comes again so soon if a node has refused it. That node may soon grant the
/// lock, and the quorum then needs no young server.
inline constexpr Duration shortest_pause_in_grace = 10ms;
/// How long a reply to `INFO server` is recent enough to justify refusing locks.
inline constexpr Duration fresh_identity = 250ms;
/// The nodes store a fencing token, so a wrong client clock must not push it far ahead of their time.
inline constexpr Duration fencing_tolerance_of_quorum = 500ms;
/// The least that `Stragglers` get if their replies are useful. Healthy nodes reply almost together.
inline constexpr Duration wait_for_stragglers = 100us;
/// A client waits this long only once, so the time can allow for busy machines. Detecting a wrong
/// configuration must not depend on luck.
inline constexpr Duration wait_for_identities = 50ms;
inline constexpr Duration wait_for_reasons = 50ms;  ///< Only an operation that has met failures pays this.
/// Enough for the zones of one region. If a node hangs, a turn that comes meanwhile is this much late.
inline constexpr Duration wait_for_refusals = 10ms;
inline constexpr Duration wait_for_veto = 250ms;  ///< The node that is awaited may be far away.
/// The wait for votes doubles between these. A node that is further away cannot decide a vote.
inline constexpr Duration least_wait_for_votes = 1ms;
inline constexpr Duration longest_wait_for_votes = 128ms;
/// A rival keeps its keys while it waits for votes, and until its release arrives.
inline constexpr Duration longest_round_of_rival = 150ms;

static_assert(longest_round_of_rival > longest_wait_for_votes);

// ---- releases in the background ----------------------------------------------------------------------------

/// The bounds of the pause between two attempts of one release. What comes late is most often not very late.
inline constexpr Duration shortest_release_pause = 50ms;
inline constexpr Duration longest_release_pause = 1s;
/// A command that has not reached the server after this time never will. A proxy's kernel gives up on a silent link
/// after a minute, and a server soon executes what it has received. It counts from a reply, which shows that the server
/// is working. Promise 4 states it.
inline constexpr Duration latest_arrival = 90s;
inline constexpr Duration longest_pause_of_silent_node = 100ms;  ///< Between two releases to it.
inline constexpr Duration shortest_stall =
    500ms;  ///< A far node looks silent between its replies, but not so long.
/// A try soon checks whether a withheld acquire may go, because another node may hang by now.
inline constexpr Duration pause_of_withheld_acquire = 10ms;
/// The least time of a client's last round. It gets no more after a reply if no lease can lock other clients out.
inline constexpr Duration shortest_last_round = 50ms;
inline constexpr Duration longest_last_wait =
    5s;  ///< Of an event loop for its releases, however many there are.

static_assert(shortest_release_pause <= longest_release_pause && longest_release_pause < latest_arrival);
static_assert(longest_pause_of_silent_node < shortest_stall);  // a node that is back shows it within a stall
static_assert(pause_of_withheld_acquire < shortest_quorum_try);
static_assert(longest_background_timeout <= longest_last_wait);  // a hung server gets its whole timeout

// ---- queries -----------------------------------------------------------------------------------------------

/// How long the other nodes get once a quorum has told the holders. One of them may have the queue.
inline constexpr Duration wait_for_holders = 250ms;
/// A fenced write is never retried, so it follows a PING if its connection has been idle for longer.
inline constexpr Duration idle_before_ping = 1s;
inline constexpr Duration sentinel_election = 3s;  ///< The sentinels take up to so long to elect and promote.

// ---- the background, and its reports -----------------------------------------------------------------------

/// The pause of a background job after an exception. Memory has run out then, perhaps only briefly.
inline constexpr Duration pause_after_exception = 10ms;
/// A flapping server is reported as missed at most once in this period.
inline constexpr Duration between_missed_reports = 10s;
/// Slight failures of a server count only if they go on for this long. See `NodeHealth`.
inline constexpr Duration slight_failures_last = 1s;
/// A long wait reports its error again after this time, to show that it lasts. Another error is news sooner.
inline constexpr Duration between_same_troubles = 10s;
inline constexpr Duration between_other_troubles = 1s;
inline constexpr Duration pause_in_log_burst = 10s;  ///< A burst of losses must not flood the standard error.
inline constexpr Duration outage_before_log_line = 5s;  ///< A short outage is not worth a line.

}  // namespace kunci::detail::protocol::times
