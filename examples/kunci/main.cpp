// The program `kunci`: runs a command under a distributed lock, and inspects and manages locks. See kunci.1
// or `kunci --help`.

#include <kunci/error.hpp>
#include <kunci/version.hpp>

#include "address_map.hpp"
#include "command_line.hpp"
#include "environment.hpp"
#include "error_output.hpp"
#include "error_text.hpp"
#include "flag_names.hpp"
#include "help.hpp"
#include "messages.hpp"
#include "options.hpp"
#include "passwords.hpp"
#include "typed_words.hpp"
#include "urls.hpp"

#include <CLI/CLI.hpp>
#include <unistd.h>

#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <exception>
#include <functional>
#include <iostream>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using namespace kunci::command;

/// The settings that are read only after all options, because they compete with others or with the environment.
struct Postponed {
    std::optional<std::string> url_file;
    std::optional<std::string> password_file;
    AddressMap addresses;
    std::optional<std::string> shell_line;
};

void add_exit_code(CLI::App& app, const std::string& name, const std::string& help, int& value) {
    add_number(app, name, help + " [default: " + std::to_string(value) + "]", Range<int>{0, 255}, value);
}

void add_servers(CLI::App& app, ServerOptions& servers, Postponed& postponed) {
    app.option_defaults()->group(group_of_servers);
    add_texts(app,
              {"--redis", "URL",
               "Redis server; repeat it for a Redlock on several servers [default: $KUNCI_REDIS_URL]"},
              [&servers](const std::string& url) { servers.urls.push_back(url); });
    add_text(app,
             {"--url-file", "FILE",
              "Read the server URLs from this file, instead of --redis [default: $KUNCI_REDIS_URL_FILE]"},
             postponed.url_file);
    add_text(
        app,
        {"--password-file", "FILE",
         "Read the password from this file, for URLs that have none [default: $KUNCI_REDIS_PASSWORD_FILE]"},
        postponed.password_file);
    add_text(app, {"--key-prefix", "TEXT", "Prefix of the lock keys in Redis [default: lock:]"},
             servers.client.key_prefix);
    add_text(app,
             {"--operation-timeout", "TIME",
              "Timeout of each Redis command, without retries [default: 1s, with retries for 10s]"},
             [&servers](const std::string& text) {
                 servers.client.operation_timeout = time_in(text, "--operation-timeout");
                 servers.patience = {};  // the user has said how long to wait for an answer
             });
    kunci::HiredisOptions& connection = servers.connection;
    add_time(
        app, "--min-uptime",
        "Use a server only after it has been up this long, in case a restart lost its locks [default: 0]",
        connection.min_uptime);
    add_number(app, "--acknowledged-by",
               "Number of replicas that must acknowledge a lock before it counts as acquired [default: 0]",
               Range<int>{0, 1000}, connection.acknowledged_by);
    const auto add_file = [&app](const char* name, const char* help, std::string& value) {
        add_text(app, {name, "FILE", help}, value);
    };
    add_file("--tls-ca-file",
             "CA certificates to verify the server with, in PEM format [default: the system's]",
             connection.tls_ca_file);
    add_file("--tls-cert-file", "Client certificate, in PEM format", connection.tls_cert_file);
    add_file("--tls-key-file", "Private key of the client certificate", connection.tls_key_file);
    add_text(app,
             {"--tls-server-name", "TEXT",
              "Name to expect in the server's certificate [default: the host in the URL]"},
             connection.tls_server_name);
    app.add_flag(
        std::string{accept_anybody_flag}, connection.tls_dangerously_accept_anybody,
        "Do not verify the server's certificate. Anybody on the network can then pose as the server, "
        "read the password and grant locks");
    app.add_flag("--sentinel-without-tls", connection.sentinel_without_tls,
                 "Use TLS for the master, but not for the sentinels");
    add_texts(app,
              {"--map-address", "FROM=TO",
               "Connect to TO when a sentinel or a cluster announces the address FROM; may be repeated"},
              [&connection, &postponed](const std::string& rule) {
                  postponed.addresses.add(rule);
                  connection.map_address = postponed.addresses;
              });
    app.option_defaults()->group("Options");
}

