#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <functional>
#include <stdexcept>
#include <string>

namespace kunci {

/// The user and password with which a connection logs in. See `HiredisOptions::credentials`.
struct RedisCredentials {
    std::string user = {};      ///< If empty, the URL's user, or else the server's default user.
    std::string password = {};  ///< The password or access token.
};

/// The options of a `HiredisConnection` that are not part of its URL. Set them with designated initialisers:
///
///     kunci::HiredisConnection redis{"rediss://db.example.com", {.tls_ca_file = "ca.pem"}};
///
/// The `tls_` options require a URL that begins with `rediss` or `valkeys`, and are rejected with any other.
///
/// The constructor reads the TLS files. They are read again for each new connection, so a renewed certificate
/// takes effect without a restart. If they cannot be read then, the previous contents are used. A PEM file
/// may have any line endings, byte order marks, indentation, and text around its certificates. It may be
/// UTF-16. A file of more than 16 MiB is refused.
///
/// Two notes for programs that also use OpenSSL themselves:
/// - kunci clears the OpenSSL error queue of the calling thread.
/// - If the program uses OpenSSL before kunci does, OpenSSL frees its state when the process exits. Locks
///   that background threads refresh must have ended by then.
struct HiredisOptions {
    /// A PEM file with the CA certificates to trust. If both this and `tls_ca_directory` are empty, the
    /// system's CA certificates are trusted.
    std::string tls_ca_file = {};

    /// A directory of CA certificates to trust, named by their hashes (`openssl rehash`).
    std::string tls_ca_directory = {};

    /// A PEM file with this client's certificate or certificate chain. Requires `tls_key_file`.
    std::string tls_cert_file = {};

    /// A PEM file with the private key for `tls_cert_file`.
    std::string tls_key_file = {};

    /// The name or IP address that the server's certificate must match. By default this is the host in the
    /// URL, or the master's host as sentinels or a cluster name it. Set it if you connect through a tunnel, for example.
    /// It then applies to the sentinels, too. A name, but not an address, is also sent to the server (SNI).
    std::string tls_server_name = {};

    /// Accepts any server certificate; for experiments only. An attacker between client and server can then
    /// read and change all traffic, and grant a lock to every client.
    bool tls_dangerously_accept_anybody = false;

    /// How long a server must have been up before it grants locks. 0 switches the check off.
    ///
    /// A server that restarts without its data has forgotten locks that are still valid, and would grant them
    /// again. Without this option, a grant waits until the server is 1.5 s old. That is enough for a guard that reaches
    /// the server, but not for a `LockToken`, or for a holder that is cut off. To cover those too, set this to the
    /// longest life of a lock of any client of that server: `LockOptions::ttl` plus `LockOptions::lock_delay`, or
    /// `LockOptions::hold_at_least` if that is longer. Do not count the keys that only record a job's last run.
    ///
    /// Until then, commands fail with `Errc::too_young`, which is retried like any temporary error. Only refreshes
    /// and releases pass, so a lock survives a restart that keeps its key.
    ///
    /// The server measures its uptime with its wall clock. If that clock is behind at startup and is then
    /// corrected, the server is used too early.
    ///
    /// Each new connection reads the uptime in the round trip that logs in. The user needs the right to INFO.
    TimeSpan min_uptime = {};

    /// A function that returns the user and password for each new connection, for access tokens that expire.
    /// If it is set, the URL must not contain a password.
    ///
    /// It is called after the server has been reached and, with TLS, after its certificate has been accepted.
    /// While the server rejects the login, it is called several times a second. So cache a token that is
    /// expensive to get. A wait without a limit, such as a leader's, outlasts that once the server has worked. So
    /// put a password that never changes into the URL.
    ///
    /// It runs on a background thread, one call at a time for each `HiredisConnection`. Commands keep their
    /// deadlines while it is slow: they fail with `Errc::connect_timeout`, and the next attempt uses the late
    /// result. The connection's destructor waits for a running call, so the function needs its own timeout.
    ///
    /// If it throws, the attempt fails with `Errc::unreachable` and is retried like any other. The
    /// exception's text is not reported, because it may contain a secret. Log it inside the function.
    ///
    /// An asynchronous client does not call it once the event loop is being destroyed, and uses its last result.
    ///
    /// A forked child calls its own copy of the function, which must not depend on a thread or a mutex of the
    /// parent.
    std::function<RedisCredentials()> credentials = {};

