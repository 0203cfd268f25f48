#pragma once

#include <kunci/detail/scheduler.hpp>
#include <kunci/observer.hpp>
#include <kunci/testing/simulation.hpp>

#include "stress/simulation/dice.hpp"
#include "stress/simulation/scenarios/history.hpp"
#include "stress/simulation/scenarios/rules.hpp"
#include "stress/simulation/scenarios/scenario.hpp"
#include "stress/simulation/workload.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <ostream>
#include <stop_token>
#include <string>
#include <system_error>
#include <type_traits>
#include <vector>

namespace kunci::test::scenarios {

/// Runs a scenario in the simulation, records its history, and checks that.
class Run : Workload {
  public:
    /// `scenario` must outlive this.
    Run(const Scenario& scenario, std::uint64_t seed, std::ostream* trace)
        : Workload{world_of(scenario), seed, trace}, scenario_{scenario}, seed_{seed} {}

    [[nodiscard]] testing::Schedule run() {
        simulation_.trace().note([this](std::ostream& out) { out << "scenario\n" << scenario_; });
        for (std::size_t i = 0; i < scenario_.clients.size(); ++i) set_up_client(i);
        for (const Callers& each : scenario_.callers) start(each);
        for (const Stall& each : scenario_.stalls) simulation_.at(each.at, [this, each] { stall(each); });
        run_threads(scenario_.duration + time_for_last_calls);
        if (const Verdict broken = check(scenario_, history_))
            simulation_.rules().breaks(broken->rule, broken->what);
        return result();
    }

    [[nodiscard]] const History& history() const { return history_; }

  private:
    /// On the slowest link, 1000 keys are taken one by one, and released in the same way.
    static constexpr Duration time_for_last_calls = std::chrono::hours{1};

    class SlowObserver final : public Observer {
      public:
        SlowObserver(Run& run, std::size_t client) : run_{run}, client_{client} {}

        void on_event(const Event& event) override {
            const Duration now = run_.simulation_.now();
            if (event.kind != Event::Kind::waiting || now < slow_again_at_) return;
            slow_again_at_ = now + Scenario::calm_time;
            const Duration takes = run_.scenario_.clients[client_].observer_takes;
            run_.call_of_this_thread()->in_observer = Span{now, now + takes};
            run_.simulation_.client(client_).sleep(takes);
        }

      private:
        Run& run_;
        std::size_t client_;
        Duration slow_again_at_{0};
    };

    /// A call that is cancelled `at`.
    struct Timer {
        Duration at;
        std::stop_source source = {};
    };

    /// What the threads of one `Callers` share.
    struct Group {
        const Callers& callers;
        std::vector<std::string> keys;
        std::deque<Timer> timers = {};
    };

    [[nodiscard]] static testing::World world_of(const Scenario& scenario) {
        // A message takes up to a quarter more than the latency of its link.
        return {.servers = scenario.servers,
                .clients = scenario.clients.size(),
                .lock = {.ttl = scenario.ttl},
                .client = {},
                .likelihoods = testing::Likelihoods::none(),
                .shortest_latency = scenario.round_trip / 3,
                .longest_latency = scenario.round_trip * 2 / 5,
                .clock_error = 0,
                .event_loop = scenario.event_loop};
    }

    void set_up_client(std::size_t number) {
        const Client& client = scenario_.clients[number];
        ClientOptions options{.hand_off = client.hand_off};
        if (client.observer_takes != Duration::zero())
            options.observer = &observers_.emplace_back(*this, number);
        simulation_.set_options(number, options);
        for (std::size_t server = 0; server < scenario_.servers; ++server) {
            simulation_.delay(number, server, client.further_away);
            if (!client.may_subscribe) simulation_.refuse_subscriptions(number, server);
        }
    }

    void stall(const Stall& stall) {
        for (std::size_t server = 0; server < scenario_.servers; ++server) {
            if (stall.server.value_or(server) == server) simulation_.stall(server, stall.length);
        }
    }

