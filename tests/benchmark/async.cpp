// What locks cost on an Asio event loop. See --help.
#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>

#include "asio_by_hand.hpp"
#include "cycle_times.hpp"
#include "judge.hpp"
#include "one_core.hpp"
#include "own_cpu_time.hpp"
#include "program.hpp"
#include "server.hpp"
#include "short_delay.hpp"
#include "spawn.hpp"
#include "support/monitor.hpp"
#include "support/process_facts.hpp"
#include "support/redis_server.hpp"
#include "times.hpp"

#include <asio/io_context.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <functional>
#include <iomanip>
#include <iostream>
#include <list>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::benchmark {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_async [--quick] [--long] [held | lone]

What locks cost on an Asio event loop with one thread. Both parts run, unless one is named.

held: 100 000 coroutines each take a lock with a TTL of 15 s over one HiredisConnection. They begin evenly
over 5 s, because that is how refreshes lie after some minutes. They hold the locks for 30 s, or for 10 minutes
with --long. None may be lost. Holding may take 20 % of a core, and 400 bytes of the heap for each lock. All
must be given back within 3 s. Then the same again, but all begin at once, and the server is stopped for 5 s
in the middle.

lone: how long a coroutine takes to get a free lock and give it back, with server and client on one core. By
hand means the same two commands with co_await on an Asio socket, with a new random token each time. Each run
is a median of many cycles, and the runs take turns. kunci runs over an AsyncConnection on such a socket, and over a
HiredisConnection. All is measured again with a delay of 200 us.

It starts redis-servers of its own. The result is 1 if a bound is missed; on a busy machine that may be the
machine. --quick only shows that everything runs.
)";

using Seconds = std::chrono::duration<double>;

[[nodiscard]] HiredisConnection hiredis_to(int port) {
    return HiredisConnection{"redis://127.0.0.1:" + std::to_string(port)};
}

// ---- many locks -------------------------------------------------------------------------------------------

struct Holding {
    std::size_t locks;
    std::chrono::milliseconds spread;  ///< The acquires begin evenly over this time.
    std::chrono::milliseconds time;
    std::chrono::milliseconds stop;  ///< Of the server, in the middle of `time`.
};

/// Many locks of one client. With its default options, commands time out while the server is stopped.
/// They have no label, so that their memory does not depend on the name of the host.
class Stock {
  public:
    explicit Stock(int port) : locks_{context_.get_executor(), hiredis_to(port), {.label = ""}} {}

    Seconds take(std::size_t count, Duration spread = {}) {
        guards_ = std::vector<AsyncLockGuard>(count);
        return for_all(&Stock::take_one, spread);
    }
    void hold(std::chrono::milliseconds time) {
        context_.restart();
        context_.run_for(time);
    }
    Seconds give_back() { return for_all(&Stock::give_back_one, {}); }

    /// How many locks were not ours any more when they were given back.
    [[nodiscard]] std::size_t lost() const { return lost_; }

  private:
    /// Starts a coroutine for each lock, and returns when all have ended.
    Seconds for_all(Task (Stock::*action)(std::size_t), Duration spread) {
        const TimePoint begun = SteadyClock::now();
        ended_ = 0;
        context_.restart();
        const Duration gap = spread / static_cast<Duration::rep>(guards_.size());
        for (std::size_t i = 0; i < guards_.size(); ++i) {
            spawn(context_, (this->*action)(i));
            const TimePoint next = begun + gap * static_cast<Duration::rep>(i);
            context_.run_for(saturating_until(SteadyClock::now(), next));
        }
        while (ended_ < guards_.size()) context_.run_one();
        return SteadyClock::now() - begun;
    }

    Task take_one(std::size_t index) {
        const std::string key = "stock:" + std::to_string(100'000 + index);
        guards_[index] = co_await locks_.lock(key, {.ttl = 15s});
        ++ended_;
    }
    Task give_back_one(std::size_t index) {
        const bool was_held = guards_[index].held();
        const bool was_ours = co_await guards_[index].release();
        if (!was_held || !was_ours) ++lost_;
        ++ended_;
    }

    asio::io_context context_;
    AsyncDistributedLock locks_;
    std::vector<AsyncLockGuard> guards_;
    std::size_t ended_ = 0;
    std::size_t lost_ = 0;
};

void measure_held(const Holding& holding, Judge& judge) {
    test::RedisServer server;
    const OwnCpuTime cpu_time;
    Stock stock{server.port()};
    stock.take(1);  // what the client has once is not counted
    stock.give_back();
    const auto bytes_before = static_cast<double>(test::allocated_bytes());
    const Seconds taking = stock.take(holding.locks, holding.spread);

    const auto cpu_before = cpu_time.now();
    const TimePoint begun = SteadyClock::now();
    stock.hold((holding.time - holding.stop) / 2);
    if (holding.stop > 0ms) {
        server.pause();
        stock.hold(holding.stop);
        server.resume();
    }
    stock.hold((holding.time - holding.stop) / 2);
    const double percent = 100 * (Seconds{cpu_time.now() - cpu_before} / (SteadyClock::now() - begun));
    const double bytes =
        (static_cast<double>(test::allocated_bytes()) - bytes_before) / static_cast<double>(holding.locks);
    const Seconds giving_back = stock.give_back();
    const auto keys_left = static_cast<double>(server.command({"DBSIZE"}).integer());

    const auto row = [&](std::string_view what, int decimals, double value, double most) {
        std::cout << "| " << what << " | " << std::setprecision(decimals) << value << " | "
                  << std::setprecision(0) << most << " | " << judge.judge(value <= most) << " |\n";
    };
    std::cout << std::setprecision(1) << holding.locks << " locks held for " << Seconds{holding.time}.count()
              << " s";
    if (holding.stop > 0ms)
        std::cout << ", with the server stopped for " << Seconds{holding.stop}.count() << " s";
    std::cout << ".\n\n| | | bound | |\n|---|---|---|---|\n"
              << "| seconds to take all | " << std::setprecision(2) << taking.count() << " | | |\n";
    row("locks lost", 0, static_cast<double>(stock.lost()), 0);
    row("per cent of a core, while holding", 1, percent, 20);
    row("bytes on the heap, each lock", 0, bytes, 400);
    row("seconds to give all back", 2, giving_back.count(), 3);
    row("keys left", 0, keys_left, 0);
    std::cout << '\n' << std::flush;
}

// ---- one lock ---------------------------------------------------------------------------------------------

constexpr std::string_view lone_key = "benchmark";

Task with_guard(AsyncLockOperations& locks) {
    auto guard = co_await locks.lock(lone_key);
    const bool was_ours = co_await guard.release();
    if (!was_ours) throw std::runtime_error("the lock was not ours");
}

Task no_work() {
    co_return;
}

Task repeat(const std::function<Task()>& cycle, int cycles, TimesInUs& times) {
    for (int i = 0; i < cycles; ++i) {
        const auto stopwatch = times.start();
        co_await cycle();
    }
}

/// Compares kunci with the same commands by hand, over links with one delay.
class Lone {
  public:
    Lone(std::chrono::microseconds delay, const Scale& scale) : delay_{delay}, scale_{scale} {
        for (const auto& script : {kunci::detail::scripts::release, kunci::detail::scripts::hand_over})
            server_.command({"SCRIPT", "LOAD", script.text});
    }

