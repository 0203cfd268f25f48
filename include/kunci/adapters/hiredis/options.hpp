#pragma once

#include <kunci/time.hpp>

#include <chrono>
#include <functional>
#include <stdexcept>
#include <string>

namespace kunci {

/// What a connection logs in with.
struct RedisCredentials {
    std::string user = {};  ///< Empty: the user of the URL, or else the server's default user.
    std::string password = {};
};

/// What a URL does not say about a connection; an aggregate for designated initialisers. The `tls_` options
/// belong to `rediss://` URLs and are refused with any other.
///
/// Their files are read by the constructor, and again for each new connection to the server, so that a renewed
/// certificate is used without a restart; what cannot be read then is used as it was.
///
/// A PEM file may have any line ends, byte order marks, indentation, and text around its certificates. It may be UTF-16.
///
/// TLS empties OpenSSL's queue of errors of the calling thread. OpenSSL takes everything back when the process exits if somebody
/// has used it before kunci did; locks that other threads keep alive must have ended by then.
struct HiredisOptions {
    /// PEM file with the certificates of the authorities to trust. Empty, and no `tls_ca_directory`: those
    /// that the system trusts.
    std::string tls_ca_file = {};

    /// Directory with such certificates, named by their hashes (`openssl rehash`).
    std::string tls_ca_directory = {};

    /// PEM file with the certificate (chain) that this client shows; needs `tls_key_file`.
    std::string tls_cert_file = {};

    /// PEM file with the private key to `tls_cert_file`.
    std::string tls_key_file = {};

    /// The name or address that the server's certificate must bear, if it is not the host of the URL: through a tunnel,
    /// for example. The server is told it, too, unless it is an address.
    std::string tls_server_name = {};

    /// Ignored; do not use. It takes the sixth value of an initialiser without names. One release read that value as
    /// `tls_verify`, the next as its opposite. So only an option that is set by name switches the check of certificates off.
    bool unnamed_sixth = false;

    /// Do not use. It takes the seventh value of an initialiser without names, which counts as `min_uptime` while that is 0.
    TimeSpan unnamed_seventh = {};

    /// False means the same as `tls_dangerously_accept_anybody`. Either of the two switches the check off.
    bool tls_verify = true;

    /// Takes any certificate, of anybody: who stands between client and server can read and change everything, and grant a
    /// lock to all. For experiments only.
    bool tls_dangerously_accept_anybody = false;

    /// How long a server must have been up, by its own clock, before it is used; 0: not asked. One that restarts without
    /// its data has forgotten locks that are still valid, and would grant them again: with the longest `ttl` or
    /// `hold_at_least` in use by anybody here, it cannot. Until then it is refused with `Errc::too_young`, which is waited
    /// out. That goes for refreshes, too, so a server that keeps its data over a restart should not be made to wait.
    ///
    /// The server counts its uptime by its wall clock. One that starts with a clock that is behind, and is then set right, gets its
    /// vote too early.
    ///
    /// Asked with each new connection, in the same round trip; the user needs the right to `INFO`.
    TimeSpan min_uptime = {};

    /// Gives user and password for each new connection: for tokens that expire. The URL must have no password then.
    ///
    /// It is called when the server has been reached, and with TLS when its certificate has been accepted. While the server refuses
    /// the login, that happens several times a second, so keep a token that is costly to get.
    ///
    /// It runs on a thread of its own, one call at a time for each `HiredisConnection`. So commands keep their deadlines while it is
    /// slow: they fail with `Errc::connect_timeout`, and its late result serves the next attempt. The destructor of the connection
    /// waits for a call that is under way, so the function needs a time limit of its own.
    ///
    /// If it throws, the attempt fails with `Errc::unreachable` and is repeated like any other. The exception's text is not shown,
    /// since it may quote a secret: log it in the function.
    ///
    /// A forked child calls its own copy of the function, which must not need a thread or a mutex of the parent.
    std::function<RedisCredentials()> credentials = {};

    /// A connection is replaced before it is so old, for servers that end one after a time; 0: never. At least 100 ms otherwise.
    ///
    /// A thread makes the new connection after three quarters of this time, while the old one still carries the commands. If that
    /// fails, it tries again. After 95 % the old one takes no further command in any case.
    TimeSpan max_connection_age = {};
};

namespace hiredis_detail {

/// Whether the check of the server's certificate is switched off.
[[nodiscard]] inline bool accepts_any_certificate(const HiredisOptions& options) {
    return !options.tls_verify || options.tls_dangerously_accept_anybody;
}

/// For a connection without TLS: an option that nothing reads would leave its user in a false safety.
inline void reject_tls_options(const HiredisOptions& options) {
    if (!options.tls_ca_file.empty() || !options.tls_ca_directory.empty() || !options.tls_cert_file.empty() ||
        !options.tls_key_file.empty() || !options.tls_server_name.empty() ||
        accepts_any_certificate(options)) {
        throw std::invalid_argument("kunci: a tls_ option is set, but the URL does not begin with rediss://");
    }
}

/// `min_uptime` in whole seconds, as servers count. Throws `std::invalid_argument` if it makes no sense.
[[nodiscard]] inline std::chrono::seconds checked_min_uptime(const HiredisOptions& options) {
    const TimeSpan least = options.min_uptime != TimeSpan{} ? options.min_uptime : options.unnamed_seventh;
    if (least < TimeSpan{}) throw std::invalid_argument("kunci: min_uptime must not be negative");
    return std::chrono::ceil<std::chrono::seconds>(least.value());
}

/// `max_connection_age`. Throws `std::invalid_argument` if it makes no sense.
[[nodiscard]] inline Duration checked_max_connection_age(const HiredisOptions& options) {
    constexpr TimeSpan shortest = std::chrono::milliseconds{100};
    if (options.max_connection_age != TimeSpan{} && options.max_connection_age < shortest) {
        throw std::invalid_argument("kunci: max_connection_age must be at least 100 ms, or 0 for no limit");
    }
    return options.max_connection_age;
}

}  // namespace hiredis_detail

}  // namespace kunci
