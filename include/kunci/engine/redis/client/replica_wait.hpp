#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/redis/client/pending_call.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace kunci::detail::redis {

/// Implements `HiredisOptions::acknowledged_by` for one pipeline: the grants that wait for replicas, and the
/// WAIT that asks for them. Guarded by the client's mutex.
///
/// WAIT covers everything that its own connection wrote before it, so one serves a whole batch. It also blocks
/// everything behind it. So only one is in flight, and no command waits for more than one before it is
/// executed. Grants that were sent meanwhile share the next.
class ReplicaWait {
  public:
    /// Call it before a command that may grant is added. `in_flight`: the commands before it.
    void note_grant(Deadline deadline, std::size_t in_flight) {
        const std::size_t most = held_.size() + in_flight + 1;
        if (held_.capacity() < most) held_.reserve(2 * most);  // so that hold() needs no memory
        latest_deadline_ = std::max(latest_deadline_.value_or(deadline), deadline);
    }

    /// Call it instead of adding a WAIT, if all grants were refused or given up.
    void forget_grants() noexcept { latest_deadline_.reset(); }

    /// Whether a WAIT must be added now.
    [[nodiscard]] bool is_due() const noexcept { return latest_deadline_ && !number_; }

    /// The limit leaves time for a retry, and for the commands behind the WAIT.
    [[nodiscard]] Command command(int replicas, TimePoint now) const {
        KUNCI_ASSERT(is_due());
        constexpr Duration shortest = std::chrono::milliseconds{1};  // 0 would wait for ever
        constexpr Duration longest = std::chrono::milliseconds{500};
        const Duration limit =
            std::clamp(saturating_until(now, latest_deadline_.value_or(now)) / 4, shortest, longest);
        return command_with_replies("WAIT", integer_reply).add(replicas).add(limit / shortest);
    }

    /// `number`: the sequence number of the WAIT in its pipeline.
    void note_added(std::uint64_t number) noexcept {
        number_ = number;
        latest_deadline_.reset();
    }
    /// The sequence number of the WAIT in flight, if there is one.
    [[nodiscard]] std::optional<std::uint64_t> number() const noexcept { return number_; }

    /// Keeps a call that has its reply until the next WAIT is answered.
    void hold(PendingCall& call) { held_.push_back(&call); }
    void abandon(PendingCall& call) noexcept { std::erase(held_, &call); }
    [[nodiscard]] const std::vector<PendingCall*>& held() const noexcept { return held_; }

    /// Call it when the WAIT in flight has ended, and the held calls are settled.
    void end() noexcept {
        number_.reset();
        held_.clear();
    }

    /// Whether the reply to WAIT counts enough replicas.
    [[nodiscard]] static bool is_enough(const Reply& reply, int replicas) noexcept {
        return reply.integer() >= replicas;
    }

    /// The fault for a reply to WAIT that does not.
    [[nodiscard]] static Fault shortfall(const Reply& reply, int replicas, const std::string& where) {
        const std::string why =
            reply.is(Reply::Kind::integer)
                ? std::to_string(reply.integer()) + " of " + std::to_string(replicas) + " replicas have it"
                : "WAIT: " + std::string{without_arguments(reply.text())};
        return Fault::maybe_executed(where + why + " (acknowledged_by)", Errc::unacknowledged);
    }

  private:
    std::optional<Deadline> latest_deadline_;  // of the grants that no WAIT follows yet
    std::optional<std::uint64_t> number_;
    std::vector<PendingCall*> held_;
};

}  // namespace kunci::detail::redis
