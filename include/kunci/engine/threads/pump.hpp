#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/threads/execute.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <stop_token>

namespace kunci::detail::threads {

/// Sends the requests of one state machine to the nodes and delivers the outcomes to it. For use by one
/// thread.
///
/// With one node, requests are executed one at a time, except in `step_together`. With several nodes, they
/// are sent concurrently.
///
/// A machine provides `next_request`, `on_outcome` and `awaits_outcomes`. For concurrent requests it also
/// provides `wake_at` and `forget_requests`. It needs `recall_command` if a request can be recalled.
class Pump {
  public:
    /// All arguments must outlive the pump. A signal to `wakeup`, if given, ends a wait for concurrent
    /// requests.
    Pump(Transport& transport, Clock& clock, Wakeup* wakeup = nullptr)
        : transport_{transport}, clock_{clock}, wakeup_{wakeup} {}

    /// Sends the requests that are due and delivers at most one outcome. Returns false if there is nothing to
    /// send or to wait for.
    ///
    /// With one node, a stop request on `stop` (may be null) ends the request in flight. With several nodes,
    /// `stop` is ignored and the caller must cancel the machine.
    template <typename Machine>
    bool step(Machine& machine, const std::stop_token* stop = nullptr) {
        if (transport_.nodes() > 1) return submit_and_deliver(machine);
        const auto request = machine.next_request(clock_.now());
        if (!request) return false;
        const Outcome outcome = execute(*request, machine, stop);
        machine.on_outcome(request->node, request->id, outcome, clock_.now());
        return true;
    }

    /// Like `step`, but allows many requests in flight to a single node too, if its connection can submit.
    template <typename Machine>
    bool step_together(Machine& machine) {
        return transport_.can_submit() ? submit_and_deliver(machine) : step(machine);
    }

    /// Calls `step` until there is nothing to do or a stop is requested.
    template <typename Machine>
    void run(Machine& machine, const std::stop_token* stop = nullptr) {
        while (step(machine, stop)) {
            if (!calls_ && !machine.awaits_outcomes()) return;  // one node, and no outcome is missing
            if (calls_ && stop != nullptr && stop->stop_requested()) return conclude(machine);
        }
    }

    /// Delivers all outcomes that have already arrived, without waiting. This saves steps for a machine whose
    /// steps are expensive.
    template <typename Machine>
    void deliver_ready(Machine& machine) {
        while (in_flight_ > 0 && deliver_next(machine, (Deadline::min)())) {
        }
    }

    /// Cancels the request if it has not been sent yet. Its outcome then says that it was not sent.
    void withdraw(protocol::NodeIndex node, std::uint64_t id) {
        if (calls_) calls_->withdraw(Calls::tag_of(node, id));
    }

    /// Stops waiting. Withdraws the unsent requests and delivers the outcomes that are ready. The machine
    /// then forgets the remaining requests.
    template <typename Machine>
    void conclude(Machine& machine) {
        if (!calls_) return;
        calls_->withdraw(std::nullopt);
        deliver_ready(machine);
        machine.forget_requests();
        calls_.reset();
        in_flight_ = 0;
    }

  private:
    using Calls = Transport::Calls;

    template <typename Machine>
    [[nodiscard]] Outcome execute(const protocol::Request& request, const Machine& machine,
                                  const std::stop_token* stop) {
        if constexpr (requires { machine.recall_command(); }) {
            return threads::execute(transport_, request.node, request.command, request.deadline,
                                    request.recall ? &machine : nullptr, stop);
        } else {
            return threads::execute(transport_, request.node, request.command, request.deadline, stop);
        }
    }

    template <typename Machine>
    bool submit_and_deliver(Machine& machine) {
        while (const auto request = machine.next_request(clock_.now())) submit(machine, *request);
        if (in_flight_ == 0 || !machine.awaits_outcomes()) {
            conclude(machine);
            return false;
        }
        deliver_next(machine, machine.wake_at());
        return true;
    }

    template <typename Machine>
    void submit(Machine& machine, const protocol::Request& request) {
        try {
            if (!calls_) calls_ = transport_.open_calls();
            calls_->submit(request.node, request.command, request.deadline,
                           Calls::tag_of(request.node, request.id));
            ++in_flight_;
        } catch (const std::exception&) {  // out of memory: the machine must not wait for this request
            machine.on_outcome(request.node, request.id, Fault{}, clock_.now());
        }
    }

    /// Returns whether an outcome was delivered.
    template <typename Machine>
    bool deliver_next(Machine& machine, Deadline until) {
        const std::optional<Completion> next = await(until);
        if (!next) return false;
        --in_flight_;
        machine.on_outcome(Calls::node_of(next->tag), Calls::id_of(next->tag), next->outcome, clock_.now());
        return true;
    }

    [[nodiscard]] std::optional<Completion> await(Deadline until) {
        if (wakeup_ == nullptr) return calls_->next(until);
        const Wakeup::Elsewhere elsewhere{*wakeup_, *calls_};
        return calls_->next(until);
    }

    Transport& transport_;
    Clock& clock_;
    Wakeup* wakeup_;
    std::unique_ptr<Calls> calls_;  // set while submitted requests are in flight
    std::size_t in_flight_ = 0;
};

}  // namespace kunci::detail::threads
