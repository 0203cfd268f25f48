#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/error.hpp>
#include <kunci/testing/fault_plan.hpp>
#include <kunci/testing/immediate_poller.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <concepts>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

namespace kunci::testing {

namespace detail {
template <typename C>
concept RepliesAtOnce = std::same_as<typename C::Poller, ImmediatePoller<C>>;
}  // namespace detail

/// Wraps a connection and injects the faults of a `FaultPlan`. Other commands pass through unchanged.
///
///     FaultPlan plan{clock};
///     DistributedLock lock{FaultyConnection{server.connect(), plan}, clock};
///     plan.drop_reply({.command = "SET"});
///
/// Meets the Connection requirements. Also meets the RecallingConnection requirements if `C` does: when a
/// command times out, its recall is sent on the wrapped connection. The recall is sent even if the command
/// itself was dropped, but not if the link is cut. Meets the FailoverConnection requirements if `C` does: the
/// listeners hear of each failover of the wrapped connection, even while the link is cut. Thread-safe.
///
/// Around an `InMemoryConnection`, it also serves the Asio clients and the callback client. They learn of a lost
/// request or reply at once, as with a `FaultPlan` without a clock.
template <Connection C>
class FaultyConnection {
  public:
    /// The type that PollableConnection requires. It is `void` if `C` could block an event loop.
    using Poller = std::conditional_t<detail::RepliesAtOnce<C>, ImmediatePoller<FaultyConnection>, void>;

    /// Wraps `inner`. Faults that are added to `plan` later apply too.
    FaultyConnection(C inner, FaultPlan plan)
        : inner_{std::make_shared<C>(std::move(inner))}, plan_{std::move(plan)} {}

    /// Executes `command` on the wrapped connection, subject to the plan's faults.
    Outcome execute(const Command& command, Deadline deadline) { return run(command, deadline, nullptr); }

    /// Same as the overload without a recall, but sends `recall` if the command times out.
    Outcome execute(const Command& command, Deadline deadline, const Recall& recall)
        requires RecallingConnection<C>
    {
        return run(command, deadline, &recall);
    }

    /// Adds `listener` to the wrapped connection.
    void add_failover_listener(FailoverListener& listener)
        requires FailoverConnection<C>
    {
        inner_->add_failover_listener(listener);
    }
    /// Removes `listener` from the wrapped connection.
    void remove_failover_listener(FailoverListener& listener) noexcept
        requires FailoverConnection<C>
    {
        inner_->remove_failover_listener(listener);
    }

  private:
    using Kind = detail::PlannedFault::Kind;

    // The time that a command gets to reach the server, once its caller has timed out.
    static constexpr std::chrono::seconds grace{1};

    Outcome run(const Command& command, Deadline deadline, const Recall* recall) {
        if (plan_.link_is_cut()) return unreachable("the link is cut");
        if (passed(deadline)) return forward(command, deadline, recall);
        const std::optional<detail::PlannedFault> fault = plan_.take(command.name());
        if (!fault) return forward(command, deadline, recall);
        if (fault->scope.then_cut_link) plan_.cut_link();
        switch (fault->kind) {
            case Kind::reply:
                return *fault->reply;
            case Kind::disconnect:
                return unreachable("the server closed the connection");
            case Kind::drop_request:
                break;
            case Kind::hold_request:
                return hold(command, deadline, recall);
            case Kind::drop_reply:
                return lose_reply(forward(command, deadline, recall), deadline, recall);
            case Kind::delay:
                plan_.clock()->advance(fault->delay);
                if (!passed(deadline)) return forward(command, deadline, recall);
                return lose_reply(forward(command, late(deadline), recall), deadline, recall);
        }
        return give_up(deadline, recall);
    }

    // Passes on a fault of the wrapped connection unchanged: there was no reply to drop.
    Outcome lose_reply(Outcome sent, Deadline deadline, const Recall* recall) {
        return sent.has_reply() ? give_up(deadline, recall) : std::move(sent);
    }

    Outcome forward(const Command& command, Deadline deadline, const Recall* recall) {
        if constexpr (RecallingConnection<C>) {
            if (recall != nullptr) return inner_->execute(command, deadline, *recall);
        }
        return inner_->execute(command, deadline);
    }

    // Models a stalled byte stream that holds the command, then its recall if it has one, and nothing more.
    Outcome hold(const Command& command, Deadline deadline, const Recall* recall) {
        keep(command);
        if (recall != nullptr && plan_.clock() != nullptr) keep(recall->command());
        return give_up(deadline, nullptr);
    }

    void keep(const Command& command) {
        plan_.keep([inner = inner_, command, clock = plan_.clock()] {
            const Deadline late = clock != nullptr ? saturating_add(clock->now(), grace) : Deadline::max();
            static_cast<void>(inner->execute(command, late));
        });
    }

    // Acts like an adapter that has no reply at the deadline. Without a clock or a deadline, no time can
    // run out, so this acts like a connection that broke earlier. That sends no recall, because the caller may retry.
    Outcome give_up(Deadline deadline, const Recall* recall) {
        ManualClock* clock = plan_.clock();
        if (clock == nullptr || deadline == Deadline::max()) {
            return Fault::maybe_executed("faulty connection: lost before the reply came");
        }
        clock->advance_to(deadline);
        if (recall != nullptr && !plan_.link_is_cut()) {
            static_cast<void>(inner_->execute(recall->command(), late(deadline)));
        }
        return Fault::maybe_executed("faulty connection: no reply before the deadline");
    }

    [[nodiscard]] static Outcome unreachable(const char* reason) {
        return Fault::not_sent(Errc::unreachable, std::string{"faulty connection: "} + reason);
    }

    [[nodiscard]] bool passed(Deadline deadline) const {
        const ManualClock* clock = plan_.clock();
        return clock != nullptr && clock->now() >= deadline;
    }

    // Returns a later deadline, for a command that reaches the server after the caller has timed out.
    [[nodiscard]] Deadline late(Deadline deadline) const {
        KUNCI_ASSERT(plan_.clock() != nullptr);
        return saturating_add(std::max<Deadline>(plan_.clock()->now(), deadline), grace);
    }

    std::shared_ptr<C> inner_;  // shared with held commands, which may outlive this object
    FaultPlan plan_;
};

}  // namespace kunci::testing
