// One checkout per user at a time; a second click waits for two seconds at the most.
#include <kunci/hiredis.hpp>

#include <chrono>
#include <cstdio>
#include <string>

using namespace std::chrono_literals;

namespace {

// [checkout]
class Shop {
  public:
    explicit Shop(const std::string& url) : locks_{url} {}

    std::string checkout(const std::string& user) {
        try {
            auto guard = locks_.lock("checkout:user:" + user, {.ttl = 10s, .wait_timeout = 2s});
            return "checked out";
        } catch (const kunci::LockAcquisitionFailed& busy) {
            return "already being processed, " + std::to_string(busy.attempts()) + " tries";
        }  // any other kunci::Error: Redis is in trouble, which is not the same as "busy"
    }

  private:
    kunci::RedisLock locks_;  // one for all threads
};
// [/checkout]

}  // namespace

int main(int argc, char** argv) {
    const std::string url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    Shop shop{url};
    kunci::RedisLock another_machine{url};
    auto first_click = another_machine.lock("checkout:user:42", {.ttl = 10s});
    const std::string second_click = shop.checkout("42");
    const std::string other_user = shop.checkout("43");
    if (!first_click.release()) return 1;
    const std::string third_click = shop.checkout("42");
    std::printf("second click: %s\nother user: %s\nthird click: %s\n", second_click.c_str(),
                other_user.c_str(), third_click.c_str());
    return second_click.starts_with("already") && other_user == "checked out" && third_click == "checked out"
               ? 0
               : 1;
}
