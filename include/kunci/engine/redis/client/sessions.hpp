#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/redis/client/caller.hpp>
#include <kunci/engine/redis/client/name_plan.hpp>
#include <kunci/engine/redis/client/pending_call.hpp>
#include <kunci/engine/redis/client/pipeline.hpp>
#include <kunci/engine/redis/connect/connector.hpp>
#include <kunci/engine/redis/connect/login.hpp>
#include <kunci/engine/redis/connect/master_check.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/connect/route.hpp>
#include <kunci/engine/redis/connect/server_age.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/backoff.hpp>
#include <kunci/engine/redis/net/endpoint.hpp>
#include <kunci/engine/redis/net/idle_link.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <stop_token>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::redis {

/// The state of a server that could not be reached: when to retry, and which fault to report until then. Not
/// thread-safe.
class Outage {
  public:
    /// The earliest time for the next attempt to connect.
    [[nodiscard]] TimePoint retry_at() const noexcept { return backoff_.retry_at(); }

    /// Whether an attempt has failed since the server last replied on a new session.
    [[nodiscard]] bool lasts() const noexcept { return last_.has_value(); }

    /// Returns the last attempt's fault if a call should fail without waiting for the next attempt, and null
    /// otherwise. During the backoff, a call fails if its deadline comes first or if `wrong_server()` is set.
    [[nodiscard]] const Fault* answer(TimePoint now, Deadline deadline) const noexcept {
        if (!last_ || now >= retry_at()) return nullptr;
        return deadline <= retry_at() ? &*last_ : wrong_server();
    }

    /// Returns the last attempt's fault if the server was not Redis or TLS failed, and null otherwise.
    /// Waiting does not fix such a fault, and many callers may be waiting for it.
    [[nodiscard]] const Fault* wrong_server() const noexcept {
        if (!last_) return nullptr;
        return last_->code == Errc::not_redis || last_->code == Errc::tls_failed ? &*last_ : nullptr;
    }

    /// Records a failed attempt. A session that never got a reply counts as one. The backoff counts from
    /// `since`: the time when the failure was detected, or the start of an attempt that was itself slow.
    void failed(const Fault& fault, TimePoint since) {
        backoff_.failed(since);
        last_ = fault;
        if (fault.delivery == Fault::Delivery::maybe_executed) {  // but the next command is not sent at all
            last_->delivery = Fault::Delivery::not_sent;
            last_->code = fault.code == Errc::no_answer ? Errc::connect_timeout : Errc::unreachable;
        }
    }

    /// Ends the outage. Only a reply on a new session proves that the server accepts this client.
    void ended() noexcept {
        backoff_.succeeded();
        last_.reset();
    }

  private:
    Backoff backoff_;
    std::optional<Fault> last_;
};

/// Decides how long an attempt to connect may run, even beyond the deadline of the call that needs it.
/// Otherwise calls with short deadlines would never complete a handshake. Not thread-safe.
///
/// The time is kept short, because a server that hangs delays the next attempt. While attempts keep timing out, it
/// grows to a quarter of the outage so far. In an outage that a lease survives, that is no longer than the time a
/// refresh has. Only TLS gets more: see `Connector::extra_time()`.
class ConnectTime {
  public:
    explicit ConnectTime(Duration extra) : extra_{extra} {}

    /// Returns the deadline of an attempt that starts at `now` for a call with the deadline `of_call`.
    [[nodiscard]] Deadline end(TimePoint now, Deadline of_call) const {
        const Duration outage = cut_off_since_ ? now - *cut_off_since_ : Duration::zero();
        // If the server was never reached, no lease depends on it, so the time may grow faster.
        const Duration own = took_ ? std::max(4 * *took_, outage / 4) : at_first + 2 * outage;
        return std::max(of_call, saturating_add(now, std::min(own, Connector::longest_silence) + extra_));
    }

    /// Whether the attempt may have to continue after this call has ended.
    [[nodiscard]] bool outlasts(const Limit& call, TimePoint now) const {
        return end(now, call.deadline()) > call.deadline() || (call.stop() != nullptr && cut_off_since_);
    }

    void succeeded(Duration took) noexcept {
        took_ = took;
        cut_off_since_.reset();
    }
    void failed(TimePoint begun, bool cut_off) noexcept {
        cut_off_since_ = cut_off ? std::optional{cut_off_since_.value_or(begun)} : std::nullopt;
    }

