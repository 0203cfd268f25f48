#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/late_reply.hpp>
#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/loop/lanes.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/client/admission.hpp>
#include <kunci/engine/protocol/node/late_replies.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
#include <map>
#include <memory>
#include <optional>
#include <utility>

namespace kunci::detail::loop {

class LoopPump;

/// The commands that all tasks of a client have in flight. Routes each outcome to its `LoopPump`.
class Commands {
  public:
    /// `timeout`: for one command. The references must outlive this.
    Commands(Transport& transport, const Clock& clock, Duration timeout)
        : lanes{transport.nodes(), timeout}, clock_{clock}, transport_{transport} {}

    /// Delivers the outcomes that have arrived, and wakes their tasks.
    void deliver_ready();

    Lanes lanes;

  private:
    friend LoopPump;
    using Calls = Transport::Calls;

    struct Sent : protocol::Admission::Sent {
        LoopPump* pump;    // null once it has forgotten the command
        std::uint64_t id;  // as its machine knows it
        std::shared_ptr<LateReply> late_reply;
    };

    const Clock& clock_;
    Transport& transport_;
    std::unique_ptr<Calls> calls_;  // opened for the first command, because a process may fork before that
    std::map<std::uint64_t, Sent> sent_;  // by number
    std::uint64_t last_number_ = 0;
};

/// The pump of a task on the event loop.
class LoopPump final : public tasks::Pump {
  public:
    /// Both references must outlive the pump.
    LoopPump(Commands& commands, Runner& runner, protocol::Lane lane = protocol::Lane::background)
        : Pump{commands.clock_}, place{commands.lanes, runner, lane}, commands_{commands}, runner_{runner} {}
    LoopPump(const LoopPump&) = delete;
    LoopPump& operator=(const LoopPump&) = delete;
    ~LoopPump() { forget(); }

    void signal() noexcept override { runner_.signal(); }

    void send_single(const Single& single, tasks::SingleOutcome& outcome) override {
        deliver_to(outcome);
        submit({{single.node, single.sent_at, single.deadline}, this, 0, nullptr}, single.command);
    }

    void withdraw(protocol::NodeIndex /*node*/, std::uint64_t id) override {
        withdraw_if([id](const Commands::Sent& sent) { return sent.id == id; });
    }
    void withdraw_all() override {
        withdraw_if([](const Commands::Sent&) { return true; });
        commands_.deliver_ready();
    }

    void forget() noexcept override {
        if (!has_requests()) return;
        for (auto each = commands_.sent_.lower_bound(first_number_); has_requests(); ++each) {
            if (each->second.pump != this) continue;
            each->second.pump = nullptr;
            note_ended();
        }
    }

    [[nodiscard]] bool may_poll(bool is_routine) override {
        KUNCI_ASSERT(!has_requests());
        place.change_to(protocol::Lane::polls);
        return !is_routine || place.may_send();
    }

    Lanes::Place place;

  private:
    friend Commands;
    using Calls = Commands::Calls;

    void send(protocol::Request&& request, TimePoint now) override {
        const auto& late_reply = annotations_of(request.command).late_reply;
        submit({{request.node, now, request.deadline}, this, request.id, late_reply}, request.command);
    }

    void submit(const Commands::Sent& sent, const Command& command) {
        const std::uint64_t number = ++commands_.last_number_;
        try {
            if (!commands_.calls_) commands_.calls_ = commands_.transport_.open_calls();
            commands_.sent_.emplace_hint(commands_.sent_.end(), number, sent);
            commands_.calls_->submit(sent.node, command, sent.deadline, Calls::tag_of(sent.node, number));
        } catch (const std::exception&) {
            commands_.sent_.erase(number);
            return deliver(sent.node, sent.id, Fault{}, sent.at);
        }
        if (in_flight_++ != 0) return;
        first_number_ = number;
        place.note_awaiting(true);
    }

    void receive(const Commands::Sent& sent, const Outcome& outcome, TimePoint now) {
        note_ended();
        signal();
        deliver(sent.node, sent.id, outcome, now);
    }

    void note_ended() noexcept {
        if (--in_flight_ == 0) place.note_awaiting(false);
    }

    template <typename Predicate>
    void withdraw_if(Predicate is_meant) {
        auto each = commands_.sent_.lower_bound(first_number_);
        for (std::size_t left = in_flight_; left != 0; ++each) {
            const auto& [number, sent] = *each;
            if (sent.pump != this) continue;
            --left;
            if (is_meant(sent)) commands_.calls_->withdraw(Calls::tag_of(sent.node, number));
        }
    }

    Commands& commands_;
    Runner& runner_;
    std::uint64_t first_number_ = 0;  // no request in flight has a lower one
};

inline void Commands::deliver_ready() {
    if (!calls_) return;
    while (const std::optional<Completion> next = calls_->next(Deadline::min())) {
        const auto found = sent_.find(Calls::id_of(next->tag));
        if (found == sent_.end()) continue;
        const Sent sent = std::move(found->second);
        sent_.erase(found);
        protocol::fill_late_reply(sent.late_reply, next->outcome);
        if (sent.pump == nullptr) continue;
        const TimePoint now = clock_.now();
        lanes.admission.note(sent, next->outcome, lanes.awaiting(), now);
        sent.pump->receive(sent, next->outcome, now);
    }
}

/// Owns a task of the background, and runs it on the loop.
template <typename Task>
class TaskRunner final : Runner {
  public:
    /// The task is made as `Task{pump, clock, arguments...}`.
    template <typename... Arguments>
    TaskRunner(RunQueue& queue, Commands& commands, const Clock& clock, Arguments&&... arguments)
        : Runner{queue}, pump_{commands, *this}, task_{pump_, clock, std::forward<Arguments>(arguments)...} {}

    auto* operator->(this auto& self) { return &self.task_; }
    auto& operator*(this auto& self) { return self.task_; }

  private:
    TimePoint step() override { return task_.advance().value_or(TimePoint::max()); }

    LoopPump pump_;
    Task task_;
};

}  // namespace kunci::detail::loop
