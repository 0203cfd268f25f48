// A semaphore: at most three exports run at once, on however many machines. And a rate limit.
#include <kunci/hiredis.hpp>

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <functional>
#include <string>

using namespace std::chrono_literals;

namespace {

// [place]
/// Returns false if three other exports run.
bool try_export(kunci::LockOperations& locks, const std::function<void()>& work) {
    return locks.try_with_lock("exports", {.ttl = 10s, .limit = 3}, work);
}
// [/place]

// [rate]
/// Returns false if `user` has had five mails in the last minute.
bool try_mail(kunci::LockOperations& locks, const std::string& user, const std::function<void()>& send) {
    return locks.try_with_lock("mail:" + user, {.ttl = 1min, .hold_at_least = 1min, .limit = 5}, send);
}
// [/rate]

// [retry_after]
/// Returns 0 s if the mail was sent, or else the value for a Retry-After header.
std::chrono::seconds mail_or_retry_after(kunci::LockOperations& locks, const std::string& user,
                                         const std::function<void()>& send) {
    try {
        locks.with_lock("mail:" + user, {.ttl = 1min, .hold_at_least = 1min, .limit = 5}, send);
        return 0s;
    } catch (const kunci::LockAcquisitionFailed& busy) {
        return std::max(1s, std::chrono::ceil<std::chrono::seconds>(busy.holder_ttl().value_or(0ms)));
    }
}
// [/retry_after]

}  // namespace

int main(int argc, char** argv) {
    kunci::RedisLock locks{argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0"};
    int running = 0;
    // The next request comes while this export runs.
    const std::function<void()> work = [&] {
        std::printf("export %d runs\n", ++running);
        if (running < 5 && !try_export(locks, work)) std::puts("the next one must try again later");
    };
    if (!try_export(locks, work) || running != 3) return 1;

    const std::string user = std::to_string(::getpid());  // another one in each run
    int sent = 0;
    for (int i = 0; i < 8; ++i) {
        if (!try_mail(locks, user, [&] { ++sent; })) std::puts("too many mails");
    }
    const std::chrono::seconds retry_after = mail_or_retry_after(locks, user, [&] { ++sent; });
    std::printf("Retry-After: %d\n", static_cast<int>(retry_after.count()));
    return sent == 5 && retry_after > 1s && retry_after <= 1min ? 0 : 1;
}