/// Returns the URLs that the user has named. An option wins over the environment, which is then not read.
[[nodiscard]] Words named_urls(const Words& values_of_redis, const std::optional<std::string>& file) {
    if (!file) return values_of_redis.empty() ? urls_of_environment() : urls_in(values_of_redis);
    if (!values_of_redis.empty()) throw std::invalid_argument{"give --redis or --url-file, not both"};
    return urls_in_file({*file, "--url-file"});
}

/// Takes from the environment what the command line has left open.
void complete_servers(const Postponed& postponed, ServerOptions& servers) {
    servers.urls = named_urls(servers.urls, postponed.url_file);
    servers.is_default = servers.urls.empty();
    if (servers.is_default) servers.urls = {"redis://127.0.0.1"};
    const Password password =
        postponed.password_file
            ? password_in_file(*postponed.password_file, "--password-file")
            : password_of_environment("KUNCI_REDIS_PASSWORD", as_typed(variable("KUNCI_REDIS_PASSWORD")));
    servers.connection.credentials = credentials_of(password);
    servers.connection.sentinel_user = variable("KUNCI_SENTINEL_USER");
    servers.connection.sentinel_credentials = credentials_of(
        password_of_environment("KUNCI_SENTINEL_PASSWORD", variable("KUNCI_SENTINEL_PASSWORD")));
}

void add_key(CLI::App& app, std::string& key) {
    add_text(app, {"KEY", "", "Name of the lock"}, key);
}
void add_keys(CLI::App& app, const std::string& help, Words& keys) {
    add_texts(app, {"KEY", "", help}, [&keys](const std::string& key) { keys.push_back(key); });
}
/// An empty text, as from an unset variable, would select every lock.
void add_condition(CLI::App& app, const std::string& name, const std::string& help,
                   std::optional<std::string>& condition) {
    add_text(app, {name, "TEXT", help}, [name, &condition](const std::string& text) {
        if (text.empty()) throw std::invalid_argument{name + " is empty; is a variable not set?"};
        condition = text;
    });
}
void add_json(CLI::App& app, bool& json) {
    app.add_flag("--json", json, "Print the result as JSON");
}

