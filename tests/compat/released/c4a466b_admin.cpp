// A `LockAdmin` shows, lists and breaks the locks of other clients.
#include <kunci/admin.hpp>

#include "c4a466b_common.hpp"

#include <cassert>
#include <chrono>
#include <map>
#include <stdexcept>
#include <string>
#include <vector>

namespace c4a466b {

using LockState = kunci::LockStatus::State;
using BreakOutcome = kunci::BreakResult::Outcome;
using LabelsByKey = std::map<std::string, std::string>;

LabelsByKey list_all_pages(const kunci::LockAdmin& admin, kunci::ListOptions options) {
    LabelsByKey labels;
    do {
        const kunci::LockPage page = admin.list(options);
        assert(page.errors.empty() && !page.is_partial);
        for (const kunci::LockStatus& lock : page.locks) labels[lock.key] = lock.label;
        options.cursor = page.next;
    } while (!options.cursor.empty());
    return labels;
}

void a_status_names_the_holders(Redis& redis, const kunci::LockAdmin& admin) {
    kunci::RedisLock locks = redis.client();
    const kunci::LockGuard writer = locks.lock("written", {.ttl = 1h, .label = "ann"});
    const kunci::LockStatus written = admin.status("written");
    assert(written.key == "written" && written.state == LockState::held && written.label == "ann");
    assert(written.time_left > 0s && written.time_left <= 1h && written.on_servers == 1 &&
           written.errors.empty());
    assert(!written.is_free() && !written.is_shared() && !written.is_reserved() && !written.is_stuck);
    assert(!written.tenure.empty() &&
           written.tenure.find_first_not_of("0123456789abcdef") == std::string::npos);

    const kunci::LockGuard reader = locks.lock("read", {.ttl = 1h, .shared = true, .label = "bob"});
    const kunci::LockStatus read = admin.status("read");
    assert(read.state == LockState::held && read.is_shared() && read.has_other_type);
    assert(read.holders.value().list.at(0).label == "bob");

    assert(throws<std::invalid_argument>([&] { return admin.status(""); }));
}

void a_key_may_have_no_holder(Redis& redis, const kunci::LockAdmin& admin) {
    redis.ask("SET", {"lock:kept", "released", "EX", "3600"});
    redis.ask("SET", {"lock:reserved", "0123456789abcdefbbbbbbbbbbbbbbbb/next waiter", "EX", "3600"});
    redis.ask("SET", {"lock:foreign", "somebody"});
    const std::vector<kunci::LockStatus> all =
        admin.status_of_all({"missing", "kept", "reserved", "foreign"});
    assert(all.size() == 4);
    assert(all[0].state == LockState::free && all[0].is_free() && all[0].tenure.empty());
    assert(all[1].state == LockState::released);
    assert(all[2].state == LockState::held && all[2].is_reserved());
    assert(all[3].state == LockState::foreign && all[3].is_stuck);
    assert(all[3].time_left == std::chrono::milliseconds::max());
}

void a_list_has_each_lock_with_the_prefix(const std::string& url) {
    const kunci::ClientOptions options{.key_prefix = "app:", .operation_timeout = patience};
    kunci::RedisLock locks{url, options};
    LabelsByKey expected;
    std::vector<kunci::LockGuard> guards;
    for (int number = 0; number < 30; ++number) {
        const std::string key = "page:" + std::to_string(number);
        expected[key] = "editor of " + key;
        guards.push_back(locks.lock(key, {.ttl = 1h, .label = expected[key]}));
    }
    const kunci::LockGuard other = locks.lock("other", {.ttl = 1h});

    const kunci::LockAdmin admin{std::vector{url}, kunci::HiredisOptions{}, options};
    assert(list_all_pages(admin, {.prefix = "page:", .page_size = 5}) == expected);
    assert(list_all_pages(admin, {.time_limit = patience, .allow_partial = true}).size() == 31);
    assert((list_all_pages(admin, {.prefix = "page:7", .names_only = true}) == LabelsByKey{{"page:7", ""}}));
    assert(list_all_pages(admin, {.prefix = "page:*"}).empty());  // a prefix is no pattern
    assert(throws<std::invalid_argument>([&] { return admin.list({.page_size = 0}); }));
}

void a_list_has_jobs_apart_from_locks(Redis& redis, const kunci::LockAdmin& admin) {
    redis.ask("SET",
              {"lock:backup@last-run", R"({"version":1,"written_at":1,"ttl_ms":3600000})", "EX", "3600"});
    const kunci::LockPage page = admin.list({.prefix = "backup"});
    assert(page.locks.empty() && page.jobs == std::vector<std::string>{"backup"});
}

void a_break_hits_only_the_named_tenure(Redis& redis, const kunci::LockAdmin& admin) {
    kunci::RedisLock locks = redis.client();
    kunci::LockToken first = locks.acquire("edited", {.ttl = 1h});
    const std::string ended = admin.status("edited").tenure;
    assert(locks.release(first));
    kunci::LockToken second = locks.acquire("edited", {.ttl = 1h});
    assert(admin.break_lock("edited", ended).outcome == BreakOutcome::changed_hands);
    assert(locks.refresh(second, 1h));

    const kunci::BreakResult result = admin.break_lock("edited", admin.status("edited").tenure);
    assert(result && result.has_given_notice);
    assert(!locks.refresh(second, 1h) && locks.try_lock("edited", {.ttl = 1h}));
}

void a_break_may_find_no_holder(Redis& redis, const kunci::LockAdmin& admin) {
    assert(admin.break_lock("missing").outcome == BreakOutcome::was_free);
    redis.ask("HSET", {"lock:hash", "field", "value"});
    assert(admin.break_lock("hash").outcome == BreakOutcome::not_a_lock && redis.has("lock:hash"));
    redis.ask("SET", {"lock:string", "somebody"});
    admin.break_lock("string");  // the result may be ignored without a warning
    assert(!redis.has("lock:string"));
}

void a_refused_login_is_an_error(const std::string& url) {
    const auto log_in = [] { return kunci::RedisCredentials{"nobody", "wrong"}; };
    const kunci::LockAdmin admin{url, {.credentials = log_in}, {.operation_timeout = patience}};
    const kunci::LockStatus lock = admin.status("a");
    assert(lock.state == LockState::unknown && lock.errors.at(0).code() == kunci::Errc::wrong_password);
    assert(throws<kunci::Error>([&] { return admin.list(); }));
    assert(throws<kunci::Error>([&] { return admin.break_lock("a"); }));
}

}  // namespace c4a466b

int main(int argc, char** argv) {
    assert(argc == 2);
    c4a466b::Redis redis{argv[1]};
    const kunci::LockAdmin admin{argv[1], {.operation_timeout = c4a466b::patience}};
    c4a466b::a_status_names_the_holders(redis, admin);
    c4a466b::a_key_may_have_no_holder(redis, admin);
    c4a466b::a_list_has_each_lock_with_the_prefix(argv[1]);
    c4a466b::a_list_has_jobs_apart_from_locks(redis, admin);
    c4a466b::a_break_hits_only_the_named_tenure(redis, admin);
    c4a466b::a_break_may_find_no_holder(redis, admin);
    c4a466b::a_refused_login_is_an_error(argv[1]);
    return 0;
}
