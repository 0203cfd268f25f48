#pragma once

#include <optional>
#include <tuple>
#include <utility>

namespace kunci::asio_detail {

/// A completion handler that has not run yet. It counts as work of its executor.
template <typename Net, typename Handler>
class PendingHandler {
  public:
    /// `fallback` serves a handler that has no executor of its own.
    PendingHandler(Handler handler, const typename Net::Executor& fallback)
        : executor_{Net::executor_of(handler, fallback)},
          work_{std::in_place, Net::work_of(executor_)},
          handler_{std::move(handler)} {}

    [[nodiscard]] const auto& executor() const { return executor_; }

    /// Lets the handler's cancellation slot, if it has one, call `make_cancel()`'s result with the type.
    template <typename MakeCancel>
    void on_cancel(MakeCancel make_cancel) {
        if (auto slot = Net::slot_of(handler_); slot.is_connected()) slot.assign(make_cancel());
    }

    /// Runs the handler on its executor, perhaps inside this function.
    template <typename Arguments>
    void dispatch(Arguments arguments) && {
        Net::dispatch(executor(), [handler = std::move(handler_), all = std::move(arguments)]() mutable {
            if (auto slot = Net::slot_of(handler); slot.is_connected()) slot.clear();
            std::apply(std::move(handler), std::move(all));
        });
        work_.reset();
    }

    /// Like `dispatch`, but later, from `executor`.
    template <typename Executor, typename Arguments>
    void post(const Executor& executor, Arguments arguments) && {
        Net::post(executor, [self = std::move(*this), all = std::move(arguments)]() mutable {
            std::move(self).dispatch(std::move(all));
        });
    }

  private:
    using HandlerExecutor =
        decltype(Net::executor_of(std::declval<Handler&>(), std::declval<const typename Net::Executor&>()));

    HandlerExecutor executor_;
    std::optional<decltype(Net::work_of(std::declval<HandlerExecutor>()))> work_;
    Handler handler_;
};

}  // namespace kunci::asio_detail