void add_run(CLI::App& app, RunOptions& options, Postponed& postponed) {
    add_key(app, options.key);
    add_text(app, {"-c,--command", "LINE", "Run LINE with the shell, instead of COMMAND"},
             postponed.shell_line);
    add_time(app, "--ttl",
             "Time until the lock expires if this machine dies; it is refreshed while the command runs "
             "[default: 30s]",
             options.lock.ttl);
    add_time(app, "--wait-timeout",
             "How long to wait if the lock is taken [default: 0; unlimited with --restart]",
             options.lock.wait_timeout);
    add_time(app, "--retry-interval",
             "Longest pause between attempts to acquire the lock, when first in the queue [default: 50ms]",
             options.lock.retry_interval);
    add_time(app, "--hold-at-least",
             "Keep the lock at least this long, even if the command ends sooner [default: 0]",
             options.lock.hold_at_least);
    add_time(app, "--lock-delay",
             "Extra time, after the TTL, for which the lock stays taken if this machine dies [default: 0]",
             options.lock.lock_delay);
    app.add_flag("--shared", options.lock.shared,
                 "Take a shared (read) lock, which other commands with --shared can hold at the same time");
    add_number(
        app, "--limit",
        "Let up to N commands hold the lock at once, as a semaphore [default: 1; unlimited with --shared]",
        Range<std::int64_t>{1, 1'000'000'000, false}, options.lock.limit);
    add_time(app, "--max-hold", "Terminate the command if it runs longer than this [default: unlimited]",
             options.lock.max_hold);
    add_time(app, "--once-per", "Run only once per period, such as 1h or 1d, across all machines",
             options.once_per);
    app.add_flag("--retry-failed", options.retry_failed,
                 "With --once-per: allow another run in the same period if the last one failed or crashed");
    app.add_flag(
        "--restart", options.restart,
        "When the command exits or the lock is lost, wait for the lock and run it again (leader election)");
    add_time(app, "--warn-after",
             "Warn if another process has held the lock longer than this [default: 1d, or 10 times the usual "
             "run time]",
             options.warn_after);
    add_time(app, "--grace",
             "If the lock cannot be refreshed, send SIGTERM to the command this long before the lock expires "
             "[default: a quarter of the TTL]",
             options.grace);
    app.add_flag_callback(
        "--no-fencing", [&options] { options.lock.fencing = false; },
        "Do not request a fencing token; the command gets no $KUNCI_FENCING_TOKEN");
    add_time(app, "--fencing-retention",
             "How much longer than the lock the server keeps its last fencing token [default: 1d]",
             options.servers.client.fencing_retention);
    app.add_flag_callback(
        "--no-heartbeat", [&options] { options.servers.client.heartbeat = false; },
        "Do not check the lock between refreshes; saves Redis commands, but a loss is noticed later");
    add_text(app, {"--label", "TEXT", "Name of this holder, as shown by kunci status [default: HOST:PID]"},
             options.servers.client.label);
    add_exit_code(app, "--busy-exit-code",
                  "Exit code if the lock is taken, or the command has already run in this period",
                  options.busy_exit_code);
    add_exit_code(app, "--trouble-exit-code", "Exit code if Redis is unreachable or returns an error",
                  options.trouble_exit_code);
    add_exit_code(app, "--lost-exit-code", "Exit code if the lock is lost while the command runs",
                  options.lost_exit_code);
}

void add_status(CLI::App& app, StatusOptions& options) {
    add_keys(app, "Locks to show in detail [default: list all held locks]", options.keys);
    add_condition(app, "--prefix", "Without KEY: list only the locks whose names begin with TEXT",
                  options.prefix);
    add_number(app, "--limit", "Without KEY: list at most N locks and N jobs [default: 100]",
               Range<std::size_t>{1, 1'000'000}, options.limit);
    app.add_flag("--watch", options.watch, "Update the output every second until interrupted");
    add_json(app, options.json);
}

void add_release(CLI::App& app, ReleaseOptions& options) {
    add_key(app, options.key);
    add_text(app, {"--token", "TOKEN", "Token that the holder got with the lock"}, options.token);
    add_json(app, options.json);
}

void add_break(CLI::App& app, BreakOptions& options) {
    kunci::LockSelection& selection = options.selection;
    add_keys(app, "Names of the locks", selection.names);
    add_condition(app, "--prefix", "Break the locks whose names begin with TEXT", selection.prefix);
    add_condition(app, "--label", "Break what the holder with this label has", selection.label);
    add_condition(app, "--label-prefix",
                  "Break what the holders have whose labels begin with TEXT, such as HOST: for each kunci "
                  "run on that host",
                  selection.label_prefix);
    app.add_flag("--all", selection.everything, "Break every lock");
    add_text(app,
             {"--notice", "TIME",
              "How long a broken lock stays taken, so that a live holder can notice; \"lease\" waits until "
              "its lease has ended [default: 1.5s]"},
             [&options](const std::string& text) {
                 options.notice =
                     text == "lease" ? kunci::BreakOptions::until_lease_ends : time_in(text, "--notice");
             });
    app.add_flag("--dry-run", options.dry_run, "Only show what would be broken");
    app.add_flag("-y,--yes", options.yes, "Do not ask for confirmation");
    add_json(app, options.json);
}

void check_break(const BreakOptions& options) {
    const kunci::LockSelection& selection = options.selection;
    const bool is_narrowed =
        !selection.names.empty() || selection.prefix || selection.label || selection.label_prefix;
    if (!is_narrowed && !selection.everything)
        throw std::invalid_argument(
            "break needs a KEY, --prefix, --label, --label-prefix or --all; see kunci break --help");
    if (is_narrowed && selection.everything)
        throw std::invalid_argument("--all excludes a KEY, --prefix, --label and --label-prefix");
    if (!selection.names.empty() && selection.prefix)
        throw std::invalid_argument("give a KEY or --prefix, not both");
}

/// Returns the names of all subcommands and their options.
[[nodiscard]] Grammar grammar_of(const CLI::App& app) {
    Grammar grammar;
    for (const CLI::App* subcommand : app.get_subcommands({})) {
        auto& options = grammar[subcommand->get_name()];
        for (const CLI::Option* option : subcommand->get_options()) {
            const Takes takes = option->get_expected_min() == 0     ? Takes::nothing
                                : option->get_type_name() == "TIME" ? Takes::time
                                                                    : Takes::value;
            for (const std::string& name : option->get_lnames()) options["--" + name] = takes;
            for (const std::string& name : option->get_snames()) options["-" + name] = takes;
        }
    }
    return grammar;
}

/// The subcommands and their parsed options.
class Subcommands {
  public:
    explicit Subcommands(CLI::App& app) : app_{app} {
        add_run(
            add("run", "Run a command while holding a lock",
                "kunci run KEY [OPTIONS] -- COMMAND [ARGUMENT...]\n       kunci run KEY [OPTIONS] -c LINE\n",
                run_, run),
            run_, postponed_);
        add_status(add("status", "Show who holds locks, and when jobs last ran",
                       "kunci status [OPTIONS] [KEY...]\n", status_, status),
                   status_);
        add_release(add("release", "Release a lock, given its holder's token",
                        "kunci release [OPTIONS] KEY --token TOKEN\n", release_, release),
                    release_);
        add_break(add("break", "Release locks by force, whoever holds them",
                      "kunci break [OPTIONS] KEY...\n       kunci break [OPTIONS] --prefix TEXT | --label "
                      "TEXT | --all\n",
                      break_, break_locks),
                  break_);
        add_json(add("doctor", "Check that the servers are set up well for locks", "kunci doctor [OPTIONS]\n",
                     doctor_, doctor),
                 doctor_.json);
    }

    /// Parses the arguments of the program, and hides the secrets in them.
    void parse(std::span<char*> arguments) {
        const Grammar grammar = grammar_of(app_);
        const Words words{arguments.begin(), arguments.end()};
        if (!words.empty() && words.front() == "__complete") {
            work_ = [text = words_to_complete(words.back(), grammar)] {
                return std::cout << text ? 0 : exit_code::trouble;
            };
            return;
        }
        const CommandLine line{words, grammar};
        app_.parse(Words{line.own().rbegin(), line.own().rend()});  // CLI11 wants the last word first
        if (app_.got_subcommand("run")) complete_run(*app_.get_subcommand("run"), line.command());
        if (app_.got_subcommand("release")) check_release(*app_.get_subcommand("release"));
        if (app_.got_subcommand("break")) check_break(break_);
        if (!status_.keys.empty() && status_.prefix)
            throw std::invalid_argument("give a KEY or --prefix, not both");
        hide_secrets(arguments.first(arguments.size() - line.command().size()), release_.token);
    }

    /// Runs the chosen subcommand and returns the exit code. REQUIRES: a subcommand was parsed.
    [[nodiscard]] int work() const { return work_(); }

  private:
    static int break_locks(const BreakOptions& options) {
        return options.is_of_one_key() ? break_one(options) : break_many(options);
    }

    static void check_release(const CLI::App& app) {
        if (app.count("KEY") == 0)
            throw std::invalid_argument("release needs the KEY of a lock; see kunci release --help");
        if (app.count("--token") == 0)
            throw std::invalid_argument(
                "release needs the holder's --token; to release a lock by force, use kunci break");
    }

    void complete_run(const CLI::App& app, const Words& command) {
        if (run_.key.empty())
            throw std::invalid_argument("run needs the KEY of a lock; see kunci run --help");
        const std::optional<std::string>& line = postponed_.shell_line;
        if (line && (!command.empty() || line->empty()))
            throw std::invalid_argument("-c takes the whole command as one argument: -c 'a && b'");
        run_.command = line ? in_shell(*line) : command;
        if (run_.command.empty()) {
            throw std::invalid_argument("run needs a command behind the key: kunci run " +
                                        without_passwords(run_.key) + " -- COMMAND");
        }
        const bool is_periodic = run_.once_per > kunci::TimeSpan{};
        if (run_.retry_failed && !is_periodic)
            throw std::invalid_argument("--retry-failed requires --once-per");
        if (run_.restart && is_periodic) throw std::invalid_argument("--restart excludes --once-per");
        if (run_.shares() && is_periodic) {
            throw std::invalid_argument(
                std::string{run_.lock.limit ? "--limit" : "--shared"} +
                " excludes --once-per: several holders could each run the job of a period");
        }
        if (const std::size_t count = run_.servers.urls.size(); count % 2 == 0) {
            throw std::invalid_argument(
                "a quorum needs an odd number of servers, not " + std::to_string(count) +
                "; name all servers, also those that are down; spaces and commas separate independent "
                "servers, and nodes that belong together go into one URL with redis+sentinel:// or "
                "redis+cluster://");
        }
        if (run_.restart && app.count("--wait-timeout") == 0)
            run_.lock.wait_timeout = (kunci::TimeSpan::max)();
        error_output().never_block();
        if (app.count("--once-per") > 0 && !is_periodic)
            say("with --once-per 0 the job runs each time; give a period from 1s on, or leave the option "
                "out");
        // cron and sudo drop the variable. Then each machine has a lock of its own, and all run the job.
        if (run_.servers.is_default) {
            say("no server is named, so the lock is on " + run_.servers.urls.front() +
                ", where other machines may not see it; set KUNCI_REDIS_URL, or give --redis");
        }
    }

    template <typename Options>
    CLI::App& add(const char* name, const char* help, const char* usage, Options& options,
                  int (*act)(const Options&)) {
        CLI::App& added = *app_.add_subcommand(name, help);
        added.formatter(std::make_shared<Help>(usage));
        added.allow_extras();  // the message of CLI11 would show them encoded
        add_servers(added, options.servers, postponed_);
        added.footer(
            "A TIME is a number with a unit, such as 500ms, 30s or 1h30m.\n"
            "\n"
            "URLs:\n"
            "  One server   redis://[USER:PASSWORD@]HOST[:PORT][/DB], or rediss:// for TLS\n"
            "  Cluster      redis+cluster://HOST,HOST,HOST\n"
            "  Sentinel     redis+sentinel://HOST,HOST,HOST/MASTER-NAME\n"
            "\n"
            "The password can also be given in $KUNCI_REDIS_PASSWORD. To log in to sentinels,\n"
            "set $KUNCI_SENTINEL_USER and $KUNCI_SENTINEL_PASSWORD. See man kunci for more.");
        added.callback([this, &added, &options, act] {
            if (const Words extras = added.remaining(); !extras.empty()) {
                throw std::invalid_argument(added.get_name() + " does not expect the argument " +
                                            in_quotes(decoded(extras.front())) + "; see kunci " +
                                            added.get_name() + " --help");
            }
            complete_servers(postponed_, options.servers);
            work_ = [&options, act] { return act(options); };
        });
        return added;
    }

    RunOptions run_;
    StatusOptions status_;
    ReleaseOptions release_;
    BreakOptions break_;
    DoctorOptions doctor_;
    Postponed postponed_;
    std::function<int()> work_;
    CLI::App& app_;
};

}  // namespace

int main(int argc, char** argv) {
    detach({STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}, true);
    CLI::App app{"Distributed locks on Redis, for shell scripts and cron jobs", "kunci"};
    app.formatter(std::make_shared<Help>("kunci [OPTIONS] SUBCOMMAND\n"));
    app.set_version_flag("--version", std::string{"kunci "} + KUNCI_VERSION_STRING);
    app.require_subcommand(1);
    Subcommands subcommands{app};
    app.footer(
        "Options can go before or after the subcommand.\n"
        "See kunci SUBCOMMAND --help for its options, and man kunci for the manual.");
    try {
        subcommands.parse(std::span{argv, static_cast<std::size_t>(argc)}.subspan(argc > 0 ? 1 : 0));
        const int code = subcommands.work();
        if (std::cout.flush()) return code;
        throw std::runtime_error("the output cannot be written");
    } catch (const CLI::Success& asked) {  // --help, --version
        return app.exit(asked);
    } catch (const CLI::ParseError& error) {
        say(std::string{error.what()} + "; see kunci --help");
        return exit_code::usage;
    } catch (const std::invalid_argument& error) {
        say(with_flag_names(error.what()));
        return exit_code::usage;
    } catch (const kunci::Error& error) {
        say(text_of(error));
        return exit_code::trouble;
    } catch (const std::exception& error) {
        say(error.what());
        return exit_code::trouble;
    }
}
