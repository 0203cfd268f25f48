// A release wakes a waiter by a message, also over a connection of the user's own. `hand_off = false` does without messages.
#include "c5b4313_common.hpp"

#include <atomic>
#include <cassert>
#include <optional>
#include <string_view>
#include <thread>

namespace c5b4313 {

struct Tally final : kunci::Observer {
    void on_event(const kunci::Event& event) override {
        if (event.kind == kunci::Event::Kind::waiting) ++waits;
    }

    std::atomic<int> waits{0};
    std::atomic<int> subscriptions{0};
    std::atomic<int> turns{0};
};

/// It has only what the concepts of the release ask for.
struct Listening {
    class Subscription {
      public:
        explicit Subscription(Listening& connection) : inner_{connection.inner}, tally_{connection.tally} {}

        bool subscribe(std::string_view channel, kunci::Deadline deadline) {
            ++tally_->subscriptions;
            return inner_.subscribe(channel, deadline);
        }
        std::optional<kunci::Outcome> next(kunci::Deadline until) {
            auto message = inner_.next(until);
            if (message && message->has_reply() && message->reply().text().starts_with("turn "))
                ++tally_->turns;
            return message;
        }
        void close() noexcept { inner_.close(); }

      private:
        kunci::HiredisConnection::Subscription inner_;
        Tally* tally_;
    };

    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline) {
        return inner.execute(command, deadline);
    }
    void reconnect() { inner.reconnect(); }
    void add_failover_listener(kunci::FailoverListener& listener) { inner.add_failover_listener(listener); }
    void remove_failover_listener(kunci::FailoverListener& listener) noexcept {
        inner.remove_failover_listener(listener);
    }

    kunci::HiredisConnection inner;
    Tally* tally;
};

static_assert(kunci::SubscribingConnection<Listening>);
static_assert(kunci::ReconnectingConnection<Listening>);
static_assert(kunci::FailoverConnection<Listening>);

void pass_the_lock(const Redis& redis, kunci::LockOperations& waiter, const auto& is_waiting) {
    const kunci::LockOptions options{.ttl = 1h, .wait_timeout = patience, .fencing = true};
    kunci::RedisLock holder = redis.client();
    kunci::LockGuard first = holder.lock("report", options);
    const std::jthread thread{[&, before = first.fencing_token()] {
        kunci::LockGuard second = waiter.lock("report", options);
        assert(!first.held() && second.fencing_token() > before);
        assert(second.release());
    }};
    await(is_waiting);
    assert(first.release());
}

void a_waiter_is_told_of_its_turn(Redis& redis) {
    Tally tally;
    kunci::DistributedLock waiter{Listening{redis.connect(), &tally}, {.operation_timeout = patience}};
    // A waiter that stands still is skipped, so one round may not be enough.
    await([&] {
        pass_the_lock(redis, waiter, [&] { return redis.has("waiters:{lock:report}"); });
        return tally.turns > 0;
    });
}

void a_waiter_may_poll_instead(Redis& redis) {
    Tally tally;
    kunci::DistributedLock waiter{Listening{redis.connect(), &tally},
                                  {.operation_timeout = patience, .observer = &tally, .hand_off = false}};
    pass_the_lock(redis, waiter, [&] { return tally.waits > 0; });
    assert(tally.subscriptions == 0);
}

}  // namespace c5b4313

int main(int argc, char** argv) {
    assert(argc == 2);
    c5b4313::Redis redis{argv[1]};
    c5b4313::a_waiter_is_told_of_its_turn(redis);
    c5b4313::a_waiter_may_poll_instead(redis);
    return 0;
}
