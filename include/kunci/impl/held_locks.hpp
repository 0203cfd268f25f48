#pragma once

#include <kunci/clock.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/loss_line.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/engine/interface/engine.hpp>
#include <kunci/engine/interface/several_keys.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <cstddef>
#include <exception>
#include <memory>
#include <span>
#include <stop_token>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::detail {

inline void set_loss_lines(std::span<const std::shared_ptr<HeldLock>> locks, LossLine when) noexcept {
    for (const auto& each : locks) each->set_loss_line(when);
}

/// Implements a `MultiLockGuard` with the single locks of any `Engine`. See that class for the functions. Thread-safe
/// once `acquire` has returned.
class HeldLocks {
  public:
    HeldLocks(SortedKeys keys, const Clock& clock) : keys_{std::move(keys)}, clock_{clock} {
        tenures_.reserve(keys_.size());  // so that no grant is dropped for lack of memory
    }
    HeldLocks(const HeldLocks&) = delete;
    HeldLocks& operator=(const HeldLocks&) = delete;
    /// REQUIRES: `abandon` was called, if `acquire` has succeeded.
    ~HeldLocks() {
        if (!is_used_) abandon();
    }

    /// Returns whether all keys are held. Reports a failure as `Engine::lock` does. The destructor then withdraws the
    /// keys that were taken.
    [[nodiscard]] bool acquire(Engine& engine, const LockOptions& options, IfHeld if_held,
                               std::error_code* error) {
        KeyWalk walk{keys_, options, clock_.now(), engine.operation_timeout()};
        const auto is_held = [this](std::size_t index) {
            return tenures_[index]->remaining() > Duration::zero();
        };
        for (auto step = KeyWalk::Step::acquire; step != KeyWalk::Step::succeed;) {
            if (step == KeyWalk::Step::fail) {
                if (error == nullptr) throw walk.loss();
                *error = make_error_code(Errc::lease_lost);
                return false;
            }
            abandon(walk.taken());
            tenures_.resize(walk.taken());
            if (walk.batch().empty() && !acquire_alone(engine, walk, if_held, error)) return false;
            const std::size_t granted = walk.batch().empty() ? 1 : engine.try_batch(walk, options, tenures_);
            set_loss_lines(tenures().subspan(walk.taken()), LossLine::never);  // the walk deals with a loss
            walk.note_put_off(engine.put_off_until());
            step = walk.after_grant(clock_.now(), is_held, granted);
            time_per_key_ = walk.time_per_key();
        }
        for (const auto& each : tenures_) each->stop_at_loss(lost_);
        set_loss_lines(tenures_, LossLine::at_once);
        is_used_ = true;
        return true;
    }

    [[nodiscard]] Duration remaining() const {
        return remaining_of_all(tenures_, [this] { return clock_.now(); });
    }
    [[nodiscard]] TimePoint valid_until() const { return valid_until_of_all(tenures_); }
    [[nodiscard]] std::stop_token stop_token() const {
        // Asking one tenure makes the token stop in a forked child, too.
        const std::stop_token first = tenures_.front()->stop_token();
        return first.stop_requested() ? first : lost_.get_token();
    }
    [[nodiscard]] FencingToken fencing_token(std::string_view key) const {
        return tenures_[keys_.index_of(key)]->fencing_token();
    }

    [[nodiscard]] std::span<const std::shared_ptr<HeldLock>> tenures() const { return tenures_; }

    /// Returns null if no lock was lost.
    [[nodiscard]] HeldLock* find_lost() const { return first_lost(tenures_); }

    [[nodiscard]] bool release(std::error_code* error) {
        KUNCI_ASSERT(error == nullptr || !*error);
        const Releases releases = tenures_.front()->release_all(tenures_, nullptr, time_per_key_);
        const bool were_ours = releases.ours != 0 && (released_ += releases.ours) == tenures_.size();
        if (!releases.error) return were_ours;
        if (error == nullptr) std::rethrow_exception(releases.exception);
        *error = releases.error;
        return false;
    }

    /// Call it once for a tenure. It changes no member, because it waits for stop callbacks, which may use the guard.
    void abandon(std::size_t first = 0) const noexcept {
        const auto locks = std::span{tenures_}.subspan(first);
        const os::CancellationDeferred deferred;
        GuardEnd end{.is_used = is_used_};
        try {
            end.has_failed = locks.size() > 1 && locks.front()->release_all(locks, &end, time_per_key_).error;
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; they are released one by one
        }
        abandon_each(end, first);
    }
    void abandon_each(GuardEnd end, std::size_t first) const noexcept {
        for (std::size_t i = tenures_.size(); i-- > first;) tenures_[i]->abandon(end);
    }

  private:
    [[nodiscard]] bool acquire_alone(Engine& engine, KeyWalk& walk, IfHeld if_held, std::error_code* error) {
        std::shared_ptr<HeldLock> tenure;
        while (!tenure) {
            try {
                tenure = engine.lock(walk.key(), walk.options_at(clock_.now()), if_held, error);
                if (!tenure && (error == nullptr || !walk.tries_again(*error, clock_.now()))) return false;
            } catch (const Error& failure) {
                if (!walk.tries_again(failure.code(), clock_.now())) throw;
            }
        }
        tenures_.push_back(std::move(tenure));
        return true;
    }

    const SortedKeys keys_;
    const Clock& clock_;
    std::vector<std::shared_ptr<HeldLock>> tenures_;  // in the order of the keys
    std::stop_source lost_;
    std::atomic<std::size_t> released_{0};  // over all calls, because a repeated release finds some keys gone
    Duration time_per_key_ = Duration::max();
    bool is_used_ = false;
};

}  // namespace kunci::detail
