#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>

namespace kunci::detail::protocol {

/// The reply of `scripts::queue_up`, which describes the parts.
struct QueueReply {
    enum Outlook : std::uint8_t {
        no_message = scripts::constant(scripts::waiter_functions, "NO_MESSAGE"),
        holder_notifies = scripts::constant(scripts::waiter_functions, "HOLDER_NOTIFIES"),
        between_holders = scripts::constant(scripts::waiter_functions, "BETWEEN_HOLDERS"),
        passed_on = scripts::constant(scripts::waiter_functions, "PASSED_ON"),
    };

    /// Returns nothing for any other outcome.
    [[nodiscard]] static std::optional<QueueReply> of(const Outcome& outcome) {
        if (!outcome.has_reply()) return std::nullopt;
        const auto& parts = outcome.reply().elements();
        const auto is_integer = [](const Reply& part) { return part.is(Reply::Kind::integer); };
        if (parts.size() != 7 || !std::ranges::all_of(parts, is_integer)) return std::nullopt;
        return QueueReply{parts[0].integer() == 1, parts[1].integer() == 1,           parts[2].integer(),
                          parts[3].integer(),      holder_ttl_of(parts[4].integer()), parts[5].integer(),
                          parts[6].integer()};
    }

    bool is_turn;
    bool was_queued;
    std::int64_t ahead;
    std::int64_t ticket;
    std::optional<Duration> holder_ttl;
    std::int64_t outlook;
    std::int64_t holder;
};

}  // namespace kunci::detail::protocol
