#pragma once

#include <kunci/detail/split_mix.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <ostream>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::testing {

/// One fault in a simulated world, identified by its kind and its target. Its time and severity are computed
/// from these fields and the seed. So one fault can be removed without changing the others.
struct Mishap {
    /// The kinds of faults.
    enum class Kind : std::uint8_t {
        lost_request,   ///< A command never arrives. The client waits until its deadline.
        lost_reply,     ///< A command is executed, but its reply is lost. The client times out.
        late_request,   ///< A command arrives up to two TTLs late, possibly after the client timed out.
        second_copy,    ///< A command is executed twice.
        broken_link,    ///< The connection breaks with a command in flight, which may still be executed.
        no_link,        ///< The client cannot connect. The command is not sent.
        server_error,   ///< The server replies with a LOADING error instead of executing the command.
        pause,          ///< All threads of a client stop for a while. Time goes on.
        pause_in_use,   ///< A client pauses between checking the lock and using the resource.
        cut,            ///< All traffic between a client and a server is dropped for a while.
        crash,          ///< A server stops, and restarts later.
        lost_scripts,   ///< A server's script cache is flushed.
        wrong_time,     ///< A server's time of day jumps.
        moved_name,     ///< For one client, a server's address leads to the next server for a while.
        failover,       ///< A replica takes a server's place, and may lack its latest writes. See `Failover`.
        flush,          ///< A server loses all its keys, and goes on. See `Simulation::flush`.
        empty_restart,  ///< A server is soon back without its data. See `Simulation::restart_empty`.
    };
    /// The number of values of `Kind`.
    static constexpr std::size_t kinds = 17;
    /// The value of `client` or `server` if the fault involves none.
    static constexpr std::uint32_t none = static_cast<std::uint32_t>(-1);

    Kind kind;                    ///< The kind of fault.
    std::uint32_t client = none;  ///< The client's number, from 0.
    std::uint32_t server = none;  ///< The server's number, from 0.
    std::uint32_t number = 0;     ///< Tells faults of one kind apart. For a command, its number on the link.

    /// Compares two faults field by field.
    friend auto operator<=>(const Mishap&, const Mishap&) = default;
};

/// Returns the name of the enumerator, such as "lost_reply".
[[nodiscard]] constexpr std::string_view name_of(Mishap::Kind kind) {
    constexpr std::array<std::string_view, Mishap::kinds> names{
        "lost_request", "lost_reply", "late_request", "second_copy", "broken_link",  "no_link",
        "server_error", "pause",      "pause_in_use", "cut",         "crash",        "lost_scripts",
        "wrong_time",   "moved_name", "failover",     "flush",       "empty_restart"};
    return names[static_cast<std::size_t>(kind)];
}

/// Writes `mishap` as a C++ initialiser.
inline std::ostream& operator<<(std::ostream& out, const Mishap& mishap) {
    out << "{.kind = Mishap::Kind::" << name_of(mishap.kind);
    if (mishap.client != Mishap::none) out << ", .client = " << mishap.client;
    if (mishap.server != Mishap::none) out << ", .server = " << mishap.server;
    return out << ", .number = " << mishap.number << '}';
}

namespace detail {

/// Makes all random decisions of a simulation. There is no random sequence: each decision is a hash of the
/// seed and of an id that says what is being decided.
class Chance {
  public:
    /// If `only` is set, only these faults happen, instead of random ones.
    Chance(std::uint64_t seed, std::optional<std::vector<Mishap>> only)
        : seed_{seed}, only_{std::move(only)} {
        if (only_) std::ranges::sort(*only_);
        constexpr std::array<double, 3> some{0, 0.5, 2.5};
        for (std::size_t i = 0; i < strengths_.size(); ++i) strengths_[i] = some[draw(~i) % some.size()];
    }

    /// Decides whether `mishap` happens, and records it if so. `likelihood` is the average probability over
    /// all seeds. Each seed has its own mix of faults, which exposes a bug that other faults would hide.
    [[nodiscard]] bool befalls(const Mishap& mishap, double likelihood) {
        const double part_of_them = likelihood * strengths_[static_cast<std::size_t>(mishap.kind)];
        const bool happens = only_ ? std::ranges::binary_search(*only_, mishap)
                                   : part_of_them > 0 && part(number_of(mishap)) < part_of_them;
        if (happens) happened_.push_back(mishap);
        return happens;
    }
    /// Returns true if `mishap` is a severe one. The fraction `part_of_them` of all faults is severe.
    [[nodiscard]] bool is_bad(const Mishap& mishap, double part_of_them) const {
        return part(~number_of(mishap)) < part_of_them;
    }
    /// Returns a length or delay for `mishap`, from `least` to `most`. `which` selects one of several
    /// independent values for the same fault.
    [[nodiscard]] Duration length(const Mishap& mishap, Duration least, Duration most,
                                  std::uint64_t which = 0) const {
        return between(number_of(mishap) ^ mix(which + 1), least, most);
    }

    /// Returns a duration from `least` to `most`. `what` is the unique id of the decision.
    [[nodiscard]] Duration between(std::uint64_t what, Duration least, Duration most) const {
        return least +
               Duration{static_cast<Duration::rep>(part(what) * static_cast<double>((most - least).count()))};
    }
    /// Returns a number in [0, 1).
    [[nodiscard]] double part(std::uint64_t what) const {
        constexpr double steps = 9007199254740992.0;  // 2^53
        return static_cast<double>(draw(what) >> 11U) / steps;
    }
    [[nodiscard]] std::uint64_t draw(std::uint64_t what) const { return mix(seed_ ^ mix(what)); }

    /// The subjects of decisions other than faults.
    enum class Matter : std::uint64_t { rate, time_of_day, latency, latency_of_command, daily_life };
    [[nodiscard]] static constexpr std::uint64_t about(Matter matter, std::uint64_t one,
                                                       std::uint64_t other = 0) {
        constexpr std::uint64_t first = 13;  // fixed, so that adding fault kinds changes no seed's run
        return join(join(static_cast<std::uint64_t>(matter) + first, one), other);
    }
    /// Combines two ids into one.
    [[nodiscard]] static constexpr std::uint64_t join(std::uint64_t one, std::uint64_t other) {
        return mix(mix(one) + other);
    }

    [[nodiscard]] const std::vector<Mishap>& happened() const { return happened_; }

  private:
    [[nodiscard]] static constexpr std::uint64_t mix(std::uint64_t number) {
        return kunci::detail::split_mix(number);
    }
    [[nodiscard]] static std::uint64_t number_of(const Mishap& mishap) {
        const std::uint64_t target = std::uint64_t{mishap.client} << 32U | mishap.server;
        return join(join(static_cast<std::uint64_t>(mishap.kind), target), mishap.number);
    }

    std::uint64_t seed_;
    std::optional<std::vector<Mishap>> only_;        // sorted
    std::array<double, Mishap::kinds> strengths_{};  // this seed's factor for each kind
    std::vector<Mishap> happened_;
};

}  // namespace detail
}  // namespace kunci::testing
