#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/os/tcp.hpp>
#include <kunci/detail/small_mutex.hpp>
#include <kunci/engine/redis/client/pending_call.hpp>
#include <kunci/engine/redis/client/pipeline.hpp>
#include <kunci/engine/redis/client/queue.hpp>
#include <kunci/engine/redis/client/replica_wait.hpp>
#include <kunci/engine/redis/client/sessions.hpp>
#include <kunci/engine/redis/connect/command_kind.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/reply_parts.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <memory>
#include <new>
#include <optional>
#include <string>
#include <utility>

namespace kunci::detail::redis {

/// The shared state of the calls to one server, and the work that any thread does for all of them: sending
/// commands, reading the available input and delivering replies. None of it waits for a reply.
///
/// A call that ends before its reply arrives does not disturb the others: its entry in the pipeline remains.
/// A session whose reply is overdue is retired. Further commands then go to a new session, and the callers on
/// the old one keep waiting there.
///
/// Only `unsent()` and `cancelled()` may be called without `mutex`. A function that does I/O unlocks it
/// meanwhile.
class Dispatcher {
  public:
    Dispatcher(const Target& target, MasterFinder* finder)
        : sessions{target, finder}, replicas_{target.options.acknowledged_by} {}

    SmallMutex mutex;
    Queue queue;        ///< Guarded by the mutex.
    Sessions sessions;  ///< Guarded by the mutex, except where noted.

    [[nodiscard]] Fault unsent(Errc code, const std::string& why) const {
        return Fault::not_sent(code, sessions.server().where() + why);
    }
    [[nodiscard]] Fault cancelled(Fault::Delivery delivery) const {
        return {delivery, Errc::cancelled, sessions.server().where() + "cancelled before an answer came", {}};
    }

    /// Settles a late call with a fault. Either its limit has passed, or its reply deadline has, which means
    /// that a link that had been idle seems dead. If a new link would come too late, the call waits on instead.
    /// Only the thread that waits for the call may use this.
    void give_up(PendingCall& call, TimePoint now, ClientLock& lock) {
        if (gets_more_time(call, now)) return call.extend(SteadyClock::now() + time_to_read);
        Pipeline* pipeline = call.pipeline();
        const bool late = call.limit().has_passed(now);
        if (pipeline != nullptr && !late && !pipeline->can_be_left(now, call.limit().deadline()))
            return call.clear_reply_deadline();
        const Fault fault = reason_to_give_up(call, now);
        if (pipeline == nullptr) {
            queue.remove(call);
            return call.settle(fault, lock);
        }
        if (!late) sessions.note_forgotten(*pipeline, now);
        if (now >= call.limit().deadline()) pipeline->note_missed_deadline(now);
        const Recall* undoing = late ? call.recall() : nullptr;
        const bool is_asking = call.is_asking;
        pipeline->abandon(call);
        call.settle(fault, lock);  // first, because the steps below may run out of memory
        if (pipeline->retired) {
            pipeline->drop_abandoned();
        } else if (!late || pipeline->is_overdue(now)) {
            sessions.note_failure(*pipeline, fault);
            sessions.try_to_retire(*pipeline);
        }
        if (undoing != nullptr) recall(*pipeline, *undoing, is_asking, lock);
    }

    /// Settles all queued calls that are late, in one pass.
    void give_up_unsent(TimePoint now, ClientLock& lock) {
        queue.take_out([&](PendingCall& call) { return settle_if_late(call, now, lock); });
    }

    /// Settles an unsent call that is no longer needed. The calling code must remove it from the queue.
    void withdraw(PendingCall& call, ClientLock& lock) const noexcept {
        settle_unsent(call, lock, [this] {
            return unsent(Errc::not_sent_in_time, "it was not needed any more before it could be sent");
        });
    }

    /// Forgets a call whose thread has stopped waiting. Sends no recall.
    void abandon(PendingCall& call) noexcept {
        if (call.pipeline() != nullptr) call.pipeline()->abandon(call);
        queue.remove(call);
    }

