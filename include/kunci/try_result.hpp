#pragma once

#include <kunci/detail/refused.hpp>

#include <optional>
#include <type_traits>
#include <utility>

// The results of the calls that may go without the lock. They are optionals that refuse the tests which mislead.

#define KUNCI_NEEDS_NAME(declaration)                                                   \
    KUNCI_DELETED(                                                                      \
        declaration,                                                                    \
        "this guard has no name, so its lock would be released before the work; write " \
        "if (auto guard = locks.try_lock(key)), or use try_with_lock(); a test can ask .was_free()")

namespace kunci {

/// What `try_lock()` returns: a `std::optional<Guard>` that can be tested only once it has a name. Otherwise
/// `if (locks.try_lock("report")) work();` would release the lock at the end of the condition.
template <typename Guard>
class [[nodiscard]] MaybeGuard : public std::optional<Guard> {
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

    /// Returns whether the lock was granted, and destroys its guard. This is for tests: another holder may have the lock
    /// by the time that the result is read.
    ///
    ///     EXPECT_FALSE(rival.try_lock("report").was_free());
    [[nodiscard]] bool was_free() && noexcept {
        const bool was_granted = has_value();
        this->reset();
        return was_granted;
    }

    /// \private
    KUNCI_NEEDS_NAME(bool has_value() const&&)
    /// \private
    KUNCI_NEEDS_NAME(explicit operator bool() const&&)
    /// \private
    KUNCI_NEEDS_NAME(bool operator==(std::nullopt_t none) const&&)
};

namespace detail {
/// A `std::optional<bool>` can be constructed from any optional. So `std::optional<std::optional<bool>> copy{result}`
/// would have a value even for an empty result. A second optional among its bases keeps that constructor from matching.
template <typename Value>
struct SecondBase {};
template <>
struct SecondBase<std::optional<bool>> : std::optional<SecondBase<void>> {};
}  // namespace detail

/// What `try_with_lock()` returns if the work's own result can be true or false: a `std::optional<Value>` that cannot be
/// a condition. Otherwise `if (locks.try_with_lock("cart", {}, charge))` would be true after a failed charge.
template <typename Value>
class MaybeResult : public std::optional<Value>, detail::SecondBase<Value> {
    using Optional = std::optional<Value>;

  public:
    using Optional::emplace, Optional::has_value, Optional::reset, Optional::value, Optional::value_or;
    using Optional::operator*, Optional::operator->;

    /// Says that the work has not run.
    MaybeResult() = default;
    /// Says that the work has not run.
    MaybeResult(std::nullopt_t /*none*/) noexcept {}
    /// Says that the work has returned `value`.
    MaybeResult(Value value) : Optional{std::in_place, std::move(value)} {}
    /// Takes over the value of `other`, if that has one.
    MaybeResult(Optional other) : Optional{std::move(other)} {}

    /// Returns whether the work has not run.
    bool operator==(std::nullopt_t /*none*/) const noexcept { return !has_value(); }

    /// \private
    KUNCI_DELETED(explicit operator bool() const,
                  "this would ask whether the work has run, and not what it has returned; write .has_value() "
                  "for the first, or .value_or(false) for the second")
};

/// Compares two results as optionals. The standard's operators would take one of them for a value.
template <typename Value>
[[nodiscard]] bool operator==(const MaybeResult<Value>& a, const std::optional<Value>& b) {
    return static_cast<const std::optional<Value>&>(a) == b;
}
/// Compares two results as optionals.
template <typename Value>
[[nodiscard]] bool operator==(const MaybeResult<Value>& a, const MaybeResult<Value>& b) {
    return a == static_cast<const std::optional<Value>&>(b);
}

namespace detail {

/// Whether a result can say that the work has failed, by being false. A number counts something, and so does not.
template <typename Value>
inline constexpr bool is_true_or_false = std::is_same_v<Value, bool> || std::is_pointer_v<Value> ||
                                         (std::is_class_v<Value> && std::is_constructible_v<bool, Value&>);
template <typename Value>
inline constexpr bool is_true_or_false<MaybeResult<Value>> = true;

/// Whether the work has run, with its value if it has one.
template <typename Value>
struct OutcomeOfWork {
    using Type = std::optional<Value>;
};
template <>
struct OutcomeOfWork<void> {
    using Type = bool;
};
/// A `Value` that can be constructed from anything, as JSON can, would turn an empty result into a value when it is copied to a
/// plain optional.
template <typename Value>
requires(is_true_or_false<Value> &&
         !std::is_constructible_v<Value, MaybeResult<Value>>) struct OutcomeOfWork<Value> {
    using Type = MaybeResult<Value>;
};
template <typename Value>
using WorkOutcome = typename OutcomeOfWork<Value>::Type;

/// A `Result` under another name, so that the standard's own optional can contain it.
template <typename Result>
struct Contained : Result {
    using Result::Result;
    Contained() = default;
    Contained(Result result) : Result(std::move(result)) {}
};

/// An optional of a whole result, for generic code. It cannot be constructed from one, but can be assigned one.
template <typename Result>
struct OptionalOf : std::optional<Contained<Result>> {
    OptionalOf() = default;
    OptionalOf(std::nullopt_t /*none*/) noexcept {}
    explicit OptionalOf(std::in_place_t tag, auto&&... arguments)
        : std::optional<Contained<Result>>{tag, std::forward<decltype(arguments)>(arguments)...} {}

    template <typename Same>
    requires std::is_same_v<std::remove_cvref_t<Same>, Result> OptionalOf& operator=(Same&& result) {
        this->emplace(std::forward<Same>(result));
        return *this;
    }
    OptionalOf& operator=(std::nullopt_t /*none*/) noexcept {
        this->reset();
        return *this;
    }
};

}  // namespace detail

}  // namespace kunci

// `std::optional guard = locks.try_lock(key);` deduces one of these, which would be true for a busy lock.

template <typename Guard>
class std::optional<kunci::MaybeGuard<Guard>> : public kunci::detail::OptionalOf<kunci::MaybeGuard<Guard>> {
    using Base = kunci::detail::OptionalOf<kunci::MaybeGuard<Guard>>;

  public:
    using Base::Base;
    using Base::operator=;
    optional() = default;
    KUNCI_DELETED(
        optional(kunci::MaybeGuard<Guard> result),
        "this optional would be true for a busy lock; write auto, or std::optional<kunci::LockGuard>")
};

template <typename Value>
class std::optional<kunci::MaybeResult<Value>> : public kunci::detail::OptionalOf<kunci::MaybeResult<Value>> {
    using Base = kunci::detail::OptionalOf<kunci::MaybeResult<Value>>;

  public:
    using Base::Base;
    using Base::operator=;
    optional() = default;
    KUNCI_DELETED(optional(kunci::MaybeResult<Value> result),
                  "this optional would be true for a busy lock; write auto, or std::optional<bool>")
};

#undef KUNCI_NEEDS_NAME
