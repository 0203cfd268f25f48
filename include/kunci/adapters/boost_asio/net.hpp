#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/execution_context.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/multiple_exceptions.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/system_executor.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/system/system_error.hpp>

#include <utility>

namespace kunci::detail::asio {

/// The names that kunci uses from Boost.Asio. `StandaloneAsio` has the same members.
struct BoostAsio {
    using BlockingProperty = ::boost::asio::execution::blocking_t;
    using CancellationSignal = ::boost::asio::cancellation_signal;
    using CancellationType = ::boost::asio::cancellation_type;
    using Context = ::boost::asio::execution_context;
    using ContextProperty = ::boost::asio::execution::context_t;
    using ErrorCode = ::boost::system::error_code;
    using Executor = ::boost::asio::any_io_executor;
    using IoContext = ::boost::asio::io_context;
    using MultipleExceptions = ::boost::asio::multiple_exceptions;
    using StreamDescriptor = ::boost::asio::posix::stream_descriptor;
    using SystemError = ::boost::system::system_error;
    using SystemExecutor = ::boost::asio::system_executor;
    using Timer = ::boost::asio::steady_timer;
    template <typename Inner>
    using Strand = ::boost::asio::strand<Inner>;

    static ErrorCode aborted() { return ::boost::asio::error::operation_aborted; }

    /// False for `any_completion_executor`, which cannot promise to run a function later.
    template <typename Any>
    static constexpr bool can_post =
        requires(const Any& executor, void (*function)()) { ::boost::asio::post(executor, function); };
    static void post(const auto& executor, auto function) {
        ::boost::asio::post(executor, std::move(function));
    }
    static void dispatch(const auto& executor, auto function) {
        ::boost::asio::dispatch(executor, std::move(function));
    }
    static auto make_strand(const Executor& executor) { return ::boost::asio::make_strand(executor); }

    /// Returns an object that counts as work of `executor`.
    template <typename Any>
    static auto work_of(const Any& executor) {
        if constexpr (::boost::asio::execution::is_executor<Any>::value) {
            return ::boost::asio::prefer(executor, ::boost::asio::execution::outstanding_work.tracked);
        } else {
            return ::boost::asio::executor_work_guard<Any>{executor};
        }
    }

    static auto executor_of(const auto& handler, const Executor& fallback) {
        return ::boost::asio::get_associated_executor(handler, fallback);
    }
    static auto slot_of(const auto& handler) {
        return ::boost::asio::get_associated_cancellation_slot(handler);
    }
    static auto bind_executor(const auto& executor, auto handler) {
        return ::boost::asio::bind_executor(executor, std::move(handler));
    }
    static auto bind_slot(const auto& slot, auto handler) {
        return ::boost::asio::bind_cancellation_slot(slot, std::move(handler));
    }

    static Context& context_of(const Executor& executor) {
        return ::boost::asio::query(executor, ::boost::asio::execution::context);
    }
    template <typename Service>
    static Service& use_service(const Executor& executor) {
        return ::boost::asio::use_service<Service>(context_of(executor));
    }

    template <typename Signature, typename Token>
    static auto initiate(auto initiation, auto& token) {
        return ::boost::asio::async_initiate<Token, Signature>(std::move(initiation), token);
    }

#ifdef BOOST_ASIO_HAS_CO_AWAIT
    template <typename Value>
    using Awaitable = ::boost::asio::awaitable<Value>;
    static constexpr auto cancellation_state = ::boost::asio::this_coro::cancellation_state;

    template <typename Signature>
    static auto initiate_awaitable(auto initiation) {
        return initiate<Signature, const ::boost::asio::use_awaitable_t<>&>(std::move(initiation),
                                                                            ::boost::asio::use_awaitable);
    }
    static void co_spawn(const Executor& executor, Awaitable<void> work, auto handler) {
        ::boost::asio::co_spawn(executor, std::move(work), std::move(handler));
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