    void measure(double bound_over_socket, double bound_over_hiredis, Judge& judge) {
        AsioByHand by_hand{context_, new_link(), patient.key_prefix + std::string{lone_key}};
        AsyncDistributedLock socket{context_.get_executor(), SocketConnection{context_, new_link()}, patient};
        AsyncDistributedLock hiredis{context_.get_executor(), hiredis_to(new_link()), patient};
        // Each has its own baseline, because only a connection that can subscribe hands locks over.
        compare(" over an AsyncConnection",
                {client("by hand", [&] { return by_hand.cycle(false); }),
                 client(
                     "lock, release", [&] { return with_guard(socket); }, bound_over_socket)},
                judge);
        compare(" over a HiredisConnection",
                {client("by hand", [&] { return by_hand.cycle(true); }),
                 client(
                     "lock, release", [&] { return with_guard(hiredis); }, bound_over_hiredis),
                 client("with_lock", [&] { return hiredis.with_lock(lone_key, {}, no_work()); })},
                judge);
    }

  private:
    /// Returns the port for one more connection.
    [[nodiscard]] int new_link() {
        return delay_ > 0us ? links_.emplace_back(server_.port(), delay_).port() : server_.port();
    }

    [[nodiscard]] Client client(std::string_view name, const std::function<Task()>& cycle,
                                std::optional<double> bound = {}) {
        const auto run = [this, cycle](int cycles) {
            TimesInUs times;
            spawn(context_, repeat(cycle, cycles, times));
            context_.restart();
            context_.run();
            return times.p50();
        };
        return {name, run, bound};
    }

    void compare(std::string what, const std::vector<Client>& clients, Judge& judge) const {
        const auto by_hand = commands_of(clients.front());
        for (const Client& each : clients) {
            if (commands_of(each) != by_hand)
                throw std::runtime_error(std::string{each.name} + what +
                                         " sends other commands than by hand");
        }
        if (delay_ > 0us) what += ", with a delay of " + std::to_string(delay_.count()) + " us";
        measure_times(what, clients, scale_, judge);
        std::cout << '\n' << std::flush;
    }

    /// Returns what the server gets in one cycle, without the token.
    [[nodiscard]] std::vector<std::vector<std::string>> commands_of(const Client& client) const {
        client.run(1);  // connects
        test::Monitor monitor{server_};
        client.run(1);
        auto commands = monitor.stop();
        const std::string token = commands.at(0).at(2);
        for (auto& each : commands) std::erase(each, token);
        return commands;
    }

    const std::chrono::microseconds delay_;
    const Scale scale_;
    const test::RedisServer server_;
    std::list<ShortDelay> links_;
    asio::io_context context_;  // after the links, because it may own a client until its end
};

bool measure(bool quick, const Arguments& others) {
    for (const std::string_view each : others) {
        if (each != "--long" && each != "held" && each != "lone")
            throw std::invalid_argument("unknown argument: " + std::string{each});
    }
    const auto has = [&](std::string_view word) { return std::ranges::count(others, word) > 0; };
    Judge judge;
    std::cout << std::fixed;
    if (has("held") || !has("lone")) {
        const Holding holding =
            quick ? Holding{50, 50ms, 200ms, 100ms} : Holding{100'000, 5s, has("--long") ? 600s : 30s, 5s};
        measure_held({holding.locks, holding.spread, holding.time, 0ms}, judge);
        measure_held({holding.locks, 0ms, holding.time, holding.stop}, judge);
    }
    if (has("lone") || !has("held")) {
        stay_on_one_core();  // this part comes last, because that is for good
        std::cout << std::setprecision(3);
        const Scale brief{.runs = 1, .cycles = 20};
        Lone{0us, quick ? brief : Scale{}}.measure(1.35, 1.4, judge);
        Lone{200us, quick ? brief : Scale{.cycles = 300}}.measure(1.1, 1.1, judge);
    }
    return judge.all_kept();
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_async", usage, {argv + 1, argv + argc}, measure);
}
