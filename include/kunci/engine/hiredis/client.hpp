#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/detail/cancellation.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/hiredis/adaptive_yield.hpp>
#include <kunci/engine/hiredis/caller.hpp>
#include <kunci/engine/hiredis/channel.hpp>
#include <kunci/engine/hiredis/dispatcher.hpp>
#include <kunci/engine/hiredis/outage.hpp>
#include <kunci/engine/hiredis/renewal.hpp>
#include <kunci/engine/hiredis/slot.hpp>
#include <kunci/engine/hiredis/target.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <poll.h>
#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <new>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>

namespace kunci::hiredis_detail {

/// One server for many threads. It has threads of its own only to connect: for calls that cannot wait for that, and to replace
/// a session that grows too old.
///
/// Every call has a slot, and the threads that call do the work for each other: whoever finds nobody sending sends all
/// commands that wait, in one piece; whoever finds nobody receiving takes in the replies for all, until its own has come;
/// and one connects, if that is needed. The others sleep. Who leaves calls another to take over what he did. So a lone
/// caller does what he would do with the socket to himself, and many share the cost of each write and read.
class Client {
  public:
    explicit Client(const Target& target)
        : dispatcher_{target}, renewal_{dispatcher_, checked_max_connection_age(target.options)} {}
    Client(const Client&) = delete;
    Client& operator=(const Client&) = delete;
    ~Client() {
        const detail::CancellationDeferred deferred;
        stop_.request_stop();
        if (helper_.joinable()) helper_.join();
    }

    /// In a forked child, instead of destroying it.
    void leave_to_parent() noexcept { dispatcher_.sessions.leave_to_parent(); }

    /// "host:port/db", or the path of the Unix socket.
    [[nodiscard]] const std::string& address() const noexcept {
        return dispatcher_.sessions.server().address();
    }

    /// As the requirements of a connection say; `recall` may be null. Thread-safe.
    [[nodiscard]] Outcome execute(const Command& command, const Limit& limit, const Recall* recall) {
        Caller caller{command, recall, limit, SteadyClock::now()};
        if (limit.has_passed(caller.now())) {
            if (limit.is_stopped()) return dispatcher_.cancelled(Fault::Delivery::not_sent);
            return dispatcher_.unsent(Errc::not_sent_in_time,
                                      "the deadline had passed before it could be sent");
        }
        {
            CallScope scope{*this, caller};
            while (!caller.is_settled()) {
                if (caller.is_late(caller.now())) {
                    dispatcher_.give_up(caller, caller.now(), scope.lock);
                } else {
                    advance(caller, scope.lock);
                }
            }
        }
        return caller.take();
    }

    /// Further commands go to a new session. Thread-safe.
    void reconnect() noexcept {
        ClientLock lock{dispatcher_.mutex};
        Channel* channel = dispatcher_.sessions.current();
        if (channel != nullptr && dispatcher_.sessions.may_replace_one())
            dispatcher_.sessions.retire(*channel);
        dispatcher_.hand_over(lock);
    }

    /// For who has many calls under way.
    [[nodiscard]] Dispatcher& dispatcher() noexcept { return dispatcher_; }

    /// Lets a thread of its own connect until the deadline, or for the `ConnectTime`, unless one does already. It also waits for the
    /// first reply, since only that shows whether the server is of use, or what it is instead.
    /// Needs the mutex. The fault if there can be no thread.
    [[nodiscard]] std::optional<Fault> connect_for_others(Deadline deadline) {
        if (helping_) return std::nullopt;
        try {
            if (helper_.joinable()) helper_.join();  // it needs the mutex no more
            helper_ = detail::start_thread([this, deadline] { help(deadline); });
        } catch (const std::system_error& error) {
            return dispatcher_.unsent(Errc::unreachable,
                                      std::string{"no thread to connect: "} + error.what());
        }
        helping_ = true;
        return std::nullopt;
    }
    [[nodiscard]] bool is_connecting_for_others() const noexcept { return helping_; }