    /// Polls the current pipeline or retires it, if that is due before it takes the queue. Returns false if
    /// neither is. Otherwise the caller must look for the current pipeline again.
    [[nodiscard]] bool poll_or_retire(Pipeline& pipeline, TimePoint now, const Limit& limit,
                                      ClientLock& lock) {
        if (!pipeline.needs_poll(now)) return pipeline.is_overdue(now) && sessions.try_to_retire(pipeline);
        poll_input(pipeline, now, limit, lock);
        return true;
    }

    /// Sends the pipeline's unsent bytes and, unless it is retired, all queued commands.
    void send(Pipeline& pipeline, TimePoint now, ClientLock& lock) {
        KUNCI_ASSERT(!pipeline.writing);
        if (!pipeline.retired) load_queue(pipeline, now, lock);
        flush(pipeline, lock);
    }

    /// Reads and delivers the input that arrived while no thread was reading: late replies, or the end of the
    /// session. Runs before anything else is sent.
    [[gnu::noinline]] void poll_input(Pipeline& pipeline, TimePoint now, const Limit& limit,
                                      ClientLock& lock) {
        KUNCI_ASSERT(!pipeline.reading);
        pipeline.note_poll(now);
        const ScopedFlag polling{pipeline.polling};
        bool came = false;
        {
            const ScopedRole role{pipeline.reading, lock};
            came = pipeline.receive();
        }
        deliver(pipeline, limit, lock);
        if (came) pipeline.suspect = true;  // more may follow, such as the end of the session
    }

    /// Delivers the replies that have been read. If the session has ended without any reply, finding the
    /// cause may block until `limit`.
    void deliver(Pipeline& pipeline, const Limit& limit, ClientLock& lock) {
        std::optional<SessionError> error = pipeline.take_error();
        if (!pipeline.replies().empty()) {
            for (Reply& reply : pipeline.replies()) {
                if (!pipeline.proven && reply.is(Reply::Kind::error) && connection_refusal(reply.text())) {
                    const Fault refusal = sessions.server().refusal(reply.text());
                    pipeline.replies().clear();
                    return fail_pipeline(pipeline, refusal, lock);
                }
                sessions.note_reply(pipeline, reply);
                pipeline.fill_late_reply(reply);
                const Duration grace = pipeline.note_age(reply);
                if (replicas_ != 0) {
                    deliver_if_acknowledged(pipeline, std::move(reply), grace, lock);
                } else if (PendingCall* call = pipeline.take_first()) {
                    call->settle(std::move(reply), pipeline.number, grace, lock);
                }
            }
            pipeline.replies().clear();
            if (replicas_ != 0) pipeline.add_wait(replicas_);
            if (pipeline.in_flight() != 0 || !os::kernel_times_replies)
                pipeline.note_heard(SteadyClock::now());
        }
        if (error) return end(pipeline, *error, limit, lock);
        // A reply may have retired the session. The queued calls then need a thread to connect again.
        if (pipeline.retired && sessions.current() == nullptr) queue.notify_sender(lock);
    }

    /// Notifies other threads to take over the work of a thread that leaves. Unlocks the mutex.
    void hand_over(ClientLock& lock) noexcept {
        const std::unique_ptr<Pipeline> dead = sessions.take_dead();  // closed after the mutex is unlocked
        sessions.notify_waiters(lock);
        const Pipeline* current = sessions.current();
        if (!queue.is_empty() && !(current != nullptr ? current->writing : sessions.connecting())) {
            queue.notify_sender(lock);
        }
        lock.unlock();
    }

  private:
    /// After a pause all threads run at once, so the reader may have to wait for a processor.
    static constexpr Duration time_to_read = std::chrono::milliseconds{100};

