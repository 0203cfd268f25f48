// Compute once: of all who miss a cache at the same time, one computes the value and the others wait for it.
#include <kunci/hiredis.hpp>

#include <atomic>
#include <chrono>
#include <cstdio>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

using namespace std::chrono_literals;

namespace {

/// Stands for a cache that all machines share.
class Cache {
  public:
    std::optional<std::string> get() {
        const std::lock_guard lock{mutex_};
        return value_;
    }
    void set(const std::string& value) {
        const std::lock_guard lock{mutex_};
        value_ = value;
    }

  private:
    std::mutex mutex_;
    std::optional<std::string> value_;
};

// [once]
std::string report(kunci::LockOperations& locks, Cache& cache, const auto& compute) {
    if (const auto value = cache.get()) return *value;
    std::optional<kunci::LockGuard> guard = locks.try_lock("report");
    if (!guard) {
        locks.with_lock("report", {.wait_timeout = 1min, .shared = true}, [] {});  // until the holder is done
        if (const auto value = cache.get()) return *value;
        guard = locks.lock("report", {.wait_timeout = 1min});  // the holder has failed
    }
    if (const auto value = cache.get()) return *value;  // the last holder has computed it
    std::string value = compute();
    cache.set(value);
    return value;
}
// [/once]

}  // namespace

int main(int argc, char** argv) {
    kunci::RedisLock locks{argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0"};
    Cache cache;
    std::atomic<int> computed = 0;
    std::atomic<int> served = 0;
    const auto compute = [&] { return "report " + std::to_string(++computed); };
    {
        std::vector<std::jthread> requests(8);
        for (std::jthread& each : requests)
            each = std::jthread{[&] { served += report(locks, cache, compute) == "report 1" ? 1 : 0; }};
    }
    std::printf("%d requests got the report, which was computed %d time\n", served.load(), computed.load());
    return served == 8 && computed == 1 ? 0 : 1;
}
