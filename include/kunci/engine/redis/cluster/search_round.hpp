#pragma once

#include <kunci/engine/redis/cluster/layout.hpp>
#include <kunci/engine/redis/cluster/layout_vote.hpp>
#include <kunci/engine/redis/cluster/table_answer.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace kunci::detail::cluster {

/// Returns how many nodes have given these opinions, at least. A node may have two addresses, as with IPv4 and IPv6.
[[nodiscard]] inline std::size_t witnesses_of(const std::vector<Opinion>& opinions) {
    return std::max(independent(opinions).size(), (opinions.size() + 1) / 2);
}

/// What the nodes have answered in one round of a `TableSearch`, sorted by cluster. Value type.
class SearchRound {
  public:
    bool is_poll = false;                  ///< The hosts of the URL are being asked for their cluster.
    TimePoint ends_at = TimePoint::max();  ///< When that ends at the latest.
    std::vector<Opinion> ours;

    [[nodiscard]] bool has_table() const noexcept { return !ours.empty() || !others_.empty(); }
    [[nodiscard]] bool has_answers() const noexcept { return !said_.empty(); }

    void note_failure(const Contact& node, Trouble trouble) {
        trouble.why = node.text() + ": " + trouble.why;
        said_.push_back(std::move(trouble));
    }

    void note_ours(const Contact& node, Layout layout) { ours.push_back({node.address, std::move(layout)}); }

    /// Only the hosts of the URL can lead to another cluster.
    void note_other(const Contact& node, Layout layout) {
        const Layout::Member* first = layout.find(layout.spans.front().master);
        note_failure(node,
                     {Errc::witnesses_disagree, "it is in the cluster of " + first->node.address.text()});
        if (!node.is_listed()) return;
        const auto found = std::ranges::find_if(
            others_, [&](const Group& each) { return each.front().layout.is_same_cluster(layout); });
        Group& group = found != others_.end() ? *found : others_.emplace_back();
        group.push_back({node.address, std::move(layout)});
    }

    /// By how many nodes the largest cluster is ahead of the next.
    [[nodiscard]] std::size_t lead() const {
        std::size_t most = witnesses_of(ours);
        std::size_t next = 0;
        for (const Group& each : others_) {
            next = std::max(next, std::min(most, witnesses_of(each)));
            most = std::max(most, witnesses_of(each));
        }
        return most - next;
    }

    /// Returns the other cluster that most nodes belong to. One that has all slots wins a tie. Null if none wins.
    [[nodiscard]] std::vector<Opinion>* strongest_other() {
        const auto rank = [](const Group& each) {
            const Layout& layout = each.front().layout;
            return std::tuple{witnesses_of(each), layout.is_complete(),
                              std::min(each.size(), layout.members.size())};
        };
        const auto best = std::ranges::max_element(others_, {}, rank);
        if (best == others_.end()) return nullptr;
        return std::ranges::count(others_, rank(*best), rank) == 1 ? &*best : nullptr;
    }

    /// Makes the result of `strongest_other()` ours.
    void adopt(std::vector<Opinion>& other) noexcept {
        ours = std::move(other);
        others_.clear();
    }

    /// Why there is no table. A node that has answered tells more than one that was not reached.
    [[nodiscard]] Errc failure(const UrlHosts& hosts) const {
        if (!others_.empty()) return Errc::witnesses_disagree;
        const auto has_answered = [](const Trouble& each) {
            return group_of(each.code) != Errc::unreachable && group_of(each.code) != Errc::maybe_executed;
        };
        const auto found = std::ranges::find_if(said_, has_answered);
        if (found != said_.end()) return found->code;
        if (said_.size() + hosts.failures.size() == 1) {
            const Errc only = (said_.empty() ? hosts.failures : said_).front().code;
            if (group_of(only) == Errc::unreachable) return only;
        }
        const auto is_silent = [](const Trouble& each) { return is_timeout(each.code); };
        const bool has_met_silence =
            std::ranges::any_of(said_, is_silent) || std::ranges::any_of(hosts.failures, is_silent);
        return has_met_silence ? Errc::connect_timeout : Errc::unreachable;
    }

    /// Returns what the nodes have said, for messages. `asking` is empty, or the node whose answer is due.
    [[nodiscard]] std::string answers(const UrlHosts& hosts, const Contact& asking) const {
        std::string text;
        const auto add = [&text](const std::string& one) { text += (text.empty() ? "" : "; ") + one; };
        for (const Trouble& each : said_) add(each.why);
        for (const Trouble& each : hosts.failures) add(each.why);
        const std::string name = asking.text() + ": ";
        if (asking.address.port != 0 && (said_.empty() || !said_.back().why.starts_with(name)))
            add(name + "no answer yet");
        return text;
    }

  private:
    using Group = std::vector<Opinion>;

    std::vector<Group> others_;
    std::vector<Trouble> said_;  // by all nodes but ours
};

}  // namespace kunci::detail::cluster
