#pragma once

#include <kunci/detail/printable.hpp>
#include <kunci/url/url_parameters.hpp>
#include <kunci/url/url_text.hpp>

#include <optional>
#include <string>
#include <string_view>

namespace kunci::detail {

/// Collects the parts of another client's connection string, without percent escapes, and writes kunci's URL for
/// them. Its functions throw `std::invalid_argument` if no URL can be given.
struct UrlBuilder {
    std::string topology;  ///< "+sentinel", "+cluster" or empty.
    std::string hosts;     ///< With commas between them.
    std::string port;      ///< Only if it is given apart from the host.
    std::string socket;
    std::string user;
    std::string password;
    std::string db;
    std::string master;
    std::string doubts;  ///< Why the string must not be used as it is.
    std::optional<bool> tls;
    bool has_password_parameter = false;
    bool is_of_cli = false;
    bool user_may_be_password = false;

    [[gnu::cold]] static void set(std::string& part, std::string_view value, const char* plural) {
        if (value.empty()) return;
        if (!part.empty() && part != value) refuse_url(std::string{"names two different "} + plural);
        part = value;
    }

    [[gnu::cold]] void set_tls(std::string_view value) {
        const bool is_on = is_among(value, " true 1 yes on required tls rediss ");
        if ((!is_on && !is_among(value, " false 0 no off tcp redis ")) || tls.value_or(is_on) != is_on)
            refuse_url(
                "does not say clearly whether to use TLS; say it once, by rediss:// or by ssl=true, or for "
                "no TLS remove all parameters about it");
        tls = is_on;
    }

    /// `place`: see `database_number`.
    [[gnu::cold]] void set_db(std::string_view digits, const std::string& place) {
        set(db, std::to_string(database_number(digits, place)), "dbs");
    }

    /// Does what the table of parameters says.
    [[gnu::cold]] void set_parameter(std::string_view name, std::string_view value) {
        const ForeignParameters row = foreign_parameter(name);
        const auto cause = [&] {
            return "has the parameter '" + escaped(name) + "'; " + std::string{row.advice};
        };
        // No URL is advised for an unknown parameter, since it may select the db or TLS. Behind a password, its name
        // may be a piece of the password.
        if (row.part == UrlPart::unknown && has_password_parameter)
            refuse_url("has an unknown parameter behind its password; " + std::string{row.advice});
        if (row.part == UrlPart::unknown) refuse_url(cause());
        if (row.part == UrlPart::host) set(hosts, value, "hosts");
        if (row.part == UrlPart::port) set(port, value, "ports");
        if (row.part == UrlPart::user) set(user, value, "users");
        if (row.part == UrlPart::password) set(password, value, "passwords");
        if (row.part == UrlPart::db) set_db(value, "in the parameter '" + escaped(name) + "'");
        if (row.part == UrlPart::master) set(master, value, "masters");
        if (row.part == UrlPart::tls) set_tls(value);
        if (row.part == UrlPart::timeout || row.part == UrlPart::option) doubt(cause());
        if (row.part == UrlPart::tls_option) {
            if (!advice_on_parameter({name, value}, tls == true).empty()) doubt(cause());
            set_tls("true");
        }
        if (row.part == UrlPart::password || is_among(name, " sentinelpassword "))
            has_password_parameter = true;
    }

    [[gnu::cold]] void doubt(std::string_view why) {
        if (!doubts.contains(why)) doubts.append(doubts.empty() ? "" : "; it also ").append(why);
    }

    /// Notes what the parts leave open, once all are set.
    [[gnu::cold]] void finish() {
        if (!master.empty()) set(topology, "+sentinel", "topologies");
        if (topology == "+sentinel" && master.empty()) {
            doubt("has no master name");
            master = "MASTER-NAME";
        }
        if (!port.empty() && ends_with_port(hosts))
            refuse_url("has a port behind its host, and also -p; give only one");
        if (!socket.empty() && (tls == true || !topology.empty() || !hosts.empty()))
            refuse_url("has a socket, which goes with no host, TLS or sentinel; expected unix:///path?db=DB");
        if (percent_encoded(hosts, ":[]%,") != hosts)
            refuse_url("has a character in its host that no host name contains");
    }

    /// The URL with its password. It must not be shown.
    [[nodiscard]] std::string url() const { return url_with(user, password); }

    [[nodiscard]] std::string url_without_password() const {
        return url_with(user_may_be_password ? "USER" : std::string_view{user},
                        password.empty() ? "" : "PASSWORD");
    }

  private:
    [[nodiscard, gnu::cold]] std::string url_with(std::string_view name, std::string_view secret) const {
        std::string text = !socket.empty() ? "unix" : tls == true ? "rediss" : "redis";
        const auto add = [&text](std::string_view separator, std::string_view part) {
            if (!part.empty()) text.append(separator).append(percent_encoded(part));
        };
        text.append(topology).append("://").append(percent_encoded(name));
        add(":", secret);
        if (!name.empty() || !secret.empty()) text += '@';
        text.append(hosts).append(percent_encoded(socket, "/"));
        add(":", port);
        add("/", master);
        add(socket.empty() ? "/" : "?db=", db);
        return text;
    }
};

}  // namespace kunci::detail
