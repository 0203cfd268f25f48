#pragma once

#include "stress/simulation/workload.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <ostream>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::test {

/// Five waiters queue up behind a holder, and one of them has an incident. The rules:
/// - "order": the others get the lock in the order of their arrival. A newcomer overtakes only in a gap.
/// - "hand_off": the lock passes on within a few round trips. Only a gap, and a reservation that nobody hears
///   of, may take their time.
/// - "commands": waiting costs the servers a few commands for each waiter.
/// - "prompt": a try without a wait ends within a few round trips.
///
/// In half of the worlds with several servers, one of them hangs.
class Turns : Workload {
  public:
    Turns(testing::World world, std::uint64_t seed, std::ostream* trace)
        : Workload{calm(std::move(world)), seed, trace}, dice_{seed} {
        options_.fencing = dice_.toss();
        if (incident_ == Incident::overdue || dice_.toss()) options_.retry_interval = std::chrono::seconds{1};
    }

    [[nodiscard]] testing::Schedule run() {
        using namespace std::chrono_literals;
        if (world().servers > 1 && dice_.toss()) simulation_.server(1).stop();
        for (std::size_t i = 0; i <= waiters; ++i)
            visit(i, static_cast<int>(i) * 200ms + dice_.between(0ms, 50ms));
        send_newcomer(3s);
        plan_incident();
        run_threads();
        check_order();
        check_commands();
        return result();
    }

  private:
    enum class Incident {
        none,
        killed,                // while it waits
        frozen,                // just before its turn
        overdue,               // frozen for so long that its entry has run out
        gives_up,              // while it waits, and freezes soon after
        gives_up_in_turn,      // while the message of its turn is on the way
        haunts_the_queue,      // it gives up, and a late copy of its last poll puts it into the queue again
        leaves_it_to_another,  // it gives up, and another thread of its client keeps the place
        misses_its_turn,       // the message is lost
        loses_subscription,    // just before its turn
        dies_holding,
        count
    };

    static constexpr std::size_t waiters = 5;
    static constexpr std::size_t newcomer = waiters + 1;
    static constexpr Duration round_trip = std::chrono::microseconds{2500};
    static constexpr Duration gap = std::chrono::milliseconds{57};

    [[nodiscard]] static testing::World calm(testing::World world) {
        world.clients = newcomer + 1;
        world.likelihoods = testing::Likelihoods::none();
        world.shortest_latency = world.longest_latency = std::chrono::milliseconds{1};
        world.clock_error = 0;
        return world;
    }

    void visit(std::size_t number, Duration at) {
        using namespace std::chrono_literals;
        // A lease of another length tells the next waiter nothing about this one.
        LockOptions options = options_;
        if (number == victim_) options.ttl = incident_ == Incident::dies_holding ? 100ms : 2000ms;
        if (number == victim_) options.cancel = cancel_.get_token();
        const Duration hold = number == 0 ? dice_.between(5s, 6s) : dice_.between(20ms, 300ms);
        simulation_.client(number).start([this, number, at, options, hold] {
            simulation_.client(number).sleep(at);
            hold_lock(number, options, hold);
        });
    }

    void hold_lock(std::size_t number, const LockOptions& options, Duration span) {
        testing::SimulatedClient& client = simulation_.client(number);
        std::error_code error;
        const auto guard = client.locks().lock(name, options, error);
        if (!guard) return;
        ++experience_.acquired;
        const auto watch = simulation_.watch(client, *guard, options);
        begin_turn(number);
        client.sleep(span);
        if (number == victim_ && incident_ == Incident::dies_holding) return die_holding();
        end_turn(number);
    }

    void begin_turn(std::size_t number) {
        require_expiries();
        const bool is_anybody_left = order_.empty() || order_.back() != waiters;
        const Duration idle = simulation_.now() - std::max(free_since_, excused_until_);
        const std::string plan_before = std::exchange(plan_of_gap_, plan_of_gap());
        // An unheard turn may lie between two gaps.
        const int gaps = plan_before == plan_of_gap_ ? 0 : excused_until_ > free_since_ ? 2 : 1;
        require(number == 0 || !is_anybody_left || idle <= 8 * round_trip + gaps * gap, "hand_off",
                "the lock has waited for client " + std::to_string(number) + " for " + in_words(idle));
        if (!is_out_of_line(number)) order_.push_back(number);
    }

    void end_turn(std::size_t number) {
        free_since_ = simulation_.now();
        if (is_out_of_line(number)) return;
        if (number + 1 == victim_) hit_just_before_turn();
        // A release that does not hand over would leave the lock free now. A Redlock does so on most servers.
        if (world().servers == 1 && number + 1 < waiters) send_newcomer(round_trip / 4);
        if (number == 0) commands_of_waiting_ = commands();
    }

    void send_newcomer(Duration delay) {
        testing::SimulatedClient& client = simulation_.client(newcomer);
        client.start([this, &client, delay] {
            client.sleep(delay);
            const Duration begun = simulation_.now();
            std::error_code error;
            const auto guard = client.locks().try_lock(name, {.ttl = options_.ttl}, error);
            require(!guard || is_in_gap(), "order", "a newcomer has overtaken the queue");
            require(simulation_.now() - begun < world().client.operation_timeout.value() / 2, "prompt",
                    "a try without a wait has taken " + in_words(simulation_.now() - begun));
        });
    }

    // ---- incidents ---------------------------------------------------------------------------------------

