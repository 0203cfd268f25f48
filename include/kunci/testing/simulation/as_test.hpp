#pragma once

#include <kunci/testing/simulation/chance.hpp>
#include <kunci/testing/simulation/shrink.hpp>
#include <kunci/testing/simulation/world.hpp>
#include <kunci/time.hpp>

#include <array>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <ostream>
#include <string_view>
#include <vector>

namespace kunci::testing {

namespace detail {

/// Writes the members of a `World` that differ from their defaults, as C++ designated initialisers.
class WorldWriter {
  public:
    explicit WorldWriter(std::ostream& out) : out_{out} {}

    void write(const World& world) {
        const World usual;
        member("servers", world.servers, usual.servers);
        member("clients", world.clients, usual.clients);
        member("threads", world.threads, usual.threads);
        write(world.lock);
        write(world.client);
        member("longest_hold", world.longest_hold, usual.longest_hold);
        member("longest_break", world.longest_break, usual.longest_break);
        member("duration", world.duration, usual.duration);
        write(world.likelihoods);
        member("shortest_latency", world.shortest_latency, usual.shortest_latency);
        member("longest_latency", world.longest_latency, usual.longest_latency);
        member("clock_error", world.clock_error, usual.clock_error);
        member("time_of_day_error", world.time_of_day_error, usual.time_of_day_error);
        member("late_restart", world.late_restart, usual.late_restart);
        member("persistent", world.persistent, usual.persistent);
        if (world.only) write(*world.only);
        member("event_loop", world.event_loop, usual.event_loop);
        member("time_per_command", world.time_per_command, usual.time_per_command);
        if (!world.kinds.empty()) write(world.kinds);
    }

  private:
    void write(const std::vector<Mishap>& only) {
        out_ << between_ << ".only = std::vector<Mishap>{";
        for (const Mishap& mishap : only) out_ << "\n            " << mishap << ',';
        out_ << '}';
    }

    void write(const std::vector<LockKind>& kinds) {
        out_ << between_ << ".kinds = {";
        for (const LockKind& kind : kinds) {
            out_ << (&kind == kinds.data() ? "{" : ", {");
            between_ = nothing;
            member("shared", kind.shared, false);
            if (kind.limit) member("limit", *kind.limit, std::int64_t{-1});
            out_ << '}';
        }
        out_ << '}';
        between_ = line;
    }

    // Compares with the defaults of `LockOptions`, not of `World`: an omitted member gets the former.
    void write(const LockOptions& lock) {
        out_ << between_ << ".lock = {";
        between_ = nothing;
        const LockOptions plain;
        member("ttl", lock.ttl.value(), plain.ttl.value());
        member("wait_timeout", lock.wait_timeout.value(), plain.wait_timeout.value());
        member("retry_interval", lock.retry_interval.value(), plain.retry_interval.value());
        member("auto_refresh", lock.auto_refresh, plain.auto_refresh);
        member("own_refresher", lock.own_refresher, plain.own_refresher);
        member("fencing", lock.fencing, plain.fencing);
        if (lock.max_hold) member("max_hold", lock.max_hold->value(), Duration{-1});
        member("hold_at_least", lock.hold_at_least.value(), plain.hold_at_least.value());
        member("shared", lock.shared, plain.shared);
        if (lock.limit) member("limit", *lock.limit, std::int64_t{-1});
        member("lock_delay", lock.lock_delay.value(), plain.lock_delay.value());
        out_ << '}';
        between_ = line;
    }
    void write(const ClientOptions& client) {
        out_ << between_ << ".client = {";
        between_ = nothing;
        const ClientOptions plain;
        member("drift_factor", client.drift_factor, plain.drift_factor);
        member("operation_timeout", client.operation_timeout.value(), plain.operation_timeout.value());
        member("heartbeat", client.heartbeat, plain.heartbeat);
        out_ << '}';
        between_ = line;
    }

    // `World::only` replaces all other likelihoods. This one also changes which rules are checked.
    void write(const Likelihoods& likelihoods) {
        if (likelihoods.moved_name <= 0) return;
        out_ << between_ << ".likelihoods = {.moved_name = ";
        write(likelihoods.moved_name);
        out_ << '}';
    }

    template <typename Value>
    void member(std::string_view name, const Value& value, const Value& usual) {
        if (value == usual) return;
        out_ << between_ << '.' << name << " = ";
        write(value);
        between_ = between_ == nothing || between_ == comma ? comma : line;
    }
    void write(Duration value) {
        constexpr std::chrono::milliseconds ms{1};
        const bool is_whole = value % ms == Duration::zero();
        out_ << (is_whole ? "std::chrono::milliseconds{" : "std::chrono::nanoseconds{")
             << (is_whole ? value / ms : value.count()) << '}';
    }
    void write(double value) {
        std::array<char, 32> digits{};  // enough for the number to round-trip
        const auto end = std::to_chars(digits.data(), digits.data() + digits.size(), value).ptr;
        out_ << std::string_view{digits.data(), static_cast<std::size_t>(end - digits.data())};
    }
    void write(bool value) { out_ << (value ? "true" : "false"); }
    template <typename Number>
    void write(Number value) {
        out_ << value;
    }

    static constexpr std::string_view nothing{};
    static constexpr std::string_view comma = ", ";
    static constexpr std::string_view line = ",\n        ";

    std::ostream& out_;
    std::string_view between_ = "\n        ";
};

}  // namespace detail

/// Writes the source of a GoogleTest test that replays `finding`. The test fails while a rule is broken.
inline void write_as_test(std::ostream& out, const Finding& finding) {
    out << "// " << finding.broken.what << "\nTEST(Simulation, keeps_" << finding.broken.name << "_with_seed_"
        << finding.seed << ") {\n    using namespace kunci::testing;\n    const World world{";
    detail::WorldWriter{out}.write(finding.world);
    out << "};\n    const Schedule schedule = simulate(world, " << finding.seed
        << ");\n    EXPECT_FALSE(schedule.broken) << schedule.broken->what;\n}\n";
}

}  // namespace kunci::testing
