#pragma once

#include <kunci/adapters/callback/error.hpp>
#include <kunci/adapters/callback/impl/awaitable.hpp>
#include <kunci/adapters/callback/impl/call.hpp>

#include <concepts>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <type_traits>
#include <utility>

// The last arguments of a call choose its form: a stop token or none, and then a callback or none. `Result` is the
// result of `co_await`, where that is not the value of the operation.

namespace kunci::detail::callback {

/// The braces keep a generic lambda from being instantiated for a type that it never gets.
template <typename Callback>
concept TakesOptional = requires(Callback callback) { callback(CallbackError{}, {std::nullopt}); };

/// A pointer, or a wrapper such as `std::function`.
template <typename Callback>
concept MayBeEmpty =
    std::constructible_from<Callback, std::nullptr_t> && std::constructible_from<bool, Callback&>;

template <typename Result = void, typename Operation, typename Callback>
void launch(Request<Operation> request, const std::stop_token& cancel, Callback callback) {
    using Value = Request<Operation>::Value;
    constexpr bool fits = std::invocable<Callback, CallbackError, Value>;
    static_assert(
        fits,
        "kunci: a callback takes a CallbackError and the result, such as a CallbackLockGuard for lock(), "
        "an optional guard for try_lock(), an optional LockToken for acquire(), or a bool for release(); "
        "see examples/guide/reference/callbacks.md");
    static_assert(std::is_constructible_v<Value, std::nullopt_t> || !TakesOptional<Callback>,
                  "kunci: this result is no optional, so a callback that takes one would find it set after a "
                  "failure; take the guard itself, or use try_lock()");
    if constexpr (MayBeEmpty<Callback>) {
        if (!static_cast<bool>(callback)) throw std::invalid_argument("kunci: the callback is empty");
    }
    if constexpr (fits) {
        if (has_no_threads(request)) {
            std::invoke(std::move(callback), error_without_threads<Operation>(), Value{});
            return;
        }
        using Started = Call<Operation, Callback>;
        Started::start(std::make_shared<Started>(std::move(request), std::move(callback)), cancel);
    }
}

template <typename First, typename... More>
concept InWrongOrder = !std::same_as<First, std::stop_token> || sizeof...(More) > 0;

template <typename Result = void, typename Operation, typename First, typename Second, typename... More>
    requires InWrongOrder<First, More...>
void launch(const Request<Operation>& /*request*/, const First& /*first*/, const Second& /*second*/,
            const More&... /*more*/) {
    static_assert(sizeof(First) == 0,
                  "kunci: the last arguments are a std::stop_token, a callback, or both in this order");
}

template <typename Result = void, typename Operation, typename Callback>
void launch(Request<Operation> request, Callback callback) {
    detail::callback::launch(std::move(request), std::stop_token{}, std::move(callback));
}

template <typename Result = void, typename Operation>
[[nodiscard]] auto launch(Request<Operation> request, std::stop_token cancel = {}) {
    using Awaited = std::conditional_t<std::is_void_v<Result>, typename Request<Operation>::Value, Result>;
    return Awaitable<Operation, Awaited>{std::move(request), std::move(cancel)};
}

/// Whether the last arguments of a release or a refresh are a callback, or nothing. Only an acquire can be cancelled.
template <typename... Last>
concept CallbackOrNone = sizeof...(Last) <= 1 && (!std::same_as<std::decay_t<Last>, std::stop_token> && ...);

}  // namespace kunci::detail::callback