    void start(const Callers& callers) {
        Group& group = groups_.emplace_back(Group{callers, scenario_.keys_of(callers)});
        testing::SimulatedClient& client = simulation_.client(callers.client);
        for (std::size_t i = 0; i < callers.count; ++i) {
            // Each thread has dice of its own, so that it changes little when the scenario is simplified.
            client.start(
                [this, &group, dice = Dice{seed_ + (++threads_ << 32U)}]() mutable { live(group, dice); });
        }
        if (callers.cancel_after) client.start([this, &group] { fire_timers(group); });
    }

    void live(Group& group, Dice& dice) {
        const Callers& callers = group.callers;
        testing::SimulatedClient& client = simulation_.client(callers.client);
        client.sleep(dice.between({}, callers.pause + callers.hold));
        while (simulation_.now() < scenario_.duration) {
            LockOptions options = scenario_.options_of(callers);
            if (callers.cancel_after) {
                group.timers.push_back({simulation_.now() + *callers.cancel_after});
                options.cancel = group.timers.back().source.get_token();
            }
            Call& call = history_.emplace_back(Call{&callers, {simulation_.now()}});
            call_of_this_thread() = &call;
            simulation_.trace().note(
                [&](std::ostream& out) { out << "client " << callers.client << "  calls as " << callers; });
            std::error_code error;
            if (group.keys.size() == 1) {
                hold(call, client.locks().lock(group.keys.front(), options, error), dice);
            } else {
                hold(call, client.locks().lock_all(group.keys, options, error), dice);
            }
            ++(call.is_granted()          ? experience_.acquired
               : error == Errc::lock_held ? experience_.busy
                                          : experience_.failed);
            const Duration since = call.is_granted() ? call.end() : call.call.from;
            const Duration next = since + vary(callers.pause, dice);
            if (simulation_.now() < next) client.sleep(next - simulation_.now());
        }
    }

    template <typename Guard>
    void hold(Call& call, std::optional<Guard> guard, Dice& dice) {
        call.call.to = simulation_.now();
        simulation_.trace().note([&](std::ostream& out) {
            out << "client " << call.of->client << (guard ? "  has the lock by" : "  gives up")
                << " its call at " << in_words(call.call.from);
        });
        if (!guard) return;
        testing::SimulatedClient& client = simulation_.client(call.of->client);
        if constexpr (std::is_same_v<Guard, LockGuard>) {
            const auto watch = simulation_.watch(client, *guard, scenario_.options_of(*call.of));
            client.sleep(vary(call.of->hold, dice));
        } else {
            client.sleep(vary(call.of->hold, dice));
        }
        const Duration from = simulation_.now();
        guard.reset();
        call.release = Span{from, simulation_.now()};
    }

    /// All timers of a group are equally long, so none that starts during a sleep ends before that.
    void fire_timers(Group& group) {
        testing::SimulatedClient& client = simulation_.client(group.callers.client);
        while (!group.timers.empty() || simulation_.now() < scenario_.duration) {
            if (group.timers.empty()) {
                client.sleep(*group.callers.cancel_after);
                continue;
            }
            if (simulation_.now() < group.timers.front().at)
                client.sleep(group.timers.front().at - simulation_.now());
            group.timers.front().source.request_stop();
            group.timers.pop_front();
        }
    }

    [[nodiscard]] Duration vary(Duration time, Dice& dice) const {
        return time - dice.between({}, time * scenario_.variation / 100);
    }

    [[nodiscard]] Call*& call_of_this_thread() {
        return calls_[kunci::detail::Scheduler::current()->running()];
    }

    const Scenario& scenario_;
    const std::uint64_t seed_;
    std::uint64_t threads_ = 0;
    std::deque<Group> groups_;
    std::deque<SlowObserver> observers_;
    std::map<kunci::detail::Scheduler::Thread, Call*> calls_;
    History history_;
};

}  // namespace kunci::test::scenarios
