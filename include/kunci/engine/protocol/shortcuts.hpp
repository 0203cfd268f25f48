#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/protocol/compact_lease.hpp>
#include <kunci/engine/protocol/node/key_record.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/refresh/refresh_plan.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/engine/token_state/key_on_nodes.hpp>
#include <kunci/engine/token_state/known_token.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

// Most locks have a plain life: one server, SET replies OK, each refresh succeeds, and the release replies 1.
// These classes cover that without a `Lease`. It saves time, because a process finds its code and its data cold
// after each system call.
//
// A shortcut sends the command that the lease would send first, and recognises only the plain reply. After
// any other outcome the lease is built and catches up (`catch_up`). So every other decision is the lease's.
// tests/unit/protocol/shortcuts_test.cpp checks that both ways agree.

namespace kunci::detail::protocol {

/// The first try of an acquire.
class PlainAcquire {
  public:
    /// Whether a lease with these terms begins with SET, on its only node.
    [[nodiscard]] static bool fits(const LeaseTerms& terms) {
        return terms.nodes == 1 && !terms.fencing && terms.limit == 1 && terms.unprobed.empty();
    }

    /// The command must be sent after `sent_at`. All arguments must outlive this.
    PlainAcquire(std::string_view key, std::string_view token, const LeaseTerms& terms,
                 const RetryPolicy& policy, TimePoint sent_at)
        : key_{key},
          token_{token},
          terms_{terms},
          sent_at_{sent_at},
          limit_{policy.limit_of_try(sent_at_, terms.try_timeout(), policy.end_of_first_try(sent_at_))},
          valid_until_{saturating_add(sent_at_, terms.validity())} {
        KUNCI_ASSERT(fits(terms));
    }

    [[nodiscard]] Command command() const { return LockCommands{key_, token_}.set(terms_.key_ttl()); }
    [[nodiscard]] TimePoint sent_at() const { return sent_at_; }
    [[nodiscard]] Deadline deadline() const { return limit_.deadline; }
    /// See `Request::recall`.
    [[nodiscard]] bool may_be_recalled() const { return limit_.is_last; }
    [[nodiscard]] Command recall_command() const { return LockCommands{key_, token_}.recall(); }

    /// Returns true if `outcome` grants the lock, its server has not just started, and the lease has not run out by
    /// `now`.
    [[nodiscard]] bool is_granted_by(const Outcome& outcome, TimePoint now) {
        granted_at_ = now;
        return outcome.has_reply() && outcome.reply().is(Reply::Kind::status) &&
               std::string_view{outcome.reply().text()} == "OK" && now < valid_until_ &&
               outcome.restart_grace() == Duration::zero();
    }

    /// REQUIRES: the lock is granted.
    [[nodiscard]] Duration round_trip() const {
        KUNCI_ASSERT(granted_at_ < valid_until_);
        return granted_at_ - sent_at_;
    }

    /// What a `LockToken` knows. REQUIRES: the lock is granted.
    [[nodiscard]] KnownToken known_token() const {
        KUNCI_ASSERT(granted_at_ < valid_until_);
        return {.valid_until = valid_until_,
                .taken_until = terms_.taken_until(granted_at_),
                .key_on_nodes = {.ttl = terms_.key_ttl()},
                .first_ttl = terms_.ttl,
                .lock_delay = terms_.lock_delay};
    }

    /// What a `Tenure` starts from. `seed`: as for a `Lease`. REQUIRES: the lock is granted.
    [[nodiscard]] std::pair<Grant, CompactLease> compact_lease(std::uint64_t seed) const {
        KUNCI_ASSERT(granted_at_ < valid_until_);
        RefreshPlan refreshes{seed};
        refreshes.begin(terms_, granted_at_);
        const std::optional<TimePoint> refresh_at = refreshes.after_success(terms_, sent_at_);
        return {Grant::of(key_, token_, terms_, refreshes, terms_.taken_until(granted_at_), {}),
                CompactLease{KeyRecord::granted_until(valid_until_), refresh_at.value_or(TimePoint::max())}};
    }

