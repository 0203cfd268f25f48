// What a client has while it does nothing. See --help.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "judge.hpp"
#include "program.hpp"
#include "server.hpp"
#include "support/child_process.hpp"
#include "support/process_facts.hpp"

#include <chrono>
#include <cstddef>
#include <iostream>
#include <stdexcept>
#include <string_view>

namespace kunci::benchmark {
namespace {

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_idle [--quick]

Which threads and descriptors a client has while it does nothing: after its construction (none), after the first lock that
was taken and given back with a token (no thread, and the connection), while the first guard is there, and after it. The
result is 1 if one of the first two has more. --quick changes nothing but that.

It starts a redis-server of its own, or asks the one that KUNCI_REDIS_URL names.
)";

/// What this process has more than at the beginning.
class Growth {
  public:
    struct Bound {
        std::size_t threads, descriptors;
    };

    void print(std::string_view when) const { print_cells(when) << "| |\n"; }
    void print(std::string_view when, Bound bound, Judge& judge) const {
        const bool kept = threads() <= bound.threads && descriptors() <= bound.descriptors;
        print_cells(when) << bound.threads << ", " << bound.descriptors << " | " << judge.judge(kept)
                          << " |\n";
    }

    [[nodiscard]] std::size_t threads() const { return test::threads_of_this_process() - threads_before_; }

  private:
    [[nodiscard]] std::size_t descriptors() const { return test::open_descriptors() - descriptors_before_; }
    std::ostream& print_cells(std::string_view when) const {
        return std::cout << "| " << when << " | " << threads() << " | " << descriptors() << " | ";
    }

    const std::size_t threads_before_ = test::threads_of_this_process();
    const std::size_t descriptors_before_ = test::open_descriptors();
};

bool measure(bool /*quick*/) {
    const Server server;
    Judge judge;
    std::cout << "| | threads | descriptors | bounds | |\n|---|---|---|---|---|\n";
    const Growth growth;
    DistributedLock locks{HiredisConnection{server.url()}, patient};
    growth.print("client constructed", {0, 0}, judge);
    auto token = locks.acquire("token");
    if (!locks.release(token)) throw std::runtime_error("the lock was not ours");
    growth.print("a lock taken and given back", {0, 1}, judge);
    {
        const auto guard = locks.lock("guard");
        // The loss timer starts the third thread, a moment after the lock was granted.
        test::poll_until([&] { return growth.threads() >= 3; }, std::chrono::seconds{1});
        growth.print("a guard is there");
    }
    growth.print("the guard is gone");
    return judge.all_kept();
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_idle", usage, {argv + 1, argv + argc}, measure);
}
