// Each operation works with each token adapter of current Asio. It runs under AddressSanitizer.
//
// With an Asio that has no `cancel_after`, the program only fails. So the lint can read this file with any Asio.
#if __has_include(<asio/cancel_after.hpp>) || defined(KUNCI_TEST_BOOST_ASIO)

#include <kunci/hiredis.hpp>

#ifdef KUNCI_TEST_BOOST_ASIO
#include <kunci/boost_asio.hpp>

#include <boost/asio.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/experimental/parallel_group.hpp>
namespace asio = boost::asio;
using ErrorCode = boost::system::error_code;
#else
#include <kunci/asio.hpp>

#include <asio.hpp>
#include <asio/experimental/awaitable_operators.hpp>
#include <asio/experimental/parallel_group.hpp>
using ErrorCode = std::error_code;
#endif

#include <chrono>
#include <cstdio>
#include <exception>
#include <functional>
#include <memory>
#include <memory_resource>
#include <optional>
#include <source_location>
#include <system_error>
#include <tuple>
#include <type_traits>
#include <utility>

namespace {

using namespace std::chrono_literals;
using asio::awaitable;
using Locks = kunci::AsyncDistributedLock;
using Guard = kunci::AsyncLockGuard;
using MaybeToken = std::optional<kunci::LockToken>;

const kunci::AsyncLockOptions lasting{.ttl = 10min};
const kunci::AsyncLockOptions patient{.ttl = 10min, .wait_timeout = 1h};

const char* url = nullptr;
const char* subject = "";
int failures = 0;

void expect(bool is_true, std::source_location where = std::source_location::current()) {
    if (is_true) return;
    std::printf("%s: line %u fails\n", subject, where.line());
    ++failures;
}

[[nodiscard]] bool is_cancelled(const std::error_code& error) {
    return error == kunci::Errc::cancelled;
}

awaitable<int> answer() {
    co_return 42;
}

awaitable<int> endless() {
    asio::steady_timer timer{co_await asio::this_coro::executor, 1h};
    co_await timer.async_wait(asio::use_awaitable);
    co_return 0;
}

struct Bench {
    explicit Bench(const char* name) {
        subject = name;
        std::printf("%s\n", name);
    }

    /// Calls `start(handler)`, and runs the loop until the handler is called. Returns its arguments.
    template <typename Failure, typename Value>
    [[nodiscard]] std::pair<Failure, Value> call(const auto& start) {
        std::optional<std::pair<Failure, Value>> result;
        start(
            std::function{[&](Failure failure, Value value) { result.emplace(failure, std::move(value)); }});
        expect(!result);  // no handler runs inside its initiation
        context.restart();
        while (!result && context.run_one_for(1min) > 0) {
        }
        return std::move(result).value();
    }

    template <typename Value>
    [[nodiscard]] Value succeed(const auto& start) {
        auto result = call<ErrorCode, Value>(start);
        expect(!result.first);
        return std::move(result.second);
    }

    void run(awaitable<void> coroutine) {
        bool has_ended = false;
        asio::co_spawn(context, std::move(coroutine), [&](const std::exception_ptr& thrown) {
            if (thrown) std::rethrow_exception(thrown);
            has_ended = true;
        });
        context.restart();
        context.run_for(1min);
        expect(has_ended && context.stopped());
    }

