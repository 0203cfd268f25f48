#pragma once

#include <kunci/detail/loss_line.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/interface/several_keys.hpp>
#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/keeper.hpp>
#include <kunci/engine/loop/keepers.hpp>
#include <kunci/engine/loop/operation.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/client/admission.hpp>
#include <kunci/engine/tasks/try_batch.hpp>
#include <kunci/errc.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <exception>
#include <memory>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

// The operations on several keys. Except for a batch of tries, they call the engine once for each key.

namespace kunci::detail::loop {

/// A call that an operation makes for one key. Its result wakes that operation, for as long as this object lives.
class PartCall {
  public:
    PartCall(Runner& owner, bool throws) : call_{std::make_shared<Waking>(owner, throws)} {}
    PartCall(PartCall&&) noexcept = default;
    PartCall& operator=(PartCall&&) = delete;
    ~PartCall() {
        if (call_) call_->owner = nullptr;
    }

    [[nodiscard]] Call shared() const { return call_; }
    [[nodiscard]] AsyncCall& get() const { return *call_; }
    [[nodiscard]] bool is_running() const { return call_->running != nullptr; }

    void cancel() const noexcept {
        if (is_running()) call_->running->cancel();
    }

  private:
    struct Waking final : AsyncCall {
        Waking(Runner& runner, bool throws) : AsyncCall{throws}, owner{&runner} { is_part = true; }
        void complete(bool /*at_once*/) override {
            if (owner != nullptr) owner->signal();
        }

        Runner* owner;
    };

    std::shared_ptr<Waking> call_;
};

/// Acquires keys alone and in batches, as a `KeyWalk` decides.
class AcquireAllOperation final : public Operation {
  public:
    AcquireAllOperation(LoopClient& client, const Call& call, AsyncEngine& engine, SortedKeys keys,
                        const LockOptions& options, AcquirePurpose purpose)
        : Operation{client, call, protocol::Lane::single_tries},
          engine_{engine},
          keepers_{std::make_shared<LoopKeepers>(client, std::move(keys))},
          walk_{keepers_->keys, options, client.clock.now(), client.options.operation_timeout},
          purpose_{purpose} {}

  private:
    std::optional<TimePoint> advance() override {
        if (!has_caller()) {
            if (batch_) pump_.withdraw_all();
            return std::nullopt;
        }
        if (part_ && part_->is_running()) return TimePoint::max();
        if (part_ && !take_result(part_->get())) return std::nullopt;
        while (!walk_.batch().empty()) {
            if (!batch_) begin_batch();
            if (const std::optional<TimePoint> until = batch_->advance()) return until;
            const std::size_t granted = batch_->take_grants([this](tasks::Acquire& task) {
                auto keeper = task.make_keeper<LoopKeeper>(client_);
                LoopKeeper::start(keeper);
                task.notify_acquired(*keeper);
                keep(std::move(keeper));
            });
            end_batch();
            if (!go_on(granted)) return std::nullopt;
        }
        part_.emplace(*this, call().wants_exception);
        engine_.acquire(part_->shared(), walk_.key(), walk_.options_at(client_.clock.now()), purpose_);
        return TimePoint::max();
    }

    /// The walk paces its batches, so they wait for no room. But each key takes room, and so shows how much there is.
    void begin_batch() {
        batch_.emplace(client_, pump_, walk_);
        for (; room_ < walk_.batch().size(); ++room_) pump_.place.note_awaiting(true);
    }
    void end_batch() noexcept {
        batch_.reset();
        for (; room_ > 0; --room_) pump_.place.note_awaiting(false);
    }

    void keep(std::shared_ptr<AsyncTenure> tenure) {
        tenure->set_loss_line(LossLine::never);  // the walk deals with a loss
        keepers_->tenures.push_back(std::move(tenure));
    }

