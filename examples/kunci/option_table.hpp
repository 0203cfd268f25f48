#pragma once

// Every option of `kunci`: its name, where its value goes, and its help.

#include <kunci/detail/whole_number.hpp>
#include <kunci/parse_time.hpp>

#include "address_map.hpp"
#include "flag_names.hpp"
#include "grammar.hpp"
#include "messages.hpp"
#include "options.hpp"

#include <format>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

namespace kunci::command {

/// What the options store.
struct Settings {
    bool help = false;
    bool version = false;
    ServerOptions servers;
    RunOptions run;
    StatusOptions status;
    ReleaseOptions release;
    BreakOptions breaking;
    DoctorOptions doctor;
    // These are read only after all options, because they compete with others or with the environment.
    std::optional<std::string> url_file;
    std::optional<std::string> password_file;
    AddressMap addresses;
    std::optional<std::string> shell_line;
};

/// The flag sets `target` to `when_given`. With "=false", it sets the opposite.
[[nodiscard]] inline Value as_flag(bool& target, bool when_given = true) {
    return {
        "", [&target, when_given](const std::string& text) {
            if (text != "true" && text != "false")
                throw std::invalid_argument{"it takes no value but true or false, not " + in_quotes(text)};
            target = (text == "true") == when_given;
        }};
}

[[nodiscard]] Value as_text(std::string_view name, auto& target) {
    return {name, [&target](const std::string& text) { target = text; }};
}

/// An empty text, as from an unset variable, would select every lock.
[[nodiscard]] inline Value as_condition(std::optional<std::string>& target) {
    return {"TEXT", [&target](const std::string& text) {
                if (text.empty()) throw std::invalid_argument{"it is empty; is a variable not set?"};
                target = text;
            }};
}

[[nodiscard]] Value as_time(auto& target) {
    return {"TIME", [&target](const std::string& text) { target = parse_time(text); }};
}

/// The number is decimal, also with a leading zero.
template <typename Number>
[[nodiscard]] Value as_number(int least, int most, Number& target) {
    return {"N", [&target, least, most](const std::string& text) {
                const std::optional<int> number = detail::whole_number<int>(text);
                if (!number || *number < least || *number > most) {
                    throw std::invalid_argument{std::format("it must be a number from {} to {}, not {}",
                                                            least, most, in_quotes(text))};
                }
                target = static_cast<Number>(*number);
            }};
}

/// The options write to `settings`, which must outlive them.
[[nodiscard]] inline OptionTable option_table(Settings& settings) {
    ClientOptions& client = settings.servers.client;
    HiredisOptions& connection = settings.servers.connection;
    RunOptions& run = settings.run;
    LockSelection& selection = settings.breaking.selection;
    const auto add_url = [&settings](const std::string& url) { settings.servers.urls.push_back(url); };
    const auto add_rule = [&settings](const std::string& rule) {
        settings.addresses.add(rule);
        settings.servers.connection.map_address = settings.addresses;
    };
    const auto set_notice = [&settings](const std::string& text) {
        settings.breaking.notice = text == "lease" ? kunci::BreakOptions::until_lease_ends : parse_time(text);
    };
    const auto with_default = [](const std::string& help, int code) {
        return help + " [default: " + std::to_string(code) + ']';
    };
    const std::string json_help = "Print the result as JSON";
    return {
        {general_group, "--help", as_flag(settings.help), "Print this help message and exit", "-h"},
        {general_group, "--version", as_flag(settings.version), "Print the version and exit"},

        {server_group, "--redis", Value{"URL ...", add_url},
         "Redis server; repeat it for a Redlock on several servers [default: $KUNCI_REDIS_URL]"},
        {server_group, "--url-file", as_text("FILE", settings.url_file),
         "Read the server URLs from this file, instead of --redis [default: $KUNCI_REDIS_URL_FILE]"},
        {server_group, "--password-file", as_text("FILE", settings.password_file),
         "Read the password from this file, for URLs that have none [default: $KUNCI_REDIS_PASSWORD_FILE]"},
        {server_group, "--key-prefix", as_text("TEXT", client.key_prefix),
         "Prefix of the lock keys in Redis [default: lock:]"},
        {server_group, "--operation-timeout", as_time(client.operation_timeout),
         "Timeout of each Redis command, without retries [default: 1s, with retries for 10s]"},
        {server_group, "--min-uptime", as_time(connection.min_uptime),
         "Use a server only after it has been up this long, in case a restart lost its locks [default: 0]"},
        {server_group, "--acknowledged-by", as_number(0, 1000, connection.acknowledged_by),
         "Number of replicas that must acknowledge a lock before it counts as acquired [default: 0]"},
        {server_group, "--max-connection-age", as_time(connection.max_connection_age),
         "Replace each connection before it is this old, in case its address leads to another server by then "
         "[default: 0, never]"},
        {server_group, "--tls-ca-file", as_text("FILE", connection.tls_ca_file),
         "CA certificates to verify the server with, in PEM format [default: the system's]"},
        {server_group, "--tls-cert-file", as_text("FILE", connection.tls_cert_file),
         "Client certificate, in PEM format"},
        {server_group, "--tls-key-file", as_text("FILE", connection.tls_key_file),
         "Private key of the client certificate"},
        {server_group, "--tls-server-name", as_text("TEXT", connection.tls_server_name),
         "Name to expect in the server's certificate [default: the host in the URL]"},
        {server_group, accept_anybody_flag, as_flag(connection.tls_dangerously_accept_anybody),
         "Do not verify the server's certificate. Anybody on the network can then pose as the server, read "
         "the password and grant locks"},
        {server_group, "--sentinel-without-tls", as_flag(connection.sentinel_without_tls),
         "Use TLS for the master, but not for the sentinels"},
        {server_group, "--map-address", Value{"FROM=TO ...", add_rule},
         "Connect to TO when a sentinel or a cluster announces the address FROM; may be repeated"},

        {"run", "--command", as_text("LINE", settings.shell_line),
         "Run LINE with the shell, instead of COMMAND", "-c"},
        {"run", "--ttl", as_time(run.lock.ttl),
         "Time until the lock expires if this machine dies; it is refreshed while the command runs "
         "[default: 30s]"},
        {"run", "--wait-timeout", as_time(run.lock.wait_timeout),
         "How long to wait if the lock is taken; with --once-per, the default is half the period, and 2h at "
         "most "
         "[default: 0; unlimited with --restart]"},
        {"run", "--retry-interval", as_time(run.lock.retry_interval),
         "Longest pause between attempts to acquire the lock, when first in the queue [default: 50ms]"},
        {"run", "--hold-at-least", as_time(run.lock.hold_at_least),
         "Keep the lock at least this long, even if the command ends sooner [default: 0]"},
        {"run", "--lock-delay", as_time(run.lock.lock_delay),
         "Extra time, after the TTL, for which the lock stays taken if this machine dies [default: 0]"},
        {"run", "--shared", as_flag(run.lock.shared),
         "Take a shared (read) lock, which other commands with --shared can hold at the same time"},
        {"run", "--limit", as_number(1, 1'000'000'000, run.lock.limit),
         "Let up to N commands hold the lock at once, as a semaphore [default: 1; unlimited with --shared]"},
        {"run", "--max-hold", as_time(run.lock.max_hold),
         "Terminate the command if it runs longer than this [default: unlimited]"},
        {"run", "--once-per", as_time(run.once_per),
         "Run only once per period, such as 1h or 1d, across all machines"},
        {"run", "--retry-failed", as_flag(run.retry_failed),
         "With --once-per: allow another run in the same period if the last one failed or crashed"},
        {"run", "--restart", as_flag(run.restart),
         "When the command exits or the lock is lost, wait for the lock and run it again (leader election)"},
        {"run", "--warn-after", as_time(run.warn_after),
         "Warn if another process has held the lock longer than this "
         "[default: 1d, or 10 times the usual run time]"},
        {"run", "--grace", as_time(run.grace),
         "If the lock cannot be refreshed, send SIGTERM to the command this long before the lease ends; "
         "with --no-heartbeat or a TTL under 4s, the default is a sixth of the TTL [default: a quarter of "
         "the TTL]"},
        {"run", "--no-fencing", as_flag(run.lock.fencing, false),
         "Do not request a fencing token; the command gets no $KUNCI_FENCING_TOKEN"},
        {"run", "--fencing-retention", as_time(client.fencing_retention),
         "How much longer than the lock the server keeps its last fencing token [default: 1d]"},
        {"run", "--no-heartbeat", as_flag(client.heartbeat, false),
         "Do not check the lock between refreshes; saves Redis commands, but a loss is noticed later"},
        {"run", "--label", as_text("TEXT", client.label),
         "Name of this holder, as shown by kunci status [default: HOST:PID]"},
        {"run", "--busy-exit-code", as_number(0, 255, run.busy_exit_code),
         with_default("Exit code if the lock is taken, or the command has already run in this period",
                      run.busy_exit_code)},
        {"run", "--trouble-exit-code", as_number(0, 255, run.trouble_exit_code),
         with_default("Exit code if Redis is unreachable or returns an error", run.trouble_exit_code)},
        {"run", "--lost-exit-code", as_number(0, 255, run.lost_exit_code),
         with_default("Exit code if the lock is lost while the command runs", run.lost_exit_code)},

        {"status", "--prefix", as_condition(settings.status.prefix),
         "Without KEY: list only the locks whose names begin with TEXT"},
        {"status", "--limit", as_number(1, 1'000'000, settings.status.limit),
         "Without KEY: list at most N locks and N jobs [default: 100]"},
        {"status", "--watch", as_flag(settings.status.watch),
         "Update the output every second until interrupted"},
        {"status", "--json", as_flag(settings.status.json), json_help},

        {"release", "--token", as_text("TOKEN", settings.release.token),
         "Token that the holder got with the lock"},
        {"release", "--json", as_flag(settings.release.json), json_help},

        {"break", "--prefix", as_condition(selection.prefix), "Break the locks whose names begin with TEXT"},
        {"break", "--label", as_condition(selection.label), "Break what the holder with this label has"},
        {"break", "--label-prefix", as_condition(selection.label_prefix),
         "Break what the holders have whose labels begin with TEXT, such as HOST: for each kunci run on that "
         "host"},
        {"break", "--all", as_flag(selection.everything), "Break every lock"},
        {"break", "--notice", Value{"TIME", set_notice},
         "How long a broken lock stays taken, so that a live holder can notice; \"lease\" waits until its "
         "lease has ended; the default is enough for the default TTL [default: 12s]"},
        {"break", "--dry-run", as_flag(settings.breaking.dry_run), "Only show what would be broken"},
        {"break", "--yes", as_flag(settings.breaking.yes), "Do not ask for confirmation", "-y"},
        {"break", "--json", as_flag(settings.breaking.json), json_help},

        {"doctor", "--json", as_flag(settings.doctor.json), json_help},
    };
}

}  // namespace kunci::command
