// What happens to the locks, for logs and metrics: an observer sees all of it, but never the secret token.
#include <kunci/hiredis.hpp>

#include <chrono>
#include <iostream>
#include <map>
#include <mutex>

using namespace std::chrono_literals;

namespace {

// [observer]
class Counter final : public kunci::Observer {
  public:
    void on_event(const kunci::Event& event) override {
        const std::lock_guard lock{mutex_};  // called from several threads
        ++counts_[event.kind];
        const bool is_warning = event.is_error() || event.kind == kunci::Event::Kind::unsafe_setting;
        (is_warning ? std::cerr : std::cout) << kunci::to_string(event) << '\n';  // escapes the key
    }
    [[nodiscard]] int count(kunci::Event::Kind kind) {
        const std::lock_guard lock{mutex_};
        return counts_[kind];
    }

  private:
    std::mutex mutex_;
    std::map<kunci::Event::Kind, int> counts_;
};
// [/observer]

}  // namespace

int main(int argc, char** argv) {
    const char* url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    Counter counter;
    kunci::RedisLock locks{url, {.observer = &counter}};
    {
        auto guard = locks.lock("watched", {.ttl = 5s});
        static_cast<void>(locks.try_lock("watched"));
    }
    const bool seen = counter.count(kunci::Event::Kind::acquired) == 1 &&
                      counter.count(kunci::Event::Kind::refused) == 1 &&
                      counter.count(kunci::Event::Kind::released) == 1;
    std::cout << "one acquired, one refused, one released: " << seen << '\n';
    return seen ? 0 : 1;
}
