#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/optional_of_result.hpp>
#include <kunci/detail/refused.hpp>

#include <optional>
#include <utility>

#define KUNCI_NEEDS_NAME(declaration)                                                   \
    KUNCI_DELETED(                                                                      \
        declaration,                                                                    \
        "this guard has no name, so its lock would be released before the work; write " \
        "if (auto guard = locks.try_lock(key)), or use try_with_lock(); a test can ask .was_free()")

namespace kunci {

/// What `try_lock()` returns: a `std::optional<Guard>` that can be tested only once it has a name. Otherwise
/// `if (locks.try_lock("report")) work();` would release the lock at the end of the condition.
template <typename Guard>
class KUNCI_KEEP_IF_AWAITED MaybeGuard : public std::optional<Guard> {
    using Optional = std::optional<Guard>;

  public:
    /// Has no guard.
    MaybeGuard() = default;
    /// Has no guard.
    MaybeGuard(std::nullopt_t /*none*/) noexcept {}
    /// Takes over `guard`.
    MaybeGuard(Guard&& guard) noexcept : Optional{std::move(guard)} {}
    /// Takes over the guard of `other`, if that has one.
    MaybeGuard(Optional&& other) noexcept : Optional{std::move(other)} {}

    /// Returns whether there is a guard.
    [[nodiscard]] bool has_value() const& noexcept { return Optional::has_value(); }
    /// Returns whether there is a guard.
    explicit operator bool() const& noexcept { return has_value(); }
    /// Returns whether there is no guard.
    bool operator==(std::nullopt_t /*none*/) const& noexcept { return !has_value(); }
    /// REQUIRES: there is a guard.
    Guard* operator->() & noexcept {
        KUNCI_ASSERT(has_value());
        return Optional::operator->();
    }
    /// REQUIRES: there is a guard.
    const Guard* operator->() const& noexcept {
        KUNCI_ASSERT(has_value());
        return Optional::operator->();
    }

    /// Returns this guard, or else what `next()` returns, such as the result of a try of another key.
    template <typename Next>
    [[nodiscard]] MaybeGuard or_else(Next&& next) && {
        if (has_value()) return std::move(*this);
        return std::forward<Next>(next)();
    }

    /// Returns whether the lock was granted, and destroys its guard. This is for tests: another holder may have the lock
    /// by the time that the result is read.
    ///
    ///     EXPECT_FALSE(rival.try_lock("report").was_free());
    [[nodiscard]] bool was_free() && noexcept {
        const bool was_granted = has_value();
        this->reset();
        return was_granted;
    }

    KUNCI_NEEDS_NAME(bool has_value() const&&)
    KUNCI_NEEDS_NAME(explicit operator bool() const&&)
    KUNCI_NEEDS_NAME(bool operator==(std::nullopt_t none) const&&)
    KUNCI_NEEDS_NAME(const Guard* operator->() const&&)
};

}  // namespace kunci

/// \cond
template <typename Guard>
// NOLINTNEXTLINE(bugprone-std-namespace-modification): a specialisation for a type of kunci
class std::optional<kunci::MaybeGuard<Guard>>
    : public kunci::detail::OptionalOfResult<kunci::MaybeGuard<Guard>> {
    using Base = kunci::detail::OptionalOfResult<kunci::MaybeGuard<Guard>>;

  public:
    using Base::Base;
    using Base::operator=;
    optional() = default;
    KUNCI_DELETED(
        optional(kunci::MaybeGuard<Guard> result),
        "this optional would be true for a busy lock; write auto, or std::optional<kunci::LockGuard>")
};
/// \endcond

#undef KUNCI_NEEDS_NAME
