#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/redis/net/waker.hpp>
#include <kunci/engine/redis/server.hpp>
#include <kunci/engine/redis/subscription.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <poll.h>

#include <atomic>
#include <exception>
#include <list>
#include <optional>
#include <span>
#include <string>
#include <thread>
#include <utility>

namespace kunci::detail::redis {

/// A `Subscription` that never blocks its owner. A thread connects, and then ends. Not thread-safe.
class PolledSubscription {
  public:
    /// `waker` is notified when connecting has ended. It and `server` must outlive this. Throws
    /// `std::system_error` if no thread can be started.
    PolledSubscription(Server& server, Waker& waker, std::string channel, Deadline deadline)
        : subscription_{server},
          thread_{detail::start_thread([this, &waker, name = std::move(channel), deadline] {
              state_ = connect(name, deadline) ? State::connected : State::failed;
              waker.notify();
          })} {}
    PolledSubscription(const PolledSubscription&) = delete;
    PolledSubscription& operator=(const PolledSubscription&) = delete;
    /// Blocks for up to 50 ms while `has_thread()`.
    ~PolledSubscription() {
        const detail::os::CancellationDeferred deferred;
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
            std::optional<Outcome> next = subscription_.next((Deadline::min)());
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

}  // namespace kunci::detail::redis