    /// Both return true if another key is to be acquired. Otherwise they end the call.
    [[nodiscard]] bool take_result(AsyncCall& part) {
        if (!part.tenure)
            return walk_.tries_again(part.error, client_.clock.now()) || fail(part.error, part.exception);
        keep(std::move(part.tenure));
        return go_on(1);
    }
    [[nodiscard]] bool go_on(std::size_t granted) {
        const auto is_held = [this](std::size_t index) {
            return keepers_->tenures[index]->remaining() > Duration::zero();
        };
        walk_.note_put_off(client_.state.put_off_until());
        const KeyWalk::Step step = walk_.after_grant(client_.clock.now(), is_held, granted);
        if (step == KeyWalk::Step::fail)
            return fail(make_error_code(Errc::lease_lost), std::make_exception_ptr(walk_.loss()));
        if (step != KeyWalk::Step::succeed) {
            withdraw(walk_.taken());
            return true;
        }
        keepers_->set_loss_line(LossLine::at_once);
        call().tenure = std::move(keepers_);
        end_call({});
        return false;
    }

    /// `error` is clear for a held lock that the caller expects.
    [[nodiscard]] bool fail(std::error_code error, const std::exception_ptr& exception) {
        if (call().wants_exception) call().exception = exception;
        end_call(error);
        return false;
    }

    /// The releases begin at once, so that the caller's next acquire comes after them.
    void on_cancel() noexcept override {
        if (batch_) batch_->notify_cancelled(client_);
        withdraw();
        signal();
    }
    void clean_up() noexcept override {
        end_batch();
        withdraw();
    }

    void withdraw(std::size_t first = 0) noexcept {
        if (client_.is_inherited()) return;  // the locks are the parent's
        if (part_) {
            part_->cancel();
            engine_.give_back(part_->get());
            part_.reset();
        }
        for (; keepers_ && keepers_->tenures.size() > first; keepers_->tenures.pop_back()) {
            keepers_->tenures.back()->give_up_least_hold();
            engine_.abandon(keepers_->tenures.back());
        }
    }

    AsyncEngine& engine_;
    std::shared_ptr<LoopKeepers> keepers_;  // null once the caller has them
    KeyWalk walk_;
    const AcquirePurpose purpose_;
    std::optional<PartCall> part_;
    std::optional<tasks::TryBatch> batch_;
    std::size_t room_ = 0;  // that the batch takes in the lane
};

/// Starts the releases of all keys, the last key first, and adds up their results.
class ReleaseAllOperation final : public Operation {
  public:
    ReleaseAllOperation(LoopClient& client, const Call& call, AsyncEngine& engine,
                        std::shared_ptr<LoopKeepers> keepers)
        : Operation{client, call, protocol::Lane::holders}, keepers_{std::move(keepers)} {
        parts_.reserve(keepers_->tenures.size());
        for (std::size_t i = keepers_->tenures.size(); i-- > 0;)
            engine.release(parts_.emplace_back(*this, call->wants_exception).shared(), keepers_->tenures[i]);
    }

  private:
    std::optional<TimePoint> advance() override {
        if (!has_caller()) return std::nullopt;
        for (; ended_ < parts_.size(); ++ended_) {
            if (parts_[ended_].is_running()) return TimePoint::max();
        }
        const AsyncCall* failed = nullptr;
        bool were_ours = false;
        std::size_t index = parts_.size();
        for (const PartCall& each : parts_) {
            if (each.get().error && failed == nullptr) failed = &each.get();
            were_ours |= keepers_->note_release(--index, each.get().was_ours);
        }
        call().was_ours = were_ours && failed == nullptr;
        if (failed != nullptr) call().exception = failed->exception;
        end_call(failed != nullptr ? failed->error : std::error_code{});
        return std::nullopt;
    }

    void on_cancel() noexcept override {
        for (const PartCall& each : parts_) each.cancel();
        signal();
    }
    void clean_up() noexcept override { parts_.clear(); }

    const std::shared_ptr<LoopKeepers> keepers_;
    std::vector<PartCall> parts_;
    std::size_t ended_ = 0;  // so many parts, from the first one on, have a result
};

}  // namespace kunci::detail::loop
