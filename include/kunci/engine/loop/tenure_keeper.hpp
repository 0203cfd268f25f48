#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/stop_at_fork.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/loss_timer.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/events.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/known_token.hpp>
#include <kunci/engine/protocol/refresh_queue.hpp>
#include <kunci/engine/protocol/tenure.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::loop {

/// Implements a guard: connects one `protocol::Tenure` to the tasks that drive it.
///
/// Every query compares the lease with the clock, so the answer is right even if the event loop is blocked.
class TenureKeeper final : public AsyncTenure, public LossTimer::Watched, public protocol::Refreshable {
  public:
    /// `source`: the argument of a `protocol::Tenure`. If this throws, `source` is unchanged.
    template <typename Source>
    TenureKeeper(Client& client, Source&& source, TimePoint now)
        : client_{client}, acquired_at_{now}, tenure_{std::forward<Source>(source)} {}

    /// Has `keeper` watched and refreshed. If memory runs out, gives the lock back and rethrows.
    static void start(const std::shared_ptr<TenureKeeper>& keeper) try {
        // The server may have changed since the grant.
        keeper->tenure_.refresh_if_older(keeper->client_.nodes.new_server_at(), keeper->acquired_at_);
        keeper->client_.loss_timer.watch(keeper, keeper->tenure_.watch_at(keeper->acquired_at_));
        if (keeper->grant().auto_refresh()) keeper->client_.refresher.keep(keeper, keeper->tenure_.wake_at());
    } catch (...) {
        keeper->tenure_.give_up_least_hold();
        keeper->end();
        keeper->abandon();
        throw;
    }

    // ---- for the guard ---------------------------------------------------------------------------------

    Duration remaining() override {
        if (client_.is_inherited() || client_.is_shut_down()) return Duration::zero();
        const TimePoint now = client_.clock.now();
        return tenure_.held(now) ? saturating_until(now, tenure_.valid_until()) : Duration::zero();
    }
    TimePoint valid_until() override {
        return client_.is_inherited() ? (TimePoint::min)()
                                      : (std::min)(tenure_.valid_until(), client_.shut_down_at.load());
    }
    FencingToken fencing_token() const override { return grant().fencing_token; }
    LockToken token() override {
        return client_.is_inherited() ? protocol::token_of(grant(), (TimePoint::min)())
                                      : protocol::share_token_of(tenure_);
    }

    std::stop_token stop_token() override {
        if (is_to_be_stopped()) return stopped_token();
        if (!extras().holder) extras_->in_children.emplace(extras_->holder.emplace());
        return extras_->holder->get_token();
    }
    std::stop_token stop_token_of_work() override {
        return is_to_be_stopped() ? stopped_token() : extras().work.emplace().get_token();
    }

    void give_up_least_hold() noexcept override {
        if (!client_.is_inherited()) tenure_.give_up_least_hold();
    }

    bool was_lost() override {
        return client_.is_inherited() || (!tenure_.held(client_.clock.now()) && tenure_.was_lost());
    }

    std::exception_ptr explain_loss() override {
        return std::make_exception_ptr(LeaseLost{protocol::words_of_loss(key(), find_cause_of_loss())});
    }

    // ---- for the release -------------------------------------------------------------------------------

    [[nodiscard]] protocol::Tenure& tenure() { return tenure_; }
    [[nodiscard]] const protocol::Grant& grant() const override { return tenure_.grant(); }
    [[nodiscard]] std::string_view key() const { return grant().name.key(); }
    [[nodiscard]] Duration held_for() const { return client_.clock.now() - acquired_at_; }

    /// Afterwards the lock is not held, and no refresh starts. Reports a loss that came before.
    void end() noexcept {
        const TimePoint now = client_.clock.now();
        client_.note_stall(now);  // the holder may be the one that has blocked the event loop
        tenure_.end(now);
        report_loss();
        if (extras_) extras_->in_children.reset();
        stop_refreshing();
        client_.loss_timer.remove(*this);
    }

    /// Leaves to the background what the lease still owes.
    void give_back() noexcept {
        try {
            if (auto remains = tenure_.take_remains())
                client_.releaser.give_back(*remains, protocol::HolderIs::gone);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
        }
    }

