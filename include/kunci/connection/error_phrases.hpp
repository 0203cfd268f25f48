#pragma once

#include <kunci/connection/server_error.hpp>
#include <kunci/errc.hpp>

#include <array>
#include <optional>
#include <string_view>

// Classifies errors that have no code word of their own, by their text.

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

/// The command `kunci` looks for these hints, and adds advice of its own.
inline constexpr const char* fencing_needs_scripts = " (fencing tokens need scripts)";
inline constexpr std::string_view scripts_are_checked =
    " (shared locks and the queue fail this proxy's check of scripts: use exclusive locks, or switch it off; "
    "on Alibaba Cloud, set script_check_enable to 0)";
inline constexpr std::string_view script_lacks_command =
    " (scripts cannot use a command here, and `kunci doctor` names it: allow it, or do without the fencing "
    "tokens or shared locks that need it)";
inline constexpr std::string_view script_lacks_right = " (`kunci doctor` names the rights to grant)";

inline constexpr std::array error_phrases{
    ErrorPhrase{"user executing the script can't", Errc::acl_denied, "NOPERM", script_lacks_right},  // to 7.0
    ErrorPhrase{"ACL failure in script: ", Errc::acl_denied, "NOPERM", script_lacks_right},  // 7.2, Valkey
    ErrorPhrase{"while the cluster is down", Errc::cluster_down, "CLUSTERDOWN"},
    ErrorPhrase{"slot not served", Errc::cluster_down, "CLUSTERDOWN"},
    // The script has emptied a key in a slot that is being moved. The next try goes to the target.
    ErrorPhrase{"non local key in a cluster node", Errc::cluster_down, "TRYAGAIN"},
    ErrorPhrase{" Out of memory", Errc::out_of_memory, "OOM"},  // Dragonfly
    ErrorPhrase{"ERR max number of clients", Errc::too_many_clients, "ERR"},
    ErrorPhrase{"ERR max concurrent connections exceeded", Errc::too_many_clients, "ERR"},  // Upstash
    ErrorPhrase{"ERR unknown command", Errc::misconfigured, "ERR", needs_scripts},
    ErrorPhrase{"scripting support disabled", Errc::misconfigured, "ERR", needs_scripts},  // Garnet
    ErrorPhrase{"not find scripting engine", Errc::misconfigured, "ERR", needs_scripts},   // Valkey 9.1
    ErrorPhrase{"eval not support for", Errc::misconfigured, "ERR", needs_scripts},        // Alibaba
    ErrorPhrase{"ERR bad lua script", Errc::misconfigured, "ERR", scripts_are_checked},    // Alibaba
    ErrorPhrase{" command called from ", Errc::misconfigured, "ERR", script_lacks_command},
    ErrorPhrase{"is not allowed from script", Errc::misconfigured, "ERR", script_lacks_command},
};

/// Returns what to append to the message of an error with this code word.
[[nodiscard]] inline const char* hint_for(std::string_view word) {
    if (word == "MOVED" || word == "ASK") return " (this is a cluster: write redis+cluster:// in the URL)";
    return word == "TRYAGAIN" ? " (the slot of this key is being moved)" : "";
}

/// Returns the first known phrase that `error` contains, or null if there is none.
[[nodiscard]] inline const ErrorPhrase* find_phrase(std::string_view error) {
    for (const ErrorPhrase& each : error_phrases) {
        if (without_arguments(error).contains(each.phrase)) return &each;
    }
    return nullptr;
}

/// Returns true if `error` contains a phrase that maps to `code`.
[[nodiscard]] inline bool has_phrase_for(Errc code, std::string_view error) {
    const ErrorPhrase* known = find_phrase(error);
    return known != nullptr && known->code == code;
}

/// An error with which a proxy says that its server is away. `code` is what a client without the proxy would
/// get. It is in the group `Errc::unreachable` only if the words prove that the command was not passed on.
struct ProxyError {
    std::string_view text;  ///< The whole error. If it ends with a space, only the beginning.
    Errc code;
};

