// How a busy service fares, whose many callers share one client. See --help.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "callers.hpp"
#include "calls.hpp"
#include "crowd.hpp"
#include "own_cpu_time.hpp"
#include "program.hpp"
#include "server.hpp"
#include "support/raw_client.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"
#include "times.hpp"
#include "turns.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iomanip>
#include <iostream>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace kunci::benchmark {
namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_service [--quick] [SECTION]... [threads | coroutines] [0.1ms | 2ms | 30ms]...

How a busy service fares, whose many callers share one client. Each figure stands beside the ideal one. All
sections run, with both kinds of callers, unless some are named.

These have 100 threads or 10 000 coroutines. They run at each round trip, or at those that are named. They
measure when all is calm, and again 2 s after the server has stood still for 1.3 s.

  exclusive  the turns of an exclusive lock
  readers    how long readers wait, without a writer
  writers    the same beside two writers
  semaphore  the places in use, also with the same callers in 25 clients

The others are:

  scope      how long readers wait whose guards end by scope
  places     a semaphore's turns with short tenures, and beside a client that is farther away
  refusal    how long a refused try takes, before and after a stall
  line       the processor time for 1000 and for 10 000 readers that wait for a writer
  standby    the requests of a client that waits for a lock whose holder stays
  rush       the first turns of 128 and of 1280 clients that begin to wait in the same instant
  lock_all   the round trips to take 1000 free keys, and to release them

A time of "inf" means that no call has returned. --quick only shows that everything runs.

It starts redis-servers of its own, and needs about 10 000 threads and 7000 descriptors.
)";

struct Scale {
    std::size_t threads = 100;
    std::size_t coroutines = 10'000;
    std::size_t short_line = 1000;
    std::size_t small_rush = 128;
    std::size_t keys = 1000;
    milliseconds warm_up = 600ms;
    milliseconds window = 1200ms;  ///< Long enough for a gap, which a busy queue leaves each second.
    milliseconds stall = 1300ms;   ///< Longer than the default `operation_timeout`.
    milliseconds recovery = 2s;
    milliseconds time_for_rush = 3s;
    milliseconds time_for_standby = 6s;
};

constexpr Scale quick_scale{4, 8, 2, 1, 4, 10ms, 20ms, 5ms, 5ms, 20ms, 20ms};

/// Longer than any section.
constexpr Duration for_good = 1h;

struct Kind {
    std::string_view name;
    bool is_blocking;

    [[nodiscard]] std::size_t count(const Scale& scale) const {
        return is_blocking ? scale.threads : scale.coroutines;
    }
    [[nodiscard]] std::unique_ptr<Callers> callers(const std::string& url, std::size_t clients = 1) const {
        if (is_blocking) return std::make_unique<Threads>(url, clients);
        return std::make_unique<Coroutines>(url, clients);
    }
};

struct Distance {
    std::string_view name;
    milliseconds delay;
};

constexpr std::array kinds{Kind{"threads", true}, Kind{"coroutines", false}};
// The relay itself takes about 0.1 ms.
constexpr std::array distances{Distance{"0.1ms", 0ms}, Distance{"2ms", 2ms}, Distance{"30ms", 30ms}};

/// A server at a distance.
class FarServer {
  public:
    explicit FarServer(milliseconds delay) {
        // Only the replies, which are short: the relay keeps at most 64 KiB on their way.
        relay_.delay(test::Relay::Way::to_client, delay, delay);
        auto client = test::RawClient::tcp(relay_.port());
        TimesInMs pings;
        for (int i = 0; i < (delay < 10ms ? 15 : 3); ++i)
            pings.measure([&] { return client.command({"PING"}); });
        round_trip_ = Milliseconds{pings.p50()};
    }

    [[nodiscard]] std::string url() const { return relay_.url(); }
    [[nodiscard]] std::string direct_url() const { return server_.url(); }
    [[nodiscard]] int direct_port() const { return server_.port(); }
    [[nodiscard]] std::size_t requests() const { return relay_.requests(); }
    [[nodiscard]] Milliseconds round_trip() const { return round_trip_; }
    /// A tenure, its release, and the claim of the next holder.
    [[nodiscard]] Milliseconds ideal_turn(Duration tenure) const { return tenure + 2 * round_trip_; }

    void stall(Duration time) {
        server_.pause();
        std::this_thread::sleep_for(time);
        server_.resume();
    }

  private:
    test::RedisServer server_;
    test::Relay relay_{server_.port()};
    Milliseconds round_trip_{};
};

/// Another client, which has the lock and has never queued for it.
class Holder {
  public:
    explicit Holder(const std::string& url) : locks_{HiredisConnection{url}, patient} {}

  private:
    RedisLock locks_;
    const LockGuard guard_ = locks_.lock(Callers::key);
};

