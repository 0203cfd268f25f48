#pragma once

#include <kunci/detail/loss_line.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/keeper.hpp>
#include <kunci/engine/loop/operation.hpp>
#include <kunci/engine/protocol/client/admission.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/tokens.hpp>
#include <kunci/engine/tasks/release.hpp>
#include <kunci/engine/tasks/token_refresh.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <optional>
#include <string_view>
#include <utility>

// What a holder starts: releases and refreshes. Their tasks are large, so each is made only when it has room.

namespace kunci::detail::loop {

/// A release goes on without its caller. Later acquires of its key wait for it, unless it is sent at once and
/// awaited.
class ReleaseOperation : public Operation {
  protected:
    ReleaseOperation(LoopClient& client, const Call& call)
        : Operation{client, call, call ? protocol::Lane::holders : protocol::Lane::gone_holders} {}

    [[nodiscard]] bool may_begin() {
        if (is_admitted()) return true;
        go_before_acquires();
        return false;
    }

    void on_cancel() noexcept override { go_before_acquires(); }
    void go_before_acquires() noexcept { go_before_acquires_of(key(), kind_of(token()) == "*"); }

  private:
    [[nodiscard]] virtual std::string_view key() const = 0;
    [[nodiscard]] virtual std::string_view token() const = 0;
};

/// Without a call, it stands for the guard's destructor. It begins after the refresh in flight, and after the earlier
/// releases of the same tenure.
class GuardReleaseOperation final : public ReleaseOperation {
  public:
    GuardReleaseOperation(LoopClient& client, const Call& call, std::shared_ptr<LoopKeeper> keeper)
        : ReleaseOperation{client, call}, keeper_{std::move(keeper)}, is_last_{call == nullptr} {
        is_last_ ? go_before_acquires() : keeper_->set_loss_line(LossLine::never);
        keeper_->end();
        link_to(nullptr) = this;
    }

  private:
    std::string_view key() const override { return keeper_->key(); }
    std::string_view token() const override { return keeper_->grant().name.token(); }

    std::optional<TimePoint> advance() override {
        if (!task_) {
            if (!may_begin() || keeper_->release != this) return TimePoint::max();
            if (keeper_->tenure()->is_finished()) {
                complete(protocol::Result{});
                return std::nullopt;
            }
            const bool has_requests = keeper_->tenure()->has_requests();
            if (has_requests && !client_.refresher().let_go(*keeper_, true)) return TimePoint::max();
            const protocol::Grant& grant = keeper_->grant();
            const Duration time = is_last_ ? grant.terms().destructor_timeout() : grant.operation_timeout;
            task_ =
                std::make_unique<tasks::GuardRelease>(client_, pump_, *keeper_, client_.clock.now(), time);
        }
        if (const std::optional<TimePoint> until = task_->advance()) return until;
        keeper_->notify_released(client_, task_->result());
        complete(task_->result());
        return std::nullopt;
    }

    void on_cancel() noexcept override {
        is_last_ = true;
        keeper_->set_loss_line(LossLine::at_once);
        ReleaseOperation::on_cancel();
    }

    void clean_up() noexcept override {
        task_.reset();
        Runner*& link = link_to(this);
        link = next_;
        if (&link != &keeper_->release) return;  // it was cut short behind another, which has the tenure
        is_last_ || client_.is_shut_down() ? keeper_->leave_to_background() : keeper_->give_back();
        next_ != nullptr ? next_->signal() : keeper_->leave_to_holder(true);
    }

    /// Returns the link to `release` among the releases of the tenure. Null stands for their end.
    [[nodiscard]] Runner*& link_to(const Runner* release) {
        Runner** link = &keeper_->release;
        while (*link != release) link = &static_cast<GuardReleaseOperation*>(*link)->next_;
        return *link;
    }

    const std::shared_ptr<LoopKeeper> keeper_;
    bool is_last_;            // nobody will hear of a failure, so the background repeats the release
    Runner* next_ = nullptr;  // the next release of the same tenure
    std::unique_ptr<tasks::GuardRelease> task_;
};

class TokenReleaseOperation final : public ReleaseOperation {
  public:
    /// `token` is that of the call, if there is a call.
    TokenReleaseOperation(LoopClient& client, const Call& call, LockToken& token)
        : ReleaseOperation{client, call}, token_{token} {
        TokenAccess::known(token).is_spent = true;
        if (!call) go_before_acquires();
    }

  private:
    std::string_view key() const override { return token_.key(); }
    std::string_view token() const override { return token_.token(); }

    std::optional<TimePoint> advance() override {
        if (!may_begin()) return TimePoint::max();
        if (!task_)
            task_ = std::make_unique<tasks::TokenRelease>(client_, pump_, token_, client_.clock.now());
        if (const std::optional<TimePoint> until = task_->advance()) return until;
        task_->notify_observer();
        if (has_caller()) {
            protocol::learn_from_release(TokenAccess::known(*call().token), task_->result());
            if (!client_.is_shut_down()) task_->holder = protocol::HolderIs::there;
        }
        complete(task_->result());
        return std::nullopt;
    }

    void clean_up() noexcept override {
        if (task_) return task_.reset();
        const tasks::TokenRelease never_begun{client_, pump_, token_, client_.clock.now()};  // it gives back
    }

    const LockToken token_;
    std::unique_ptr<tasks::TokenRelease> task_;
};

/// A cancelled refresh leaves the token as it was. It may have extended the key, which shortens no lease.
class TokenRefreshOperation final : public AskingOperation {
  public:
    TokenRefreshOperation(LoopClient& client, const Call& call, TimeSpan ttl)
        : AskingOperation{client, call, protocol::Lane::holders}, ttl_{ttl} {}

  private:
    std::optional<TimePoint> ask() override {
        if (!task_) task_ = std::make_unique<tasks::TokenRefresh>(client_, pump_, *call().token, ttl_);
        if (const std::optional<TimePoint> until = task_->advance()) return until;
        complete(task_->result());
        return std::nullopt;
    }

    const TimeSpan ttl_;
    std::unique_ptr<tasks::TokenRefresh> task_;
};

}  // namespace kunci::detail::loop
