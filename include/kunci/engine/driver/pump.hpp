#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/requests.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <stop_token>

namespace kunci::driver {

/// Carries the requests of one state machine to the nodes and the outcomes back: the one place where machines meet the
/// network. With one node a request is executed at a time, unless the machine asks for more; several nodes are asked at once.
/// For one thread.
///
/// A machine has `next_request`, `on_outcome` and `awaits_outcomes`, `recall_command` if any of its requests can be recalled, and
/// for several nodes `wake_at` and `forget_requests`.
class Pump {
  public:
    /// What they refer to outlives this. A signal to `wakeup`, if given, ends the wait for several nodes.
    Pump(Transport& transport, Clock& clock, Wakeup* wakeup = nullptr)
        : transport_{transport}, clock_{clock}, wakeup_{wakeup} {}

    /// Sends what is due, and hands over one outcome. Returns false if there is nothing to be done or waited for. `stop`: if
    /// not null, a stop ends the request to one node; with several the machine has to be told.
    template <typename Machine>
    bool step(Machine& machine, const std::stop_token* stop = nullptr) {
        if (transport_.nodes() > 1) return submit_and_deliver(machine);
        const auto request = machine.next_request(clock_.now());
        if (!request) return false;
        const Outcome outcome = execute(*request, machine, stop);
        machine.on_outcome(request->node, request->id, outcome, clock_.now());
        return true;
    }

    /// As `step`, for a machine that may have many requests under way at one node, too, if its connection can do that.
    template <typename Machine>
    bool step_together(Machine& machine) {
        return transport_.can_submit() ? submit_and_deliver(machine) : step(machine);
    }

    /// Takes steps until there is nothing to be done, or a stop is requested.
    template <typename Machine>
    void run(Machine& machine, const std::stop_token* stop = nullptr) {
        while (step(machine, stop)) {
            if (!calls_ && !machine.awaits_outcomes()) return;  // one node, and it has said all
            if (calls_ && stop != nullptr && stop->stop_requested()) return conclude(machine);
        }
    }

    /// Hands over what has come besides, without waiting: for a machine to which every step is a look at much.
    template <typename Machine>
    void deliver_ready(Machine& machine) {
        while (in_flight_ > 0 && deliver_next(machine, (Deadline::min)())) {
        }
    }

    /// If that request has not been sent, it never will be: then its outcome says so.
    void withdraw(protocol::NodeIndex node, std::uint64_t id) {
        if (calls_) calls_->withdraw(Calls::tag_of(node, id));
    }

    /// Waits for nothing more: the machine is told what has come, what was not sent, and that nobody brings the rest.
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
        return outcome_of([&] {
            if constexpr (requires { machine.recall_command(); }) {
                if (request.recall) {
                    const auto make = [&machine] { return machine.recall_command(); };
                    const Recall recall{make};
                    return transport_.execute(request.node, request.command, request.deadline, &recall, stop);
                }
            }
            return transport_.execute(request.node, request.command, request.deadline, nullptr, stop);
        });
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
        } catch (const std::exception&) {  // out of memory: the machine must not wait for it
            machine.on_outcome(request.node, request.id, Fault{}, clock_.now());
        }
    }

    /// Returns whether an outcome has come.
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
    std::unique_ptr<Calls> calls_;  // while something is under way that was submitted
    std::size_t in_flight_ = 0;
};

}  // namespace kunci::driver
