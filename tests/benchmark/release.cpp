// What a release costs by the server's own command, and by a script. See --help.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "judge.hpp"
#include "one_core.hpp"
#include "program.hpp"
#include "runs.hpp"
#include "server.hpp"
#include "support/locks_on_redis.hpp"
#include "times.hpp"

#include <cstddef>
#include <iomanip>
#include <iostream>
#include <stdexcept>
#include <string>
#include <string_view>

namespace kunci::benchmark {
namespace {

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_release [--quick]

Three clients take turns on one server, all on one core. Each takes a free lock and releases it. The table gives the
microseconds of the release alone, and the number of scripts that the server ran for each:

  script       hand_off = false, and an account that may not send DELEX or DELIFEQ
  hand_off     the default options; this script also looks for waiters
  own command  hand_off = false; it must run no script, and take no longer than the first row

The last row needs Valkey 9 or Redis 8.4: name its server program in KUNCI_TEST_REDIS_SERVER.
--quick only shows that it runs.
)";

constexpr double bound = 1;

/// One row of the table.
class Releaser {
  public:
    Releaser(std::string_view name, const test::RedisServer& server, const std::string& user, bool hand_off)
        : name_{name},
          server_{server},
          locks_{HiredisConnection{"redis://" + user + ":sesame@127.0.0.1:" + std::to_string(server.port())},
                 {.operation_timeout = patient.operation_timeout, .hand_off = hand_off}} {
        test::warm_up(locks_);
    }

    void run(int cycles) {
        const std::size_t before = scripts_so_far();
        TimesInUs times;
        for (int i = 0; i < cycles; ++i) {
            LockToken token = locks_.acquire("k");
            if (!times.measure([&] { return locks_.release(token); }))
                throw std::runtime_error("the lock was not ours");
        }
        runs_.add(times.p50());
        scripts_ += scripts_so_far() - before;
        releases_ += cycles;
    }

    [[nodiscard]] bool keeps_bounds(const Releaser& script) const {
        return scripts_ == 0 && runs_.ratio_to(script.runs_) <= bound;
    }

    /// Prints the cells up to the bound.
    void print(const Releaser& script) const {
        std::cout << "| " << name_ << " | " << runs_ << " | " << static_cast<double>(scripts_) / releases_
                  << " | " << runs_.ratio_to(script.runs_) << " | ";
    }

  private:
    [[nodiscard]] std::size_t scripts_so_far() const {
        return server_.executed("evalsha") + server_.executed("eval");
    }

    std::string_view name_;
    const test::RedisServer& server_;
    test::Locks locks_;
    Runs runs_;
    std::size_t scripts_ = 0;
    int releases_ = 0;
};

/// Makes the accounts "full" and "scripted". Returns whether the server has a command that the second lacks.
bool make_accounts(const test::RedisServer& server) {
    for (const char* user : {"full", "scripted"})
        server.command({"ACL", "SETUSER", user, "on", ">sesame", "+@all", "~*"});
    const auto forbids = [&](const char* rule) {
        return server.cli({"ACL", "SETUSER", "scripted", rule}) == "OK";
    };
    const bool has_delex = forbids("-delex");
    return forbids("-delifeq") || has_delex;
}

bool measure(bool quick) {
    stay_on_one_core();
    const test::RedisServer server;
    const bool has_command = make_accounts(server);
    Releaser script{"script", server, "scripted", false};
    Releaser hand_off{"hand_off", server, "full", true};
    Releaser command{"own command", server, "full", false};
    for (int round = 0; round < (quick ? 1 : 41); ++round) {
        for (Releaser* each : {&script, &hand_off, &command}) each->run(quick ? 20 : 1000);
    }

    std::cout << std::fixed << std::setprecision(2)
              << "| release by | median | min | max | scripts | to script | bound | |\n"
                 "|---|---|---|---|---|---|---|---|\n";
    for (const Releaser* each : {&script, &hand_off}) {
        each->print(script);
        std::cout << "| |\n";
    }
    Judge judge;
    if (has_command) {
        command.print(script);
        std::cout << bound << " | " << judge.judge(command.keeps_bounds(script)) << " |\n";
    } else {
        std::cout << "| own command | | | | | | | needs Valkey 9 or Redis 8.4 |\n";
    }
    return judge.all_kept();
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_release", usage, {argv + 1, argv + argc}, measure);
}
