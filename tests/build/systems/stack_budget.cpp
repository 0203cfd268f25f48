// On musl's small stacks, each callback can use what examples/guide/systems.md allows it, and still call
// kunci. An overflow ends this program by SIGSEGV.
#include <kunci/hiredis.hpp>

#include "stack.hpp"
#include "support/locks_on_redis.hpp"

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <stop_token>
#include <thread>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t budget = std::size_t{64} * 1024;
constexpr std::ptrdiff_t most_for_kunci = std::ptrdiff_t{48} * 1024;
constexpr std::size_t largest_stack = std::size_t{132} * 1024;  // musl rounds its 128 KB up

class Callbacks final : public Observer {
  public:
    /// Prints how much stack is in use already, and how much a lock then takes with connecting and releasing.
    void spend_budget(const char* callback) {
        const auto stack = own_stack();
        const std::ptrdiff_t before =
            stack.data() + stack.size() - static_cast<const char*>(__builtin_frame_address(0));
        const std::ptrdiff_t for_lock = lock_below_budget(callback) - before - std::ptrdiff_t{budget};
        std::printf("%-14s stack %zu, used before %5td, used by a lock %td\n", callback, stack.size(), before,
                    for_lock);
        if (stack.size() <= largest_stack && before + for_lock <= most_for_kunci) ++passed;
    }

    void on_event(const Event& event) override {
        if (event.kind == Event::Kind::refreshed && !has_refreshed_.exchange(true)) spend_budget("refreshed");
        if (event.kind == Event::Kind::lost) spend_budget("lost");
    }

    const RedisServer server;
    std::atomic<int> passed = 0;

  private:
    [[nodiscard, gnu::noinline]] std::ptrdiff_t lock_below_budget(const char* key) const {
        volatile char bytes[budget];
        for (volatile char& each : bytes) each = 1;
        if (!client(server).lock(key).release()) std::abort();
        return deepest_stack_use() * bytes[0];  // keeps the bytes alive
    }

    std::atomic<bool> has_refreshed_ = false;
};

bool all_keep_their_budget() {
    Callbacks callbacks;
    std::thread{[&] { callbacks.spend_budget("a plain thread"); }}.join();
    callbacks.server.command({"ACL", "SETUSER", "user", "on", ">secret", "~*", "+@all"});
    const auto credentials = [&] {
        callbacks.spend_budget("credentials");
        return RedisCredentials{"user", "secret"};
    };
    Locks locks{HiredisConnection{callbacks.server.url(), {.credentials = credentials}},
                {.operation_timeout = 10s, .observer = &callbacks}};
    const auto guard = locks.lock("k", {.ttl = 6s});
    const std::stop_callback on_loss{guard.stop_token(), [&] { callbacks.spend_budget("stop callback"); }};
    if (!poll_until([&] { return callbacks.passed == 3; }, 20s)) return false;
    callbacks.server.command({"DEL", "lock:k"});
    return poll_until([&] { return callbacks.passed == 5; }, 20s);
}

}  // namespace
}  // namespace kunci::test

int main() {  // NOLINT(bugprone-exception-escape): that fails the test, too
    return kunci::test::all_keep_their_budget() ? EXIT_SUCCESS : EXIT_FAILURE;
}
