#pragma once

#include <kunci/adapters/asio/guard.hpp>
#include <kunci/adapters/asio/multi_guard.hpp>
#include <kunci/detail/loss_line.hpp>
#include <kunci/detail/nested.hpp>
#include <kunci/engine/asio/call.hpp>
#include <kunci/engine/asio/callers_executor.hpp>
#include <kunci/engine/asio/client.hpp>
#include <kunci/engine/asio/operations.hpp>
#include <kunci/engine/asio/pending_handler.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/errc.hpp>

#include <coroutine>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <system_error>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>

namespace kunci::detail::asio {

/// Tells an awaitable from what a plain function returns, such as a string.
template <typename T>
concept LooksAwaitable = !std::is_copy_constructible_v<T> && requires { typename T::value_type; };

/// Returns the awaitable that `work` is, or makes.
template <typename Net, typename Work, typename Guard>
[[nodiscard]] auto awaitable_of(Work& work, Guard& guard) {
    if constexpr (requires { requires LooksAwaitable<std::decay_t<decltype(work(guard))>>; }) {
        return work(guard);
    } else if constexpr (requires { requires LooksAwaitable<std::decay_t<decltype(work())>>; }) {
        return work();
    } else if constexpr (LooksAwaitable<Work>) {
        return std::move(work);
    } else {
        static_assert(sizeof(Work*) == 0,
                      "kunci: the work must be an awaitable, or a function that returns one and takes "
                      "nothing or a reference to the guard");
        return typename Net::template Awaitable<void>{};  // so that no further error follows
    }
}

/// The guard of an acquire with these `Arguments`.
template <typename Net, typename Arguments>
using GuardFor = std::conditional_t<std::is_same_v<Arguments, AcquireArguments>, BasicAsyncLockGuard<Net>,
                                    BasicAsyncMultiLockGuard<Net>>;

/// What `Work` returns.
template <typename Net, typename Arguments, typename Work>
using ValueOf =
    decltype(awaitable_of<Net>(std::declval<Work&>(), std::declval<GuardFor<Net, Arguments>&>()))::value_type;

/// Whether `thrown` only says that an operation was cancelled.
template <typename Net>
[[nodiscard]] bool is_abort(const std::exception_ptr& thrown) noexcept {
    try {
        std::rethrow_exception(thrown);
    } catch (const typename Net::SystemError& error) {
        return std::error_code{error.code()} == Errc::cancelled;
    } catch (const typename Net::MultipleExceptions& all) {
        return is_abort<Net>(all.first_exception());
    } catch (...) {
        return false;
    }
}

/// How a `Scope` has ended.
template <typename Value>
struct ScopeResult {
    /// Set if the work has returned with the lock held.
    std::optional<std::conditional_t<std::is_void_v<Value>, std::monostate, Value>> value = {};
    std::error_code error = {};         ///< The lock was not acquired, or was lost.
    std::exception_ptr exception = {};  ///< Says the same as `error`, or else was thrown by the work.
};

template <typename Net, typename Value>
[[nodiscard]] ScopeResult<Value> failure_of(const AsyncCall& acquire) {
    return {.error = acquire.error, .exception = exception_of<Net>(acquire)};
}

/// Runs `with_lock`: acquires, runs the work, and releases. `Finish` makes the handler's arguments from a
/// `ScopeResult`, and has a member `hides_loss` if no caller hears of a loss. All steps run on one strand, because
/// a cancellation signal is not thread-safe.
///
/// It is no coroutine. That would have to reset its cancellation state to await the release, and the caller
/// shares that state.
template <typename Net, typename Arguments, typename Work, typename Handler, typename Finish>
class Scope final : public std::enable_shared_from_this<Scope<Net, Arguments, Work, Handler, Finish>> {
    using Handle = AsioClient<Net>::Handle;
    using Guard = GuardFor<Net, Arguments>;
    using Value = ValueOf<Net, Arguments, Work>;
    using CancellationType = Net::CancellationType;
    static constexpr bool reports_loss = !requires { Finish::hides_loss; };

  public:
    Scope(Handle client, Work work, Handler handler, Finish finish)
        : client_{std::move(client)},
          work_{std::in_place, std::move(work)},
          handler_{std::move(handler), client_->executor()},
          finish_{std::move(finish)},
          strand_{Net::make_strand(io_executor_of<Net>(handler_.executor(), client_->executor()))} {}
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;
    ~Scope() {
        if (tenure_) give_up_unused_hold();
    }

    /// `throws`: see `AsyncCall`. REQUIRES: `start_if_possible` calls this.
    void start(Arguments arguments, bool throws) {
        handler_.on_cancel([this] { return canceller(true); });
        auto on_acquired =
            on_strand([self = this->shared_from_this()](ScopeResult<Value> failure, Guard guard) {
                self->result_ = std::move(failure);
                self->guard_ = std::move(guard);
                self->begin_work();
            });
        const auto finish = [](const AsyncCall& call, Guard guard) {
            return std::tuple{failure_of<Net, Value>(call), std::move(guard)};
        };
        using Acquire = AcquireGuard<Guard, Guard, Arguments>;
        Call<Net, Acquire, decltype(on_acquired), std::remove_const_t<decltype(finish)>>::start(
            client_, Acquire{std::move(arguments)}, std::move(on_acquired), finish, throws);
    }

