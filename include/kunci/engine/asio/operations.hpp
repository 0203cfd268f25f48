#pragma once

#include <kunci/async_lock_options.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/interface/several_keys.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

// The operations, as call.hpp wants them described.

namespace kunci::detail::asio {

using CallPointer = std::shared_ptr<AsyncCall>;

/// The guards' access to the engine.
struct GuardAccess {
    template <typename Guard, typename Handle>
    [[nodiscard]] static Guard make(const Handle& client, std::shared_ptr<detail::AsyncTenure> tenure) {
        return Guard{client, std::move(tenure)};
    }
    template <typename Guard>
    [[nodiscard]] static const std::shared_ptr<detail::AsyncTenure>& tenure_of(const Guard& guard) {
        return guard.tenure();
    }
};

struct AcquireArguments {
    static constexpr bool is_acquire = true;
    static constexpr bool is_of_guard = false;

    [[nodiscard]] static bool is_release() { return false; }
    void start(AsyncEngine& engine, const CallPointer& call) const {
        engine.acquire(call, key, lock_options_of(options), purpose);
    }

    std::string key;
    AsyncLockOptions options;
    AcquirePurpose purpose;
};

struct AcquireAllArguments {
    static constexpr bool is_acquire = true;
    static constexpr bool is_of_guard = false;

    [[nodiscard]] static bool is_release() { return false; }
    void start(AsyncEngine& engine, const CallPointer& call) const {
        engine.acquire_all(call, keys, lock_options_of(options), purpose);
    }

    SortedKeys keys;
    AsyncLockOptions options;
    AcquirePurpose purpose;
};

/// Both throw `std::invalid_argument` if a key or an option is invalid.
[[nodiscard]] inline AcquireArguments checked_arguments(const AsyncEngine& engine, std::string_view key,
                                                        const AsyncLockOptions& options,
                                                        AcquirePurpose purpose) {
    engine.validate(key, lock_options_of(options));
    return {std::string{key}, options, purpose};
}
[[nodiscard]] inline AcquireAllArguments checked_arguments(const AsyncEngine& engine,
                                                           const std::vector<std::string>& keys,
                                                           const AsyncLockOptions& options,
                                                           AcquirePurpose purpose) {
    return {SortedKeys{keys, lock_options_of(options), engine}, options, purpose};
}

/// `Value` is a `Guard` or an optional one.
template <typename Guard, typename Value, typename Arguments = AcquireArguments>
struct AcquireGuard : Arguments {
    [[nodiscard]] static Value value(AsyncCall& call, const auto& client) {
        if (!call.tenure && !std::is_same_v<Value, Guard>) return {};
        return GuardAccess::make<Guard>(client, std::move(call.tenure));
    }
};

struct AcquireToken : AcquireArguments {
    [[nodiscard]] static std::optional<LockToken> value(AsyncCall& call, const auto& /*client*/) {
        return std::move(call.token);
    }
};

struct ReleaseGuard {
    static constexpr bool is_acquire = false;
    static constexpr bool is_of_guard = true;

    [[nodiscard]] static bool is_release() { return true; }
    void start(AsyncEngine& engine, const CallPointer& call) const { engine.release(call, tenure); }
    [[nodiscard]] static bool value(const AsyncCall& call, const auto& /*client*/) { return call.was_ours; }

    std::shared_ptr<detail::AsyncTenure> tenure;
};

struct ShutDown {
    static constexpr bool is_acquire = false;
    static constexpr bool is_of_guard = false;

    [[nodiscard]] static bool is_release() { return false; }
    static void start(AsyncEngine& engine, const CallPointer& call) { engine.shut_down(call); }
    [[nodiscard]] static bool value(const AsyncCall& call, const auto& /*client*/) { return call.was_ours; }
};

struct ReadHolders {
    static constexpr bool is_acquire = true;  // it has no effect, so every type of cancellation ends it
    static constexpr bool is_of_guard = false;

    [[nodiscard]] static bool is_release() { return false; }
    void start(AsyncEngine& engine, const CallPointer& call) const { engine.holders(call, key); }
    [[nodiscard]] static std::optional<LockHolders> value(AsyncCall& call, const auto& /*client*/) {
        return call.holders ? std::optional{std::move(*call.holders)} : std::nullopt;
    }

    std::string key;
};

/// Throws `std::invalid_argument` if the key is invalid.
[[nodiscard]] inline ReadHolders checked_read_of_holders(const AsyncEngine& engine, std::string_view key) {
    engine.validate(key, {});
    return {std::string{key}};
}

/// Of any call on a client that a forked child has inherited. `kind`: of that client.
[[nodiscard]] inline Error error_of_forked_child(const std::string& kind) {
    return {Errc::misconfigured,
            "kunci: a forked child cannot use its parent's " + kind + " client; make a new one"};
}

/// Releases a token, or refreshes it if `ttl` is set.
class UseToken {
  public:
    static constexpr bool is_acquire = false;
    static constexpr bool is_of_guard = false;

    /// The operation reads `token` when it starts, and updates it when it ends.
    UseToken(LockToken& token, std::optional<TimeSpan> ttl) : original_{&token}, ttl_{ttl} {}
    /// Only the server decides on the refresh of a copy.
    UseToken(const LockToken& token, std::optional<TimeSpan> ttl) : copy_{token}, ttl_{ttl} {
        if (ttl) TokenAccess::known(*copy_).valid_until = TimePoint::min();
    }

    [[nodiscard]] bool is_release() const { return !ttl_; }
    [[nodiscard]] const LockToken& token() const { return original_ != nullptr ? *original_ : *copy_; }
    void start(AsyncEngine& engine, const CallPointer& call) const {
        call->token = token();
        ttl_ ? engine.refresh(call, *ttl_) : engine.release(call);
        if (original_ != nullptr && !ttl_) TokenAccess::known(*original_).is_spent = true;
    }

    [[nodiscard]] bool value(const AsyncCall& call, const auto& /*client*/) const {
        if (original_ != nullptr && call.token)
            TokenAccess::known(*original_) = TokenAccess::known(*call.token);
        return call.was_ours;
    }

  private:
    LockToken* original_ = nullptr;
    std::optional<LockToken> copy_;
    std::optional<TimeSpan> ttl_;
};

}  // namespace kunci::detail::asio
