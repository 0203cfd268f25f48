#pragma once

#include "cluster_schedule.hpp"
#include "failover_schedule.hpp"
#include "neighbour_schedules.hpp"
#include "support/server_faults.hpp"
#include "world.hpp"

#include <poll.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <future>
#include <iterator>
#include <mutex>
#include <random>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::campaign {

/// The longest that anything stands still.
inline constexpr std::chrono::milliseconds longest_stall{1500};

/// What several schedules share: each disturbs another server. Thread-safe.
class Victims {
  public:
    explicit Victims(std::size_t servers) : taken_(servers) {}

    /// A server that nobody else disturbs. REQUIRES: there is one.
    [[nodiscard]] std::size_t take(std::uint64_t drawn) {
        const std::lock_guard lock{mutex_};
        std::size_t server = drawn % taken_.size();
        while (taken_[server]) server = (server + 1) % taken_.size();
        taken_[server] = true;
        return server;
    }
    void give_back(std::size_t server) {
        const std::lock_guard lock{mutex_};
        taken_[server] = false;
    }

    /// Held by a thread that stops or kills a worker.
    std::mutex workers;

  private:
    std::mutex mutex_;
    std::vector<bool> taken_;  // guarded by mutex_
};

/// Draws faults of some kinds, and injects them one after the other. The seed alone decides which, when and where; but
/// where there are several schedules, another server than it has drawn if that is taken.
class FaultSchedule {
  public:
    FaultSchedule(World& world, Victims& victims, std::uint64_t seed)
        : world_{world}, victims_{victims}, random_{seed} {}
    FaultSchedule(const FaultSchedule&) = delete;
    FaultSchedule& operator=(const FaultSchedule&) = delete;
    ~FaultSchedule() = default;

    /// A kind of fault: what it is called, and what injects one and takes it back.
    struct Action {
        std::string_view name;
        std::function<void()> inject;
        bool is_of_worker = false;
    };

    void run(const std::vector<Action>& kinds, std::chrono::milliseconds time) {
        const auto end = std::chrono::steady_clock::now() + time;
        while (std::chrono::steady_clock::now() < end) {
            pass(up_to(300));
            if (kinds.empty()) continue;
            const Action& kind = kinds[random_() % kinds.size()];
            server_ = victims_.take(random_());
            const auto from = now();
            kind.inject();
            injected_.push_back({std::string{kind.name} + place(), from, now(), kind.is_of_worker});
            catch_up();
            victims_.give_back(server_);
        }
    }
    [[nodiscard]] const std::vector<Injected>& injected() const { return injected_; }

    // ---- the kinds --------------------------------------------------------------------------------------

    [[nodiscard]] std::vector<Action> links() {
        using Way = test::Relay::Way;
        return {
            {"a link delayed",
             [this] {
                 on_a_link([](test::Relay& relay, auto ms) { relay.delay(Way::both, ms / 50, ms / 5); });
             }},
            {"a link trickling",
             [this] {
                 on_a_link([](test::Relay& relay, auto ms) { relay.trickle(Way::both, 7, ms / 100); });
             }},
            {"a link held towards the server",
             [this] { on_a_link([](test::Relay& relay, auto) { relay.hold(Way::to_server); }); }},
            {"a link held towards the client",
             [this] { on_a_link([](test::Relay& relay, auto) { relay.hold(Way::to_client); }); }},
            {"a link cut", [this] { on_a_link([](test::Relay& relay, auto) { relay.cut(); }); }},
            {"a link cut within a request",
             [this] {
                 on_a_link([](test::Relay& relay, auto ms) { relay.cut_after(Way::to_server, bytes(ms)); });
             }},
            {"a link cut within a reply",
             [this] {
                 on_a_link(
                     [](test::Relay& relay, auto ms) { relay.cut_after(Way::to_client, bytes(ms) % 8); });
             }},
            {"a link cut, and connections refused",
             [this] {
                 on_a_link([](test::Relay& relay, auto) {
                     relay.refuse();
                     relay.cut();
                 });
             }},
        };
    }

