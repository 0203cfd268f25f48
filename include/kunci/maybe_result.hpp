#pragma once

#include <kunci/detail/optional_of_result.hpp>
#include <kunci/detail/refused.hpp>

#include <compare>
#include <functional>
#include <optional>
#include <type_traits>
#include <utility>

namespace kunci {

template <typename Value>
class MaybeResult;

namespace detail {

/// A `std::optional<bool>` can be constructed from any optional. So `std::optional<std::optional<bool>> copy{result}`
/// would have a value even for an empty result. A second optional among its bases keeps that constructor from matching.
template <typename Value>
struct SecondBase {};
template <>
struct SecondBase<std::optional<bool>> : std::optional<SecondBase<void>> {};

/// Whether a `Value` that is made of `false` says that the work has failed. A `std::optional<int>` would be true.
template <typename Value>
inline constexpr bool has_false = std::is_same_v<Value, bool>;
template <typename Value>
inline constexpr bool has_false<MaybeResult<Value>> = has_false<Value>;

/// Whether a result can say that the work has failed, by being false. A number counts something, and so does not.
template <typename Value>
inline constexpr bool is_true_or_false = std::is_same_v<Value, bool> || std::is_pointer_v<Value> ||
                                         (std::is_class_v<Value> && std::is_constructible_v<bool, Value&>);
template <typename Value>
inline constexpr bool is_true_or_false<MaybeResult<Value>> = true;
template <typename Value>
inline constexpr bool is_true_or_false<Contained<MaybeResult<Value>>> = true;

/// Converts as a `MaybeResult` does. It has no constructors that would ask about `Value` in turn.
template <typename Value>
struct LikeResult : std::optional<Value>, SecondBase<Value> {
    explicit operator bool() const = delete;
};

/// A `Value` that can be constructed from anything, as JSON can, keeps the plain optional. An empty `MaybeResult` would
/// become such a value when it is copied to one.
template <typename Value>
concept NeedsMaybeResult = is_true_or_false<Value> && !std::is_constructible_v<Value, LikeResult<Value>>;

/// What `Function` returns for the value of `Result`, which has the value category of a call's object.
template <typename Function, typename Result>
using ResultForValue = std::invoke_result_t<Function, decltype(*std::declval<Result>())>;

}  // namespace detail

/// What `try_with_lock()` returns if the work's own result can be true or false: a `std::optional<Value>` that cannot be
/// a condition. Otherwise `if (locks.try_with_lock("cart", {}, charge))` would be true after a failed charge.
template <typename Value>
class MaybeResult : public std::optional<Value>, detail::SecondBase<Value> {
    using Optional = std::optional<Value>;

  public:
    using Optional::emplace, Optional::has_value, Optional::reset, Optional::value;
    using Optional::operator*, Optional::operator->;

    /// Says that the work has not run.
    MaybeResult() = default;
    /// Says that the work has not run.
    MaybeResult(std::nullopt_t /*none*/) noexcept {}
    /// Takes over the value of `other`, if that has one.
    MaybeResult(Optional other) : Optional{std::move(other)} {}
    /// Says that the work has run.
    template <typename Returned = Value>
        requires(!std::is_base_of_v<Optional, std::remove_cvref_t<Returned>> &&
                 std::is_convertible_v<Returned, Value>)
    MaybeResult(Returned&& returned) : Optional{std::in_place, std::forward<Returned>(returned)} {}

    /// Returns what the work has returned, or `otherwise` if it has not run.
    template <typename Other = Value, typename Self>
    [[nodiscard]] Value value_or(this Self&& self, Other&& otherwise) {
        static_assert(detail::has_false<Value> || !std::is_same_v<std::remove_cvref_t<Other>, bool>,
                      "kunci: the work returns no bool, and false would become a value of its type; test "
                      "result.has_value(), and then *result");
        return std::forward<Self>(self).Optional::value_or(std::forward<Other>(otherwise));
    }

