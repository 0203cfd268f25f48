// A connection of the user's own that takes a `Recall` and reads `wire()`, under a Redlock and behind `driver::Submitting`.
#include <kunci/driver/submitting.hpp>
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include <atomic>
#include <cassert>
#include <chrono>
#include <utility>
#include <vector>

using namespace std::chrono_literals;

namespace {

std::atomic<int> recalls_offered{0};

class Checking {
  public:
    explicit Checking(kunci::testing::InMemoryConnection inner) : inner_{std::move(inner)} {}

    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline) {
        assert(command.wire().starts_with('*') && command.wire().ends_with("\r\n"));
        return inner_.execute(command, deadline);
    }
    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline,
                           const kunci::Recall& recall) {
        assert(recall.command().routing_key() == command.routing_key());
        ++recalls_offered;
        return execute(command, deadline);
    }

  private:
    kunci::testing::InMemoryConnection inner_;
};

static_assert(kunci::RecallingConnection<Checking>);
static_assert(kunci::SubmittingConnection<kunci::driver::Submitting<Checking>>);

void take_and_release(kunci::LockOperations& locks) {
    auto guard = locks.lock("report", {.wait_timeout = 10s});
    assert(!locks.try_lock("report"));
    assert(guard.release());
}

}  // namespace

int main() {
    kunci::Clock& clock = kunci::SystemClock::instance();
    kunci::DistributedLock one{Checking{kunci::testing::InMemoryServer{clock}.connect()}};
    take_and_release(one);
    assert(recalls_offered > 0);

    std::vector<Checking> servers;
    for (int i = 0; i < 3; ++i) servers.emplace_back(kunci::testing::InMemoryServer{clock}.connect());
    kunci::Redlock<Checking> three{std::move(servers)};
    take_and_release(three);
    return 0;
}
