// Tests of a result that would let work run without its lock, or take a failure for a success. For
// misleading_tests_test.sh, each line that ends in "refused" and some words must get an error with those words. Without
// the macro REFUSED, the right forms must compile.
#include <kunci/asio.hpp>
#include <kunci/callback.hpp>
#include <kunci/locks.hpp>

#include <asio/use_future.hpp>

#include <algorithm>
#include <chrono>
#include <coroutine>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <type_traits>
#include <utility>
#include <vector>

using namespace std::chrono_literals;

void work();
bool charge();
int count();
std::string name();
const int* find();
std::unique_ptr<int> make();
std::optional<int> receipt();
std::optional<bool> vote();
std::error_code save();
asio::awaitable<bool> charge_later();
asio::awaitable<int> count_later();
void take(std::optional<kunci::LockGuard> guard);

struct Task {
    struct promise_type {  // NOLINT(readability-identifier-naming): as the language wants it
        static Task get_return_object() { return {}; }
        static std::suspend_never initial_suspend() { return {}; }
        static std::suspend_never final_suspend() noexcept { return {}; }
        static void return_void() {}
        static void unhandled_exception() {}
    };
};

#ifdef REFUSED

void guards_without_a_name(kunci::LockOperations& locks, std::error_code& error, bool wanted) {
    if (locks.try_lock("k")) work();                     // refused: has no name
    if (!locks.try_lock("k")) return;                    // refused: has no name
    while (!locks.try_lock("k")) work();                 // refused: has no name
    if (wanted && locks.try_lock("k")) work();           // refused: has no name
    if (static_cast<bool>(locks.try_lock("k"))) work();  // refused: has no name
    if (locks.try_lock("k").has_value()) work();         // refused: has no name
    if (locks.try_lock("k") != std::nullopt) work();     // refused: has no name
    if (std::nullopt == locks.try_lock("k")) return;     // refused: has no name
    if (locks.try_lock("k", {}, error)) work();          // refused: has no name
    if (locks.lock("k", {}, error)) work();              // refused: has no name
    if (locks.try_lock_all({"a", "b"})) work();          // refused: has no name
    if (locks.try_lock_all({"a"}, {}, error)) work();    // refused: has no name
    if (locks.lock_all({"a"}, {}, error)) work();        // refused: has no name
    if (locks.try_lock("k")->held()) work();             // refused: has no name
    locks.try_lock("k") ? work() : void();               // refused: has no name
}

asio::awaitable<void> awaited_on_asio(kunci::AsyncLockOperations& locks, std::error_code& error,
                                      const std::vector<std::string>& keys) {
    if (co_await locks.try_lock("k")) work();                              // refused: has no name
    if (!co_await locks.try_lock("k", {}, asio::use_awaitable)) work();    // refused: has no name
    if (co_await locks.lock("k", {}, error)) work();                       // refused: has no name
    if (co_await locks.try_lock_all(keys)) work();                         // refused: has no name
    if (co_await locks.lock_all(keys, {}, error)) work();                  // refused: has no name
    if (locks.try_lock("k", {}, asio::use_future).get()) work();           // refused: has no name
    if (co_await locks.try_with_lock("k", {}, charge_later)) work();       // refused: .value_or(false)
    if (co_await locks.with_lock("k", {}, charge_later, error)) work();    // refused: .value_or(false)
    if (co_await locks.try_with_lock_all(keys, {}, charge_later)) work();  // refused: .value_or(false)
}

Task awaited_anywhere(kunci::CallbackLockClient& locks, const std::vector<std::string>& keys) {
    if (co_await locks.try_lock("k")) work();        // refused: has no name
    if (!co_await locks.try_lock_all(keys)) work();  // refused: has no name
}

void results_that_are_true_or_false(kunci::LockOperations& locks, std::error_code& error) {
    const auto named = locks.try_with_lock("k", {}, charge);
    const auto nested = [&] { return locks.try_with_lock("b", {}, charge); };
    if (named) work();                                       // refused: .value_or(false)
    if (!locks.try_with_lock("k", {}, charge)) work();       // refused: .value_or(false)
    if (locks.with_lock("k", {}, charge, error)) work();     // refused: .value_or(false)
    if (locks.try_with_lock_all({"a"}, {}, charge)) work();  // refused: .value_or(false)
    if (locks.try_with_lock("k", {}, receipt)) work();       // refused: .value_or(false)
    if (locks.try_with_lock("k", {}, vote)) work();          // refused: .value_or(false)
    if (locks.try_with_lock("k", {}, find)) work();          // refused: .value_or(false)
    if (locks.try_with_lock("k", {}, make)) work();          // refused: .value_or(false)
    if (locks.try_with_lock("k", {}, save)) work();          // refused: .value_or(false)
    if (locks.try_with_lock("a", {}, nested)) work();        // refused: .value_or(false)
    if (locks.with_lock("a", {}, nested)) work();            // refused: .value_or(false)
}

void chained_results(kunci::LockOperations& locks) {
    const auto named = locks.try_with_lock("k", {}, charge);
    const auto other = [&] { return locks.try_with_lock("b", {}, charge); };
    const auto next = [&](bool) { return other(); };
    const auto guard = [&](bool) { return locks.try_lock("b"); };
    if (named.or_else(vote)) work();                                  // refused: .value_or(false)
    if (locks.try_with_lock("k", {}, charge).or_else(other)) work();  // refused: .value_or(false)
    if (named.transform(std::logical_not{})) work();                  // refused: .value_or(false)
    if (other().transform([](bool) { return make(); })) work();       // refused: .value_or(false)
    if (named.transform(next)) work();                                // refused: .value_or(false)
    if (named.and_then(next)) work();                                 // refused: .value_or(false)
    if (named.and_then(guard)) work();                                // refused: has no name
}