  private:
    /// Less than the default `operation_timeout`, so that a typical call connects without a helper thread.
    static constexpr Duration at_first = std::chrono::milliseconds{800};

    Duration extra_;
    std::optional<Duration> took_;            // the duration of the last successful attempt
    std::optional<TimePoint> cut_off_since_;  // since when attempts have timed out, or were cancelled
};

/// Whether an attempt to connect has failed only for lack of time.
[[nodiscard]] inline bool has_timed_out(const Fault& fault, const Limit& limit, TimePoint now) {
    return fault.code == Errc::connect_timeout || limit.has_passed(now);
}

/// The sessions with one server. At most one is current and takes new commands. The others are retired, and
/// stay open while a caller waits for a reply on them. Guarded by the client's mutex, except where noted.
class Sessions {
  public:
    /// See `Route`.
    Sessions(const Target& target, MasterFinder* finder)
        : route_{target, finder},
          connect_time_{Connector::extra_time(target)},
          age_terms_{target.has_restart_grace, checked_min_uptime(target.options), target.url.is_cluster()} {}

    /// The connector, for the server's address and the meaning of its refusals. Does not need the mutex.
    [[nodiscard]] const Connector& server() const noexcept { return route_.connector(); }
    /// The fault for a call that ends while a thread is connecting.
    [[nodiscard]] Fault not_yet() const { return route_.not_yet(); }

    /// The pipeline that takes new commands, or null.
    [[nodiscard]] Pipeline* current() const noexcept { return current_; }
    /// The address of the current session.
    [[nodiscard]] const Endpoint& address() const noexcept {
        KUNCI_ASSERT(current_ != nullptr);
        return address_;
    }

    /// Calls `use` with each pipeline.
    template <typename Use>
    void for_each(Use use) {
        for (const auto& pipeline : pipelines_) use(*pipeline);
    }

    [[nodiscard]] std::size_t count() const noexcept { return pipelines_.size(); }

    /// Returns the first pipeline for which `predicate` is true, or null.
    [[nodiscard]] Pipeline* find(bool (Pipeline::*predicate)() const noexcept) const noexcept {
        const auto found =
            std::ranges::find_if(pipelines_, [&](const auto& each) { return ((*each).*predicate)(); });
        return found != pipelines_.end() ? found->get() : nullptr;
    }

    // ---- connecting -----------------------------------------------------------------------------------

    /// Whether a thread is connecting.
    [[nodiscard]] bool connecting() const noexcept { return connecting_; }
    /// When a thread may begin to connect. Never, while another one does: that thread will send the queue.
    [[nodiscard]] TimePoint next_attempt() const noexcept {
        return connecting_ ? TimePoint::max() : outage_.retry_at();
    }
    /// Why there is no session.
    [[nodiscard]] const Outage& outage() const noexcept { return outage_; }
    [[nodiscard]] const ConnectTime& connect_time() const noexcept { return connect_time_; }

    /// Establishes the current session, or returns a fault. Unlocks the mutex meanwhile. After a failover
    /// during the attempt it does neither, and the caller must try again.
    [[nodiscard]] std::optional<Fault> connect(Caller& caller, const Limit& limit, ClientLock& lock) {
        KUNCI_ASSERT(!connecting_);
        const TimePoint begun = caller.now();
        std::unique_ptr<Session> session;
        std::optional<Fault> fault;
        std::unique_ptr<Pipeline> dead = take_dead();
        {
            const ScopedRole role{connecting_, lock};
            dead.reset();
            fault = route_.connect(session, limit, caller.limit().deadline());
        }
        caller.update_now();
        if (route_.replaced().stop_requested()) return std::nullopt;
        if (fault) {
            outage_.failed(*fault, caller.now());
            connect_time_.failed(begun, has_timed_out(*fault, limit, caller.now()));
        } else {
            open(std::move(session), caller.now());
            connect_time_.succeeded(current_->connecting_took());
        }
        return fault;
    }

