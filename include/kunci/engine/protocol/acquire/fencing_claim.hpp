#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstdint>
#include <optional>

namespace kunci::detail::protocol {

/// Asks for a lock together with a fencing token. A node that grants the lock returns a number that is larger
/// than any that it has returned or accepted for an earlier tenure.
class FencingClaim {
  public:
    /// `time_of_day`: see LeaseTerms.
    explicit FencingClaim(Duration time_of_day) : time_of_day_{time_of_day} {}

    /// Forgets the number, for a new try.
    void begin() {
        number_ = 0;
        proposal_.reset();
    }

    /// Call before each request. The time of a try's first request is proposed as the number.
    void propose(TimePoint now) {
        if (!proposal_) proposal_ = (now.time_since_epoch() + time_of_day_) / std::chrono::microseconds{1};
    }

    /// The claim to send. `tolerance`: see `Vote::fencing_tolerance`.
    [[nodiscard]] Command command(const LockCommands& commands, scripts::Form form, const LeaseTerms& terms,
                                  Duration tolerance) const {
        KUNCI_ASSERT(proposal_.has_value());
        // Once a number is chosen, every node gets it, even a node that has lost the key meanwhile.
        if (number_ != 0)
            return commands.fenced_claim(form, terms.key_ttl(), number_, std::nullopt,
                                         terms.fencing_retention);
        return commands.fenced_claim(form, terms.key_ttl(), *proposal_, tolerance, terms.fencing_retention);
    }

    /// Call after a reply. Bases later proposals on the node's clock, because this machine's may be hours
    /// off.
    void learn_time(const Verdict& verdict, TimePoint now) {
        if (verdict.time_of_day) time_of_day_ = *verdict.time_of_day - now.time_since_epoch();
    }
    [[nodiscard]] Duration time_of_day() const { return time_of_day_; }

    void choose(std::uint64_t number) { number_ = number; }
    /// The chosen number. It is the fencing token once the try is granted. Empty until one is chosen.
    [[nodiscard]] FencingToken token() const { return FencingToken{number_}; }

  private:
    std::uint64_t number_ = 0;
    std::optional<std::int64_t> proposal_;
    Duration time_of_day_;
};

}  // namespace kunci::detail::protocol
