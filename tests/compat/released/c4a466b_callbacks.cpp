// A `CallbackLockClient` serves callbacks, a program's own event loop, and its own type of coroutine.
#include <kunci/callback.hpp>

#include "c4a466b_common.hpp"

#include <cassert>
#include <coroutine>
#include <exception>
#include <functional>
#include <future>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace c4a466b {

/// Makes callbacks, and waits for the arguments of the last one. They are move-only, and throw if called twice.
template <typename Value>
class Receiver {
  public:
    auto callback() {
        std::promise<Arguments> promise;
        arguments_ = promise.get_future();
        return [sender = std::move(promise)](const kunci::CallbackError& error, Value value) mutable {
            sender.set_value({error, std::move(value)});
        };
    }

    bool was_called() const { return arguments_.wait_for(0s) == std::future_status::ready; }
    kunci::CallbackError error() { return wait().first; }
    Value value() {
        Arguments arguments = wait();
        assert(!arguments.first && arguments.first.message().empty());
        return std::move(arguments.second);
    }

  private:
    using Arguments = std::pair<kunci::CallbackError, Value>;

    Arguments wait() {
        await([this] { return was_called(); });
        return arguments_.get();
    }

    std::future<Arguments> arguments_;
};

void a_callback_gets_a_guard(Redis& redis, kunci::CallbackLockClient& locks) {
    Receiver<kunci::CallbackLockGuard> locked;
    locks.lock("a", {.ttl = 1h, .fencing = true, .label = "ann"}, locked.callback());
    kunci::CallbackLockGuard guard = locked.value();
    assert(guard.held() && guard.remaining() > 0s && guard.valid_until() > kunci::SteadyClock::now());
    assert(redis.get("lock:a") == guard.token().token() && guard.fencing_token().value() > 0);

    Receiver<std::optional<kunci::CallbackLockGuard>> tried;
    locks.try_lock("a", {.ttl = 1h}, tried.callback());
    assert(!tried.value());
    Receiver<std::optional<kunci::LockHolders>> holders;
    locks.holders("a", holders.callback());
    assert(holders.value().value().list.at(0).label == "ann");

    Receiver<bool> released;
    guard.release(released.callback());
    assert(released.value() && !guard.held() && !guard.stop_token().stop_requested() && !redis.has("lock:a"));
}

void a_callback_gets_several_keys(Redis& redis, kunci::CallbackLockClient& locks) {
    Receiver<kunci::CallbackMultiLockGuard> locked;
    locks.lock_all({"b", "c"}, {.ttl = 1h, .fencing = true}, locked.callback());
    kunci::CallbackMultiLockGuard guard = locked.value();
    assert(guard.held() && guard.fencing_token("c").value() > 0 && redis.has("lock:b"));

    Receiver<std::optional<kunci::CallbackMultiLockGuard>> tried;
    locks.try_lock_all({"c", "d"}, {.ttl = 1h}, tried.callback());
    assert(!tried.value());
    guard = {};
    await([&] { return redis.ask("EXISTS", {"lock:b", "lock:c", "lock:d"}).integer() == 0; });
}

void a_callback_gets_a_token(Redis& redis, kunci::CallbackLockClient& locks) {
    Receiver<std::optional<kunci::LockToken>> acquired;
    locks.acquire("e", {.ttl = 1h}, acquired.callback());
    kunci::LockToken token = acquired.value().value();
    locks.try_acquire("e", {.ttl = 1h}, acquired.callback());
    assert(!acquired.value());

    const kunci::LockToken copy = token;
    Receiver<bool> was_held;
    locks.refresh(copy, 2h, was_held.callback());
    assert(was_held.value() && redis.ask("TTL", {"lock:e"}).integer() > 3600);
    locks.refresh(std::ref(token), 3h, was_held.callback());
    assert(was_held.value() && token.valid_until() > copy.valid_until() + 1h);
    locks.release(std::ref(token), was_held.callback());
    assert(was_held.value());
    locks.release(copy, was_held.callback());
    assert(!was_held.value());
}

