#pragma once

#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/scripts/lock_scripts.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::protocol {

/// The releases that a client still owes, with what may be on which node. It uses no clock, thread or socket.
/// Not thread-safe.
///
/// Every lease that may have left a key ends here: after a failed or interrupted acquire, a failed round, a
/// release, a loss, or the end of its guard. `Lease::owes_a_release` is the one rule for all of them. A
/// `ReleaseQueue` then sends the releases, for one TTL at most. After that the key has expired anyway.
///
/// Two releases take a path of their own, because their order on the connection matters:
/// - A recall follows an acquire that timed out (`Request::recall`). Only the connection knows the stream on
///   which that acquire went. The lease still comes here, because a recall gets no reply.
/// - An acquire that this client's own keys may have refused releases them before it tries again (`Wait`).
///   The queue may be pausing or far behind. The leases stay here meanwhile.
class OwedReleases {
  public:
    /// A lease that comes again within `operation_timeout` is ignored, if it knows nothing new. That happens
    /// when a caller retries a failed release in a loop.
    explicit OwedReleases(Duration operation_timeout) : operation_timeout_{operation_timeout} {}

    /// Takes over a lease. Returns whether `take_new` has one more. May throw `std::bad_alloc`.
    /// REQUIRES: `lease.owes_a_release(holder)`.
    bool add(Lease&& lease, HolderIs holder, TimePoint now) {
        lease.forget_requests();
        if (holder == HolderIs::unaware) lease.give_up_least_hold();
        lease.release(now, saturating_add(now, lease.terms().key_ttl()), true);
        if (is_duplicate(lease, now)) return false;
        const Lease& added = new_.emplace_back(std::move(lease));
        unfinished_.insert_or_assign(name_of(added), Unfinished{added, now});
        return true;
    }

    /// Returns the leases that were added since the last call, for the queue.
    [[nodiscard]] std::list<Lease> take_new() noexcept { return std::exchange(new_, {}); }

    [[nodiscard]] bool has_new() const { return !new_.empty(); }

    /// Call when the queue is done with `lease`.
    void finish(const Lease& lease) { unfinished_.erase(name_of(lease)); }
    /// Call when the queue has dropped all its leases.
    void finish_all() noexcept { unfinished_.clear(); }

    /// How many leases are not finished.
    [[nodiscard]] std::size_t size() const { return unfinished_.size(); }

    /// Returns copies of the unfinished leases that may lock other clients out of `key`, as `add` got them.
    /// The entry of a waiter may keep readers out, also on a Redlock.
    [[nodiscard]] std::vector<Lease> blocking(std::string_view key) const {
        std::vector<Lease> found;
        for_each_of(key, [&](const Lease& each) {
            if (each.may_lock_others_out() || each.is_of_waiter()) found.push_back(each);
        });
        return found;
    }

    /// Returns the digests of the unfinished leases that may keep a reader of `key` out of `node`.
    [[nodiscard]] std::vector<std::int64_t> writers_on(NodeIndex node, std::string_view key) const {
        std::vector<std::int64_t> digests;
        for_each_of(key, [&](const Lease& each) {
            if (!each.is_shared() && each.may_hold_the_key_on(node))
                digests.push_back(scripts::holder_digest(each.token()));
        });
        return digests;
    }

  private:
    /// The key and the token of a lease.
    using Name = std::pair<std::string, std::string>;

    struct Unfinished {
        Lease lease;
        TimePoint added_at;
    };

    [[nodiscard]] static Name name_of(const Lease& lease) {
        return {std::string{lease.key().view()}, std::string{lease.token()}};
    }

    void for_each_of(std::string_view key, const auto& visit) const {
        for (auto each = unfinished_.lower_bound({std::string{key}, {}});
             each != unfinished_.end() && each->first.first == key; ++each)
            visit(each->second.lease);
    }

    [[nodiscard]] bool is_duplicate(const Lease& lease, TimePoint now) const {
        const auto found = unfinished_.find(name_of(lease));
        if (found == unfinished_.end() || now - found->second.added_at >= operation_timeout_) return false;
        const kunci::detail::Traces known = found->second.lease.traces();
        const kunci::detail::Traces given = lease.traces();
        return known.absent == given.absent && known.in_doubt == given.in_doubt &&
               known.asked_again == given.asked_again;
    }

    Duration operation_timeout_;
    std::map<Name, Unfinished> unfinished_;
    std::list<Lease> new_;
};

}  // namespace kunci::protocol
