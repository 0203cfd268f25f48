#pragma once

#include <kunci/clock.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/compact_lease.hpp>
#include <kunci/engine/protocol/stall.hpp>
#include <kunci/engine/protocol/timers.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::detail::loop {

/// The task that notices in time that a lease has ended. It knows every guard that holds its lock.
class LossTimer final : public Runner {
  public:
    class Watched : public protocol::Timers<Watched>::Entry {
      public:
        /// Reports a loss. Returns the time of the next poll, or nothing to end the watch.
        [[nodiscard]] virtual std::optional<TimePoint> poll(TimePoint now) noexcept = 0;
        [[nodiscard]] virtual const protocol::Grant& grant() const = 0;

        virtual void stop_refreshing() noexcept = 0;
        /// Stops the holder's stop token, and cancels the work of `with_lock`.
        virtual void tell_holder() noexcept = 0;

      protected:
        ~Watched() = default;
    };

    LossTimer(RunQueue& tasks, const Clock& clock) : Runner{tasks}, clock_{clock} { signal(); }

    void watch(std::shared_ptr<Watched> watched, TimePoint at) {
        const Duration ttl = watched->grant().ttl;
        shortest_ttl_ = empty() ? ttl : (std::min)(shortest_ttl_, ttl);
        if (timers_.add(std::move(watched), at)) signal();
    }
    void remove(const Watched& watched) { static_cast<void>(timers_.remove(watched)); }
    [[nodiscard]] bool empty() const { return timers_.empty(); }

    void poll_now(const Watched& watched) {
        if (timers_.bring_forward(watched)) signal();
    }
    /// See `protocol::Timers::spread_from`.
    void poll_all_soon() {
        timers_.spread_from(clock_.now());
        signal();
    }

    template <typename Use>
    void for_each(Use use) const {
        timers_.for_each(use);
    }

    /// Linear in the number of leases.
    [[nodiscard]] bool watches(std::string_view key) const {
        return timers_.has_any([key](const Watched& each) { return each.grant().name.key() == key; });
    }

    /// Returns the key of a lease that `stall` endangers, or "".
    [[nodiscard]] std::string_view find_endangered(const protocol::Stall& stall) const {
        std::string_view key;
        const auto is_endangered = [&](const Watched& each) {
            key = each.grant().name.key();
            return each.grant().auto_refresh() && stall.endangers(each.grant().ttl);
        };
        return stall.endangers(shortest_ttl_) && timers_.has_any(is_endangered) ? key : std::string_view{};
    }

  private:
    TimePoint step() override {
        const TimePoint now = clock_.now();
        while (const std::shared_ptr<Watched> due = timers_.begin_poll(now))
            timers_.end_poll(*due, due->poll(now));
        return timers_.begin_sleep(now);
    }

    const Clock& clock_;
    protocol::Timers<Watched> timers_;
    Duration shortest_ttl_{0};  // no watched lease has a shorter one
};

}  // namespace kunci::detail::loop
