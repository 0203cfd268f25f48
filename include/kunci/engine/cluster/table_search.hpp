#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/cluster/slot_ranges.hpp>
#include <kunci/engine/cluster/table_answer.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::cluster {

/// Decides when the table of a cluster is fetched, and from which node. It uses no clock, thread or socket. Not
/// thread-safe.
///
/// One node is asked at a time. After a failure the next one is asked at once, until all have failed: that is a
/// round. While trouble lasts the nodes also take turns, because some learn of a failover later than others.
class TableSearch {
  public:
    struct Question {
        HostAndPort node;
        Duration timeout;
    };

    /// REQUIRES: `seeds` is not empty.
    explicit TableSearch(const std::vector<HostAndPort>& seeds) : seeds_{seeds}, nodes_{seeds} {}

    /// Call it on any sign that the table may be out of date. `suspect` may be null. It is not asked while the
    /// trouble lasts.
    void note_trouble(const HostAndPort* suspect) noexcept {
        is_wanted_ = true;
        if (suspect == nullptr) return;
        suspect_ = index_of(*suspect);
        has_new_suspect_ = true;
    }

    /// Call it after a MOVED that contradicts the table. `owner` is asked next, because it knows best.
    void note_moved(const HostAndPort& owner) {
        if (index_of(owner) == nodes_.size()) nodes_.push_back(owner);
        owner_ = index_of(owner);
        is_wanted_ = is_overtaken_ = true;
    }

    [[nodiscard]] TimePoint due_at() const noexcept {
        if (!asked_at_ || !failures_.empty()) return (TimePoint::min)();
        if (!is_wanted_ && *asked_at_ >= suspect_until_) return *asked_at_ + usual_pause;
        // A long outage must not be made worse by all clients asking often.
        return *asked_at_ + std::clamp((*asked_at_ - trouble_since_) / 20, shortest_pause, longest_pause);
    }

    /// Call `note_table` or `note_failure` next.
    [[nodiscard]] Question begin(TimePoint now) {
        const bool was_calm = !asked_at_ || now - *asked_at_ > 2 * longest_pause + timeout_;
        if (was_calm) trouble_since_ = now;
        if (std::exchange(has_new_suspect_, false)) suspect_until_ = now + suspect_for;
        if (now >= suspect_until_) suspect_.reset();
        if (failures_.empty()) choose((is_wanted_ || suspect_) && !was_calm);
        asked_at_ = now;
        is_wanted_ = is_overtaken_ = false;
        // The short timeout only gives other nodes their chance.
        const bool is_last = failures_.size() + 1 >= nodes_.size();
        return {nodes_[next_], is_last ? longest_timeout : timeout_};
    }

    /// Returns false if the table must be ignored, because a MOVED that came meanwhile may be newer.
    [[nodiscard]] bool note_table(const std::vector<SlotRange>& ranges, TimePoint now) {
        failures_.clear();
        timeout_ = std::clamp(8 * (now - asked_at_.value_or(now)), shortest_timeout, longest_timeout);
        if (is_overtaken_) return false;
        learn_nodes(ranges);
        return true;
    }

    void note_failure(Trouble trouble) {
        trouble.why = nodes_[next_].text() + ": " + trouble.why;
        failures_.push_back(std::move(trouble));
        next_ = (next_ + 1) % nodes_.size();
        if (failures_.size() < nodes_.size()) return;
        last_round_ = std::exchange(failures_, {});
        ++failed_rounds_;
    }

    [[nodiscard]] std::uint64_t failed_rounds() const noexcept { return failed_rounds_; }

    /// Why the last round has failed. A node that has answered tells more than one that was not reached.
    [[nodiscard]] Errc failure() const {
        const auto has_answered = [](const Trouble& each) {
            return group_of(each.code) != Errc::unreachable && group_of(each.code) != Errc::maybe_executed;
        };
        const auto found = std::ranges::find_if(last_round_, has_answered);
        if (found != last_round_.end()) return found->code;
        const bool is_plain = last_round_.size() == 1 && group_of(last_round_[0].code) == Errc::unreachable;
        return is_plain ? last_round_[0].code : Errc::unreachable;
    }

    /// Returns what the nodes have said, for messages.
    [[nodiscard]] std::string answers() const {
        std::string text;
        for (const Trouble& each : failures_.empty() ? last_round_ : failures_)
            text += (text.empty() ? "" : "; ") + each.why;
        if (failures_.empty() && !last_round_.empty()) return text;
        return text + (text.empty() ? "" : "; ") + nodes_[next_].text() + ": no answer yet";
    }

  private:
    /// The regular question finds a failover that no command has run into.
    static constexpr Duration usual_pause = std::chrono::seconds{5};
    static constexpr Duration shortest_pause = std::chrono::milliseconds{100};
    static constexpr Duration longest_pause = std::chrono::milliseconds{400};
    /// A master that hangs gives a sign only when a command times out, so the questions go on in between.
    static constexpr Duration suspect_for = std::chrono::seconds{2};
    static constexpr Duration shortest_timeout = std::chrono::milliseconds{400};
    static constexpr Duration longest_timeout = std::chrono::seconds{3};

    /// `nodes_.size()` if the node is unknown.
    [[nodiscard]] std::size_t index_of(const HostAndPort& node) const noexcept {
        return static_cast<std::size_t>(std::ranges::find(nodes_, node) - nodes_.begin());
    }

    void choose(bool trouble_lasts) {
        if (owner_) {
            next_ = *std::exchange(owner_, std::nullopt);
        } else if (trouble_lasts && has_table_) {
            next_ = (next_ + 1) % nodes_.size();
        }
        if (suspect_ == next_) next_ = (next_ + 1) % nodes_.size();
    }

    /// The seeds stay: their names may lead to the cluster after all its nodes were replaced.
    void learn_nodes(const std::vector<SlotRange>& ranges) {
        std::vector<HostAndPort> nodes;
        const auto add = [&nodes](const HostAndPort& node) {
            if (std::ranges::find(nodes, node) == nodes.end()) nodes.push_back(node);
        };
        for (const SlotRange& each : ranges) add(each.master);
        for (const SlotRange& each : ranges) std::ranges::for_each(each.replicas, add);
        std::ranges::for_each(seeds_, add);
        nodes_.swap(nodes);
        next_ = index_of(nodes[next_]) % nodes_.size();
        if (suspect_) suspect_ = *suspect_ < nodes.size() ? index_of(nodes[*suspect_]) : nodes_.size();
        has_table_ = true;
    }

    std::vector<HostAndPort> seeds_;
    std::vector<HostAndPort> nodes_;  // all that can be asked
    std::size_t next_ = 0;            // an index in nodes_, as are the next two
    std::optional<std::size_t> suspect_;
    std::optional<std::size_t> owner_;
    TimePoint suspect_until_ = (TimePoint::min)();
    bool has_new_suspect_ = false;
    bool has_table_ = false;
    bool is_wanted_ = false;
    bool is_overtaken_ = false;
    std::optional<TimePoint> asked_at_;
    TimePoint trouble_since_;
    Duration timeout_ = shortest_timeout;
    std::vector<Trouble> failures_;  // of the round that is going on
    std::vector<Trouble> last_round_;
    std::uint64_t failed_rounds_ = 0;
};

}  // namespace kunci::cluster
