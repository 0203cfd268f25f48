#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>

#include "real_server.hpp"

#include <algorithm>
#include <cassert>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::comparison {

/// Connects a simulated thread to a `RealServer`. A command is executed at once. Its reply, and the messages that it
/// publishes, arrive after one round trip on the simulated clock. Nothing fails or times out.
struct RealConnection {
    class Calls;
    class Subscription;

    static constexpr bool allows_heartbeat = true;

    RealServer* server;
    Clock* clock;
    Duration round_trip;

    Outcome execute(const Command& command, Deadline deadline);
};

/// The replies that are on their way to one thread.
class Inbox {
  public:
    void add(const RealConnection& connection, Completion completion) {
        const TimePoint arrival = connection.clock->now() + connection.round_trip;
        assert(replies_.empty() || replies_.back().arrival <= arrival);
        replies_.push_back({arrival, std::move(completion)});
        wakeup_.signal();
    }

    /// Returns nothing at `until`, or after `interrupt`.
    [[nodiscard]] std::optional<Completion> take(Clock& clock, Deadline until) {
        while (clock.now() < next_arrival()) {
            if (std::exchange(is_interrupted_, false) || clock.now() >= until) return std::nullopt;
            clock.sleep_until(wakeup_, std::min(until, next_arrival()));
        }
        Completion completion = std::move(replies_.front().completion);
        replies_.pop_front();
        return completion;
    }

    void interrupt() noexcept {
        is_interrupted_ = true;
        wakeup_.signal();
    }
    [[nodiscard]] bool empty() const { return replies_.empty(); }

  private:
    struct InFlight {
        TimePoint arrival;
        Completion completion;
    };

    [[nodiscard]] TimePoint next_arrival() const {
        return empty() ? TimePoint::max() : replies_.front().arrival;
    }

    std::deque<InFlight> replies_;
    Wakeup wakeup_;
    bool is_interrupted_ = false;
};

class RealConnection::Calls {
  public:
    void submit(RealConnection& connection, const Command& command, Deadline /*deadline*/,
                std::uint64_t tag) {
        constexpr std::uint64_t origin = 1;  // the connection never leads to another server
        clock_ = connection.clock;
        inbox_.add(connection, {tag, Outcome{connection.server->execute(command), origin}});
    }
    [[nodiscard]] std::optional<Completion> next(Deadline until) {
        if (inbox_.empty()) return std::nullopt;
        return inbox_.take(*clock_, until);
    }
    void wake() noexcept { inbox_.interrupt(); }

    // Each command has been sent already.
    void withdraw() {}
    void withdraw(std::uint64_t /*tag*/) {}

  private:
    Clock* clock_ = nullptr;
    Inbox inbox_;
};

inline Outcome RealConnection::execute(const Command& command, Deadline deadline) {
    Calls calls;
    calls.submit(*this, command, deadline, 0);
    return calls.next(Deadline::max()).value().outcome;
}

class RealConnection::Subscription {
  public:
    explicit Subscription(RealConnection& connection) : connection_{connection} {}
    Subscription(const Subscription&) = delete;
    Subscription& operator=(const Subscription&) = delete;
    ~Subscription() {
        if (channel_) connection_.server->unsubscribe(*channel_);
    }

    [[nodiscard]] bool subscribe(std::string_view channel, Deadline deadline) {
        assert(!channel_);
        channel_ = channel;
        connection_.server->subscribe(
            *channel_, [this](const Reply& message) { inbox_.add(connection_, {0, message}); });
        inbox_.add(connection_, {0, Reply::nil()});  // the confirmation takes a round trip too
        return next(deadline) && !is_closed_;
    }
    [[nodiscard]] std::optional<Outcome> next(Deadline until) {
        while (!is_closed_) {
            if (auto message = inbox_.take(*connection_.clock, until)) return std::move(message->outcome);
            if (connection_.clock->now() >= until) return std::nullopt;
        }
        return Fault::maybe_executed("the subscription is closed");
    }
    void close() noexcept {
        is_closed_ = true;
        inbox_.interrupt();
    }

  private:
    RealConnection& connection_;
    std::optional<std::string> channel_;
    Inbox inbox_;
    bool is_closed_ = false;
};

static_assert(SubmittingConnection<RealConnection> && SubscribingConnection<RealConnection>);

}  // namespace kunci::comparison