    /// The age before which a connection is replaced, for servers that close old connections. 0 means never.
    /// Any other value must be at least 100 ms.
    ///
    /// After 75 % of this time, a background thread makes the new connection, and retries if that fails. The
    /// old connection carries the commands meanwhile. After 95 % it takes no more commands, even if there is
    /// no replacement.
    TimeSpan max_connection_age = {};

    /// The user for the sentinels of a `redis+sentinel://` URL. If empty, their default user. It needs
    /// `+sentinel|master +sentinel|get-master-addr-by-name +subscribe +unsubscribe &*`.
    std::string sentinel_user = {};

    /// The password for the sentinels. The password in the URL, and `credentials`, are only for the master.
    std::string sentinel_password = {};

    /// How many replicas must have an acquire or a refresh before it counts. 0 switches the check off.
    ///
    /// This makes it rare that a failover loses a lock. It does not make it impossible: the replica that is
    /// promoted may be another one. Releases and the writes of a `FencedStore` do not wait for replicas.
    ///
    /// The connection sends WAIT behind such a command, which costs one round trip from the master to its
    /// replicas. The replicas get a quarter of the command's time, and at most 500 ms. If too few have it
    /// then, the command fails with `Errc::unacknowledged`. An acquire retries and gives the key back, as after
    /// a lost reply.
    ///
    /// With too few replicas, no lock is granted and held locks expire. A failover uses up one replica, so
    /// keep this below their number. The user needs the right to WAIT.
    int acknowledged_by = 0;

    /// A function that returns the address to dial for one that sentinels or a cluster have announced, for
    /// clients behind NAT or a port forward. It returns its argument for an address that needs no change. The
    /// hosts of the URL are dialled as they are. With TLS, the certificate must match the host that it returns.
    ///
    /// It is called before each attempt to connect, by several threads at once. It must not block. If it
    /// throws, the attempt fails with `Errc::unreachable`. An asynchronous client may call it until its event loop
    /// is destroyed.
    std::function<HostAndPort(const HostAndPort& announced)> map_address = {};

    /// Whether the sentinels of a `rediss+sentinel://` URL are reached without TLS. The master still needs it.
    /// `sentinel_password` then crosses the network as plain text.
    bool sentinel_without_tls = false;

    /// Like `credentials`, but for the sentinels. If it is set, `sentinel_password` must be empty.
    std::function<RedisCredentials()> sentinel_credentials = {};
};

namespace detail::redis {

/// Throws `std::invalid_argument` if a `tls_` option is set. For connections without TLS: ignoring the option
/// would give a false sense of security.
inline void reject_tls_options(const HiredisOptions& options) {
    if (!options.tls_ca_file.empty() || !options.tls_ca_directory.empty() || !options.tls_cert_file.empty() ||
        !options.tls_key_file.empty() || !options.tls_server_name.empty() ||
        options.tls_dangerously_accept_anybody) {
        throw std::invalid_argument("kunci: a tls_ option is set, but the URL does not begin with rediss://");
    }
}

/// Returns `min_uptime` rounded up to whole seconds, the unit that servers report. Throws
/// `std::invalid_argument` if it is negative.
[[nodiscard]] inline std::chrono::seconds checked_min_uptime(const HiredisOptions& options) {
    if (options.min_uptime < TimeSpan{})
        throw std::invalid_argument("kunci: min_uptime must not be negative");
    return std::chrono::ceil<std::chrono::seconds>(options.min_uptime.value());
}

/// Returns `max_connection_age`. Throws `std::invalid_argument` if it is invalid.
[[nodiscard]] inline Duration checked_max_connection_age(const HiredisOptions& options) {
    constexpr TimeSpan shortest = std::chrono::milliseconds{100};
    if (options.max_connection_age != TimeSpan{} && options.max_connection_age < shortest) {
        throw std::invalid_argument("kunci: max_connection_age must be at least 100 ms, or 0 for no limit");
    }
    return options.max_connection_age;
}

}  // namespace detail::redis

}  // namespace kunci
