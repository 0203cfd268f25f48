#pragma once

#include <concepts>

// For the overloads that only turn a usual mistake into one line from the compiler. They have no definition.

#define KUNCI_REFUSED(message) __attribute__((unavailable("kunci: " message)))
#define KUNCI_REFUSED_OPTIONS                                                                           \
    KUNCI_REFUSED(                                                                                      \
        "an option is in the wrong list: write {HiredisOptions}, {ClientOptions} as two lists in this " \
        "order, and pass ttl and other LockOptions to lock()")

namespace kunci::detail {

/// A parameter that takes any value, but by a conversion. So an exact match is better, and so is a function that is no
/// template.
struct Anything {
    Anything() = default;
    Anything(const auto& /*value*/) {}  // NOLINT: implicit, to be chosen
};

/// The same for one type. For the rival of a template, with which two conversions would be ambiguous.
template <typename T>
struct Exactly {
    Exactly(const std::same_as<T> auto& /*value*/) {}  // NOLINT: implicit, to be chosen
};

/// Takes a braced list with the name of any option. The names have the order of their structs.
struct AnyOptions {
    Anything key_prefix{}, drift_factor{}, operation_timeout{}, label{}, observer{}, hand_off{};
    Anything tls_ca_file{}, tls_ca_directory{}, tls_cert_file{}, tls_key_file{}, tls_server_name{},
        unnamed_sixth{}, unnamed_seventh{}, tls_verify{}, tls_dangerously_accept_anybody{}, min_uptime{},
        credentials{}, max_connection_age{}, sentinel_user{}, sentinel_password{}, acknowledged_by{},
        map_address{}, sentinel_without_tls{}, sentinel_credentials{};
    Anything ttl{}, wait_timeout{}, retry_interval{}, auto_refresh{}, own_refresher{}, fencing{}, max_hold{},
        hold_at_least{}, cancel{}, shared{}, limit{}, lock_delay{};
};

}  // namespace kunci::detail
