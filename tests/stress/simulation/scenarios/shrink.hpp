#pragma once

#include <kunci/testing/simulation.hpp>

#include "stress/simulation/scenarios/run.hpp"
#include "stress/simulation/scenarios/scenario.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::test::scenarios {

/// A scenario that breaks a rule.
struct Finding {
    Scenario scenario;
    std::uint64_t seed;  ///< Of the run. It decides the latencies and the variations.
    testing::BrokenRule broken;
};

/// Simplifies a scenario step by step, for as long as it still breaks the same rule.
class Shrink {
  public:
    /// Returns nothing if `scenario` breaks no rule with this `seed`.
    [[nodiscard]] static std::optional<Finding> of(const Scenario& scenario, std::uint64_t seed) {
        const std::optional<testing::BrokenRule> broken = Run{scenario, seed, nullptr}.run().broken;
        if (!broken) return std::nullopt;
        Shrink shrink{{scenario, seed, *broken}};
        while (shrink.simplify()) {
        }
        return shrink.found_;
    }

  private:
    explicit Shrink(Finding finding) : found_{std::move(finding)} {}

    /// Returns false if no step keeps the fault. The steps that remove most come first.
    [[nodiscard]] bool simplify() {
        has_simplified_ = false;
        for (std::size_t i = scenario().callers.size(); i-- > 0;) {
            if (scenario().callers.size() > 1) attempt([i](Scenario& s) { erase(s.callers, i); });
        }
        for (std::size_t i = scenario().stalls.size(); i-- > 0;)
            attempt([i](Scenario& s) { erase(s.stalls, i); });
        for (std::size_t i = scenario().clients.size(); i-- > 0;) simplify_client(i);
        for (std::size_t i = 0; i < scenario().callers.size(); ++i) simplify_callers(i);
        simplify_setting();
        return has_simplified_;
    }

    void simplify_setting() {
        const Scenario plain;
        const auto is_on_one_server = [](const Stall& stall) { return stall.server.has_value(); };
        if (std::ranges::none_of(scenario().stalls, is_on_one_server))
            reset(&Scenario::servers, plain.servers);
        reset(&Scenario::event_loop, plain.event_loop);
        reset(&Scenario::ttl, plain.ttl);
        reset(&Scenario::fencing, plain.fencing);
        reset(&Scenario::variation, plain.variation);
    }

    void simplify_client(std::size_t number) {
        if (std::ranges::find(scenario().callers, number, &Callers::client) == scenario().callers.end()) {
            return attempt([number](Scenario& s) {
                erase(s.clients, number);
                for (Callers& each : s.callers) each.client -= each.client > number ? 1 : 0;
            });
        }
        const Client plain;
        reset(&Scenario::clients, number, &Client::further_away, plain.further_away);
        reset(&Scenario::clients, number, &Client::hand_off, plain.hand_off);
        reset(&Scenario::clients, number, &Client::may_subscribe, plain.may_subscribe);
        reset(&Scenario::clients, number, &Client::observer_takes, plain.observer_takes);
    }

    void simplify_callers(std::size_t index) {
        const Callers before = scenario().callers[index];
        reset(&Scenario::callers, index, &Callers::count, (before.count + 1) / 2);
        reset(&Scenario::callers, index, &Callers::keys, (before.keys + 1) / 2);
        reset(&Scenario::callers, index, &Callers::limit, std::int64_t{1});
        reset(&Scenario::callers, index, &Callers::cancel_after, std::optional<Duration>{});
        if (before.only_tries()) return;
        reset(&Scenario::callers, index, &Callers::wait_timeout, Duration::max());
        if (scenario().callers[index].patience() == Duration::max())
            reset(&Scenario::callers, index, &Callers::pause, Duration::zero());
    }

    template <typename Value>
    void reset(Value Scenario::* field, const Value& plain) {
        if (scenario().*field != plain) attempt([&](Scenario& s) { s.*field = plain; });
    }
    template <typename Part, typename Value>
    void reset(std::vector<Part> Scenario::* parts, std::size_t index, Value Part::* field,
               const Value& plain) {
        if ((scenario().*parts)[index].*field != plain)
            attempt([&](Scenario& s) { (s.*parts)[index].*field = plain; });
    }

    /// A run is chaotic, so a simpler scenario gets a few seeds to show the fault.
    void attempt(const auto& change) {
        constexpr std::uint64_t seeds = 3;
        Scenario simpler = scenario();
        change(simpler);
        for (std::uint64_t seed = found_.seed; seed < found_.seed + seeds; ++seed) {
            const std::optional<testing::BrokenRule> broken = Run{simpler, seed, nullptr}.run().broken;
            if (!broken || broken->name != found_.broken.name) continue;
            found_ = {std::move(simpler), seed, *broken};
            has_simplified_ = true;
            return;
        }
    }

    template <typename Part>
    static void erase(std::vector<Part>& parts, std::size_t index) {
        parts.erase(parts.begin() + static_cast<std::ptrdiff_t>(index));
    }

    [[nodiscard]] const Scenario& scenario() const { return found_.scenario; }

    Finding found_;
    bool has_simplified_ = false;
};

}  // namespace kunci::test::scenarios