    /// Call when the holder will not release the lease any more. REQUIRES: `end` was called.
    void abandon() noexcept {
        tenure_.abandon(client_.clock.now());
        give_back();
    }

    /// The oldest release of this tenure that has not ended, or null. The outcome of a refresh wakes it.
    Runner* release = nullptr;

  private:
    /// State that most tenures never need, allocated on demand.
    struct Extras {
        std::optional<std::stop_source> holder;
        std::optional<StopAtFork> in_children;  // of `holder`
        std::optional<std::stop_source> work;
        std::string cause;
    };

    [[nodiscard]] Extras& extras() {
        if (!extras_) extras_ = std::make_unique<Extras>();
        return *extras_;
    }

    // ---- noticing and reporting the loss ---------------------------------------------------------------

    std::optional<TimePoint> poll(TimePoint now) noexcept override {
        if (const auto watch = tenure_.watch(now, client_.nodes.new_server_at()); watch.is_held) {
            if (watch.refresh_is_sooner) client_.refresher.poll_now(*this);
            return watch.again_at;
        }
        report_loss();
        give_back();
        return std::nullopt;
    }

    [[nodiscard]] bool is_to_be_stopped() { return was_lost() || client_.is_shut_down(); }

    void tell_holder() noexcept override {
        if (!extras_) return;
        try {
            if (extras_->holder) client_.losses.push_back(*extras_->holder);
            if (extras_->work) client_.losses.push_back(*extras_->work);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; `remaining` still tells the truth
        }
    }

    void report_loss() noexcept {
        if (!tenure_.take_loss()) return;
        tell_holder();
        try {
            extras().cause = cause_of_loss();
            client_.notify(protocol::event_of_loss(key(), extras_->cause, held_for()));
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the observer misses the event
        }
    }

    [[nodiscard]] std::string find_cause_of_loss() {
        if (client_.is_inherited()) return std::string{protocol::words_of_fork};
        client_.note_stall(client_.clock.now());
        return extras_ && !extras_->cause.empty() ? extras_->cause : cause_of_loss();
    }

    [[nodiscard]] std::string cause_of_loss() const {
        if (client_.stall.explains_loss(grant().ttl, tenure_.valid_until())) return client_.stall.words();
        const protocol::Verdict* last = tenure_.verdict();
        return last != nullptr ? protocol::words_of(*last, client_.address_of()) : std::string{};
    }

    // ---- refreshing ------------------------------------------------------------------------------------

    void stop_refreshing() noexcept override { client_.refresher.remove(*this); }

    std::optional<protocol::Request> next_refresh(TimePoint now, NodeSet busy, std::uint64_t id) override {
        return tenure_.next_request(now, busy, id, client_.state.time_of_day());
    }

    std::optional<TimePoint> next_refresh_at(TimePoint now, NodeSet busy) noexcept override {
        const std::optional<TimePoint> next = tenure_.next_refresh_at(now, busy);
        if (!next) client_.loss_timer.poll_now(*this);
        return next;
    }

    void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome,
                    TimePoint now) noexcept override {
        if (release != nullptr) release->signal();
        try {
            const bool was_held = tenure_.is_held();
            const protocol::Verdict* settled = tenure_.on_outcome(node, id, outcome, now);
            if (was_held && settled != nullptr && client_.has_observer()) notify_refresh(*settled, now);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the lease is not extended
        }
        // The reply may have come from the old server.
        tenure_.refresh_if_older(client_.nodes.new_server_at(), now);
        tenure_.compact();
    }

    void notify_refresh(const protocol::Verdict& verdict, TimePoint now) {
        client_.notify(protocol::event_of_refresh(
            key(), verdict, protocol::words_of_refresh(verdict, client_.address_of()), now - acquired_at_,
            saturating_until(now, tenure_.held_until())));
    }

    Client& client_;
    std::unique_ptr<Extras> extras_;
    const TimePoint acquired_at_;
    [[no_unique_address]] protocol::Tenure tenure_;  // declared after the members that may throw
};

}  // namespace kunci::detail::loop
