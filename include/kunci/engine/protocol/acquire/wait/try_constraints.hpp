#pragma once

#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <optional>

namespace kunci::detail::protocol {

/// The options that may have caused a try to fail. Fencing needs more permissions and a valid counter. A
/// short TTL leaves a try little time. Such a failure says nothing to a waiter with other options. Value
/// type.
class TryConstraints {
  public:
    /// Returns the constraints of a failed try with these terms. Empty if the try would have failed with any
    /// terms.
    [[nodiscard]] static std::optional<TryConstraints> of(const Verdict& verdict, const LeaseTerms& terms) {
        const auto anywhere = [&](auto is_so) {
            return verdict.nodes ? std::ranges::any_of(*verdict.nodes, is_so) : is_so(verdict);
        };
        if (anywhere(rejects_the_command)) return TryConstraints{terms, terms.ttl};
        const bool was_hurried = terms.try_timeout() < terms.operation_timeout && anywhere(ran_out_of_time);
        if (was_hurried || verdict.code == Errc::lease_lost) return TryConstraints{terms, Duration::zero()};
        return std::nullopt;
    }

    /// Whether a try with these terms would fail in the same way.
    [[nodiscard]] bool concerns(const LeaseTerms& terms) const {
        return terms.fencing == fencing_ && terms.ttl >= shortest_ttl_ && terms.ttl <= longest_ttl_;
    }

  private:
    TryConstraints(const LeaseTerms& terms, Duration shortest_ttl)
        : fencing_{terms.fencing}, shortest_ttl_{shortest_ttl}, longest_ttl_{terms.ttl} {}

    [[nodiscard]] static bool rejects_the_command(const Verdict& said) {
        return said.in_reply && said.permanent;
    }
    [[nodiscard]] static bool ran_out_of_time(const Verdict& said) {
        return !said.is_definite() &&
               (group_of(said.code) == Errc::maybe_executed || said.code == Errc::connect_timeout ||
                said.code == Errc::not_sent_in_time);
    }

    bool fencing_;
    Duration shortest_ttl_;
    Duration longest_ttl_;
};

}  // namespace kunci::detail::protocol
