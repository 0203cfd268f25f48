// A leader and a standby that send few enough commands for a free plan of a hosted Redis. `tests/benchmark/run cost`
// counts the commands of these options.
#include <kunci/hiredis.hpp>

#include <chrono>
#include <cstdio>
#include <stop_token>
#include <string>

using namespace std::chrono_literals;

namespace {

// [frugal]
void run_instance(const std::string& url, const std::stop_token& shutdown, const auto& lead) {
    kunci::RedisLock locks{url, {.hand_off = false, .heartbeat = false}};
    locks.run_as_leader("leader", {.ttl = 10min, .retry_interval = 1min, .cancel = shutdown}, lead);
}
// [/frugal]

}  // namespace

int main(int argc, char** argv) {
    const std::string url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    int terms = 0;
    for (const char* name : {"a", "b"}) {  // "b" finds the lock free, although the ttl of "a" has not passed
        const std::stop_source shutdown;
        run_instance(url, shutdown.get_token(), [&](const std::stop_token& /*step_down*/) {
            std::printf("%s leads, and ends\n", name);
            ++terms;
        });
    }
    return terms == 2 ? 0 : 1;
}
