#pragma once

// The checks of `kunci doctor` that judge what the sentinels of a Sentinel URL have said.

#include <kunci/engine/redis/sentinel/master_vote.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "../answers.hpp"
#include "../durations.hpp"
#include "../host_addresses.hpp"
#include "../options.hpp"
#include "../url_text.hpp"
#include "examined_server.hpp"
#include "findings.hpp"
#include "sentinel_dissent.hpp"
#include "sentinel_view.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <format>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace kunci::command {

/// Compares the sentinels with each other, and finds out whether a failover could happen.
class SentinelChecks {
  public:
    /// `servers` must outlive this. `views`: one for each address of `url`.
    SentinelChecks(RedisUrl url, const ServerOptions& servers, std::vector<SentinelView> views)
        : url_{std::move(url)}, servers_{servers}, views_{std::move(views)} {
        std::vector<detail::sentinel::Voice> voices;
        for (const SentinelView& each : views_) {
            if (!each.error) voices.push_back({&each.report, each.role});
        }
        const detail::sentinel::Winner winner = detail::sentinel::count_votes(voices);
        is_split_ = winner.report == nullptr && !voices.empty();
        if (winner.report == nullptr) return;
        agreeing_ = select(
            views_, [&](const SentinelView& each) { return each.report.master == winner.report->master; });
        std::ranges::stable_sort(agreeing_, std::ranges::greater{},
                                 [](const SentinelView& each) { return each.report.epoch; });
    }

    [[nodiscard]] bool has_master() const { return !agreeing_.empty(); }
    [[nodiscard]] bool is_split() const { return is_split_; }

    /// The first finding is that on the master.
    [[nodiscard]] Findings run() const {
        Findings all{check_master()};
        const auto add = [&all](const std::optional<Finding>& finding) {
            if (finding) all.push_back(*finding);
        };
        for (const SentinelView& each : views_) add(each.error ? explain(each, *each.error) : compare(each));
        if (!has_master()) return all;
        add(check_epochs());
        add(check_events());
        add(check_discovery());
        add(check_quorum());
        add(check_candidates());
        add(check_outage());
        add(check_url());
        return all;
    }

  private:
    using Views = std::vector<SentinelView>;

    [[nodiscard]] static Views select(const Views& views, const auto& matches) {
        Views some;
        for (const SentinelView& each : views) {
            if (!each.error && matches(each)) some.push_back(each);
        }
        return some;
    }
    /// Counts a sentinel once, even if it has several addresses.
    [[nodiscard]] static std::size_t count(const Views& views) {
        std::set<std::string> known;
        for (const SentinelView& each : views)
            known.insert(each.report.id.empty() ? each.contact.text() : each.report.id);
        return known.size();
    }
    [[nodiscard]] static std::string addresses(const Views& views) {
        std::string text;
        for (const SentinelView& each : views) text += (text.empty() ? "" : ", ") + each.contact.text();
        return text;
    }
    [[nodiscard]] std::string grant_on_sentinels(const std::string& rights) const {
        return "on each sentinel: " + grant(servers_.connection.sentinel_user, rights);
    }

    [[nodiscard]] Finding check_master() const {
        if (is_split_) {
            return {Grade::bad, "master",
                    "the sentinels disagree on " + url_.master_name + ", and no server has a majority",
                    "a process that starts now refuses to lock (witnesses_disagree)"};
        }
        if (!has_master()) {
            return {Grade::bad, "master", "no sentinel names a master for " + url_.master_name,
                    "no process that starts now gets a lock"};
        }
        const std::string found =
            std::format("{}, named by {} of {} ({})", agreeing_.front().report.master.text(),
                        count(agreeing_), counted(count(views_), "sentinel"), addresses(agreeing_));
        const auto with_flag = [this](const char* flag) {
            return select(agreeing_, [flag](const SentinelView& each) { return each.has_flag(flag); });
        };
        if (!with_flag("failover_in_progress").empty())
            return {Grade::warn, "master", found + ": a failover is under way", "try again in ten seconds"};
        const Views doubting = with_flag("s_down");
        if (doubting.empty()) return {Grade::ok, "master", found};
        return {Grade::warn, "master", found + ", but down according to " + addresses(doubting),
                "if it is up, see whether they can reach it, and their auth-pass"};
    }

