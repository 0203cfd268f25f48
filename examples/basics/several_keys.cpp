// A transfer needs two accounts. lock_all takes both or none, and opposite transfers cannot deadlock.
#include <kunci/hiredis.hpp>

#include <atomic>
#include <chrono>
#include <cstdio>
#include <map>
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

}  // namespace

int main(int argc, char** argv) {
    kunci::RedisLock locks{argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0"};
    Balances balances;
    balances["alice"] = balances["bob"] = 1000;
    const auto repeat = [&](int times, const std::string& from, const std::string& to) {
        for (int i = 0; i < times; ++i) transfer(locks, balances, from, to);
    };
    {
        const std::jthread one{repeat, 30, "alice", "bob"};
        const std::jthread other{repeat, 10, "bob", "alice"};
    }
    std::printf("alice %d, bob %d\n", balances["alice"].load(), balances["bob"].load());
    return balances["alice"] == 980 && balances["bob"] == 1020 ? 0 : 1;
}
