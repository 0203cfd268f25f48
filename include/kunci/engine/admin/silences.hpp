#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <cstddef>
#include <string>
#include <vector>

namespace kunci::detail::admin {

/// Returns the fault of a command that is not sent, because its server is left out.
[[nodiscard]] inline Fault fault_of_left_out(const std::string& address) {
    return Fault::not_sent(Errc::unreachable, "redis at " + address + ": no answer a moment ago");
}

/// Remembers which servers of a Redlock have been silent lately. A list takes many round trips, and each would otherwise
/// wait a whole timeout for a server that hangs. Thread-safe.
class Silences {
  public:
    /// `timeout`: for one command.
    Silences(std::size_t servers, Duration timeout)
        : pause_{5 * protocol::background_timeout(timeout)}, until_(servers) {}

    void note(std::size_t server, const Outcome& outcome, TimePoint now) {
        if (outcome.has_reply()) {
            until_[server] = TimePoint{};
        } else if (is_silence(outcome.fault().code)) {
            until_[server] = saturating_add(now, pause_);
        }
    }

    /// Returns for each server whether not to ask it. None is left out if the others would be no quorum.
    [[nodiscard]] std::vector<bool> left_out(TimePoint now) const {
        std::vector<bool> is_left_out;
        std::size_t others = 0;
        for (const auto& until : until_) {
            is_left_out.push_back(now < until.load());
            if (!is_left_out.back()) ++others;
        }
        if (others < protocol::quorum_of(until_.size())) is_left_out.assign(until_.size(), false);
        return is_left_out;
    }

  private:
    [[nodiscard]] static bool is_silence(Errc code) {
        return code == Errc::no_answer || code == Errc::connect_timeout || code == Errc::not_sent_in_time;
    }

    const Duration pause_;
    std::vector<std::atomic<TimePoint>> until_;
};

}  // namespace kunci::detail::admin
