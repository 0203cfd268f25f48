#pragma once

#include <kunci/connection/server_error.hpp>
#include <kunci/errc.hpp>

#include <array>
#include <string_view>

// Classifies server errors that begin with the generic word ERR, by a phrase in their text.

namespace kunci::detail {

/// A phrase which proves that a command left the lock key unchanged. That also holds for an error inside a
/// script, because kunci's scripts write the lock key last.
struct ErrorPhrase {
    std::string_view phrase;
    Errc code;
    std::string_view code_word;  ///< The code word that Redis uses for this error outside scripts.
    std::string_view hint = {};  ///< Appended to the server's message.
};

inline constexpr std::string_view needs_scripts =
    " (kunci needs SET and Lua scripts: are they switched off, or is this a Sentinel's port? "
    "A Sentinel needs a redis+sentinel:// URL)";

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
    ErrorPhrase{"not find scripting engine", Errc::misconfigured, "ERR", needs_scripts},   // Valkey 9.1
    ErrorPhrase{"Unknown Redis command called from", Errc::misconfigured, "ERR"},
};

/// Returns what to append to the message of an error with this code word.
[[nodiscard]] inline const char* hint_for(std::string_view word) {
    if (word == "MOVED" || word == "ASK") return " (this is a cluster: write redis+cluster:// in the URL)";
    return word == "TRYAGAIN" ? " (the slot of this key is being moved)" : "";
}

/// Returns the first known phrase that `error` contains, or null if there is none.
[[nodiscard]] inline const ErrorPhrase* find_phrase(std::string_view error) {
    for (const ErrorPhrase& each : error_phrases) {
        if (without_arguments(error).find(each.phrase) != std::string_view::npos) return &each;
    }
    return nullptr;
}

/// Returns true if `error` contains a phrase that maps to `code`.
[[nodiscard]] inline bool has_phrase_for(Errc code, std::string_view error) {
    const ErrorPhrase* known = find_phrase(error);
    return known != nullptr && known->code == code;
}

}  // namespace kunci::detail
