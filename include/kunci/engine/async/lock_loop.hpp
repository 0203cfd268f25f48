#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/detail/async_engine.hpp>
#include <kunci/detail/transport.hpp>
#include <kunci/engine/async/acquire.hpp>
#include <kunci/engine/async/client.hpp>
#include <kunci/engine/async/guard_release.hpp>
#include <kunci/engine/async/operation.hpp>
#include <kunci/engine/async/tenure_keeper.hpp>
#include <kunci/engine/async/token_operations.hpp>
#include <kunci/engine/protocol/client_state.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>

namespace kunci::async {

/// Runs all locks of one client on an event loop. It has no thread and no socket, and reads the clock that it is
/// given. `AsyncEngine` describes the functions.
template <typename OnDemand>  // see factory.hpp
class LockLoop final : public kunci::detail::AsyncEngine {
    using AsyncTenure = kunci::detail::AsyncTenure;

  public:
    LockLoop(kunci::detail::AsyncNodes& nodes, std::shared_ptr<kunci::detail::Transport> transport,
             const Clock& clock, ClientOptions options)
        : client_{nodes, std::move(transport), clock, std::move(options)} {}
    ~LockLoop() override { client_.tasks.stop(); }

    void validate(std::string_view key, const LockOptions& options) const override {
        static_cast<void>(LockKey{client_.options.key_prefix, key});
        static_cast<void>(client_.state.terms_of(options));
    }
    void validate(TimeSpan ttl) const override {
        static_cast<void>(protocol::checked_ttl(ttl, client_.options.drift_factor));
    }

    void acquire(const Call& call, std::string_view key, const LockOptions& options,
                 kunci::detail::AcquirePurpose purpose) override {
        operations_.add<Acquire>(call, key, options, purpose);
    }
    void release(const Call& call, const std::shared_ptr<AsyncTenure>& tenure) override {
        if (!tenure) return client_.deliveries.calls.push_back(call);
        operations_.add<GuardRelease>(call, std::static_pointer_cast<TenureKeeper>(tenure));
    }
    void release(const Call& call) override { operations_.add<TokenRelease>(call); }
    void refresh(const Call& call, TimeSpan ttl) override { operations_.add<TokenRefresh>(call, ttl); }

    void give_up_least_hold(AsyncTenure& tenure) noexcept override {
        static_cast<TenureKeeper&>(tenure).tenure().give_up_least_hold();
    }

    bool abandon(const std::shared_ptr<AsyncTenure>& tenure) noexcept override {
        auto& keeper = static_cast<TenureKeeper&>(*tenure);
        if (keeper.tenure().is_finished()) return false;
        try {
            release(nullptr, tenure);
        } catch (...) {  // out of memory
            keeper.end();
            keeper.abandon();
        }
        return true;
    }

    TimePoint run() noexcept override {
        const TimePoint now = client_.clock.now();
        client_.note_stall(now);
        const bool has_received_all = receive();
        client_.tasks.wake_due(now);
        operations_.run();
        if (client_.is_closed && operations_.empty()) {
            client_.releaser.stop();
            client_.tasks.run_ready();
        }
        TimePoint next = client_.tasks.wake_at(now);
        if (!has_received_all) next = (std::min)(next, saturating_add(now, protocol::pause_after_exception));
        client_.due_at = client_.loss_timer.empty() ? (TimePoint::max)() : (std::max)(next, now);
        return next;
    }

    bool is_idle() const noexcept override {
        return operations_.empty() && client_.loss_timer.empty() && !client_.releaser.has_unfinished();
    }

    bool is_urgent() const noexcept override {
        return !operations_.empty() || !client_.loss_timer.empty() || client_.releaser.is_urgent();
    }

    bool is_subscribed() const noexcept override { return client_.is_subscribed(); }

    bool has_deliveries() const noexcept override {
        return !client_.deliveries.calls.empty() || !client_.deliveries.callbacks.empty();
    }
    kunci::detail::Deliveries take_deliveries() noexcept override {
        return std::exchange(client_.deliveries, {});
    }

    void cancel_all() noexcept override { operations_.cancel_all(); }
    void close() noexcept override { client_.is_closed = true; }

  private:
    /// Returns false if memory has run out.
    [[nodiscard]] bool receive() noexcept {
        try {
            client_.receive();
            return true;
        } catch (...) {
            return false;
        }
    }

    Client client_;
    Operations operations_{client_};
};

}  // namespace kunci::async
