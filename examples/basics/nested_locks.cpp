// A function that locks an account is called by another that has locked the account already.
#include <kunci/hiredis.hpp>
#include <kunci/recursive_mutex.hpp>

#include <cstdio>
#include <map>
#include <mutex>
#include <string>

namespace {

using Balances = std::map<std::string, int>;

// [nested]
void charge(kunci::LockOperations& locks, Balances& balances, const std::string& id, int amount) {
    kunci::RecursiveMutex account{locks, "account:" + id};
    const std::lock_guard lock{account};
    balances.at(id) -= amount;
}

void close_account(kunci::LockOperations& locks, Balances& balances, const std::string& id) {
    kunci::RecursiveMutex account{locks, "account:" + id};
    const std::lock_guard lock{account};
    charge(locks, balances, id, balances.at(id));  // locks the account again, without a command
}
// [/nested]

}  // namespace

int main(int argc, char** argv) {
    kunci::RedisLock locks{argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0"};
    Balances balances{{"7", 100}};
    close_account(locks, balances, "7");
    const bool is_free = !locks.holders("account:7").locked;
    std::printf("the balance is %d; the lock is free again: %d\n", balances.at("7"), is_free);
    return balances.at("7") == 0 && is_free ? 0 : 1;
}
