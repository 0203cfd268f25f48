#pragma once

#include <kunci/engine/interface/connections.hpp>
#include <kunci/engine/threads/refresh_thread.hpp>
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "times.hpp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

namespace kunci::benchmark {

namespace protocol = kunci::detail::protocol;

/// What it costs to have the refresher of a client keep a lock alive, and to end that, while it keeps 1000 others. All are due
/// much later, so nobody wakes.
class Registering {
  public:
    Registering() {
        for (int i = 0; i < 1000; ++i) others_.push_back(registered());
    }
    Registering(const Registering&) = delete;
    Registering& operator=(const Registering&) = delete;
    ~Registering() {
        for (const auto& each : others_) cancel(*each);
    }

    /// Microseconds for both, with what it takes to ask the clock.
    [[nodiscard]] double median(int times) {
        TimesInUs taken;
        const auto lock = std::make_shared<Resting>();
        for (int i = 0; i < times; ++i) {
            taken.measure([&] {
                refresher_->add(lock, due_);
                cancel(*lock);
            });
        }
        return taken.p50();
    }

  private:
    class Resting final : public protocol::Refreshable {
        std::optional<protocol::Request> next_refresh(TimePoint /*now*/, detail::NodeSet /*busy*/,
                                                      std::uint64_t /*id*/) override {
            return std::nullopt;
        }
        void on_outcome(protocol::NodeIndex /*node*/, std::uint64_t /*id*/, const Outcome& /*outcome*/,
                        TimePoint /*now*/) noexcept override {}
        std::optional<TimePoint> next_refresh_at(TimePoint /*now*/,
                                                 detail::NodeSet /*busy*/) noexcept override {
            return std::nullopt;
        }
    };

    [[nodiscard]] std::shared_ptr<Resting> registered() {
        auto lock = std::make_shared<Resting>();
        refresher_->add(lock, due_);
        return lock;
    }
    void cancel(const Resting& lock) { refresher_->forget(lock, false, true); }

    testing::InMemoryServer server_{SystemClock::instance()};
    detail::threads::RefreshThread refresher_{
        std::make_shared<detail::SingleNode<testing::InMemoryConnection>>(server_.connect()),
        SystemClock::instance(), 1U};
    const TimePoint due_ = SteadyClock::now() + std::chrono::hours{1};
    std::vector<std::shared_ptr<Resting>> others_;
};

}  // namespace kunci::benchmark
