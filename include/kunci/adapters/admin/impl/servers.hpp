#pragma once

// Sends any commands to all servers of a lock at once, and keeps each server's answer apart.

#include <kunci/adapters/admin/impl/outages.hpp>
#include <kunci/adapters/admin/impl/server_calls.hpp>
#include <kunci/adapters/hiredis/connection.hpp>
#include <kunci/client_options.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/error_phrases.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/script_errors.hpp>
#include <kunci/engine/protocol/quorum/server_identities.hpp>
#include <kunci/engine/protocol/quorum/servers.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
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
    // The arguments that Redis quotes may be a token.
    const std::string text = "redis at " + address + ": " + std::string{without_arguments(reply.text())};
    const std::optional<KnownError> known = classify_error(reply.text());
    // `needs_scripts` would be wrong for most unknown commands, such as SCAN.
    if (!known || known->hint == needs_scripts) return Error{Errc::server_refused, text};
    return Error{known->code, text + std::string{known->hint}};
}

/// Returns the `Error` for a fault or an error reply in `outcome`, unless the reply begins with the word `expected`.
[[nodiscard]] inline std::optional<Error> error_in(const Outcome& outcome, const HiredisConnection& server,
                                                   std::string_view expected) {
    if (!outcome.has_reply()) return Error{outcome.fault().code, outcome.fault().message};
    const Reply& reply = outcome.reply();
    if (!reply.is(Reply::Kind::error) || server_error_word(reply.text()) == expected) return std::nullopt;
    return error_of(server.address(), reply);
}

[[nodiscard]] inline bool refuses_scripts(const Outcome& outcome) {
    return outcome.has_reply() && protocol::refuses_eval(outcome.reply().text());
}

/// Returns a failure with the code of the first of `errors`, and the words of all. `what`: such as "kunci: cannot list
/// the locks".
[[nodiscard]] inline protocol::Failure failure_of(std::string what, const std::vector<Error>& errors) {
    KUNCI_ASSERT(!errors.empty());
    const char* separator = ": ";
    for (const Error& each : errors) {
        std::string_view words = each.what();
        words.remove_suffix(effect_of(each.errc()).size());
        what.append(std::exchange(separator, "; ")).append(words);
    }
    return {.code = errors.front().errc(), .what = std::move(what)};
}

/// Throws the exception for `failure_of(what, errors)`.
[[noreturn]] inline void fail(std::string what, const std::vector<Error>& errors) {
    protocol::raise(failure_of(std::move(what), errors));
}

/// What one server has made of several commands.
struct Outcomes {
    std::vector<Outcome> of_commands;
    TimePoint received_at = {};
};

/// What all servers have made of one command.
struct Replies {
    std::vector<Reply> good = {};
    std::vector<Error> errors = {};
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
          recent_outages_{std::make_shared<RecentOutages>(connections.size(), timeout_.value())} {
        KUNCI_ASSERT(!connections.empty());
        validate(options);
        for (HiredisConnection& each : connections)
            connections_.push_back(std::make_shared<HiredisConnection>(std::move(each)));
    }

    [[nodiscard]] std::size_t size() const { return connections_.size(); }
    [[nodiscard]] std::size_t quorum() const { return protocol::quorum_of(size()); }
    /// Whether too few servers are left beside those that have given `errors`, one each.
    [[nodiscard]] bool lack_quorum(const std::vector<Error>& errors) const {
        return errors.size() + quorum() > size();
    }
    [[nodiscard]] const std::string& key_prefix() const { return key_prefix_; }
    /// For a command that is sent now.
    [[nodiscard]] Deadline deadline() const { return saturating_add(SteadyClock::now(), timeout_); }
    [[nodiscard]] HiredisConnection& operator[](std::size_t server) const { return *connections_[server]; }
    [[nodiscard]] std::span<const std::shared_ptr<HiredisConnection>> connections() const {
        return connections_;
    }

    /// Returns a copy for one call with many round trips, in which a master that fails costs one timeout. That copy is
    /// not thread-safe, and its own copies belong to the same call.
    [[nodiscard]] Servers for_one_call() const {
        Servers copy = *this;
        if (!outages_of_call_) copy.outages_of_call_ = std::make_shared<OutagesOfCall>();
        return copy;
    }

    /// For a caller that sends each server its own commands. This must outlive the result.
    [[nodiscard]] ServerCalls calls(const Haste& haste) const {
        return {connections_, *recent_outages_, outages_of_call_.get(), haste};
    }

    /// Throws `std::invalid_argument` for addresses that a lock client refuses.
    void check_addresses() const {
        if (size() > 1) protocol::check_nodes(addresses());
    }

    /// Returns an error if two addresses lead to one server, for which a lock client refuses to acquire. It asks until a
    /// quorum has once answered without that.
    [[nodiscard]] std::optional<Error> find_twins() const {
        if (size() == 1 || *are_distinct_) return std::nullopt;
        const std::vector<Outcomes> outcomes = ask({Command{"INFO"}.add("server")}, {});
        protocol::ServerIdentities identities{size()};
        std::size_t replies = 0;
        for (std::size_t server = 0; server < size(); ++server) {
            const Outcome& info = outcomes[server].of_commands.front();
            identities.learn(server, info, outcomes.front().received_at);
            if (info.has_reply()) ++replies;
        }
        if (identities.has_twins()) return Error{Errc::misconfigured, identities.why_no_quorum(addresses())};
        *are_distinct_ = replies >= quorum();
        return std::nullopt;
    }