    void plan_incident() {
        using namespace std::chrono_literals;
        if (incident_ == Incident::leaves_it_to_another) {
            simulation_.client(victim_).start([this] {
                simulation_.client(victim_).sleep(1400ms);
                hold_lock(victim_, options_, 20ms);
            });
        }
        simulation_.at(dice_.between(1500ms, 1900ms), [this] { hit_while_waiting(); });
    }

    void hit_while_waiting() {
        if (incident_ == Incident::gives_up || incident_ == Incident::leaves_it_to_another)
            cancel_.request_stop();
        if (incident_ == Incident::gives_up)
            simulation_.at(simulation_.now() + 4 * round_trip, [this] { freeze(); });
        if (incident_ == Incident::haunts_the_queue) give_up_and_haunt();
        if (incident_ == Incident::killed) kill();
        if (incident_ == Incident::overdue) freeze();
    }

    void hit_just_before_turn() {
        if (incident_ == Incident::gives_up_in_turn) cancel_.request_stop();
        if (incident_ == Incident::loses_subscription) close_subscriptions();
        if (incident_ == Incident::frozen) freeze();
        if (incident_ == Incident::misses_its_turn) simulation_.cut(victim_, 0, 2 * round_trip);
        if (incident_ == Incident::frozen || incident_ == Incident::misses_its_turn)
            excused_until_ = simulation_.now() + cost_of_unheard_turn();
    }

    /// The reservation lasts a second. In a Redlock the next waiter may win the other servers meanwhile. The one
    /// behind it then gets its turn too early, and retries with growing pauses.
    [[nodiscard]] Duration cost_of_unheard_turn() const {
        return std::chrono::seconds{world().servers == 1 ? 1 : 2};
    }

    void give_up_and_haunt() {
        constexpr std::string_view order = "waiters-order:{lock:job}";
        constexpr std::string_view alive = "waiters-alive:{lock:job}";
        testing::SimulatedServer& server = simulation_.server(0);
        const std::string rank = std::to_string(victim_ - 1);
        const Reply entry = server.command({"ZRANGE", order, rank, rank, "WITHSCORES"});
        if (entry.elements().empty()) return require(false, "order", "a waiter is not in the queue");
        const Reply life = server.command({"HGET", alive, entry.elements()[0].text()});
        cancel_.request_stop();
        simulation_.at(simulation_.now() + 4 * round_trip, [=, &server] {
            server.command({"ZADD", order, entry.elements()[1].text(), entry.elements()[0].text()});
            server.command({"HSET", alive, entry.elements()[0].text(), life.text()});
        });
    }

    void die_holding() {
        free_since_ = simulation_.now() +
                      std::chrono::milliseconds{simulation_.server(0).command({"PTTL", key}).integer()};
        free_since_ += std::chrono::milliseconds{35};  // a refresh may be on its way
        kill();
    }

    void kill() {
        close_subscriptions();
        freeze();
    }

    void freeze() { simulation_.client(victim_).pause(std::chrono::minutes{1}); }

    void close_subscriptions() {
        for (std::size_t i = 0; i < world().servers; ++i) simulation_.close_subscriptions(victim_, i);
    }

    /// Such a waiter may get the lock at any later time, or never.
    [[nodiscard]] bool is_out_of_line(std::size_t number) const {
        const bool keeps_place = incident_ == Incident::none || incident_ == Incident::leaves_it_to_another ||
                                 incident_ == Incident::dies_holding ||
                                 incident_ == Incident::loses_subscription;
        return number == victim_ && !keeps_place;
    }

    // ---- rules at the end --------------------------------------------------------------------------------

    void check_order() {
        std::vector<std::size_t> expected;
        for (std::size_t i = 0; i <= waiters; ++i) {
            if (!is_out_of_line(i)) expected.push_back(i);
        }
        // The release finds nobody listening, and turns to the next. The victim is back for the turn after that.
        std::vector<std::size_t> skipped_once = expected;
        if (incident_ == Incident::loses_subscription)
            std::swap(skipped_once[victim_], skipped_once[victim_ + 1]);
        std::string seen;
        for (const std::size_t each : order_) seen += ' ' + std::to_string(each);
        require(order_ == expected || order_ == skipped_once, "order",
                "the turns were those of clients" + seen);
    }

    void check_commands() {
        constexpr std::uint64_t most_for_each = 20;
        require(commands_of_waiting_ <= most_for_each * waiters * world().servers, "commands",
                "five seconds of waiting have cost " + std::to_string(commands_of_waiting_) + " commands");
    }

    [[nodiscard]] std::uint64_t commands() {
        std::uint64_t sum = 0;
        for (std::size_t i = 0; i < world().servers; ++i) sum += simulation_.server(i).changes();
        return sum;
    }

    Dice dice_;
    Incident incident_ = static_cast<Incident>(dice_.below(static_cast<std::size_t>(Incident::count)));
    std::size_t victim_ = 1 + dice_.below(waiters - 2);  // two waiters are behind it
    LockOptions options_{.ttl = std::chrono::seconds{20},
                         .wait_timeout = std::chrono::minutes{5},
                         .retry_interval = std::chrono::seconds{10}};
    std::stop_source cancel_;
    std::vector<std::size_t> order_;
    std::string plan_of_gap_;
    Duration free_since_{0};
    Duration excused_until_{0};
    std::uint64_t commands_of_waiting_ = 0;
};

}  // namespace kunci::test