    /// Makes one attempt to establish a new session and to retire the current one. Unlocks the mutex meanwhile.
    /// Returns false on failure. A failure is not an outage, because the current session still works.
    /// REQUIRES: the login is not empty.
    [[nodiscard]] bool replace_current(const Limit& latest, ClientLock& lock) {
        if (connecting_ || !may_replace_one()) return false;
        // Kept short without TLS, because callers wait for this attempt if the old session breaks meanwhile.
        constexpr Duration usual = std::chrono::seconds{1};
        const TimePoint now = SteadyClock::now();
        const Limit limit = latest.or_at(connect_time_.end(now, now + usual));
        std::unique_ptr<Session> session;
        {
            const ScopedRole role{connecting_, lock};
            if (route_.connect(session, limit, limit.deadline())) return false;
        }
        if (route_.replaced().stop_requested()) return false;
        replace_with(std::move(session));
        return true;
    }

    /// Like `replace_current()`, for a master at one of the `addresses`. A failure leaves no trace.
    /// REQUIRES: there is no `MasterFinder`.
    [[nodiscard]] Move move_to(const Addresses& addresses, const std::stop_token& stop, ClientLock& lock) {
        KUNCI_ASSERT(!route_.has_finder());
        if (connecting_ || !may_replace_one()) return Move::failed;
        // The new server may be much farther away than the old one. Callers wait for this attempt if the old session
        // breaks meanwhile, but the name would lead them to the same server.
        const auto limit = [&] {
            const TimePoint now = SteadyClock::now();
            return Limit{connect_time_.end(now, now + Connector::longest_silence), &stop};
        };
        std::unique_ptr<Session> session;
        {
            const ScopedRole role{connecting_, lock};
            MasterCheck check;
            do {
                std::unique_ptr<Session> next;  // closed without the mutex
                const Limit reaching = limit();
                if (const auto fault =
                        route_.connector().connect(next, reaching, reaching.deadline(), &addresses))
                    return group_of(fault->code) == Errc::unreachable ? Move::failed : Move::refused;
                if (check.passes(*next, limit())) session = std::move(next);
            } while (check.wants_another_session());
            if (!session) return check.was_refused() ? Move::refused : Move::failed;
            route_.connector().fall_back_on(addresses);
        }
        replace_with(std::move(session));
        return Move::done;
    }

    // ---- health ---------------------------------------------------------------------------------------

    /// Updates the health of the server and of the pipeline from a reply.
    void note_reply(Pipeline& pipeline, const Reply& reply) {
        waits_since_ = TimePoint::max();
        // After some errors the server closes the connection.
        pipeline.suspect = reply.is(Reply::Kind::error);
        if (pipeline.suspect) note_error(pipeline, reply.text());
        if (!std::exchange(pipeline.proven, true)) {
            outage_.ended();
            route_.connector().served();
        }
    }

    /// Records that a session is overdue or has ended. If it never got a reply, that counts as a failure to
    /// connect. The session with a replaced master says nothing about the new one.
    void note_failure(const Pipeline& pipeline, const Fault& fault) {
        if (pipeline.replaced.stop_requested()) return;
        route_.look_again();
        waits_since_ = std::min(waits_since_, pipeline.waits_since());
        if (!pipeline.proven) outage_.failed(fault, pipeline.made_at());
    }

    /// Retires the pipeline because its server has too few replicas. It may be a replaced master, whose replicas
    /// now follow the new one.
    void note_missing_replicas(Pipeline& pipeline) noexcept {
        route_.look_again();
        // This may still be the right server. The pause avoids a new connection for each command.
        constexpr Duration pause = std::chrono::seconds{1};
        const TimePoint now = SteadyClock::now();
        if (pipeline.retired || now < keep_despite_missing_replicas_until_) return;
        keep_despite_missing_replicas_until_ = now + pause;
        retire(pipeline);
    }

    /// Ends the sessions with a replaced master. Its failures must not delay the first attempt at the new one.
    void leave_old_master() noexcept {
        for (const auto& pipeline : pipelines_) {
            if (!pipeline->replaced.stop_requested()) continue;
            retire(*pipeline);
            pipeline->cut();
        }
        outage_.ended();
    }

    /// Records that a link which had been idle did not answer. Retires the link's successor if that has
    /// become idle too: the command is retried only once, and must not meet a second dead link.
    void note_forgotten(const Pipeline& pipeline, TimePoint now) noexcept {
        network_forgets_ = true;
        const bool has_successor = current_ != nullptr && current_ != &pipeline;
        if (has_successor && current_->may_be_forgotten(now)) try_to_retire(*current_);
    }