    /// Sends the same commands to all servers at once. Returns one entry for each server.
    [[nodiscard]] std::vector<Outcomes> ask(const std::vector<Command>& commands, const Haste& haste) const {
        std::vector<Outcomes> outcomes(size(), {std::vector<Outcome>(commands.size(), Fault{})});
        const auto before = recent_outages_->left_out(SteadyClock::now());
        ask_again(outcomes, commands, haste, [](std::size_t, std::size_t) { return true; });
        if (haste.quorum_suffices) return outcomes;
        // If another server has failed meanwhile, one that was left out may be back and complete the quorum.
        const auto after = recent_outages_->left_out(SteadyClock::now());
        ask_again(outcomes, commands, haste,
                  [&](std::size_t server, std::size_t) { return before[server] && !after[server]; });
        return outcomes;
    }

    /// Like `ask` for one command, if it does not matter which server has said what.
    [[nodiscard]] Replies replies_to(const Command& command, const Haste& haste) const {
        const std::vector<Outcomes> answers = ask({command}, haste);
        Replies replies;
        for (std::size_t server = 0; server < size(); ++server) {
            const Outcome& outcome = answers[server].of_commands.front();
            const std::optional<Error> error = error_in(server, outcome);
            error ? replies.errors.push_back(*error) : replies.good.push_back(outcome.reply());
        }
        return replies;
    }

    /// Replaces each of `outcomes` for which `is_due(server, number of the command)` by the outcome of that command.
    void ask_again(std::vector<Outcomes>& outcomes, const std::vector<Command>& commands, const Haste& haste,
                   const std::function<bool(std::size_t, std::size_t)>& is_due) const {
        ServerCalls in_flight = calls(haste);
        const Deadline by = deadline();
        std::vector<std::size_t> open(size());
        for (std::size_t server = 0; server < size(); ++server) {
            const Fault late = Fault::maybe_executed("redis at " + connections_[server]->address() +
                                                     " is slower than the others");
            for (std::size_t i = 0; i < commands.size(); ++i) {
                if (!is_due(server, i)) continue;
                in_flight.submit(server, commands[i], by, i);
                outcomes[server].of_commands[i] = late;  // until its outcome comes
                ++open[server];
            }
        }
        collect(in_flight, open, outcomes, haste);
    }

    /// Like `ask` for `count` calls of a script, which `call(number, form)` returns.
    [[nodiscard]] std::vector<Outcomes> run_script(
        std::size_t count, const Haste& haste,
        const std::function<Command(std::size_t, scripts::Form)>& call) const {
        std::vector<Command> commands;
        // The first call loads the script for the others, except on the further masters of a cluster. A call of
        // another script is repeated like theirs.
        for (std::size_t i = 0; i < count; ++i)
            commands.push_back(call(i, i == 0 ? scripts::Form::text : scripts::Form::digest));
        std::vector<Outcomes> outcomes = ask(commands, haste);
        const auto wants_text = [&outcomes](std::size_t server, std::size_t i) {
            const Outcome& outcome = outcomes[server].of_commands[i];
            return i > 0 && outcome.has_reply() && outcome.reply().is(Reply::Kind::error) &&
                   protocol::wants_script_text(outcome.reply().text());
        };
        for (std::size_t i = 1; i < count; ++i) {
            for (std::size_t server = 0; server < size(); ++server) {
                if (wants_text(server, i)) commands[i] = call(i, scripts::Form::text);
            }
        }
        ask_again(outcomes, commands, haste, wants_text);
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
        return admin::error_in(outcome, *connections_[server], "WRONGTYPE");
    }

  private:
    /// How long the other servers get once a quorum has answered.
    static constexpr std::chrono::milliseconds moment{100};

    [[nodiscard]] protocol::Addresses addresses() const {
        protocol::Addresses all;
        for (const auto& each : connections_) all.push_back(each->address());
        return all;
    }

    /// Waits for the outcomes, of which each server has so many `open`.
    void collect(ServerCalls& in_flight, std::vector<std::size_t>& open, std::vector<Outcomes>& outcomes,
                 const Haste& haste) const {
        TimePoint until = TimePoint::max();  // each command ends at its own deadline
        while (std::ranges::any_of(open, std::identity{}) && SteadyClock::now() < until) {
            std::optional<ServerCalls::Done> done = in_flight.next(until);
            if (!done) continue;
            outcomes[done->server].of_commands[done->tag] = std::move(done->outcome);
            outcomes[done->server].received_at = SteadyClock::now();
            if (--open[done->server] == 0 && haste.quorum_suffices)
                until = std::min(until, end_of_haste(in_flight, open, outcomes));
        }
    }

    [[nodiscard]] TimePoint end_of_haste(const ServerCalls& in_flight, const std::vector<std::size_t>& open,
                                         const std::vector<Outcomes>& outcomes) const {
        std::size_t answered = 0;
        bool awaits_working_server = false;
        for (std::size_t server = 0; server < size(); ++server) {
            if (open[server] == 0 && !error_in(server, outcomes[server].of_commands.front())) ++answered;
            if (open[server] > 0 && !in_flight.is_dispensable(server)) awaits_working_server = true;
        }
        if (answered < quorum()) return TimePoint::max();
        return SteadyClock::now() + (awaits_working_server ? moment : std::chrono::milliseconds{0});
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
             .left = left.count() == -1 ? milliseconds::max() : std::max(left, milliseconds{0}),
             .read_at = read_at,
             .is_new = !(outcomes[0].reply() == value)});
    }

    std::vector<std::shared_ptr<HiredisConnection>> connections_;
    std::string key_prefix_;
    TimeSpan timeout_;
    std::shared_ptr<RecentOutages> recent_outages_;
    std::shared_ptr<OutagesOfCall> outages_of_call_;  // null outside `for_one_call()`
    std::shared_ptr<std::atomic<bool>> are_distinct_ = std::make_shared<std::atomic<bool>>(false);
};

}  // namespace kunci::detail::admin
