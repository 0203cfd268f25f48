#pragma once

#include <kunci/connection/async_connection.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/at_fork.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/redis/client/failover_listeners.hpp>
#include <kunci/engine/redis/cluster/slot_table.hpp>
#include <kunci/engine/redis/multiplexer.hpp>
#include <kunci/engine/redis/multiplexers.hpp>
#include <kunci/engine/redis/net/waker.hpp>
#include <kunci/engine/redis/node_subscription.hpp>
#include <kunci/engine/redis/server.hpp>
#include <kunci/engine/redis/subscription.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <poll.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <exception>
#include <list>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::detail::redis {

/// A `Subscription` that never blocks its owner. A thread connects, and then ends. Not thread-safe.
class PolledSubscription {
  public:
    /// `waker` is notified when connecting has ended. It and `server` must outlive this. Throws
    /// `std::system_error` if no thread can be started.
    PolledSubscription(Server& server, Waker& waker, std::string channel, Deadline deadline)
        : subscription_{server}, thread_{start_thread([this, &waker, name = std::move(channel), deadline] {
              state_ = connect(name, deadline) ? State::connected : State::failed;
              waker.notify();
          })} {}
    PolledSubscription(const PolledSubscription&) = delete;
    PolledSubscription& operator=(const PolledSubscription&) = delete;
    /// Blocks for up to 50 ms while `has_thread()`.
    ~PolledSubscription() {
        const os::CancellationDeferred deferred;
        close();
        thread_.join();
    }

    void close() noexcept { subscription_.close(); }
    [[nodiscard]] bool has_thread() const {
        return state_ == State::connecting || subscription_.has_thread();
    }

    /// The sockets to wait for.
    [[nodiscard]] std::span<const pollfd> sockets() const {
        return state_ == State::listening ? subscription_.sockets() : std::span<const pollfd>{};
    }

    /// Appends the confirmation, the messages and the end, as they come. `has_input`: a socket is readable.
    void receive(bool has_input, std::list<Outcome>& received) {
        const State state = state_;
        if (state == State::failed) {
            received.emplace_back(Fault::not_sent(Errc::unreachable, "cannot subscribe"));
            state_ = State::ended;
        } else if (state == State::connected) {
            received.emplace_back(Reply::status("OK"));
            state_ = State::listening;
            has_input = true;  // a message may have come with the confirmation
        }
        while (has_input && state_ == State::listening) {
            std::optional<Outcome> next = subscription_.next(Deadline::min());
            if (!next) return;
            if (!next->has_reply()) state_ = State::ended;
            received.push_back(*std::move(next));
        }
    }

  private:
    enum class State { connecting, connected, failed, listening, ended };

    [[nodiscard]] bool connect(const std::string& channel, Deadline deadline) noexcept {
        try {
            return subscription_.subscribe(channel, deadline);
        } catch (const std::exception&) {
            return false;
        }
    }

    Subscription subscription_;
    std::atomic<State> state_{State::connecting};
    std::thread thread_;
};

/// Implements `HiredisConnection::Poller`. It does what `Calls` does for a thread, but an event loop takes the
/// place of poll(2). Not thread-safe.
class Poller {
  public:
    explicit Poller(Server& server) : server_{server} {}
    Poller(const Poller&) = delete;
    Poller& operator=(const Poller&) = delete;
    ~Poller() { multiplexers_.hand_over(); }

    void submit(const Command& command, Deadline deadline, std::uint64_t tag) {
        multiplexers_.add(server_, command, deadline, tag);
    }

    void withdraw(std::uint64_t tag) {
        multiplexers_.withdraw(tag);
        multiplexers_.take_settled();
    }

    [[nodiscard]] Deadline poll(std::vector<Descriptor>& descriptors) {
        const TimePoint now = SteadyClock::now();
        const bool has_message = receive(descriptors, now);
        const bool can_be_woken = waker_.fd() >= 0;  // before the sleep: this call makes the descriptor
        do {
            multiplexers_.process(now);
            if (!subscription_.empty()) subscription_.front().receive(has_message, messages_);
            polls_.clear();
            until_ = multiplexers_.prepare_poll(polls_);
        } while (may_be_notified() && !waker_.fall_asleep());
        if (!closed_.empty())
            closed_.remove_if([](const PolledSubscription& each) { return !each.has_thread(); });
        list(descriptors);
        if (!multiplexers_.has_calls()) until_ = Deadline::max();
        return can_be_woken ? until_ : std::min(until_, now + Waker::longest_sleep_without_descriptor);
    }

    [[nodiscard]] std::optional<Completion> next() { return multiplexers_.next(); }

    [[nodiscard]] Duration extra_time() const noexcept { return Connector::extra_time(server_.target); }

