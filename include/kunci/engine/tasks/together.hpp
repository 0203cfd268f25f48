#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::detail::tasks {

/// Runs many tasks as one, so that their commands share round trips. To its pump, it is one machine.
template <typename Task>
class Together {
  public:
    /// Both must outlive this. REQUIRES: `pump` can have many requests in flight.
    Together(Client& client, Pump& pump) : client_{client}, pump_{pump} {}
    ~Together() { pump_.forget(); }

    /// Makes `Task{client, pump, arguments...}`, which lives as long as this.
    template <typename... Arguments>
    Task& add(Arguments&&... arguments) {
        Part& part = parts_.emplace_back(*this);
        return part.task.emplace(client_, part, std::forward<Arguments>(arguments)...);
    }

    [[nodiscard]] std::optional<TimePoint> advance() {
        const TimePoint now = client_.clock.now();
        std::optional<TimePoint> next;
        for (Part& each : parts_) {
            if (each.until && (each.is_woken.exchange(false) || now >= *each.until))
                each.until = each.task->advance();
            if (each.until) next = (std::min)(next.value_or(*each.until), each.is_woken ? now : *each.until);
        }
        if (!next) pump_.withdraw_all();
        return next;
    }

    [[nodiscard]] std::optional<protocol::Request> next_request(TimePoint /*now*/) {
        return std::exchange(unsent_, std::nullopt);
    }
    void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        const auto [part, its_id] = sent_[static_cast<std::size_t>(id)];
        if (id >= part->first_awaited) part->receive(node, its_id, outcome, now);
    }

  private:
    struct Part final : Pump {
        explicit Part(Together& together) : Pump{together.client_.clock}, all{together} {}

        void signal() noexcept override {
            is_woken = true;
            all.pump_.signal();
        }
        void send_single(const Single& single, SingleOutcome& outcome) override {
            deliver_to(outcome);
            send({single.node, 0, {}, [&] { return single.command; }, single.deadline, false},
                 single.sent_at);
        }
        void send(protocol::Request&& request, TimePoint now) override {
            try {
                all.sent_.emplace_back(this, request.id);
            } catch (...) {  // out of memory
                return deliver(request.node, request.id, Fault{}, now);
            }
            ++in_flight_;
            all.unsent_.emplace(std::move(request)).id = all.sent_.size() - 1;
            all.pump_.send_due(all);
        }
        void receive(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
            --in_flight_;
            is_woken = true;
            deliver(node, id, outcome, now);
        }

        // Each withdrawal would search the requests of all parts, so there is one at the end. That is safe, because a
        // machine counts a forgotten request as maybe executed.
        void withdraw(protocol::NodeIndex /*node*/, std::uint64_t /*id*/) override {}
        void withdraw_all() override {}
        void forget() noexcept override {
            first_awaited = all.sent_.size();
            in_flight_ = 0;
        }

        Together& all;
        std::size_t first_awaited = 0;
        std::atomic<bool> is_woken{false};
        std::optional<TimePoint> until = (TimePoint::min)();  // empty once the task has ended
        std::optional<Task> task;                             // last, because its destructor uses the pump
    };

    Client& client_;
    Pump& pump_;
    std::optional<protocol::Request> unsent_;
    std::vector<std::pair<Part*, std::uint64_t>> sent_;  // by the id that `pump_` knows
    std::list<Part> parts_;
};

}  // namespace kunci::detail::tasks
