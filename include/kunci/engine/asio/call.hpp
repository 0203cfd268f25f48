#pragma once

#include <kunci/engine/asio/client.hpp>
#include <kunci/engine/asio/operations.hpp>
#include <kunci/engine/asio/pending_handler.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>

#include <atomic>
#include <coroutine>
#include <exception>
#include <memory>
#include <system_error>
#include <tuple>
#include <type_traits>
#include <utility>

// How an operation of the engine becomes one of Asio's. An operation is described by a class with these members:
//
//     static constexpr bool is_acquire;   // only an acquire or a query has no effect if it is cancelled
//     static constexpr bool is_of_guard;
//     bool is_release() const;
//     void start(AsyncEngine& engine, const std::shared_ptr<AsyncCall>& call);
//     Value value(AsyncCall& call, const Handle& client);  // also after a failure

namespace kunci::detail::asio {

/// Stands in for a missing completion token. The operation is then for `co_await`, and throws.
struct Throwing {};

template <typename Token>
inline constexpr bool throws = std::is_same_v<std::remove_cvref_t<Token>, Throwing>;
/// Whether the operation is for `co_await`, and reports a failure in the `std::error_code` that it is given.
template <typename Token>
inline constexpr bool sets_error_code = std::is_same_v<Token, std::error_code&>;

/// The code for a handler. That of a cancellation must equal `std::errc::operation_canceled`. Boost's
/// `operation_aborted` does, and is used. That of standalone Asio does not.
template <typename Net>
[[nodiscard]] Net::ErrorCode error_of(std::error_code error) {
    if (!error) return {};
    const bool is_abort = error == Errc::cancelled && Net::aborted() == std::errc::operation_canceled;
    return is_abort ? Net::aborted() : typename Net::ErrorCode{error};
}

/// Whether a cancellation of this type may leave the effects of an operation in place.
template <typename CancellationType>
[[nodiscard]] bool allows_effects(CancellationType type) {
    return (type & (CancellationType::terminal | CancellationType::partial)) != CancellationType::none;
}

/// Null after a success. A cancellation throws what every cancelled `co_await` throws.
template <typename Net>
[[nodiscard]] std::exception_ptr exception_of(const AsyncCall& call) {
    if (!call.error || call.exception) return call.exception;
    return std::make_exception_ptr(typename Net::SystemError{Net::aborted()});
}

/// An operation in progress. `Finish` makes the handler's arguments from the call and the operation's value.
///
/// A grant stays here until its handler runs. It is given back if that never happens, or if a cancellation or a
/// shutdown comes first.
template <typename Net, typename Operation, typename Handler, typename Finish>
class Call final : public AsyncCall,
                   public std::enable_shared_from_this<Call<Net, Operation, Handler, Finish>> {
    using Handle = AsioClient<Net>::Handle;

  public:
    /// `throws`: see `AsyncCall`. REQUIRES: `start_if_possible` calls this.
    static void start(const Handle& client, Operation operation, Handler handler, Finish finish,
                      bool throws) {
        const auto call = std::make_shared<Call>(client, std::move(operation), std::move(handler),
                                                 std::move(finish), throws);
        call->handler_.on_cancel([&] {
            return [weak = std::weak_ptr{call}, host = client->weak_from_this()](Net::CancellationType type) {
                if (!Operation::is_acquire && !allows_effects(type)) return;
                const auto cancelled = weak.lock();
                if (!cancelled) return;
                cancelled->is_cancelled_ = true;
                if (const auto owner = host.lock()) owner->cancel(*cancelled);
            };
        });
        client->begin([&](AsyncEngine& engine) { call->operation_.start(engine, call); });
    }

    Call(Handle client, Operation operation, Handler handler, Finish finish, bool throws)
        : AsyncCall{throws, Operation::is_acquire},
          client_{std::move(client)},
          operation_{std::move(operation)},
          handler_{std::move(handler), client_->executor()},
          finish_{std::move(finish)} {}
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;
    ~Call() override {
        if (client_ && has_grant()) client_->give_back(*this);
    }

  private:
    void complete(bool at_once) override {
        const auto make_arguments = [self = this->shared_from_this()] { return self->take_arguments(); };
        if (!at_once) return std::move(handler_).post(client_->executor(), make_arguments);
        std::move(handler_).dispatch(make_arguments);
    }

    [[nodiscard]] auto take_arguments() {
        if (has_grant() && (is_cancelled_ || client_->is_inherited() || client_->engine().is_shut_down())) {
            client_->give_back(*this);
            error = make_error_code(Errc::cancelled);
        }
        auto arguments = finish_(*this, operation_.value(*this, client_));
        client_ = nullptr;  // a handler may destroy the lock client, and then its observer
        // ThreadSanitizer would take a later drop for a race. It does not see the count of copies.
        exception = nullptr;
        return arguments;
    }

    Handle client_;
    Operation operation_;
    PendingHandler<Net, Handler> handler_;
    Finish finish_;
    std::atomic<bool> is_cancelled_{false};
};

struct CallOfNobody final : AsyncCall {
    CallOfNobody() : AsyncCall{false} {}
    void complete(bool /*at_once*/) override {}
};

/// Calls `start` and returns true, unless the event loop is being destroyed or this is a forked child.
template <typename Net, typename Start>
[[nodiscard]] bool start_if_possible(AsioClient<Net>& client, Start start) {
    const typename AsioClient<Net>::Visit visit{client};
    if (!visit.has_loop() || client.is_inherited()) return false;
    start();
    return true;
}

/// Gives `call` the error of an operation that could not start.
inline void refuse(AsyncCall& call, const Host& client) {
    call.error = make_error_code(client.is_inherited() ? Errc::misconfigured : Errc::cancelled);
    if (!client.is_inherited()) return;
    call.exception = std::make_exception_ptr(error_of_forked_child("asynchronous"));
}

/// Starts a release as a cancelled operation, so that the client finishes it alone.
template <typename Net, typename Operation>
void release_without_handler(AsioClient<Net>& client, const Operation& operation) noexcept {
    try {
        client.begin([&](AsyncEngine& engine) {
            const auto call = std::make_shared<CallOfNobody>();
            operation.start(engine, call);
            if (call->running != nullptr) call->running->cancel();
        });
    } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the guard or the TTL ends the lock
    }
}

