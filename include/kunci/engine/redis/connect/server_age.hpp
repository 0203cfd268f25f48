#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/error_phrases.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/connection/server_info.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/whole_number.hpp>
#include <kunci/engine/redis/connect/command_kind.hpp>
#include <kunci/engine/scripts/settings_script.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::redis {

/// Returns a lower bound of the server's uptime from its INFO reply, or nothing if the reply has no valid uptime.
[[nodiscard]] inline std::optional<Duration> least_uptime(std::string_view info) {
    const auto number = [info](std::string_view name) {
        return whole_number<std::int64_t>(info_field(info, name).value_or(""));
    };
    const std::optional<std::int64_t> seconds = number("uptime_in_seconds");
    if (!seconds) return std::nullopt;
    if (*seconds < 1) return Duration::zero();
    // Redis subtracts two times in whole seconds: from 0.9 to 2.0 it counts two. So it may have started at the very end
    // of its first second. From 6.2 on, it tells how much of the present second has passed.
    constexpr std::int64_t most = longest_ttl / std::chrono::seconds{1};
    const std::chrono::microseconds time{std::max<std::int64_t>(number("server_time_usec").value_or(0), 0)};
    return std::chrono::seconds{std::min(*seconds - 1, most)} + time % std::chrono::seconds{1};
}

/// The age of the server behind one session. A server that has just started may have forgotten locks that are still
/// held. It uses no clock or socket. Not thread-safe.
///
/// With `min_uptime`, the login has asked for the age. Otherwise a script asks, in the same write as the first acquire.
class ServerAge {
  public:
    struct Terms {
        bool has_restart_grace = false;
        std::chrono::seconds min_uptime{0};
        bool is_cluster = false;
    };

    /// What the sessions of one client share, because a stall or an outage ends a session.
    struct History {
        std::size_t past_grace = 0;  ///< The `run_id` of the server that last replied after its grace.
        TimePoint reached_at = TimePoint::min();  ///< The first reply after the last outage.
        TimePoint resumed_at = TimePoint::min();  ///< The first reply after the last stall in a grace.
    };

    /// What is known when a session has been made.
    struct Start {
        std::optional<TimePoint> started_by = std::nullopt;  ///< What the login has learnt.
        std::size_t run_id = 0;                              ///< Likewise.
        bool follows_outage = false;                         ///< Attempts to connect have failed before.
        TimePoint waits_since = TimePoint::max();  ///< For a reply, on this session or on earlier ones.
    };

    /// `history` must outlive this.
    ServerAge(const Terms& terms, const Start& start, History& history)
        : terms_{terms},
          history_{&history},
          started_by_{start.started_by.value_or(TimePoint::min())},
          run_id_{start.run_id},
          waits_since_{start.waits_since},
          follows_outage_{start.follows_outage},
          must_ask_{terms.has_restart_grace && !start.started_by} {}

    /// If true, no reply has a grace, and no command is refused. From the first reply on, only an error reply or a
    /// question ends that. So most replies pay for one test of this, also on a session that never acquires.
    [[nodiscard]] bool is_settled() const noexcept { return is_settled_; }

    // ---- commands -------------------------------------------------------------------------------------

    /// If false, `command` has neither a refusal nor a question.
    [[nodiscard]] bool matters_for(const Command& command) const noexcept {
        return !is_settled_ || (must_ask_ && is_acquire(command));
    }

    /// Returns why `min_uptime` keeps `command` from the server, if it does. Urgent commands pass: a refresh or a
    /// release creates no key, and so a lock survives a restart that has kept its key.
    [[nodiscard]] std::optional<std::string> refusal_of(const Command& command, TimePoint now) const {
        if (command.is_urgent() || now >= usable_at()) return std::nullopt;
        const auto uptime = std::chrono::floor<std::chrono::seconds>(saturating_until(started_by_, now));
        return "it has been up for " + std::to_string(uptime.count()) + " s, and has no vote before " +
               std::to_string(terms_.min_uptime.count()) + " s (min_uptime)";
    }

    /// Returns the question that must go before `command`, if any.
    [[nodiscard]] std::optional<Command> question_before(const Command& command) const {
        if (!must_ask_ || question_ || !is_acquire(command)) return std::nullopt;
        // A proxy needs the key to choose a server. A node of a cluster might redirect it.
        const bool has_key = !terms_.is_cluster && !command.routing_key().empty();
        Command question = scripts::call(scripts::server_info, scripts::Form::text, has_key ? 1 : 0);
        if (has_key) question.add_key(command.routing_key());
        return question;
    }
    /// `number`: the sequence number of the question in its pipeline.
    void note_asked(std::uint64_t number) noexcept {
        KUNCI_ASSERT(must_ask_ && !question_);
        question_ = number;
        must_ask_ = false;
        is_settled_ = false;
    }
    /// That number, until the answer has come.
    [[nodiscard]] std::optional<std::uint64_t> question() const noexcept { return question_; }

