#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/engine/async_factory.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/interface/engine.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/threads/background_thread.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/testing/simulation/simulated_connection.hpp>
#include <kunci/testing/simulation/simulated_nodes.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::testing::detail {

namespace protocol = kunci::detail::protocol;

/// The engine of the asynchronous clients, on a simulated event loop. One simulated thread is the loop. The
/// others start operations and block until these end, so that workloads and rules serve both kinds of client.
class SimulatedLoop final : public kunci::detail::Engine, public std::enable_shared_from_this<SimulatedLoop> {
    using AsyncTenure = kunci::detail::AsyncTenure;
    using IfHeld = kunci::detail::IfHeld;

  public:
    SimulatedLoop(const std::vector<SimulatedConnection>& connections, Clock& clock, ClientOptions options)
        : clock_{clock},
          key_prefix_{options.key_prefix},
          operation_timeout_{options.operation_timeout},
          nodes_{connections, clock},
          engine_{
              kunci::detail::make_async_engine(nodes_, connections.size() > 1, clock, std::move(options))} {}
    /// Waits until the loop has nothing left to do.
    ~SimulatedLoop() {
        engine_->close();
        is_closed_ = true;
        nodes_.wake();
        thread_.join_unless_self();
    }

    std::shared_ptr<kunci::detail::HeldLock> lock(std::string_view key, const LockOptions& options,
                                                  IfHeld if_held, std::error_code* error) override {
        const auto call = acquire(key, options, {.may_be_held = if_held != IfHeld::fail}, error);
        if (!call->tenure) return nullptr;
        return std::make_shared<Held>(shared_from_this(), call->tenure);
    }
    std::optional<LockToken> acquire(std::string_view key, const LockOptions& options, IfHeld if_held,
                                     std::error_code* error) override {
        return acquire(key, options, {.token = true, .may_be_held = if_held != IfHeld::fail}, error)->token;
    }

    bool release(LockToken& token, std::error_code* error) override {
        return use(token, error, [this](const auto& call) { engine_->release(call); });
    }
    bool release(const LockToken& token, std::error_code* error) override {
        LockToken copy = token;
        return release(copy, error);
    }
    bool refresh(LockToken& token, TimeSpan ttl, std::error_code* error) override {
        engine_->validate(ttl);
        return use(token, error, [&](const auto& call) { engine_->refresh(call, ttl); });
    }
    bool refresh(const LockToken& token, TimeSpan ttl, std::error_code* error) override {
        LockToken copy = token;
        kunci::detail::TokenAccess::known(copy).valid_until = TimePoint::min();
        return refresh(copy, ttl, error);
    }

    std::optional<LockHolders> holders(std::string_view key, const std::stop_token& /*stop*/,
                                       std::error_code* error) override {
        engine_->validate(key, {});
        const auto call = std::make_shared<Call>(error);
        engine_->holders(call, key);
        await(*call);
        call->report(error);
        return call->holders ? std::optional{*call->holders} : std::nullopt;
    }

    // The asynchronous clients have no mutex and no `run_every`, and so none of these three.
    void give_first_position(std::string_view /*key*/) override {}
    std::shared_ptr<kunci::detail::HeldLock> lock_if_free(std::string_view key, const LockOptions& options,
                                                          IfHeld if_held) override {
        return lock(key, options, if_held, nullptr);
    }
    std::optional<std::string> digest_of_holder(std::string_view /*key*/,
                                                const std::stop_token& /*stop*/) override {
        return std::nullopt;
    }

    void report_deadlock(const LockKey& key, std::error_code* error) override {
        const protocol::Failure failure = protocol::failure_of_deadlock(key.view());
        static_cast<void>(protocol::report(&failure, error));
    }

    void validate(std::string_view key, const LockOptions& options) const override {
        engine_->validate(key, options);
    }
    std::string_view key_prefix() const override { return key_prefix_; }
    Duration operation_timeout() const override { return operation_timeout_; }
    Clock& clock() const override { return clock_; }
    void await_callbacks() override {}

  private:
    struct Call final : kunci::detail::AsyncCall {
        explicit Call(const std::error_code* code) : AsyncCall{code == nullptr} {}

        void complete(bool /*at_once*/) override {
            is_complete = true;
            wakeup.signal();
        }

        /// Sets `*code` or throws, as a blocking call does. Returns `was_ours`.
        bool report(std::error_code* code) const {
            if (code != nullptr) *code = error;
            if (exception) std::rethrow_exception(exception);
            if (code == nullptr && error) throw WaitCancelled{"kunci: gave up waiting"};
            return was_ours;
        }

        Wakeup wakeup;
        bool is_complete = false;
    };

