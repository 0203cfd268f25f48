#pragma once

#include <kunci/testing/simulation/chance.hpp>
#include <kunci/testing/simulation/ghosts.hpp>
#include <kunci/testing/simulation/network.hpp>
#include <kunci/testing/simulation/rules.hpp>
#include <kunci/testing/simulation/simulated_client.hpp>
#include <kunci/testing/simulation/simulated_server.hpp>
#include <kunci/testing/simulation/threads.hpp>
#include <kunci/testing/simulation/timeline.hpp>
#include <kunci/testing/simulation/trace.hpp>
#include <kunci/testing/simulation/world.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <ostream>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace kunci::testing {

/// A world in which nothing is left to chance but by a seed: clients with the real library, servers, and what is between them, on one
/// thread. The same seed always gives the same world. Time passes only while all threads of the clients wait, so hours take
/// milliseconds.
///
///     Simulation simulation{{.servers = 3, .likelihoods = Likelihoods::none()}};
///     simulation.client(0).start([&] {
///         const auto guard = simulation.client(0).locks().lock("job", {.ttl = 10s});
///         simulation.client(0).sleep(1min);
///     });
///     simulation.run();
///
/// Code that runs in it waits by nothing but the locks and `SimulatedClient::sleep`, has a stack of 256 KiB, and uses a guard from one
/// thread, which also ends it. Not thread-safe, but there may be one on each thread.
class Simulation {
  public:
    /// See `watch`.
    using Watch = detail::Rules::Watch;

    /// `trace`: where to tell what happens; it outlives this. Throws `std::invalid_argument` if the world makes no sense.
    explicit Simulation(World world, std::uint64_t seed = 0, std::ostream* trace = nullptr)
        : world_{checked(std::move(world))}, chance_{seed, world_.only}, trace_{timeline_, trace} {
        for (std::uint32_t i = 0; i < world_.servers; ++i)
            servers_.emplace_back(timeline_, i, rate_of(i), 5 * world_.lock.ttl.value(), ahead_of_time(i));
        for (std::uint32_t i = 0; i < world_.clients; ++i) add_client(i);
        network_.watch(&ghosts_);
        plan_mishaps();
        timeline_.plan(world_.duration, [this] {
            trace_.note([](auto& out) { out << "world     nothing goes wrong any more"; });
            network_.calm_down();
        });
    }
    Simulation(const Simulation&) = delete;
    Simulation& operator=(const Simulation&) = delete;
    /// A thread that waits for ever, and its client, are left as they are: they could not be destroyed without it.
    ~Simulation() {
        if (has_run_ && threads_.alive() > 0) static_cast<void>(clients_.release());
    }

    [[nodiscard]] SimulatedClient& client(std::size_t number) { return clients_->at(number); }
    [[nodiscard]] SimulatedServer& server(std::size_t number) { return servers_.at(number); }
    [[nodiscard]] const World& world() const { return world_; }

    /// The true time since the beginning.
    [[nodiscard]] Duration now() const { return timeline_.now(); }
    /// Has something done at that time, by a thread that belongs to no client.
    void at(TimeSpan time, std::function<void()> action) {
        threads_.start_user(elsewhere_, [this, time, act = std::move(action)] {
            if (now() < time) threads_.sleep_until(time);
            act();
        });
    }
    /// Nothing passes between them for so long.
    void cut(std::size_t client, std::size_t server, TimeSpan span) {
        Duration& until = link(client, server).cut_until;
        until = (std::max)(until, timeline_.after(span));
    }
    /// What that client sends to that server from now on comes so much later.
    void delay(std::size_t client, std::size_t server, TimeSpan span) {
        link(client, server).delay = timeline_.after(span) - now();
    }

    /// Lets the world go on until all threads that were started have ended, and then the clients; whoever has not ended by `limit` hangs.
    /// In the end it throws what one of the threads has thrown first. `broken()` tells which rule did not hold. Throws `std::logic_error`
    /// the second time.
    void run(TimeSpan limit = std::chrono::hours{1000}) {
        if (std::exchange(has_run_, true)) throw std::logic_error("kunci: a simulated world runs once");
        if (go_on(limit)) {
            ghosts_.end();
            for (SimulatedClient& each : *clients_) each.start([&each] { each.disconnect(); });
            if (go_on(now() + std::chrono::hours{1})) look_for_remains();
        }
        if (threads_.thrown()) std::rethrow_exception(threads_.thrown());
    }

    /// For as long as it lives, whoever holds `tenure`, a `LockGuard` or a `LockToken` of that client, has to be the only one of those
    /// that are watched, and to be told when he is not any more. The tenure outlives it.
    template <typename Tenure>
    [[nodiscard]] Watch watch(const SimulatedClient& client, const Tenure& tenure) {
        return Watch{rules_, client.machine_, client.clock_, tenure};
    }

