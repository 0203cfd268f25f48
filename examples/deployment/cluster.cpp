// Two locks on different masters of a Redis Cluster. The masters change in the middle, and the locks are kept.
// Usage: cluster <url>
// tests/support/launchers/with_cluster starts the servers, and makes them fail over.
#include <kunci/hiredis.hpp>

#include <chrono>
#include <cstdio>
#include <string>

using namespace std::chrono_literals;

int main(int argc, char** argv) {
    const std::string url = argc > 1 ? argv[1] : "redis+cluster://127.0.0.1";
    // [cluster]
    kunci::RedisLock locks{url};  // "redis+cluster://app:secret@n1,n2,n3"
    const kunci::LockOptions options{.ttl = 90s, .wait_timeout = 30s};  // both outlast a failover
    auto payment = locks.lock("payment:42", options);
    auto stock = locks.lock("stock:8", options);  // may be on another master
    // [/cluster]
    std::printf(
        "payment:42 and stock:8 are locked; send CLUSTER FAILOVER to the replicas, and press Enter\n");
    std::fflush(stdout);
    std::getchar();

    const bool kept_payment = payment.release();  // true only if the new master has the lock
    const bool kept_stock = stock.release();
    std::printf("on the new masters: payment:42 still ours: %d, stock:8 still ours: %d\n", kept_payment,
                kept_stock);
    return kept_payment && kept_stock ? 0 : 1;
}
