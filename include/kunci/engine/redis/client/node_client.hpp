#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/is_locked.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/redis/client/caller.hpp>
#include <kunci/engine/redis/client/dispatcher.hpp>
#include <kunci/engine/redis/client/name_watch.hpp>
#include <kunci/engine/redis/client/pending_call.hpp>
#include <kunci/engine/redis/client/pipeline.hpp>
#include <kunci/engine/redis/client/renewal.hpp>
#include <kunci/engine/redis/client/sessions.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <poll.h>
#include <pthread.h>

#include <algorithm>
#include <new>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>

namespace kunci::detail::redis {

/// Implements `HiredisConnection`: a client for one server, shared by many threads.
///
/// There is no I/O thread. Each call is a `PendingCall`, and the calling threads share the work in three roles:
/// - The writer sends all queued commands in one write.
/// - The reader reads the replies for all callers, until its own has arrived.
/// - One thread connects, if there is no session.
///
/// A caller takes a role that is needed and free, and sleeps otherwise. A caller that leaves notifies another
/// one to take over its role. So a single caller works as if it owned the socket, and many callers share the
/// cost of each write and read.
///
/// The client starts threads only to connect: for calls that cannot wait for the attempt, to replace a
/// session that is getting too old, and to follow the server's name. "The mutex" is `Dispatcher::mutex`.
class NodeClient final : public FailoverListener {
  public:
    /// See `Route`.
    NodeClient(const Target& target, MasterFinder* finder)
        : dispatcher_{target, finder},
          renewal_{dispatcher_, checked_max_connection_age(target.options)},
          name_watch_{dispatcher_, target, finder} {}
    NodeClient(const NodeClient&) = delete;
    NodeClient& operator=(const NodeClient&) = delete;
    ~NodeClient() {
        const os::CancellationDeferred deferred;
        stop_.request_stop();
        if (helper_.joinable()) helper_.join();
    }

