// Locks on an Asio event loop, in the three forms of a call, over `HiredisConnection` and over a connection of the user's own.
#include <kunci/asio.hpp>
#include <kunci/testing.hpp>

#include "c5b4313_common.hpp"

#include <asio/bind_cancellation_slot.hpp>
#include <asio/cancellation_signal.hpp>
#include <asio/co_spawn.hpp>
#include <asio/io_context.hpp>
#include <asio/post.hpp>

#include <cassert>
#include <cstdint>
#include <exception>
#include <functional>
#include <optional>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace c5b4313 {

struct Posting {
    void send(const kunci::Command& command, kunci::Deadline deadline,
              std::function<void(kunci::Outcome)> done) {
        asio::post(*context,
                   [call = std::move(done), outcome = inner.execute(command, deadline)] { call(outcome); });
    }

    asio::io_context* context;
    kunci::testing::InMemoryConnection inner;
};

/// It has only what the concept of the release asks for.
struct Pollable {
    struct Poller {
        explicit Poller(Pollable& connection);
        void submit(const kunci::Command& command, kunci::Deadline deadline, std::uint64_t tag);
        void withdraw(std::uint64_t tag);
        kunci::Deadline poll(std::vector<kunci::Descriptor>& descriptors);
        std::optional<kunci::Completion> next();
        void subscribe(std::string_view channel, kunci::Deadline deadline);
        void unsubscribe() noexcept;
        std::optional<kunci::Outcome> next_message();
    };
    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline);
};

static_assert(kunci::AsyncConnection<Posting> && kunci::EventLoopConnection<Posting>);
static_assert(kunci::PollableConnection<Pollable> && kunci::EventLoopConnection<Pollable>);

const kunci::AsyncLockOptions at_once{.ttl = 1h};
const kunci::AsyncLockOptions patiently{.ttl = 1h, .wait_timeout = patience, .fencing = true};

asio::awaitable<int> answer() {
    co_return 42;
}

asio::awaitable<int> guarded_answer(kunci::AsyncLockGuard& guard) {
    assert(guard.held());
    return answer();
}

asio::awaitable<void> with_a_guard(kunci::AsyncLockOperations& locks) {
    kunci::AsyncLockGuard guard = co_await locks.lock("a", patiently);
    assert(guard.held() && guard.remaining() > 0s && guard.valid_until() > locks.now());
    assert(guard.fencing_token().value() > 0 && !guard.token().token().empty());

    const std::optional<kunci::AsyncLockGuard> second = co_await locks.try_lock("a", at_once);
    assert(!second);
    std::error_code error;
    const std::optional<kunci::AsyncLockGuard> third = co_await locks.lock("a", at_once, error);
    assert(!third && error == kunci::Errc::lock_held);
    try {
        co_await locks.lock("a", at_once);
        assert(false);
    } catch (const kunci::LockAcquisitionFailed& refusal) {
        assert(refusal.errc() == kunci::Errc::lock_held);
    }
    const std::optional<int> skipped = co_await locks.try_with_lock("a", at_once, answer());
    assert(!skipped);

    const bool was_held = co_await guard.release();
    assert(was_held && !guard.held() && !guard.stop_token().stop_requested());
}

asio::awaitable<void> around_work(kunci::AsyncLockOperations& locks) {
    const int result = co_await locks.with_lock("b", patiently, &guarded_answer);
    assert(result == 42);
}

asio::awaitable<void> by_hand(kunci::AsyncLockOperations& locks) {
    kunci::LockToken tenure = co_await locks.acquire("c", patiently);
    const std::optional<kunci::LockToken> second = co_await locks.try_acquire("c", at_once);
    const kunci::TimePoint before = tenure.valid_until();
    const bool is_held = co_await locks.refresh(tenure, 2h);
    assert(!second && is_held && tenure.valid_until() > before);
    const bool was_held = co_await locks.release(tenure);
    assert(was_held);
}

void use_all_forms(asio::io_context& context, kunci::AsyncLockOperations& locks) {
    int ended = 0;
    for (const auto story : {with_a_guard, around_work, by_hand}) {
        asio::co_spawn(locks.get_executor(), story(locks), [&](const std::exception_ptr& thrown) {
            if (thrown) std::rethrow_exception(thrown);
            ++ended;
        });
    }
    // The second gets the lock because the guard of the first is destroyed.
    for (int i = 0; i < 2; ++i) {
        locks.lock("d", patiently, [&](std::error_code error, kunci::AsyncLockGuard guard) {
            assert(!error && guard.held());
            ++ended;
        });
    }
    context.restart();
    context.run();
    assert(ended == 5);
}

void a_waiter_queues_until_it_is_cancelled(asio::io_context& context, kunci::AsyncLockOperations& locks,
                                           Redis& redis) {
    redis.ask("SET", {"lock:e", "another holder"});
    asio::cancellation_signal cancellation;
    std::error_code result;
    const auto on_end = [&](std::error_code error, kunci::AsyncLockGuard /*guard*/) { result = error; };
    locks.lock("e", patiently, asio::bind_cancellation_slot(cancellation.slot(), on_end));
    context.restart();
    await([&] {
        context.poll();
        return redis.has("waiters:{lock:e}");
    });
    cancellation.emit(asio::cancellation_type::terminal);
    context.run();
    assert(result == kunci::Errc::cancelled && result == std::errc::operation_canceled);
}

}  // namespace c5b4313

int main(int argc, char** argv) {
    assert(argc == 2);
    c5b4313::Redis redis{argv[1]};
    asio::io_context context;
    const kunci::ClientOptions options{.operation_timeout = c5b4313::patience};

    kunci::AsyncDistributedLock real{context.get_executor(), redis.connect(), options};
    c5b4313::use_all_forms(context, real);
    assert(redis.ask("EXISTS", {"lock:b", "lock:d"}).integer() == 0);
    c5b4313::a_waiter_queues_until_it_is_cancelled(context, real, redis);

    const auto own = [&] {
        return c5b4313::Posting{&context,
                                kunci::testing::InMemoryServer{kunci::SystemClock::instance()}.connect()};
    };
    kunci::AsyncDistributedLock one{context.get_executor(), own(), options};
    c5b4313::use_all_forms(context, one);

    std::vector<c5b4313::Posting> servers;
    for (int i = 0; i < 3; ++i) servers.push_back(own());
    kunci::AsyncRedlock three{context.get_executor(), std::move(servers), options};
    c5b4313::use_all_forms(context, three);
    return 0;
}