    /// One sentinel that fails is only a warning, because the others stand in for it.
    [[nodiscard]] Finding explain(const SentinelView& view, const Error& error) const {
        return {has_master() ? Grade::warn : Grade::bad, "sentinel", failure_of(view.contact, error),
                advice_on(error)};
    }

    [[nodiscard]] std::string advice_on(const Error& error) const {
        if (error.code() == Errc::no_such_master) {
            return has_master() || is_split_
                       ? "add the master there with SENTINEL MONITOR, or take it out of the URL"
                       : "correct the master's name in the URL";
        }
        if (error.code() == Errc::acl_denied)
            return grant_on_sentinels(" +sentinel|master +sentinel|get-master-addr-by-name");
        if (error.code() == Errc::not_permitted) {
            return "set KUNCI_SENTINEL_PASSWORD and KUNCI_SENTINEL_USER to what it wants; "
                   "those in the URL are only for the master";
        }
        if (error.code() == Errc::tls_failed) return remedy(error);
        if (error.code() == Errc::misconfigured)
            return "correct the URL; the usual port of a sentinel is 26379";
        return "see whether it is up, and the URL right";
    }

    [[nodiscard]] std::optional<Finding> compare(const SentinelView& view) const {
        if (is_split_) {
            return Finding{
                Grade::bad, "sentinel", claim_of(view),
                "name only sentinels of one installation, with the same address in SENTINEL MONITOR"};
        }
        if (view.report.master == agreeing_.front().report.master) return std::nullopt;
        return judge_dissent(view, agreeing_);
    }

    [[nodiscard]] std::optional<Finding> check_epochs() const {
        const Views without = select(views_, [](const SentinelView& each) { return !each.report.epoch; });
        if (without.empty()) return std::nullopt;
        return Finding{
            Grade::ok, "epoch",
            "no config-epoch from " + addresses(without) + ": kunci goes by the master's address alone"};
    }

    [[nodiscard]] std::optional<Finding> check_discovery() const {
        const Views closed = select(views_, [](const SentinelView& each) {
            return is_error(each.id, "NOPERM") || is_error(each.replicas, "NOPERM") ||
                   is_error(each.others, "NOPERM");
        });
        if (closed.empty()) return std::nullopt;
        return Finding{
            Grade::warn, "discovery",
            "asking for the group is forbidden on " + addresses(closed) +
                ": kunci may learn no other sentinels, and cannot tell a foreign one from one that lags",
            grant_on_sentinels(" +sentinel|myid +sentinel|replicas +sentinel|sentinels")};
    }

    [[nodiscard]] std::optional<Finding> check_events() const {
        const Views deaf = select(views_, [](const SentinelView& each) { return !each.allows_events; });
        if (deaf.empty()) return std::nullopt;
        return Finding{
            Grade::warn, "events",
            "subscribing is forbidden on " + addresses(deaf) + ": kunci may notice a failover a second late",
            grant_on_sentinels(" +subscribe +unsubscribe allchannels")};
    }

    /// One sentinel that reaches enough others can lead a failover.
    [[nodiscard]] Finding check_quorum() const {
        const auto first_with = [this](const char* word) {
            return std::ranges::find_if(
                agreeing_, [word](const SentinelView& each) { return each.quorum.text().starts_with(word); });
        };
        if (first_with("OK") != agreeing_.end())
            return {Grade::ok, "quorum", "enough sentinels are up for a failover"};
        if (const auto view = first_with("NOQUORUM"); view != agreeing_.end()) {
            return {Grade::bad, "quorum", "no failover can happen (" + view->quorum.text() + ')',
                    "start the missing sentinels, or see whether they can reach each other"};
        }
        return not_known("quorum", agreeing_.front().quorum, " +sentinel|ckquorum");
    }