    /// Whether a late call goes on, because the process was paused. A release is still sent, since others would wait
    /// for the lock's TTL. Any other call only reads a reply that may lie in the socket.
    [[nodiscard]] bool gets_more_time(const PendingCall& call, TimePoint now) const {
        if (!call.has_overslept(now)) return false;
        if (is_release(call.command()) && call.limit().has_passed(now) && sessions.current() != nullptr)
            return true;
        return call.pipeline() != nullptr && call.pipeline()->may_have_input();
    }

    /// Delivers a reply, but holds back a grant until the reply to WAIT. A refusal needs no replicas: a holder
    /// must learn of a loss even if the new master has none yet.
    void deliver_if_acknowledged(Pipeline& pipeline, Reply&& reply, Duration grace, ClientLock& lock) {
        if (pipeline.is_wait_first()) return end_wait(pipeline, reply, lock);
        PendingCall* call = pipeline.take_first();
        if (call == nullptr) return;
        const Command::GrantTest grants = call->command().grant_test();
        if (grants != nullptr && grants(reply)) return pipeline.hold(*call, std::move(reply), grace);
        call->settle(std::move(reply), pipeline.number, grace, lock);
    }

    void end_wait(Pipeline& pipeline, const Reply& reply, ClientLock& lock) noexcept {
        static_cast<void>(pipeline.take_first());
        if (ReplicaWait::is_enough(reply, replicas_)) return pipeline.settle_held(nullptr, lock);
        Fault fault;
        try {
            fault = ReplicaWait::shortfall(reply, replicas_, sessions.server().where());
        } catch (const std::bad_alloc&) {  // NOLINT(bugprone-empty-catch): the fault lacks its message
        }
        pipeline.settle_held(&fault, lock);
        sessions.note_missing_replicas(pipeline);
    }

    /// Returns true if it has settled a queued call. The calling code must then remove it from the queue.
    [[nodiscard]] bool settle_if_late(PendingCall& call, TimePoint now, ClientLock& lock) const noexcept {
        KUNCI_ASSERT(call.pipeline() == nullptr);
        if (!call.limit().has_passed(now) || gets_more_time(call, now)) return false;
        settle_unsent(call, lock, [&] { return reason_to_give_up(call, now); });
        return true;
    }

    template <typename Reason>
    static void settle_unsent(PendingCall& call, ClientLock& lock, Reason reason) noexcept {
        try {
            call.settle(reason(), lock);
        } catch (const std::bad_alloc&) {
            call.settle_without_memory(lock);
        }
    }

    [[nodiscard]] Fault reason_to_give_up(const PendingCall& call, TimePoint now) const {
        const bool sent = call.pipeline() != nullptr;
        if (call.limit().is_stopped()) {
            return cancelled(sent ? Fault::Delivery::maybe_executed : Fault::Delivery::not_sent);
        }
        if (!sent && sessions.current() == nullptr) {
            if (const Fault* wrong = sessions.outage().wrong_server()) return *wrong;
            if (sessions.connecting()) return sessions.not_yet();
            return unsent(Errc::connect_timeout, "no connection before the deadline");
        }
        if (!sent) return unsent(Errc::not_sent_in_time, "the deadline came before it could be sent");
        if (call.is_held()) {
            return Fault::maybe_executed(
                sessions.server().where() +
                    "the replicas have not confirmed it before the deadline (acknowledged_by)",
                Errc::unacknowledged);
        }
        if (call.limit().has_passed(now)) {
            return Fault::maybe_executed(sessions.server().where() + "no answer before the deadline",
                                         Errc::no_answer);
        }
        return Fault::maybe_executed(
            sessions.server().where() + "no answer on a connection that had been idle: it seems to be dead",
            Errc::connection_lost);
    }

    /// Sends the recall of a command that was given up, behind that command on the same session.
    void recall(Pipeline& pipeline, const Recall& undoing, bool is_asking, ClientLock& lock) {
        try {
            const Command command = undoing.command();
            is_asking ? add_asking(pipeline, command) : pipeline.add(command);
        } catch (const std::bad_alloc&) {
            return;  // the lock's TTL will expire the key instead
        }
        const bool closes_now = pipeline.retired && pipeline.awaited() == 0;  // the destructor sends it then
        if (pipeline.can_send() && !closes_now) flush(pipeline, lock);
    }