    // ---- replies --------------------------------------------------------------------------------------

    /// Call with each error reply, and with each other reply unless `is_settled()`. `number`: of its command.
    /// `waited`: for how long this session has waited for it without any reply. Returns its `Outcome::restart_grace()`.
    [[nodiscard]] Duration note_reply(std::uint64_t number, const Reply& reply, Duration waited,
                                      TimePoint now) {
        const bool is_answer = question_ == number;
        if (is_answer) question_.reset();
        const bool is_error = reply.is(Reply::Kind::error);
        const bool is_loading = is_error && server_error_word(reply.text()) == "LOADING";
        if (std::exchange(is_loading_, is_loading)) loaded_by_ = now;
        if (is_error) {
            // The session with a proxy outlives the restart of its server.
            const bool may_be_new = is_loading || proxy_error(reply.text());
            must_ask_ |=
                terms_.has_restart_grace && (may_be_new || (is_answer && is_temporary_error(reply.text())));
        } else if (const std::optional<Duration> uptime =
                       is_answer ? least_uptime(reply.text()) : std::nullopt) {
            started_by_ = saturating_add(now, -*uptime);
            run_id_ = hash_of_run_id(reply.text());
        }
        if (std::exchange(follows_outage_, false)) history_->reached_at = now;
        note_silence(std::min(std::exchange(waits_since_, TimePoint::max()), now - waited), now);
        const Duration grace = terms_.has_restart_grace
                                   ? saturating_until(now, saturating_add(serves_since(), restart_grace))
                                   : Duration::zero();
        is_settled_ = !question_ && !is_loading_ && grace == Duration::zero() && now >= usable_at();
        if (is_settled_ && !is_error && run_id_ != 0) history_->past_grace = run_id_;
        return grace;
    }

  private:
    /// A heartbeat that waits so long for its reply is still in time.
    static constexpr Duration longest_harmless_silence = std::chrono::milliseconds{150};
    /// The calls that a grace has put off begin anew within this time. They may be the first to meet a stall.
    static constexpr Duration return_of_calls = restart_grace / 3;

    struct Stall {
        TimePoint began_at;
        TimePoint ended_at;
    };

    /// A stall in the grace keeps the heartbeats waiting too, so the grace begins again. Only the first grace counts:
    /// over a slow link, each reply looks like the end of a stall.
    void note_silence(TimePoint since, TimePoint now) {
        if (!stall_ && now - since > longest_harmless_silence) stall_ = Stall{since, now};
        if (!stall_ || started_by_ == TimePoint::min()) return;  // it is judged once the age is known
        if (stall_->began_at < saturating_add(reachable_since(), restart_grace + return_of_calls))
            history_->resumed_at = stall_->ended_at;
        stall_.reset();
    }

    [[nodiscard]] TimePoint usable_at() const {
        const bool has_limit = terms_.min_uptime != std::chrono::seconds::zero();
        return has_limit ? saturating_add(started_by_, TimeSpan{terms_.min_uptime}) : TimePoint::min();
    }

    /// Since when the holders that the server has forgotten can learn of that, at the latest.
    [[nodiscard]] TimePoint serves_since() const {
        return std::max(reachable_since(), if_server_is_new(history_->resumed_at));
    }

    /// The same without stalls.
    [[nodiscard]] TimePoint reachable_since() const {
        // A master of a cluster refuses all keys for 2 s after its start, and looks at that time every 0.1 s.
        constexpr Duration cluster_delay = std::chrono::milliseconds{2100};
        const TimePoint ready_by = saturating_add(std::max(started_by_, loaded_by_),
                                                  terms_.is_cluster ? cluster_delay : Duration::zero());
        return std::max(ready_by, if_server_is_new(history_->reached_at));
    }

    /// Whatever has kept this client from a new server until `time`, such as a readiness probe, has kept the holders
    /// away too. That does no harm if they could reach the same process for a whole grace before.
    [[nodiscard]] TimePoint if_server_is_new(TimePoint time) const {
        constexpr Duration new_for = std::chrono::minutes{1};
        const bool is_past_grace = run_id_ != 0 && run_id_ == history_->past_grace;
        return !is_past_grace && time < saturating_add(started_by_, new_for) ? time : TimePoint::min();
    }

    Terms terms_;
    History* history_;
    TimePoint started_by_;                    // at the latest; min() if the server has not told
    std::size_t run_id_;                      // see `hash_of_run_id`
    TimePoint waits_since_;                   // until the first reply
    bool follows_outage_;                     // likewise
    TimePoint loaded_by_ = TimePoint::min();  // the reply after the last LOADING
    std::optional<Stall> stall_;              // the first one, while the age is unknown
    std::optional<std::uint64_t> question_;   // the one in flight
    bool is_loading_ = false;                 // by its last reply
    bool must_ask_;
    bool is_settled_ = false;
};

}  // namespace kunci::detail::redis
