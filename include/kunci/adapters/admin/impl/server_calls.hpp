#pragma once

#include <kunci/adapters/admin/impl/outages.hpp>
#include <kunci/adapters/hiredis/connection.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <utility>
#include <vector>

namespace kunci::detail::admin {

/// How long a question to all servers waits. By default it waits for all, but asks none that has failed a moment ago.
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

    /// All but `haste` must outlive this. `of_call` may be null.
    ServerCalls(std::span<const std::shared_ptr<HiredisConnection>> connections, RecentOutages& recent,
                OutagesOfCall* of_call, const Haste& haste)
        : connections_{connections},
          recent_{recent},
          of_call_{of_call},
          left_out_{recent.left_out(SteadyClock::now())},
          // A failing server costs nothing if nobody waits for it.
          asks_all_{haste.quorum_suffices},
          cancel_{haste.cancel} {}

    /// Whether `server` had failed a moment before these calls began, while a quorum of the others worked.
    [[nodiscard]] bool is_dispensable(std::size_t server) const { return left_out_[server].has_value(); }

    void submit(std::size_t server, const Command& command, Deadline deadline, std::size_t tag) {
        KUNCI_ASSERT(server < connections_.size());
        const Sent sent{{server, connections_[server]->shard_of(command.routing_key())}, tag};
        if (const Fault* fault = reason_not_to_ask(sent.master)) {
            unsent_.push_back({server, tag, *fault});
        } else {
            calls_.submit(*connections_[server], command, deadline, sent_.size());
            sent_.push_back(sent);
        }
    }

    /// Sends a command without a key to one server, which in a cluster is the master of `slot`, and waits for it.
    [[nodiscard]] Outcome execute(std::size_t server, std::uint16_t slot, const Command& command,
                                  Deadline deadline) {
        if (left_out_[server]) return *left_out_[server];
        Outcome outcome = connections_[server]->execute_in_slot(slot, command, deadline);
        recent_.note(server, outcome, SteadyClock::now());
        return outcome;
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
        const Sent& sent = sent_[completion->tag];
        recent_.note(sent.master.first, completion->outcome, SteadyClock::now());
        if (of_call_ != nullptr && is_outage(completion->outcome))
            of_call_->try_emplace(sent.master, completion->outcome.fault());
        return Done{sent.master.first, sent.tag, std::move(completion->outcome)};
    }

  private:
    using Master = OutagesOfCall::key_type;

    struct Sent {
        Master master;
        std::size_t tag;
    };

    struct Wake {
        HiredisConnection::Calls* calls;
        void operator()() const noexcept { calls->wake(); }
    };

    [[nodiscard]] const Fault* reason_not_to_ask(const Master& master) const {
        if (of_call_ != nullptr && of_call_->contains(master)) return &of_call_->at(master);
        const std::optional<Fault>& recent = left_out_[master.first];
        return recent && !asks_all_ ? &*recent : nullptr;
    }

    std::span<const std::shared_ptr<HiredisConnection>> connections_;
    RecentOutages& recent_;
    OutagesOfCall* const of_call_;
    const std::vector<std::optional<Fault>> left_out_;
    const bool asks_all_;
    const std::stop_token cancel_;
    std::vector<Sent> sent_;  // by the tag that `calls_` knows
    std::vector<Done> unsent_;
    HiredisConnection::Calls calls_;
    const std::stop_callback<Wake> wake_{cancel_, Wake{&calls_}};
};

}  // namespace kunci::detail::admin
