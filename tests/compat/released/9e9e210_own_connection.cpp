// A program's own subscription gets the extra time that it asks for.
#include "9e9e210_common.hpp"

#include <atomic>
#include <cassert>
#include <optional>
#include <stop_token>
#include <string_view>
#include <system_error>
#include <thread>

namespace v9e9e210 {

std::atomic<bool> has_got_extra_time = false;

struct SlowToConnect {
    class Subscription {
      public:
        explicit Subscription(SlowToConnect& connection) : inner_{connection.inner} {}

        kunci::Duration extra_time_to_subscribe() const { return 2h; }
        bool subscribe(std::string_view channel, kunci::Deadline deadline) {
            if (deadline > kunci::SteadyClock::now() + 1h) has_got_extra_time = true;
            return inner_.subscribe(channel, deadline);
        }
        std::optional<kunci::Outcome> next(kunci::Deadline until) { return inner_.next(until); }
        void close() noexcept { inner_.close(); }

      private:
        kunci::HiredisConnection::Subscription inner_;
    };

    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline) {
        return inner.execute(command, deadline);
    }

    kunci::HiredisConnection inner;
};
static_assert(kunci::SubscribingConnection<SlowToConnect>);

void wait_until_subscribed(Redis& redis) {
    redis.ask("SET", {"lock:a", "somebody", "EX", "3600"});
    kunci::DistributedLock locks{SlowToConnect{redis.connect()}, {.operation_timeout = patience}};
    const std::jthread waiter{[&](const std::stop_token& stop) {
        std::error_code error;
        assert(!locks.try_lock("a", {.ttl = 1h, .wait_timeout = 1h, .cancel = stop}, error));
    }};
    await([] { return has_got_extra_time.load(); });
}

}  // namespace v9e9e210

int main(int argc, char** argv) {
    assert(argc == 2);
    v9e9e210::Redis redis{argv[1]};
    v9e9e210::wait_until_subscribed(redis);
    return 0;
}
