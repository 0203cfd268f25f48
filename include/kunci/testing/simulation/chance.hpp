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

/// Something that goes wrong in a simulated world, told by what it happens to. When, and how badly, follows from that and the seed;
/// so one can be left out while the others stay what they are.
struct Mishap {
    enum class Kind : std::uint8_t {
        lost_request,  ///< A command never arrives; the client waits until its deadline.
        lost_reply,    ///< It is executed, and the client waits until its deadline.
        late_request,  ///< It arrives up to several TTLs later, long after the client has given up.
        second_copy,   ///< It is executed twice.
        broken_link,   ///< The connection breaks while a command is under way, which may yet be executed.
        no_link,       ///< There can be no connection: the command is not sent.
        server_error,  ///< The server answers that it can execute nothing just now.
        pause,         ///< A client stands still, while time goes on.
        pause_in_use,  ///< The same, between its last look at the lock and what it does by it.
        cut,           ///< Nothing passes between a client and a server for a while.
        crash,         ///< A server stops, and comes back.
        lost_scripts,  ///< A server forgets the scripts that it knows.
        wrong_time,    ///< The time of day jumps at a server.
        moved_name,    ///< For one client, the name of a server leads to the next server for a while.
    };
    static constexpr std::size_t kinds = 14;
    static constexpr std::uint32_t none = static_cast<std::uint32_t>(-1);

    Kind kind;
    std::uint32_t client = none;  ///< From 0.
    std::uint32_t server = none;  ///< From 0.
    std::uint32_t number = 0;     ///< Which one of its kind, or of the commands between those two.

    friend auto operator<=>(const Mishap&, const Mishap&) = default;
};

[[nodiscard]] constexpr std::string_view name_of(Mishap::Kind kind) {
    constexpr std::array<std::string_view, Mishap::kinds> names{
        "lost_request", "lost_reply",   "late_request", "second_copy",  "broken_link",
        "no_link",      "server_error", "pause",        "pause_in_use", "cut",
        "crash",        "lost_scripts", "wrong_time",   "moved_name"};
    return names[static_cast<std::size_t>(kind)];
}

/// As it is written in a program.
inline std::ostream& operator<<(std::ostream& out, const Mishap& mishap) {
    out << "{.kind = Mishap::Kind::" << name_of(mishap.kind);
    if (mishap.client != Mishap::none) out << ", .client = " << mishap.client;
    if (mishap.server != Mishap::none) out << ", .server = " << mishap.server;
    return out << ", .number = " << mishap.number << '}';
}

namespace detail {

/// All that a seed decides. Nothing is drawn in turn: each decision is computed from what it is about.
class Chance {
  public:
    /// `only`: if given, these mishaps happen, and no others.
    Chance(std::uint64_t seed, std::optional<std::vector<Mishap>> only)
        : seed_{seed}, only_{std::move(only)} {
        if (only_) std::ranges::sort(*only_);
        constexpr std::array<double, 3> some{0, 0.5, 2.5};
        for (std::size_t i = 0; i < strengths_.size(); ++i) strengths_[i] = some[draw(~i) % some.size()];
    }

    /// Whether it happens, of which `likelihood` is the part that does; on the average, since each seed has a mixture of its own:
    /// what is hidden by much else shows itself where that is missing.
    [[nodiscard]] bool befalls(const Mishap& mishap, double likelihood) {
        const double part_of_them = likelihood * strengths_[static_cast<std::size_t>(mishap.kind)];
        const bool happens = only_ ? std::ranges::binary_search(*only_, mishap)
                                   : part_of_them > 0 && part(number_of(mishap)) < part_of_them;
        if (happens) happened_.push_back(mishap);
        return happens;
    }
    /// Whether it is one of that part of all its kind that are worse than the others.
    [[nodiscard]] bool is_bad(const Mishap& mishap, double part_of_them) const {
        return part(~number_of(mishap)) < part_of_them;
    }
    /// How long, or how late; from `least` to `most`. `which`: of the several lengths that a mishap has.
    [[nodiscard]] Duration length(const Mishap& mishap, Duration least, Duration most,
                                  std::uint64_t which = 0) const {
        return between(number_of(mishap) ^ mix(which + 1), least, most);
    }

    /// Of whatever is no mishap: `what` tells it from all other decisions.
    [[nodiscard]] Duration between(std::uint64_t what, Duration least, Duration most) const {
        return least +
               Duration{static_cast<Duration::rep>(part(what) * static_cast<double>((most - least).count()))};
    }
    /// From 0 to below 1.
    [[nodiscard]] double part(std::uint64_t what) const {
        constexpr double steps = 9007199254740992.0;  // 2^53
        return static_cast<double>(draw(what) >> 11U) / steps;
    }
    [[nodiscard]] std::uint64_t draw(std::uint64_t what) const { return mix(seed_ ^ mix(what)); }

    /// What is decided, besides mishaps.
    enum class Matter : std::uint64_t { rate, time_of_day, latency, latency_of_command, daily_life };
    [[nodiscard]] static constexpr std::uint64_t about(Matter matter, std::uint64_t one,
                                                       std::uint64_t other = 0) {
        constexpr std::uint64_t first = 13;  // fixed, so that a seed keeps its world when kinds are added
        return join(join(static_cast<std::uint64_t>(matter) + first, one), other);
    }
    /// One number for two.
    [[nodiscard]] static constexpr std::uint64_t join(std::uint64_t one, std::uint64_t other) {
        return mix(mix(one) + other);
    }

    [[nodiscard]] const std::vector<Mishap>& happened() const { return happened_; }

  private:
    [[nodiscard]] static constexpr std::uint64_t mix(std::uint64_t number) {
        return kunci::detail::split_mix(number);
    }
    [[nodiscard]] static std::uint64_t number_of(const Mishap& mishap) {
        const std::uint64_t whom = std::uint64_t{mishap.client} << 32U | mishap.server;
        return join(join(static_cast<std::uint64_t>(mishap.kind), whom), mishap.number);
    }

    std::uint64_t seed_;
    std::optional<std::vector<Mishap>> only_;        // sorted
    std::array<double, Mishap::kinds> strengths_{};  // of each kind
    std::vector<Mishap> happened_;
};

}  // namespace detail
}  // namespace kunci::testing