    /// The first rule that did not hold, if any: that no thread waits or spins for ever, that nobody leaves a lock behind for ever, and
    /// what `watch` sees to.
    [[nodiscard]] const std::optional<BrokenRule>& broken() const { return rules_.broken(); }
    /// What has gone wrong by itself.
    [[nodiscard]] const std::vector<Mishap>& mishaps() const { return chance_.happened(); }

    // ---- for whoever lives in it ----------------------------------------------------------------------------

    [[nodiscard]] detail::Rules& rules() { return rules_; }
    [[nodiscard]] detail::Chance& chance() { return chance_; }
    [[nodiscard]] detail::Trace& trace() { return trace_; }
    /// From when nothing goes wrong any more; so nothing may be cut by hand then.
    void look_for_ghosts() {
        timeline_.plan(world_.duration, [this] { ghosts_.begin(); });
    }
    /// Whether things still go wrong by themselves.
    [[nodiscard]] bool is_rough() const { return now() < world_.duration; }

  private:
    using Matter = detail::Chance::Matter;

    /// A mishap that is not about a command happens so many times at the most.
    static constexpr std::uint32_t most_of_a_kind = 16;

    [[nodiscard]] static World checked(World world) {
        const auto refuse_if = [](bool wrong, const char* why) {
            if (wrong) throw std::invalid_argument(std::string{"kunci: a simulated world "} + why);
        };
        refuse_if(world.clients == 0 || world.threads == 0 || world.servers == 0,
                  "needs a client, with a thread, and a server");
        refuse_if((std::min)({world.longest_hold, world.longest_break, world.duration}) < Duration::zero(),
                  "cannot last less than no time");
        refuse_if(
            world.shortest_latency <= Duration::zero() || world.longest_latency < world.shortest_latency,
            "needs latencies above 0, the shortest first");
        const Duration patience = (std::min)(world.lock.ttl, world.client.operation_timeout);
        refuse_if(
            patience <= 2 * world.longest_latency,
            "in which longest_latency lets no answer come within ttl and operation_timeout has no locks");
        return world;
    }

    [[nodiscard]] detail::Rate rate_of(std::uint64_t whom) const {
        const double part = 2 * chance_.part(detail::Chance::about(Matter::rate, whom)) - 1;
        return detail::Rate{static_cast<std::int64_t>(part * world_.clock_error * 1'000'000)};
    }
    [[nodiscard]] Duration ahead_of_time(std::uint64_t whom) const {
        return chance_.between(detail::Chance::about(Matter::time_of_day, whom), -world_.time_of_day_error,
                               world_.time_of_day_error);
    }

    /// Some are nearer to each other.
    [[nodiscard]] Duration latency_between(std::uint64_t client, std::uint64_t server) const {
        const std::uint64_t whom = detail::Chance::about(Matter::latency, client, server);
        return (std::min)(chance_.between(whom, world_.shortest_latency, 3 * world_.shortest_latency),
                          world_.longest_latency);
    }

    void add_client(std::uint32_t number) {
        const std::uint64_t whom = world_.servers + number;
        clients_->emplace_back(number, timeline_, threads_, rate_of(whom), ahead_of_time(whom));
        std::vector<detail::Network::Link*> links;
        for (std::uint32_t i = 0; i < world_.servers; ++i) {
            links_.push_back({.machine = &clients_->back().machine_,
                              .client = number,
                              .server = &servers_[i],
                              .server_number = i,
                              .latency = latency_between(number, i)});
            links.push_back(&links_.back());
        }
        clients_->back().connect(network_, links, world_.client);
    }
    [[nodiscard]] detail::Network::Link& link(std::size_t client, std::size_t server) {
        return links_.at(client * world_.servers + server);
    }

    // ---- what goes wrong by itself, but for commands ----------------------------------------------------------

    void plan_mishaps() {
        const Likelihoods& likely = world_.likelihoods;
        for (std::uint32_t i = 0; i < world_.clients; ++i) {
            plan({Mishap::Kind::pause, i}, likely.pause, [this](const Mishap& mishap) { pause(mishap); });
            for (std::uint32_t j = 0; j < world_.servers; ++j) {
                plan({Mishap::Kind::cut, i, j}, likely.cut, [this](const Mishap& mishap) {
                    cut(mishap.client, mishap.server,
                        (std::min)(length_of(mishap, 2), world_.duration - now()));
                });
                plan({Mishap::Kind::moved_name, i, j}, likely.moved_name,
                     [this](const Mishap& mishap) { move_name(mishap); });
            }
        }
        for (std::uint32_t j = 0; j < world_.servers; ++j) {
            plan({Mishap::Kind::crash, Mishap::none, j}, likely.crash,
                 [this](const Mishap& mishap) { crash(mishap); });
            plan({Mishap::Kind::lost_scripts, Mishap::none, j}, likely.lost_scripts,
                 [this](const Mishap& mishap) {
                     server(mishap.server).command({"SCRIPT", "FLUSH"});
                 });
            plan({Mishap::Kind::wrong_time, Mishap::none, j}, likely.wrong_time,
                 [this](const Mishap& mishap) {
                     server(mishap.server).shift_time(length_of(mishap, 2) - world_.lock.ttl.value());
                 });
        }
    }

