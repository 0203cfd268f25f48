#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/scripts/fencing_scripts.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/engine/scripts/settings_script.hpp>
#include <kunci/engine/scripts/shared_scripts.hpp>
#include <kunci/testing/simulation/timeline.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <iomanip>
#include <ostream>
#include <string>
#include <string_view>

namespace kunci::testing::detail {

/// The event log of a simulated world: one line per event, with the time, the actor and what happened.
/// Costs almost nothing when it is disabled.
class Trace {
  public:
    /// Marks the lines that say why a client takes a step of a wait.
    static constexpr std::string_view before_reason = "; reason: ";

    /// A null `out` disables the trace.
    Trace(const Timeline& timeline, std::ostream* out) : timeline_{timeline}, out_{out} {}

    /// Logs one line. `write(std::ostream&)` writes its text, without the time and the newline.
    template <typename Write>
    void note(const Write& write) {
        if (out_ == nullptr) return;
        const auto us = timeline_.now() / std::chrono::microseconds{1};
        *out_ << std::setw(4) << us / 1'000'000 << '.' << std::setfill('0') << std::setw(6) << us % 1'000'000
              << std::setfill(' ') << " s  ";
        write(*out_);
        *out_ << '\n';
    }

  private:
    const Timeline& timeline_;
    std::ostream* out_;
};

/// Abbreviates an argument for the trace: a script to its name, a long string (a token) to its first digits and
/// its kind.
[[nodiscard]] inline std::string in_words(std::string_view argument) {
    struct Name {
        const scripts::Script& script;
        std::string_view name;
    };
    static constexpr std::array<Name, 12> names{{{scripts::claim, "claim"},
                                                 {scripts::eviction_policy, "eviction_policy"},
                                                 {scripts::refresh, "refresh"},
                                                 {scripts::release, "release"},
                                                 {scripts::fenced_claim, "fenced_claim"},
                                                 {scripts::next_number, "next_number"},
                                                 {scripts::queue_up, "queue_up"},
                                                 {scripts::hand_over, "hand_over"},
                                                 {scripts::shared_claim, "shared_claim"},
                                                 {scripts::shared_refresh, "shared_refresh"},
                                                 {scripts::shared_release, "shared_release"},
                                                 {scripts::shared_queue_up, "shared_queue_up"}}};
    for (const Name& each : names) {
        if (each.script.is_named_by(argument)) return std::string{each.name};
    }
    constexpr std::size_t longest = 24;
    if (argument.size() <= longest) return std::string{argument};
    return std::string{argument.substr(0, 6)}.append("..").append(kunci::detail::kind_of(argument));
}

[[nodiscard]] inline std::string in_words(const Command& command) {
    std::string words;
    for (std::size_t i = 0; i < command.size(); ++i) words += (i == 0 ? "" : " ") + in_words(command[i]);
    return words;
}

[[nodiscard]] inline std::string in_words(const Reply& reply) {
    switch (reply.kind()) {
        case Reply::Kind::nil:
            return "nil";
        case Reply::Kind::integer:
            return std::to_string(reply.integer());
        case Reply::Kind::status:
        case Reply::Kind::string:
        case Reply::Kind::error:
            return in_words(std::string_view{reply.text()}.substr(0, reply.text().find(' ')));
        case Reply::Kind::array:
            break;
    }
    std::string words = "{";
    for (const Reply& each : reply.elements()) words += (words.size() == 1 ? "" : ", ") + in_words(each);
    return words + '}';
}

}  // namespace kunci::testing::detail
