#pragma once

// The checks of `kunci doctor` that judge what the nodes of a cluster have said of it.

#include <kunci/detail/companion_key.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "../host_addresses.hpp"
#include "../messages.hpp"
#include "../url_text.hpp"
#include "cluster_survey.hpp"
#include "cluster_view.hpp"
#include "examined_server.hpp"
#include "findings.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

namespace kunci::command {

/// Compares the nodes with each other, and finds the slots that have no master.
class ClusterChecks {
  public:
    /// `survey` must outlive this.
    explicit ClusterChecks(const ClusterSurvey& survey) : survey_{survey} {}

    /// The first finding is that on the slots.
    [[nodiscard]] Findings run() const {
        Findings all = check_slots();
        for (const NodeView& each : survey_.views()) {
            const std::optional<Finding> finding = each.error ? explain(each, *each.error) : compare(each);
            if (finding) all.push_back(*finding);
        }
        return all;
    }

  private:
    [[nodiscard]] Findings check_slots() const {
        if (survey_.is_split()) {
            return {{Grade::bad, "slots", "the seeds are in several clusters, and none has most of them",
                     "a process that starts now refuses to lock (witnesses_disagree)"}};
        }
        if (!survey_.has_table())
            return {
                {Grade::bad, "slots", "no seed names the masters", "no process that starts now gets a lock"}};
        const Layout& layout = survey_.layout();
        Findings all;
        if (!layout.is_complete()) {
            all.push_back(
                {Grade::bad, "slots",
                 "no master serves " + first_few(unserved_slots(layout)) + ": no lock is granted there",
                 "use redis-cli --cluster fix"});
        }
        if (const std::vector<std::string> slots = slots_without_address(layout); !slots.empty()) {
            all.push_back(
                {Grade::bad, "slots",
                 "no address is known for the master of " + first_few(slots) + ": no lock is granted there",
                 "if CLUSTER NODES shows it as noaddr, let a replica take over; if "
                 "cluster-preferred-endpoint-type is hostname, give it a cluster-announce-hostname"});
        }
        if (all.empty())
            all.push_back(
                {Grade::ok, "slots", "all are served, by " + counted(masters_in(layout).size(), "master")});
        return all;
    }

    [[nodiscard]] static std::vector<std::string> unserved_slots(const Layout& layout) {
        std::vector<std::string> gaps;
        int next = 0;
        const auto skip_to = [&](int slot) {
            if (slot > next) gaps.push_back(detail::cluster::range_text(next, slot - 1));
        };
        for (const Layout::Span& each : layout.spans) {
            skip_to(each.first);
            next = each.last + 1;
        }
        skip_to(detail::hash_slots);
        return gaps;
    }

    /// One seed that fails is only a warning, because the others stand in for it. A master that fails has a
    /// diagnosis of its own.
    [[nodiscard]] std::optional<Finding> explain(const NodeView& view, const Error& error) const {
        if (!view.contact.is_listed()) return std::nullopt;
        return Finding{survey_.has_table() ? Grade::warn : Grade::bad, "seed",
                       failure_of(view.contact, error), advice_on(view, error)};
    }

    [[nodiscard]] std::string advice_on(const NodeView& view, const Error& error) const {
        const RedisUrl& url = survey_.url();
        if (view.lacks_cluster_mode) {
            if (survey_.has_table()) return "take it out of the URL";
            return "write " + advised_url(url, "", {{view.contact.name(), view.contact.address.port}}) +
                   db_path(url);
        }
        if (view.knows_no_slots) return half_set_up_advice;
        if (error.code() == Errc::acl_denied)
            return "on each node: " + grant(url.user, " +cluster|slots +asking");
        if (error.code() == Errc::no_such_database)
            return "take the db out of the URL: a cluster has others than 0 only from Valkey 9 on, with "
                   "cluster-databases";
        return remedy(error);
    }

    [[nodiscard]] std::optional<Finding> compare(const NodeView& view) const {
        const char* check = view.contact.is_listed() ? "seed" : "node";
        const std::string name = view.contact.text();
        const Layout& layout = survey_.layout();
        if (survey_.is_split())
            return Finding{Grade::bad, check, membership_of(view),
                           "name only nodes of one cluster in the URL"};
        const bool is_foreign = survey_.is_foreign(view);
        if (is_foreign && is_announced(view)) {
            return Finding{Grade::bad, check,
                           name + " is in another cluster, although this one announces that address",
                           "let a replica take over, or correct cluster-announce-ip or --map-address"};
        }
        if (!view.layout.is_complete() && layout.is_complete()) {
            return Finding{
                Grade::warn, check,
                name + " is half set up: it knows no master for " + first_few(unserved_slots(view.layout)),
                half_set_up_advice};
        }
        if (is_foreign) {
            return Finding{Grade::bad, check,
                           name +
                               " is in another cluster than most seeds: a client that reaches only this seed "
                               "locks there",
                           "take it out of the URL"};
        }
        if (view.layout.spans == layout.spans) return std::nullopt;
        return Finding{Grade::warn, check,
                       name + (survey_.is_settled()
                                   ? " has a stale table: kunci follows the other nodes"
                                   : " has another table, and too few nodes answer to tell which is stale"),
                       "if that lasts, see whether it can reach the other nodes on the cluster bus"};
    }

    [[nodiscard]] bool is_announced(const NodeView& view) const {
        const auto leads_there = [&](const HostAndPort& each) { return survey_.view_at(each) == &view; };
        return !view.contact.is_listed() || std::ranges::any_of(masters_in(survey_.layout()), leads_there);
    }

    static constexpr const char* half_set_up_advice =
        "finish its setup with redis-cli --cluster create or add-node, or take it out of the URL";

    const ClusterSurvey& survey_;
};

}  // namespace kunci::command
