#pragma once

#include <kunci/adapters/callback/error.hpp>
#include <kunci/engine/callback/awaitable.hpp>
#include <kunci/engine/callback/call.hpp>

#include <concepts>
#include <functional>
#include <memory>
#include <stop_token>
#include <type_traits>
#include <utility>

// The last arguments of a call choose its form: a stop token or none, and then a callback or none. `Result` is the
// result of `co_await`, where that is not the value of the operation.

namespace kunci::callback_detail {

template <typename Result = void, typename Operation, typename Callback>
void launch(Request<Operation> request, const std::stop_token& cancel, Callback callback) {
    using Value = typename Request<Operation>::Value;
    constexpr bool fits = std::invocable<Callback, CallbackError, Value>;
    static_assert(
        fits,
        "kunci: a callback takes a CallbackError and the result: a CallbackLockGuard for lock(), an "
        "optional one for try_lock(), a bool for release()");
    if constexpr (fits) {
        if (has_no_threads(request.owner)) {
            std::invoke(std::move(callback), error_without_threads<Operation>(), Value{});
            return;
        }
        using Started = Call<Operation, Callback>;
        Started::start(std::make_shared<Started>(request, std::move(callback)), cancel);
    }
}

template <typename Result = void, typename Operation, typename Callback>
void launch(Request<Operation> request, Callback callback) {
    callback_detail::launch(std::move(request), std::stop_token{}, std::move(callback));
}

template <typename Result = void, typename Operation>
[[nodiscard]] auto launch(Request<Operation> request, std::stop_token cancel = {}) {
    using Awaited = std::conditional_t<std::is_void_v<Result>, typename Request<Operation>::Value, Result>;
    return Awaitable<Operation, Awaited>{std::move(request), std::move(cancel)};
}

/// Whether the last arguments of a release or a refresh are a callback, or nothing. Only an acquire can be cancelled.
template <typename... Last>
concept CallbackOrNone = sizeof...(Last) <= 1 && (!std::same_as<std::decay_t<Last>, std::stop_token> && ...);

}  // namespace kunci::callback_detail
