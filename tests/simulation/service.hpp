#pragma once

#include "simulation/workload.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <ostream>
#include <string>
#include <system_error>
#include <utility>

namespace kunci::test {

/// Up to three clients with many callers each keep a lock or a semaphore busy. Some callers give up.
/// In half of the worlds, one client is cut off for longer than its commands wait. The rules:
/// - "one_place": a client has one entry in the queue. An entry that it has replaced leaves within a few round trips,
///   or after a timeout if the cut has lost that command. Nobody uses its turn meanwhile.
/// - "idle": away from that fault and from gaps, no place is idle for more than three round trips. That leaves out the rare
///   holder of a Redlock that lacks the node of the queue, because its release can send no message.
class Service : Workload {
  public:
    Service(testing::World world, std::uint64_t seed, std::ostream* trace)
        : Workload{calm(std::move(world)), seed, trace}, dice_{seed} {}

    [[nodiscard]] testing::Schedule run() {
        using namespace std::chrono_literals;
        for (std::size_t client = 1 + dice_.below(world().clients); client-- > 0;) {
            for (std::size_t i = 0; i < limit_ + 4; ++i) start(client, 1min);
            for (std::size_t i = 0; i < 4; ++i) start(client, dice_.between(500ms, 1500ms));
        }
        if (dice_.toss()) {
            cut_at_ = dice_.between(warm_up, 2 * warm_up);
            for (std::size_t i = 0; i < world().servers; ++i)
                simulation_.at(cut_at_, [this, i] { simulation_.cut(0, i, length_of_cut); });
        }
        for (Duration at{0}; at < end; at += round_trip) simulation_.at(at, [this] { count_entries(); });
        run_threads();
        return result();
    }

  private:
    static constexpr Duration round_trip = std::chrono::microseconds{12500};  // at most
    static constexpr Duration warm_up = std::chrono::seconds{1};  // to subscribe, and to load scripts
    static constexpr Duration length_of_cut = std::chrono::milliseconds{1300};
    static constexpr Duration time_to_recover = std::chrono::seconds{2};
    static constexpr Duration end = std::chrono::seconds{7};

    struct FreePlace {
        Duration since;
        std::string plan_of_gap;
        bool is_announced;
    };

    [[nodiscard]] static testing::World calm(testing::World world) {
        world.clients = 3;
        world.likelihoods = testing::Likelihoods::none();
        world.shortest_latency = world.longest_latency = std::chrono::milliseconds{5};
        world.clock_error = 0;
        return world;
    }

    void start(std::size_t number, Duration wait_timeout) {
        testing::SimulatedClient& client = simulation_.client(number);
        const LockOptions options{
            .wait_timeout = wait_timeout, .fencing = fencing_, .limit = static_cast<std::int64_t>(limit_)};
        client.start([this, &client, options] {
            while (simulation_.now() < end) {
                client.sleep(dice_.between({}, round_trip));
                std::error_code error;
                const auto guard = client.locks().try_lock(name, options, error);
                if (!guard) continue;
                const auto watch = simulation_.watch(client, *guard, options);
                take_place();
                client.sleep(dice_.between({}, longest_hold_));
                free_places_.push_back({simulation_.now(), plan_of_gap(), has_node_of_queue(*guard)});
            }
        });
    }

    [[nodiscard]] bool has_node_of_queue(const LockGuard& guard) {
        if (world().servers == 1) return true;
        return simulation_.server(0).command({"GET", "lock:job"}).text() == guard.token().token();
    }

    /// A Redlock may have its queue on another node for the rest of the time.
    [[nodiscard]] bool is_near_cut(Duration from) const {
        return simulation_.now() > cut_at_ &&
               (world().servers > 1 || from < cut_at_ + length_of_cut + time_to_recover);
    }

    /// The place that has been free for longest counts as taken. The release and the grant each need half a trip.
    void take_place() {
        if (experience_.acquired++ < limit_ || free_places_.empty()) return;
        const FreePlace place = std::move(free_places_.front());
        free_places_.pop_front();
        if (!place.is_announced || plan_of_gap() != place.plan_of_gap || is_in_gap()) return;
        const Duration idle = simulation_.now() - place.since - round_trip;
        require(idle <= 3 * round_trip || place.since < warm_up || simulation_.now() > end ||
                    is_near_cut(place.since),
                "idle", "one of " + std::to_string(limit_) + " places has been idle for " + in_ms(idle));
    }

    void count_entries() {
        const Duration since_cut = simulation_.now() - cut_at_ - length_of_cut;
        const bool awaits_repeat =
            since_cut >= Duration::zero() && since_cut < 2 * world().client.operation_timeout.value();
        const int most = awaits_repeat ? 2 : 1;
        std::map<std::string, int> of_client;
        bool has_more = false;
        const Reply names = simulation_.server(0).command({"ZRANGE", "waiters-order:{lock:job}", "0", "-1"});
        for (const Reply& each : names.elements()) has_more |= ++of_client[each.text().substr(0, 16)] > most;
        if (!has_more) had_one_at_ = simulation_.now();
        require(simulation_.now() - had_one_at_ <= 3 * round_trip, "one_place",
                "a client has several entries in the queue");
    }

    Dice dice_;
    std::size_t limit_ = world().servers > 1 || dice_.below(3) == 0 ? 1 : 2 + dice_.below(11);
    bool fencing_ = dice_.toss();
    Duration longest_hold_ = dice_.between(round_trip, 20 * round_trip);
    Duration cut_at_ = 2 * end;
    Duration had_one_at_{0};
    std::deque<FreePlace> free_places_;
};

}  // namespace kunci::test