    void load_queue(Pipeline& pipeline, TimePoint now, ClientLock& lock) {
        pipeline.open(now);
        queue.empty_into([&](PendingCall& each) {
            // The thread of a late call may not have removed it yet.
            if (settle_if_late(each, now, lock)) return;
            try {
                if (pipeline.age().matters_for(each.command()) &&
                    !passes_age_check(pipeline, each, now, lock))
                    return;
                if (replicas_ != 0 && each.command().grant_test() != nullptr) pipeline.note_grant(each);
                each.is_asking ? add_asking(pipeline, each) : pipeline.add(each);
                // The thread must wake earlier than it had planned.
                if (each.reply_deadline() != Deadline::max()) each.notify(lock);
            } catch (const std::bad_alloc&) {
                each.settle_without_memory(lock);
            }
        });
        if (replicas_ != 0) pipeline.add_wait(replicas_);
    }

    /// Returns false if it has settled the call, because the server is too young for it.
    [[nodiscard, gnu::cold, gnu::noinline]] bool passes_age_check(Pipeline& pipeline, PendingCall& call,
                                                                  TimePoint now, ClientLock& lock) const {
        if (const std::optional<std::string> why = pipeline.age().refusal_of(call.command(), now)) {
            call.settle(unsent(Errc::too_young, *why), lock);
            return false;
        }
        pipeline.ask_age_before(call.command());
        return true;
    }

    /// Without memory the pipeline breaks, because an ASKING on its own would count for another command.
    template <typename CallOrCommand>
    [[gnu::cold]] static void add_asking(Pipeline& pipeline, CallOrCommand& next) {
        pipeline.add(Command{"ASKING"});
        try {
            pipeline.add(next);
        } catch (const std::bad_alloc&) {
            pipeline.mark_broken();
            throw;
        }
    }

    static void flush(Pipeline& pipeline, ClientLock& lock) {
        pipeline.load();
        const auto send = [&] {
            const ScopedRole role{pipeline.writing, lock};
            return pipeline.send();
        };
        pipeline.note_sent(send());
    }

    // ---- the end of a session -------------------------------------------------------------------------

    void end(Pipeline& pipeline, const SessionError& error, const Limit& limit, ClientLock& lock) {
        sessions.retire(pipeline);
        pipeline.mark_broken();
        const std::optional<Fault> foreign = sessions.diagnose_not_redis(pipeline, error, limit, lock);
        fail_pipeline(
            pipeline,
            foreign ? *foreign : Fault::maybe_executed(sessions.server().where() + error.why, error.code),
            lock);
    }

    /// Retires the pipeline and fails its calls with `fault`. A call that was certainly not sent fails as
    /// `not_sent` instead, or is enqueued again if the session had been working.
    void fail_pipeline(Pipeline& pipeline, const Fault& fault, ClientLock& lock) {
        sessions.retire(pipeline);
        pipeline.mark_broken();
        sessions.note_failure(pipeline, fault);
        const Fault never_sent =
            Fault::not_sent(Errc::unreachable, fault.message);  // may throw, so before any call is removed
        const bool turned_away = fault.delivery == Fault::Delivery::not_sent;
        pipeline.settle_held(&fault, lock);
        while (pipeline.in_flight() != 0) {
            const bool maybe_sent = pipeline.has_sent_first();
            PendingCall* call = pipeline.take_first();
            if (call == nullptr) continue;
            if (maybe_sent || turned_away) {
                call->settle(fault, lock);
            } else if (pipeline.proven && !call->is_extended) {
                call->leave_pipeline();  // no byte of it was sent, so this does not repeat the command
                queue.add_or_settle(*call, lock);
            } else {
                call->settle(never_sent, lock);
            }
        }
    }

    const int replicas_;  // `HiredisOptions::acknowledged_by`
};

}  // namespace kunci::detail::redis
