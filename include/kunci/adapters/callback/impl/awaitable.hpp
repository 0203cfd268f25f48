#pragma once

#include <kunci/adapters/callback/error.hpp>
#include <kunci/adapters/callback/impl/call.hpp>
#include <kunci/error.hpp>

#include <coroutine>
#include <memory>
#include <stdexcept>
#include <stop_token>
#include <type_traits>
#include <utility>

namespace kunci::detail::callback {

/// A call for `co_await` in any coroutine, which resumes where a callback would run. It starts when it is awaited, and
/// is awaited at most once. `Result` is the value of the operation, or what is in that optional.
template <typename Operation, typename Result>
class [[nodiscard]] Awaitable {
    using Value = Request<Operation>::Value;

  public:
    Awaitable(Request<Operation> request, std::stop_token cancel)
        : request_{std::move(request)}, cancel_{std::move(cancel)} {}
    /// REQUIRES: `other` is not being awaited.
    Awaitable(Awaitable&& other) noexcept = default;
    Awaitable& operator=(Awaitable&&) = delete;

    /// A coroutine that is destroyed while it waits cancels its call. A release happens even if it was never awaited.
    ~Awaitable() {
        if (call_) call_->dispatcher().discard(*call_);
        if (request_.dispatcher && request_.operation)
            request_.dispatcher->release_without_callback(*request_.operation);
    }

    [[nodiscard]] bool await_ready() {
        if (call_) throw std::logic_error("kunci: a call can be awaited only once");
        if (!has_no_threads(request_)) return false;
        error_ = error_without_threads<Operation>();
        return true;
    }

    /// Another thread may resume the coroutine, and so destroy this object, before this function returns.
    void await_suspend(std::coroutine_handle<> coroutine) {
        const std::stop_token cancel = std::move(cancel_);
        const auto call = std::make_shared<ResumingCall>(std::move(request_), Resume{this, coroutine});
        call_ = call;
        if (ResumingCall::start(call, cancel) == Start::too_late)
            throw WaitCancelled{"kunci: the lock client was destroyed"};
    }

    Result await_resume() {
        error_.rethrow();
        if constexpr (std::is_same_v<Result, Value>) {
            return std::move(value_);
        } else {
            return *std::move(value_);
        }
    }

  private:
    struct Resume {
        void operator()(CallbackError&& error, Value&& value) const {
            awaitable->error_ = std::move(error);
            awaitable->value_ = std::move(value);
            coroutine.resume();
        }

        Awaitable* awaitable;
        std::coroutine_handle<> coroutine;
    };
    using ResumingCall = Call<Operation, Resume>;

    Request<Operation> request_;  // without a dispatcher once it has started, or was moved from
    std::stop_token cancel_;
    std::shared_ptr<ResumingCall> call_;
    CallbackError error_;
    Value value_{};
};

}  // namespace kunci::detail::callback
