#pragma once

#include <asio/any_io_executor.hpp>
#include <asio/associated_cancellation_slot.hpp>
#include <asio/associated_executor.hpp>
#include <asio/async_result.hpp>
#include <asio/awaitable.hpp>
#include <asio/bind_cancellation_slot.hpp>
#include <asio/bind_executor.hpp>
#include <asio/cancellation_signal.hpp>
#include <asio/co_spawn.hpp>
#include <asio/dispatch.hpp>
#include <asio/error.hpp>
#include <asio/execution_context.hpp>
#include <asio/executor_work_guard.hpp>
#include <asio/io_context.hpp>
#include <asio/multiple_exceptions.hpp>
#include <asio/posix/stream_descriptor.hpp>
#include <asio/post.hpp>
#include <asio/steady_timer.hpp>
#include <asio/strand.hpp>
#include <asio/system_error.hpp>
#include <asio/system_executor.hpp>
#include <asio/this_coro.hpp>
#include <asio/use_awaitable.hpp>

#include <utility>

namespace kunci::detail::asio {

/// The names that kunci uses from standalone Asio. `BoostAsio` has the same members.
struct StandaloneAsio {
    using BlockingProperty = ::asio::execution::blocking_t;
    using CancellationSignal = ::asio::cancellation_signal;
    using CancellationType = ::asio::cancellation_type;
    using Context = ::asio::execution_context;
    using ContextProperty = ::asio::execution::context_t;
    using ErrorCode = ::asio::error_code;
    using Executor = ::asio::any_io_executor;
    using IoContext = ::asio::io_context;
    using MultipleExceptions = ::asio::multiple_exceptions;
    using StreamDescriptor = ::asio::posix::stream_descriptor;
    using SystemError = ::asio::system_error;
    using SystemExecutor = ::asio::system_executor;
    using Timer = ::asio::steady_timer;
    template <typename Inner>
    using Strand = ::asio::strand<Inner>;

    static ErrorCode aborted() { return ::asio::error::operation_aborted; }

    /// False for `any_completion_executor`, which cannot promise to run a function later.
    template <typename Any>
    static constexpr bool can_post =
        requires(const Any& executor, void (*function)()) { ::asio::post(executor, function); };
    static void post(const auto& executor, auto function) { ::asio::post(executor, std::move(function)); }
    static void dispatch(const auto& executor, auto function) {
        ::asio::dispatch(executor, std::move(function));
    }
    static auto make_strand(const Executor& executor) { return ::asio::make_strand(executor); }

    /// Returns an object that counts as work of `executor`.
    template <typename Any>
    static auto work_of(const Any& executor) {
        if constexpr (::asio::execution::is_executor<Any>::value) {
            return ::asio::prefer(executor, ::asio::execution::outstanding_work.tracked);
        } else {
            return ::asio::executor_work_guard<Any>{executor};
        }
    }

    static auto executor_of(const auto& handler, const Executor& fallback) {
        return ::asio::get_associated_executor(handler, fallback);
    }
    static auto slot_of(const auto& handler) { return ::asio::get_associated_cancellation_slot(handler); }
    static auto bind_executor(const auto& executor, auto handler) {
        return ::asio::bind_executor(executor, std::move(handler));
    }
    static auto bind_slot(const auto& slot, auto handler) {
        return ::asio::bind_cancellation_slot(slot, std::move(handler));
    }

    static Context& context_of(const Executor& executor) {
        return ::asio::query(executor, ::asio::execution::context);
    }
    template <typename Service>
    static Service& use_service(const Executor& executor) {
        return ::asio::use_service<Service>(context_of(executor));
    }

    template <typename Signature, typename Token>
    static auto initiate(auto initiation, auto& token) {
        return ::asio::async_initiate<Token, Signature>(std::move(initiation), token);
    }

#ifdef ASIO_HAS_CO_AWAIT
    template <typename Value>
    using Awaitable = ::asio::awaitable<Value>;
    static constexpr auto cancellation_state = ::asio::this_coro::cancellation_state;

    template <typename Signature>
    static auto initiate_awaitable(auto initiation) {
        return initiate<Signature, const ::asio::use_awaitable_t<>&>(std::move(initiation),
                                                                     ::asio::use_awaitable);
    }
    static void co_spawn(const Executor& executor, Awaitable<void> work, auto handler) {
        ::asio::co_spawn(executor, std::move(work), std::move(handler));
    }
#else
    template <typename Signature>
    static void initiate_awaitable(auto /*initiation*/) {
        static_assert(sizeof(Signature*) == 0,
                      "kunci: this Asio has no co_await with this compiler; pass a completion token");
    }
#endif
};

}  // namespace kunci::detail::asio
