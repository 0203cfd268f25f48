#include <kunci/detail/fork_deferred.hpp>

#include "support/repeat_if_stalled.hpp"

#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <chrono>
#include <functional>
#include <latch>
#include <optional>
#include <stop_token>
#include <thread>
#include <utility>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using kunci::detail::ForkDeferred;

struct Forked {
    bool was_true = false;  // the answer of the child
    bool gave_up = false;   // the fork took the longest wait, as it may on a machine that stalls
};

Forked ask_child(const std::function<bool()>& question) {
    const auto start = std::chrono::steady_clock::now();
    const pid_t child = ::fork();
    if (child == 0) ::_exit(question() ? 0 : 1);
    const bool gave_up = std::chrono::steady_clock::now() - start >= ForkDeferred::longest_wait;
    int status = -1;
    ::waitpid(child, &status, 0);
    return {status == 0, gave_up};
}

/// Spends nearly all its time inside a scope, and is counted in `inside` meanwhile.
void defer_again_and_again(const std::stop_token& stop, std::atomic<int>& inside) {
    while (!stop.stop_requested()) {
        const ForkDeferred outer;
        ++inside;
        {
            const ForkDeferred inner;
        }
        std::this_thread::yield();
        --inside;
    }
}

TEST(ForkDeferred, lets_several_threads_fork_only_between_the_scopes_of_busy_threads) {
    constexpr int forks = 25;
    std::atomic<int> inside = 0;
    std::array<std::jthread, 3> busy;
    for (auto& each : busy) each = std::jthread{defer_again_and_again, std::ref(inside)};
    while (inside == 0) std::this_thread::yield();
    std::latch done{2};  // ThreadSanitizer fails a child that inherits an ended thread which was not joined
    const auto fork_often = [&] {
        for (int i = 0; i < forks; ++i) {
            const Forked forked = ask_child([&] { return inside == 0; });
            EXPECT_TRUE(forked.was_true || forked.gave_up);
            EXPECT_FALSE(forked.gave_up) << repeat_if_stalled(50ms) << "the fork starves, or is not woken";
        }
        done.arrive_and_wait();
    };
    const std::jthread second{fork_often};
    fork_often();
}

TEST(ForkDeferred, gives_up_on_a_scope_that_cannot_end_and_lets_the_child_start_afresh) {
    std::optional<ForkDeferred> deferred{std::in_place};  // as when a signal handler forks
    const Forked forked = ask_child([&] {
        deferred.reset();
        return !ask_child([] { return true; }).gave_up;
    });
    EXPECT_TRUE(forked.gave_up);
    EXPECT_TRUE(forked.was_true) << repeat_if_stalled(50ms);
}

}  // namespace
}  // namespace kunci::test
