#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/os/tcp.hpp>
#include <kunci/detail/small_mutex.hpp>
#include <kunci/engine/redis/client/pending_call.hpp>
#include <kunci/engine/redis/client/pipeline.hpp>
#include <kunci/engine/redis/client/queue.hpp>
#include <kunci/engine/redis/client/replica_wait.hpp>
#include <kunci/engine/redis/client/sessions.hpp>
#include <kunci/engine/redis/connect/login.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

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

    detail::SmallMutex mutex;
    Queue queue;        ///< Guarded by the mutex.
    Sessions sessions;  ///< Guarded by the mutex, except where noted.

    [[nodiscard]] Fault unsent(Errc code, const std::string& why) const {
        return Fault::not_sent(code, sessions.server().where() + why);
    }
    [[nodiscard]] Fault cancelled(Fault::Delivery delivery) const {
        return {delivery, Errc::cancelled, sessions.server().where() + "cancelled before an answer came", {}};
    }

    /// Settles a late call with a fault. Either its limit has passed, or its reply deadline has, which means
    /// that a link that had been idle seems dead. Only the thread that waits for the call may use this.
    void give_up(Slot& slot, TimePoint now, ClientLock& lock) {
        const Fault fault = reason_to_give_up(slot, now);
        Channel* channel = slot.channel();
        if (channel == nullptr) {
            queue.remove(slot);
            return slot.settle(fault, lock);
        }
        const bool late = slot.limit().has_passed(now);
        if (!late) sessions.note_forgotten(*channel, now);
        if (now >= slot.limit().deadline()) channel->note_missed_deadline(now);
        const Recall* undoing = late ? slot.recall() : nullptr;
        const bool is_asking = slot.is_asking;
        channel->abandon(slot);
        slot.settle(fault, lock);  // first, because the steps below may run out of memory
        if (undoing != nullptr) recall(*channel, *undoing, is_asking, lock);
        if (!channel->retired && (!late || channel->is_overdue(now))) {
            sessions.note_failure(*channel, fault);
            if (sessions.may_replace_one()) sessions.retire(*channel);
        }
    }

    /// Settles all queued calls that are late, in one pass.
    void give_up_unsent(TimePoint now, ClientLock& lock) {
        queue.take_out([&](Slot& slot) {
            const bool late = slot.is_late(now);
            if (late) settle_late(slot, now, lock);
            return late;
        });
    }

    /// Settles an unsent call that is no longer needed. The calling code must remove it from the queue.
    void withdraw(Slot& slot, ClientLock& lock) const noexcept {
        settle_unsent(slot, lock, [this] {
            return unsent(Errc::not_sent_in_time, "it was not needed any more before it could be sent");
        });
    }

    /// Forgets a call whose thread has stopped waiting. Sends no recall.
    void abandon(Slot& slot) noexcept {
        if (slot.channel() != nullptr) slot.channel()->abandon(slot);
        queue.remove(slot);
    }

    /// Sends the channel's unsent bytes and, unless it is retired, all queued commands.
    /// REQUIRES: no thread is writing.
    void send(Channel& channel, TimePoint now, ClientLock& lock) {
        if (!channel.retired) load_queue(channel, now, lock);
        flush(channel, lock);
    }

    /// Reads and delivers the input that arrived while no thread was reading: late replies, or the end of the
    /// session. Runs before anything else is sent.
    /// REQUIRES: no thread is reading.
    void poll_input(Channel& channel, TimePoint now, const Limit& limit, ClientLock& lock) {
        channel.note_poll(now);
        const ScopedFlag polling{channel.polling};
        bool came = false;
        {
            const ScopedRole role{channel.reading, lock};
            came = channel.receive();
        }
        deliver(channel, limit, lock);
        if (came) channel.suspect = true;  // more may follow, such as the end of the session
    }

    /// Delivers the replies that have been read. If the session has ended without any reply, finding the
    /// cause may block until `limit`.
    void deliver(Channel& channel, const Limit& limit, ClientLock& lock) {
        std::optional<Ending> ending = channel.take_ending();
        if (!channel.replies().empty()) {
            for (Reply& reply : channel.replies()) {
                if (!channel.proven && reply.is(Reply::Kind::error) && refuses_the_connection(reply.text())) {
                    const Fault refusal = sessions.server().refusal(reply.text());
                    channel.replies().clear();
                    return fail_channel(channel, refusal, lock);
                }
                sessions.note_reply(channel, reply);
                if (replicas_ != 0) {
                    deliver_if_acknowledged(channel, std::move(reply), lock);
                } else if (Slot* slot = channel.take_first()) {
                    slot->settle(std::move(reply), channel.number, lock);
                }
            }
            channel.replies().clear();
            if (replicas_ != 0) channel.add_wait(replicas_);
            if (channel.in_flight() != 0 || !detail::os::kernel_times_replies)
                channel.note_heard(SteadyClock::now());
        }
        if (ending) return end(channel, *ending, limit, lock);
        // A reply may have retired the session. The queued calls then need a thread to connect again.
        if (channel.retired && sessions.current() == nullptr) queue.notify_sender(lock);
    }

    /// Notifies other threads to take over the work of a thread that leaves. Unlocks the mutex.
    void hand_over(ClientLock& lock) noexcept {
        const std::unique_ptr<Channel> dead = sessions.take_dead();  // closed after the mutex is unlocked
        sessions.notify_waiters(lock);
        const Channel* current = sessions.current();
        if (!queue.is_empty() && !(current != nullptr ? current->writing : sessions.connecting())) {
            queue.notify_sender(lock);
        }
        lock.unlock();
    }

  private:
    /// Delivers a reply, but holds back a grant until the reply to WAIT. A refusal needs no replicas: a holder
    /// must learn of a loss even if the new master has none yet.
    void deliver_if_acknowledged(Channel& channel, Reply&& reply, ClientLock& lock) {
        if (channel.is_wait_first()) return end_wait(channel, reply, lock);
        Slot* slot = channel.take_first();
        if (slot == nullptr) return;
        const Command::GrantTest grants = slot->command().grant_test();
        if (grants != nullptr && grants(reply)) return channel.hold(*slot, std::move(reply));
        slot->settle(std::move(reply), channel.number, lock);
    }

    void end_wait(Channel& channel, const Reply& reply, ClientLock& lock) noexcept {
        static_cast<void>(channel.take_first());
        if (ReplicaWait::is_enough(reply, replicas_)) return channel.settle_held(nullptr, lock);
        Fault fault;
        try {
            fault = ReplicaWait::shortfall(reply, replicas_, sessions.server().where());
        } catch (const std::bad_alloc&) {  // NOLINT(bugprone-empty-catch): the fault lacks its message
        }
        channel.settle_held(&fault, lock);
        sessions.note_missing_replicas(channel);
    }

    void settle_late(Slot& slot, TimePoint now, ClientLock& lock) const noexcept {
        settle_unsent(slot, lock, [&] { return reason_to_give_up(slot, now); });
    }

    template <typename Reason>
    static void settle_unsent(Slot& slot, ClientLock& lock, Reason reason) noexcept {
        try {
            slot.settle(reason(), lock);
        } catch (const std::bad_alloc&) {
            slot.settle_without_memory(lock);
        }
    }

    [[nodiscard]] Fault reason_to_give_up(const Slot& slot, TimePoint now) const {
        const bool sent = slot.channel() != nullptr;
        if (slot.limit().is_stopped()) {
            return cancelled(sent ? Fault::Delivery::maybe_executed : Fault::Delivery::not_sent);
        }
        if (!sent && sessions.current() == nullptr) {
            if (const Fault* wrong = sessions.outage().wrong_server()) return *wrong;
            if (sessions.connecting()) return sessions.not_yet();
            return unsent(Errc::connect_timeout, "no connection before the deadline");
        }
        if (!sent) return unsent(Errc::not_sent_in_time, "the deadline came before it could be sent");
        if (slot.is_held()) {
            return Fault::maybe_executed(
                sessions.server().where() +
                    "the replicas have not confirmed it before the deadline (acknowledged_by)",
                Errc::unacknowledged);
        }
        if (slot.limit().has_passed(now)) {
            return Fault::maybe_executed(sessions.server().where() + "no answer before the deadline",
                                         Errc::no_answer);
        }
        return Fault::maybe_executed(
            sessions.server().where() + "no answer on a connection that had been idle: it seems to be dead",
            Errc::connection_lost);
    }

    /// Sends the recall of a command that was given up, behind that command on the same session.
    void recall(Channel& channel, const Recall& undoing, bool is_asking, ClientLock& lock) {
        try {
            const Command command = undoing.command();
            is_asking ? add_asking(channel, command) : channel.add(command);
        } catch (const std::bad_alloc&) {
            return;  // the lock's TTL will expire the key instead
        }
        if (channel.can_send()) flush(channel, lock);
    }

    void load_queue(Channel& channel, TimePoint now, ClientLock& lock) {
        channel.open(now);
        queue.empty_into([&](Slot& each) {
            // The thread of a late call may not have removed it yet.
            if (each.limit().has_passed(now)) return settle_late(each, now, lock);
            try {
                if (replicas_ != 0 && each.command().grant_test() != nullptr) channel.note_grant(each);
                each.is_asking ? add_asking(channel, each) : channel.add(each);
                // The thread must wake earlier than it had planned.
                if (each.reply_deadline() != (Deadline::max)()) each.notify(lock);
            } catch (const std::bad_alloc&) {
                each.settle_without_memory(lock);
            }
        });
        if (replicas_ != 0) channel.add_wait(replicas_);
    }

    /// Without memory the channel breaks, because an ASKING on its own would count for another command.
    template <typename SlotOrCommand>
    [[gnu::cold]] static void add_asking(Channel& channel, SlotOrCommand& next) {
        channel.add(Command{"ASKING"});
        try {
            channel.add(next);
        } catch (const std::bad_alloc&) {
            channel.mark_broken();
            throw;
        }
    }

    static void flush(Channel& channel, ClientLock& lock) {
        channel.load();
        const auto send = [&] {
            const ScopedRole role{channel.writing, lock};
            return channel.send();
        };
        channel.note_sent(send());
    }

    // ---- the end of a session -------------------------------------------------------------------------

    void end(Channel& channel, const Ending& ending, const Limit& limit, ClientLock& lock) {
        sessions.retire(channel);
        channel.mark_broken();
        const std::optional<Fault> foreign = sessions.diagnose_not_redis(channel, ending, limit, lock);
        fail_channel(
            channel,
            foreign ? *foreign : Fault::maybe_executed(sessions.server().where() + ending.error, ending.code),
            lock);
    }

    /// Retires the channel and fails its calls with `fault`. A call that was certainly not sent fails as
    /// `not_sent` instead, or is enqueued again if the session had been working.
    void fail_channel(Channel& channel, const Fault& fault, ClientLock& lock) {
        sessions.retire(channel);
        channel.mark_broken();
        sessions.note_failure(channel, fault);
        const Fault never_sent =
            Fault::not_sent(Errc::unreachable, fault.message);  // may throw, so before any slot is removed
        const bool turned_away = fault.delivery == Fault::Delivery::not_sent;
        channel.settle_held(&fault, lock);
        while (channel.in_flight() != 0) {
            const bool maybe_sent = channel.has_sent_first();
            Slot* slot = channel.take_first();
            if (slot == nullptr) continue;
            if (maybe_sent || turned_away) {
                slot->settle(fault, lock);
            } else if (channel.proven) {
                send_elsewhere(*slot, lock);
            } else {
                slot->settle(never_sent, lock);
            }
        }
    }

    /// Enqueues the call again. No byte of it was sent, so this does not repeat the command.
    void send_elsewhere(Slot& slot, ClientLock& lock) {
        slot.leave_channel();
        try {
            queue.add(slot);
        } catch (const std::bad_alloc&) {
            slot.settle_without_memory(lock);
        }
    }

    const int replicas_;  // `HiredisOptions::acknowledged_by`
};

}  // namespace kunci::detail::redis
