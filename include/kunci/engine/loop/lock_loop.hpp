#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/detail/loss_line.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/interface/several_keys.hpp>
#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/loop/acquire_operation.hpp>
#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/holder_operations.hpp>
#include <kunci/engine/loop/keeper.hpp>
#include <kunci/engine/loop/keepers.hpp>
#include <kunci/engine/loop/operation.hpp>
#include <kunci/engine/loop/query_operation.hpp>
#include <kunci/engine/loop/several_operations.hpp>
#include <kunci/engine/loop/wind_down.hpp>
#include <kunci/engine/protocol/client/client_state.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <memory>
#include <optional>
#include <stop_token>
#include <string_view>
#include <utility>

namespace kunci::detail::loop {

/// Runs all locks of one client on an event loop. It has no thread and no socket, and reads the clock that it is
/// given. `AsyncEngine` describes the functions.
template <typename OnDemand>  // see factory.hpp
class LockLoop final : public AsyncEngine {
  public:
    LockLoop(AsyncNodes& nodes, std::shared_ptr<Transport> transport, const Clock& clock,
             ClientOptions options)
        : client_{nodes, std::move(transport), clock, std::move(options)} {}
    ~LockLoop() override { client_.run_queue.stop(); }

    void validate(std::string_view key, const LockOptions& options) const override {
        client_.validate(key, options);
    }
    void validate(TimeSpan ttl) const override {
        static_cast<void>(protocol::checked_ttl(ttl, client_.options.drift_factor));
    }

    void acquire(const Call& call, std::string_view key, const LockOptions& options,
                 AcquirePurpose purpose) override {
        operations_.add<AcquireOperation>(call, key, options, purpose);
        if (client_.is_shut_down()) call->running->cancel();
    }
    void acquire_all(const Call& call, SortedKeys keys, const LockOptions& options,
                     AcquirePurpose purpose) override {
        operations_.add<AcquireAllOperation>(call, *this, std::move(keys), options, purpose);
        if (client_.is_shut_down()) call->running->cancel();
    }
    void release(const Call& call, const std::shared_ptr<AsyncTenure>& tenure) override {
        if (!tenure) return client_.deliveries.calls.push_back(call);
        if (!tenure->parts().empty())
            return operations_.add<ReleaseAllOperation>(call, *this,
                                                        std::static_pointer_cast<LoopKeepers>(tenure));
        operations_.add<GuardReleaseOperation>(call, std::static_pointer_cast<LoopKeeper>(tenure));
    }
    void release(const Call& call) override { operations_.add<TokenReleaseOperation>(call, *call->token); }
    void refresh(const Call& call, TimeSpan ttl) override {
        operations_.add<TokenRefreshOperation>(call, ttl);
    }
    void holders(const Call& call, std::string_view key) override {
        operations_.add<QueryOperation>(call, key);
    }

    void shut_down(const Call& call) override { wind_down_.shut_down(call); }
    bool is_shut_down() const noexcept override { return client_.is_shut_down(); }

    void give_back(AsyncCall& call) noexcept override {
        if (const std::shared_ptr<AsyncTenure> tenure = std::move(call.tenure)) {
            tenure->give_up_least_hold();
            tenure->set_loss_line(LossLine::never);
            abandon(tenure);
        } else if (call.token) {
            TokenAccess::known(*call.token).taken_until = TimePoint::min();
            try {
                operations_.add<TokenReleaseOperation>(nullptr, *call.token);
            } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
            }
            call.token.reset();
        }
    }

    bool abandon(const std::shared_ptr<AsyncTenure>& tenure) noexcept override {
        const auto parts = tenure->parts();
        if (parts.empty()) return abandon_one(tenure);
        bool has_work = false;
        for (std::size_t i = parts.size(); i-- > 0;) has_work |= abandon_one(parts[i]);
        return has_work;
    }

    TimePoint run() noexcept override {
        const TimePoint now = client_.clock.now();
        client_.note_stall(now);
        const bool has_received_all = receive();
        client_.run_queue.wake_due(now);
        operations_.run();
        TimePoint next = wind_down_.go_on(now);
        next = std::min(next, client_.run_queue.wake_at(now));
        if (!has_received_all)
            next = std::min(next, saturating_add(now, protocol::times::pause_after_exception));
        client_.due_at = client_.has_holders() ? std::max(next, now) : TimePoint::max();
        return next;
    }

    bool is_idle() const noexcept override {
        return !has_callers_or_holders() && !client_.releaser().has_unfinished();
    }

    bool is_urgent() const noexcept override {
        return has_callers_or_holders() || client_.releaser().is_urgent();
    }

    bool is_subscribed() const noexcept override { return client_.is_subscribed(); }

    bool has_deliveries() const noexcept override {
        return !client_.deliveries.calls.empty() || !client_.deliveries.callbacks.empty() ||
               !client_.losses.empty();
    }
    Deliveries take_deliveries() noexcept override { return std::exchange(client_.deliveries, {}); }
    std::optional<std::stop_source> take_loss() noexcept override {
        if (client_.losses.empty()) return std::nullopt;
        std::optional<std::stop_source> first{std::move(client_.losses.front())};
        client_.losses.pop_front();
        return first;
    }

    void end_loop() noexcept override { wind_down_.end_loop(); }
    void close() noexcept override { wind_down_.close(); }
    bool awaits_releases() const noexcept override { return wind_down_.awaits_releases(); }
    void leave_to_parent() noexcept override { wind_down_.leave_to_parent(); }

  private:
    bool abandon_one(const std::shared_ptr<AsyncTenure>& tenure) noexcept {
        auto& keeper = static_cast<LoopKeeper&>(*tenure);
        if (keeper.tenure()->is_finished()) return false;
        try {
            release(nullptr, tenure);
        } catch (...) {  // out of memory
            keeper.end();
            keeper.leave_to_background();
        }
        return true;
    }

    [[nodiscard]] bool has_callers_or_holders() const {
        return !operations_.empty() || client_.has_holders() || wind_down_.has_shutdowns();
    }

    /// Returns false if memory has run out.
    [[nodiscard]] bool receive() noexcept {
        try {
            client_.receive();
            return true;
        } catch (...) {
            return false;
        }
    }

    LoopClient client_;
    Operations operations_{client_};
    WindDown wind_down_{client_, operations_};
};

}  // namespace kunci::detail::loop