  private:
    std::string_view key_;
    std::string_view token_;
    const LeaseTerms& terms_;
    TimePoint sent_at_;
    TryLimit limit_;
    TimePoint valid_until_;
    TimePoint granted_at_;
};

/// One refresh of a lease that is in compact form.
struct PlainRefresh {
    /// Whether all earlier commands of the lease were answered.
    [[nodiscard]] static bool fits(const CompactLease& lease) {
        return lease.key.is(KeyRecord::KeyState::ours) && !lease.key.may_revive();
    }

    /// `time_of_day`: see `Lease::mend_clock_steps`.
    [[nodiscard]] std::optional<Request> request(std::uint64_t id,
                                                 std::optional<Duration> time_of_day) const {
        const auto make = [&] {
            if (time_of_day) *time_of_day += valid_until.time_since_epoch() + grant.name.lock_delay();
            return LockCommands{grant.name.key(), grant.name.token()}.refresh(scripts::Form::digest,
                                                                              grant.key_ttl(), time_of_day);
        };
        const Deadline deadline =
            std::min(saturating_add(sent_at, grant.terms().refresh_timeout()), valid_until);
        return std::optional<Request>{std::in_place, NodeIndex{0}, id, Verb::refresh, make, deadline, false};
    }

    [[nodiscard]] static bool is_granted_by(const Outcome& outcome) {
        return outcome.has_reply() && grants_refresh(outcome.reply());
    }

    /// The lease before the request was sent.
    [[nodiscard]] CompactLease lease_before() const {
        return {KeyRecord::granted_until(valid_until), sent_at};
    }

    /// REQUIRES: the refresh was granted before `valid_until`.
    [[nodiscard]] CompactLease lease_after() const {
        KUNCI_ASSERT(sent_at < valid_until);
        const LeaseTerms terms = grant.terms();
        CompactLease lease = lease_before();
        RefreshPlan refreshes{lease.seed(grant)};
        refreshes.go_on(grant.refresh_until);
        lease.key.make_certain_until(saturating_add(sent_at, terms.validity()));
        lease.refresh_at = refreshes.after_success(terms, sent_at).value_or(TimePoint::max());
        return lease;
    }

    const Grant& grant;
    TimePoint valid_until;  ///< Without this refresh.
    TimePoint sent_at;      ///< The command must be sent after this.
};

/// The first attempt of a release.
struct PlainRelease {
    /// Whether a release at `now` deletes the key at once, and then nothing is left to watch for.
    /// REQUIRES: the lock has one node.
    [[nodiscard]] static bool fits(const KeyOnNodes& key_on_nodes, TimePoint taken_until, TimePoint now) {
        return key_on_nodes.absent.empty() && key_on_nodes.in_doubt.empty() &&
               key_on_nodes.asked_again.empty() && now >= taken_until;
    }

    [[nodiscard]] Command command() const {
        const LockCommands commands{key, token};
        return hand_off ? commands.hand_over(scripts::Form::digest)
                        : commands.release(scripts::Form::digest, std::nullopt);
    }
    [[nodiscard]] static bool is_released_by(const Outcome& outcome) {
        return outcome.has_reply() && outcome.reply().is(Reply::Kind::integer) &&
               outcome.reply().integer() == 1;
    }

    std::string_view key;
    std::string_view token;
    TimePoint sent_at;  ///< The command must be sent after this.
    Deadline deadline;
    bool hand_off = false;  ///< As in the terms of the lease.
};

/// Tells a machine that has just begun that a shortcut has sent its first request after `sent_at`. `outcome`:
/// what came of it at `now`. If that is null, the request stays in flight. `more`: further arguments of
/// `next_request`.
template <typename Machine, typename... More>
void catch_up(Machine& machine, TimePoint sent_at, const Outcome* outcome, TimePoint now, More... more) {
    const std::optional<Request> request = machine.next_request(sent_at, more...);
    if (request && outcome != nullptr) machine.on_outcome(request->node, request->id, *outcome, now);
}

}  // namespace kunci::detail::protocol
