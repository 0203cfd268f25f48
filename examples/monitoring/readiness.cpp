// A readiness probe that takes a lock. A server that is full, or lacks its replicas, still answers each read.
#include <kunci/hiredis.hpp>
#include <kunci/testing.hpp>

#include <chrono>
#include <cstdio>
#include <system_error>

using namespace std::chrono_literals;

namespace {

// [probe]
/// Returns why this process can take no lock, or no error. A busy key is none: the server has accepted the write.
std::error_code probe(kunci::LockOperations& locks) {
    std::error_code error;
    static_cast<void>(locks.try_lock("readiness", {.ttl = 5s}, error));
    return error;
}
// [/probe]

bool notices_a_full_server() {
    kunci::testing::InMemoryServer server;
    kunci::testing::FaultPlan faults;
    kunci::DistributedLock locks{kunci::testing::FaultyConnection{server.connect(), faults}};
    faults.reply(kunci::Reply::error("OOM command not allowed when used memory > 'maxmemory'."),
                 {.command = "SET"});
    return probe(locks) == kunci::Errc::out_of_memory;
}

}  // namespace

int main(int argc, char** argv) {
    const char* url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    kunci::RedisLock locks{url};
    kunci::RedisLock other{url};
    const auto probe_of_other = other.lock("readiness");
    const bool is_ready = !probe(locks);
    const bool notices = notices_a_full_server();
    std::printf("is ready beside another probe: %d, notices a full server: %d\n", is_ready, notices);
    return is_ready && notices ? 0 : 1;
}
