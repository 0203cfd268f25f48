// A transfer needs two accounts. lock_all takes both or none, and so does std::scoped_lock with two mutexes. Opposite
// transfers cannot deadlock.
#include <kunci/hiredis.hpp>

#include <atomic>
#include <chrono>
#include <cstdio>
#include <map>
#include <mutex>
#include <string>
#include <thread>

using namespace std::chrono_literals;

namespace {

using Balances = std::map<std::string, std::atomic<int>>;

// [transfer]
void transfer(kunci::LockOperations& locks, Balances& balances, const std::string& from,
              const std::string& to) {
    const kunci::MultiLockGuard both = locks.lock_all({from, to}, {.ttl = 10s, .wait_timeout = 30s});
    balances.at(from) = balances.at(from) - 1;
    balances.at(to) = balances.at(to) + 1;
}
// [/transfer]

void transfer_with_mutexes(kunci::LockOperations& locks, Balances& balances, const std::string& from,
                           const std::string& to) {
    // [mutexes]
    kunci::DistributedMutex source{locks, from, {.ttl = 5s}};
    kunci::DistributedMutex target{locks, to, {.ttl = 5s}};
    const std::scoped_lock both{source, target};
    // [/mutexes]
    balances.at(from) = balances.at(from) - 1;
    balances.at(to) = balances.at(to) + 1;
}

}  // namespace

int main(int argc, char** argv) {
    const char* url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    Balances balances;
    balances["alice"] = balances["bob"] = 1000;
    for (const auto move_money : {transfer, transfer_with_mutexes}) {
        const auto repeat = [&](int times, const std::string& from, const std::string& to) {
            kunci::RedisLock locks{url};
            for (int i = 0; i < times; ++i) move_money(locks, balances, from, to);
        };
        const std::jthread one{repeat, 30, "alice", "bob"};
        const std::jthread other{repeat, 10, "bob", "alice"};
    }
    std::printf("alice %d, bob %d\n", balances["alice"].load(), balances["bob"].load());
    return balances["alice"] == 960 && balances["bob"] == 1040 ? 0 : 1;
}
