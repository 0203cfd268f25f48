// The keys and values on a real server stay as they are, since processes of other versions read them.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include <cassert>
#include <chrono>
#include <initializer_list>
#include <string>
#include <string_view>

using namespace std::chrono_literals;

namespace {

const char* url = nullptr;

kunci::Reply ask(std::string_view name, std::initializer_list<std::string_view> arguments) {
    kunci::Command command{name};
    for (const std::string_view argument : arguments) command.add(argument);
    return kunci::HiredisConnection{url}.execute(command, kunci::SteadyClock::now() + 10s).reply();
}

std::string value_of(std::string_view key) {
    return ask("GET", {key}).text();
}

void a_lock_is_its_token_and_label(kunci::LockOperations& locks) {
    const kunci::LockToken token = locks.acquire("a", {.ttl = 60s});
    const std::string value = value_of("lock:a");
    assert(value == token.token());
    assert(value.find_first_not_of("0123456789abcdef") == 32 && value.substr(32) == "/worker-7");
    assert(ask("TTL", {"lock:a"}).integer() > 30);
    assert(locks.release(kunci::LockToken{"lock:a", value}));
    assert(ask("EXISTS", {"lock:a"}).integer() == 0);
}

void any_key_means_held(kunci::LockOperations& locks) {
    ask("RPUSH", {"lock:b", "no string, no expiry"});
    assert(!locks.try_lock("b"));
}

void an_early_release_leaves_a_word(kunci::LockOperations& locks) {
    assert(locks.lock("c", {.hold_at_least = 60s}).release());
    assert(value_of("lock:c") == "released");
    assert(ask("TTL", {"lock:c"}).integer() > 30);
}

void fencing_keeps_a_counter(kunci::LockOperations& locks, std::string_view name, std::string_view counter) {
    const auto guard = locks.lock(name, {.fencing = true});
    assert(value_of(counter) == std::to_string(guard.fencing_token().value()));
    assert(ask("TTL", {counter}).integer() > 23 * 3600);
}

void a_store_keeps_a_mark_beside_the_value() {
    kunci::FencedStore store{kunci::HiredisConnection{url}, 10s};
    store.set("stock", "12", kunci::FencingToken{41});
    assert(value_of("stock") == "12" && value_of("fenced:{stock}") == "41");
    assert(ask("TTL", {"fenced:{stock}"}).integer() == -1);
}

}  // namespace

int main(int argc, char** argv) {
    assert(argc == 2);
    url = argv[1];
    kunci::DistributedLock locks{kunci::HiredisConnection{url},
                                 {.operation_timeout = 10s, .label = "worker-7"}};
    // Without a wait, a try has only 100 ms. That is too little to connect on a busy machine.
    assert(locks.lock("connect", {.wait_timeout = 10s}).release());
    a_lock_is_its_token_and_label(locks);
    any_key_means_held(locks);
    an_early_release_leaves_a_word(locks);
    fencing_keeps_a_counter(locks, "d", "fence:{lock:d}");
    fencing_keeps_a_counter(locks, "{a}b", "fence::lock:{a}b");
    fencing_keeps_a_counter(locks, "a}b", "fence:{1977}lock:a}b");
    a_store_keeps_a_mark_beside_the_value();
    return 0;
}
