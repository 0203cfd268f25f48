#pragma once

#include <kunci/detail/async_engine.hpp>
#include <kunci/engine/asio/client.hpp>
#include <kunci/engine/asio/pending_handler.hpp>
#include <kunci/errc.hpp>

#include <coroutine>
#include <exception>
#include <memory>
#include <system_error>
#include <tuple>
#include <type_traits>
#include <utility>

// How an operation of the engine becomes one of Asio's. An operation is described by a class with these members:
//
//     static constexpr bool has_effect_if_cancelled;
//     bool is_release() const;
//     void start(detail::AsyncEngine& engine, const std::shared_ptr<detail::AsyncCall>& call);
//     Value value(detail::AsyncCall& call, const Handle& client);  // also after a failure

namespace kunci::asio_detail {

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
[[nodiscard]] typename Net::ErrorCode error_of(std::error_code error) {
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
[[nodiscard]] std::exception_ptr exception_of(const detail::AsyncCall& call) {
    if (!call.error || call.exception) return call.exception;
    return std::make_exception_ptr(typename Net::SystemError{Net::aborted()});
}

/// An operation in progress. `Finish` makes the handler's arguments from the call and the operation's value.
template <typename Net, typename Operation, typename Handler, typename Finish>
class Call final : public detail::AsyncCall {
    using Handle = typename Client<Net>::Handle;

  public:
    /// `throws`: see `AsyncCall`.
    static void start(const Handle& client, Operation operation, Handler handler, Finish finish,
                      bool throws) {
        const auto call = std::make_shared<Call>(client, std::move(operation), std::move(handler),
                                                 std::move(finish), throws);
        call->handler_.on_cancel([&] {
            return [weak = std::weak_ptr{call},
                    host = client->weak_from_this()](typename Net::CancellationType type) {
                if (Operation::has_effect_if_cancelled && !allows_effects(type)) return;
                const auto cancelled = weak.lock();
                if (const auto owner = host.lock(); owner && cancelled) owner->cancel(*cancelled);
            };
        });
        client->begin([&](detail::AsyncEngine& engine) { call->operation_.start(engine, call); });
    }

    Call(Handle client, Operation operation, Handler handler, Finish finish, bool throws)
        : AsyncCall{throws},
          client_{std::move(client)},
          operation_{std::move(operation)},
          handler_{std::move(handler), client_->executor()},
          finish_{std::move(finish)} {}
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;
    ~Call() override {
        if (tenure) client_->abandon(tenure);
    }

  private:
    void complete(bool at_once) override {
        auto arguments = finish_(*this, operation_.value(*this, client_));
        const auto& executor = client_->executor();  // the turn that calls this keeps the client alive
        client_ = nullptr;  // a handler may destroy the lock client, and then its observer
        if (!at_once) return std::move(handler_).post(executor, std::move(arguments));
        std::move(handler_).dispatch(std::move(arguments));
    }

    Handle client_;
    Operation operation_;
    PendingHandler<Net, Handler> handler_;
    Finish finish_;
};

struct CallOfNobody final : detail::AsyncCall {
    CallOfNobody() : AsyncCall{false} {}
    void complete(bool /*at_once*/) override {}
};

/// Starts `operation` with a handler, as `async_initiate` wants it. Without a client, the operation has nothing
/// to do: it is that of a default-constructed guard.
template <typename Net, typename Operation, typename Finish>
struct Initiation {
    template <typename Handler>
    void operator()(Handler&& handler) {
        if (client) {
            return Call<Net, Operation, std::decay_t<Handler>, Finish>::start(
                client, std::move(operation), std::forward<Handler>(handler), std::move(finish), throws);
        }
        CallOfNobody nothing;
        PendingHandler<Net, std::decay_t<Handler>> pending{std::forward<Handler>(handler),
                                                           typename Net::SystemExecutor{}};
        const auto executor = pending.executor();
        std::move(pending).post(executor, finish(nothing, operation.value(nothing, client)));
    }

    typename Client<Net>::Handle client;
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
        if (!inner_.client || !inner_.operation.is_release()) return;
        try {
            inner_.client->begin([this](detail::AsyncEngine& engine) {
                const auto call = std::make_shared<CallOfNobody>();
                inner_.operation.start(engine, call);
                if (call->running != nullptr) call->running->cancel();
            });
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the guard or the TTL ends the lock
        }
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
[[nodiscard]] auto launch(const typename Client<Net>::Handle& client, Operation operation, Token&& token) {
    using Value = decltype(operation.value(std::declval<detail::AsyncCall&>(), client));
    const auto initiation = [&](auto finish) {
        return Initiation<Net, Operation, decltype(finish)>{client, std::move(operation), finish,
                                                            throws<Token>};
    };
    if constexpr (throws<Token>) {
        return Net::template initiate_awaitable<void(std::exception_ptr, Value)>(
            AwaitedInitiation{initiation([](const detail::AsyncCall& call, Value value) {
                return std::tuple{exception_of<Net>(call), std::move(value)};
            })});
    } else if constexpr (sets_error_code<Token>) {
        return Net::template initiate_awaitable<void(Value)>(
            AwaitedInitiation{initiation([error = &token](const detail::AsyncCall& call, Value value) {
                *error = call.error;
                return std::tuple<Value>{std::move(value)};
            })});
    } else {
        return Net::template initiate<void(typename Net::ErrorCode, Value), Token>(
            initiation([](const detail::AsyncCall& call, Value value) {
                return std::tuple{error_of<Net>(call.error), std::move(value)};
            }),
            token);
    }
}

/// For a value that has no empty state, and so cannot accompany an exception.
template <typename Net, typename Value, typename Awaitable>
[[nodiscard]] typename Net::template Awaitable<Value> unwrap(Awaitable optional_value) {
    co_return *co_await std::move(optional_value);
}

}  // namespace kunci::asio_detail