    [[nodiscard]] std::vector<Action> lost_replies() {
        using Way = test::Relay::Way;
        return {
            {"a reply lost", [this] { on_a_link([](test::Relay& relay, auto) { relay.drop_replies(1); }); }},
            {"three replies lost",
             [this] { on_a_link([](test::Relay& relay, auto) { relay.drop_replies(3); }); }},
            {"the reply to a SET lost",
             [this] { on_a_link([](test::Relay& relay, auto) { relay.drop_replies(1, "set"); }); }},
            {"two replies to scripts lost",
             [this] { on_a_link([](test::Relay& relay, auto) { relay.drop_replies(2, "evalsha"); }); }},
            {"a link that loses all replies",
             [this] { on_a_link([](test::Relay& relay, auto) { relay.drop(Way::to_client); }); }},
            {"a black hole", [this] { on_a_link([](test::Relay& relay, auto) { relay.drop(Way::both); }); }},
        };
    }

    [[nodiscard]] std::vector<Action> stalls() {
        return {
            {"the server stopped",
             [this] {
                 server().pause();
                 pass(stall());
                 server().resume();
             }},
            {"CLIENT PAUSE WRITE",
             [this] { during<test::PausedClients>("WRITE", std::chrono::seconds{60}); }},
            {"CLIENT PAUSE ALL", [this] { const test::PausedClients pause{server(), "ALL", stall()}; }},
        };
    }

    [[nodiscard]] std::vector<Action> restarts() {
        return {
            {"the server killed and restarted",
             [this] {
                 server().kill();
                 pass(up_to(500));
                 server().restart();
                 pass(up_to(1000));
             }},
            {"SCRIPT FLUSH", [this] { test::forget_scripts(server()); }},
        };
    }

    [[nodiscard]] std::vector<Action> data_losses() {
        return {{"the server killed and restarted without its data",
                 [this] { world_.restart_without_data(server_); }}};
    }

    [[nodiscard]] std::vector<Action> errors() {
        return {
            {"READONLY", [this] { during<test::Demoted>(); }},
            {"OOM", [this] { during<test::OutOfMemory>(); }},
            {"NOREPLICAS", [this] { during<test::TooFewReplicas>(); }},
            {"BUSY", [this] { during<test::BusyScript>(); }},
            {"maxclients", [this] { during<test::TooManyClients>(); }},
            {"SCRIPT FLUSH", [this] { test::forget_scripts(server()); }},
            {"CLIENT KILL", [this] { test::kill_connections(server()); }},
        };
    }

    [[nodiscard]] std::vector<Action> workers() {
        const Action pause{"a holder stopped",
                           [this] {
                               const std::lock_guard alone{victims_.workers};
                               const auto seat = some_seat();
                               world_.pause_worker(seat);
                               pass(stall());
                               world_.resume_worker(seat);
                           },
                           true};
        return {pause,
                pause,
                {"a holder killed",
                 [this] {
                     const std::lock_guard alone{victims_.workers};
                     world_.replace_worker(some_seat());
                 },
                 true}};
    }

    [[nodiscard]] std::vector<Action> clocks() {
        return {{"a wall clock set", [this] {
                     const auto hours = static_cast<int>(random_() % 7) - 3;
                     world_.clock(some_seat()).step(std::chrono::hours{hours});
                 }}};
    }

  private:
    /// Disturbs the link of one worker for a while; where there are other servers, now and then those of all workers.
    template <typename How>
    void on_a_link(How how) {
        const bool all = world_.scale().servers > 1 && random_() % 2 == 0;
        const std::size_t first = all ? 0 : some_seat();
        const std::size_t end = all ? world_.seats() : first + 1;
        for (std::size_t seat = first; seat < end; ++seat) how(world_.relay(seat, server_), stall());
        pass(up_to(800));
        for (std::size_t seat = first; seat < end; ++seat) world_.relay(seat, server_).heal();
    }

    template <typename Fault, typename... Arguments>
    void during(const Arguments&... arguments) {
        const Fault fault{server(), arguments...};
        pass(stall());
    }

    /// Lets the server do what has been held up: the next fault must not hold it up once more.
    void catch_up() {
        // What was there before the first answer is done before the second one.
        for (int i = 0; i < 2; ++i) server().command({"PING"});
    }

