// What a lock costs one thread that nobody disturbs. See --help.
#include "beside.hpp"
#include "counting.hpp"
#include "cycle_times.hpp"
#include "judge.hpp"
#include "one_core.hpp"
#ifdef KUNCI_TLS
#include "over_tls.hpp"
#endif
#include "program.hpp"
#include "registering.hpp"
#include "server.hpp"
#include "stranger.hpp"
#include "times.hpp"
#include "ways.hpp"

#include <functional>
#include <iomanip>
#include <iostream>
#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::benchmark {
namespace {

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_lone [--quick] [--beside NAME=COMMAND]...

How long one thread takes to get a free lock and give it back, server and client on one core: by hand with hiredis, also
with a random token from the operating system, which no lock can do without; with a token of kunci; with a guard that keeps
the lock alive. Each run is a median of many cycles; the runs take turns, and each is measured by the one by hand that went
before it.

The same over TLS, where by hand means with OpenSSL alone.

Then what repeats on any machine: the instructions that a cycle executes in user space, counted by callgrind if there is
valgrind, and its allocations on the heap after the first cycle (none with a token).

Last, how long it takes to have a lock kept alive by the refresher and to end that (at most 0.2 us).

--beside adds another client to the first table. COMMAND gets the server's URL as its last argument; for each line of its
input, a number of cycles, it prints the median of their times in microseconds. --quick only shows that everything runs.

It starts a redis-server of its own, or asks the one that KUNCI_REDIS_URL names, on whatever core that runs. The result is 1 if
a bound is missed; on a busy machine that may be the machine.
)";

template <typename SomeWays>
double run_here(SomeWays& them, void (SomeWays::*way)(), int cycles) {
    TimesInUs times;
    for (int i = 0; i < cycles; ++i) times.measure([&] { (them.*way)(); });
    return times.p50();
}

/// Those that `--beside` names.
class Strangers {
  public:
    Strangers(const Arguments& arguments, const std::string& url) {
        for (const Beside& each : parse_beside(arguments)) {
            Stranger& added = strangers_.emplace_back(std::string{each.command}, url);
            clients_.push_back({each.name, [&added](int cycles) { return added.run(cycles); }});
        }
    }

    [[nodiscard]] const std::vector<Client>& clients() const { return clients_; }

  private:
    std::list<Stranger> strangers_;
    std::vector<Client> clients_;
};

void measure_over_tls([[maybe_unused]] const Scale& scale, [[maybe_unused]] Judge& judge) {
#ifdef KUNCI_TLS
    WaysOverTls them;
    const auto client = [&](std::string_view name, void (WaysOverTls::*way)(), std::optional<double> bound) {
        return Client{name, [&them, way](int cycles) { return run_here(them, way, cycles); }, bound};
    };
    std::cout << '\n';
    measure_times(
        " over TLS",
        {client("by hand with OpenSSL", &WaysOverTls::by_hand, {}),
         client("acquire, release", &WaysOverTls::token, 1.3), client("lock", &WaysOverTls::guard, {})},
        scale, judge);
#endif
}

/// A table of what each way needs besides time, with a bound for the token.
void print_counts(std::string_view what, const std::function<double(std::string_view way)>& count,
                  double most, Judge& judge) {
    std::cout << "\n| | " << what << " | bound | |\n|---|---|---|---|\n";
    for (const Way& each : ways) {
        const double counted = count(each.name);
        std::cout << "| " << each.name << " | " << counted << " | ";
        if (each.cycle == &Ways::token) {
            std::cout << most << " | " << judge.judge(counted <= most) << " |\n";
        } else {
            std::cout << "| |\n";
        }
        std::cout << std::flush;
    }
}

void measure_counts(const std::string& url, bool quick, Judge& judge) {
    const Counting counting{url};
    print_counts(
        "allocations", [&](auto way) { return counting.allocations(way, quick ? 10 : 1000); }, 0, judge);
    if (quick) return;
    if (!Counting::has_valgrind()) {
        std::cout << "\nThere is no valgrind to count instructions.\n";
        return;
    }
    std::cout << std::setprecision(0);
    print_counts(
        "instructions in user space", [&](auto way) { return counting.instructions(way); }, 6500, judge);
}

void measure_registering(bool quick, Judge& judge) {
    constexpr double most = 0.2;
    const double median = Registering{}.median(quick ? 100 : 100'000);
    std::cout << std::setprecision(2) << "\n| | microseconds | bound | |\n|---|---|---|---|\n"
              << "| to register with the refresher, and cancel that | " << median << " | " << most << " | "
              << judge.judge(median <= most) << " |\n";
}

bool measure(bool quick, const Arguments& others) {
    stay_on_one_core();
    const Server server;
    const Strangers strangers{others, server.url()};
    Ways them{server.url()};
    std::vector<Client> clients;
    for (const Way& each : ways) {
        clients.push_back(
            {each.name, [&](int cycles) { return run_here(them, each.cycle, cycles); }, each.bound});
    }
    clients.insert(clients.end(), strangers.clients().begin(), strangers.clients().end());
    Judge judge;
    std::cout << std::fixed << std::setprecision(2);
    const Scale scale = quick ? Scale{.runs = 1, .cycles = 20} : Scale{};
    measure_times("", std::move(clients), scale, judge);
    measure_over_tls(scale, judge);
    measure_counts(server.url(), quick, judge);
    measure_registering(quick, judge);
    return judge.all_kept();
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_lone", usage, {argv + 1, argv + argc}, measure);
}
