#pragma once

#include <kunci/connection/reply_kinds.hpp>
#include <kunci/detail/late_reply.hpp>

#include <memory>
#include <string_view>

namespace kunci::detail {

/// What the engine notes on a `Command`, for itself and for kunci's own connections. It is copied with the command, so
/// that it also passes through a user's connection that wraps one of those.
struct CommandAnnotations {
    /// Lets a connection send this EVAL as EVALSHA, behind another EVAL of its script. It is static, or null.
    const std::string_view* offered_digest = nullptr;
    /// Gets the reply even if no caller waits for it. It may be null.
    std::shared_ptr<LateReply> late_reply;
    /// No other command may stand in for this call of a script.
    bool needs_script = false;
    /// Any other reply ends the connection, because it belongs to another command.
    ReplyKinds replies;
};

}  // namespace kunci::detail