    [[nodiscard]] test::RedisServer& server() { return world_.server(server_); }
    /// Where there are several servers: at which of them.
    [[nodiscard]] std::string place() const {
        return world_.scale().servers > 1 ? ", server " + std::to_string(server_) : std::string{};
    }
    [[nodiscard]] static std::size_t bytes(std::chrono::milliseconds drawn) {
        return static_cast<std::size_t>(drawn.count()) % 200;
    }
    [[nodiscard]] std::size_t some_seat() { return random_() % world_.seats(); }
    [[nodiscard]] std::chrono::milliseconds up_to(std::uint64_t ms) {
        return std::chrono::milliseconds{random_() % (ms + 1)};
    }
    [[nodiscard]] std::chrono::milliseconds stall() {
        constexpr auto least = std::chrono::milliseconds{50};
        return least + up_to(static_cast<std::uint64_t>((longest_stall - least).count()));
    }

    [[nodiscard]] static std::int64_t now() { return SteadyClock::now().time_since_epoch().count(); }
    static void pass(std::chrono::milliseconds time) { ::poll(nullptr, 0, static_cast<int>(time.count())); }

    World& world_;
    Victims& victims_;
    std::mt19937_64 random_;
    std::size_t server_ = 0;  // the one that is disturbed
    std::vector<Injected> injected_;
};

// The TTL outlasts a failover. It also puts the refreshes so far apart that they cannot tell a holder in time.
inline constexpr Scale scale_with_sentinels{
    .locks = 12, .ttl = std::chrono::seconds{4}, .longest_stay = std::chrono::seconds{4}, .sentinels = true};
inline constexpr Scale scale_with_cluster{.locks = locks_in_cluster,
                                          .ttl = std::chrono::seconds{4},
                                          .longest_stay = std::chrono::milliseconds{600},
                                          .cluster = true};
// Each process has two more threads. A long stay holds up a whole queue, so it is only just longer than the TTL.
inline constexpr Scale scale_with_kinds{
    .threads = 2, .longest_stay = std::chrono::milliseconds{600}, .mixes_kinds = true};

/// What kinds of faults belong together.
struct FaultClass {
    std::string_view name;
    std::string_view what;
    bool replies_lost;
    std::vector<FaultSchedule::Action> (*kinds)(FaultSchedule&);  ///< Null with sentinels or a cluster.
    Scale scale = {};

    /// Neighbours have sentinels if the seed is odd. Otherwise they are clusters.
    [[nodiscard]] Scale scale_for(std::uint64_t seed) const {
        if (!scale.neighbours) return scale;
        Scale chosen = seed % 2 == 1 ? scale_with_sentinels : scale_with_cluster;
        chosen.neighbours = true;
        return chosen;
    }

    /// Whether a lock can stand it on so many servers: one that forgets must be outvoted.
    [[nodiscard]] bool is_for(std::size_t servers) const {
        return servers > 1 || scale.min_uptime == std::chrono::seconds{0};
    }
};

inline std::vector<FaultSchedule::Action> no_kind(FaultSchedule& /*schedule*/) {
    return {};
}

inline std::vector<FaultSchedule::Action> every_kind(FaultSchedule& schedule) {
    std::vector<FaultSchedule::Action> all;
    for (auto kinds : {schedule.links(), schedule.lost_replies(), schedule.stalls(), schedule.restarts(),
                       schedule.errors(), schedule.workers(), schedule.clocks()}) {
        all.insert(all.end(), kinds.begin(), kinds.end());
    }
    return all;
}

inline std::vector<FaultSchedule::Action> links_and_stalls(FaultSchedule& schedule) {
    auto both = schedule.links();
    for (auto& each : schedule.stalls()) both.push_back(std::move(each));
    return both;
}

inline std::vector<FaultSchedule::Action> links_and_data_losses(FaultSchedule& schedule) {
    auto both = schedule.links();
    // As often as all links together.
    while (both.size() < 2 * schedule.links().size()) both.push_back(schedule.data_losses().front());
    return both;
}

