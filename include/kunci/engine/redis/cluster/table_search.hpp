#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/redis/cluster/layout.hpp>
#include <kunci/engine/redis/cluster/layout_vote.hpp>
#include <kunci/engine/redis/cluster/node_order.hpp>
#include <kunci/engine/redis/cluster/search_round.hpp>
#include <kunci/engine/redis/cluster/table_answer.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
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

namespace kunci::detail::cluster {

/// Decides when the nodes of a cluster are asked for the table, which ones, and what is believed. It uses no clock,
/// thread or socket. Not thread-safe.
///
/// One node is asked at a time. A round goes on at once until it has a result, or all nodes have been asked.
/// - The first table comes from the cluster that most hosts of the URL belong to. If only one host has said so,
///   they are polled again from time to time.
/// - An answer that repeats the table ends the round. A change goes to a `LayoutVote`.
/// - A table that shares no node with the current one is foreign. It is taken only from the hosts of the URL, and
///   only if no known node answers any more.
class TableSearch {
  public:
    /// How long no known node must have answered before another cluster is taken. The longer time holds if only one
    /// of several hosts of the URL belongs to that cluster.
    static constexpr Duration patience = std::chrono::seconds{5};
    static constexpr Duration patience_with_one = std::chrono::seconds{20};
    /// How long the first table waits for the other hosts of the URL, unless the first one was slow itself.
    static constexpr Duration grace = std::chrono::milliseconds{250};

    struct Question {
        Contact node;
        Duration timeout;
    };

    /// `random` decides which nodes this client asks while all is calm.
    explicit TableSearch(std::size_t random) : random_{random} {}

    /// Null until the first table.
    [[nodiscard]] const Layout* layout() const noexcept { return has_table_ ? &layout_ : nullptr; }
    [[nodiscard]] const NodeOrder& order() const noexcept { return order_; }

    void note_hosts(UrlHosts hosts) {
        order_.update(layout_, hosts);
        hosts_ = std::move(hosts);
    }

    /// Call it on any sign that the table may be out of date. `suspect` may be null. It is asked last for a while.
    void note_trouble(const HostAndPort* suspect) noexcept {
        is_wanted_ = true;
        if (suspect != nullptr) order_.mark(*suspect, &NodeOrder::Entry::is_suspect);
    }

    [[nodiscard]] bool is_in_trouble() const noexcept { return is_wanted_ || began_at_ < suspect_until_; }

    /// When to call `next`.
    [[nodiscard]] TimePoint due_at() const noexcept {
        if (round_) return awaits_names() ? names_awaited_until() : TimePoint::min();
        if (began_at_ == TimePoint::min()) return began_at_;
        // A large table is fetched less often, because it costs the node more.
        const auto size = static_cast<Duration::rep>(layout_.spans.size() + layout_.members.size());
        if (!has_table_ && !is_wanted_) return began_at_ + rare_pause;
        if (!is_in_trouble()) return began_at_ + std::min(usual_pause * (1 + size / 500), rare_pause);
        // A long outage must not be made worse by all clients asking often.
        return began_at_ + std::clamp((began_at_ - trouble_since_) / 20, shortest_pause, usual_pause);
    }

    /// Returns the question to ask now, whose answer must go to `note`. Returns nothing if the round has ended, or
    /// waits for a name.
    [[nodiscard]] std::optional<Question> next(TimePoint now) {
        if (!round_) begin_round(now);
        const NodeOrder::Entry* entry = round_->is_poll ? next_of_poll(now) : nullptr;
        if (entry == nullptr && round_->is_poll && awaits_names() && now < names_awaited_until())
            return std::nullopt;
        if (entry == nullptr && round_->is_poll) end_poll();
        if (entry == nullptr) {
            entry = order_.next(false, now);
            if (ends_round(entry != nullptr, now) || entry == nullptr) return std::nullopt;
        }
        asked_ = entry->contact;
        asked_at_ = now;
        order_.mark(asked_.address, &NodeOrder::Entry::is_asked);
        return Question{asked_, timeout_at(now)};
    }

    void note(Answer answer, TimePoint now) {
        if (!round_) return;
        if (!answer) {
            order_.note_failure(asked_.address, now);
            return round_->note_failure(asked_, std::move(answer).error());
        }
        const Duration took = now - asked_at_;
        if (!round_->has_table()) {
            timeout_ = std::clamp(8 * took, shortest_timeout, longest_timeout);
            if (!has_table_) round_->ends_at = now + std::max(grace, std::min(8 * took, longest_timeout));
        }
        const bool knows_cluster = !layout_.spans.empty();
        if (knows_cluster && answer->is_same_cluster(layout_))
            return round_->note_ours(asked_, *std::move(answer));
        if (knows_cluster) order_.note_failure(asked_.address, now);
        round_->note_other(asked_, *std::move(answer));
    }

