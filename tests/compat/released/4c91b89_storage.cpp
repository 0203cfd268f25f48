// The tree writes and reads what this release adds to Redis: the record of a periodic job, and the mark of a long notice
// period. Plain commands play the release.
#include <kunci/admin.hpp>
#include <kunci/run_every.hpp>

#include "4c91b89_common.hpp"

#include <cassert>
#include <cstdint>
#include <stop_token>
#include <string>

namespace v4c91b89 {

const std::string old_digits = "00112233445566778899aabbccddeeff";

void a_run_writes_a_record_that_lasts_for_the_period(Redis& redis) {
    kunci::RedisLock locks = redis.client();
    std::stop_source shutdown;
    const kunci::LockOptions options{.ttl = 1h, .cancel = shutdown.get_token(), .label = "web-1"};
    kunci::run_every(locks, "a", 5h, options,
                     [&](const std::stop_token& stop, const kunci::LockGuard& guard) {
                         assert(!stop.stop_requested() && redis.get("lock:a") == guard.token().token());
                         shutdown.request_stop();
                     });
    assert(!redis.has("lock:a") && redis.get("lock:a@kunci-next-run").substr(32) == "/web-1");
    const std::int64_t seconds_left = redis.ask("TTL", {"lock:a@kunci-next-run"}).integer();
    assert(4 * 3600 < seconds_left && seconds_left <= 5 * 3600);
}

void a_job_waits_for_the_record_of_the_release(Redis& redis) {
    kunci::RedisLock locks = redis.client();
    const kunci::TimePoint before_the_record = kunci::SteadyClock::now();
    redis.ask("SET", {"lock:b@kunci-next-run", old_digits + "/web-2", "PX", "500"});
    std::stop_source shutdown;
    kunci::run_every(locks, "b", 1h, {.cancel = shutdown.get_token()}, [&] { shutdown.request_stop(); });
    assert(kunci::SteadyClock::now() - before_the_record > 450ms);
}

void a_long_notice_is_a_token_with_a_label(Redis& redis, const kunci::LockAdmin& admin) {
    redis.ask("SET", {"lock:c", old_digits + "/web-2", "EX", "3600"});
    std::stop_source stop;
    assert(admin.break_lock("c", {.notice = kunci::BreakOptions::until_lease_ends,
                                  .cancel = stop.get_token(),
                                  .on_progress = [&](const kunci::BreakProgress&) { stop.request_stop(); }}));
    const std::string mark = redis.get("lock:c");
    assert(mark.substr(32) == "/being broken" && redis.ask("TTL", {"lock:c"}).integer() > 3000);
}

void the_long_notice_of_the_release_runs_to_its_end(Redis& redis, const kunci::LockAdmin& admin) {
    redis.ask("SET", {"lock:d", old_digits + "/being broken", "EX", "3600"});
    assert(admin.break_lock("d").outcome == kunci::BreakResult::Outcome::changed_hands);
    assert(redis.ask("TTL", {"lock:d"}).integer() > 3000);
}

}  // namespace v4c91b89

int main(int argc, char** argv) {
    assert(argc == 2);
    v4c91b89::Redis redis{argv[1]};
    const kunci::LockAdmin admin{argv[1], {.operation_timeout = v4c91b89::patience}};
    v4c91b89::a_run_writes_a_record_that_lasts_for_the_period(redis);
    v4c91b89::a_job_waits_for_the_record_of_the_release(redis);
    v4c91b89::a_long_notice_is_a_token_with_a_label(redis, admin);
    v4c91b89::the_long_notice_of_the_release_runs_to_its_end(redis, admin);
    return 0;
}
