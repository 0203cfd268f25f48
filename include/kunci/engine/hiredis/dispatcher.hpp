#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/small_mutex.hpp>
#include <kunci/engine/hiredis/channel.hpp>
#include <kunci/engine/hiredis/login.hpp>
#include <kunci/engine/hiredis/queue.hpp>
#include <kunci/engine/hiredis/session.hpp>
#include <kunci/engine/hiredis/sessions.hpp>
#include <kunci/engine/hiredis/slot.hpp>
#include <kunci/engine/hiredis/socket.hpp>
#include <kunci/engine/hiredis/target.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <new>
#include <optional>
#include <string>
#include <utility>

namespace kunci::hiredis_detail {

/// The calls to one server, and what any thread does for all of them without waiting for the server: to send what is to be
/// sent, to take in what has come, to hand out the replies.
///
/// A call that ends before its reply has come harms nobody: its place in the order of replies remains. A session that owes
/// an answer for too long is retired: further commands go to a new one, and who waits on the old one goes on waiting.
class Dispatcher {
  public:
    explicit Dispatcher(const Target& target) : sessions{target} {}

    detail::SmallMutex mutex;
    Queue queue;        ///< Guarded by the mutex.
    Sessions sessions;  ///< Guarded by the mutex, except where it says otherwise.

    [[nodiscard]] Fault unsent(Errc code, const std::string& why) const {
        return Fault::not_sent(code, sessions.server().where() + why);
    }
    [[nodiscard]] Fault cancelled(Fault::Delivery delivery) const {
        return {delivery, Errc::cancelled, sessions.server().where() + "cancelled before an answer came", {}};
    }

    /// The time of a call is over, or so much of it that a link which had been idle must be dead. For the thread that waits
    /// for it.
    void give_up(Slot& slot, TimePoint now, Hold& hold) {
        const Fault fault = reason_to_give_up(slot, now);
        Channel* channel = slot.channel();
        if (channel == nullptr) {
            queue.remove(slot);
            return slot.settle(fault, hold);
        }
        const bool late = slot.limit().has_passed(now);
        if (!late) sessions.note_forgotten(*channel, now);
        if (now >= slot.limit().deadline()) channel->note_missed_deadline(now);
        const Recall* undoing = late ? slot.recall() : nullptr;
        channel->abandon(slot);
        slot.settle(fault, hold);  // first: memory may run out behind it
        if (undoing != nullptr) recall(*channel, *undoing, hold);
        if (!channel->retired && (!late || channel->is_overdue(now))) {
            sessions.note_failure(*channel, fault);
            if (sessions.may_replace_one()) sessions.retire(*channel);
        }
    }

    /// The same for all that are late and have not been sent, in one step.
    void give_up_unsent(TimePoint now, Hold& hold) {
        queue.take_out([&](Slot& slot) {
            const bool late = slot.is_late(now);
            if (late) settle_late(slot, now, hold);
            return late;
        });
    }

    /// Ends a call that has not been sent, since nobody needs it any more. The caller takes it out of the queue.
    void withdraw(Slot& slot, Hold& hold) const noexcept {
        settle_unsent(slot, hold, [this] {
            return unsent(Errc::not_sent_in_time, "it was not needed any more before it could be sent");
        });
    }

    /// Nobody waits for that call any more; it is not recalled.
    void abandon(Slot& slot) noexcept {
        if (slot.channel() != nullptr) slot.channel()->abandon(slot);
        queue.remove(slot);
    }

    /// Sends what has been accepted, and all that waits, in one piece. REQUIRES: nobody is writing.
    void send(Channel& channel, TimePoint now, Hold& hold) {
        if (!channel.retired) load_queue(channel, now, hold);
        flush(channel, hold);
    }

    /// Takes in what has come while nobody listened, late replies or the end, before anything else is sent. REQUIRES: nobody
    /// is reading.
    void look(Channel& channel, TimePoint now, const Limit& limit, Hold& hold) {
        channel.note_look(now);
        const Taken looking{channel.looking};
        bool came = false;
        {
            const Part part{channel.reading, hold};
            came = channel.receive();
        }
        deliver(channel, limit, hold);
        if (came) channel.suspect = true;  // there may be more, such as the end
    }

    /// Hands out the replies that have been received. Where a session has ended without any, it may take until `limit` to
    /// find out why.
    void deliver(Channel& channel, const Limit& limit, Hold& hold) {
        std::optional<Ending> ending = channel.take_ending();
        if (!channel.replies().empty()) {
            for (Reply& reply : channel.replies()) {
                if (!channel.proven && reply.is(Reply::Kind::error) && refuses_the_connection(reply.text())) {
                    const Fault refusal = sessions.server().refusal(reply.text());
                    channel.replies().clear();
                    return bury(channel, refusal, hold);
                }
                sessions.judge(channel, reply);
                if (Slot* asker = channel.take_first()) asker->settle(std::move(reply), channel.number, hold);
            }
            channel.replies().clear();
            if (channel.under_way() != 0) channel.note_heard(SteadyClock::now());
        }
        if (ending) return end(channel, *ending, limit, hold);
        // A reply may have shown that the server is of no use: who meant to go on there must go elsewhere.
        if (channel.retired && sessions.current() == nullptr) queue.call_sender(hold);
    }