inline constexpr std::array proxy_errors{
    // twemproxy passes on strerror(), in the words of glibc, musl or BSD. Only a refusal proves that there was no
    // connection: the system also reports a missing route for one that has carried the command.
    ProxyError{"ERR Connection refused", Errc::connection_refused},
    ProxyError{"ERR Connection timed out", Errc::no_answer},
    ProxyError{"ERR Operation timed out", Errc::no_answer},
    ProxyError{"ERR Connection reset by peer", Errc::connection_lost},
    ProxyError{"ERR Connection reset by network", Errc::connection_lost},
    ProxyError{"ERR Connection aborted", Errc::connection_lost},
    ProxyError{"ERR Software caused connection abort", Errc::connection_lost},
    ProxyError{"ERR Broken pipe", Errc::connection_lost},
    ProxyError{"ERR No route to host", Errc::connection_lost},
    ProxyError{"ERR Host is down", Errc::connection_lost},
    ProxyError{"ERR Host is unreachable", Errc::connection_lost},
    ProxyError{"ERR Network is down", Errc::connection_lost},
    ProxyError{"ERR Network is unreachable", Errc::connection_lost},
    ProxyError{"ERR Network unreachable", Errc::connection_lost},
    ProxyError{"ERR Network dropped connection on reset", Errc::connection_lost},
    ProxyError{"ERR Transport endpoint is not connected", Errc::connection_lost},
    ProxyError{"ERR Socket not connected", Errc::connection_lost},
    ProxyError{"ERR Socket is not connected", Errc::connection_lost},
    ProxyError{"ERR Cannot assign requested address", Errc::maybe_executed},
    ProxyError{"ERR Address not available", Errc::maybe_executed},
    ProxyError{"ERR Too many open files", Errc::maybe_executed},
    ProxyError{"ERR Resource temporarily unavailable", Errc::maybe_executed},
    ProxyError{"ERR Invalid argument", Errc::maybe_executed},  // the server has said LOADING, BUSY or OOM
    ProxyError{"ERR No such file or directory", Errc::maybe_executed},  // the server's Unix socket is gone
    ProxyError{"ERR unknown",
               Errc::connection_lost},  // the server has closed the connection without an error
    // Envoy
    ProxyError{"no upstream host", Errc::unreachable},
    ProxyError{"upstream failure", Errc::maybe_executed},
    ProxyError{"upstream protocol error", Errc::bad_reply},
    // Predixy, in its own spelling
    ProxyError{"ERR no server avaliable", Errc::unreachable},
    ProxyError{"ERR no server connection avaliable", Errc::unreachable},
    ProxyError{"ERR server connection close", Errc::connection_lost},
    ProxyError{"ERR deliver request fail", Errc::maybe_executed},
    // Codis
    ProxyError{"ERR handle request, slot is not ready, ", Errc::unreachable},
    ProxyError{"ERR handle response, ", Errc::maybe_executed},
    // Redis Cluster Proxy
    ProxyError{"ERR Cluster node disconnected: ", Errc::connection_lost},
    ProxyError{"ERR Failed to read from cluster", Errc::connection_lost},
    ProxyError{"ERR Failed to write to cluster", Errc::connection_lost},
    // Alibaba's Tair
    ProxyError{"ERR redis temporary failure", Errc::maybe_executed},
    ProxyError{"ERR redis temporary failure ", Errc::maybe_executed},
};

/// Returns the code for an error with which a proxy says that its server is away, and nothing for any other.
[[nodiscard]] inline std::optional<Errc> proxy_error(std::string_view error) {
    for (const ProxyError& each : proxy_errors) {
        if (each.text.ends_with(' ') ? error.starts_with(each.text) : error == each.text) return each.code;
    }
    return std::nullopt;
}

/// What an error reply means, whatever the command was.
struct KnownError {
    Errc code;
    std::string_view code_word;  ///< Empty for the error of a proxy.
    std::string_view hint;       ///< To be appended to the message.
    bool may_have_executed = false;
};

/// Classifies `error` by its code word, by a phrase, or as that of a proxy. The result may refer to `error`.
[[nodiscard]] inline std::optional<KnownError> classify_error(std::string_view error) {
    const std::string_view word = server_error_word(error);
    if (const auto code = not_executed_error(word)) return KnownError{*code, word, hint_for(word)};
    if (const auto* known = find_phrase(error)) return KnownError{known->code, known->code_word, known->hint};
    const std::optional<Errc> code = proxy_error(error);
    if (!code) return std::nullopt;
    return KnownError{*code, "", " (from a proxy, about the server behind it)",
                      group_of(*code) != Errc::unreachable};
}

/// Whether a question that has got this error may succeed later, for example after the server has loaded its data.
[[nodiscard]] inline bool is_temporary_error(std::string_view error) {
    return proxy_error(error) ||
           not_executed_error(server_error_word(error)).value_or(Errc::acl_denied) != Errc::acl_denied;
}

}  // namespace kunci::detail
