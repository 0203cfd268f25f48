// A cluster URL serves locks on all masters, and `CLUSTER FAILOVER` keeps them. The launcher with_cluster runs this.
#include "c5b4313_common.hpp"

#include <cassert>
#include <iostream>
#include <map>
#include <string>
#include <system_error>

namespace c5b4313 {

void keep_locks_through_a_failover(const std::string& address) {
    const kunci::ClientOptions options{.operation_timeout = patience};
    kunci::RedisLock locks{kunci::HiredisConnection{address}, options};
    kunci::FencedStore store{kunci::HiredisConnection{address}, patience};
    std::map<std::string, kunci::LockToken> tenures;
    // The three hash tags are in the slots 15495, 3300 and 7365, so each master has one.
    for (const char* name : {"{a}", "{b}", "{c}", "plain", "a}b"}) {
        const kunci::LockToken tenure =
            locks.acquire(name, {.ttl = 1h, .wait_timeout = patience, .fencing = true});
        store.set(name, "12", tenure.fencing_token());
        assert(store.get(name, tenure.fencing_token()) == "12");
        tenures.emplace(name, tenure);
    }

    std::cout << "replace the masters, and press Enter\n" << std::flush;
    std::cin.get();

    kunci::RedisLock from_one_node{kunci::HiredisConnection{address.substr(0, address.find(','))}, options};
    for (auto& entry : tenures) {
        const std::string& name = entry.first;
        kunci::LockToken& tenure = entry.second;
        // A command may fail while the client learns of the new masters.
        std::error_code error;
        await([&] { return locks.refresh(tenure, 1h, error); });
        assert(!from_one_node.try_lock(name, {.ttl = 1h}, error));
        await([&] { return locks.release(tenure, error) || !error; });
        assert(from_one_node.lock(name, {.ttl = 1h, .wait_timeout = patience}).held());
    }
}

}  // namespace c5b4313

int main(int argc, char** argv) {
    assert(argc == 2);
    c5b4313::keep_locks_through_a_failover(argv[1]);
    return 0;
}
