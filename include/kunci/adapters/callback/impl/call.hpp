#pragma once

#include <kunci/adapters/callback/error.hpp>
#include <kunci/adapters/callback/impl/dispatcher.hpp>
#include <kunci/detail/printable.hpp>
#include <kunci/engine/asio/operations.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>

#include <concepts>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <system_error>
#include <utility>

// How an operation of the engine gets a callback. engine/asio/call.hpp says how an operation is described.

namespace kunci::detail::callback {

/// An operation that has not started, or the reason why there is none.
template <typename Operation>
struct Request {
    using Value = decltype(std::declval<Operation&>().value(std::declval<AsyncCall&>(), Handle{}));

    std::shared_ptr<Dispatcher> dispatcher;  ///< No `Handle`. Null for the release of an empty guard.
    std::optional<Operation> operation = std::nullopt;
    std::exception_ptr invalid_argument = nullptr;
};

/// `make(engine)` checks the arguments, and returns the operation.
template <typename Make>
[[nodiscard]] auto make_request(const Handle& owner, Make make) {
    Request<decltype(make(owner->client()->engine()))> request{owner->shared_from_this()};
    try {
        request.operation.emplace(make(owner->client()->engine()));
    } catch (const std::invalid_argument&) {
        request.invalid_argument = std::current_exception();
    }
    return request;
}

/// An operation in progress, with its callback.
template <typename Operation, typename Callback>
class Call final : public PendingCall {
    using Value = Request<Operation>::Value;

  public:
    /// Call `start()` next. REQUIRES: the request has a dispatcher in this process.
    Call(Request<Operation> request, Callback callback)
        : PendingCall{Operation::is_acquire},
          dispatcher_{std::move(request.dispatcher)},
          operation_{std::move(request.operation)},
          callback_{std::move(callback)} {
        exception = std::exchange(request.invalid_argument, nullptr);
        if (exception) error = std::make_error_code(std::errc::invalid_argument);
    }

    /// A release happens even if its call has not begun.
    static Start start(const std::shared_ptr<Call>& call, const std::stop_token& cancel) {
        // Before the start, because the callback may run at any moment after that.
        if (cancel.stop_possible())
            call->on_stop_ = std::make_unique<std::stop_callback<Cancel>>(cancel, Cancel{call.get()});
        const Start outcome = call->dispatcher_->start(call);
        if (outcome != Start::begun && call->operation_)
            call->dispatcher_->release_without_callback(*call->operation_);
        return outcome;
    }

    [[nodiscard]] Dispatcher& dispatcher() const { return *dispatcher_; }

  private:
    struct Cancel {
        void operator()() const noexcept { call->dispatcher_->cancel(*call); }

        Call* call;
    };

    void start(AsyncEngine& engine, const std::shared_ptr<AsyncCall>& self) override {
        operation_->start(engine, self);
    }
    [[nodiscard]] std::optional<ReleaseTarget> release_target() const override {
        if (!operation_ || !operation_->is_release()) return std::nullopt;
        if constexpr (std::same_as<Operation, detail::asio::ReleaseGuard>) return operation_->tenure.get();
        if constexpr (std::same_as<Operation, detail::asio::UseToken>)
            return KeyAndToken{operation_->token().key(), operation_->token().token()};
        return std::nullopt;
    }
    void complete(bool /*at_once*/) override { dispatcher_->complete(*this); }

    void invoke(Handle owner) override {
        Callback callback = *std::move(callback_);
        forget();
        if (error && !exception) exception = std::make_exception_ptr(WaitCancelled{describe_cancellation()});
        Value value = operation_ ? operation_->value(*this, owner) : Value{};
        owner.reset();  // the callback may destroy the client, and then what that has used
        std::invoke(std::move(callback), CallbackError{error, std::exchange(exception, nullptr)},
                    std::move(value));
    }

    void forget() noexcept override {
        on_stop_.reset();
        callback_.reset();
    }

    [[nodiscard]] std::string describe_cancellation() const {
        std::string text = "kunci: gave up waiting";
        if constexpr (requires { operation_->key; })
            text += " for the lock " + detail::printable(operation_->key);
        text += canceller_ == Canceller::stop_token ? ", because a stop was requested"
                                                    : ", because the lock client was destroyed";
        return operation_->is_release() ? text + "; the release goes on" : text;
    }

    const std::shared_ptr<Dispatcher> dispatcher_;  // no `Handle`
    std::optional<Operation> operation_;            // empty after an invalid argument
    std::optional<Callback> callback_;
    // No std::optional, which g++ -O2 takes for uninitialised in the code of users.
    std::unique_ptr<std::stop_callback<Cancel>> on_stop_;
};

/// Whether no thread of kunci could run the callback: for an empty guard, and in a forked child.
template <typename Operation>
[[nodiscard]] bool has_no_threads(const Request<Operation>& request) {
    return !request.dispatcher || request.dispatcher->is_inherited();
}

/// The result of a call that `has_no_threads`. Such a guard holds nothing, so its release is no failure.
template <typename Operation>
[[nodiscard]] CallbackError error_without_threads() {
    if (Operation::is_of_guard) return {};
    const Error error = detail::asio::error_of_forked_child("callback");
    return {error.code(), std::make_exception_ptr(error)};
}

}  // namespace kunci::detail::callback
