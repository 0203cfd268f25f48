#pragma once

#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "answers.hpp"
#include "durations.hpp"
#include "options.hpp"
#include "patience.hpp"
#include "servers.hpp"
#include "shared_connection.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

namespace kunci::command {

/// How long `ServerSet::ask` waits.
struct Haste {
    /// Once a quorum has answered, the other servers get only a moment more.
    bool quorum_suffices = false;
    /// A stop request ends the wait with `WaitCancelled`.
    std::stop_token cancel = {};
};

/// What one server has made of several commands.
struct Outcomes {
    std::vector<Outcome> of_commands;
    Moment received_at = {};
};

/// What all servers have made of one command.
struct Replies {
    std::vector<Reply> good = {};
    std::vector<Error> errors = {};
};

/// One connection to each server, for the lock client and for all other commands. Thread-safe.
class ServerSet {
  public:
    /// Sends nothing. Throws `std::invalid_argument` if a URL or an option is invalid.
    explicit ServerSet(const ServerOptions& options) : options_{options} {
        for (const std::string& url : options.urls) connections_.emplace_back(connect(url, options));
    }

    [[nodiscard]] std::size_t size() const { return connections_.size(); }
    [[nodiscard]] std::size_t quorum() const { return protocol::quorum_of(size()); }
    [[nodiscard]] const std::string& key_prefix() const { return options_.client.key_prefix; }

    /// Calls `use` with a `DistributedLock` for one server, or a `Redlock` for several. Returns the result of
    /// `use`.
    auto with_locks(const ClientOptions& client, const auto& use) const {
        if (size() == 1) {
            DistributedLock locks{connections_.front(), client};
            return use(static_cast<LockOperations&>(locks));
        }
        Redlock<SharedConnection> locks{connections_, client};
        return use(static_cast<LockOperations&>(locks));
    }

    /// The same with the client's options from the command line.
    auto with_locks(const auto& use) const { return with_locks(options_.client, use); }

    /// Sends the same commands to all servers at once. Returns one entry for each server.
    [[nodiscard]] std::vector<Outcomes> ask(const std::vector<Command>& commands, const Haste& haste) {
        SharedConnection::Calls calls;
        const std::stop_callback wake{haste.cancel, [&calls] { calls.wake(); }};
        std::vector<Outcomes> outcomes = submit(calls, commands);
        std::vector<std::size_t> open(size(), commands.size());
        std::size_t answered = 0;
        TimePoint until = (TimePoint::max)();  // each command ends at its own deadline
        for (std::size_t left = size() * commands.size(); left > 0 && SteadyClock::now() < until;) {
            if (haste.cancel.stop_requested()) throw WaitCancelled{"kunci: the wait was cancelled"};
            std::optional<Completion> done = calls.next(until);
            if (!done) continue;
            --left;
            const std::size_t server = done->tag / commands.size();
            outcomes[server].of_commands[done->tag % commands.size()] = std::move(done->outcome);
            outcomes[server].received_at = this_moment();
            if (--open[server] > 0 || error_in(server, outcomes[server].of_commands.front())) continue;
            if (++answered == quorum() && haste.quorum_suffices) until = SteadyClock::now() + moment;
        }
        return outcomes;
    }

    /// Sends one command to all servers. Throws one server's `Error` unless a quorum accepts it.
    Replies ask_quorum(const Command& command, const Haste& haste) {
        const std::vector<Outcomes> answers = ask({command}, haste);
        Replies replies;
        for (std::size_t server = 0; server < size(); ++server) {
            const Outcome& outcome = answers[server].of_commands.front();
            const std::optional<Error> error = error_in(server, outcome);
            error ? replies.errors.push_back(*error) : replies.good.push_back(outcome.reply());
        }
        if (replies.good.size() < quorum()) throw reason_among(replies.errors, size());
        return replies;
    }

    /// Returns the fault or the error reply in `outcome`, if any. WRONGTYPE is an answer, not an error.
    [[nodiscard]] std::optional<Error> error_in(std::size_t server, const Outcome& outcome) const {
        if (!outcome.has_reply()) return Error{outcome.fault().code, outcome.fault().message};
        return error_of(connections_[server].get(), outcome.reply(), "WRONGTYPE");
    }

    [[nodiscard]] HiredisConnection& operator[](std::size_t server) { return connections_[server].get(); }
    [[nodiscard]] const std::vector<SharedConnection>& connections() const { return connections_; }

  private:
    static constexpr std::chrono::milliseconds moment{100};

    /// Returns the outcomes that stand if the servers do not answer.
    std::vector<Outcomes> submit(SharedConnection::Calls& calls, const std::vector<Command>& commands) {
        const TimePoint deadline = saturating_add(SteadyClock::now(), options_.client.operation_timeout);
        std::vector<Outcomes> outcomes;
        std::size_t tag = 0;
        for (const SharedConnection& server : connections_) {
            for (const Command& command : commands) calls.submit(server, command, deadline, tag++);
            const Fault late =
                Fault::maybe_executed("redis at " + server.address() + " is slower than the others");
            outcomes.push_back({std::vector<Outcome>(commands.size(), late)});
        }
        return outcomes;
    }

    const ServerOptions& options_;
    std::vector<SharedConnection> connections_;
};

}  // namespace kunci::command