void print_row(const auto&... cells) {
    ((std::cout << "| " << cells << ' '), ...);
    std::cout << "|\n";
}

/// Returns when the window is over.
Window window_after(Duration pause, Duration length) {
    const Instant begin = Instant::clock::now() + pause;
    std::this_thread::sleep_until(begin + length);
    return {begin, begin + length};
}

// ---- a steady load, calm and after a stall ----------------------------------------------------------------

constexpr std::string_view columns_of_load =
    "callers | round trip, ms | figure | ideal | calm | after a stall";

/// Takes callers that are at work through a calm time and a stall.
class Course {
  public:
    Course(const Scale& scale, const Kind& kind, FarServer& server)
        : kind_{kind}, round_trip_{server.round_trip()}, calm_{window_after(scale.warm_up, scale.window)} {
        server.stall(scale.stall);
        later_ = window_after(scale.recovery, scale.window);
    }

    void print(std::string_view name, auto ideal, const auto& figure_in) const {
        print_row(kind_.name, round_trip_.count(), name, ideal, figure_in(calm_), figure_in(later_));
    }
    void print_turns(std::string_view name, double ideal, const Calls& calls) const {
        print(name, ideal, [&](Window window) { return calls.turns_a_second(window); });
    }
    /// Prints nothing if there are none.
    void print_failures(const Calls& calls) const {
        const auto failures = [&](Window window) { return calls.count(window, Calls::End::failed); };
        if (failures(calm_) + failures(later_) > 0) print("failed calls", 0, failures);
    }

  private:
    Kind kind_;
    Milliseconds round_trip_;
    Window calm_;
    Window later_;
};

void print_exclusive(const Scale& scale, const Kind& kind, milliseconds delay) {
    FarServer server{delay};
    const Role role{.callers = kind.count(scale), .tenure = 2ms, .spread = scale.warm_up / 2};
    const auto callers = kind.callers(server.url());
    const Calls& calls = callers->add(role);
    const Course course{scale, kind, server};
    course.print_turns("turns a second", 1s / server.ideal_turn(role.tenure), calls);
    course.print_failures(calls);
}

template <std::size_t Writers>
void print_readers(const Scale& scale, const Kind& kind, milliseconds delay) {
    FarServer server{delay};
    constexpr Duration tenure = 20ms;
    // At most 2000 turns a second, so that the processors are not what is measured.
    const Duration period = std::max<Duration>(300ms, 500us * static_cast<Duration::rep>(kind.count(scale)));
    const Role reader{
        .callers = kind.count(scale), .shared = true, .tenure = tenure, .spread = period, .period = period};
    const Role writer{.callers = Writers, .tenure = tenure, .spread = scale.window, .period = scale.window};
    const auto callers = kind.callers(server.url());
    const Calls& reads = callers->add(reader);
    const Calls& writes = callers->add(writer);
    const Course course{scale, kind, server};

    const auto wait = [](const Calls& calls, std::size_t percent) {
        return [&calls, percent](Window window) { return calls.time(window, percent).count(); };
    };
    const double trip = server.round_trip().count();
    const double turn = server.ideal_turn(tenure).count();
    course.print_turns("reads a second", a_second(reader.callers, period), reads);
    course.print("a reader's median wait, ms", trip, wait(reads, 50));
    // A reader just behind a writer waits for the readers that are in, and then for that writer.
    course.print("99th percentile, ms", Writers > 0 ? trip + 2 * turn : trip, wait(reads, 99));
    if (Writers > 0) course.print("a writer's longest wait, ms", trip + turn, wait(writes, 99));
    course.print_failures(reads);
    course.print_failures(writes);
}

void print_semaphore(const Scale& scale, const Kind& kind, milliseconds delay) {
    constexpr std::int64_t places = 50;
    const Role role{
        .callers = kind.count(scale), .limit = places, .tenure = 300ms, .spread = scale.warm_up / 2};
    for (const std::size_t clients : {1U, 25U}) {
        FarServer server{delay};
        const double ideal = places * role.tenure / server.ideal_turn(role.tenure);
        const auto callers = kind.callers(server.url(), clients);
        const Calls& calls = callers->add(role);
        const auto in_use = [&](Window window) { return calls.holders(window, role.tenure); };
        if (clients == 1) {
            const Course course{scale, kind, server};
            course.print("places in use", ideal, in_use);
            course.print_failures(calls);
        } else {
            const Window calm = window_after(scale.warm_up, scale.window);
            print_row(kind.name, server.round_trip().count(), "the same in 25 clients", ideal, in_use(calm),
                      "");
        }
    }
}

// ---- single figures ---------------------------------------------------------------------------------------

