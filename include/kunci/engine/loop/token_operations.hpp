#pragma once

#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/operation.hpp>
#include <kunci/engine/protocol/events.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/known_token.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <optional>

// The operations on a tenure that is known only by its token. Both update the token of their call.

namespace kunci::detail::loop {

class TokenRelease final : public Operation {
  public:
    /// `token` is that of the call, if there is a call.
    TokenRelease(Client& client, const Call& call, LockToken& token)
        : Operation{client, call, lane_of_holder(call)}, token_{token} {
        TokenAccess::known(token).is_spent = true;
        if (!call) go_before_acquires_of(token_.key());
    }

  private:
    std::optional<TimePoint> advance() override {
        if (pump_.drive(lease())) return lease_->wake_at();
        const protocol::Result result = client_.end_release(*lease_);
        client_.notify(protocol::event_of_release(token_.key(), result, {}));
        if (has_caller()) {
            protocol::learn_from_release(TokenAccess::known(*call().token), result);
            if (!client_.is_shut_down()) holder_ = protocol::HolderIs::there;
        }
        complete(result);
        return std::nullopt;
    }

    [[nodiscard]] protocol::Lease& lease() {
        if (!lease_)
            lease_ =
                std::make_unique<protocol::Lease>(client_.state.start_release(token_, client_.clock.now()));
        return *lease_;
    }

    TimePoint await_admission() override {
        go_before_acquires_of(token_.key());
        return (TimePoint::max)();
    }

    void on_cancel() noexcept override { go_before_acquires_of(token_.key()); }

    void clean_up() noexcept override {
        try {
            client_.releaser.give_back(lease(), holder_);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
        }
    }

    const LockToken token_;
    std::unique_ptr<protocol::Lease> lease_;
    protocol::HolderIs holder_ = protocol::HolderIs::gone;  // only a caller that gets the result can retry
};

/// A cancelled refresh leaves the token as it was. It may have extended the key, which shortens no lease.
class TokenRefresh final : public Operation {
  public:
    TokenRefresh(Client& client, const Call& call, TimeSpan ttl)
        : Operation{client, call, lane_of_holder(call)}, ttl_{ttl} {}

  private:
    std::optional<TimePoint> advance() override {
        if (!has_caller()) {
            pump_.withdraw_all();
            return std::nullopt;
        }
        protocol::KnownToken& known = TokenAccess::known(*call().token);
        if (known.is_spent) {
            complete(protocol::Result{});
            return std::nullopt;
        }
        if (!lease_) {
            lease_ = std::make_unique<protocol::Lease>(
                client_.state.start_refresh(*call().token, ttl_, client_.clock.now()));
        }
        if (pump_.drive(*lease_)) return lease_->wake_at();
        protocol::learn_from_refresh(known, *lease_, client_.clock.now());
        complete(protocol::result_of_refresh(*lease_, client_.address_of()));
        return std::nullopt;
    }

    void on_cancel() noexcept override { signal(); }
    void clean_up() noexcept override {}

    const TimeSpan ttl_;
    std::unique_ptr<protocol::Lease> lease_;
};

}  // namespace kunci::detail::loop
