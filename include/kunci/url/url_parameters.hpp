#pragma once

#include <kunci/url/url_text.hpp>

#include <array>
#include <string_view>

// The parameters that other Redis clients have in their URLs, connection strings and command lines.

namespace kunci::detail {

/// What a parameter sets.
enum class UrlPart {
    nothing,
    timeout,
    option,
    tls_option,
    tls,
    host,
    port,
    user,
    password,
    db,
    master,
    unknown
};

struct ForeignParameters {
    std::string_view names;  ///< As `is_among` takes them.
    UrlPart part;
    std::string_view advice = {};  ///< It must hold for any URL, whatever its TLS and db.
};

inline constexpr std::string_view names_of_password = " password pass auth -a --pass ";

inline constexpr std::array foreign_parameters{
    ForeignParameters{
        " protocol resp decoderesponses encoding encodingerrors clientname connectionname family "
        "maxconnections poolsize minidleconns maxidleconns healthcheckinterval socketkeepalive keepalive "
        "retryontimeout maxretries abortconnect allowadmin connectretry name resolvedns version setlib "
        "channelprefix configchannel configcheckseconds tiebreaker tcpkeepalive lazy persistent "
        "persistentid retryinterval sslprotocols ",
        UrlPart::nothing},
    ForeignParameters{" -h ", UrlPart::host, "write the host behind the scheme"},
    ForeignParameters{" -p ", UrlPart::port, "write host:port"},
    ForeignParameters{" addr ", UrlPart::unknown,
                      "list the hosts with commas, and add +cluster or +sentinel to the scheme"},
    ForeignParameters{" user username --user ", UrlPart::user,
                      "write user:PASSWORD@ between the scheme and the host"},
    ForeignParameters{names_of_password, UrlPart::password,
                      "write :PASSWORD@ between the scheme and the host, with percent escapes"},
    ForeignParameters{" db database defaultdatabase dbindex virtualhost -n ", UrlPart::db, "call it db"},
    ForeignParameters{" ssl tls usessl usetls secure scheme --tls ", UrlPart::tls,
                      "say it by the scheme: rediss:// is with TLS, and redis:// without"},
    ForeignParameters{" mastername masterset servicename sentinelmasterid redissentinel ", UrlPart::master,
                      "add +sentinel to the scheme, and /master-name behind the hosts"},
    ForeignParameters{
        " timeout sockettimeout socketconnecttimeout connecttimeout dialtimeout readtimeout "
        "writetimeout commandtimeout synctimeout asynctimeout responsetimeout readwritetimeout -t ",
        UrlPart::timeout, "remove it, and set the option operation_timeout"},
    ForeignParameters{" connmaxlifetime ", UrlPart::option,
                      "remove it, and set the option max_connection_age"},
    ForeignParameters{" sentinelpassword ", UrlPart::option,
                      "remove it, and set the option sentinel_password"},
    ForeignParameters{" sentineluser sentinelusername ", UrlPart::option,
                      "remove it, and set the option sentinel_user"},
    ForeignParameters{" sslcertreqs sslcheckhostname skipverify verifypeer --insecure ", UrlPart::tls_option,
                      "remove it; rediss:// checks the certificate against the option tls_ca_file"},
    ForeignParameters{" sslcacerts --cacert ", UrlPart::tls_option,
                      "remove it, and set the option tls_ca_file"},
    ForeignParameters{" sslcapath --cacertdir ", UrlPart::tls_option,
                      "remove it, and set the option tls_ca_directory"},
    ForeignParameters{" sslcertfile --cert ", UrlPart::tls_option,
                      "remove it, and set the option tls_cert_file"},
    ForeignParameters{" sslkeyfile --key ", UrlPart::tls_option,
                      "remove it, and set the option tls_key_file"},
    ForeignParameters{" sslhost --sni ", UrlPart::tls_option,
                      "remove it, and set the option tls_server_name"},
};

/// Returns the row of the table for a parameter's name.
[[nodiscard, gnu::cold]] inline ForeignParameters foreign_parameter(std::string_view name) {
    for (const ForeignParameters& each : foreign_parameters) {
        if (is_among(name, each.names)) return each;
    }
    return {"", UrlPart::unknown,
            "kunci does not know it, so remove it, unless it selects the server, the db or TLS"};
}

struct UrlParameter {
    std::string_view name;
    std::string_view value;
};

/// Returns what to do about `parameter`, or an empty string if the URL means the same without it.
[[nodiscard, gnu::cold]] inline std::string_view advice_on_parameter(UrlParameter parameter, bool has_tls) {
    const ForeignParameters row = foreign_parameter(parameter.name);
    if (row.part == UrlPart::tls_option && !has_tls) return "it needs TLS, so write rediss://";
    const bool asks_for_tls = is_among(parameter.name, " ssl tls sslcertreqs sslcheckhostname ") &&
                              is_among(parameter.value, " true required certrequired ");
    return asks_for_tls && has_tls ? std::string_view{} : row.advice;
}

}  // namespace kunci::detail
