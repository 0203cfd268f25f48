#pragma once

#include <kunci/adapters/asio/scope.hpp>
#include <kunci/adapters/asio/with_lock.hpp>
#include <kunci/engine/asio/call.hpp>
#include <kunci/engine/asio/client.hpp>
#include <kunci/engine/asio/operations.hpp>
#include <kunci/errc.hpp>

#include <coroutine>
#include <exception>
#include <functional>
#include <tuple>
#include <utility>

namespace kunci::detail::asio {

/// Makes the result of one term of a leader: an exception, and whether another term follows. It asks the scope and not
/// the exception, which may be about another lock that the work has taken.
template <typename Net>
struct EndOfTerm {
    static constexpr bool hides_loss = true;

    std::tuple<std::exception_ptr, bool> operator()(ScopeResult<void> result) const {
        if (result.error == Errc::lease_lost) return {nullptr, true};
        if (result.error == Errc::cancelled && client->engine().is_shut_down()) return {nullptr, false};
        return {std::move(result.exception), false};
    }

    AsioClient<Net>::Handle client;
};

/// Runs `work` in one `Scope` after the other, for as long as each ends by a loss.
template <typename Net, typename Work>
[[nodiscard]] Net::template Awaitable<void> run_terms(typename AsioClient<Net>::Handle client,
                                                      AcquireArguments arguments, Work work) {
    for (bool was_lost = true; was_lost;) {
        // A cancellation may have met the loss. Asio itself would throw only if the caller has not switched that off.
        const auto state = co_await Net::cancellation_state;
        if (state.cancelled() != Net::CancellationType::none) throw typename Net::SystemError{Net::aborted()};
        auto term = launch_scope<Net, void(std::exception_ptr, bool)>(client, arguments, std::ref(work),
                                                                      EndOfTerm<Net>{client}, Throwing{});
        was_lost = co_await std::move(term);
    }
}

}  // namespace kunci::detail::asio
