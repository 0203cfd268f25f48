// The program `kunci`: runs a command under a distributed lock, and inspects and manages locks. See kunci.1
// or `kunci --help`.

#include <kunci/error.hpp>
#include <kunci/version.hpp>

#include "command_line.hpp"
#include "environment.hpp"
#include "error_output.hpp"
#include "error_text.hpp"
#include "flag_names.hpp"
#include "grammar.hpp"
#include "help.hpp"
#include "messages.hpp"
#include "option_table.hpp"
#include "options.hpp"
#include "passwords.hpp"
#include "shell.hpp"
#include "urls.hpp"

#include <unistd.h>

#include <cstddef>
#include <exception>
#include <iostream>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>

namespace {

using namespace kunci::command;

/// Returns the URLs that the user has named. An option wins over the environment, which is then not read.
[[nodiscard]] Words named_urls(const Words& values_of_redis, const std::optional<std::string>& file) {
    if (!file) return values_of_redis.empty() ? urls_of_environment() : urls_in(values_of_redis);
    if (!values_of_redis.empty()) throw std::invalid_argument{"give --redis or --url-file, not both"};
    return urls_in_file({*file, "--url-file"});
}

/// Takes from the environment what the command line has left open.
[[nodiscard]] ServerOptions servers_of(const Settings& settings, const CommandLine& line) {
    ServerOptions servers = settings.servers;
    if (line.count("--operation-timeout") > 0) servers.patience = {};  // the user has said how long to wait
    servers.urls = named_urls(servers.urls, settings.url_file);
    // With a default server, each machine that lacks the variable would have a lock of its own, and run the job.
    if (servers.urls.empty()) {
        throw std::invalid_argument{
            "no server is named; give --redis redis://HOST:PORT, or set KUNCI_REDIS_URL; cron and sudo do "
            "not pass your variables on"};
    }
    const Password password =
        settings.password_file
            ? password_in_file(*settings.password_file, "--password-file")
            : password_of_environment("KUNCI_REDIS_PASSWORD", as_typed(variable("KUNCI_REDIS_PASSWORD")));
    if (password.file) servers.connection.credentials = credentials_of(password);
    servers.fixed_password = password.fixed;
    servers.connection.sentinel_user = variable("KUNCI_SENTINEL_USER");
    servers.connection.sentinel_credentials = credentials_of(
        password_of_environment("KUNCI_SENTINEL_PASSWORD", variable("KUNCI_SENTINEL_PASSWORD")));
    return servers;
}

int start_run(RunOptions& options, const std::optional<std::string>& shell_line, const CommandLine& line) {
    if (line.keys.empty() || line.keys.front().empty())
        throw std::invalid_argument("run needs the KEY of a lock; see kunci run --help");
    options.key = line.keys.front();
    if (shell_line && (!line.command.empty() || shell_line->empty()))
        throw std::invalid_argument("-c takes the whole command as one argument: -c 'a && b'");
    options.command = shell_line ? in_shell(*shell_line) : line.command;
    if (options.command.empty()) {
        throw std::invalid_argument("run needs a command behind the key: kunci run " +
                                    without_passwords(options.key) + " -- COMMAND");
    }
    const bool is_periodic = options.once_per > kunci::TimeSpan{};
    if (options.retry_failed && !is_periodic)
        throw std::invalid_argument("--retry-failed requires --once-per");
    if (options.restart && is_periodic) throw std::invalid_argument("--restart excludes --once-per");
    if (options.shares() && is_periodic) {
        throw std::invalid_argument(
            std::string{options.lock.limit ? "--limit" : "--shared"} +
            " excludes --once-per: several holders could each run the job of a period");
    }
    if (const std::size_t count = options.servers.urls.size(); count % 2 == 0) {
        throw std::invalid_argument(
            "a quorum needs an odd number of servers, not " + std::to_string(count) +
            "; name all servers, also those that are down; spaces and commas separate independent "
            "servers, and nodes that belong together go into one URL with redis+sentinel:// or "
            "redis+cluster://");
    }
    if (options.restart && line.count("--wait-timeout") == 0)
        options.lock.wait_timeout = kunci::TimeSpan::max();
    options.waits_while_busy = is_periodic && line.count("--wait-timeout") == 0;
    error_output().never_block();
    if (line.count("--once-per") > 0 && !is_periodic)
        say("with --once-per 0 the job runs each time; give a period from 1s on, or leave the option out");
    return run(options);
}

int start_status(StatusOptions& options, const CommandLine& line) {
    options.keys = line.keys;
    if (!options.keys.empty() && options.prefix)
        throw std::invalid_argument("give a KEY or --prefix, not both");
    return status(options);
}

int start_release(ReleaseOptions& options, const CommandLine& line) {
    if (line.keys.empty())
        throw std::invalid_argument("release needs the KEY of a lock; see kunci release --help");
    if (line.count("--token") == 0)
        throw std::invalid_argument(
            "release needs the holder's --token; to release a lock by force, use kunci break");
    options.key = line.keys.front();
    return release(options);
}

int start_break(BreakOptions& options, const CommandLine& line) {
    options.selection.names = line.keys;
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
    return options.is_of_one_key() ? break_one(options) : break_many(options);
}

/// Runs the subcommand of `line`, and returns the exit code.
int start(Settings& settings, const CommandLine& line) {
    const ServerOptions servers = servers_of(settings, line);
    settings.run.servers = settings.status.servers = settings.release.servers = servers;
    settings.breaking.servers = settings.doctor.servers = servers;
    const std::string_view name = line.subcommand->name;
    if (name == "run") return start_run(settings.run, settings.shell_line, line);
    if (name == "status") return start_status(settings.status, line);
    if (name == "release") return start_release(settings.release, line);
    if (name == "break") return start_break(settings.breaking, line);
    return doctor(settings.doctor);
}

int print(const std::string& text) {
    std::cout << text;
    return 0;
}

/// Does what the arguments of the program ask for, and returns the exit code.
int obey(std::span<char*> arguments) {
    Settings settings;
    const OptionTable options = option_table(settings);
    const Words words{arguments.begin(), arguments.end()};
    if (!words.empty() && words.front() == "__complete")
        return print(completions(find_subcommand(words.back()), options));
    const CommandLine line = CommandLineParser{words, options}.parse();
    line.set_options();
    hide_secrets(arguments.first(arguments.size() - line.command.size()), settings.release.token);
    if (settings.version) return print("kunci " KUNCI_VERSION_STRING "\n");
    if (settings.help)
        return print(line.subcommand != nullptr ? help_of(*line.subcommand, options)
                                                : help_of_kunci(options));
    line.check_arguments();
    return start(settings, line);
}

}  // namespace

int main(int argc, char** argv) {
    detach({STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}, true);
    try {
        const int code = obey(std::span{argv, static_cast<std::size_t>(argc)}.subspan(argc > 0 ? 1 : 0));
        if (std::cout.flush()) return code;
        throw std::runtime_error("the output cannot be written");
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