    /// Executes the command as the Connection requirements specify. `recall` may be null. Thread-safe.
    /// `is_asking`: see `PendingCall`.
    [[nodiscard]] Outcome execute(const Command& command, const Limit& limit, const Recall* recall,
                                  bool is_asking = false) {
        Caller caller{command, recall, limit, SteadyClock::now()};
        caller.is_asking = is_asking;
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

    /// Makes further commands use a new session, unless the limit on open sessions is reached. Thread-safe.
    void reconnect() noexcept {
        ClientLock lock{dispatcher_.mutex};
        if (Pipeline* pipeline = dispatcher_.sessions.current())
            dispatcher_.sessions.try_to_retire(*pipeline);
        dispatcher_.hand_over(lock);
    }

    /// For `Multiplexer`, which keeps many calls in flight.
    [[nodiscard]] Dispatcher& dispatcher() noexcept { return dispatcher_; }
    [[nodiscard]] NameWatch& name_watch() noexcept { return name_watch_; }

    /// Starts the helper thread unless it is running. The helper connects until `deadline`, or longer if
    /// `ConnectTime` allows. It also waits for the first reply, because only that shows whether the server is
    /// a usable Redis. Returns a fault if the thread cannot be started.
    [[nodiscard]] std::optional<Fault> connect_for_others(Deadline deadline) {
        KUNCI_ASSERT(is_locked(dispatcher_.mutex));
        if (helping_) return std::nullopt;
        try {
            if (helper_.joinable()) helper_.join();  // the old helper no longer needs the mutex
            helper_ = start_thread([this, deadline] { help(deadline); });
        } catch (const std::system_error& error) {
            return dispatcher_.unsent(Errc::unreachable,
                                      std::string{"no thread to connect: "} + error.what());
        }
        helping_ = true;
        return std::nullopt;
    }
    [[nodiscard]] bool is_connecting_for_others() const noexcept { return helping_; }

    /// Call it before any other listener: those send commands that must not reach the old master.
    void on_failover() noexcept override {
        ClientLock lock{dispatcher_.mutex};
        dispatcher_.sessions.leave_old_master();
        dispatcher_.hand_over(lock);
    }

  private:
    // NOLINTNEXTLINE(bugprone-exception-escape): the constructor has refused unusable certificates
    void help(Deadline deadline) noexcept {
        const std::stop_token stop = stop_.get_token();
        const Command none{""};
        Caller helper{none, nullptr, {deadline, &stop}, SteadyClock::now()};
        ClientLock lock{dispatcher_.mutex};
        try {
            while (!helper.is_settled() && !helper.is_late(helper.now()) && help_on(helper, lock)) {
            }
        } catch (const std::bad_alloc&) {  // NOLINT(bugprone-empty-catch): waiters are notified below
        }
        helping_ = false;
        dispatcher_.hand_over(lock);
    }

    /// Runs the next step of the helper, a caller without a command. Returns false if nothing is left to do.
    [[nodiscard]] bool help_on(Caller& helper, ClientLock& lock) {
        Pipeline* pipeline = dispatcher_.sessions.current();
        if (pipeline == nullptr) {
            if (dispatcher_.queue.is_empty() || dispatcher_.sessions.connecting()) return false;
            if (!may_connect(helper, lock)) return true;
            const Deadline end =
                dispatcher_.sessions.connect_time().end(helper.now(), helper.limit().deadline());
            connect(helper, {end, helper.limit().stop()}, lock);
            return true;
        }
        if (pipeline->proven || pipeline->reading) return false;
        if ((!dispatcher_.queue.is_empty() || pipeline->has_unsent()) && pipeline->can_send()) {
            dispatcher_.send(*pipeline, helper.now(), lock);
        } else if (pipeline->awaited() != 0) {
            read(*pipeline, helper, lock);
        } else {
            return false;
        }
        return true;
    }

    /// Locks the mutex and enqueues a call. Calls `leave()` on every exit, also on an exception or a
    /// cancellation.
    struct CallScope {
        CallScope(NodeClient& c, Caller& s) : client{c}, caller{s}, lock{c.dispatcher_.mutex} {
            client.dispatcher_.queue.add(caller);
        }
        CallScope(const CallScope&) = delete;
        CallScope& operator=(const CallScope&) = delete;
        ~CallScope() { client.leave(caller, lock); }

        NodeClient& client;
        Caller& caller;
        ClientLock lock;
    };

    /// Does the next piece of work that no other thread is doing. Sleeps if there is none.
    void advance(Caller& caller, ClientLock& lock) {
        const bool sent = caller.pipeline() != nullptr;
        Pipeline* pipeline = sent ? caller.pipeline() : dispatcher_.sessions.current();
        if (pipeline == nullptr) return reach_server(caller, lock);
        if (!sent && dispatcher_.poll_or_retire(*pipeline, caller.now(), caller.limit(), lock)) return;
        if ((!sent || pipeline->has_unsent()) && pipeline->can_send()) return write(*pipeline, caller, lock);
        if (!pipeline->reading && (sent || pipeline->is_broken())) return read(*pipeline, caller, lock);
        if (pipeline->wants_writer() && pipeline->is_blocked()) return await_room(*pipeline, caller, lock);
        caller.sleep(lock, Deadline::max(), pipeline->is_contended() ? &yielder_ : nullptr);
    }

    void leave(Caller& caller, ClientLock& lock) noexcept {
        if (!lock.is_held()) {
            if (caller.is_settled()) return;  // the thread was asleep, so it has no role to hand over
            lock.lock();
        }
        if (!caller.is_settled()) dispatcher_.abandon(caller);  // an exception, or a cancelled thread
        dispatcher_.hand_over(lock);
    }

    void reach_server(Caller& caller, ClientLock& lock) {
        if (!may_connect(caller, lock)) return;
        if (dispatcher_.sessions.connect_time().outlasts(caller.limit(), caller.now())) {
            const bool has_thread = !connect_for_others(caller.limit().deadline());
            if (has_thread) return caller.sleep(lock, Deadline::max());
        }
        connect(caller, caller.limit(), lock);
    }

    /// Returns true if the caller should connect now. Otherwise the caller has slept, or has been settled
    /// with the fault of the last attempt.
    [[nodiscard]] bool may_connect(Caller& caller, ClientLock& lock) {
        const Sessions& sessions = dispatcher_.sessions;
        if (const Fault* last = sessions.outage().answer(caller.now(), caller.limit().deadline())) {
            dispatcher_.queue.remove(caller);
            caller.settle(*last, lock);
            return false;
        }
        if (caller.now() >= sessions.next_attempt()) return true;
        caller.sleep(lock, sessions.next_attempt());
        return false;
    }

    void connect(Caller& caller, const Limit& limit, ClientLock& lock) {
        dispatcher_.queue.note_attempt();
        std::optional<Fault> fault = renewal_.start();
        if (!fault) fault = dispatcher_.sessions.connect(caller, limit, lock);
        if (!fault) return;
        if (has_timed_out(*fault, limit, caller.now())) {  // fail only this call: others may have more time
            dispatcher_.queue.remove(caller);
            return caller.settle(*fault, lock);
        }
        dispatcher_.queue.fail(
            lock, [&](const PendingCall& each) { return each.awaits_attempt ? &*fault : nullptr; });
    }

    /// Sends all queued commands in one write. Repeats for commands that are enqueued meanwhile.
    void write(Pipeline& pipeline, const Caller& caller, ClientLock& lock) {
        do {
            // Other callers are about to enqueue too. One write for all is cheaper than one for each.
            if (pipeline.is_contended()) {
                const ScopedRole role{pipeline.writing, lock};
                yielder_.yield();
            }
            if (pipeline.is_broken()) return;
            name_watch_.note_use(caller.now());
            dispatcher_.send(pipeline, caller.now(), lock);
        } while (!pipeline.is_blocked() &&
                 (pipeline.has_unsent() ||
                  (!caller.is_settled() && !pipeline.retired && !dispatcher_.queue.is_empty())));
    }

    static void await_room(Pipeline& pipeline, Caller& caller, ClientLock& lock) {
        const Limit limit = wait_limit(caller);
        short ready = 0;
        {
            const ScopedRole role{pipeline.writing, lock};
            ready = wait_ready(pipeline.session().fd(), POLLOUT, limit);
        }
        if (ready != 0) pipeline.note_room();
        caller.update_now();
    }

    /// Waits for replies and delivers them.
    void read(Pipeline& pipeline, Caller& caller, ClientLock& lock) {
        const bool wants_room = pipeline.is_blocked() && !pipeline.writing;
        const auto events = static_cast<short>(wants_room ? POLLIN | POLLOUT : POLLIN);
        const bool broken = pipeline.is_broken();  // if so, read what is left, but do not wait
        const Limit limit = wait_limit(caller);
        const bool reads_first = !is_slow_ && limit.longest_sleep(caller.now()) >= 2 * brief_wait;
        short ready = 0;
        {
            const ScopedRole role{pipeline.reading, lock};
            if (broken) {
                pipeline.receive();
            } else {
                ready = listen(pipeline, events, limit, reads_first);
            }
        }
        if ((ready & POLLOUT) != 0) pipeline.note_room();
        dispatcher_.deliver(pipeline, caller.limit(), lock);
        if (!caller.is_settled()) caller.update_now();
        is_slow_ = caller.now() >= limit.deadline();
    }

    /// Waits until `limit` for one of `events`, and reads the available input. Returns the events that
    /// poll(2) reported, or 0 if it was not needed.
    [[nodiscard]] static short listen(Pipeline& pipeline, short events, const Limit& limit,
                                      bool reads_first) {
        ::pthread_testcancel();  // with prompt replies, this is the only cancellation point
        // Most replies arrive soon. A brief blocking read then takes one system call instead of two.
        if (reads_first && events == POLLIN && pipeline.receive(Blocking::briefly)) return 0;
        const short ready = wait_ready(pipeline.session().fd(), events, limit);
        if ((ready & ~POLLOUT) != 0) pipeline.receive();
        return ready;
    }

    /// How long a thread waits on the socket before it checks for other work.
    [[nodiscard]] static Limit wait_limit(const Caller& caller) {
        return caller.limit().or_at(
            std::min(caller.reply_deadline(), caller.now() + Limit::longest_without_wakeup));
    }

    Dispatcher dispatcher_;
    AdaptiveYield yielder_;
    std::stop_source stop_;
    bool is_slow_ = false;  // the last read has timed out; guarded by the mutex
    bool helping_ = false;  // guarded by the mutex, as is the thread until the destructor
    std::thread helper_;
    Renewal renewal_;
    NameWatch name_watch_;
};

}  // namespace kunci::detail::redis
