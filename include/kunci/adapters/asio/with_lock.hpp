#pragma once

#include <kunci/adapters/asio/scope.hpp>
#include <kunci/engine/asio/call.hpp>
#include <kunci/engine/asio/client.hpp>
#include <kunci/engine/asio/operations.hpp>
#include <kunci/engine/asio/pending_handler.hpp>
#include <kunci/maybe_result.hpp>

#include <exception>
#include <memory>
#include <system_error>
#include <tuple>
#include <type_traits>
#include <utility>

// The forms of `with_lock` and `try_with_lock`, for one key and for several.

namespace kunci::detail::asio {

/// Whether `Work` is a function, and not itself an awaitable.
template <typename Work, typename Guard>
inline constexpr bool makes_awaitables = std::is_invocable_v<Work&> || std::is_invocable_v<Work&, Guard&>;

template <typename Value>
[[nodiscard]] WorkOutcome<Value> outcome_of(ScopeResult<Value>& result) {
    if constexpr (std::is_void_v<Value>) {
        return result.value.has_value();
    } else {
        return std::move(result.value);
    }
}

template <typename Net, typename Arguments, typename Work, typename Finish>
struct ScopeInitiation : InitiationOn<Net> {
    using InitiationOn<Net>::client;

    template <typename Handler>
    void operator()(Handler&& handler) {
        const auto start = [&] {
            std::make_shared<Scope<Net, Arguments, Work, std::decay_t<Handler>, Finish>>(
                client, std::move(work), std::forward<Handler>(handler), finish)
                ->start(std::move(arguments), throws);
        };
        if (start_if_possible(*client, start)) return;
        CallOfNobody call;
        refuse(call, *client);
        post_result<Net>(std::forward<Handler>(handler), client->executor_if_any(),
                         finish(failure_of<Net, ValueOf<Net, Arguments, Work>>(call)));
    }

    Arguments arguments;
    Work work;
    Finish finish;
    bool throws;
};

/// Starts a `Scope` that completes with `Signature`. `finish` makes those arguments from a `ScopeResult`.
template <typename Net, typename Signature, typename Arguments, typename Work, typename Finish,
          typename Token>
[[nodiscard]] auto launch_scope(const typename AsioClient<Net>::Handle& client, Arguments arguments,
                                Work&& work, Finish finish, Token&& token) {
    ScopeInitiation<Net, Arguments, std::decay_t<Work>, Finish> initiation{
        {client}, std::move(arguments), std::forward<Work>(work), std::move(finish), !sets_error_code<Token>};
    if constexpr (throws<Token> || sets_error_code<Token>) {
        return Net::template initiate_awaitable<Signature>(std::move(initiation));
    } else {
        return Net::template initiate<Signature, Token>(std::move(initiation), token);
    }
}

/// The form that says whether the work has run.
template <typename Net, typename Arguments, typename Work, typename Token>
[[nodiscard]] auto launch_optional_scope(const typename AsioClient<Net>::Handle& client, Arguments arguments,
                                         Work&& work, Token&& token) {
    using Result = ScopeResult<ValueOf<Net, Arguments, std::decay_t<Work>>>;
    std::error_code* error = nullptr;
    if constexpr (sets_error_code<Token>) error = &token;
    const auto finish = [error](Result result) {
        if (error != nullptr) *error = result.error;
        if (error != nullptr && result.error) result.exception = nullptr;
        return std::tuple{std::move(result.exception), outcome_of(result)};
    };
    return launch_scope<Net, void(std::exception_ptr, decltype(outcome_of(std::declval<Result&>())))>(
        client, std::move(arguments), std::forward<Work>(work), finish, std::forward<Token>(token));
}

/// The form that gives what the work returns.
template <typename Net, typename Arguments, typename Work, typename Token>
[[nodiscard]] auto launch_plain_scope(const typename AsioClient<Net>::Handle& client, Arguments arguments,
                                      Work&& work, Token&& token) {
    using Value = ValueOf<Net, Arguments, std::decay_t<Work>>;
    if constexpr (std::is_void_v<Value>) {
        const auto finish = [](ScopeResult<void> result) { return std::tuple{std::move(result.exception)}; };
        return launch_scope<Net, void(std::exception_ptr)>(
            client, std::move(arguments), std::forward<Work>(work), finish, std::forward<Token>(token));
    } else if constexpr (throws<Token>) {
        return unwrap<Net, Value>(
            launch_optional_scope<Net>(client, std::move(arguments), std::forward<Work>(work), token));
    } else {
        const auto finish = [](ScopeResult<Value> result) {
            return std::tuple{std::move(result.exception),
                              result.value ? static_cast<Value&&>(*result.value) : Value{}};
        };
        return launch_scope<Net, void(std::exception_ptr, Value)>(
            client, std::move(arguments), std::forward<Work>(work), finish, std::forward<Token>(token));
    }
}

}  // namespace kunci::detail::asio
