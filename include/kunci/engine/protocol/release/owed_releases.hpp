#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/node_set.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/release/release_schedule.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/token_state/key_on_nodes.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::protocol {

/// The releases that a client still owes, with what may be on which node. It uses no clock, thread or socket.
/// Not thread-safe.
///
/// Every lease that may have left a key ends here: after a failed or interrupted acquire, a failed round, a
/// release, a loss, or the end of its guard. `Lease::owes_a_release` is the one rule for all of them. A
/// `ReleaseQueue` then sends the releases, for one TTL at most. After that the key has expired anyway.
///
/// Only a recall takes a path of its own (`Request::recall`), because only the connection knows the stream on which the
/// acquire went. The lease still comes here, because a recall gets no reply.
class OwedReleases {
  public:
    /// A lease that comes again within `operation_timeout` is ignored, if it knows nothing new. That happens
    /// when a caller retries a failed release in a loop.
    explicit OwedReleases(Duration operation_timeout) : operation_timeout_{operation_timeout} {}

    /// Takes over a lease. Returns whether `take_new` has one more. May throw `std::bad_alloc`.
    bool add(Lease&& lease, HolderIs holder, TimePoint now) {
        KUNCI_ASSERT(lease.owes_a_release(holder));
        lease.forget_requests();
        lease.forget_keys_left_to(holder);
        if (holder == HolderIs::unaware) lease.give_up_least_hold();
        lease.release(now, saturating_add(now, lease.terms().key_ttl()), true);
        if (is_duplicate(lease, now)) return false;
        ReleaseSchedule::Entry& entry = *new_.try_emplace({++additions_}, std::move(lease)).first;
        const Lease& added = entry.second;
        nodes_ = added.terms().nodes;
        finish(added);
        const Owed owed{knowledge_of(added), added.unreleased_nodes(), now, additions_, &entry};
        unfinished_.emplace(view_of(added), owed);
        unanswered_.emplace(view_of(added), owed);
        return true;
    }

    /// Returns the leases that were added since the last call, for the queue.
    [[nodiscard]] ReleaseSchedule::Leases take_new() noexcept { return std::exchange(new_, {}); }

    [[nodiscard]] bool has_new() const { return !new_.empty(); }

    /// Call after each outcome of `lease`. Follow-ups may go on for long, and no acquire must pay for them.
    void note_outcome(const Lease& lease) {
        const auto found = unanswered_.find(view_of(lease));
        if (found == unanswered_.end()) return;
        found->second.nodes = lease.unreleased_nodes();
        if (found->second.nodes.empty()) unanswered_.erase(found);
    }

    /// Call when the queue is done with `lease`.
    void finish(const Lease& lease) {
        for (Leases* leases : {&unanswered_, &unfinished_}) {
            if (const auto found = leases->find(view_of(lease)); found != leases->end()) leases->erase(found);
        }
    }
    /// Call when the queue has dropped all its leases.
    void finish_all() noexcept {
        unanswered_.clear();
        unfinished_.clear();
    }

    /// How many leases are not finished.
    [[nodiscard]] std::size_t size() const { return unfinished_.size(); }
    /// How many have ever been added.
    [[nodiscard]] std::uint64_t additions() const { return additions_; }

    /// Returns the nodes that have yet to answer a release of `key`, of the first `additions` leases.
    [[nodiscard]] NodeSet owed_on(std::string_view key, std::uint64_t additions = UINT64_MAX) const {
        NodeSet nodes;
        for (auto each = unanswered_.lower_bound(View{key, {}}); is_of(key, each) && nodes.size() < nodes_;
             ++each) {
            if (each->second.addition <= additions) nodes = nodes | each->second.nodes;
        }
        return nodes;
    }

    /// Calls `use(entry)` for each lease of `key` whose release some of `nodes` have yet to answer.
    /// REQUIRES: all leases are in the queue: none is new, and `finish` was called for each that has left.
    void for_each_owed_on(std::string_view key, NodeSet nodes, const auto& use) const {
        KUNCI_ASSERT(!has_new());
        for (auto each = unanswered_.lower_bound(View{key, {}}); is_of(key, each); ++each) {
            if (each->second.nodes.meets(nodes)) use(*each->second.entry);
        }
    }

    /// Returns the digests of the tokens that may still keep a reader of `key` out of `node`.
    [[nodiscard]] std::vector<std::int64_t> writers_on(NodeIndex node, std::string_view key) const {
        std::vector<std::int64_t> digests;
        for (auto each = unanswered_.lower_bound(View{key, {}}); is_of(key, each); ++each) {
            const std::string& token = each->first.second;
            if (!detail::is_shared(token) && each->second.nodes.has(node))
                digests.push_back(scripts::holder_digest(token));
        }
        return digests;
    }

  private:
    /// The key and the token of a lease.
    using View = std::pair<std::string_view, std::string_view>;
    struct ByView {
        using is_transparent = void;  // NOLINT(readability-identifier-naming): as std::map wants it
        bool operator()(const View& a, const View& b) const { return a < b; }
    };

    /// The sets of `KeyOnNodes` that decide which releases are sent.
    struct Knowledge {
        NodeSet absent;
        NodeSet in_doubt;
        NodeSet asked_again;

        friend bool operator==(const Knowledge&, const Knowledge&) = default;
    };
    struct Owed {
        Knowledge knowledge;  // when it was added
        NodeSet nodes;        // see `Lease::unreleased_nodes`
        TimePoint added_at;
        std::uint64_t addition;
        ReleaseSchedule::Entry* entry;
    };
    using Leases = std::map<std::pair<std::string, std::string>, Owed, ByView>;

    [[nodiscard]] static View view_of(const Lease& lease) { return {lease.key().view(), lease.token()}; }

    [[nodiscard]] static Knowledge knowledge_of(const Lease& lease) {
        const KeyOnNodes key_on_nodes = lease.key_on_nodes();
        return {key_on_nodes.absent, key_on_nodes.in_doubt, key_on_nodes.asked_again};
    }

    [[nodiscard]] bool is_of(std::string_view key, Leases::const_iterator each) const {
        return each != unanswered_.end() && each->first.first == key;
    }

    [[nodiscard]] bool is_duplicate(const Lease& lease, TimePoint now) const {
        const auto found = unfinished_.find(view_of(lease));
        return found != unfinished_.end() && now - found->second.added_at < operation_timeout_ &&
               found->second.knowledge == knowledge_of(lease);
    }

    Duration operation_timeout_;
    Leases unfinished_;
    Leases unanswered_;  // a part of those
    std::uint64_t additions_ = 0;
    std::size_t nodes_ = 0;
    ReleaseSchedule::Leases new_;
};

}  // namespace kunci::detail::protocol