  private:
    void help(Deadline deadline) noexcept {
        const std::stop_token stop = stop_.get_token();
        const Command none{""};
        Caller helper{none, nullptr, {deadline, &stop}, SteadyClock::now()};
        ClientLock lock{dispatcher_.mutex};
        try {
            while (!helper.is_settled() && !helper.is_late(helper.now()) && help_on(helper, lock)) {
            }
        } catch (const std::bad_alloc&) {  // NOLINT(bugprone-empty-catch): who still waits is called
        }
        helping_ = false;
        dispatcher_.hand_over(lock);
    }

    /// The next step of a caller that has no command. Returns false if there is none.
    [[nodiscard]] bool help_on(Caller& helper, ClientLock& lock) {
        Channel* channel = dispatcher_.sessions.current();
        if (channel == nullptr) {
            if (dispatcher_.queue.is_empty() || dispatcher_.sessions.connecting()) return false;
            if (!may_connect(helper, lock)) return true;
            const Deadline end =
                dispatcher_.sessions.connect_time().end(helper.now(), helper.limit().deadline());
            connect(helper, {end, helper.limit().stop()}, lock);
            return true;
        }
        if (channel->proven || channel->reading) return false;
        if (!dispatcher_.queue.is_empty() && channel->can_send()) {
            dispatcher_.send(*channel, helper.now(), lock);
        } else if (channel->awaited() != 0) {
            read(*channel, helper, lock);
        } else {
            return false;
        }
        return true;
    }

    /// A call from its place in the queue until its thread leaves, in whatever way.
    struct CallScope {
        CallScope(Client& c, Caller& s) : client{c}, caller{s}, lock{c.dispatcher_.mutex} {
            client.dispatcher_.queue.add(caller);
        }
        CallScope(const CallScope&) = delete;
        CallScope& operator=(const CallScope&) = delete;
        ~CallScope() { client.leave(caller, lock); }

        Client& client;
        Caller& caller;
        ClientLock lock;
    };

    /// Does what is to be done next and nobody else does, or sleeps.
    void advance(Caller& caller, ClientLock& lock) {
        const bool sent = caller.channel() != nullptr;
        Channel* channel = sent ? caller.channel() : dispatcher_.sessions.current();
        if (channel == nullptr) return reach_server(caller, lock);
        if (!sent && channel->needs_poll(caller.now())) {
            return dispatcher_.poll_input(*channel, caller.now(), caller.limit(), lock);
        }
        if (!sent && channel->is_overdue(caller.now()) && dispatcher_.sessions.may_replace_one()) {
            return dispatcher_.sessions.retire(*channel);
        }
        if ((!sent || channel->has_unsent()) && channel->can_send()) return write(*channel, caller, lock);
        if (!channel->reading && (sent || channel->is_broken())) return read(*channel, caller, lock);
        if (channel->wants_writer() && channel->is_blocked()) return await_room(*channel, caller, lock);
        caller.sleep(lock, (Deadline::max)(), channel->is_contended() ? &yielder_ : nullptr);
    }

    void leave(Caller& caller, ClientLock& lock) noexcept {
        if (!lock.is_held()) {
            if (caller.is_settled()) return;  // it slept, so it did nothing for others
            lock.lock();
        }
        if (!caller.is_settled()) dispatcher_.abandon(caller);  // an exception, or a cancelled thread
        dispatcher_.hand_over(lock);
    }

    void reach_server(Caller& caller, ClientLock& lock) {
        if (!may_connect(caller, lock)) return;
        if (dispatcher_.sessions.connect_time().outlasts(caller.limit(), caller.now())) {
            const bool has_thread = !connect_for_others(caller.limit().deadline());
            if (has_thread) return caller.sleep(lock, (Deadline::max)());
        }
        connect(caller, caller.limit(), lock);
    }

    /// Whether it is time for an attempt. If not, the caller has slept, or has been told what the last one came to.
    [[nodiscard]] bool may_connect(Caller& caller, ClientLock& lock) {
        const Outage& outage = dispatcher_.sessions.outage();
        if (const Fault* last = outage.answer(caller.now(), caller.limit().deadline())) {
            dispatcher_.queue.remove(caller);
            caller.settle(*last, lock);
            return false;
        }
        const bool another_does = dispatcher_.sessions.connecting();
        if (!another_does && caller.now() >= outage.retry_at()) return true;
        caller.sleep(lock, another_does ? (Deadline::max)() : outage.retry_at());
        return false;
    }

