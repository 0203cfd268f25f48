#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::detail::tasks {

/// Runs many tasks as one, so that their commands share round trips. To its pump, it is one machine.
class Together {
  public:
    /// The pump of one of the tasks. A derived class holds that task.
    class Part : public Pump {
      public:
        /// `all` must outlive this, and is of no use once a part has gone.
        explicit Part(Together& all) : Pump{all.clock_}, all_{all} {
            *std::exchange(all.end_, &next_) = this;
        }

      protected:
        virtual ~Part() = default;  // -Wnon-virtual-dtor asks for that in a class with a friend

      private:
        friend Together;

        [[nodiscard]] virtual std::optional<TimePoint> advance() = 0;

        void signal() noexcept final {
            is_woken_ = true;
            all_.pump_.signal();
        }
        void send_single(const Single& single, SingleOutcome& outcome) final {
            deliver_to(outcome);
            send({single.node, 0, {}, [&] { return single.command; }, single.deadline, false},
                 single.sent_at);
        }
        void send(protocol::Request&& request, TimePoint now) final {
            try {
                all_.sent_.push_back({this, request.id});
            } catch (...) {  // out of memory
                return deliver(request.node, request.id, Fault{}, now);
            }
            ++in_flight_;
            all_.unsent_.emplace(std::move(request)).id = all_.sent_.size() - 1;
            all_.pump_.send_due(all_);
        }

        // Each withdrawal would search the requests of all parts, so there is one at the end. That is safe, because a
        // machine counts a forgotten request as maybe executed.
        void withdraw(protocol::NodeIndex /*node*/, std::uint64_t /*id*/) final {}
        void withdraw_all() final {}
        void forget() noexcept final {
            first_awaited_ = all_.sent_.size();
            in_flight_ = 0;
        }

        Together& all_;
        Part* next_ = nullptr;
        std::size_t first_awaited_ = 0;
        std::atomic<bool> is_woken_{false};
        std::optional<TimePoint> until_ = TimePoint::min();  // empty once the task has ended
    };

    /// Both must outlive this. REQUIRES: `pump` can have many requests in flight.
    Together(const Clock& clock, Pump& pump) : clock_{clock}, pump_{pump} {}
    Together(const Together&) = delete;
    Together& operator=(const Together&) = delete;

    [[nodiscard]] std::optional<TimePoint> advance() {
        const TimePoint now = clock_.now();
        std::optional<TimePoint> next;
        for (Part* each = first_; each != nullptr; each = each->next_) {
            std::optional<TimePoint>& until = each->until_;
            if (until && (each->is_woken_.exchange(false) || now >= *until)) until = each->advance();
            if (until) next = std::min(next.value_or(*until), each->is_woken_ ? now : *until);
        }
        if (!next) pump_.withdraw_all();
        return next;
    }

    [[nodiscard]] std::optional<protocol::Request> next_request(TimePoint /*now*/) {
        std::optional<protocol::Request> request = std::move(unsent_);
        unsent_.reset();
        return request;
    }
    void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        const auto [part, its_id] = sent_[static_cast<std::size_t>(id)];
        if (id < part->first_awaited_) return;
        --part->in_flight_;
        part->is_woken_ = true;
        part->deliver(node, its_id, outcome, now);
    }

  private:
    struct Sent {
        Part* part;
        std::uint64_t id;
    };

    const Clock& clock_;
    Pump& pump_;
    std::optional<protocol::Request> unsent_;
    std::vector<Sent> sent_;  // by the id that `pump_` knows
    Part* first_ = nullptr;
    Part** end_ = &first_;
};

}  // namespace kunci::detail::tasks
