#pragma once

#include "clients.hpp"
#include "support/at_destruction.hpp"

#include <memory>
#include <stop_token>
#include <utility>

// What the two kinds of `Runtime` share.

namespace kunci::test::promises {

/// The functions that both guards have alike.
template <typename Real>
class GuardOf : public Guard::Any {
  public:
    explicit GuardOf(Real guard) : guard_{std::move(guard)} {}

    [[nodiscard]] bool held() const override { return guard_.held(); }
    [[nodiscard]] Duration remaining() const override { return guard_.remaining(); }
    [[nodiscard]] TimePoint valid_until() const override { return guard_.valid_until(); }
    [[nodiscard]] std::stop_token stop_token() const override { return guard_.stop_token(); }
    [[nodiscard]] FencingToken fencing_token() const override { return guard_.fencing_token(); }
    [[nodiscard]] LockToken token() const override { return guard_.token(); }

  protected:
    Real guard_;
};

/// An object whose destructor releases `guard`.
[[nodiscard]] inline std::shared_ptr<void> releasing(Guard guard) {
    return at_destruction([kept = std::make_shared<Guard>(std::move(guard))] { kept->start_release(); });
}

}  // namespace kunci::test::promises