void a_callback_gets_each_failure(kunci::CallbackLockClient& locks) {
    Receiver<kunci::CallbackLockGuard> locked;
    locks.lock("", {}, locked.callback());
    const kunci::CallbackError invalid = locked.error();
    assert(invalid == std::errc::invalid_argument &&
           throws<std::invalid_argument>([&] { invalid.rethrow(); }));

    std::stop_source stop;
    locks.lock("taken", {.ttl = 1h, .wait_timeout = 1h}, stop.get_token(), locked.callback());
    stop.request_stop();
    const kunci::CallbackError cancelled = locked.error();
    assert(cancelled && cancelled == kunci::Errc::cancelled && !cancelled.message().empty());
    const kunci::CallbackError rebuilt{cancelled.code(), cancelled.exception()};
    assert(throws<kunci::WaitCancelled>([&] { rebuilt.rethrow(); }));
}

void the_end_of_a_client_cancels_waits_and_spares_guards(Redis& redis) {
    Receiver<kunci::CallbackLockGuard> locked;
    kunci::CallbackLockGuard guard;
    {
        std::vector<kunci::HiredisConnection> servers;
        servers.push_back(redis.connect());
        kunci::CallbackLockClient locks{std::move(servers), {.operation_timeout = patience}};
        locks.lock("f", {.ttl = 1h}, locked.callback());
        guard = locked.value();
        locks.lock("taken", {.ttl = 1h, .wait_timeout = 1h}, locked.callback());
    }
    assert(locked.was_called() && locked.error() == kunci::Errc::cancelled);
    Receiver<bool> released;
    guard.release(released.callback());
    assert(released.value());
}

void a_posted_callback_runs_on_the_loop(Redis& redis) {
    std::promise<std::function<void()>> loop;
    std::future<std::function<void()>> posted = loop.get_future();
    const kunci::CallbackLockClient::Post post = [&](std::function<void()> call) {
        loop.set_value(std::move(call));
    };
    kunci::CallbackLockClient locks{redis.connect(), {.operation_timeout = patience}, post};
    Receiver<kunci::CallbackLockGuard> locked;
    locks.lock("g", {.ttl = 1h}, locked.callback());
    assert(posted.wait_for(patience) == std::future_status::ready && !locked.was_called());
    posted.get()();
    assert(locked.was_called() && locked.value().held());
}

struct EagerTask {
    struct promise_type {
        EagerTask get_return_object() { return {end.get_future()}; }
        std::suspend_never initial_suspend() { return {}; }
        std::suspend_never final_suspend() noexcept { return {}; }
        void return_void() { end.set_value(); }
        void unhandled_exception() { std::terminate(); }

        std::promise<void> end;
    };

    std::future<void> end;
};

EagerTask a_coroutine_awaits_calls(kunci::CallbackLockClient& locks) {
    kunci::CallbackLockGuard guard = co_await locks.lock("h", {.ttl = 1h, .label = "bob"});
    const kunci::LockHolders holders = co_await locks.holders("h");
    const bool was_guard_held = co_await guard.release();
    assert(holders.list.at(0).label == "bob" && was_guard_held);

    const kunci::LockToken token = co_await locks.acquire("h", {.ttl = 1h});
    const bool is_refreshed = co_await locks.refresh(token, 2h);
    const bool was_token_held = co_await locks.release(token);
    assert(is_refreshed && was_token_held);

    std::stop_source stop;
    stop.request_stop();
    std::error_code thrown;
    try {
        guard = co_await locks.lock("taken", {.ttl = 1h, .wait_timeout = 1h}, stop.get_token());
    } catch (const kunci::WaitCancelled& error) {
        thrown = error.code();
    }
    assert(thrown == kunci::Errc::cancelled);
}

}  // namespace c4a466b

int main(int argc, char** argv) {
    assert(argc == 2);
    c4a466b::Redis redis{argv[1]};
    redis.ask("SET", {"lock:taken", "somebody", "EX", "3600"});
    kunci::CallbackLockClient locks{redis.connect(), {.operation_timeout = c4a466b::patience}};
    c4a466b::a_callback_gets_a_guard(redis, locks);
    c4a466b::a_callback_gets_several_keys(redis, locks);
    c4a466b::a_callback_gets_a_token(redis, locks);
    c4a466b::a_callback_gets_each_failure(locks);
    c4a466b::the_end_of_a_client_cancels_waits_and_spares_guards(redis);
    c4a466b::a_posted_callback_runs_on_the_loop(redis);
    const c4a466b::EagerTask task = c4a466b::a_coroutine_awaits_calls(locks);
    assert(task.end.wait_for(c4a466b::patience) == std::future_status::ready);
    return 0;
}