    /// Unlike a blocking guard, it does not wait in its destructor.
    class Held final : public kunci::detail::HeldLock {
      public:
        Held(std::shared_ptr<SimulatedLoop> loop, std::shared_ptr<AsyncTenure> tenure)
            : loop_{std::move(loop)}, tenure_{std::move(tenure)} {}

        Duration remaining() override { return tenure_->remaining(); }
        TimePoint valid_until() const override { return tenure_->valid_until(); }
        std::stop_token stop_token() override { return tenure_->stop_token(); }
        FencingToken fencing_token() const override { return tenure_->fencing_token(); }
        LockToken token() override { return tenure_->token(); }
        bool was_lost() override { return was_gone_ || tenure_->was_lost(); }
        LeaseLost explain_loss() override { return tenure_->explain_loss(); }
        void set_loss_line(kunci::detail::LossLine when) noexcept override { tenure_->set_loss_line(when); }

        bool release(std::error_code* error) override {
            const auto call = std::make_shared<Call>(error);
            const bool was_held = remaining() > Duration::zero();
            loop_->engine_->release(call, tenure_);
            loop_->await(*call);
            was_gone_ |= was_held && !call->error && !call->was_ours;
            return call->report(error);
        }
        kunci::detail::Releases release_all(std::span<const std::shared_ptr<HeldLock>> locks,
                                            const kunci::detail::GuardEnd* end,
                                            Duration /*time_per_key*/) override {
            kunci::detail::Releases sum;
            for (std::size_t i = locks.size(); end == nullptr && i-- > 0;) {
                try {
                    if (locks[i]->release(nullptr)) ++sum.ours;
                } catch (const Error& failure) {
                    if (!sum.error) sum = {sum.ours, failure.code(), std::current_exception()};
                }
            }
            return sum;
        }
        void abandon(kunci::detail::GuardEnd& end) noexcept override {
            if (!end.is_used) tenure_->give_up_least_hold();
            if (loop_->engine_->abandon(tenure_)) loop_->nodes_.wake();
        }
        void stop_at_loss(const std::stop_source& source) override {
            // It stops a copy, because a callback may destroy the link.
            link_.emplace(stop_token(), [source] { std::stop_source{source}.request_stop(); });
        }

      private:
        const std::shared_ptr<SimulatedLoop> loop_;
        const std::shared_ptr<AsyncTenure> tenure_;
        std::optional<std::stop_callback<std::function<void()>>> link_;
        bool was_gone_ = false;
    };

    [[nodiscard]] std::shared_ptr<Call> acquire(std::string_view key, const LockOptions& options,
                                                kunci::detail::AcquirePurpose purpose,
                                                std::error_code* error) {
        validate(key, options);
        auto call = std::make_shared<Call>(error);
        engine_->acquire(call, key, options, purpose);
        const std::stop_callback cancel{options.cancel, [&] {
                                            if (call->running != nullptr) call->running->cancel();
                                            nodes_.wake();
                                        }};
        await(*call);
        call->report(error);
        return call;
    }

    template <typename Start>
    [[nodiscard]] bool use(LockToken& token, std::error_code* error, Start start) {
        const auto call = std::make_shared<Call>(error);
        call->token = token;
        start(call);
        await(*call);
        token = *call->token;
        return call->report(error);
    }

    void await(Call& call) {
        if (!thread_.started()) thread_.start([this] { run(); });
        nodes_.wake();
        while (!call.is_complete) clock_.sleep_until(call.wakeup, TimePoint::max());
    }

    /// It sleeps without a limit while the engine is idle, as a real event loop may.
    void run() {
        while (true) {
            const TimePoint next = engine_->run();
            while (std::optional<std::stop_source> lost = engine_->take_loss()) lost->request_stop();
            const kunci::detail::Deliveries deliveries = engine_->take_deliveries();
            for (const auto& callback : deliveries.callbacks) callback();
            for (const auto& call : deliveries.calls) call->complete(true);
            if (is_closed_ && engine_->is_idle()) return;
            nodes_.wait(engine_->is_idle() ? TimePoint::max() : next);
        }
    }

    Clock& clock_;
    const std::string key_prefix_;
    const Duration operation_timeout_;
    SimulatedNodes nodes_;
    const std::unique_ptr<kunci::detail::AsyncEngine> engine_;
    bool is_closed_ = false;
    kunci::detail::threads::BackgroundThread thread_;
};

/// A lock client over a `SimulatedLoop`.
class LoopLocks : public LockOperations {
  public:
    LoopLocks(const std::vector<SimulatedConnection>& connections, Clock& clock, ClientOptions options)
        : LockOperations{std::make_shared<SimulatedLoop>(connections, clock, std::move(options))} {}
};

}  // namespace kunci::testing::detail
