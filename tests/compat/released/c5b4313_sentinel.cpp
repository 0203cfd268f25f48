// A Sentinel URL leads to the master, before and after a failover. The launcher with_sentinel runs this.
#include "c5b4313_common.hpp"

#include <cassert>
#include <iostream>
#include <string>
#include <system_error>

namespace c5b4313 {

// A sentinel may replace a master that is only slow. That can lose a lock, so one round may not be enough.
void await_a_whole_tenure(kunci::LockOperations& locks, const std::string& prefix) {
    int round = 0;
    await([&] {
        const std::string name = prefix + std::to_string(++round);
        std::error_code error;
        auto guard = locks.try_lock(name, {.ttl = 1h, .wait_timeout = patience, .fencing = true}, error);
        return guard && !locks.try_lock(name, {.ttl = 1h}, error) && guard->release(error);
    });
}

void await_error(const std::string& address, const kunci::HiredisOptions& options, kunci::Errc expected) {
    kunci::RedisLock locks{kunci::HiredisConnection{address, options}, {.operation_timeout = 10s}};
    int round = 0;
    await([&] {
        std::error_code error;
        assert(!locks.try_lock("refused" + std::to_string(++round), {.ttl = 1h}, error));
        return error == expected;
    });
}

}  // namespace c5b4313

int main(int argc, char** argv) {
    assert(argc == 2);
    const std::string address = argv[1];
    kunci::RedisLock locks{kunci::HiredisConnection{address, {.acknowledged_by = 1}},
                           {.operation_timeout = c5b4313::patience}};
    c5b4313::await_a_whole_tenure(locks, "before");
    c5b4313::await_error(address + "-unknown", {}, kunci::Errc::no_such_master);
    c5b4313::await_error(address, {.acknowledged_by = 3}, kunci::Errc::unacknowledged);

    std::cout << "kill the master, and press Enter\n" << std::flush;
    std::cin.get();
    c5b4313::await_a_whole_tenure(locks, "after");
    return 0;
}