    /// Like `std::optional::transform`, but returns a `MaybeResult` if the new value can be true or false.
    template <typename Self, typename Function>
    auto transform(this Self&& self, Function&& function) {
        using Returned = detail::ResultForValue<Function, Self>;
        using Mapped = std::remove_cvref_t<Returned>;  // C++26 would make a plain optional of a `bool&`
        // Only the standard's own function can construct a value that cannot be moved.
        if constexpr (detail::NeedsMaybeResult<Mapped> && std::is_constructible_v<Mapped, Returned&&>) {
            MaybeResult<Mapped> mapped;
            if (self.has_value())
                mapped.emplace(std::invoke(std::forward<Function>(function), *std::forward<Self>(self)));
            return mapped;
        } else {
            return std::forward<Self>(self).Optional::transform(std::forward<Function>(function));
        }
    }

    /// Like `std::optional::and_then`, but `function` may also return a `MaybeResult` or a `MaybeGuard`.
    /// The result has the type that `function` returns.
    template <typename Self, typename Function,
              typename Chained = std::remove_cvref_t<detail::ResultForValue<Function, Self>>>
    Chained and_then(this Self&& self, Function&& function) {
        static_assert(std::is_convertible_v<std::nullopt_t, Chained>,
                      "kunci: the function of and_then() must return an optional; use transform()");
        if (!self.has_value()) return std::nullopt;
        return std::invoke(std::forward<Function>(function), *std::forward<Self>(self));
    }

    /// Returns this result if the work has run, even if it has failed. Otherwise returns what `next()`
    /// returns, which is a `MaybeResult<Value>` or a `std::optional<Value>`.
    template <typename Self, typename Next>
    MaybeResult or_else(this Self&& self, Next&& next) {
        static_assert(std::is_base_of_v<Optional, std::remove_cvref_t<std::invoke_result_t<Next>>>,
                      "kunci: the function of or_else() must return an optional of the same value; for a "
                      "plain value, use value_or()");
        if (self.has_value()) return std::forward<Self>(self);
        return std::forward<Next>(next)();
    }

    KUNCI_DELETED(explicit operator bool() const,
                  "this would ask whether the work has run, and not what it has returned; write .has_value() "
                  "for the first, and then test *result; for a bool, .value_or(false) does both")

    /// \cond
    // Beside another optional, the standard's operators would take a result for a value.
    bool operator==(std::nullopt_t /*none*/) const noexcept { return !has_value(); }
    template <typename Other>
    bool operator==(const MaybeResult<Other>& other) const {
        return plain() == other.plain();
    }
    template <typename Other>
    friend bool operator==(const MaybeResult& a, const std::optional<Other>& b) {
        return a.plain() == b;
    }
    template <typename Other>
    friend bool operator==(const std::optional<Other>& a, const MaybeResult& b) {
        return a == b.plain();
    }
    template <std::three_way_comparable_with<Value> Other>
    auto operator<=>(const MaybeResult<Other>& other) const {
        return plain() <=> other.plain();
    }
    template <std::three_way_comparable_with<Value> Other>
    friend auto operator<=>(const MaybeResult& a, const std::optional<Other>& b) {
        return a.plain() <=> b;
    }
    template <std::three_way_comparable_with<Value> Other>
    friend auto operator<=>(const std::optional<Other>& a, const MaybeResult& b) {
        return a <=> b.plain();
    }
    /// \endcond

  private:
    template <typename>
    friend class MaybeResult;

    [[nodiscard]] const Optional& plain() const noexcept { return *this; }
};

namespace detail {

template <typename Value>
struct OutcomeOfWork {
    using Type = std::optional<Value>;
};
template <NeedsMaybeResult Value>
struct OutcomeOfWork<Value> {
    using Type = MaybeResult<Value>;
};
template <>
struct OutcomeOfWork<void> {
    using Type = bool;
};

/// Whether the work has run, with its value if it has one.
template <typename Value>
using WorkOutcome = OutcomeOfWork<Value>::Type;

}  // namespace detail

}  // namespace kunci

/// \cond
template <typename Value>
// NOLINTNEXTLINE(bugprone-std-namespace-modification): a specialisation for a type of kunci
class std::optional<kunci::MaybeResult<Value>>
    : public kunci::detail::OptionalOfResult<kunci::MaybeResult<Value>> {
    using Base = kunci::detail::OptionalOfResult<kunci::MaybeResult<Value>>;

  public:
    using Base::Base;
    using Base::operator=;
    optional() = default;
    KUNCI_DELETED(optional(kunci::MaybeResult<Value> result),
                  "this optional would be true for a busy lock; write auto, or std::optional<bool>")
};
/// \endcond
