#pragma once

#include <kunci/detail/assert.hpp>

#include <array>
#include <cctype>
#include <string>
#include <string_view>

// The query parameters that other Redis clients have in their URLs.

namespace kunci::detail {

struct ForeignParameters {
    std::string_view names;   ///< In lower case and without '_', each between two spaces.
    std::string_view advice;  ///< Empty if they mean nothing for a lock, and are ignored.
};

inline constexpr std::array foreign_parameters{
    ForeignParameters{
        " protocol resp decoderesponses encoding encodingerrors clientname connectionname family ", ""},
    ForeignParameters{" maxconnections poolsize minidleconns maxidleconns healthcheckinterval ", ""},
    ForeignParameters{" socketkeepalive keepalive retryontimeout maxretries ", ""},
    ForeignParameters{" password pass auth username user ",
                      "write redis://user:password@host, or redis://:password@host"},
    ForeignParameters{" timeout sockettimeout socketconnecttimeout connecttimeout dialtimeout readtimeout "
                      "writetimeout commandtimeout ",
                      "remove it, and set the option operation_timeout"},
    ForeignParameters{" ssl tls ", "remove it; rediss:// is with TLS, and redis:// without"},
    ForeignParameters{" sslcertreqs sslcheckhostname skipverify verifypeer ",
                      "remove it; rediss:// checks the certificate against the option tls_ca_file"},
    ForeignParameters{" sslcacerts ", "remove it, and set the option tls_ca_file"},
    ForeignParameters{" sslcapath ", "remove it, and set the option tls_ca_directory"},
    ForeignParameters{" sslcertfile ", "remove it, and set the option tls_cert_file"},
    ForeignParameters{" sslkeyfile ", "remove it, and set the option tls_key_file"},
    ForeignParameters{" connmaxlifetime ", "remove it, and set the option max_connection_age"},
    ForeignParameters{" addr ", "list the hosts with commas behind redis+cluster:// or redis+sentinel://"},
    ForeignParameters{" mastername sentinelmasterid ", "write redis+sentinel://host,host/master-name"},
};

/// A parameter of a URL's query.
struct UrlParameter {
    std::string_view name;
    std::string_view value;
};

/// Returns what to do about `parameter`, or an empty string if the URL means the same without it.
/// REQUIRES: the parameter has no space, which would match several names.
[[nodiscard]] inline std::string_view advice_on_parameter(UrlParameter parameter, bool has_tls) {
    KUNCI_ASSERT(parameter.name.find(' ') == std::string_view::npos);
    KUNCI_ASSERT(parameter.value.find(' ') == std::string_view::npos);
    const auto plain = [](std::string_view text) {
        std::string word;
        for (const char c : text) {
            if (c != '_') word += static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
        }
        return ' ' + word + ' ';
    };
    const auto is_among = [](const std::string& word, std::string_view words) {
        return words.find(word) != std::string_view::npos;
    };
    const std::string name = plain(parameter.name);
    const bool asks_for_tls = is_among(name, " ssl tls sslcertreqs sslcheckhostname ") &&
                              is_among(plain(parameter.value), " true required certrequired ");
    if (asks_for_tls && has_tls) return {};
    for (const ForeignParameters& each : foreign_parameters) {
        if (is_among(name, each.names)) return each.advice;
    }
    return "kunci does not know it, so remove it";
}

}  // namespace kunci::detail