inline constexpr std::array fault_classes{
    FaultClass{"none", "contention alone", false, no_kind},
    FaultClass{"links", "links delayed, trickling, held, cut at any byte, refused", true,
               [](FaultSchedule& schedule) { return schedule.links(); }},
    FaultClass{"lost-replies", "replies lost after execution, black holes", true,
               [](FaultSchedule& schedule) { return schedule.lost_replies(); }},
    FaultClass{"stalls", "server stopped and continued, CLIENT PAUSE", true,
               [](FaultSchedule& schedule) { return schedule.stalls(); }},
    FaultClass{"restarts", "server killed and restarted with its data, SCRIPT FLUSH", true,
               [](FaultSchedule& schedule) { return schedule.restarts(); }},
    FaultClass{"errors", "READONLY, OOM, NOREPLICAS, BUSY, maxclients, SCRIPT FLUSH, CLIENT KILL", true,
               [](FaultSchedule& schedule) { return schedule.errors(); }},
    FaultClass{"workers", "holders killed, stopped and continued", true,
               [](FaultSchedule& schedule) { return schedule.workers(); }},
    FaultClass{"clocks", "the holders' wall clocks set by hours", false,
               [](FaultSchedule& schedule) { return schedule.clocks(); }},
    FaultClass{"everything", "all of these", true, every_kind},
    FaultClass{"threads", "links and stalls, for 64 threads of one process on one connection, with 12 locks",
               true, links_and_stalls, Scale{.processes = 1, .threads = 64, .locks = 12}},
    FaultClass{"waiters", "all of these, for 12 processes of two threads that wait for one lock", true,
               every_kind, Scale{.processes = 12, .threads = 2, .locks = 1}},
    FaultClass{"kinds", "holders killed, stopped and continued, for all kinds of lock", true,
               [](FaultSchedule& schedule) { return schedule.workers(); }, scale_with_kinds},
    FaultClass{"kinds-everything", "the faults of everything, for all kinds of lock", true, every_kind,
               scale_with_kinds},
    // A release gets a sixth of the TTL, which must be enough for the slow link.
    FaultClass{"unequal",
               "clients that try, poll, wait briefly, are far away or need two keys, beside full queues",
               false, no_kind,
               Scale{.processes = static_cast<int>(cast.size()),
                     .locks = locks_of_cast,
                     .ttl = std::chrono::seconds{12},
                     .unequal = true}},
    FaultClass{"data-loss", "links, and servers restarted without their data, which first have no vote", true,
               links_and_data_losses, Scale{.min_uptime = std::chrono::seconds{1}}},
    FaultClass{"failover",
               "a master killed, stopped or replaced by hand, while a sentinel is killed or stopped", true,
               nullptr, scale_with_sentinels},
    FaultClass{"cluster",
               "CLUSTER FAILOVER, slots moved quickly, slowly or atomically, a master killed or stopped",
               true, nullptr, scale_with_cluster},
    FaultClass{"neighbours", "sentinels or nodes of a second installation on the addresses of killed ones",
               true, nullptr, Scale{.neighbours = true}},
};

/// Disturbs a world for so long: as many servers at a time as a quorum can miss, or the one that there is.
[[nodiscard]] inline std::vector<Injected> disturb(World& world, const FaultClass& faults,
                                                   std::chrono::milliseconds time, std::uint64_t seed) {
    if (world.scale().neighbours) {
        return world.scale().cluster ? NeighbourClusterSchedule{world, seed}.run(time)
                                     : NeighbourGroupSchedule{world, seed}.run(time);
    }
    if (world.scale().sentinels) return FailoverSchedule{world.watched_group(), seed}.run(time);
    if (world.scale().cluster) return ClusterSchedule{world.recorded_cluster(), seed}.run(time);
    Victims victims{world.scale().servers};
    std::vector<std::future<std::vector<Injected>>> schedules;
    for (std::size_t i = 0; i < std::max<std::size_t>(1, world.scale().servers / 2); ++i) {
        schedules.push_back(std::async(std::launch::async, [&, i] {
            FaultSchedule schedule{world, victims, seed + (i << 32U)};
            schedule.run(faults.kinds(schedule), time);
            return schedule.injected();
        }));
    }
    std::vector<Injected> all;
    for (auto& each : schedules) std::ranges::move(each.get(), std::back_inserter(all));
    return all;
}

}  // namespace kunci::campaign
