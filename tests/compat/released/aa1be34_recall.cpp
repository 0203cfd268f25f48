// A connection that takes its recall as a `const Command&` is still given one. There is no static_assert on
// RecallingConnection here, since a program without one would lose its recalls unnoticed.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include <cassert>
#include <chrono>
#include <system_error>

using namespace std::chrono_literals;
using namespace kunci::testing;

namespace {

/// A SET reaches the server after its deadline, and nothing else gets through. So only a recall can remove the key.
struct LateConnection {
    InMemoryConnection inner;
    ManualClock* clock;

    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline) {
        if (command.name() != "SET")
            return kunci::Fault::not_sent(kunci::Errc::unreachable, "the link is down");
        clock->advance_to(deadline);
        assert(inner.execute(command, deadline + 1s).reply().text() == "OK");
        return kunci::Fault::maybe_executed("no answer in time");
    }

    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline,
                           const kunci::Command& recall) {
        kunci::Outcome outcome = execute(command, deadline);
        if (command.name() == "SET") assert(inner.execute(recall, deadline + 1s).reply().integer() == 1);
        return outcome;
    }
};

/// Hands both on, as a wrapper for logs or metrics does.
struct Wrapper {
    FaultyConnection<LateConnection> inner;

    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline) {
        return inner.execute(command, deadline);
    }
    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline,
                           const kunci::Command& recall) {
        return inner.execute(command, deadline, recall);
    }
};

void a_late_set_is_recalled(kunci::LockOperations& locks, InMemoryServer& server) {
    server.clear_commands();
    std::error_code error;
    assert(!locks.acquire("report", {.ttl = 1h}, error));
    assert(error == kunci::Errc::maybe_executed);
    assert(server.commands().at(0).at(0) == "SET");
    assert(server.command({"EXISTS", "lock:report"}).integer() == 0);
}

}  // namespace

int main() {
    ManualClock clock;
    InMemoryServer server{clock};
    const LateConnection late{server.connect(), &clock};
    kunci::DistributedLock direct{late, clock};
    a_late_set_is_recalled(direct, server);
    kunci::DistributedLock wrapped{Wrapper{FaultyConnection{late, FaultPlan{}}}, clock};
    a_late_set_is_recalled(wrapped, server);
    return 0;
}
