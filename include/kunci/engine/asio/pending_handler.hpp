#pragma once

#include <tuple>
#include <type_traits>
#include <utility>

namespace kunci::detail::asio {

/// A completion handler that has not run yet. It counts as work of its executor.
template <typename Net, typename Handler>
class PendingHandler {
  public:
    /// `fallback` serves a handler that has no executor of its own.
    PendingHandler(Handler handler, const Net::Executor& fallback)
        : executor_{Net::executor_of(handler, fallback)},
          work_{Net::work_of(executor_)},
          handler_{std::move(handler)} {}

    [[nodiscard]] const auto& executor() const { return executor_; }

    /// Lets the handler's cancellation slot, if it has one, call `make_cancel()`'s result with the type.
    template <typename MakeCancel>
    void on_cancel(MakeCancel make_cancel) {
        if (auto slot = Net::slot_of(handler_); slot.is_connected()) slot.assign(make_cancel());
    }

    /// Runs the handler on its executor, perhaps inside this function. `make_arguments` is called just before. So it
    /// is never called if the handler is destroyed instead.
    template <typename MakeArguments>
    void dispatch(MakeArguments make_arguments) && {
        [[maybe_unused]] const auto work = std::move(work_);
        Net::dispatch(executor(),
                      [handler = std::move(handler_), make = std::move(make_arguments)]() mutable {
                          if (auto slot = Net::slot_of(handler); slot.is_connected()) slot.clear();
                          std::apply(std::move(handler), make());
                      });
    }

    /// Like `dispatch`, but later, from `executor`.
    template <typename Executor, typename MakeArguments>
    void post(const Executor& executor, MakeArguments make_arguments) && {
        Net::post(executor, [self = std::move(*this), make = std::move(make_arguments)]() mutable {
            std::move(self).dispatch(std::move(make));
        });
    }

  private:
    using HandlerExecutor =
        decltype(Net::executor_of(std::declval<Handler&>(), std::declval<const typename Net::Executor&>()));

    HandlerExecutor executor_;
    decltype(Net::work_of(std::declval<HandlerExecutor>())) work_;
    Handler handler_;
};

/// Passes `arguments` to the handler of an operation that has not begun, but not inside this function. The handler is
/// destroyed instead if it has no executor, and `fallback` is empty.
template <typename Net, typename Handler, typename Arguments>
void post_result(Handler handler, const typename Net::Executor& fallback, Arguments arguments) {
    auto make_arguments = [all = std::move(arguments)]() mutable { return std::move(all); };
    using HandlerExecutor = decltype(Net::executor_of(handler, fallback));
    if constexpr (Net::template can_post<HandlerExecutor>) {
        const HandlerExecutor executor = Net::executor_of(handler, fallback);
        if constexpr (std::is_constructible_v<bool, HandlerExecutor>) {
            if (!executor) return;
        }
        PendingHandler<Net, Handler>{std::move(handler), fallback}.post(executor, std::move(make_arguments));
    } else {
        // Asio leaks an empty executor that it puts into an `any_completion_executor`.
        const typename Net::Executor detour = fallback ? fallback : typename Net::SystemExecutor{};
        if (!fallback && Net::executor_of(handler, detour) == HandlerExecutor{detour}) return;
        PendingHandler<Net, Handler>{std::move(handler), detour}.post(detour, std::move(make_arguments));
    }
}

}  // namespace kunci::detail::asio
