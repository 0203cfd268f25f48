#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

namespace kunci::detail::protocol {

/// Queries the remaining TTL of the key that has refused us. A state machine that is driven like a `Lease`.
/// It sends one request to each node, and is done when a quorum has replied.
class TtlQuery {
  public:
    /// REQUIRES: `key` outlives this.
    TtlQuery(std::string_view key, std::size_t nodes, Deadline deadline)
        : key_{key}, nodes_{nodes}, deadline_{deadline} {}

    [[nodiscard]] std::optional<Request> next_request(TimePoint /*now*/) {
        if (asked_ == nodes_) return std::nullopt;
        const auto make = [this] { return command_with_replies("PTTL", integer_reply).add_key(key_); };
        ++asked_;
        return Request{asked_ - 1, asked_, Verb::claim, make, deadline_, false};
    }

    void on_outcome(NodeIndex /*node*/, std::uint64_t /*id*/, const Outcome& outcome, TimePoint /*now*/) {
        if (!outcome.has_reply() || !outcome.reply().is(Reply::Kind::integer)) return;
        ++answers_;
        const std::int64_t left = outcome.reply().integer();
        if (left == no_expiry) endless_ = true;
        // Keep the shortest TTL. A key with a longer one may be left over from one of our own rounds.
        if (left > 0 && (shortest_ == 0 || left < shortest_)) shortest_ = left;
    }

    [[nodiscard]] bool awaits_outcomes() const { return answers_ < quorum_of(nodes_); }
    void forget_requests() {}

    /// The remaining TTL. Empty if the key has no expiry, if it is gone, or if no quorum has replied.
    [[nodiscard]] std::optional<std::chrono::milliseconds> answer() const {
        if (awaits_outcomes() || endless_ || shortest_ <= 0) return std::nullopt;
        return std::chrono::milliseconds{shortest_};
    }

  private:
    static constexpr std::int64_t no_expiry = -1;

    std::string_view key_;
    std::size_t nodes_;
    Deadline deadline_;
    std::size_t asked_ = 0;
    std::size_t answers_ = 0;
    std::int64_t shortest_ = 0;
    bool endless_ = false;
};

}  // namespace kunci::detail::protocol