    /// How many rounds have ended with a table, and without one.
    [[nodiscard]] std::uint64_t sound_rounds() const noexcept { return sound_rounds_; }
    [[nodiscard]] std::uint64_t failed_rounds() const noexcept { return failed_rounds_; }

    /// Whether the table has only one node behind it, and another one is about to be asked.
    [[nodiscard]] bool awaits_second_opinion() const noexcept { return rounds_until_second_opinion_ > 0; }

    /// Why the last round has failed.
    [[nodiscard]] Errc failure() const { return failed_.failure(hosts_); }

    /// Returns what the nodes have said, for messages.
    [[nodiscard]] std::string answers() const {
        const bool is_begun = round_ && (round_->has_answers() || !failed_.has_answers());
        return is_begun ? round_->answers(hosts_, asked_) : failed_.answers(hosts_, {});
    }

  private:
    /// Two nodes take turns. So a failover is found within a second, even if one of them knows nothing of it.
    static constexpr Duration usual_pause = std::chrono::milliseconds{400};
    static constexpr Duration shortest_pause = std::chrono::milliseconds{100};
    static constexpr Duration rare_pause = std::chrono::seconds{5};
    static constexpr Duration shortest_timeout = std::chrono::milliseconds{400};
    static constexpr Duration longest_timeout = std::chrono::seconds{3};
    static constexpr std::size_t most_opinions = LayoutVote::most_opinions;

    void begin_round(TimePoint now) {
        if (order_.begin_round(now)) suspect_until_ = now + NodeOrder::doubt_lasts;
        began_at_ = now;
        if (!std::exchange(was_in_trouble_, is_in_trouble()) || !was_in_trouble_) trouble_since_ = now;
        is_wanted_ = false;
        asked_ = {};
        round_.emplace();
        round_->is_poll = !has_table_ || (!is_confirmed_ && now >= poll_at_);
        if (has_table_ && round_->is_poll) poll_at_ = now + rare_pause;
    }

    [[nodiscard]] Duration timeout_at(TimePoint now) const {
        // One host that hangs must leave time for another.
        if (round_->is_poll && round_->ends_at != TimePoint::max())
            return std::min(round_->ends_at - now, std::max(grace, timeout_ - grace) / 2);
        // The short timeout only gives other nodes their chance.
        return round_->has_table() || order_.next(false, now) != nullptr ? timeout_ : longest_timeout;
    }

    // ---- the poll of the URL's hosts --------------------------------------------------------------------

    [[nodiscard]] bool is_poll_decided() const { return round_->lead() >= 2; }

    [[nodiscard]] const NodeOrder::Entry* next_of_poll(TimePoint now) const {
        return is_poll_decided() || now >= round_->ends_at ? nullptr : order_.next(true, now);
    }

    [[nodiscard]] bool awaits_names() const noexcept {
        return !has_table_ && hosts_.is_pending && round_->is_poll && !is_poll_decided() &&
               order_.next(true, TimePoint::max()) == nullptr;
    }

    /// The hosts that have failed are asked again meanwhile, because a look-up may hang for long.
    [[nodiscard]] TimePoint names_awaited_until() const noexcept {
        return round_->has_table() || hosts_.contacts.empty() ? round_->ends_at : began_at_ + usual_pause;
    }

    void end_poll() {
        round_->is_poll = false;
        is_confirmed_ |= witnesses_of(round_->ours) >= 2;
        std::vector<Opinion>* other = round_->strongest_other();
        if (other == nullptr) return;
        const bool is_better =
            witnesses_of(*other) > (std::max<std::size_t>)(1, witnesses_of(round_->ours)) ||
            (other->front().layout.is_complete() && !layout_.is_complete());
        if (!has_table_ || (!is_confirmed_ && is_better)) adopt(*other);
    }

    /// Makes another cluster ours. Its table counts from the end of the round on.
    void adopt(std::vector<Opinion>& opinions) {
        const bool is_only_host = hosts_.contacts.size() == 1 && hosts_.failures.empty();
        order_.update(opinions.front().layout, hosts_);
        Layout layout = opinions.front().layout;
        has_table_ = false;
        layout_ = std::move(layout);
        is_confirmed_ = witnesses_of(opinions) >= 2 || (is_only_host && layout_.is_complete());
        is_wanted_ = independent(opinions).size() < 2;      // a second node must confirm it soon
        rounds_until_second_opinion_ = is_wanted_ ? 2 : 0;  // this one, and the next
        round_->adopt(opinions);
    }