    void subscribe(std::string_view channel, Deadline deadline) {
        unsubscribe();
        subscription_.emplace_back(server_, waker_, std::string{channel}, deadline);
        ++subscriptions_;
    }

    void unsubscribe() noexcept {
        for (PolledSubscription& each : subscription_) each.close();
        closed_.splice(closed_.end(), subscription_);
        messages_.clear();
    }

    [[nodiscard]] std::optional<Outcome> next_message() {
        if (messages_.empty()) return std::nullopt;
        std::optional<Outcome> first{std::move(messages_.front())};
        messages_.pop_front();
        return first;
    }

    [[nodiscard]] bool take_failover() noexcept { return failover_.take(); }
    void note_end_of_loop() noexcept { server_.credentials->freeze(); }

  private:
    /// Wakes the event loop at a failover, and remembers it until `take()`.
    class FailoverFlag final : FailoverListener {
      public:
        FailoverFlag(FailoverListeners& listeners, Waker& waker) : waker_{waker}, entry_{listeners, *this} {}

        [[nodiscard]] bool take() noexcept { return is_set_.load() && is_set_.exchange(false); }

      private:
        void on_failover() noexcept override {
            is_set_ = true;
            waker_.notify();
        }

        Waker& waker_;
        std::atomic<bool> is_set_{false};
        FailoverListeners::Entry entry_;  // declared last: a failover uses the rest
    };

    [[nodiscard]] bool may_be_notified() const noexcept {
        return multiplexers_.has_calls() || !subscription_.empty() || server_.can_fail_over();
    }

    // The waker has the id 0, sessions have even ids, and subscriptions odd ones.
    [[nodiscard]] static std::uint64_t id_of_session(std::uint64_t client, std::uint64_t number) {
        return 2 * (number * cluster::most_places + client);
    }
    [[nodiscard]] std::uint64_t id_of_subscription(std::uint64_t part) const {
        return 2 * (subscriptions_ * most_subscribed_masters + part) + 1;
    }

    /// Reads the replies that have arrived. Returns whether the subscription has input.
    [[nodiscard]] bool receive(const std::vector<Descriptor>& descriptors, TimePoint now) {
        // The event loop may have been blocked. A reply that waits in the socket must not count as missing.
        const bool is_late = now >= until_;
        bool has_message = false;
        waker_.disarm();
        for (const Descriptor& each : descriptors) {
            if (each.id == 0 && each.has_input) waker_.clear();
            has_message |= each.id % 2 == 1 && each.has_input;
            const auto polled = std::ranges::find(polls_, each.fd, &pollfd::fd);
            if (polled == polls_.end()) continue;
            const int ready = (each.has_input || is_late ? POLLIN : 0) | (each.has_room ? POLLOUT : 0);
            polled->revents = static_cast<short>(ready & polled->events);
        }
        multiplexers_.receive(polls_);
        return has_message;
    }

    void list(std::vector<Descriptor>& descriptors) {
        descriptors.clear();
        if (waker_.fd() >= 0) descriptors.push_back({.id = 0, .fd = waker_.fd(), .wants_input = true});
        if (!subscription_.empty()) list_subscription(descriptors);
        std::uint64_t client = 0;
        for (Multiplexer& each : multiplexers_) list_sessions(each, client++, descriptors);
    }

    void list_subscription(std::vector<Descriptor>& descriptors) const {
        std::uint64_t part = 0;
        for (const pollfd& each : subscription_.front().sockets())
            descriptors.push_back({.id = id_of_subscription(part++), .fd = each.fd, .wants_input = true});
    }

    void list_sessions(Multiplexer& multiplexer, std::uint64_t client, std::vector<Descriptor>& descriptors) {
        multiplexer.list_sessions([&](std::uint64_t number, int fd) {
            const auto polled = std::ranges::find(polls_, fd, &pollfd::fd);
            const int events = polled != polls_.end() ? polled->events : 0;
            descriptors.push_back({.id = id_of_session(client, number),
                                   .fd = fd,
                                   .wants_input = (events & POLLIN) != 0,
                                   .wants_room = (events & POLLOUT) != 0});
        });
    }

    Server& server_;
    Waker waker_;
    const AtFork at_fork_{[this] { waker_.leave_to_parent(); }};
    FailoverFlag failover_{server_.listeners, waker_};
    Multiplexers multiplexers_{waker_, Multiplexers::Idle::kept};
    std::vector<pollfd> polls_;
    Deadline until_ = Deadline::max();
    std::list<PolledSubscription> subscription_;  // at most one
    std::list<PolledSubscription> closed_;        // their threads may still run
    std::uint64_t subscriptions_ = 0;
    std::list<Outcome> messages_;
};

}  // namespace kunci::detail::redis
