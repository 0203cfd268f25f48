// A command costs the only caller of a connection as much as hand-written code would.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "integration/memory/allocations.hpp"
#include "support/locks_on_redis.hpp"

#include <dlfcn.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/syscall.h>

#include <array>
#include <cstdarg>
#include <ostream>

namespace {

/// What a thread has asked the kernel for, where kunci might.
struct KernelCalls {
    int sends = 0;
    int receives = 0;
    int others = 0;  // to wait, to wake

    friend bool operator==(const KernelCalls&, const KernelCalls&) = default;
    friend std::ostream& operator<<(std::ostream& out, const KernelCalls& calls) {
        return out << calls.sends << " sends, " << calls.receives << " receives, " << calls.others
                   << " others";
    }
};

thread_local KernelCalls kernel_calls;

template <typename Function>
Function* real(const char* name) {
    return reinterpret_cast<Function*>(::dlsym(RTLD_NEXT, name));
}

}  // namespace

// They stand before those of the C library, for all of this program.
extern "C" {

long syscall(long number, ...) noexcept {
    // Not static: where threads wait for its initialisation, they do so by this function.
    auto* const call = real<long(long, ...)>("syscall");
    ++(number == SYS_sendto     ? kernel_calls.sends
       : number == SYS_recvfrom ? kernel_calls.receives
                                : kernel_calls.others);
    std::array<long, 6> arguments{};
    std::va_list list;
    va_start(list, number);
    for (long& each : arguments) each = va_arg(list, long);
    va_end(list);
    const auto& [a, b, c, d, e, f] = arguments;
    return call(number, a, b, c, d, e, f);
}

int poll(pollfd* descriptors, nfds_t count, int timeout) {
    auto* const call = real<int(pollfd*, nfds_t, int)>("poll");
    ++kernel_calls.others;
    return call(descriptors, count, timeout);
}

}  // extern "C"

namespace kunci::test {
namespace {

constexpr int rounds = 200;

/// In how many of the rounds it is so. On a busy machine a reply may be late, which costs more.
int count_rounds(const auto& is_so) {
    int count = 0;
    for (int i = 0; i < rounds; ++i) count += is_so() ? 1 : 0;
    return count;
}

/// `cycle(locks)` takes a lock and gives it back.
void expect_two_sends_and_two_receives(const auto& cycle) {
    const RedisServer server;
    auto locks = client(server);
    warm_up(locks);
    KernelCalls last;
    const int exact = count_rounds([&] {
        kernel_calls = {};
        cycle(locks);
        last = kernel_calls;
        return last == KernelCalls{2, 2, 0};
    });
    EXPECT_GT(exact, rounds / 2) << "the last time: " << last;
}

TEST(LoneCaller, takes_and_gives_back_a_lock_with_two_sends_and_two_receives_and_no_other_call) {
    expect_two_sends_and_two_receives([](auto& locks) {
        const LockToken token = locks.acquire("k");
        EXPECT_TRUE(locks.release(token));
    });
}

TEST(LoneCaller, keeps_no_other_thread_busy_with_a_guard) {
    expect_two_sends_and_two_receives([](auto& locks) { static_cast<void>(locks.lock("k")); });
}

TEST(LoneCaller, needs_no_memory_for_a_lock) {
    const RedisServer server;
    auto locks = client(server);
    warm_up(locks);
    const int without = count_rounds([&] {
        const long before = allocations;
        const LockToken token = locks.acquire("k");
        EXPECT_TRUE(locks.release(token));
        return allocations == before;
    });
    EXPECT_EQ(without, rounds);
}

TEST(LoneCaller, needs_no_memory_to_give_back_a_guard) {
    const RedisServer server;
    auto locks = client(server);
    warm_up(locks);
    const int without = count_rounds([&] {
        auto guard = locks.lock("k");
        const long before = allocations;
        EXPECT_TRUE(guard.release());
        return allocations == before;
    });
    EXPECT_EQ(without, rounds);
}

TEST(LoneCaller, needs_no_memory_for_a_command) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    const Command set = Command{"SET"}.add_key("k").add("value");
    const Command del = Command{"DEL"}.add_key("k");
    const auto has_reply = [&](const Command& command) {
        return connection.execute(command, within(std::chrono::seconds{10})).has_reply();
    };
    ASSERT_TRUE(has_reply(set) && has_reply(del));
    const int without = count_rounds([&] {
        const long before = allocations;
        EXPECT_TRUE(has_reply(set) && has_reply(del));
        return allocations == before;
    });
    EXPECT_EQ(without, rounds);
}

}  // namespace
}  // namespace kunci::test
