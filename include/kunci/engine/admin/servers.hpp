#pragma once

// Sends any commands to all servers of a lock at once, and keeps each server's answer apart.

#include <kunci/adapters/hiredis/connection.hpp>
#include <kunci/client_options.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/error_phrases.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/admin/server_calls.hpp>
#include <kunci/engine/admin/silences.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/script_errors.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::admin {

/// Returns the `Error` for an error reply of the server at `address`.
[[nodiscard]] inline Error error_of(const std::string& address, const Reply& reply) {
    KUNCI_ASSERT(reply.is(Reply::Kind::error));
    const std::string_view word = server_error_word(reply.text());
    // The arguments that Redis quotes may be a token.
    const std::string text = "redis at " + address + ": " + std::string{without_arguments(reply.text())};
    // `needs_scripts` would be wrong for most unknown commands, such as SCAN.
    const ErrorPhrase* known = find_phrase(reply.text());
    if (known != nullptr && !known->hint.empty() && known->hint != needs_scripts)
        return Error{known->code, text + std::string{known->hint}};
    return Error{not_executed_error(word).value_or(Errc::server_refused), text + hint_for(word)};
}

[[nodiscard]] inline bool refuses_scripts(const Outcome& outcome) {
    return outcome.has_reply() && protocol::refuses_eval(outcome.reply().text());
}

/// Throws the exception for the first of `errors`, with the words of all. `what`: such as "kunci: cannot list the locks".
[[noreturn]] inline void fail(std::string what, const std::vector<Error>& errors) {
    KUNCI_ASSERT(!errors.empty());
    const char* separator = ": ";
    for (const Error& each : errors) {
        std::string_view words = each.what();
        words.remove_suffix(effect_of(each.errc()).size());
        what.append(std::exchange(separator, "; ")).append(words);
    }
    protocol::raise({.code = errors.front().errc(), .what = std::move(what)});
}

/// What one server has made of several commands.
struct Outcomes {
    std::vector<Outcome> of_commands;
    TimePoint received_at = {};
};

/// A key that exists on one server.
struct Copy {
    std::size_t server = 0;
    std::optional<std::string> value = {};  ///< Empty if the key does not hold a string.
    std::chrono::milliseconds left = {};    ///< max() if the key never expires.
    TimePoint read_at = {};
    bool is_new = false;  ///< It was written during the read, so `left` may be that of the old value.
};

/// What the servers have under one key.
struct Copies {
    std::string key = {};
    std::vector<Copy> found = {};
    std::vector<Error> errors = {};  ///< One for each server that did not answer.
    std::size_t servers = 0;

    [[nodiscard]] std::size_t quorum() const { return protocol::quorum_of(servers); }
    [[nodiscard]] std::size_t answered() const { return servers - errors.size(); }
};

/// One connection to each server. Copies share them. Thread-safe.
class Servers {
  public:
    /// Sends nothing. Throws `std::invalid_argument` if an option is invalid.
    Servers(std::vector<HiredisConnection> connections, const ClientOptions& options)
        : key_prefix_{options.key_prefix},
          timeout_{options.operation_timeout},
          silences_{std::make_shared<Silences>(connections.size(), timeout_.value())} {
        KUNCI_ASSERT(!connections.empty());
        validate(options);
        for (HiredisConnection& each : connections)
            connections_.push_back(std::make_shared<HiredisConnection>(std::move(each)));
    }

    [[nodiscard]] std::size_t size() const { return connections_.size(); }
    [[nodiscard]] std::size_t quorum() const { return protocol::quorum_of(size()); }
    [[nodiscard]] const std::string& key_prefix() const { return key_prefix_; }
    /// For a command that is sent now.
    [[nodiscard]] Deadline deadline() const { return saturating_add(SteadyClock::now(), timeout_); }
    [[nodiscard]] HiredisConnection& operator[](std::size_t server) const { return *connections_[server]; }
    [[nodiscard]] std::span<const std::shared_ptr<HiredisConnection>> connections() const {
        return connections_;
    }

    /// For a caller that sends each server its own commands. This must outlive the result.
    [[nodiscard]] ServerCalls calls(const Haste& haste) const { return {connections_, *silences_, haste}; }

    /// Sends `command` to one server, which in a cluster is the master of `slot`.
    [[nodiscard]] Outcome ask_one(std::size_t server, std::uint16_t slot, const Command& command) const {
        HiredisConnection& connection = *connections_[server];
        if (silences_->left_out(SteadyClock::now())[server]) return fault_of_left_out(connection.address());
        Outcome outcome = connection.execute_in_slot(slot, command, deadline());
        silences_->note(server, outcome, SteadyClock::now());
        return outcome;
    }

