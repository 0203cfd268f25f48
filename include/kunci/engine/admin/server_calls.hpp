#pragma once

#include <kunci/adapters/hiredis/connection.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/admin/silences.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <utility>
#include <vector>

namespace kunci::detail::admin {

/// How long a question to all servers waits. By default it waits for all, but asks none that was silent a moment ago.
struct Haste {
    /// Once a quorum has answered, the other servers get only a moment more.
    bool quorum_suffices = false;
    /// A stop request ends the wait with `WaitCancelled`.
    std::stop_token cancel = {};
};

/// Commands in flight to the servers of a lock. Those for a server that is left out fail at once. Not thread-safe.
class ServerCalls {
  public:
    struct Done {
        std::size_t server;
        std::size_t tag;
        Outcome outcome;
    };

    /// `connections` and `silences` must outlive this.
    ServerCalls(std::span<const std::shared_ptr<HiredisConnection>> connections, Silences& silences,
                const Haste& haste)
        : connections_{connections},
          silences_{silences},
          // A silent server costs nothing if nobody waits for it.
          is_left_out_{haste.quorum_suffices ? std::vector<bool>(connections.size())
                                             : silences.left_out(SteadyClock::now())},
          cancel_{haste.cancel} {}

    void submit(std::size_t server, const Command& command, Deadline deadline, std::size_t tag) {
        KUNCI_ASSERT(server < connections_.size());
        HiredisConnection& connection = *connections_[server];
        if (is_left_out_[server]) {
            unsent_.push_back({server, tag, fault_of_left_out(connection.address())});
        } else {
            calls_.submit(connection, command, deadline, tag * connections_.size() + server);
        }
    }

    /// Returns the next outcome, or nothing if there is none by `until`. Throws `WaitCancelled` after a stop request.
    [[nodiscard]] std::optional<Done> next(TimePoint until) {
        if (cancel_.stop_requested()) throw WaitCancelled{"kunci: the wait was cancelled"};
        if (!unsent_.empty()) {
            Done done = std::move(unsent_.back());
            unsent_.pop_back();
            return done;
        }
        std::optional<Completion> completion = calls_.next(until);
        if (!completion) return std::nullopt;
        const std::size_t server = completion->tag % connections_.size();
        silences_.note(server, completion->outcome, SteadyClock::now());
        return Done{server, completion->tag / connections_.size(), std::move(completion->outcome)};
    }

  private:
    struct Wake {
        HiredisConnection::Calls* calls;
        void operator()() const noexcept { calls->wake(); }
    };

    std::span<const std::shared_ptr<HiredisConnection>> connections_;
    Silences& silences_;
    const std::vector<bool> is_left_out_;
    const std::stop_token cancel_;
    std::vector<Done> unsent_;
    HiredisConnection::Calls calls_;
    const std::stop_callback<Wake> wake_{cancel_, Wake{&calls_}};
};

}  // namespace kunci::detail::admin
