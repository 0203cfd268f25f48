#pragma once

#include <kunci/async_lock_options.hpp>

#include "clients.hpp"
#include "support/at_destruction.hpp"

#include <memory>
#include <stdexcept>
#include <stop_token>
#include <string_view>
#include <utility>

// What the kinds of `Runtime` share.

namespace kunci::test::promises {

/// The functions that all guards have alike. Only a guard of one key has a token.
template <typename Real>
class GuardOf : public Guard::Any {
  public:
    explicit GuardOf(Real guard) : guard_{std::move(guard)} {}

    [[nodiscard]] bool held() const override { return guard_.held(); }
    [[nodiscard]] Duration remaining() const override { return guard_.remaining(); }
    [[nodiscard]] TimePoint valid_until() const override { return guard_.valid_until(); }
    [[nodiscard]] std::stop_token stop_token() const override { return guard_.stop_token(); }
    [[nodiscard]] FencingToken fencing_token() const override {
        if constexpr (has_one_key) return guard_.fencing_token();
        throw std::logic_error("name the key");
    }
    [[nodiscard]] FencingToken fencing_token([[maybe_unused]] std::string_view key) const override {
        if constexpr (!has_one_key) return guard_.fencing_token(key);
        throw std::logic_error("a guard of one key takes no key");
    }
    [[nodiscard]] LockToken token() const override {
        if constexpr (has_one_key) return guard_.token();
        throw std::logic_error("a guard of several keys has no token");
    }

  protected:
    static constexpr bool has_one_key = requires(const Real& guard) { guard.token(); };

    Real guard_;
};

[[nodiscard]] inline AsyncLockOptions options_of(const LockOptions& options) {
    return {.ttl = options.ttl,
            .wait_timeout = options.wait_timeout,
            .retry_interval = options.retry_interval,
            .auto_refresh = options.auto_refresh,
            .fencing = options.fencing,
            .max_hold = options.max_hold,
            .hold_at_least = options.hold_at_least,
            .shared = options.shared,
            .limit = options.limit,
            .lock_delay = options.lock_delay,
            .label = options.label};
}

/// An object whose destructor releases `guard`.
[[nodiscard]] inline std::shared_ptr<void> releasing(Guard guard) {
    return at_destruction([kept = std::make_shared<Guard>(std::move(guard))] { kept->start_release(); });
}

}  // namespace kunci::test::promises
