// Recipes: several permits at once, any one of N devices, a worker id, and watching who leads.
#include <kunci/hiredis.hpp>

#include <array>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdio>
#include <mutex>
#include <optional>
#include <random>
#include <set>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

using namespace std::chrono_literals;

namespace {

// [permits]
/// Takes `count` of the 8 permits of "cores", and holds them until the result ends.
std::vector<kunci::LockGuard> take_cores(kunci::LockOperations& locks, std::size_t count) {
    if (count > 8) throw std::invalid_argument("there are only 8 cores");
    const auto collecting = locks.lock("cores:collecting", {.wait_timeout = 1min});
    std::vector<kunci::LockGuard> permits;
    while (permits.size() < count) permits.push_back(locks.lock("cores", {.wait_timeout = 1min, .limit = 8}));
    return permits;
}
// [/permits]

// [any]
/// Waits for one of 3 printers, and calls `print` with its number and a stop token.
void with_any_printer(kunci::LockOperations& locks, const auto& print) {
    const auto permit = locks.lock("printers", {.wait_timeout = 1min, .limit = 3});
    // A dead holder's lock of a printer can outlast its permit. So after one try of each printer, wait for up to 60 s.
    for (int attempt = 0; attempt < 3 + 120; ++attempt) {
        const int number = attempt % 3;
        const auto work = [&](const std::stop_token& lost) { print(number, lost); };
        const kunci::LockOptions options{.wait_timeout = attempt < 3 ? 0ms : 500ms};
        if (locks.try_with_lock("printer:" + std::to_string(number), options, work)) return;
    }
    throw std::runtime_error("somebody holds a printer without a permit");
}
// [/any]

// [id]
/// Returns a number below 1024 that no other process has while the guard holds its lock.
std::pair<unsigned, kunci::LockGuard> take_worker_id(kunci::LockOperations& locks) {
    const unsigned start = std::random_device{}() % 1024;  // so that the first try mostly succeeds
    for (unsigned i = 0; i < 1024; ++i) {
        const unsigned id = (start + i) % 1024;
        if (auto guard = locks.try_lock("worker:" + std::to_string(id))) return {id, std::move(*guard)};
    }
    throw std::runtime_error("all worker ids are taken");
}
// [/id]

// [watch]
/// Calls `report` with the label of each new leader, or with an empty optional when nobody leads.
void watch_leader(const std::stop_token& stop, kunci::LockOperations& locks, const auto& report) {
    std::optional<std::string> last;
    std::mutex mutex;
    std::unique_lock lock{mutex};
    std::condition_variable_any pause;
    do {
        std::error_code error;
        const auto seen = locks.holders("leader", error);
        if (!seen || (seen->locked && seen->list.empty())) continue;  // an outage, or a hand-over
        const auto leader = seen->locked ? std::optional{seen->list.front().label} : std::nullopt;
        if (leader != std::exchange(last, leader)) report(leader);
    } while (!pause.wait_for(lock, stop, 1s, [&] { return stop.stop_requested(); }));
}
// [/watch]

/// Calls `work` with a client of its own and a number, on each of 6 threads.
void on_six_clients(const std::string& url, const auto& work) {
    std::vector<std::jthread> threads(6);
    for (std::size_t i = 0; i < threads.size(); ++i) {
        threads[i] = std::jthread{[&, i] {
            kunci::RedisLock locks{url};
            for (int turn = 0; turn < 5; ++turn) work(locks, i);
        }};
    }
}

bool no_more_than_eight_cores_are_used(const std::string& url) {
    std::atomic<std::size_t> in_use = 0;
    std::atomic<bool> is_kept = true;
    on_six_clients(url, [&](kunci::LockOperations& locks, std::size_t client) {
        const auto cores = take_cores(locks, client + 1);
        const std::size_t now_in_use = in_use += cores.size();
        if (now_in_use > 8) is_kept = false;
        std::this_thread::sleep_for(2ms);  // the work
        in_use -= cores.size();
    });
    return is_kept;
}

bool no_printer_has_two_users(const std::string& url) {
    std::array<std::atomic<int>, 3> users{};
    std::atomic<bool> is_kept = true;
    kunci::RedisLock dead_holder{url};
    for (const char* each : {"printer:0", "printer:1", "printer:2"})
        static_cast<void>(dead_holder.acquire(each, {.ttl = 300ms}));
    on_six_clients(url, [&](kunci::LockOperations& locks, std::size_t) {
        with_any_printer(locks, [&](int number, const std::stop_token&) {
            std::atomic<int>& of_printer = users.at(static_cast<std::size_t>(number));
            if (++of_printer > 1) is_kept = false;
            std::this_thread::sleep_for(2ms);  // the work
            --of_printer;
        });
    });
    return is_kept;
}

bool worker_ids_differ(const std::string& url) {
    kunci::RedisLock locks{url};
    std::set<unsigned> ids;
    std::vector<kunci::LockGuard> guards;
    while (guards.size() < 200) {
        auto [id, guard] = take_worker_id(locks);
        ids.insert(id);
        guards.push_back(std::move(guard));
    }
    return ids.size() == 200;
}

bool each_leader_is_seen(const std::string& url) {
    kunci::RedisLock locks{url};
    std::optional<kunci::LockGuard> leader = locks.lock("leader", {.label = "a"});
    std::string seen;
    std::stop_source done;
    watch_leader(done.get_token(), locks, [&](const std::optional<std::string>& label) {
        seen += label.value_or("-");
        leader.reset();
        if (!label) leader = locks.lock("leader", {.label = "b"});
        if (label == "b") done.request_stop();
    });
    return seen == "a-b";
}

}  // namespace

int main(int argc, char** argv) {
    const std::string url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    const bool cores = no_more_than_eight_cores_are_used(url);
    const bool printers = no_printer_has_two_users(url);
    const bool ids = worker_ids_differ(url);
    const bool leaders = each_leader_is_seen(url);
    std::printf("cores: %d, printers: %d, worker ids: %d, leaders: %d\n", cores, printers, ids, leaders);
    return cores && printers && ids && leaders ? 0 : 1;
}