    // ---- the vote ---------------------------------------------------------------------------------------

    [[nodiscard]] LayoutVote vote(TimePoint now) const {
        const LayoutVote::IsFailing is_failing = [&](const HostAndPort& node) {
            return order_.is_doubted(node, now);
        };
        return {layout_, round_->ours, lone_at(now), is_failing};
    }

    /// A node in doubt may hang, so a promotion does not wait for it.
    [[nodiscard]] LayoutVote::Lone lone_at(TimePoint now) const {
        const NodeOrder::Entry* entry = order_.next(false, now);
        if (entry == nullptr || independent(round_->ours).size() >= most_opinions)
            return LayoutVote::Lone::anything;
        return now < entry->doubted_until ? LayoutVote::Lone::promotion : LayoutVote::Lone::nothing;
    }

    /// Whether the cluster that we knew has gone, and `other` has taken its place.
    [[nodiscard]] bool has_replaced_ours(const std::vector<Opinion>& other, TimePoint now) const {
        const bool is_firm = witnesses_of(other) >= 2 || hosts_.count == 1;
        if (is_firm && other.size() == order_.size()) return true;  // it has all known addresses
        return now - silent_since_.value_or(now) >= (is_firm ? patience : patience_with_one);
    }

    /// Ends the round and returns true, unless it needs a further answer and `can_ask` a node for that.
    [[nodiscard]] bool ends_round(bool can_ask, TimePoint now) {
        if (round_->ours.empty() && has_table_) {
            if (can_ask) return false;
            if (!silent_since_) silent_since_ = began_at_;
            std::vector<Opinion>* other = round_->strongest_other();
            if (other != nullptr && has_replaced_ours(*other, now)) adopt(*other);
        }
        if (round_->ours.empty()) {
            failed_ = *std::move(round_);
            // All nodes may be slow, and a name that is late may yet lead to one.
            if (now - began_at_ >= timeout_) timeout_ = std::min(2 * timeout_, longest_timeout);
            if (!has_table_ && hosts_.is_pending) {
                is_wanted_ = true;
            } else {
                ++failed_rounds_;
            }
        } else {
            LayoutVote counted = vote(now);
            if (can_ask && !counted.is_settled && independent(round_->ours).size() < most_opinions)
                return false;
            take_result(std::move(counted.result));
        }
        if (rounds_until_second_opinion_ > 0) --rounds_until_second_opinion_;
        round_.reset();
        return true;
    }

    void take_result(Layout result) {
        if (result != layout_) order_.update(result, hosts_);
        const auto names_master = [](const auto& each) {
            return each.second.is_master() && each.second.node.has_address();
        };
        if (std::ranges::any_of(result.members, names_master)) layout_ = std::move(result);
        if (!std::exchange(has_table_, true)) order_.spread(random_);
        for (const Opinion& each : round_->ours) {
            order_.mark(each.asked, &NodeOrder::Entry::is_ours);
            // While trouble lasts all nodes take turns, because some learn of a failover later than others.
            // An address that no node announces may be a second one of the node that it would take turns with.
            if (was_in_trouble_ || each.witness.empty() || each.layout.spans != layout_.spans) {
                order_.send_back(each.asked);
            } else {
                order_.swap_with_next(each.asked);
            }
        }
        silent_since_.reset();
        ++sound_rounds_;
    }

    std::size_t random_;
    UrlHosts hosts_;
    NodeOrder order_;
    Layout layout_;
    bool has_table_ = false;
    bool is_confirmed_ = false;  // two hosts of the URL belong to this cluster, or its only one does
    int rounds_until_second_opinion_ = 0;
    TimePoint poll_at_ = TimePoint::min();
    std::optional<TimePoint> silent_since_;  // no known node has answered since

    std::optional<SearchRound> round_;
    SearchRound failed_;  // the last one that has failed
    std::uint64_t sound_rounds_ = 0;
    std::uint64_t failed_rounds_ = 0;
    Contact asked_;
    TimePoint asked_at_;
    Duration timeout_ = shortest_timeout;

    TimePoint began_at_ = TimePoint::min();  // of the latest round
    bool is_wanted_ = false;
    bool was_in_trouble_ = false;  // when the latest round began
    TimePoint trouble_since_;
    TimePoint suspect_until_ = TimePoint::min();
};

}  // namespace kunci::detail::cluster
