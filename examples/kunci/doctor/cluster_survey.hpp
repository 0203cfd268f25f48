#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/redis/cluster/layout.hpp>
#include <kunci/engine/redis/cluster/layout_vote.hpp>
#include <kunci/engine/redis/cluster/search_round.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "../answers.hpp"
#include "../host_addresses.hpp"
#include "../options.hpp"
#include "../servers.hpp"
#include "../url_text.hpp"
#include "cluster_view.hpp"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <iterator>
#include <utility>
#include <vector>

namespace kunci::command {

/// Finds the table of a cluster by the votes that a client holds. Most seeds decide which cluster the URL means.
/// Then the nodes of that cluster vote on each slot.
class ClusterSurvey {
  public:
    /// Asks the nodes. `servers` must outlive this. REQUIRES: `url` is a cluster URL.
    ClusterSurvey(RedisUrl url, const ServerOptions& servers) : url_{std::move(url)}, servers_{servers} {
        const auto ask_seed = [this](const HostAddress& each) {
            return each.error ? NodeView{each.contact, each.error} : ask_node(each.contact, url_, servers_);
        };
        views_ = concurrently(addresses_of(url_, servers.client.operation_timeout), ask_seed);
        choose_cluster();
        if (!has_table()) return;
        const auto ask_one = [this](const Contact& each) { return ask_node(each, url_, servers_); };
        std::ranges::move(concurrently(further_nodes(), ask_one), std::back_inserter(views_));
        vote();
    }

    [[nodiscard]] const RedisUrl& url() const { return url_; }
    /// The seeds come first.
    [[nodiscard]] const std::vector<NodeView>& views() const { return views_; }
    [[nodiscard]] bool has_table() const { return !layout_.spans.empty(); }
    [[nodiscard]] const Layout& layout() const { return layout_; }
    /// False if the nodes differ on a slot, and none of their tables has a second node behind it.
    [[nodiscard]] bool is_settled() const { return is_settled_; }

    /// Returns what the node at an announced address has said. Null if it was not asked.
    [[nodiscard]] const NodeView* view_at(const HostAndPort& announced) const {
        const HostAndPort address = dialled(announced, servers_);
        const auto found = std::ranges::find_if(views_, [&](const NodeView& each) {
            return dialled(each.contact, servers_) == address ||
                   HostAndPort{each.contact.listed_as, each.contact.address.port} == address;
        });
        return found != views_.end() ? &*found : nullptr;
    }

    /// Whether the seeds are in several clusters, of which none has most.
    [[nodiscard]] bool is_split() const {
        return !has_table() && std::ranges::any_of(views_, [](const NodeView& each) { return !each.error; });
    }
    [[nodiscard]] bool is_foreign(const NodeView& view) const {
        return !view.error && !view.layout.is_same_cluster(layout_);
    }
    /// Whether a node of another cluster answers at an address that this cluster announces.
    [[nodiscard]] bool is_taken_over(const HostAndPort& announced) const {
        const NodeView* view = view_at(announced);
        return view != nullptr && is_foreign(*view);
    }

    /// Returns the announced address of each master that may be asked for locks.
    [[nodiscard]] std::vector<HostAndPort> masters() const {
        std::vector<HostAndPort> masters = masters_in(layout_);
        std::erase_if(masters, [this](const HostAndPort& each) { return is_taken_over(each); });
        return masters;
    }

  private:
    static constexpr std::size_t most_opinions = detail::cluster::LayoutVote::most_opinions;

    void choose_cluster() {
        detail::cluster::SearchRound round;
        for (const NodeView& each : views_) {
            if (!each.error) round.note_other(each.contact, each.layout);
        }
        if (const std::vector<detail::cluster::Opinion>* most = round.strongest_other())
            layout_ = most->front().layout;
    }

    /// Returns the masters that no seed is, and enough replicas to outvote a stale seed.
    [[nodiscard]] std::vector<Contact> further_nodes() const {
        std::vector<Contact> nodes;
        std::size_t replicas = 0;
        for (const NodeView& seed : views_) {
            if (seed.error || is_foreign(seed)) continue;
            for (const auto& [key, member] : seed.layout.members) {
                const Contact node{member.node.address};
                if (!member.node.has_address() || !fits_in_url(node.address) ||
                    view_at(node.address) != nullptr)
                    continue;
                if (std::ranges::count(nodes, node) == 0 &&
                    (member.is_master() || ++replicas < most_opinions))
                    nodes.push_back(node);
            }
        }
        return nodes;
    }

    /// The most common tables vote, so the result does not depend on the order of the URL.
    void vote() {
        std::vector<std::pair<std::ptrdiff_t, const NodeView*>> ranked;
        for (const NodeView& view : views_) {
            if (view.error || is_foreign(view)) continue;
            const auto agrees = [&](const NodeView& each) { return each.layout.spans == view.layout.spans; };
            ranked.emplace_back(
                2 * std::ranges::count_if(views_, agrees) + (view.layout.is_complete() ? 1 : 0), &view);
        }
        std::ranges::stable_sort(ranked, std::ranges::greater{}, [](const auto& each) { return each.first; });
        std::vector<detail::cluster::Opinion> opinions;
        for (const auto& [rank, view] : ranked) {
            if (opinions.size() < most_opinions) opinions.push_back({view->contact.address, view->layout});
        }
        const detail::cluster::LayoutVote::IsFailing is_failing = [this](const HostAndPort& node) {
            const NodeView* view = view_at(node);
            return view != nullptr && (view->error || is_foreign(*view));
        };
        detail::cluster::LayoutVote result{opinions.front().layout, opinions,
                                           detail::cluster::LayoutVote::Lone::anything, is_failing};
        is_settled_ = result.is_settled;
        layout_ = masters_in(result.result).empty() ? opinions.front().layout : std::move(result.result);
    }

    const RedisUrl url_;
    const ServerOptions& servers_;
    std::vector<NodeView> views_;
    Layout layout_;
    bool is_settled_ = true;
};

}  // namespace kunci::command
