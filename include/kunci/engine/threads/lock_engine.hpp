#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/engine/interface/engine.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/known_token.hpp>
#include <kunci/engine/threads/acquire_call.hpp>
#include <kunci/engine/threads/execute.hpp>
#include <kunci/engine/threads/lock_client.hpp>
#include <kunci/engine/threads/tenure_keeper.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>

#include <memory>
#include <optional>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::detail::threads {

/// Turns the results of a `LockClient` into what the application gets: guards, tokens, exceptions and error
/// codes. Thread-safe.
template <typename OnDemand>  // see factory.hpp
class LockEngine final : public Engine {
  public:
    LockEngine(std::shared_ptr<Transport> transport, Clock& clock, ClientOptions options)
        : client_{std::make_shared<LockClient>(std::move(transport), clock, std::move(options))} {}
    virtual ~LockEngine() { client_->leave_to_guards(); }

    std::shared_ptr<HeldLock> lock(std::string_view key, const LockOptions& options, IfHeld if_held,
                                   std::error_code* error) override {
        AcquireCall call{*client_, key, options, {.holder_ttl = throws_refusal(if_held, error)}};
        if (!run(call, if_held, error)) return nullptr;
        auto keeper = call.make_tenure([this](auto&& source) {
            return std::make_shared<TenureKeeper<OnDemand>>(client_, std::forward<decltype(source)>(source));
        });
        call.note_taken_over();
        keeper->start(options.own_refresher);
        // The lock is already being refreshed, so the observer may be slow.
        call.notify_acquired([&] { return keeper->valid_until(); });
        return keeper;
    }

    std::optional<LockToken> acquire(std::string_view key, const LockOptions& options, IfHeld if_held,
                                     std::error_code* error) override {
        AcquireCall call{
            *client_, key, options, {.token = true, .holder_ttl = throws_refusal(if_held, error)}};
        if (!run(call, if_held, error)) return std::nullopt;
        return token_of(call);
    }

    bool release(LockToken& token, std::error_code* error) override {
        protocol::KnownToken& known = TokenAccess::known(token);
        known.is_spent = true;  // first, because the release may throw
        const protocol::Result result = client_->release(token);
        protocol::learn_from_release(known, result);
        return report(result, error);
    }

    bool release(const LockToken& token, std::error_code* error) override {
        return report(client_->release(token), error);
    }

    /// Updates `token` with every outcome, including a failure.
    bool refresh(LockToken& token, TimeSpan ttl, std::error_code* error) override {
        return report(TokenAccess::known(token).is_spent ? protocol::Result{} : client_->refresh(token, ttl),
                      error);
    }

    bool refresh(const LockToken& token, TimeSpan ttl, std::error_code* error) override {
        LockToken copy = token;
        TokenAccess::known(copy).valid_until = (TimePoint::min)();
        return refresh(copy, ttl, error);
    }

    void give_first_place(std::string_view key) override {
        client_->waiting_room().give_first_place(LockKey{key_prefix(), key}.view());
    }

    void validate(std::string_view key, const LockOptions& options) const override {
        static_cast<void>(LockKey{key_prefix(), key});
        static_cast<void>(client_->state().terms_of(options));
    }

    std::string_view key_prefix() const override { return client_->options().key_prefix; }
    const Clock& clock() const override { return client_->clock(); }
    void await_callbacks() override { client_->await_callbacks(); }

  private:
    /// Only the exception reports the holder's TTL. Finding that out may cost a command.
    [[nodiscard]] static bool throws_refusal(IfHeld if_held, const std::error_code* error) {
        return if_held == IfHeld::fail && error == nullptr;
    }

    /// Returns whether the lock is granted. Reports a failure, unless it is a refusal that the caller expects.
    [[nodiscard]] static bool run(AcquireCall& call, IfHeld if_held, std::error_code* error) {
        const protocol::Failure* failure = call.run() ? nullptr : &call.failure();
        const bool is_expected =
            failure != nullptr && failure->code == Errc::lock_held && if_held != IfHeld::fail;
        return report(is_expected ? nullptr : failure, error) && !is_expected;
    }

    [[nodiscard]] static std::optional<LockToken> token_of(AcquireCall& call) {
        std::optional<LockToken> token = call.make_token();
        call.note_taken_over();
        call.notify_acquired([&] { return token->valid_until(); });
        return token;
    }

    std::shared_ptr<LockClient> client_;
};

}  // namespace kunci::detail::threads
