#pragma once

#include <kunci/errc.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/testing/simulation/chance.hpp>
#include <kunci/testing/simulation/rules.hpp>
#include <kunci/testing/simulation/simulated_client.hpp>
#include <kunci/testing/simulation/simulation.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <ostream>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <type_traits>
#include <vector>

namespace kunci::testing {

/// Counts the results that the threads of a simulation got when they tried to use the lock.
struct Experience {
    std::size_t acquired = 0;  ///< Acquires that succeeded.
    std::size_t busy = 0;      ///< Acquires that timed out because another thread held the lock.
    std::size_t failed = 0;    ///< Acquires that failed with any other error, such as no reply.
    std::size_t lost = 0;      ///< Tenures that were lost before the holder had finished its work.
    std::size_t refused = 0;   ///< Uses of the resource that were rejected for a stale fencing token.

    /// Adds the counts of `other` to these.
    Experience& operator+=(const Experience& other) {
        acquired += other.acquired;
        busy += other.busy;
        failed += other.failed;
        lost += other.lost;
        refused += other.refused;
        return *this;
    }
};

namespace detail {

/// The workload of one client thread: acquire the lock, use the resource, release, and repeat. After the
/// faults have stopped, the thread must acquire the lock once more.
class DailyLife {
  public:
    static constexpr std::string_view key = "job";

    DailyLife(Simulation& simulation, std::uint32_t client, std::uint32_t thread, Experience& experience)
        : simulation_{simulation},
          client_{simulation.client(client)},
          client_number_{client},
          thread_{thread},
          experience_{experience} {}

    /// Returns the longest wait for the lock after the faults have stopped. Servers may still be down then.
    /// Each thread may hold the lock twice: once in its loop, and once at the end.
    [[nodiscard]] static Duration longest_wait(const World& world) {
        // The life of a dead holder's key.
        const Duration life = world.lock.ttl.value() + world.lock.lock_delay.value();
        const Duration turn = std::max(life, world.lock.hold_at_least.value()) + world.longest_hold;
        return 8 * life + 2 * static_cast<int>(world.clients * world.threads) * turn;
    }
    /// Returns the time by which every thread must have ended.
    [[nodiscard]] static Duration longest_life(const World& world) {
        return world.duration + world.longest_break + 4 * longest_wait(world) + std::chrono::minutes{1};
    }

    void live() {
        const World& world = simulation_.world();
        while (simulation_.is_rough()) {
            client_.sleep(some_time(Duration::zero(), world.longest_break));
            constexpr double by_hand = 0.3;
            if (simulation_.chance().part(next()) < by_hand) {
                keep_token();
            } else {
                keep_guard();
            }
        }
        end();
    }

  private:
    [[nodiscard]] std::uint64_t next() {
        return Chance::join(Chance::about(Chance::Matter::daily_life, client_number_, thread_), ++decisions_);
    }
    [[nodiscard]] Duration some_time(Duration least, Duration most) {
        return simulation_.chance().between(next(), least, most);
    }

    /// Code on an event loop often leaves without waiting: it cancels an acquire, or drops its guard.
    [[nodiscard]] bool is_impatient() {
        constexpr double often = 0.3;
        return simulation_.world().event_loop && simulation_.chance().part(next()) < often;
    }

    [[nodiscard]] LockOptions options_of_any_kind() {
        const World& world = simulation_.world();
        LockOptions options = world.lock;
        if (world.kinds.empty()) return options;
        const LockKind& kind = world.kinds[simulation_.chance().draw(next()) % world.kinds.size()];
        options.shared = kind.shared;
        options.limit = kind.limit;
        return options;
    }

    /// A cancellation comes either during the first commands, or at any time of the wait.
    [[nodiscard]] LockOptions next_options() {
        const World& world = simulation_.world();
        LockOptions options = options_of_any_kind();
        if (!is_impatient()) return options;
        const bool is_early = simulation_.chance().draw(next()) % 2 == 0;
        const Duration after =
            some_time(Duration::zero(),
                      is_early ? 8 * world.shortest_latency
                               : std::clamp(options.wait_timeout.value(), Duration::zero(), world.duration));
        const std::stop_source source;
        options.cancel = source.get_token();
        client_.start([this, after, stop = source]() mutable {
            client_.sleep(after);
            stop.request_stop();
        });
        return options;
    }

    /// Returns `acquire()`, and has the rules check its wait.
    template <typename Acquire>
    [[nodiscard]] std::invoke_result_t<Acquire> watch_wait(Acquire acquire) {
        const World& world = simulation_.world();
        const Rules::Wait wait{simulation_.rules(), client_number_,
                               world.client.key_prefix + std::string{key}, world.lock};
        return acquire();
    }

    void keep_guard() {
        std::error_code error;
        const LockOptions options = next_options();
        auto guard = watch_wait([&] { return client_.locks().lock(key, options, error); });
        if (!note(guard.has_value(), error)) return;
        simulation_.grants().note(guard->token());
        Simulation::Watch watch = simulation_.watch(client_, *guard, options);
        work(
            [&](Duration pause) {
                client_.sleep(pause);
                return is_held(*guard);
            },
            watch.tenure(), guard->fencing_token());
        watch.end();
        if (is_impatient()) return;
        static_cast<void>(guard->release(error));
        static_cast<void>(is_held(*guard));
    }

