// A flash sale: many threads of two processes sell the same few items, with a BatchMutex for each item.
#include <kunci/batch_mutex.hpp>
#include <kunci/hiredis.hpp>

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdio>
#include <map>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

using namespace std::chrono_literals;

namespace {

/// Stands for a counter in a database, which is read and written in two steps.
using Stock = std::atomic<int>;

// [sell]
/// All threads of the process pass the same `mutex` for an item. Returns false if the item is sold out.
bool sell(kunci::BatchMutex& mutex, Stock& stock) {
    const std::lock_guard lock{mutex};
    const int left = stock.load();
    if (left == 0) return false;
    if (!mutex.held()) throw std::runtime_error("lost the lock");
    stock.store(left - 1);
    return true;
}
// [/sell]

// [table]
/// Gives all threads that use a key at the same time one mutex. Its size follows the number of those keys.
class Mutexes {
  public:
    /// Has a mutex locked, and keeps that mutex alive.
    class [[nodiscard]] Lock {
      public:
        explicit Lock(std::shared_ptr<kunci::BatchMutex> mutex) : mutex_{std::move(mutex)}, lock_{*mutex_} {}
        [[nodiscard]] bool held() const { return mutex_->held(); }

      private:
        std::shared_ptr<kunci::BatchMutex> mutex_;
        std::lock_guard<kunci::BatchMutex> lock_;
    };

    explicit Mutexes(kunci::LockOperations& locks) : locks_{locks} {}

    Lock lock(const std::string& key) { return Lock{find_or_make(key)}; }

  private:
    std::shared_ptr<kunci::BatchMutex> find_or_make(const std::string& key) {
        const std::lock_guard table_lock{mutex_};
        if (in_use_.size() >= sweep_at_) {
            std::erase_if(in_use_, [](const auto& each) { return each.second.expired(); });
            sweep_at_ = 2 * in_use_.size() + 64;
        }
        std::shared_ptr<kunci::BatchMutex> found = in_use_[key].lock();
        if (!found) in_use_[key] = found = std::make_shared<kunci::BatchMutex>(locks_, key, options_);
        return found;
    }

    kunci::LockOperations& locks_;
    const kunci::LockOptions options_{.ttl = 10s, .wait_timeout = 30s};
    std::mutex mutex_;
    std::map<std::string, std::weak_ptr<kunci::BatchMutex>> in_use_;
    std::size_t sweep_at_ = 0;
};

bool sell(Mutexes& mutexes, const std::string& item, Stock& stock) {
    const auto lock = mutexes.lock("stock:" + item);
    const int left = stock.load();
    if (left == 0) return false;
    if (!lock.held()) throw std::runtime_error("lost the lock");
    stock.store(left - 1);
    return true;
}
// [/table]

}  // namespace

int main(int argc, char** argv) {
    const std::string url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    std::array<Stock, 2> stocks{500, 500};
    std::atomic<int> sold = 0;
    const auto serve = [&] {
        kunci::RedisLock locks{url};
        kunci::BatchMutex bestseller{locks, "stock:0"};
        Mutexes mutexes{locks};
        std::vector<std::jthread> requests(16);
        std::size_t count = 0;
        for (std::jthread& each : requests) {
            each = std::jthread{[&, wants_bestseller = ++count % 2 == 0] {
                while (wants_bestseller ? sell(bestseller, stocks[0]) : sell(mutexes, "1", stocks[1])) ++sold;
            }};
        }
    };
    {
        const std::jthread one_process{serve};
        const std::jthread another{serve};
    }
    std::printf("%d of 1000 were sold\n", sold.load());
    return sold == 1000 ? 0 : 1;
}
