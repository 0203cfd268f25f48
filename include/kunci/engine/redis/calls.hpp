#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/detail/os/poll.hpp>
#include <kunci/engine/redis/multiplexers.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/waker.hpp>
#include <kunci/engine/redis/server.hpp>
#include <kunci/time.hpp>

#include <poll.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <optional>
#include <vector>

namespace kunci::detail::redis {

/// Implements `HiredisConnection::Calls`: the commands that one thread has in flight, to any number of
/// servers. The thread waits on all their sockets at once. Only `wake()` is thread-safe.
class Calls {
  public:
    Calls() = default;
    Calls(const Calls&) = delete;
    Calls& operator=(const Calls&) = delete;
    ~Calls() = default;

    /// Called in a forked child instead of the destructor. Another thread may have been changing this object
    /// at the fork.
    void leave_to_parent() noexcept {}

    void submit(Server& server, const Command& command, Deadline deadline, std::uint64_t tag) {
        multiplexers_.add(server, command, deadline, tag);
    }

    [[nodiscard]] std::optional<Completion> next(Deadline until) {
        if (!multiplexers_.has_ended()) wait(until);
        return multiplexers_.next();
    }

    void withdraw(std::optional<std::uint64_t> tag) { multiplexers_.withdraw(tag); }

    /// Thread-safe.
    void wake() noexcept {
        woken_.store(true);
        waker_.notify();
    }

  private:
    /// While the thread waits, it reads and writes for other callers too. This guard hands that work over
    /// when the wait ends, also by an exception or a cancellation.
    struct WaitScope {
        explicit WaitScope(Calls& c) : calls{c} {}
        WaitScope(const WaitScope&) = delete;
        WaitScope& operator=(const WaitScope&) = delete;
        ~WaitScope() {
            calls.waker_.disarm();  // first, so that the thread does not notify itself
            calls.multiplexers_.hand_over();
        }
        Calls& calls;
    };

    void wait(Deadline until) {
        const WaitScope scope{*this};
        for (bool polled = false; true; polled = true) {
            const TimePoint now = SteadyClock::now();
            multiplexers_.process(now);
            if (multiplexers_.has_ended() || !multiplexers_.has_calls()) return;
            if (now >= until ? polled : woken_.exchange(false)) return;
            sleep(until, now);
        }
    }

    void sleep(Deadline until, TimePoint now) {
        polls_.assign(1, {waker_.fd(), POLLIN, 0});
        until = std::min(until, multiplexers_.prepare_poll(polls_));
        Duration time = waker_.fall_asleep() ? Limit{until}.longest_sleep(now) : Duration::zero();
        if (polls_.front().fd < 0) time = std::min(time, Waker::longest_sleep_without_descriptor);
        if (os::poll_for(polls_.data(), polls_.size(), time) <= 0) return;
        if (polls_.front().revents != 0) waker_.clear();
        multiplexers_.receive(polls_);
    }

    Waker waker_;
    std::atomic<bool> woken_{false};
    Multiplexers multiplexers_{waker_, Multiplexers::Idle::forgotten};
    std::vector<pollfd> polls_;
};

}  // namespace kunci::detail::redis