    /// Sends the same commands to all servers at once. Returns one entry for each server.
    [[nodiscard]] std::vector<Outcomes> ask(const std::vector<Command>& commands, const Haste& haste) const {
        ServerCalls in_flight = calls(haste);
        std::vector<Outcomes> outcomes = submit(in_flight, commands);
        std::vector<std::size_t> open(size(), commands.size());
        std::size_t answered = 0;
        TimePoint until = (TimePoint::max)();  // each command ends at its own deadline
        for (std::size_t left = size() * commands.size(); left > 0 && SteadyClock::now() < until;) {
            std::optional<ServerCalls::Done> done = in_flight.next(until);
            if (!done) continue;
            --left;
            const std::size_t server = done->server;
            outcomes[server].of_commands[done->tag] = std::move(done->outcome);
            outcomes[server].received_at = SteadyClock::now();
            if (--open[server] > 0 || error_in(server, outcomes[server].of_commands.front())) continue;
            if (++answered == quorum() && haste.quorum_suffices) until = SteadyClock::now() + moment;
        }
        return outcomes;
    }

    /// Reads `keys` in one round trip. It uses no script, so the rights to GET and PTTL are enough.
    [[nodiscard]] std::vector<Copies> read(const std::vector<std::string>& keys, const Haste& haste) const {
        std::vector<Command> commands;
        for (const std::string& key : keys) {
            for (const char* name : {"GET", "PTTL", "GET"}) commands.push_back(Command{name}.add_key(key));
        }
        const std::vector<Outcomes> outcomes = ask(commands, haste);
        std::vector<Copies> all;
        for (std::size_t i = 0; i < keys.size(); ++i) {
            Copies& copies = all.emplace_back(Copies{.key = keys[i], .servers = size()});
            for (std::size_t server = 0; server < size(); ++server) {
                add_copy(copies, server, std::span{outcomes[server].of_commands}.subspan(3 * i, 3),
                         outcomes[server].received_at);
            }
        }
        return all;
    }

    /// Returns the fault or the error reply in `outcome`, if any. WRONGTYPE is an answer, not an error.
    [[nodiscard]] std::optional<Error> error_in(std::size_t server, const Outcome& outcome) const {
        if (!outcome.has_reply()) return Error{outcome.fault().code, outcome.fault().message};
        const Reply& reply = outcome.reply();
        if (!reply.is(Reply::Kind::error) || server_error_word(reply.text()) == "WRONGTYPE")
            return std::nullopt;
        return error_of(connections_[server]->address(), reply);
    }

  private:
    static constexpr std::chrono::milliseconds moment{100};

    /// Returns the outcomes that stand if the servers do not answer.
    std::vector<Outcomes> submit(ServerCalls& in_flight, const std::vector<Command>& commands) const {
        const Deadline by = deadline();
        std::vector<Outcomes> outcomes;
        for (std::size_t server = 0; server < size(); ++server) {
            for (std::size_t i = 0; i < commands.size(); ++i) in_flight.submit(server, commands[i], by, i);
            const Fault missing = Fault::maybe_executed("redis at " + connections_[server]->address() +
                                                        " is slower than the others");
            outcomes.push_back({std::vector<Outcome>(commands.size(), missing)});
        }
        return outcomes;
    }

    /// `outcomes` are those of GET, PTTL and GET again.
    void add_copy(Copies& copies, std::size_t server, std::span<const Outcome> outcomes,
                  TimePoint read_at) const {
        using std::chrono::milliseconds;
        for (const Outcome& outcome : outcomes) {
            if (const auto error = error_in(server, outcome)) return copies.errors.push_back(*error);
        }
        const Reply& value = outcomes[2].reply();
        if (value.is(Reply::Kind::nil)) return;
        const milliseconds left{outcomes[1].reply().integer()};
        copies.found.push_back(
            {.server = server,
             .value = value.is(Reply::Kind::string) ? std::optional{value.text()} : std::nullopt,
             .left = left.count() == -1 ? (milliseconds::max)() : (std::max)(left, milliseconds{0}),
             .read_at = read_at,
             .is_new = !(outcomes[0].reply() == value)});
    }

    std::vector<std::shared_ptr<HiredisConnection>> connections_;
    std::string key_prefix_;
    TimeSpan timeout_;
    std::shared_ptr<Silences> silences_;
};

}  // namespace kunci::detail::admin
