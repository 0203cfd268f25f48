#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/time.hpp>

#include <optional>
#include <typeinfo>
#include <utility>

namespace kunci::detail::asio {

/// A timer that does not keep its `io_context` running. It fires only if something else does. Not thread-safe.
///
/// Asio has no such timer. This one takes its wait out of the context's count of work, and puts it back when the
/// wait ends.
template <typename Net>
class IdleTimer {
    using Executor = Net::Executor;
    using Native = Net::IoContext::executor_type;

  public:
    /// Returns nothing unless `executor` is that of an `io_context`, or a strand of that.
    [[nodiscard]] static std::optional<IdleTimer> on(const Executor& executor) {
        if (const auto* native = target<Native>(executor)) return IdleTimer{*native};
        if (const auto* strand = target<typename Net::template Strand<Native>>(executor))
            return IdleTimer{strand->get_inner_executor()};
        if (const auto* strand = target<typename Net::template Strand<Executor>>(executor))
            return on(strand->get_inner_executor());
        return std::nullopt;
    }

    /// Calls `on_time` after `time`, in place of an earlier one.
    /// REQUIRES: a handler of the context is running, so that the count does not reach 0 here.
    template <typename OnTime>
    void set(Duration time, OnTime on_time) {
        const Native executor = timer_.get_executor();
        KUNCI_ASSERT(executor.running_in_this_thread());
        timer_.expires_after(time);
        timer_.async_wait([executor, call = std::move(on_time)](Net::ErrorCode error) {
            executor.on_work_started();
            if (!error) call();
        });
        executor.on_work_finished();
    }

    [[nodiscard]] bool is_context_stopped() { return timer_.get_executor().context().stopped(); }

  private:
    explicit IdleTimer(const Native& executor) : timer_{executor} {}

    /// `target` of an old Asio does not check the type.
    template <typename Target>
    [[nodiscard]] static const Target* target(const Executor& executor) {
#ifdef __cpp_rtti
        if (executor.target_type() == typeid(Target)) return executor.template target<Target>();
#endif
        static_cast<void>(executor);
        return nullptr;
    }

    // With the context's own executor, a wait counts as exactly one piece of work.
    Net::Timer::template rebind_executor<Native>::other timer_;
};

}  // namespace kunci::detail::asio