/// What all initiations have. Token adapters such as `cancel_after` need the executor for their timers.
template <typename Net>
struct InitiationOn {
    using executor_type = Net::Executor;  // NOLINT(readability-identifier-naming): as Asio wants it

    [[nodiscard]] executor_type get_executor() const noexcept {
        executor_type executor = client ? client->executor_if_any() : executor_type{};
        if (!executor) executor = typename Net::SystemExecutor{};
        return executor;
    }

    AsioClient<Net>::Handle client;
};

/// Starts `operation` with a handler, as `async_initiate` wants it. Without a client, the operation has nothing
/// to do: it is that of a default-constructed guard.
template <typename Net, typename Operation, typename Finish>
struct Initiation : InitiationOn<Net> {
    using InitiationOn<Net>::client;

    template <typename Handler>
    void operator()(Handler&& handler) {
        const auto start = [&] {
            Call<Net, Operation, std::decay_t<Handler>, Finish>::start(
                client, std::move(operation), std::forward<Handler>(handler), std::move(finish), throws);
        };
        if (client && start_if_possible(*client, start)) return;
        CallOfNobody call;
        // In a forked child, a guard holds nothing.
        if (client && !(Operation::is_of_guard && client->is_inherited())) refuse(call, *client);
        if (client && operation.is_release()) release_without_handler(*client, operation);
        post_result<Net>(std::forward<Handler>(handler),
                         client ? client->executor_if_any() : this->get_executor(),
                         finish(call, operation.value(call, client)));
    }

    Operation operation;
    Finish finish;
    bool throws;
};

/// An initiation for `co_await`. A coroutine that is already cancelled throws instead of starting it. A release
/// must happen even then, so the destructor starts it as a cancelled one.
template <typename Inner>
class AwaitedInitiation {
  public:
    explicit AwaitedInitiation(Inner inner) : inner_{std::move(inner)} {}
    AwaitedInitiation(AwaitedInitiation&&) noexcept = default;
    AwaitedInitiation& operator=(AwaitedInitiation&&) = delete;
    ~AwaitedInitiation() {
        if (inner_.client && inner_.operation.is_release())
            release_without_handler(*inner_.client, inner_.operation);
    }

    template <typename Handler>
    void operator()(Handler&& handler) {
        Inner{std::move(inner_)}(std::forward<Handler>(handler));
    }

  private:
    Inner inner_;  // without a client once it has started, or was moved from
};

/// Returns what an asynchronous operation returns for `token`, in one of its three forms.
template <typename Net, typename Operation, typename Token>
[[nodiscard]] auto launch(const typename AsioClient<Net>::Handle& client, Operation operation,
                          Token&& token) {
    using Value = decltype(operation.value(std::declval<AsyncCall&>(), client));
    const auto initiation = [&](auto finish) {
        return Initiation<Net, Operation, decltype(finish)>{
            {client}, std::move(operation), finish, throws<Token>};
    };
    if constexpr (throws<Token>) {
        return Net::template initiate_awaitable<void(std::exception_ptr, Value)>(
            AwaitedInitiation{initiation([](const AsyncCall& call, Value value) {
                return std::tuple{exception_of<Net>(call), std::move(value)};
            })});
    } else if constexpr (sets_error_code<Token>) {
        return Net::template initiate_awaitable<void(Value)>(
            AwaitedInitiation{initiation([error = &token](const AsyncCall& call, Value value) {
                *error = call.error;
                return std::tuple<Value>{std::move(value)};
            })});
    } else {
        return Net::template initiate<void(typename Net::ErrorCode, Value), Token>(
            initiation([](const AsyncCall& call, Value value) {
                return std::tuple{error_of<Net>(call.error), std::move(value)};
            }),
            token);
    }
}

/// For a value that has no empty state, and so cannot accompany an exception.
template <typename Net, typename Value, typename Awaitable>
[[nodiscard]] Net::template Awaitable<Value> unwrap(Awaitable optional_value) {
    co_return *co_await std::move(optional_value);
}

}  // namespace kunci::detail::asio