    /// Each of its kind, as often as it is to be expected.
    void plan(Mishap mishap, double expected, const std::function<void(const Mishap&)>& happen) {
        for (; mishap.number < most_of_a_kind; ++mishap.number) {
            if (!chance_.befalls(mishap, expected / most_of_a_kind)) continue;
            timeline_.plan(chance_.length(mishap, Duration::zero(), world_.duration), [this, mishap, happen] {
                trace_.note([&](auto& out) { out << "world     " << mishap; });
                happen(mishap);
            });
        }
    }
    /// Up to so many TTLs.
    [[nodiscard]] Duration length_of(const Mishap& mishap, int ttls) const {
        return chance_.length(mishap, std::chrono::milliseconds{1}, ttls * world_.lock.ttl.value(), 1);
    }

    void pause(const Mishap& mishap) {
        constexpr double outlasts_a_lease = 0.3;
        const bool is_long = chance_.is_bad(mishap, outlasts_a_lease);
        client(mishap.client).pause(is_long ? length_of(mishap, 3) : length_of(mishap, 1) / 3);
    }

    void move_name(const Mishap& mishap) {
        const auto lead_to = [this, &moved = link(mishap.client, mishap.server)](std::size_t number) {
            moved.server = &server(number % world_.servers);
            ++moved.session;
        };
        lead_to(mishap.server + 1);
        timeline_.plan((std::min)(now() + length_of(mishap, 3), world_.duration),
                       [=] { lead_to(mishap.server); });
    }

    void crash(const Mishap& mishap) {
        SimulatedServer& server = this->server(mishap.server);
        if (!server.is_up()) return;
        server.stop();
        // Its clock may be as slow as others are fast, and what it has granted last counts from then.
        const Duration safe =
            world_.lock.ttl.value() + world_.lock.ttl.value() / 10 + std::chrono::milliseconds{10};
        const bool waits = world_.late_restart && !world_.persistent;
        const Duration away = (waits ? safe : Duration::zero()) + length_of(mishap, 1) / 2;
        timeline_.plan(now() + away, [this, &server, mishap] {
            trace_.note([&](auto& out) { out << "server " << mishap.server << "  is back"; });
            server.start(world_.persistent);
        });
    }

    // -------------------------------------------------------------------------------------------------------------

    void look_for_remains() {
        if (threads_.alive() > 0) rules_.breaks("end", "a guard has outlived the threads of its client");
        for (const SimulatedServer& server : servers_) {
            const std::string_view key = server.find_lasting(world_.client.key_prefix);
            if (!key.empty())
                rules_.breaks("left_behind", std::string{key} + " lives on for ever though nobody has it");
        }
    }

    /// Returns whether all threads that were started have ended.
    bool go_on(Duration limit) {
        for (bool more = true;; more = timeline_.go_on()) {
            threads_.run();
            rules_.check();
            if (threads_.has_spun())
                rules_.breaks("rest", "a thread goes round and round instead of waiting");
            if (threads_.users() == 0) return true;
            if (more && now() <= limit) continue;
            rules_.breaks("end", "a thread waits for something that does not happen");
            return false;
        }
    }

    const World world_;
    detail::Timeline timeline_;
    detail::Chance chance_;
    detail::Trace trace_;
    detail::Threads threads_{timeline_, chance_, stacks()};
    detail::Threads::Machine elsewhere_{.number = Mishap::none};
    bool has_run_ = false;
    detail::Network network_{timeline_, chance_, world_, trace_};
    std::deque<SimulatedServer> servers_;
    std::deque<detail::Network::Link> links_;
    detail::Rules rules_{timeline_, servers_, trace_};
    detail::Ghosts ghosts_{timeline_, rules_, world_};
    std::unique_ptr<std::deque<SimulatedClient>> clients_ = std::make_unique<std::deque<SimulatedClient>>();

    [[nodiscard]] static detail::Stacks& stacks() {
        static thread_local detail::Stacks of_thread;
        return of_thread;
    }
};

}  // namespace kunci::testing
