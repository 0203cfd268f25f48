#pragma once

#include <kunci/observer.hpp>

#include "stress/simulation/workload.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <ostream>
#include <stop_token>
#include <string>
#include <system_error>
#include <utility>

namespace kunci::test {

/// Two to four clients pass a lock on one server around so quickly that their waiters claim ahead. Each seed has one kind of
/// incident. Beside those of `testing::detail::Grants`, the rules are:
/// - "hand_off": the lock passes on within a few round trips and a gap. A waiter that is stuck in its `waiting` event,
///   or long after it has become first, adds a second.
/// - "hot": some grants follow a claim ahead.
class Hot : Workload, Observer {
  public:
    Hot(testing::World world, std::uint64_t seed, std::ostream* trace)
        : Workload{calm(std::move(world)), seed, trace}, dice_{seed} {}

    [[nodiscard]] testing::Schedule run() {
        if (incident_ == Incident::slow_observer) {
            ClientOptions options = world().client;
            options.observer = this;
            simulation_.set_options(victim, options);
        }
        for (std::size_t i = 0; i < clients_; ++i) simulation_.client(i).start([this, i] { live(i); });
        simulation_.look_for_ghosts();
        simulation_.grants().begin();
        run_threads();
        require(simulation_.grants().ahead() > 0, "hot", "no grant has followed a claim ahead");
        return result();
    }

  private:
    enum class Incident {
        visitors,       // the victim's calls may give up, and further ones come with other labels and ttls
        flushes,        // the same, and the server loses the key just after it has granted it
        restart,        // the server loses its keys, and is back at once
        frozen,         // the victim, at the end of a long tenure of another client
        slow_observer,  // of the victim
        count
    };

    static constexpr std::size_t victim = 0;
    static constexpr Duration latency = std::chrono::milliseconds{4};
    static constexpr Duration round_trip = 2 * latency;
    static constexpr Duration gap = std::chrono::milliseconds{57};
    static constexpr Duration time_stuck = std::chrono::seconds{4};
    static constexpr std::size_t turns = 60;

    /// The clocks are exact, so that a lease may not be too long by even one message's way.
    [[nodiscard]] static testing::World calm(testing::World world) {
        world.servers = 1;
        world.clients = 4;
        world.lock.ttl = std::chrono::seconds{3};
        world.lock.wait_timeout = std::chrono::minutes{1};
        world.lock.fencing = false;
        world.client.drift_factor = 0;
        world.duration = Duration::zero();
        world.likelihoods = testing::Likelihoods::none();
        world.shortest_latency = world.longest_latency = latency;
        world.clock_error = 0;
        return world;
    }

    void live(std::size_t number) {
        const bool has_visitors = incident_ == Incident::visitors || incident_ == Incident::flushes;
        while (experience_.acquired < turns) {
            LockOptions options = world().lock;
            if (has_visitors && number == victim && dice_.one_in(3)) options.cancel = cancel_soon();
            hold_lock(number, options);
            simulation_.client(number).sleep(dice_.between({}, round_trip));
        }
    }

    void hold_lock(std::size_t number, const LockOptions& options) {
        testing::SimulatedClient& client = simulation_.client(number);
        std::error_code error;
        const auto guard = client.locks().lock(name, options, error);
        if (!guard) return;
        simulation_.grants().note(guard->token());
        const auto watch = simulation_.watch(client, *guard, options);
        check_hand_off();
        ++experience_.acquired;
        client.sleep(dice_.between({}, 3 * round_trip));
        if (experience_.acquired >= first_incident_) cause_incident(number);
        free_since_ = simulation_.now();
    }

    /// The last turns go to whoever is left.
    void check_hand_off() {
        if (experience_.acquired == 0 || experience_.acquired >= turns) return;
        if (incident_ == Incident::flushes || incident_ == Incident::restart) return;
        const Duration idle = simulation_.now() - free_since_;
        const Duration usual = 8 * round_trip + gap;
        if (idle <= usual) return;
        // An unheard turn may lie between two gaps.
        require(std::exchange(may_miss_turn_, false) && idle <= usual + gap + std::chrono::seconds{1},
                "hand_off", "the lock has stood idle for " + in_words(idle));
    }

    /// `holder` is about to release the lock.
    void cause_incident(std::size_t holder) {
        if (incident_ == Incident::visitors || incident_ == Incident::flushes) send_visitor();
        // A message takes up to a quarter more than the latency of its link.
        if (incident_ == Incident::flushes && dice_.one_in(3))
            simulation_.at(simulation_.now() + latency * 5 / 4 + Duration{1},
                           [this] { simulation_.flush(0); });
        if (incident_ == Incident::restart && dice_.one_in(8)) {
            // Without a stop, the subscriptions stay. Or each waiter would meet the grace before it listens again.
            simulation_.server(0).note_wipe();
            simulation_.server(0).start(false);
        }
        if (incident_ == Incident::frozen && holder != victim && !std::exchange(has_happened_, true)) {
            simulation_.client(holder).sleep(std::chrono::milliseconds{100});
            simulation_.client(victim).pause(time_stuck);
            may_miss_turn_ = true;
        }
    }

    void send_visitor() {
        if (!dice_.one_in(3)) return;
        LockOptions options = world().lock;
        if (dice_.one_in(3)) options.label = "visitor";
        if (dice_.one_in(3)) options.ttl = 2 * options.ttl.value();
        options.cancel = cancel_soon();
        testing::SimulatedClient& client = simulation_.client(victim);
        client.start([this, &client, options, delay = dice_.between({}, round_trip)] {
            client.sleep(delay);
            hold_lock(victim, options);
        });
    }

    [[nodiscard]] std::stop_token cancel_soon() {
        const std::stop_source source;
        simulation_.at(simulation_.now() + dice_.between({}, 12 * round_trip),
                       [stop = source]() mutable { stop.request_stop(); });
        return source.get_token();
    }

    void on_event(const Event& event) override {
        if (event.kind != Event::Kind::waiting || experience_.acquired < first_incident_ ||
            std::exchange(has_happened_, true))
            return;
        may_miss_turn_ = true;
        simulation_.client(victim).sleep(time_stuck);
    }

    /// On an event loop, a slow observer stops the loop.
    [[nodiscard]] Incident any_incident() {
        const auto drawn = static_cast<Incident>(dice_.below(static_cast<std::size_t>(Incident::count)));
        return drawn == Incident::slow_observer && world().event_loop ? Incident::visitors : drawn;
    }

    Dice dice_;
    const Incident incident_ = any_incident();
    const std::size_t clients_ = 2 + dice_.below(world().clients - 1);
    const std::size_t first_incident_ = 16 + dice_.below(8);  // by then the lock is hot
    Duration free_since_{0};
    bool has_happened_ = false;
    bool may_miss_turn_ = false;
};

}  // namespace kunci::test
