#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

namespace kunci::testing {

namespace detail {

template <typename T>
[[nodiscard]] std::optional<T> take_first(std::deque<T>& queue) {
    if (queue.empty()) return std::nullopt;
    std::optional<T> first{std::move(queue.front())};
    queue.pop_front();
    return first;
}

}  // namespace detail

/// The `Calls` type for a connection that replies at once. `submit` executes the command before it returns.
/// A test with several servers therefore needs no threads, and leaves each server in the same state in every
/// run. See SubmittingConnection.
template <typename C>
class ImmediateCalls {
  public:
    /// Executes `command` and enqueues its outcome under `tag`.
    void submit(C& connection, const Command& command, Deadline deadline, std::uint64_t tag) {
        ended_.push_back({tag, connection.execute(command, deadline)});
    }
    /// Removes and returns the oldest enqueued outcome, or `std::nullopt` if there is none. Never waits.
    [[nodiscard]] std::optional<Completion> next(Deadline /*until*/) { return detail::take_first(ended_); }
    /// Does nothing: every submitted command has been sent already.
    void withdraw() noexcept {}
    /// Does nothing: every submitted command has been sent already.
    void withdraw(std::uint64_t /*tag*/) noexcept {}
    /// Does nothing: `next` never waits.
    void wake() noexcept {}

  private:
    std::deque<Completion> ended_;
};

}  // namespace kunci::testing