void print_scope(const Scale& scale, const Kind& kind) {
    const FarServer server{30ms};
    // They come 6 ms apart, so some release is always on its way.
    const Role role{.callers = 4 * scale.threads,
                    .shared = true,
                    .wait_timeout = 0s,
                    .tenure = scale.window,
                    .spread = 2 * scale.window,
                    .period = 2 * scale.window,
                    .ends_by_scope = true};
    const auto callers = kind.callers(server.url());
    const Calls& calls = callers->add(role);
    const Window window = window_after(role.tenure, role.period);
    const Milliseconds trip = server.round_trip();
    print_row(kind.name, trip.count(), 1, calls.time(window, 50) / trip, calls.time(window, 99) / trip,
              calls.count(window, Calls::End::refused) + calls.count(window, Calls::End::failed));
}

void print_places(const Scale& scale, const Kind& kind) {
    const auto turns_in = [&](std::size_t clients) {
        const FarServer server{30ms};
        const auto callers = kind.callers(server.url(), clients);
        const Calls& calls = callers->add({.callers = scale.threads, .limit = 50, .tenure = 10ms});
        return calls.turns_a_second(window_after(scale.warm_up, scale.window));
    };
    const double in_one = turns_in(1);
    print_row(kind.name, "turns of 10 ms in one client, over those in 25", 1, in_one / turns_in(25));

    const FarServer server{30ms};
    test::Relay longer_way{server.direct_port()};
    longer_way.delay(test::Relay::Way::to_client, 40ms, 40ms);
    const auto near = kind.callers(server.url());
    const auto far = kind.callers(longer_way.url());
    const Role role{.callers = scale.threads, .limit = 50, .tenure = 300ms};
    const Calls& of_near = near->add(role);
    const Calls& of_far = far->add(role);
    const Window window = window_after(scale.warm_up, 5 * scale.window);
    print_row(kind.name, "turns of a client that is 40 ms away, over those of its rival", 1,
              of_far.turns_a_second(window) / of_near.turns_a_second(window));
}

void print_refusal(const Scale& scale, const Kind& kind) {
    FarServer server{2ms};
    const Holder holder{server.direct_url()};
    const auto callers = kind.callers(server.url());
    const Calls& tries = callers->add({.wait_timeout = 0s, .period = 20ms});
    const Window calm = window_after({}, scale.window / 2);
    // Early in the stall, so that their time runs out before its end.
    const Calls& stalled = callers->add({.callers = scale.threads, .wait_timeout = 0s, .period = for_good},
                                        calm.end + scale.stall / 10);
    server.stall(scale.stall);
    const Window later = window_after(scale.recovery, scale.window);
    const Milliseconds trip = server.round_trip();
    print_row(kind.name, trip.count(), 1, tries.time(calm, 50, Calls::End::refused) / trip,
              tries.time(later, 50, Calls::End::refused) / trip, stalled.count({}, Calls::End::failed));
}

void print_line(const Scale& scale, const Kind& kind) {
    std::optional<Milliseconds> of_short_line;
    for (const std::size_t factor : {1U, 10U}) {
        const Role role{.callers = factor * scale.short_line,
                        .shared = true,
                        .tenure = for_good,
                        .spread = scale.warm_up,
                        .period = for_good};
        const test::RedisServer server;
        std::optional<Holder> writer{server.url()};
        const OwnCpuTime cpu;
        const auto before = cpu.now();
        const auto callers = kind.callers(server.url());
        const Calls& calls = callers->add(role);
        std::this_thread::sleep_for(2 * role.spread);
        writer.reset();
        const Instant limit = Instant::clock::now() + 10s;
        while (calls.size() < role.callers && Instant::clock::now() < limit)
            std::this_thread::sleep_for(20ms);
        const Milliseconds time = cpu.now() - before;
        if (!of_short_line) of_short_line = time;
        print_row(kind.name, role.callers, calls.count({}), time.count(), factor, time / *of_short_line);
    }
}

void print_standby(const Scale& scale, const Kind& kind) {
    const FarServer server{0ms};
    const Holder leader{server.direct_url()};
    const auto callers = kind.callers(server.url());
    const Calls& calls = callers->add({.period = for_good});
    std::this_thread::sleep_for(scale.recovery);  // the requests of its arrival do not count
    const std::size_t before = server.requests();
    std::this_thread::sleep_for(scale.time_for_standby);
    if (calls.size() > 0) throw std::runtime_error("the standby has stopped waiting");
    print_row(kind.name, 1, a_second(server.requests() - before, scale.time_for_standby));
}

void print_rush(const Scale& scale, const Kind& kind) {
    for (const std::size_t clients : {scale.small_rush, 10 * scale.small_rush}) {
        const test::RedisServer server;  // the relay is too slow for thousands of connections
        const Role role{.callers = clients, .tenure = 2ms};
        const auto callers = kind.callers(server.url(), clients);
        const Instant begin = Instant::clock::now() + scale.warm_up;  // by then, all threads have started
        const Window window{begin, begin + scale.time_for_rush};
        const Calls& calls = callers->add(role, begin);
        std::this_thread::sleep_until(window.end);
        print_row(kind.name, clients, scale.time_for_rush / role.tenure, calls.count(window),
                  calls.count(window, Calls::End::failed));
    }
}