    [[nodiscard]] Finding check_candidates() const {
        const Views told =
            select(agreeing_, [](const SentinelView& each) { return each.replicas.is(Reply::Kind::array); });
        if (told.empty()) return not_known("failover", agreeing_.front().replicas, " +sentinel|replicas");
        std::size_t fit = 0;
        std::string unfit;
        for (const Reply& replica : told.front().replicas.elements()) {
            const std::string flaw = flaw_of(replica, told.front().has_flag("s_down"));
            if (flaw.empty()) ++fit;
            if (!flaw.empty()) unfit += (unfit.empty() ? " (" : ", ") + field_in(replica, "name") + flaw;
        }
        if (!unfit.empty()) unfit += ')';
        if (fit > 0) return {Grade::ok, "failover", counted(fit, "replica") + " could take over" + unfit};
        return {Grade::bad, "failover", "no replica could take over" + unfit,
                "start or repair a replica; the sentinels need up to ten seconds to see it"};
    }

    /// Returns why the sentinels would not promote `replica`. Empty if they would.
    [[nodiscard]] static std::string flaw_of(const Reply& replica, bool master_is_down) {
        const std::string flags = field_in(replica, "flags");
        if (flags.contains("_down") || flags.contains("disconnected")) return " is down";
        if (field_in(replica, "slave-priority") == "0") return " has replica-priority 0";
        return master_is_down || field_in(replica, "master-link-status") == "ok" ? "" : " is not in sync";
    }

    /// The master may die just before a refresh, and a job gets SIGTERM before its lease ends. With the default
    /// --grace, that leaves at least 40 % of the ttl for the failover and the retries after it.
    [[nodiscard]] std::optional<Finding> check_outage() const {
        const milliseconds down_after{
            number_or_zero<unsigned>(field_in(agreeing_.front().state, "down-after-milliseconds"))};
        constexpr std::chrono::seconds election{3};
        const milliseconds ttl = 3 * (down_after + election);
        if (ttl <= LockOptions{}.ttl.value()) return std::nullopt;
        return Finding{Grade::warn, "outage",
                       "a failover begins " + readable(down_after) +
                           " after the master dies: a lock with the default ttl may expire meanwhile",
                       "use --ttl " + readable(ttl) + " or more, or lower down-after-milliseconds"};
    }

    [[nodiscard]] Finding not_known(const char* check, const Reply& reply, const std::string& right) const {
        if (!is_error(reply, "NOPERM")) return {Grade::warn, check, "not known (" + reply.text() + ')'};
        return {Grade::warn, check, "not known: this user may not ask", grant_on_sentinels(right)};
    }

    /// Compares only the numbers, because the URL may have names where the sentinels have IP addresses.
    [[nodiscard]] std::optional<Finding> check_url() const {
        const auto others = [](const SentinelView& view) {
            return number_or_zero<unsigned>(field_in(view.state, "num-other-sentinels"));
        };
        const SentinelView& view = *std::ranges::max_element(agreeing_, {}, others);
        const std::size_t size = std::size_t{others(view)} + 1;
        if (size <= count(views_)) return std::nullopt;
        const std::vector<HostAndPort> group =
            whole_group({view.contact.name(), view.contact.address.port}, view.report.peers, servers_);
        return Finding{
            Grade::warn, "url",
            std::format("it names {} of {}: a process that starts needs one of these, "
                        "and only then learns the others",
                        count(views_), counted(size, "sentinel")),
            group.size() == size ? "write " + sentinel_url(url_, group, url_.master_name) : "name them all"};
    }

    const RedisUrl url_;
    const ServerOptions& servers_;
    const Views views_;
    Views agreeing_;         // those that name the master, the greatest epoch first
    bool is_split_ = false;  // some name a master, but none has a majority
};

}  // namespace kunci::command
