// A notification that must not go out twice. The database's unique constraint decides who sends it, so a lost lock
// causes no second message. A crash at the wrong moment leaves it unsent.
#include <kunci/hiredis.hpp>
#include <kunci/testing.hpp>

#include <atomic>
#include <chrono>
#include <cstdio>
#include <functional>
#include <map>
#include <mutex>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

using namespace std::chrono_literals;

namespace {

/// Stands for a table: CREATE TABLE outbox (id text PRIMARY KEY, sent boolean NOT NULL DEFAULT false)
class Outbox {
  public:
    [[nodiscard]] bool has(const std::string& id) const {
        const std::lock_guard lock{mutex_};
        return sent_.contains(id);
    }
    /// Returns whether it has added the row.
    [[nodiscard]] bool insert(const std::string& id) {
        const std::lock_guard lock{mutex_};
        return sent_.emplace(id, false).second;
    }
    void mark_sent(const std::string& id) {
        const std::lock_guard lock{mutex_};
        sent_.at(id) = true;
    }
    [[nodiscard]] bool is_marked(const std::string& id) const {
        const std::lock_guard lock{mutex_};
        return sent_.at(id);
    }

  private:
    mutable std::mutex mutex_;
    std::map<std::string, bool> sent_;
};

/// Counts messages. Each hook runs once, to let something go wrong at that moment.
struct Mailer {
    [[nodiscard]] std::string prepare(const std::string& id) {
        if (while_preparing) std::exchange(while_preparing, {})();
        return "Your " + id + " is on its way";
    }
    void send(const std::string& /*message*/) {
        if (before_sending) std::exchange(before_sending, {})();
        ++sent;
    }

    std::function<void()> while_preparing;
    std::function<void()> before_sending;
    std::atomic<int> sent = 0;
};

// [send_once]
void send_once(kunci::LockOperations& locks, Outbox& outbox, Mailer& mailer, const std::string& id) {
    const auto guard = locks.lock("notify:" + id, {.ttl = 10s, .wait_timeout = 20s});
    if (outbox.has(id)) return;
    const std::string message = mailer.prepare(id);  // costly, but harmless if it runs twice
    // INSERT INTO outbox (id) VALUES ($1) ON CONFLICT DO NOTHING, and commit
    if (!outbox.insert(id)) return;  // no row was added: another sender was first
    mailer.send(message);
    outbox.mark_sent(id);
}
// [/send_once]

[[nodiscard]] bool five_workers_send_one_message(const char* url) {
    Outbox outbox;
    Mailer mailer;
    {
        std::vector<std::jthread> workers;
        for (int i = 0; i < 5; ++i) {
            workers.emplace_back([&] {
                kunci::RedisLock locks{url};
                send_once(locks, outbox, mailer, "order-1001");
            });
        }
    }
    std::printf("5 workers: %d message\n", mailer.sent.load());
    return mailer.sent == 1;
}

/// It takes a server of the test kit, since it deletes all keys.
[[nodiscard]] bool a_lost_lock_causes_no_second_message() {
    const kunci::testing::InMemoryServer server;
    kunci::DistributedLock first{server.connect()};
    kunci::DistributedLock second{server.connect()};
    Outbox outbox;
    Mailer mailer;
    mailer.while_preparing = [&] {
        server.command({"FLUSHALL"});
        send_once(second, outbox, mailer, "order-1002");
    };
    send_once(first, outbox, mailer, "order-1002");
    std::printf("2 holders, since Redis has lost the lock: %d message\n", mailer.sent.load());
    return mailer.sent == 1;
}

[[nodiscard]] bool a_crash_before_the_send_leaves_an_unmarked_row(const char* url) {
    kunci::RedisLock locks{url};
    Outbox outbox;
    Mailer mailer;
    mailer.before_sending = [] { throw std::runtime_error("a crash between the insert and the send"); };
    try {
        send_once(locks, outbox, mailer, "order-1003");
    } catch (const std::runtime_error& crash) {
        std::printf("%s, and a second try: ", crash.what());
    }
    send_once(locks, outbox, mailer, "order-1003");
    const bool is_marked = outbox.is_marked("order-1003");
    std::printf("%d messages, and the row is %s\n", mailer.sent.load(), is_marked ? "marked" : "unmarked");
    return mailer.sent == 0 && !is_marked;
}

}  // namespace

int main(int argc, char** argv) {
    const char* url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    const bool is_as_told = five_workers_send_one_message(url) && a_lost_lock_causes_no_second_message() &&
                            a_crash_before_the_send_leaves_an_unmarked_row(url);
    return is_as_told ? 0 : 1;
}
