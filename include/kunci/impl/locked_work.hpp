#pragma once

#include <kunci/detail/stop_at_fork.hpp>

#include <stop_token>
#include <type_traits>
#include <utility>

// How the blocking client calls the work of `with_lock`, `run_as_leader` and `run_every`.

namespace kunci::detail {

/// Gives work its stop token. That stops at a loss, at a cancellation, in a forked child, and when this object ends.
class WorkStop {
  public:
    WorkStop(const std::stop_token& lost, const std::stop_token& cancel)
        : on_loss_{lost, Stop{source_}}, on_cancel_{cancel, Stop{source_}} {}
    WorkStop(const WorkStop&) = delete;
    WorkStop& operator=(const WorkStop&) = delete;
    ~WorkStop() { source_.request_stop(); }

    [[nodiscard]] std::stop_token token() const { return source_.get_token(); }

  private:
    struct Stop {
        void operator()() const { source.request_stop(); }
        std::stop_source& source;
    };

    std::stop_source source_;
    const StopAtFork in_children_{source_};
    const std::stop_callback<Stop> on_loss_;
    const std::stop_callback<Stop> on_cancel_;
};

/// Passes the token if `work` takes it.
template <typename Work>
auto call_work(Work& work, const std::stop_token& stop) {
    if constexpr (std::is_invocable_v<Work&, std::stop_token>) {
        return work(std::stop_token{stop});
    } else if constexpr (std::is_invocable_v<Work&>) {
        return work();
    } else {
        static_assert(sizeof(Work*) == 0,
                      "kunci: the work must be a function that takes nothing, a std::stop_token, a reference "
                      "to the guard, or the token and then the guard");
    }
}

/// Whether `work` takes the guard.
template <typename Work, typename Guard>
inline constexpr bool takes_guard =
    std::disjunction_v<std::is_invocable<Work&, std::stop_token, Guard&>,
                       std::conjunction<std::negation<std::is_invocable<Work&, std::stop_token>>,
                                        std::is_invocable<Work&, Guard&>>>;

/// Passes what `work` takes of the token and the guard.
template <typename Work, typename Guard>
auto call_work(Work& work, const std::stop_token& stop, Guard& guard) {
    if constexpr (!takes_guard<Work, Guard>) {
        return call_work(work, stop);
    } else if constexpr (std::is_invocable_v<Work&, std::stop_token, Guard&>) {
        return work(std::stop_token{stop}, guard);
    } else {
        return work(guard);
    }
}

template <typename Work, typename Guard>
using WorkValue = decltype(call_work(std::declval<Work&>(), std::stop_token{}, std::declval<Guard&>()));

/// Whether `Value` stands for a coroutine that has yet to run.
template <typename Value>
concept Awaitable = requires(Value& value) { value.await_ready(); };

}  // namespace kunci::detail