void print_lock_all(const Scale& scale, const Kind& kind) {
    std::vector<std::string> keys;
    while (keys.size() < scale.keys) keys.push_back("record:" + std::to_string(keys.size()));
    for (const milliseconds delay : {2ms, 30ms}) {
        const FarServer server{delay};
        const auto callers = kind.callers(server.url());
        callers->lock_all({"first", "second"});  // connects, and loads the scripts
        static_cast<void>(callers->release_all());
        TimesInMs taking;
        TimesInMs releasing;
        taking.measure([&] { callers->lock_all(keys); });
        if (!releasing.measure([&] { return callers->release_all(); }))
            throw std::runtime_error("lock_all has lost a key");
        const double trip = server.round_trip().count();
        print_row(kind.name, trip, 1, taking.p50() / trip, releasing.p50() / trip);
        // With a round trip for each key, the next row would take a minute.
        if (Milliseconds{taking.p50() + releasing.p50()} > 1s) return;
    }
}

// ---- the choice of sections -------------------------------------------------------------------------------

/// It has one of the two functions.
struct Section {
    std::string_view name;
    std::string_view title;
    std::string_view columns;
    void (*print)(const Scale&, const Kind&) = nullptr;
    void (*print_at)(const Scale&, const Kind&, milliseconds delay) = nullptr;
};

constexpr std::array sections{
    Section{"exclusive", "An exclusive lock", columns_of_load, nullptr, print_exclusive},
    Section{"readers", "Readers without a writer", columns_of_load, nullptr, print_readers<0>},
    Section{"writers", "Readers beside two writers", columns_of_load, nullptr, print_readers<2>},
    Section{"semaphore", "A semaphore of 50", columns_of_load, nullptr, print_semaphore},
    Section{"scope", "The try of a reader beside guards that end by scope, in round trips",
            "callers | round trip, ms | ideal | median | 99th percentile | tries without a lock",
            print_scope},
    Section{"places", "The turns of a semaphore of 50, at a round trip of 30 ms",
            "callers | figure | ideal | measured", print_places},
    Section{"refusal", "A refused try, in round trips",
            "callers | round trip, ms | ideal | calm | after a stall | tries that failed in the stall",
            print_refusal},
    Section{"line", "Readers that wait for a writer",
            "callers | readers | got in | processor time, ms | ideal ratio | ratio to the short line",
            print_line},
    Section{"standby", "An idle standby", "callers | aim | requests a second", print_standby},
    Section{"rush", "Clients that begin to wait in the same instant",
            "callers | clients | ideal | turns in 3 s | failed calls", print_rush},
    Section{"lock_all", "Many free keys at once, in round trips",
            "callers | round trip, ms | ideal | lock_all | release", print_lock_all}};

/// Returns those of `all` that are named, or all if none is. Takes their names out of `arguments`.
template <typename Choice, std::size_t Size>
std::vector<Choice> choose(const std::array<Choice, Size>& all, Arguments& arguments) {
    std::vector<Choice> chosen;
    for (const Choice& each : all) {
        if (std::erase(arguments, each.name) > 0) chosen.push_back(each);
    }
    if (chosen.empty()) chosen.assign(all.begin(), all.end());
    return chosen;
}

void print_head(const Section& section) {
    std::cout << section.title << ".\n\n| " << section.columns << " |\n|";
    for (auto i = std::ranges::count(section.columns, '|'); i >= 0; --i) std::cout << "---|";
    std::cout << '\n';
}

bool measure(bool quick, Arguments arguments) {
    const auto chosen_sections = choose(sections, arguments);
    const auto chosen_kinds = choose(kinds, arguments);
    auto chosen_distances = choose(distances, arguments);
    if (!arguments.empty())
        throw std::invalid_argument("unknown argument: " + std::string{arguments.front()});
    if (quick) chosen_distances.resize(1);
    allow_all_descriptors();
    widen_futex_table();
    const Scale scale = quick ? quick_scale : Scale{};
    std::cout << std::fixed << std::setprecision(2) << std::unitbuf;
    for (const Section& section : chosen_sections) {
        print_head(section);
        for (const Kind& kind : chosen_kinds) {
            if (section.print != nullptr) {
                section.print(scale, kind);
            } else {
                for (const Distance& each : chosen_distances) section.print_at(scale, kind, each.delay);
            }
        }
        std::cout << '\n';
    }
    return true;
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_service", usage, {argv + 1, argv + argc}, measure);
}
