#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/redis/client/dispatcher.hpp>
#include <kunci/engine/redis/client/node_client.hpp>
#include <kunci/engine/redis/client/pending_call.hpp>
#include <kunci/engine/redis/client/pipeline.hpp>
#include <kunci/engine/redis/client/sessions.hpp>
#include <kunci/engine/redis/cluster/cluster.hpp>
#include <kunci/engine/redis/net/waker.hpp>
#include <kunci/time.hpp>

#include <poll.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <list>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::detail::redis {

/// The asynchronous calls of one thread to one server. While the thread waits for them, it reads and writes
/// for other callers, like any caller of `NodeClient`. It never connects: the client's helper thread does that.
///
/// Only the owning thread may use this class. The members that other threads touch are guarded by the
/// client's mutex.
class Multiplexer {
    /// A base class of `Call`, so that it is constructed before the `PendingCall` that refers to it.
    struct Request {
        Command own_command;
        std::uint64_t own_tag;
    };

  public:
    class Call;
    using CallList = std::list<Call>;

    class Call final : private Request, public PendingCall {
      public:
        Call(Multiplexer& multiplexer, const Command& command, Deadline deadline, std::uint64_t tag,
             const Redirection& on)
            : Request{command, tag},
              PendingCall{own_command, nullptr, deadline, &multiplexer},
              redirection{on},
              multiplexer_{multiplexer} {
            is_asking = redirection.is_asking;
        }

        /// Returns the outcome. If there was no memory to store it, returns a `maybe_executed` fault.
        /// REQUIRES: the call is settled.
        [[nodiscard]] Completion take() {
            return {own_tag, outcome() ? *std::move(outcome()) : Outcome{Fault{}}};
        }

        [[nodiscard]] std::uint64_t tag() const noexcept { return own_tag; }

        bool notify(ClientLock& /*lock*/) noexcept override {
            // The reason for the notification may be a new reply deadline.
            multiplexer_.next_end_ = std::min(multiplexer_.next_end_, reply_deadline());
            return multiplexer_.waker_.notify();
        }

        using PendingCall::outcome;

        CallList::iterator position;
        Redirection redirection;  ///< Only the owning thread uses it.

      private:
        void on_settled(ClientLock& /*lock*/) noexcept override {
            multiplexer_.settled_.splice(multiplexer_.settled_.end(), multiplexer_.open_, position);
            multiplexer_.waker_.notify();
        }

        Multiplexer& multiplexer_;
    };

    /// REQUIRES: `client` outlives the calls, and `waker` outlives this object.
    Multiplexer(NodeClient& client, Waker& waker) : client_{client}, waker_{waker} {}
    Multiplexer(const Multiplexer&) = delete;
    Multiplexer& operator=(const Multiplexer&) = delete;
    /// Abandons the calls in flight. Commands that have not been sent never will be.
    ~Multiplexer() {
        if (in_flight_ == 0) return;
        ClientLock lock{dispatcher().mutex};
        for (Call& each : open_) {
            if (each.pipeline() != nullptr) each.pipeline()->abandon(each);
        }
        dispatcher().queue.take_out([this](const PendingCall& each) { return each.owner() == this; });
        dispatcher().hand_over(lock);
    }

    [[nodiscard]] const NodeClient& client() const noexcept { return client_; }
    /// The number of calls that `process()` has not handed out yet. While it is 0, the client is not
    /// accessed.
    [[nodiscard]] std::size_t in_flight() const noexcept { return in_flight_; }

    /// Adds a command. It is sent together with the others when the thread waits.
    void add(const Command& command, Deadline deadline, std::uint64_t tag, const Redirection& redirection) {
        fresh_.emplace_back(*this, command, deadline, tag, redirection);
        is_in_cluster_ = redirection.through != nullptr;
        fresh_.back().position = std::prev(fresh_.end());
        ++in_flight_;
    }

