#pragma once

#include <kunci/connection/server_error.hpp>
#include <kunci/errc.hpp>

#include <array>
#include <string_view>

// Server errors whose first word, ERR, says nothing. They are known by a phrase in their text.

namespace kunci::detail {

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
    ErrorPhrase{" Out of memory", Errc::out_of_memory, "OOM"},  // Dragonfly
    ErrorPhrase{"ERR max number of clients", Errc::too_many_clients, "ERR"},
    ErrorPhrase{"ERR max concurrent connections exceeded", Errc::too_many_clients, "ERR"},  // Upstash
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

/// Whether the error has a phrase that stands for `code`.
[[nodiscard]] inline bool has_phrase_for(Errc code, std::string_view error) {
    const ErrorPhrase* known = find_phrase(error);
    return known != nullptr && known->code == code;
}

}  // namespace kunci::detail