    /// The rules watch `valid_until()`, and a user asks `held()`. So the two must agree.
    [[nodiscard]] bool is_held(const LockGuard& guard) {
        const bool is_valid = client_.clock().now() < guard.valid_until();
        const bool held = guard.held();
        if (held != is_valid) {
            simulation_.rules().breaks("held",
                                       "client " + std::to_string(client_number_) +
                                           " gets an answer from held() that its lease does not give");
        }
        return held;
    }

    void keep_token() {
        std::error_code error;
        const LockOptions options = next_options();
        auto token = watch_wait([&] { return client_.locks().acquire(key, options, error); });
        if (!note(token.has_value(), error)) return;
        simulation_.grants().note(*token);
        Simulation::Watch watch = simulation_.watch(client_, *token, options);
        work([&](Duration pause) { return keep(*token, pause); }, watch.tenure(), token->fencing_token());
        watch.end();
        // Unlike a guard, a token has no background thread that retries an unanswered release.
        do static_cast<void>(client_.locks().release(*token, error));
        while (error && is_valid(*token));
    }
    /// Holds `token` for `span`, refreshing it as often as a guard would. Returns true if it is still held.
    [[nodiscard]] bool keep(LockToken& token, Duration span) {
        const LockOptions& options = simulation_.world().lock;
        const TimePoint end = client_.clock().now() + span;
        while (true) {
            client_.sleep(std::min(options.ttl.value() / 3, end - client_.clock().now()));
            std::error_code error;
            const bool is_refused =
                options.auto_refresh && !client_.locks().refresh(token, options.ttl, error) && !error;
            if (is_refused || !is_valid(token)) return false;
            if (client_.clock().now() >= end) return true;
        }
    }
    [[nodiscard]] bool is_valid(const LockToken& token) const {
        return client_.clock().now() < token.valid_until();
    }

    [[nodiscard]] bool note(bool acquired, std::error_code error) {
        ++(acquired                   ? experience_.acquired
           : error == Errc::lock_held ? experience_.busy
                                      : experience_.failed);
        return acquired;
    }

    /// `keep(span)` sleeps for `span`, and returns true if the lock is still held.
    template <typename Keep>
    void work(Keep keep, std::uint64_t tenure, FencingToken token) {
        const int uses = 1 + static_cast<int>(simulation_.chance().draw(next()) % 3);
        const Duration pause = some_time(Duration::zero(), simulation_.world().longest_hold) / uses;
        for (int i = 0; i < uses; ++i) {
            if (!keep(pause)) {
                ++experience_.lost;
                return;
            }
            pause_in_use();
            use(tenure, token);
        }
    }

    /// May pause the client between its check of the lock and its use of the resource.
    void pause_in_use() {
        const Mishap mishap{Mishap::Kind::pause_in_use, client_number_, Mishap::none,
                            pauses_++ << 8U | thread_};
        if (!simulation_.is_rough() ||
            !simulation_.chance().befalls(mishap, simulation_.world().likelihoods.pause_in_use))
            return;
        simulation_.trace().note([&](auto& out) { out << "world     " << mishap; });
        client_.pause(simulation_.chance().length(mishap, std::chrono::milliseconds{1},
                                                  3 * simulation_.world().lock.ttl.value()));
    }

    void use(std::uint64_t tenure, FencingToken token) {
        if (tenure != 0 && !simulation_.rules().use(tenure, token)) ++experience_.refused;
    }

    void end() {
        const World& world = simulation_.world();
        LockOptions patient = options_of_any_kind();
        patient.wait_timeout = longest_wait(world);
        // After a client finds two addresses that lead to one server, it refuses to lock for a while.
        if (world.likelihoods.moved_name > 0) client_.sleep(3 * world.lock.ttl.value());
        std::error_code error;
        {
            const auto guard = client_.locks().lock(key, patient, error);
            if (guard) simulation_.grants().note(guard->token());
            if (!guard)
                simulation_.rules().breaks(
                    "liveness",
                    "client " + std::to_string(client_number_) +
                        " does not get the lock though nothing goes wrong any more: " + error.message());
        }
        // Let the late commands arrive.
        client_.sleep(3 * world.lock.ttl.value());
    }

    Simulation& simulation_;
    SimulatedClient& client_;
    std::uint32_t client_number_;
    std::uint32_t thread_;
    Experience& experience_;
    std::uint32_t pauses_ = 0;
    std::uint64_t decisions_ = 0;
};

}  // namespace detail

/// The result of one simulated run.
struct Schedule {
    std::optional<BrokenRule> broken;  ///< The first broken rule. Empty if all rules held.
    Experience experience;             ///< The results of all threads, added up.
    std::vector<Mishap> mishaps;       ///< All faults that happened.
};

/// Runs a typical workload in `world`, under random faults. Each thread repeatedly acquires, uses and
/// releases one lock. `seed` selects one of the possible schedules. If `trace` is not null, every event is
/// logged to it.
[[nodiscard]] inline Schedule simulate(const World& world, std::uint64_t seed,
                                       std::ostream* trace = nullptr) {
    Schedule schedule;
    Simulation simulation{world, seed, trace};
    std::deque<detail::DailyLife> lives;
    for (std::uint32_t client = 0; client < world.clients; ++client) {
        for (std::uint32_t thread = 0; thread < world.threads; ++thread) {
            lives.emplace_back(simulation, client, thread, schedule.experience);
            simulation.client(client).start([&life = lives.back()] { life.live(); });
        }
    }
    simulation.look_for_ghosts();
    simulation.grants().begin();
    simulation.run(detail::DailyLife::longest_life(world));
    schedule.broken = simulation.broken();
    schedule.mishaps = simulation.mishaps();
    return schedule;
}

}  // namespace kunci::testing
