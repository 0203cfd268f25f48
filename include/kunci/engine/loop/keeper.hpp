#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/loss_line.hpp>
#include <kunci/detail/stop_at_fork.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/client/events.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/tokens.hpp>
#include <kunci/engine/tasks/tenure_keeper.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>

namespace kunci::detail::loop {

/// Implements an asynchronous guard: answers its questions, and adds a loss to what the loop delivers.
class LoopKeeper final : public AsyncTenure, public tasks::TenureKeeper {
  public:
    template <typename Source>
    LoopKeeper(LoopClient& client, Source&& source)
        : TenureKeeper{std::forward<Source>(source), client.clock.now()}, client_{client} {}

    /// Has `keeper` watched and refreshed. If memory runs out, gives the lock back and rethrows.
    static void start(const std::shared_ptr<LoopKeeper>& keeper) try {
        LoopClient& client = keeper->client_;
        const Duration ttl = keeper->grant().ttl;
        if (ttl < client.shortest_ttl || !client.has_holders()) client.shortest_ttl = ttl;
        keeper->keep(keeper);
    } catch (...) {
        keeper->tenure()->keep_end_quiet();
        keeper->give_up_least_hold();
        keeper->end();
        keeper->leave_to_background();
        throw;
    }

    // ---- for the guard; in a forked child, a thread that does not exist may hold the tenure's mutex ------

    Duration remaining() override {
        if (client_.is_inherited() || client_.is_shut_down()) return Duration::zero();
        const Locked locked = tenure();
        const TimePoint now = client_.clock.now();
        return locked->held(now) ? saturating_until(now, locked->valid_until()) : Duration::zero();
    }
    TimePoint valid_until() override {
        return client_.is_inherited() ? TimePoint::min()
                                      : std::min(tenure()->valid_until(), client_.shut_down_at.load());
    }
    FencingToken fencing_token() const override { return grant().fencing_token; }
    LockToken token() override {
        return client_.is_inherited() ? protocol::token_of(grant(), TimePoint::min())
                                      : protocol::share_token_of(*tenure());
    }

    std::stop_token stop_token() override {
        if (is_to_be_stopped()) return stopped_token();
        if (!extras().holder) extras_->in_children.emplace(extras_->holder.emplace());
        return extras_->holder->get_token();
    }
    std::stop_token stop_token_of_work() override {
        return is_to_be_stopped() ? stopped_token() : extras().work.emplace().get_token();
    }

    /// Makes a loss of this tenure stop the tokens that `other` has given out.
    void share_stop_sources_of(const LoopKeeper& other) {
        if (!other.extras_) return;
        extras().holder = other.extras_->holder;
        extras_->work = other.extras_->work;
    }

    void give_up_least_hold() noexcept override {
        if (!client_.is_inherited()) tenure()->give_up_least_hold();
    }

    bool was_lost() override {
        if (client_.is_inherited()) return true;
        const Locked locked = tenure();
        return !locked->held(client_.clock.now()) && locked->was_lost();
    }

    LeaseLost explain_loss() override { return LeaseLost{describe_loss(find_cause_of_loss())}; }

    void set_loss_line(LossLine when) noexcept override {
        if (!client_.is_inherited()) choose_loss_line(when);
    }

    // ---- for the release and the shutdown --------------------------------------------------------------

    /// Afterwards the lock is not held, and no refresh starts. Reports a loss that came before.
    void end() noexcept {
        const TimePoint now = client_.clock.now();
        client_.note_stall(now);  // the holder may be the one that has blocked the event loop
        tenure()->end(now);
        queue_loss();
        if (extras_) extras_->unreleased.leave_list();
        if (extras_) extras_->in_children.reset();
        stop_refreshing();
        client_.loss_timer().cancel(*this);
    }

    void stop_refreshing() noexcept { client_.refresher().cancel(*this); }

    /// Has the loop stop the holder's stop token, and cancel the work of `with_lock`.
    void queue_stop() noexcept {
        if (!extras_) return;
        try {
            if (extras_->holder) client_.losses.push_back(*extras_->holder);
            if (extras_->work) client_.losses.push_back(*extras_->work);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; `remaining` still tells the truth
        }
    }

    /// Call when the tenure is over and no release of it runs, but the guard may still start one.
    void leave_to_holder(bool has_let_go) noexcept {
        if (tenure()->is_finished()) return;
        try {
            Unreleased& entry = extras().unreleased;
            entry.keeper = this;
            entry.must_stay = !has_let_go && grant().name.lock_delay() > Duration::zero();
            if (!entry.is_listed()) client_.unreleased.push_back(entry);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; a shutdown misses this key
        }
    }

    /// Call when the holder will not release the lease any more.
    void leave_to_background() noexcept {
        KUNCI_ASSERT(!tenure()->is_held());
        if (extras_) extras_->unreleased.leave_list();
        tenure()->abandon(client_.clock.now());
        give_back();
        notify_abandoned();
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
        Unreleased unreleased;
    };

    [[nodiscard]] Extras& extras() {
        if (!extras_) extras_ = std::make_unique<Extras>();
        return *extras_;
    }

    [[nodiscard]] tasks::Client& client() const override { return client_; }

    // ---- telling of the loss ---------------------------------------------------------------------------

    [[nodiscard]] bool is_to_be_stopped() { return was_lost() || client_.is_shut_down(); }

    void queue_loss() noexcept override {
        if (!tenure()->take_loss()) return;
        leave_to_holder(false);
        queue_stop();
        try {
            extras().cause = cause_of_loss();
            client_.notify(
                protocol::event_of_loss(key(), extras_->cause, client_.clock.now() - acquired_at()));
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the observer misses the event
        }
        log_loss();
    }

    [[nodiscard]] std::string known_cause_of_loss() override {
        queue_loss();
        return extras_ ? extras_->cause : "";
    }

    [[nodiscard]] std::string find_cause_of_loss() {
        if (client_.is_inherited()) return std::string{protocol::words_of_fork};
        client_.note_stall(client_.clock.now());
        return extras_ && !extras_->cause.empty() ? extras_->cause : cause_of_loss();
    }

    [[nodiscard]] std::string cause_of_loss() const {
        const Locked locked = tenure();
        if (client_.stall.explains_loss(grant().ttl, locked->valid_until())) return client_.stall.words();
        return describe_last_refresh(locked);
    }

    // ---- refreshing ------------------------------------------------------------------------------------

    [[nodiscard]] tasks::Refresher& refresher() override { return client_.refresher(); }

    void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome,
                    TimePoint now) noexcept override {
        if (release != nullptr) release->signal();
        take_outcome<void>(node, id, outcome, now);
    }

    void report_refresh(const Locked& locked, const protocol::Verdict& verdict, TimePoint now) override {
        client_.notify(protocol::event_of_refresh(
            key(), verdict, protocol::words_of_refresh(verdict, client_.address_of()), now - acquired_at(),
            saturating_until(now, locked->held_until())));
    }

    LoopClient& client_;
    std::unique_ptr<Extras> extras_;
};

}  // namespace kunci::detail::loop