    /// For a thread that leaves: what it did for others somebody else must do now. The mutex is free then.
    void hand_on(Hold& hold) noexcept {
        const std::unique_ptr<Channel> dead = sessions.take_dead();  // closed when the mutex is free
        sessions.call_waiters(hold);
        const Channel* current = sessions.current();
        if (!queue.is_empty() && !(current != nullptr ? current->writing : sessions.connecting())) {
            queue.call_sender(hold);
        }
        hold.release();
    }

  private:
    void settle_late(Slot& slot, TimePoint now, Hold& hold) const noexcept {
        settle_unsent(slot, hold, [&] { return reason_to_give_up(slot, now); });
    }

    template <typename Reason>
    static void settle_unsent(Slot& slot, Hold& hold, Reason reason) noexcept {
        try {
            slot.settle(reason(), hold);
        } catch (const std::bad_alloc&) {
            slot.settle_without_memory(hold);
        }
    }

    [[nodiscard]] Fault reason_to_give_up(const Slot& slot, TimePoint now) const {
        const bool sent = slot.channel() != nullptr;
        if (slot.limit().is_stopped()) {
            return cancelled(sent ? Fault::Delivery::maybe_executed : Fault::Delivery::not_sent);
        }
        if (!sent && sessions.current() == nullptr) {
            if (const Fault* wrong = sessions.outage().wrong_server()) return *wrong;
            if (sessions.connecting()) return sessions.server().not_yet();
            return unsent(Errc::connect_timeout, "no connection before the deadline");
        }
        if (!sent) return unsent(Errc::not_sent_in_time, "the deadline came before it could be sent");
        if (slot.limit().has_passed(now)) {
            return Fault::maybe_executed(sessions.server().where() + "no answer before the deadline",
                                         Errc::no_answer);
        }
        return Fault::maybe_executed(
            sessions.server().where() + "no answer on a connection that had been idle: it seems to be dead",
            Errc::connection_lost);
    }

    /// Sends what undoes a command that was given up, behind it.
    void recall(Channel& channel, const Recall& undoing, Hold& hold) {
        try {
            channel.add(undoing.command());
        } catch (const std::bad_alloc&) {
            return;  // the lock's TTL ends what it would have ended
        }
        if (channel.can_send()) flush(channel, hold);
    }

    void load_queue(Channel& channel, TimePoint now, Hold& hold) {
        channel.open(now);
        queue.empty_into([&](Slot& each) {
            // Not every thread is there to take its own out in time.
            if (each.limit().has_passed(now)) return settle_late(each, now, hold);
            try {
                channel.add(each);
                if (each.patience() != (Deadline::max)()) each.call(hold);  // it meant to sleep for longer
            } catch (const std::bad_alloc&) {
                each.settle_without_memory(hold);
            }
        });
    }

    static void flush(Channel& channel, Hold& hold) {
        channel.load();
        const auto send = [&] {
            const Part part{channel.writing, hold};
            return channel.send();
        };
        channel.note_sent(send());
    }

    // ---- the end of a session -------------------------------------------------------------------------

    void end(Channel& channel, const Ending& ending, const Limit& limit, Hold& hold) {
        sessions.retire(channel);
        channel.close_off();
        const std::optional<Fault> stranger = sessions.find_stranger(channel, ending, limit, hold);
        bury(channel,
             stranger ? *stranger
                      : Fault::maybe_executed(sessions.server().where() + ending.error, ending.code),
             hold);
    }

    /// Tells all who wait on a session the fault with which it has ended.
    void bury(Channel& channel, const Fault& fault, Hold& hold) {
        sessions.retire(channel);
        channel.close_off();
        sessions.note_failure(channel, fault);
        const Fault never_sent =
            Fault::not_sent(Errc::unreachable, fault.message);  // while nobody is taken out yet
        const bool turned_away = fault.delivery == Fault::Delivery::not_sent;
        while (channel.under_way() != 0) {
            const bool maybe_sent = channel.has_sent_first();
            Slot* slot = channel.take_first();
            if (slot == nullptr) continue;
            if (maybe_sent || turned_away) {
                slot->settle(fault, hold);
            } else if (channel.proven) {
                send_elsewhere(*slot, hold);
            } else {
                slot->settle(never_sent, hold);
            }
        }
    }

    /// Not a byte of it went out, so it is no repetition.
    void send_elsewhere(Slot& slot, Hold& hold) {
        slot.leave_channel();
        try {
            queue.add(slot);
        } catch (const std::bad_alloc&) {
            slot.settle_without_memory(hold);
        }
    }
};

}  // namespace kunci::hiredis_detail
