#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/admission.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/time.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <map>
#include <memory>
#include <optional>
#include <utility>

namespace kunci::detail::loop {

class Pump;

/// The commands that all tasks of a client have in flight. Routes each outcome to its `Pump`.
class Commands {
  public:
    /// `timeout`: for one command. The references must outlive this.
    Commands(Transport& transport, const Clock& clock, Duration timeout)
        : clock_{clock}, transport_{transport}, admission_{transport.nodes(), timeout} {}

    /// Delivers the outcomes that have arrived, and wakes their tasks.
    void deliver_ready();

    // See `protocol::Admission`.
    [[nodiscard]] bool has_room(protocol::Lane lane) const {
        return admission_.allows_another(awaiting_in_[static_cast<std::size_t>(lane)]);
    }
    void hurry() { admission_.hurry(); }
    [[nodiscard]] TimePoint replied_at() const { return admission_.replied_at(); }

  private:
    friend Pump;
    using Calls = Transport::Calls;

    struct Sent : protocol::Admission::Sent {
        Pump* pump;
        std::uint64_t id;  // as its machine knows it
    };

    const Clock& clock_;
    Transport& transport_;
    std::unique_ptr<Calls> calls_;  // opened for the first command, because a process may fork before that
    protocol::Admission admission_;
    std::map<std::uint64_t, Sent> sent_;  // by number; a forgotten command is not here
    std::uint64_t last_number_ = 0;
    std::size_t awaiting_ = 0;  // pumps
    std::array<std::size_t, protocol::lanes> awaiting_in_{};
};

/// Receives the outcome of a single command that no state machine has sent.
struct Answer {
    void on_outcome(protocol::NodeIndex /*node*/, std::uint64_t /*id*/, const Outcome& came, TimePoint now) {
        at = now;
        outcome = came;
    }

    Outcome outcome = Fault{};  ///< Stays a fault if there is no memory for a copy.
    TimePoint at;
};

/// Sends the requests of a task's state machine, and delivers the outcomes to it. It serves one machine at a
/// time. `threads::Pump` says what a machine provides.
class Pump {
  public:
    /// Both references must outlive the pump. Each outcome wakes `task`.
    Pump(Commands& commands, Runner& task, protocol::Lane lane = protocol::Lane::background)
        : commands_{commands}, task_{task}, lane_{lane} {}
    Pump(const Pump&) = delete;
    Pump& operator=(const Pump&) = delete;
    ~Pump() { forget(); }

    /// Sends the requests that are due. Returns true if the machine awaits an outcome. Otherwise concludes.
    template <typename Machine>
    [[nodiscard]] bool drive(Machine& machine) {
        send_due(machine);
        if (has_requests() && machine.awaits_outcomes()) return true;
        conclude(machine);
        return false;
    }

    template <typename Machine>
    void send_due(Machine& machine) {
        deliver_to(machine);
        while (true) {
            const TimePoint now = commands_.clock_.now();
            const std::optional<protocol::Request> request = machine.next_request(now);
            if (!request) return;
            send({{request->node, now, request->deadline}, this, request->id}, request->command);
        }
    }

    /// Sends one command. `answer` must live until it has the outcome, or the command is forgotten.
    void send(const protocol::Admission::Sent& how, const Command& command, Answer& answer) {
        deliver_to(answer);
        send({how, this, 0}, command);
    }

    /// Stops waiting. Withdraws the unsent requests, and the machine forgets the others.
    template <typename Machine>
    void conclude(Machine& machine) {
        if (!has_requests()) return;
        withdraw_all();
        forget();
        machine.forget_requests();
    }

    /// Cancels the unsent requests. The machine learns at once that they were not sent.
    void withdraw_all() {
        withdraw_if([](const Commands::Sent&) { return true; });
        commands_.deliver_ready();
    }
    /// Cancels one request if it is unsent. Its outcome comes later.
    void withdraw(std::uint64_t id) {
        withdraw_if([id](const Commands::Sent& sent) { return sent.id == id; });
    }

    /// No outcome is delivered for the requests in flight.
    void forget() noexcept {
        for (auto each = commands_.sent_.lower_bound(first_number_); has_requests();) {
            if (each->second.pump != this) {
                ++each;
            } else {
                each = commands_.sent_.erase(each);
                note_ended();
            }
        }
    }

    [[nodiscard]] bool has_requests() const { return in_flight_ != 0; }

    [[nodiscard]] protocol::Lane lane() const { return lane_; }
    /// REQUIRES: !has_requests().
    void change_to(protocol::Lane lane) { lane_ = lane; }

  private:
    friend Commands;
    using Calls = Commands::Calls;

    template <typename Machine>
    void deliver_to(Machine& machine) {
        machine_ = &machine;
        deliver_ = [](void* to, protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome,
                      TimePoint now) { static_cast<Machine*>(to)->on_outcome(node, id, outcome, now); };
    }

    void send(const Commands::Sent& sent, const Command& command) {
        const std::uint64_t number = ++commands_.last_number_;
        try {
            if (!commands_.calls_) commands_.calls_ = commands_.transport_.open_calls();
            commands_.sent_.emplace_hint(commands_.sent_.end(), number, sent);
            commands_.calls_->submit(sent.node, command, sent.deadline, Calls::tag_of(sent.node, number));
        } catch (const std::exception&) {  // out of memory: the machine must not wait for this request
            commands_.sent_.erase(number);
            return deliver_(machine_, sent.node, sent.id, Fault{}, sent.at);
        }
        if (in_flight_++ != 0) return;
        first_number_ = number;
        ++commands_.awaiting_;
        ++commands_.awaiting_in_[static_cast<std::size_t>(lane_)];
    }

    void deliver(const Commands::Sent& sent, const Outcome& outcome, TimePoint now) {
        note_ended();
        task_.signal();
        deliver_(machine_, sent.node, sent.id, outcome, now);
    }

    void note_ended() noexcept {
        if (--in_flight_ != 0) return;
        --commands_.awaiting_;
        --commands_.awaiting_in_[static_cast<std::size_t>(lane_)];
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
    Runner& task_;
    protocol::Lane lane_;
    void* machine_ = nullptr;
    void (*deliver_)(void*, protocol::NodeIndex, std::uint64_t, const Outcome&, TimePoint) = nullptr;
    std::size_t in_flight_ = 0;
    std::uint64_t first_number_ = 0;  // no request in flight has a lower one
};

inline void Commands::deliver_ready() {
    if (!calls_) return;
    while (const std::optional<Completion> next = calls_->next((Deadline::min)())) {
        const auto found = sent_.find(Calls::id_of(next->tag));
        if (found == sent_.end()) continue;
        const Sent sent = found->second;
        sent_.erase(found);
        const TimePoint now = clock_.now();
        admission_.note(sent, next->outcome, awaiting_, now);
        sent.pump->deliver(sent, next->outcome, now);
    }
}

}  // namespace kunci::detail::loop