  private:
    template <typename Step>
    [[nodiscard]] auto on_strand(Step step) {
        return Net::bind_slot(signal_.slot(), Net::bind_executor(strand_, std::move(step)));
    }

    /// Returns a function that cancels the current step from any thread. `by_caller`: and not by a loss.
    [[nodiscard]] auto canceller(bool by_caller) {
        return [weak = this->weak_from_this(), by_caller](CancellationType type) {
            if (const auto self = weak.lock())
                Net::post(self->strand_, [=] { self->cancel(type, by_caller); });
        };
    }

    void cancel(CancellationType type, bool by_caller) {
        is_cancelled_ |= by_caller;  // the signal is lost if it comes between two steps
        if (work_) signal_.emit(type);
    }

    void begin_work() {
        tenure_ = GuardAccess::tenure_of(guard_);
        if (!tenure_) return end();
        std::stop_token lost = client_->read([this](auto&) {
            if (reports_loss) tenure_->set_loss_line(LossLine::never);
            return tenure_->stop_token_of_work();
        });
        if (is_cancelled_) return end_work(nullptr);
        on_loss_.emplace(std::move(lost),
                         [cancel = canceller(false)] { cancel(CancellationType::terminal); });
        Net::co_spawn(strand_, run_work(*this),
                      on_strand([self = this->shared_from_this()](const std::exception_ptr& thrown) {
                          self->end_work(thrown);
                      }));
    }

    void set_loss_line(LossLine when) noexcept {
        client_->read([&](auto&) { tenure_->set_loss_line(when); });
    }

    void give_up_unused_hold() noexcept {
        if (!has_work_begun_) client_->read([this](auto&) { tenure_->give_up_least_hold(); });
    }

    [[nodiscard]] static Net::template Awaitable<void> run_work(Scope& self) {
        if (!self.guard_.held()) co_return;  // the event loop may have been blocked since the grant
        self.has_work_begun_ = true;
        auto work = awaitable_of<Net>(*self.work_, self.guard_);
        if constexpr (std::is_void_v<Value>) {
            co_await std::move(work);
            self.result_.value.emplace();
        } else {
            self.result_.value.emplace(co_await std::move(work));
        }
    }

    /// The tenure decides the result, since cancelled work may throw anything. Work that has not begun counts as
    /// cancelled.
    void end_work(const std::exception_ptr& thrown) {
        on_loss_.reset();
        work_.reset();
        give_up_unused_hold();
        const bool is_shut_down = client_->engine().is_shut_down();
        const bool was_cut_short = thrown ? is_shut_down : !has_work_begun_;
        result_.exception = was_cut_short ? nest(typename Net::SystemError{Net::aborted()}, thrown) : thrown;
        if ((is_cancelled_ || is_shut_down) && result_.exception && is_abort<Net>(result_.exception))
            result_.error = make_error_code(Errc::cancelled);
        if (!client_->read([this](auto&) { return tenure_->was_lost(); })) return release();
        note_loss();
        end();  // the server may be away, and the lock is not ours to wait for
    }

    /// A failed release goes to the observer or the log. The guard's destructor repeats it.
    void release() {
        const bool has_guard = GuardAccess::tenure_of(guard_) == tenure_;
        if (!has_guard) set_loss_line(LossLine::at_once);
        const bool was_held = has_guard && guard_.held();
        guard_.release(Net::bind_executor(
            strand_, [self = this->shared_from_this(), was_held](Net::ErrorCode error, bool was_ours) {
                if (was_held && !error && !was_ours) self->note_loss();
                if (error) self->set_loss_line(LossLine::at_once);
                self->end();
            }));
    }

    /// Part of the work may have run beside another holder, so its value does not count.
    void note_loss() {
        if (!reports_loss) set_loss_line(LossLine::at_once);  // the release may have been the first to notice
        result_.value.reset();
        result_.error = make_error_code(Errc::lease_lost);
        result_.exception =
            nest(client_->read([this](auto&) { return tenure_->explain_loss(); }), result_.exception);
    }

    void end() {
        work_.reset();
        guard_ = {};
        tenure_ = nullptr;
        client_ = nullptr;  // the handler may destroy the lock client, and then its observer
        std::move(handler_).dispatch(
            [all = finish_(std::move(result_))]() mutable { return std::move(all); });
    }

    Handle client_;
    std::optional<Work> work_;  // empty once it has ended; no step is cancelled from then on
    PendingHandler<Net, Handler> handler_;
    Finish finish_;
    const decltype(Net::make_strand(std::declval<typename Net::Executor>())) strand_;
    Net::CancellationSignal signal_;
    bool is_cancelled_ = false;
    bool has_work_begun_ = false;
    Guard guard_;
    std::shared_ptr<detail::AsyncTenure> tenure_;  // the work may take the guard away
    std::optional<std::stop_callback<std::function<void()>>> on_loss_;
    ScopeResult<Value> result_;
};

}  // namespace kunci::detail::asio
