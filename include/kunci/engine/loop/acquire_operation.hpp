#pragma once

#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/earlier_releases.hpp>
#include <kunci/engine/loop/keeper.hpp>
#include <kunci/engine/loop/operation.hpp>
#include <kunci/engine/protocol/client/admission.hpp>
#include <kunci/engine/protocol/client/events.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/tasks/acquire.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::detail::loop {

/// Runs a `tasks::Acquire`. That begins after the earlier releases of its key, once it has room.
class AcquireOperation final : public Operation {
  public:
    /// Throws `std::invalid_argument` for a bad key.
    AcquireOperation(LoopClient& client, const Call& call, std::string_view key, LockOptions options,
                     AcquirePurpose purpose)
        : Operation{
              client, call,
              options.wait_timeout > TimeSpan{} ? protocol::Lane::first_tries : protocol::Lane::single_tries},
          key_{client.options.key_prefix, key},
          options_{std::move(options)},
          purpose_{purpose},
          policy_{client.policy_of(options_)} {}

  private:
    std::optional<TimePoint> advance() override {
        if (!task_) {
            if (!has_caller()) return std::nullopt;
            if (follows_a_release()) return end_of_following();
            if (!is_admitted()) return await_room();
            // The task is made this late, because earlier operations may have learnt something about the nodes.
            // Only the exception reports the holder's TTL, which may cost a command.
            const tasks::Acquire::Purpose purpose{purpose_.token,
                                                  call().wants_exception && !purpose_.may_be_held};
            task_.emplace(client_, pump_, key_, options_, policy_, purpose).begin(client_.clock.now());
        }
        if (const std::optional<TimePoint> until = task_->advance()) return until;
        if (!has_caller()) return std::nullopt;
        const protocol::Failure* failure = task_->failure();
        if (failure == nullptr) give_to_caller();
        complete(failure != nullptr && failure->code == Errc::lock_held && purpose_.may_be_held ? nullptr
                                                                                                : failure);
        return std::nullopt;
    }

    [[nodiscard]] Deadline latest_begin() const {
        return protocol::Admission::latest_begin(policy_, client_.options.operation_timeout);
    }
    [[nodiscard]] Deadline end_of_following() const { return std::min(latest_begin(), policy_.ends_at()); }

    [[nodiscard]] bool reads() const { return options_.shared && !options_.limit; }

    [[nodiscard]] bool follows_a_release() {
        const EarlierReleases::Name name{key_.view(), reads(), pump_.place.arrival()};
        const bool follows =
            client_.earlier_releases.go_before(name) && client_.clock.now() < end_of_following();
        if (!follows) {
            follower_.reset();
        } else if (!follower_) {
            follower_.emplace(client_.earlier_releases, name, *this);
            pump_.place.leave();
        }
        return follows;
    }

    [[nodiscard]] std::optional<TimePoint> await_room() {
        // It does not fail in its first step, however late that is: the room may come in the same run.
        if (!std::exchange(has_awaited_room_, true) || client_.clock.now() < latest_begin())
            return latest_begin();
        const protocol::Failure failure = protocol::failure_of_backlog(key_.view());
        notify_failure(failure);
        complete(&failure);
        return std::nullopt;
    }

    void give_to_caller() {
        if (purpose_.token) {
            call().token = task_->make_token();
            return;
        }
        auto keeper = task_->make_keeper<LoopKeeper>(client_);
        LoopKeeper::start(keeper);
        task_->notify_acquired(*keeper);
        call().tenure = std::move(keeper);
    }

    void notify_failure(const protocol::Failure& failure) noexcept {
        client_.notify(
            protocol::event_of_failed_acquire(key_.view(), failure, client_.clock.now() - policy_.started));
    }

    void on_cancel() noexcept override {
        if (task_) {
            task_->cancel();
            go_before_acquires_of(key_.view(), reads());
        }
        notify_failure({.code = Errc::cancelled, .attempts = task_ ? task_->attempts() : 0});
        signal();
    }

    void clean_up() noexcept override {
        follower_.reset();
        task_.reset();
    }

    const LockKey key_;
    const LockOptions options_;
    const AcquirePurpose purpose_;
    const protocol::RetryPolicy policy_;
    bool has_awaited_room_ = false;
    std::optional<EarlierReleases::Follower> follower_;
    std::optional<tasks::Acquire> task_;
};

}  // namespace kunci::detail::loop