void deduced_optionals(kunci::LockOperations& locks) {
    const std::optional assigned = locks.try_lock("k");                 // refused: true for a busy lock
    const std::optional braced{locks.try_lock_all({"a"})};              // refused: true for a busy lock
    const std::optional result = locks.try_with_lock("k", {}, charge);  // refused: true for a busy lock
}

#else

std::optional<kunci::LockGuard> guards(kunci::LockOperations& locks, bool wanted) {
    if (const auto guard = locks.try_lock("k")) work();
    if (const auto& guard = locks.try_lock("k"); guard && guard->held() && (*guard).held()) work();
    if (const std::optional<kunci::LockGuard> guard = locks.try_lock("k")) work();
    if (locks.try_lock("k").was_free()) work();
    std::optional<kunci::LockGuard> kept{locks.try_lock("k")};
    auto guard = locks.try_lock("k");
    if (!guard || guard == std::nullopt || std::nullopt != guard || !guard.has_value())
        guard = locks.lock("k");
    while (!(guard = locks.try_lock("k"))) std::swap(guard, kept);
    guard = std::exchange(kept, locks.try_lock("k"));
    guard = std::nullopt;
    guard = {};
    take(wanted ? locks.try_lock("k") : std::nullopt);
    take(wanted ? locks.try_lock("k") : std::optional<kunci::LockGuard>{});
    std::vector<kunci::LockGuard> all;
    all.push_back(*locks.try_lock("k"));
    all.push_back(locks.try_lock("k").value());
    if (std::ranges::all_of(all, &kunci::LockGuard::held)) return guard;
    const std::function<std::optional<kunci::LockGuard>()> later = [&] { return locks.try_lock("k"); };
    return wanted ? later() : locks.try_lock("k");
}

std::optional<bool> results(kunci::LockOperations& locks) {
    if (locks.try_with_lock("k", {}, work) && locks.try_with_lock("k", {}, count)) work();
    if (locks.try_with_lock("k", {}, name) && locks.with_lock("k", {}, charge)) work();
    if (locks.try_with_lock("k", {}, charge).value_or(false)) work();
    auto named = locks.try_with_lock("k", {}, charge);
    const std::optional<bool> assigned = locks.try_with_lock("k", {}, charge);
    const std::optional<bool> braced{locks.try_with_lock("k", {}, charge)};
    if (named.has_value() && *named && named == true && named != std::nullopt) named = false;
    if (named == assigned || braced != named) named = assigned;
    named = std::nullopt;
    return locks.try_with_lock("k", {}, charge);
}

std::optional<bool> chained_results(kunci::LockOperations& locks) {
    const auto named = locks.try_with_lock("k", {}, charge);
    const auto other = [&] { return locks.try_with_lock("b", {}, charge); };
    if (named.or_else(other).or_else(vote).value_or(false)) work();
    if (named.transform([](bool) { return count(); })) work();
    if (named.and_then([](bool) { return receipt(); })) work();
    if (named.and_then([&](bool) { return other(); }).value_or(false)) work();
    if (const auto guard = named.and_then([&](bool) { return locks.try_lock("b"); })) work();
    named.or_else(vote);
    return named.transform(std::logical_not{});
}

/// Keeps a result as tasks and retry loops do.
template <typename Function>
std::invoke_result_t<Function> through_an_optional(Function function) {
    std::optional<std::invoke_result_t<Function>> kept;
    kept.emplace(function());
    kept = std::nullopt;
    if (!kept) kept = function();
    return std::move(*kept);
}

void nested(kunci::LockOperations& locks) {
    const auto inner_guard = [&] { return locks.try_lock("b"); };
    const auto inner_result = [&] { return locks.try_with_lock("b", {}, charge); };
    if (const auto guard = locks.with_lock("a", {}, inner_guard)) work();
    if (const auto guard = locks.try_with_lock("a", {}, inner_guard); guard.has_value() && *guard) work();
    if (locks.with_lock("a", {}, inner_result).value_or(false)) work();
    if (locks.try_with_lock("a", {}, inner_result).value_or(false).value_or(false)) work();
    if (const auto guard = through_an_optional(inner_guard)) work();
    if (through_an_optional(inner_result).value_or(false)) work();
}

asio::awaitable<std::optional<kunci::AsyncLockGuard>> on_asio(kunci::AsyncLockOperations& locks) {
    if (const auto guard = co_await locks.try_lock("k")) work();
    if (const auto guard = co_await locks.try_lock("k", {}, asio::use_awaitable)) work();
    if ((co_await locks.try_lock("k")).was_free() && co_await locks.try_with_lock("k", {}, count_later))
        work();
    if (co_await locks.with_lock("k", {}, charge_later)) work();
    const auto inner = [&] { return locks.try_with_lock("b", {}, charge_later); };
    if ((co_await locks.with_lock("a", {}, inner)).value_or(false)) work();
    if ((co_await locks.try_with_lock("a", {}, inner)).has_value()) work();
    locks.with_lock("a", {}, inner, [](const std::exception_ptr&, std::optional<bool>) {});
    locks.try_lock("k", {}, [](std::error_code, std::optional<kunci::AsyncLockGuard>) {});
    locks.try_with_lock("k", {}, charge_later, [](const std::exception_ptr&, std::optional<bool>) {});
    co_return co_await locks.try_lock("k");
}

Task anywhere(kunci::CallbackLockClient& locks) {
    if (const std::optional<kunci::CallbackLockGuard> guard = co_await locks.try_lock("k")) work();
    locks.try_lock("k", {}, [](const kunci::CallbackError&, std::optional<kunci::CallbackLockGuard>) {});
}

#endif
