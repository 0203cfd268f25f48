// A user's simulation can stall a server, flush it, and restart it without its data.
#include <kunci/testing/simulation.hpp>

#include <cassert>
#include <chrono>
#include <cstddef>

using namespace std::chrono_literals;

namespace c4a466b {

using kunci::testing::SimulatedClient;
using kunci::testing::Simulation;

static_assert(kunci::HeartbeatConnection<kunci::testing::SimulatedConnection>);
static_assert(kunci::CancellableConnection<kunci::testing::SimulatedConnection>);

/// Runs `scenario` on the only client of a world without random faults.
void simulate_on(std::size_t servers, void (*scenario)(Simulation&, SimulatedClient&)) {
    Simulation simulation{{.servers = servers,
                           .clients = 1,
                           .lock = {.ttl = 30s},
                           .client = {.operation_timeout = 2s},
                           .likelihoods = kunci::testing::Likelihoods::none()}};
    bool has_ended = false;
    simulation.client(0).start([&] {
        scenario(simulation, simulation.client(0));
        has_ended = true;
    });
    simulation.run();
    assert(has_ended && !simulation.broken());
}

void a_stalled_server_answers_late(Simulation& simulation, SimulatedClient& client) {
    simulation.stall(0, 1s);
    assert(client.locks().try_lock("a", simulation.world().lock));
    assert(simulation.now() >= 1s);
}

void a_guard_learns_of_a_flush(Simulation& simulation, SimulatedClient& client) {
    const kunci::LockGuard guard = client.locks().lock("a", simulation.world().lock);
    const Simulation::Watch watch = simulation.watch(client, guard);
    simulation.flush(0);
    client.sleep(3s);  // the first refresh is due after 10 s
    assert(!guard.held() && guard.stop_token().stop_requested());
}

void a_server_restarts_without_its_keys(Simulation& simulation, SimulatedClient& client) {
    kunci::testing::SimulatedServer& server = simulation.server(0);
    server.command({"SET", "key", "value"});
    simulation.restart_empty(0, 1s);
    assert(!server.is_up());
    client.sleep(2s);
    assert(server.is_up() && server.command({"GET", "key"}) == kunci::Reply::nil());
}

void a_redlock_outlasts_one_flush_after_another(Simulation& simulation, SimulatedClient& client) {
    kunci::LockGuard guard = client.locks().lock("a", simulation.world().lock);
    for (std::size_t server = 0; server < 3; ++server) {
        client.sleep(5s);
        simulation.flush(server);
    }
    client.sleep(1min);
    assert(guard.held() && guard.release());
}

}  // namespace c4a466b

int main() {
    c4a466b::simulate_on(1, c4a466b::a_stalled_server_answers_late);
    c4a466b::simulate_on(1, c4a466b::a_guard_learns_of_a_flush);
    c4a466b::simulate_on(1, c4a466b::a_server_restarts_without_its_keys);
    c4a466b::simulate_on(3, c4a466b::a_redlock_outlasts_one_flush_after_another);
    return 0;
}