    /// Settles the unsent calls as `not_sent`. If `tag` is set, settles only those with that tag.
    void withdraw(std::optional<std::uint64_t> tag) {
        if (in_flight_ == 0) return;
        ClientLock lock{dispatcher().mutex};
        enqueue_fresh(lock);
        if (is_in_cluster_) forbid_redirects(tag);
        dispatcher().queue.take_out([&](PendingCall& each) {
            const bool meant = each.owner() == this && (!tag || static_cast<const Call&>(each).tag() == *tag);
            if (meant) dispatcher().withdraw(each, lock);
            return meant;
        });
    }

    // ---- while the thread waits -----------------------------------------------------------------------

    /// Does all work that needs no waiting. Appends the settled calls to `ended`.
    void process(TimePoint now, CallList& ended) {
        ClientLock lock{dispatcher().mutex};
        in_charge_ = true;
        release_roles();
        enqueue_fresh(lock);
        while (Pipeline* pipeline = dispatcher().sessions.find(&Pipeline::has_undelivered)) {
            dispatcher().deliver(*pipeline, no_time, lock);
        }
        if (now >= next_end_) end_late_ones(now, lock);
        send(now, lock);
        in_flight_ -= settled_.size();
        ended.splice(ended.end(), settled_);
    }

    /// Takes each reader or writer role that is needed and free, and appends its socket to `polls`. Returns
    /// the time at which the poll must end.
    [[nodiscard]] Deadline prepare_poll(std::vector<pollfd>& polls) {
        const ClientLock lock{dispatcher().mutex};
        Deadline until = std::min(next_end_, retry_at_);
        poll_entries_.reserve(dispatcher().sessions.count());  // nothing below may throw
        polls.reserve(polls.size() + dispatcher().sessions.count());
        dispatcher().sessions.for_each([&](Pipeline& pipeline) {
            if (pipeline.needs_cleanup()) until = Deadline::min();
            // The helper thread reads the first reply itself: it has time to find out why none arrives.
            const bool is_tried = !pipeline.proven && !pipeline.retired && client_.is_connecting_for_others();
            const bool reads = !pipeline.reading && pipeline.awaited() != 0 && !is_tried;
            const bool needs_room = pipeline.is_blocked() && pipeline.wants_writer();
            if (!reads && !needs_room) return;
            const int events = (reads ? POLLIN : 0) | (needs_room ? POLLOUT : 0);
            (reads ? pipeline.reading : pipeline.writing) = true;
            poll_entries_.push_back({&pipeline, polls.size(), reads});
            polls.push_back({pipeline.session().fd(), static_cast<short>(events), 0});
        });
        return until;
    }

    /// Reads the available input. Call it after poll(2).
    void receive(const std::vector<pollfd>& polls) {
        for (PollEntry& each : poll_entries_) {
            const short ready = polls[each.poll].revents;
            each.has_room = each.reads ? (ready & POLLOUT) != 0 : ready != 0;
            if (each.reads && (ready & ~POLLOUT) != 0) each.pipeline->receive();
        }
    }

    /// Appends the settled calls to `ended`, and does nothing else.
    void take_settled(CallList& ended) {
        const ClientLock lock{dispatcher().mutex};
        in_flight_ -= settled_.size();
        ended.splice(ended.end(), settled_);
    }

    /// Closes the sessions that nobody needs. Calls `use(number, fd)` for each of the others.
    template <typename Use>
    void list_sessions(Use use) {
        std::unique_ptr<Pipeline> dead;  // closed after the mutex is unlocked
        const ClientLock lock{dispatcher().mutex};
        dead = dispatcher().sessions.take_dead();
        dispatcher().sessions.for_each([&](const Pipeline& each) { use(each.number, each.session().fd()); });
    }

    /// Hands the thread's roles over to other threads. Call it when the thread stops waiting.
    void hand_over() noexcept {
        if (!std::exchange(in_charge_, false)) return;
        ClientLock lock{dispatcher().mutex};
        release_roles();
        dispatcher().hand_over(lock);
    }

  private:
    /// A pipeline that the thread polls for all callers. The thread is its reader if `reads` is set, and its
    /// writer otherwise.
    struct PollEntry {
        Pipeline* pipeline;
        std::size_t poll;  // the index in `polls`
        bool reads;
        bool has_room = false;
    };

