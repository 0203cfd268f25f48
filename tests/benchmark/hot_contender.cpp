// kunci, and three locks that are written by hand with hiredis, as contenders of kunci_benchmark_hot: see hot_turns.hpp.
#include <kunci/batch_mutex.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/hiredis.hpp>

#include "by_hand.hpp"
#include "hot_turns.hpp"

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdlib>
#include <exception>
#include <iostream>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

namespace kunci::benchmark {
namespace {

using namespace std::chrono_literals;

struct Arguments {
    std::size_t threads;
    std::string key;
    std::string url;
};

void contend_by_mutex(const Arguments& given, const auto& make_mutex) {
    RedisLock locks{given.url, {.operation_timeout = 1min}};
    auto mutex = make_mutex(locks);
    take_hot_turns(given.threads, [&] {
        return [&](const auto& work) {
            const std::lock_guard lock{mutex};
            work();
        };
    });
}

/// Returns a `with_lock` on a connection of its own. It calls `pause` after each refused SET NX.
auto by_hand(const Arguments& given, std::string_view release_script, auto pause) {
    const auto link = std::make_shared<ByHand>(given.url);
    const std::string release = link->ask("SCRIPT", "LOAD", release_script)->str;
    return [link, release, pause, key = "lock:" + given.key](const auto& work) {
        const detail::RandomToken token;
        while (link->ask("SET", key, token.view(), "NX", "EX", "30")->type == REDIS_REPLY_NIL) pause();
        work();
        link->ask("EVALSHA", release, "1", key, token.view());
    };
}

auto spin(const Arguments& given) {
    return by_hand(given, "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end",
                   [] { std::this_thread::sleep_for(1ms); });
}

void spin_behind_a_mutex(const Arguments& given) {
    std::mutex mutex;
    take_hot_turns(given.threads, [&] {
        return [&mutex, with_lock = spin(given)](const auto& work) {
            const std::lock_guard lock{mutex};
            with_lock(work);
        };
    });
}

/// Each message of a release wakes one thread of this process.
class Releases {
  public:
    explicit Releases(const std::string& url) : messages_{url} { messages_.ask("SUBSCRIBE", "released"); }

    void listen() {
        for (; messages_.receive(); has_news_.notify_one()) {
            const std::lock_guard lock{mutex_};
            is_new_ = true;
        }
    }

    void await() {
        std::unique_lock lock{mutex_};
        has_news_.wait_for(lock, 1s, [this] { return std::exchange(is_new_, false); });
    }

  private:
    ByHand messages_;
    std::mutex mutex_;
    std::condition_variable has_news_;
    bool is_new_ = false;  // guarded by mutex_
};

void wait_for_messages(const Arguments& given) {
    const auto releases = std::make_shared<Releases>(given.url);
    std::thread{[releases] { releases->listen(); }}.detach();
    take_hot_turns(given.threads, [&] {
        return by_hand(given,
                       "if redis.call('get', KEYS[1]) ~= ARGV[1] then return end "
                       "redis.call('del', KEYS[1]) redis.call('publish', 'released', '')",
                       [&] { releases->await(); });
    });
}

void contend(std::string_view kind, const Arguments& given) {
    if (kind == "batch")
        return contend_by_mutex(given, [&](auto& locks) { return BatchMutex{locks, given.key}; });
    if (kind == "plain")
        return contend_by_mutex(given, [&](auto& locks) { return DistributedMutex{locks, given.key}; });
    if (kind == "spin") return take_hot_turns(given.threads, [&] { return spin(given); });
    if (kind == "mutex") return spin_behind_a_mutex(given);
    if (kind == "publish") return wait_for_messages(given);
    throw std::invalid_argument("unknown kind of lock: " + std::string{kind});
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    try {
        if (argc != 5)
            throw std::invalid_argument(
                "usage: kunci_hot_contender batch|plain|spin|mutex|publish THREADS KEY URL");
        kunci::benchmark::contend(argv[1], {std::stoul(argv[2]), argv[3], argv[4]});
        return EXIT_SUCCESS;
    } catch (const std::exception& e) {
        std::cerr << "kunci_hot_contender: " << e.what() << '\n';
        return EXIT_FAILURE;
    }
}
