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
        : traffic_{target}, renewal_{traffic_, checked_max_connection_age(target.options)} {}
    Client(const Client&) = delete;
    Client& operator=(const Client&) = delete;
    ~Client() {
        const detail::CancellationDeferred deferred;
        stop_.request_stop();
        if (helper_.joinable()) helper_.join();
    }

    /// In a forked child, instead of destroying it.
    void leave_to_parent() noexcept { traffic_.sessions.leave_to_parent(); }

    /// "host:port/db", or the path of the Unix socket.
    [[nodiscard]] const std::string& address() const noexcept { return traffic_.sessions.server().address(); }

    /// As the requirements of a connection say; `recall` may be null. Thread-safe.
    [[nodiscard]] Outcome execute(const Command& command, const Limit& limit, const Recall* recall) {
        Caller caller{command, recall, limit, SteadyClock::now()};
        if (limit.has_passed(caller.now())) {
            if (limit.is_stopped()) return traffic_.cancelled(Fault::Delivery::not_sent);
            return traffic_.unsent(Errc::not_sent_in_time, "the deadline had passed before it could be sent");
        }
        {
            Visit visit{*this, caller};
            while (!caller.is_settled()) {
                if (caller.is_late(caller.now())) {
                    traffic_.give_up(caller, caller.now(), visit.hold);
                } else {
                    advance(caller, visit.hold);
                }
            }
        }
        return caller.take();
    }

    /// Further commands go to a new session. Thread-safe.
    void reconnect() noexcept {
        Hold hold{traffic_.mutex};
        Channel* channel = traffic_.sessions.current();
        if (channel != nullptr && traffic_.sessions.may_replace_one()) traffic_.sessions.retire(*channel);
        traffic_.hand_on(hold);
    }

    /// For who has many calls under way.
    [[nodiscard]] Dispatcher& traffic() noexcept { return traffic_; }

    /// Lets a thread of its own connect until the deadline, or for the `ConnectTime`, unless one does already. It also waits for the
    /// first reply, since only that shows whether the server is of use, or what it is instead.
    /// Needs the mutex. The fault if there can be no thread.
    [[nodiscard]] std::optional<Fault> connect_for_others(Deadline deadline) {
        if (helping_) return std::nullopt;
        try {
            if (helper_.joinable()) helper_.join();  // it needs the mutex no more
            helper_ = detail::start_thread([this, deadline] { help(deadline); });
        } catch (const std::system_error& error) {
            return traffic_.unsent(Errc::unreachable, std::string{"no thread to connect: "} + error.what());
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
        Hold hold{traffic_.mutex};
        try {
            while (!helper.is_settled() && !helper.is_late(helper.now()) && help_on(helper, hold)) {
            }
        } catch (const std::bad_alloc&) {  // NOLINT(bugprone-empty-catch): who still waits is called
        }
        helping_ = false;
        traffic_.hand_on(hold);
    }

    /// The next step of a caller that has no command. Returns false if there is none.
    [[nodiscard]] bool help_on(Caller& helper, Hold& hold) {
        Channel* channel = traffic_.sessions.current();
        if (channel == nullptr) {
            if (traffic_.queue.is_empty() || traffic_.sessions.connecting()) return false;
            if (!may_connect(helper, hold)) return true;
            const Deadline end =
                traffic_.sessions.connect_time().end(helper.now(), helper.limit().deadline());
            connect(helper, {end, helper.limit().stop()}, hold);
            return true;
        }
        if (channel->proven || channel->reading) return false;
        if (!traffic_.queue.is_empty() && channel->can_send()) {
            traffic_.send(*channel, helper.now(), hold);
        } else if (channel->awaited() != 0) {
            read(*channel, helper, hold);
        } else {
            return false;
        }
        return true;
    }

    /// A call from its place in the queue until its thread leaves, in whatever way.
    struct Visit {
        Visit(Client& c, Caller& s) : client{c}, caller{s}, hold{c.traffic_.mutex} {
            client.traffic_.queue.add(caller);
        }
        Visit(const Visit&) = delete;
        Visit& operator=(const Visit&) = delete;
        ~Visit() { client.leave(caller, hold); }

        Client& client;
        Caller& caller;
        Hold hold;
    };

    /// Does what is to be done next and nobody else does, or sleeps.
    void advance(Caller& caller, Hold& hold) {
        const bool sent = caller.channel() != nullptr;
        Channel* channel = sent ? caller.channel() : traffic_.sessions.current();
        if (channel == nullptr) return reach_server(caller, hold);
        if (!sent && channel->wants_a_look(caller.now())) {
            return traffic_.look(*channel, caller.now(), caller.limit(), hold);
        }
        if (!sent && channel->is_overdue(caller.now()) && traffic_.sessions.may_replace_one()) {
            return traffic_.sessions.retire(*channel);
        }
        if ((!sent || channel->has_unsent()) && channel->can_send()) return write(*channel, caller, hold);
        if (!channel->reading && (sent || channel->is_broken())) return read(*channel, caller, hold);
        if (channel->wants_writer() && channel->is_blocked()) return await_room(*channel, caller, hold);
        caller.sleep(hold, (Deadline::max)(), channel->is_crowded() ? &yielder_ : nullptr);
    }

    void leave(Caller& caller, Hold& hold) noexcept {
        if (!hold.is_held()) {
            if (caller.is_settled()) return;  // it slept, so it did nothing for others
            hold.regain();
        }
        if (!caller.is_settled()) traffic_.abandon(caller);  // an exception, or a cancelled thread
        traffic_.hand_on(hold);
    }

    void reach_server(Caller& caller, Hold& hold) {
        if (!may_connect(caller, hold)) return;
        if (traffic_.sessions.connect_time().outlasts(caller.limit(), caller.now())) {
            const bool has_thread = !connect_for_others(caller.limit().deadline());
            if (has_thread) return caller.sleep(hold, (Deadline::max)());
        }
        connect(caller, caller.limit(), hold);
    }

    /// Whether it is time for an attempt. If not, the caller has slept, or has been told what the last one came to.
    [[nodiscard]] bool may_connect(Caller& caller, Hold& hold) {
        const Outage& outage = traffic_.sessions.outage();
        if (const Fault* last = outage.answer(caller.now(), caller.limit().deadline())) {
            traffic_.queue.remove(caller);
            caller.settle(*last, hold);
            return false;
        }
        const bool another_does = traffic_.sessions.connecting();
        if (!another_does && caller.now() >= outage.retry_at()) return true;
        caller.sleep(hold, another_does ? (Deadline::max)() : outage.retry_at());
        return false;
    }

    void connect(Caller& caller, const Limit& limit, Hold& hold) {
        traffic_.queue.note_attempt();
        std::optional<Fault> fault = renewal_.start();
        if (!fault) fault = traffic_.sessions.connect(caller, limit, hold);
        if (!fault) return;
        if (limit.has_passed(caller.now())) {  // others may have more time
            traffic_.queue.remove(caller);
            caller.settle(*fault, hold);
        } else {
            traffic_.queue.take_out([&](Slot& each) {
                const bool concerned = each.awaits_attempt;
                if (concerned) each.settle(*fault, hold);
                return concerned;
            });
        }
    }

    /// Sends all that waits, in one piece, and what comes in the meantime.
    void write(Channel& channel, const Caller& caller, Hold& hold) {
        do {
            // The others of a crowd are about to call, too: one write for all is cheaper than one for each.
            if (channel.is_crowded()) {
                const Part part{channel.writing, hold};
                yielder_.let_others_go_first();
            }
            if (channel.is_broken()) return;
            traffic_.send(channel, caller.now(), hold);
        } while (!channel.is_blocked() &&
                 (channel.has_unsent() ||
                  (!caller.is_settled() && !channel.retired && !traffic_.queue.is_empty())));
    }

    static void await_room(Channel& channel, Caller& caller, Hold& hold) {
        const Limit limit = patience(caller);
        short ready = 0;
        {
            const Part part{channel.writing, hold};
            ready = wait_ready(channel.session().fd(), POLLOUT, limit);
        }
        if (ready != 0) channel.note_room();
        caller.look_at_clock();
    }

    /// Waits for replies, and hands them out.
    void read(Channel& channel, Caller& caller, Hold& hold) {
        const bool wants_room = channel.is_blocked() && !channel.writing;
        const auto events = static_cast<short>(wants_room ? POLLIN | POLLOUT : POLLIN);
        const bool broken = channel.is_broken();  // then there may be last words, but nothing to wait for
        const Limit limit = patience(caller);
        short ready = 0;
        {
            const Part part{channel.reading, hold};
            if (broken) {
                channel.receive();
            } else {
                ready = listen(channel, events, limit, caller.now());
            }
        }
        if ((ready & POLLOUT) != 0) channel.note_room();
        traffic_.deliver(channel, caller.limit(), hold);
        if (!caller.is_settled()) caller.look_at_clock();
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
    [[nodiscard]] static Limit patience(const Caller& caller) {
        constexpr Duration longest = std::chrono::milliseconds{50};
        return caller.limit().or_at((std::min)(caller.patience(), caller.now() + longest));
    }

    Dispatcher traffic_;
    AdaptiveYield yielder_;
    std::stop_source stop_;
    bool helping_ = false;  // guarded by the mutex, as is the thread until the destructor
    std::thread helper_;
    Renewal renewal_;
};

}  // namespace kunci::hiredis_detail