    void connect(Caller& caller, const Limit& limit, ClientLock& lock) {
        dispatcher_.queue.note_attempt();
        std::optional<Fault> fault = renewal_.start();
        if (!fault) fault = dispatcher_.sessions.connect(caller, limit, lock);
        if (!fault) return;
        if (limit.has_passed(caller.now())) {  // others may have more time
            dispatcher_.queue.remove(caller);
            caller.settle(*fault, lock);
        } else {
            dispatcher_.queue.take_out([&](Slot& each) {
                const bool concerned = each.awaits_attempt;
                if (concerned) each.settle(*fault, lock);
                return concerned;
            });
        }
    }

    /// Sends all that waits, in one piece, and what comes in the meantime.
    void write(Channel& channel, const Caller& caller, ClientLock& lock) {
        do {
            // The others of a crowd are about to call, too: one write for all is cheaper than one for each.
            if (channel.is_contended()) {
                const ScopedRole role{channel.writing, lock};
                yielder_.yield();
            }
            if (channel.is_broken()) return;
            dispatcher_.send(channel, caller.now(), lock);
        } while (!channel.is_blocked() &&
                 (channel.has_unsent() ||
                  (!caller.is_settled() && !channel.retired && !dispatcher_.queue.is_empty())));
    }

    static void await_room(Channel& channel, Caller& caller, ClientLock& lock) {
        const Limit limit = wait_limit(caller);
        short ready = 0;
        {
            const ScopedRole role{channel.writing, lock};
            ready = wait_ready(channel.session().fd(), POLLOUT, limit);
        }
        if (ready != 0) channel.note_room();
        caller.update_now();
    }

    /// Waits for replies, and hands them out.
    void read(Channel& channel, Caller& caller, ClientLock& lock) {
        const bool wants_room = channel.is_blocked() && !channel.writing;
        const auto events = static_cast<short>(wants_room ? POLLIN | POLLOUT : POLLIN);
        const bool broken = channel.is_broken();  // then there may be last words, but nothing to wait for
        const Limit limit = wait_limit(caller);
        short ready = 0;
        {
            const ScopedRole role{channel.reading, lock};
            if (broken) {
                channel.receive();
            } else {
                ready = listen(channel, events, limit, caller.now());
            }
        }
        if ((ready & POLLOUT) != 0) channel.note_room();
        dispatcher_.deliver(channel, caller.limit(), lock);
        if (!caller.is_settled()) caller.update_now();
    }

    /// Waits for one of the events until the limit, and takes in what has come. Returns what poll(2) has seen, if it was needed.
    [[nodiscard]] static short listen(Channel& channel, short events, const Limit& limit, TimePoint now) {
        ::pthread_testcancel();  // prompt replies would leave no other point for that
        // Most replies come soon: then it takes one call to the kernel instead of two.
        const bool has_time = events == POLLIN && limit.longest_sleep(now) >= 2 * brief_wait;
        if (has_time && channel.receive(Wait::briefly)) return 0;
        const short ready = wait_ready(channel.session().fd(), events, limit);
        if ((ready & ~POLLOUT) != 0) channel.receive();
        return ready;
    }

    /// So long one thread waits before it looks whether there is something else to do.
    [[nodiscard]] static Limit wait_limit(const Caller& caller) {
        constexpr Duration longest = std::chrono::milliseconds{50};
        return caller.limit().or_at((std::min)(caller.reply_deadline(), caller.now() + longest));
    }

    Dispatcher dispatcher_;
    AdaptiveYield yielder_;
    std::stop_source stop_;
    bool helping_ = false;  // guarded by the mutex, as is the thread until the destructor
    std::thread helper_;
    Renewal renewal_;
};

}  // namespace kunci::hiredis_detail
