#pragma once

#include <kunci/connection/async_connection.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/errc.hpp>
#include <kunci/testing/immediate_calls.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::testing {

/// The `Poller` type for a connection that replies at once. It lets the Asio clients and the callback client use an
/// `InMemoryServer`. It cannot subscribe, so waiters poll. See PollableConnection.
template <typename C>
class ImmediatePoller {
  public:
    /// `connection` must outlive the poller.
    explicit ImmediatePoller(C& connection) : connection_{connection} {}

    /// Executes `command` and enqueues its outcome under `tag`. The command gets no deadline: the client's deadline
    /// is in real time, and the server may have a `ManualClock`.
    void submit(const Command& command, Deadline /*deadline*/, std::uint64_t tag) {
        calls_.submit(connection_, command, Deadline::max(), tag);
    }
    /// Does nothing: every submitted command has been sent already.
    void withdraw(std::uint64_t /*tag*/) noexcept {}
    /// Does nothing: there is no descriptor and no time to wait for.
    [[nodiscard]] Deadline poll(std::vector<Descriptor>& /*descriptors*/) { return Deadline::max(); }
    /// Removes and returns the oldest enqueued outcome, or `std::nullopt` if there is none.
    [[nodiscard]] std::optional<Completion> next() { return calls_.next(Deadline::max()); }

    /// Begins a subscription, which fails at once.
    void subscribe(std::string_view /*channel*/, Deadline /*deadline*/) {
        refusal_ = Fault::not_sent(Errc::unreachable, "a connection in memory cannot subscribe");
    }
    /// Forgets the failure of the subscription.
    void unsubscribe() noexcept { refusal_.reset(); }
    /// Returns the failure of the subscription, once.
    [[nodiscard]] std::optional<Outcome> next_message() { return std::exchange(refusal_, std::nullopt); }

  private:
    C& connection_;
    ImmediateCalls<C> calls_;
    std::optional<Outcome> refusal_;
};

}  // namespace kunci::testing
