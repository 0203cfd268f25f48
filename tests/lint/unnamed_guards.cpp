// Input for guards_test.sh. The check must report exactly the lines that end with "// mistake".
#include <kunci/asio.hpp>
#include <kunci/locks.hpp>

#include <mutex>
#include <optional>
#include <stop_token>
#include <tuple>
#include <utility>
#include <vector>

// Both warn of some of the mistakes.
#pragma clang diagnostic ignored "-Wdangling-gsl"
#pragma clang diagnostic ignored "-Wunused-value"

void work();
std::optional<kunci::LockGuard> plain_try(kunci::LockOperations& locks);

void blocking_mistakes(kunci::LockOperations& locks) {
    if (plain_try(locks)->held()) work();                            // mistake
    if (locks.lock("job").held()) work();                            // mistake
    const std::stop_token lost = locks.lock("job").stop_token();     // mistake
    static_cast<void>(locks.lock("job"));                            // mistake
    std::ignore = locks.lock("job");                                 // mistake
    locks.try_lock("job").value();                                   // mistake
    const auto& dangling = *locks.try_lock("job");                   // mistake
    if ((*locks.try_lock("job")).held() && dangling.held()) work();  // mistake
    if (!lost.stop_requested() && plain_try(locks)) work();          // mistake
}

template <typename Locks>
void generic_mistake(Locks& locks) {
    if (locks.lock("job").held()) work();  // mistake
}
template void generic_mistake(kunci::LockOperations&);

asio::awaitable<void> asynchronous_mistakes(kunci::AsyncLockOperations& locks) {
    co_await locks.try_lock("job");  // mistake
    co_await locks.lock("job");      // mistake
}

std::optional<kunci::LockGuard> blocking_uses(kunci::LockOperations& locks,
                                              std::vector<kunci::LockGuard>& kept) {
    if (const auto guard = locks.try_lock("job")) work();
    auto guard = locks.try_lock("job");
    if (guard && guard->held()) work();
    guard = locks.try_lock("job");
    if ((guard = locks.try_lock("job"))) work();
    static_cast<void>(std::exchange(guard, std::nullopt));
    if (locks.try_lock("job").was_free()) work();
    const auto taken = locks.try_lock("job").value();
    const auto& extended = locks.lock("job");
    if (extended.held()) kept.push_back(locks.lock("job"));
    kept.push_back(locks.try_lock("job").value());
    kept.back() = *locks.try_lock("job");
    if (locks.lock("job").release()) work();
    if (locks.try_with_lock("job", {}, work)) work();
    kunci::DistributedMutex mutex{locks, "job"};
    if (mutex.try_lock()) mutex.unlock();
    return locks.try_lock("job");
}

asio::awaitable<kunci::AsyncLockGuard> asynchronous_uses(kunci::AsyncLockOperations& locks) {
    if (const auto guard = co_await locks.try_lock("job")) work();
    auto guard = co_await locks.lock("job");
    co_await guard.release();
    guard = co_await locks.lock("job");
    co_return co_await locks.lock("job");
}
