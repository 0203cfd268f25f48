#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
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
        : pause_{5 * protocol::background_timeout(timeout)}, servers_(servers) {}

    void note(std::size_t server, const Outcome& outcome, TimePoint now) {
        servers_[server].is_failing = !outcome.has_reply() || is_refusal(outcome.reply());
        if (outcome.has_reply()) {
            servers_[server].left_out_until = TimePoint{};
        } else if (is_silence(outcome.fault().code)) {
            servers_[server].left_out_until = saturating_add(now, pause_);
        }
    }

    /// Returns for each server whether not to ask it. None is left out unless the servers that work are a quorum.
    [[nodiscard]] std::vector<bool> left_out(TimePoint now) const {
        std::vector<bool> is_left_out;
        std::size_t working = 0;
        for (const Server& each : servers_) {
            is_left_out.push_back(now < each.left_out_until.load());
            if (!is_left_out.back() && !each.is_failing) ++working;
        }
        if (working < protocol::quorum_of(servers_.size())) is_left_out.assign(servers_.size(), false);
        return is_left_out;
    }

  private:
    struct Server {
        std::atomic<bool> is_failing = false;  ///< By its last outcome.
        std::atomic<TimePoint> left_out_until = TimePoint{};
    };

    [[nodiscard]] static bool is_silence(Errc code) {
        return code == Errc::no_answer || code == Errc::connect_timeout || code == Errc::not_sent_in_time;
    }
    /// Such as LOADING or NOAUTH.
    [[nodiscard]] static bool is_refusal(const Reply& reply) {
        return reply.is(Reply::Kind::error) &&
               not_executed_error(server_error_word(reply.text())).has_value();
    }

    const Duration pause_;
    std::vector<Server> servers_;
};

}  // namespace kunci::detail::admin
