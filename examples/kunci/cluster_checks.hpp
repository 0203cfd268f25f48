#pragma once

// The checks of `kunci doctor` that judge what the seeds of a cluster URL have said.

#include <kunci/detail/companion_key.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "cluster_view.hpp"
#include "error_text.hpp"
#include "findings.hpp"
#include "patient.hpp"
#include "url_text.hpp"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::command {

/// Compares the seeds with each other, and finds the slots that have no master.
class ClusterChecks {
  public:
    ClusterChecks(RedisUrl url, std::vector<SeedView> views)
        : url_{std::move(url)}, views_{std::move(views)} {
        const auto first = std::ranges::find_if(views_, [](const SeedView& each) { return !each.error; });
        if (first != views_.end()) chosen_ = *first;
    }

    /// According to the first seed that knows them. Empty if none does.
    [[nodiscard]] const Layout& layout() const { return chosen_.layout; }

    /// The first finding is that on the slots.
    [[nodiscard]] Findings run() const {
        Findings all{check_slots()};
        for (const SeedView& each : views_) {
            const std::optional<Finding> finding = each.error ? explain(each, *each.error) : compare(each);
            if (finding) all.push_back(*finding);
        }
        return all;
    }

  private:
    [[nodiscard]] Finding check_slots() const {
        if (layout().spans.empty())
            return {Grade::bad, "slots", "no seed names the masters",
                    "no process that starts now gets a lock"};
        const std::vector<std::string> gaps = unserved_slots();
        if (gaps.empty())
            return {Grade::ok, "slots",
                    "all are served, by " + counted(masters_in(layout()).size(), "master")};
        return {Grade::bad, "slots", "no master serves " + first_few(gaps) + ": no lock is granted there",
                "use redis-cli --cluster fix"};
    }

    /// Returns ranges such as "0-99".
    [[nodiscard]] std::vector<std::string> unserved_slots() const {
        std::vector<std::string> gaps;
        int next = 0;
        const auto skip_to = [&](int slot) {
            if (slot == next + 1) gaps.push_back(std::to_string(next));
            if (slot > next + 1) gaps.push_back(std::to_string(next) + '-' + std::to_string(slot - 1));
        };
        for (const Layout::Span& each : layout().spans) {
            skip_to(each.first);
            next = (std::max)(next, each.last + 1);
        }
        skip_to(detail::hash_slots);
        return gaps;
    }

    /// One seed that fails is only a warning, because the others stand in for it.
    [[nodiscard]] Finding explain(const SeedView& view, const Error& error) const {
        return {layout().spans.empty() ? Grade::bad : Grade::warn, "seed", text_of(error),
                advice_on(view, error)};
    }

    [[nodiscard]] std::string advice_on(const SeedView& view, const Error& error) const {
        if (view.lacks_cluster_mode)
            return layout().spans.empty() ? "write " + advised_url(url_, "", {view.seed})
                                          : "take it out of the URL";
        if (error.code() == Errc::acl_denied)
            return "on each node: " + grant(url_.user, " +cluster|slots +asking");
        return remedy(error);
    }

    /// Compares IDs, because each seed may give other addresses for the same nodes.
    [[nodiscard]] std::optional<Finding> compare(const SeedView& view) const {
        if (view.layout.is_same_cluster(layout())) return std::nullopt;
        return Finding{Grade::bad, "seed",
                       view.seed.text() + " is in another cluster than " + chosen_.seed.text() +
                           ": two clients may lock in different clusters",
                       "take one of them out of the URL"};
    }

    const RedisUrl url_;
    const std::vector<SeedView> views_;
    SeedView chosen_{HostAndPort{}};
};

}  // namespace kunci::command
