#pragma once

#include <kunci/clock.hpp>
#include <kunci/engine/loop/pump.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/refresh_queue.hpp>
#include <kunci/engine/protocol/timers.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

namespace kunci::detail::loop {

/// The task that refreshes all guards of a client. It runs a `protocol::RefreshQueue`.
class Refresher final : public Runner {
    using Refreshable = protocol::Refreshable;

  public:
    Refresher(RunQueue& tasks, Commands& commands, const Clock& clock, std::size_t nodes)
        : Runner{tasks}, clock_{clock}, queue_{schedule_, nodes}, pump_{commands, *this} {
        signal();
    }

    /// Refreshes `lease` from `at` on.
    void keep(std::shared_ptr<Refreshable> lease, TimePoint at) {
        if (schedule_.timers.add(std::move(lease), at)) signal();
    }

    /// Call when the next refresh of `lease` was brought forward.
    void poll_now(const Refreshable& lease) {
        if (schedule_.timers.bring_forward(lease)) signal();
    }

    /// Starts no further refresh of `lease`.
    void remove(const Refreshable& lease) { static_cast<void>(schedule_.timers.remove(lease)); }

    /// See `protocol::RefreshQueue::let_go`.
    [[nodiscard]] bool let_go(const Refreshable& lease) {
        return queue_.let_go(lease, true,
                             [this](protocol::NodeIndex, std::uint64_t id) { pump_.withdraw(id); });
    }

  private:
    struct Schedule {
        [[nodiscard]] std::shared_ptr<Refreshable> begin_poll(TimePoint now) {
            return timers.begin_poll(now);
        }
        void begin_poll_of(const Refreshable& /*lease*/) {}
        void end_poll(const std::shared_ptr<Refreshable>& lease, std::optional<TimePoint> next) {
            timers.end_poll(*lease, next);
        }
        [[nodiscard]] TimePoint begin_sleep(TimePoint now) { return timers.begin_sleep(now); }

        protocol::Timers<Refreshable> timers;
    };

    TimePoint step() override {
        pump_.send_due(queue_);
        return queue_.wake_at(clock_.now());
    }

    const Clock& clock_;
    Schedule schedule_;
    protocol::RefreshQueue<Schedule> queue_;
    Pump pump_;
};

}  // namespace kunci::detail::loop