    /// A limit that has already passed. The thread must block only in poll(2).
    static constexpr Deadline no_time = Deadline::min();

    [[nodiscard]] Dispatcher& dispatcher() const noexcept { return client_.dispatcher(); }

    void enqueue_fresh(ClientLock& lock) noexcept {
        while (!fresh_.empty()) {
            Call& call = fresh_.front();
            open_.splice(open_.end(), fresh_, call.position);
            next_end_ = std::min(next_end_, call.limit().deadline());
            dispatcher().queue.add_or_settle(call, lock);
        }
    }

    /// A command that was sent may be redirected, and must not be sent to the next node either.
    void forbid_redirects(std::optional<std::uint64_t> tag) noexcept {
        for (CallList* calls : {&open_, &settled_}) {
            for (Call& each : *calls) each.redirection.is_withdrawn |= !tag || each.tag() == *tag;
        }
    }

    void release_roles() noexcept {
        for (const PollEntry& each : poll_entries_) {
            (each.reads ? each.pipeline->reading : each.pipeline->writing) = false;
            if (each.has_room) each.pipeline->note_room();
        }
        poll_entries_.clear();
    }

    void end_late_ones(TimePoint now, ClientLock& lock) {
        dispatcher().give_up_unsent(now, lock);
        Deadline next_end = Deadline::max();
        for (auto next = open_.begin(); next != open_.end();) {
            Call& each = *next++;
            if (each.is_late(now)) dispatcher().give_up(each, now, lock);
            if (!each.is_late(now))
                next_end = std::min({next_end, each.limit().deadline(), each.reply_deadline()});
        }
        next_end_ = next_end;
    }

    void send(TimePoint now, ClientLock& lock) {
        Sessions& sessions = dispatcher().sessions;
        while (Pipeline* finished = sessions.find(&Pipeline::needs_cleanup)) {
            dispatcher().poll_input(*finished, now, no_time, lock);  // read what the server sent last
        }
        while (!dispatcher().queue.is_empty()) {
            Pipeline* pipeline = sessions.current();
            if (pipeline == nullptr || !pipeline->can_send()) break;
            if (dispatcher().poll_or_retire(*pipeline, now, no_time, lock)) continue;
            client_.name_watch().note_use(now);
            dispatcher().send(*pipeline, now, lock);
        }
        while (Pipeline* pipeline = sessions.find(&Pipeline::should_send))
            dispatcher().send(*pipeline, now, lock);
        retry_at_ = Deadline::max();
        if (sessions.current() == nullptr) reach_server(now, lock);
    }

    void reach_server(TimePoint now, ClientLock& lock) {
        const Sessions& sessions = dispatcher().sessions;
        dispatcher().queue.fail(lock, [&](const PendingCall& each) {
            return sessions.outage().answer(now, each.limit().deadline());
        });
        if (sessions.connecting()) return;
        Deadline longest = Deadline::min();
        for (const Call& each : open_) {
            if (each.pipeline() == nullptr) longest = std::max(longest, each.limit().deadline());
        }
        if (longest == Deadline::min()) return;
        if (now < sessions.next_attempt()) {
            retry_at_ = sessions.next_attempt();
        } else if (const std::optional<Fault> fault = client_.connect_for_others(longest)) {
            // Other callers can connect by themselves.
            dispatcher().queue.fail(
                lock, [&](const PendingCall& each) { return each.owner() == this ? &*fault : nullptr; });
        }
    }

    NodeClient& client_;
    Waker& waker_;
    std::size_t in_flight_ = 0;
    bool is_in_cluster_ = false;
    bool in_charge_ = false;  // other threads may rely on this one, until hand_over()
    CallList fresh_;          // not enqueued yet
    std::vector<PollEntry> poll_entries_;
    Deadline retry_at_ = Deadline::max();  // when to connect again
    Deadline next_end_ = Deadline::max();  // no call is late before this; guarded by the mutex
    CallList open_;                        // guarded by the mutex
    CallList settled_;                     // guarded by the mutex
};

}  // namespace kunci::detail::redis
