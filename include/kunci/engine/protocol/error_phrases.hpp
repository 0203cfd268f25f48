#pragma once

#include <kunci/connection/server_error.hpp>
#include <kunci/errc.hpp>

#include <array>
#include <string_view>

// Server errors whose first word, ERR, says nothing. They are known by a phrase in their text.

namespace kunci::protocol {

/// A phrase that shows that a command has left the lock key as it was. Inside a script that is so because ours write it last.
struct ErrorPhrase {
    std::string_view phrase;
    Errc code;
    std::string_view code_word;  ///< What Redis says outside of scripts.
    std::string_view hint = {};  ///< Stands behind the server's words.
};

inline constexpr std::string_view needs_scripts =
    " (kunci needs SET and Lua scripts: are they switched off, or is this a Sentinel's port?)";

inline constexpr std::array error_phrases{
    ErrorPhrase{"user executing the script can't", Errc::acl_denied, "NOPERM"},  // up to Redis 7.0
    ErrorPhrase{"ACL failure in script: ", Errc::acl_denied, "NOPERM"},          // Redis 7.2, Valkey
    ErrorPhrase{"while the cluster is down", Errc::cluster_down, "CLUSTERDOWN"},
    ErrorPhrase{"slot not served", Errc::cluster_down, "CLUSTERDOWN"},
    ErrorPhrase{" Out of memory", Errc::out_of_memory, "OOM"},                          // Dragonfly
    ErrorPhrase{"max concurrent connections exceeded", Errc::too_many_clients, "ERR"},  // Upstash
    ErrorPhrase{"ERR unknown command", Errc::misconfigured, "ERR", needs_scripts},
    ErrorPhrase{"scripting support disabled", Errc::misconfigured, "ERR", needs_scripts},  // Garnet
    ErrorPhrase{"Unknown Redis command called from", Errc::misconfigured, "ERR"},
};

/// Null if the error has none of the phrases.
[[nodiscard]] inline const ErrorPhrase* find_phrase(std::string_view error) {
    for (const ErrorPhrase& each : error_phrases) {
        if (without_arguments(error).find(each.phrase) != std::string_view::npos) return &each;
    }
    return nullptr;
}

/// Whether the server does not know EVALSHA, or this user may not send it. EVAL may still work.
[[nodiscard]] inline bool refuses_evalsha(std::string_view error) {
    if (error.starts_with("NOPERM ")) return error.find("'evalsha' command") != std::string_view::npos;
    return error.starts_with("ERR unknown command") &&
           without_arguments(error).find("EVALSHA") != std::string_view::npos;
}

/// Whether a script that was called by its digest should be sent as text.
[[nodiscard]] inline bool wants_script_text(std::string_view error) {
    return server_error_word(error) == "NOSCRIPT" || refuses_evalsha(error);
}

}  // namespace kunci::protocol