    asio::io_context context;
    asio::strand<asio::io_context::executor_type> strand = asio::make_strand(context);
    Locks locks{context.get_executor(), kunci::HiredisConnection{url}, {.operation_timeout = 30s}};
};

/// `adapt(bench, handler)` makes a token that ends in `handler`, with the operation's own arguments.
void check_each_operation(const char* name, const auto& adapt) {
    Bench bench{name};
    Locks& locks = bench.locks;
    const auto token = [&](auto handler) { return adapt(bench, std::move(handler)); };

    auto guard = bench.succeed<Guard>([&](auto then) { locks.lock("k", lasting, token(then)); });
    expect(guard.held());
    expect(bench.succeed<bool>([&](auto then) { guard.release(token(then)); }));
    // An empty guard has no executor. The handler of a timer must be bound inside, and a wrapping lambda outside.
    const auto on_loop = [&](auto inner) { return asio::bind_executor(bench.strand, std::move(inner)); };
    expect(!bench.succeed<bool>([&](auto then) { Guard{}.release(on_loop(token(on_loop(then)))); }));

    auto tenure = bench.succeed<MaybeToken>([&](auto then) { locks.acquire("k", lasting, token(then)); });
    expect(bench.succeed<bool>([&](auto then) { locks.refresh(tenure.value(), 1h, token(then)); }));
    expect(bench.succeed<bool>([&](auto then) { locks.release(tenure.value(), token(then)); }));

    const auto worked = bench.call<std::exception_ptr, int>(
        [&](auto then) { locks.with_lock("k", lasting, answer(), token(then)); });
    expect(!worked.first && worked.second == 42);
    expect(bench.succeed<bool>([&](auto then) { locks.shutdown(token(then)); }));
}

template <typename... Arguments>
[[nodiscard]] auto erased(std::function<void(Arguments...)> handler) {
    return asio::any_completion_handler<void(Arguments...)>{std::move(handler)};
}

template <typename Executor, typename... Arguments>
[[nodiscard]] auto erased(asio::executor_binder<std::function<void(Arguments...)>, Executor> handler) {
    return asio::any_completion_handler<void(Arguments...)>{std::move(handler)};
}

void check_adapters_of_callbacks() {
    check_each_operation("cancel_after", [](Bench&, auto then) { return asio::cancel_after(1h, then); });
    check_each_operation("cancel_at", [](Bench&, auto then) {
        return asio::cancel_at(std::chrono::steady_clock::now() + 1h, then);
    });
    check_each_operation("as_tuple", [](Bench&, auto then) {
        return asio::as_tuple([then](auto all) { std::apply(then, std::move(all)); });
    });
    check_each_operation("append, prepend and consign", [](Bench&, auto then) {
        const auto handler = [then](int first, auto failure, auto value, int last) {
            expect(first == 1 && last == 2);
            then(failure, std::move(value));
        };
        return asio::consign(asio::append(asio::prepend(handler, 1), 2), std::make_unique<int>());
    });
    check_each_operation("bind_allocator, bind_executor and bind_immediate_executor",
                         [](Bench& bench, auto then) {
                             const auto& strand = bench.strand;
                             const auto handler = [then, strand](auto failure, auto value) {
                                 expect(strand.running_in_this_thread());
                                 then(failure, std::move(value));
                             };
                             return asio::bind_allocator(
                                 std::pmr::polymorphic_allocator<char>{},
                                 asio::bind_immediate_executor(strand, asio::bind_executor(strand, handler)));
                         });
    check_each_operation("any_completion_handler", [](Bench&, auto then) { return erased(then); });
}

awaitable<void> deferred_operations(Locks& locks) {
    auto later = locks.lock("k", lasting, asio::deferred);
    expect(co_await locks.try_with_lock("k", lasting, answer()) == 42);  // it has not begun
    Guard guard = co_await std::move(later);
    expect(guard.held());
    expect(co_await guard.release(asio::deferred));
    expect(!co_await Guard{}.release(asio::deferred));
    MaybeToken tenure = co_await locks.acquire("k", lasting, asio::deferred);
    expect(co_await locks.refresh(tenure.value(), 1h, asio::deferred));
    expect(co_await locks.release(tenure.value(), asio::deferred));
    expect(co_await locks.with_lock("k", lasting, answer(), asio::deferred) == 42);
    expect(co_await locks.shutdown(asio::deferred));
}

/// An adapter without a token of its own uses the default one.
awaitable<void> partial_tokens(Locks& locks) {
    auto locked = co_await locks.lock("k", lasting, asio::as_tuple);
    expect(!std::get<0>(locked) && std::get<1>(locked).held());

    ErrorCode error;
    expect(!co_await locks.acquire("k", lasting, asio::redirect_error(error)));
    expect(error && !is_cancelled(error));
    expect(co_await std::get<1>(locked).release(asio::cancel_after(1h)));
    expect(!co_await Guard{}.release(asio::cancel_after(1h)));

    MaybeToken tenure = co_await locks.acquire("k", lasting, asio::cancel_after(1h));
    expect(co_await locks.refresh(tenure.value(), 1h, asio::redirect_error(asio::use_awaitable, error)));
    expect(!error);
    expect(co_await locks.release(tenure.value(), asio::deferred)(asio::cancel_after(1h)));
    expect(co_await locks.with_lock("k", lasting, answer(), asio::cancel_after(1h)) == 42);
    expect(co_await locks.shutdown(asio::cancel_after(1h)));
}

awaitable<void> time_limits(Locks& locks) {
    Guard holder = co_await locks.lock("k", lasting);
    auto waited = co_await locks.lock("k", patient, asio::cancel_after(20ms, asio::as_tuple));
    expect(is_cancelled(std::get<0>(waited)) && !std::get<1>(waited).held());

    asio::steady_timer timer{co_await asio::this_coro::executor};
    const auto soon = std::chrono::steady_clock::now() + 20ms;
    const auto asked = co_await locks.acquire("k", patient, asio::cancel_at(timer, soon, asio::as_tuple));
    expect(is_cancelled(std::get<0>(asked)) && !std::get<1>(asked));

    const auto worked =
        co_await locks.with_lock("w", lasting, endless(), asio::cancel_after(20ms, asio::as_tuple));
    expect(std::get<0>(worked) != nullptr);
    expect(co_await locks.try_with_lock("w", lasting, answer()) == 42);

    const auto ended = co_await locks.shutdown(asio::cancel_after(20ms, asio::as_tuple));
    expect(is_cancelled(std::get<0>(ended)));  // the holder has not let go
    co_await holder.release();
    expect(co_await locks.shutdown());
}

awaitable<void> groups(Locks& locks) {
    namespace experimental = asio::experimental;
    auto pair = experimental::make_parallel_group(locks.lock("k", lasting, asio::deferred),
                                                  locks.with_lock("w", lasting, answer(), asio::deferred));
    auto both = co_await std::move(pair).async_wait(experimental::wait_for_all(), asio::use_awaitable);
    expect(std::get<2>(both).held() && std::get<4>(both) == 42);

    asio::steady_timer timer{co_await asio::this_coro::executor, 20ms};
    auto race = experimental::make_parallel_group(locks.acquire("k", patient, asio::deferred),
                                                  timer.async_wait(asio::deferred));
    const auto first = co_await std::move(race).async_wait(experimental::wait_for_one(), asio::use_awaitable);
    expect(std::get<0>(first)[0] == 1 && is_cancelled(std::get<1>(first)));

    using experimental::awaitable_operators::operator||;
    expect((co_await (locks.acquire("k", patient) || answer())).index() == 1);
    expect(co_await std::get<2>(both).release());
    expect(co_await locks.try_with_lock("k", lasting, answer()) == 42);
}

/// The cancellation of a coroutine may come in a later handler than the grant.
awaitable<void> close_races(Locks& locks) {
    using asio::experimental::awaitable_operators::operator||;
    asio::steady_timer timer{co_await asio::this_coro::executor};
    for (int i = 0; i < 500; ++i) {
        timer.expires_after(i * 2us);
        auto first = co_await (locks.acquire("k", lasting) || timer.async_wait(asio::use_awaitable));
        if (first.index() == 0) co_await locks.release(std::get<0>(first));
        const bool is_free = co_await locks.try_with_lock("k", lasting, answer()) == 42;
        expect(is_free);
        if (!is_free) break;
    }
}

/// A handler of this type always names an executor, though it may be an empty one.
void check_erased_handlers_after_the_end() {
    subject = "any_completion_handler after the end";
    std::optional<asio::io_context> context{std::in_place};
    Locks locks{context->get_executor(), kunci::HiredisConnection{url}};
    context.reset();

    const auto calls = std::make_shared<int>(0);
    const auto count = [calls](ErrorCode error, Guard) { *calls += is_cancelled(error) ? 1 : 100; };
    using Erased = asio::any_completion_handler<void(ErrorCode, Guard)>;
    locks.lock("k", lasting, Erased{count});
    expect(calls.use_count() == 2);

    asio::io_context other;
    locks.lock("k", lasting, Erased{asio::bind_executor(other, count)});
    other.run();
    expect(*calls == 1);
}

void check_coroutine(const char* name, awaitable<void> (*coroutine)(Locks&)) {
    Bench bench{name};
    bench.run(coroutine(bench.locks));
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 2) return 2;
    url = argv[1];
    std::setvbuf(stdout, nullptr, _IOLBF, 0);
    check_adapters_of_callbacks();
    check_erased_handlers_after_the_end();
    check_coroutine("deferred", deferred_operations);
    check_coroutine("partial tokens", partial_tokens);
    check_coroutine("time limits", time_limits);
    check_coroutine("parallel groups", groups);
    check_coroutine("close races", close_races);
    return failures == 0 ? 0 : 1;
}

#else

int main() {
    return 1;
}

#endif
