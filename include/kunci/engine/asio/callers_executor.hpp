#pragma once

#include <memory>
#include <type_traits>
#include <utility>

namespace kunci::detail::asio {

/// Makes an I/O executor of one that can only run handlers, such as `io_context::strand`. Functions run inside that
/// one. Timers and sockets belong to the context of the other.
template <typename Net, typename Inner>
class CallersExecutor {
  public:
    CallersExecutor(Inner inner, Net::Executor for_io)
        : both_{std::make_shared<const Both>(Both{std::move(inner), std::move(for_io)})} {}

    template <typename Function>
    void execute(Function function) const {
        Net::post(both_->for_io, Net::bind_executor(both_->inner, std::move(function)));
    }

    [[nodiscard]] Net::Context& query(Net::ContextProperty /*property*/) const noexcept {
        return Net::context_of(both_->for_io);
    }
    [[nodiscard]] static constexpr auto query(Net::BlockingProperty /*property*/) noexcept {
        return typename Net::BlockingProperty::never_t{};
    }

    [[nodiscard]] bool operator==(const CallersExecutor& other) const noexcept {
        return both_ == other.both_;
    }

  private:
    struct Both {
        Inner inner;
        Net::Executor for_io;
    };

    std::shared_ptr<const Both> both_;  // a copy of an executor must not throw
};

template <typename Net, typename Any>
concept HasIoContext = std::is_convertible_v<decltype(std::declval<const Any&>().context().get_executor()),
                                             typename Net::Executor>;

/// Returns an I/O executor that runs functions inside `executor`. `for_io` serves if that has no context.
template <typename Net, typename Any>
[[nodiscard]] Net::Executor io_executor_of(const Any& executor, const typename Net::Executor& for_io) {
    if constexpr (std::is_convertible_v<Any, typename Net::Executor>) {
        return executor;
    } else if constexpr (HasIoContext<Net, Any>) {
        return CallersExecutor<Net, Any>{executor, executor.context().get_executor()};
    } else {
        return CallersExecutor<Net, Any>{executor, for_io};
    }
}

}  // namespace kunci::detail::asio