    /// Stops giving commands to the pipeline. If it was current, further commands go to a new session.
    void retire(Pipeline& pipeline) noexcept {
        pipeline.retired = true;
        pipeline.drop_abandoned();
        if (current_ == &pipeline) current_ = nullptr;
    }
    /// Whether another session may be opened. The number is limited, because more sessions do not help with a
    /// stalled server.
    [[nodiscard]] bool may_replace_one() const noexcept { return pipelines_.size() < most; }
    /// Retires the pipeline if another session may be opened. Returns whether it has done so.
    bool try_to_retire(Pipeline& pipeline) noexcept {
        if (!may_replace_one()) return false;
        retire(pipeline);
        return true;
    }

    /// For a session that ended without any reply: returns a fault if no Redis can have read its commands.
    /// The check may open another connection, and unlocks the mutex meanwhile.
    [[nodiscard]] std::optional<Fault> diagnose_not_redis(Pipeline& pipeline, const SessionError& error,
                                                          const Limit& limit, ClientLock& lock) {
        if (pipeline.proven || connecting_) return std::nullopt;
        const ScopedFlag still_reading{pipeline.reading};  // keeps the other callers waiting for the result
        const ScopedRole role{connecting_, lock};
        return route_.connector().not_redis(pipeline.session(), error, limit);
    }

    // ---- for a thread that leaves ---------------------------------------------------------------------

    /// Notifies a waiting thread on each pipeline that lacks a reader, or has unsent bytes and no writer.
    void notify_waiters(ClientLock& lock) noexcept {
        for (const auto& pipeline : pipelines_) {
            if (pipeline->awaited() == 0) continue;
            if (!pipeline->reading || (pipeline->has_unsent() && !pipeline->writing))
                pipeline->notify_waiter(lock);
        }
    }

    /// Removes the retired pipelines that no thread uses, and returns them as a list. Destroy the list without
    /// the mutex.
    [[nodiscard]] std::unique_ptr<Pipeline> take_dead() noexcept {
        std::unique_ptr<Pipeline> dead;
        for (auto& pipeline : pipelines_) {
            if (!pipeline->retired || pipeline->reading || pipeline->writing || pipeline->awaited() != 0)
                continue;
            pipeline->next_dead = std::move(dead);
            dead = std::move(pipeline);
        }
        if (dead) std::erase(pipelines_, nullptr);
        return dead;
    }

  private:
    static constexpr std::size_t most = 8;

    /// Retires the pipeline if the address may lead to another master by now.
    void note_error(Pipeline& pipeline, std::string_view text) {
        if (is_no_replicas_error(text)) return note_missing_replicas(pipeline);
        if (!is_replica_error(text)) return;
        route_.look_again();
        retire(pipeline);
    }

    void replace_with(std::unique_ptr<Session> session) {
        if (current_ != nullptr) retire(*current_);
        open(std::move(session), SteadyClock::now());
    }

    void open(std::unique_ptr<Session> session, TimePoint now) {
        const Duration connecting = now - route_.connector().began_at();
        const ServerAge age{age_terms_,
                            {.started_by = session->server_started_by,
                             .run_id = session->server_run_id,
                             .follows_outage = outage_.lasts(),
                             .waits_since = std::min(waits_since_, route_.connector().began_at())},
                            age_history_};
        pipelines_.push_back(std::make_unique<Pipeline>(std::move(session), now, connecting, age));
        current_ = pipelines_.back().get();
        current_->number = ++opened_;
        address_ = route_.connector().reached();
        current_->replaced = route_.replaced();
        if (network_forgets_) current_->sound_for = forgettable_link_is_sound_for;
    }

    Route route_;  // owned by the connecting thread, except for its thread-safe members
    Outage outage_;
    ConnectTime connect_time_;
    const ServerAge::Terms age_terms_;
    ServerAge::History age_history_;
    TimePoint waits_since_ = TimePoint::max();  // for a reply, if a session was given up without one
    bool connecting_ = false;
    bool network_forgets_ = false;
    TimePoint keep_despite_missing_replicas_until_ = TimePoint::min();
    std::uint64_t opened_ = 0;
    Pipeline* current_ = nullptr;
    Endpoint address_;
    std::vector<std::unique_ptr<Pipeline>> pipelines_;
};

}  // namespace kunci::detail::redis
