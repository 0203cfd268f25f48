// A counter in Redis that only the newest holder of its lock can change.
#include <kunci/hiredis.hpp>

#include <cstdio>
#include <string>

namespace {

using Store = kunci::FencedStore<kunci::HiredisConnection>;

// [store]
void count_visit(Store& store, kunci::FencingToken token) {
    const int visits = std::stoi(store.get("visits", token).value_or("0"));
    store.set("visits", std::to_string(visits + 1), token);
}
// [/store]

}  // namespace

int main(int argc, char** argv) {
    const std::string url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    kunci::RedisLock locks{url};
    kunci::FencedStore store{kunci::HiredisConnection{url}};
    kunci::FencingToken old_token;
    {
        const auto guard = locks.lock("visits", {.fencing = true});
        old_token = guard.fencing_token();
        count_visit(store, old_token);
    }
    const auto guard = locks.lock("visits", {.fencing = true});
    count_visit(store, guard.fencing_token());
    try {
        count_visit(store, old_token);  // as a holder would that was paused until now
    } catch (const kunci::FencedOut& refused) {
        std::printf("%s\n", refused.what());
        return 0;
    }
    return 1;
}
