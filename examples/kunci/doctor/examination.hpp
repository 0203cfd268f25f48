#pragma once

#include <kunci/error.hpp>

#include "../answers.hpp"
#include "../options.hpp"
#include "../url_text.hpp"
#include "balancer_check.hpp"
#include "certificate_check.hpp"
#include "cluster_node_checks.hpp"
#include "examined_server.hpp"
#include "findings.hpp"
#include "info_checks.hpp"
#include "queue_check.hpp"
#include "replica_checks.hpp"
#include "rights_check.hpp"
#include "script_checks.hpp"
#include "sentinel_advice.hpp"
#include "sentinel_checks.hpp"
#include "sentinel_view.hpp"
#include "sharing_check.hpp"
#include "trial_checks.hpp"

#include <cstddef>
#include <exception>
#include <optional>
#include <string>
#include <utility>

namespace kunci::command {

/// Runs the checks on one server, in order. Skips the checks whose result would be misleading on that server.
class Examination {
  public:
    /// The arguments are those of `ExaminedServer`.
    Examination(const std::string& url, const ServerOptions& servers,
                std::optional<ClusterShare> share = std::nullopt)
        : examined_{url, servers, std::move(share)} {}

    /// Turns an exception into a finding, so that a failure does not hide the findings on other servers.
    [[nodiscard]] Diagnosis examine() {
        try {
            if (!has_sentinels_ || finds_master()) run_checks();
        } catch (const Error& error) {
            give_up(text_of(error), advice_on(error));
        } catch (const std::exception& error) {
            give_up(error.what(), "");
        }
        diagnosis_.address = examined_.address();  // only now does it name the master of a Sentinel URL
        return diagnosis_;
    }

  private:
    /// Checks the sentinels, and returns true if they name a master.
    [[nodiscard]] bool finds_master() {
        const ServerOptions& options = examined_.options();
        const SentinelChecks checks{examined_.url(), options, ask_sentinels(examined_.url(), options)};
        diagnosis_.findings = checks.run();
        if (!checks.has_master() && !checks.is_split()) diagnosis_.error = diagnosis_.findings.front().found;
        return checks.has_master();
    }

    void run_checks() {
        add(check_round_trip(examined_));
        add(check_certificate(examined_));
        const std::optional<Info> info = ask_for_info();
        if (info) {
            diagnosis_.run_id = (*info)["run_id"];
            add(check_version(*info));
            add(check_atomicity(*info));
            if (info->is_sentinel()) return add(check_sentinel_role(examined_, *info));
        }
        if (is_behind_balancer()) return;
        if (info) {
            check_replication(*info);
            add(check_eviction(*info));
            add(check_persistence(examined_, *info));
        }
        add(check_uptime(examined_));
        add(check_clock(examined_));
        const bool is_replica = info && info->is_replica();
        if (examined_.is_cluster_master()) {
            add(check_moves(examined_));
        } else if (info && info->is_cluster_node() && !is_replica) {
            if (!passes(check_single_node(examined_, *info))) return;
        }
        if (!is_replica && locks_without_scripts()) return;
        if (!has_rights(is_replica) || is_replica || !examined_.keeps_locks()) return;
        try_locks(info.value_or(Info{}));
        for (const Finding& finding : check_optional_rights(examined_)) add(finding);
        add(check_database(examined_));
    }

    /// Behind a balancer, each further check would tell of whichever server its connection has met. Sentinels and the
    /// nodes of a cluster name the master itself.
    [[nodiscard]] bool is_behind_balancer() {
        if (has_sentinels_ || examined_.is_cluster_master()) return false;
        const std::optional<Finding> finding = BalancerCheck{examined_}.run();
        return finding && !passes(*finding);
    }

    void try_locks(const Info& info) {
        Finding locks = check_locks(examined_);
        if (locks.grade != Grade::ok) return add(locks);
        const std::optional<Finding> sharing = check_sharing(examined_);
        if (!sharing) locks.found += ", and shared";
        add(locks);
        add(check_queue(examined_, info));
        add(sharing);
    }

    void check_replication(const Info& info) {
        const auto wanted = static_cast<std::size_t>(examined_.options().connection.acknowledged_by);
        const bool has_successor =
            has_sentinels_ || (examined_.is_cluster_master() && replicas_online(info) > 0);
        const bool expects_failover = (has_successor || wanted > 0) && !info.is_replica();
        Finding role = check_role(info, expects_failover);
        if (info.is_replica() && info.is_cluster_node()) role.advice = advice_on_cluster_replica(info);
        add(role);
        if (examined_.is_cluster_master() && !info.is_replica()) add(check_successors(info));
        if (expects_failover) add(check_acknowledgement(info, wanted));
        if (has_sentinels_) add(check_lone_master(examined_, info));
        add(check_min_replicas(info));
    }

    [[nodiscard]] std::string advice_on_cluster_replica(const Info& info) {
        if (examined_.is_cluster_master()) return "a failover may be under way: try again in ten seconds";
        return cluster_url_advice(examined_, info);
    }

    [[nodiscard]] std::string advice_on(const Error& error) const {
        if (has_sentinels_) return remedy_for_master(error, "sentinels");
        if (examined_.is_cluster_master()) return remedy_for_master(error, "nodes");
        if (text_of(error).contains("not allowed in cluster mode")) {
            const RedisUrl url = examined_.url();
            return "this cluster has only db 0: write " +
                   advised_url(url, "+cluster", {{url.is_unix_socket() ? "HOST" : url.host, url.port}});
        }
        return advice_if_sentinel(examined_, error).value_or(remedy(error));
    }

    [[nodiscard]] std::optional<Info> ask_for_info() {
        const Reply reply = examined_.ask({"INFO"});
        if (!reply.is(Reply::Kind::error)) return Info{reply.text()};
        const std::string unchecked =
            ": a restart can give a lock two holders; version, role, eviction and persistence are not "
            "checked";
        if (is_error(reply, "NOPERM")) {
            add(Finding{Grade::warn, "info", "forbidden" + unchecked, grant(examined_.url().user, " +info")});
        } else {
            add(Finding{Grade::warn, "info", "not known" + unchecked});
        }
        return std::nullopt;
    }

    /// Must come before the check of the rights, which leaves its key behind if the user lacks DEL.
    [[nodiscard]] bool locks_without_scripts() {
        const std::optional<Finding> finding = check_locks_without_scripts(examined_);
        if (!finding) return false;
        add(finding);
        if (examined_.is_cluster_master()) add(RightsCheck{examined_}.run_for_cluster());
        if (examined_.keeps_locks())
            add(Finding{Grade::ok, "locks", "acquired, refreshed and released by the server's own commands"});
        return true;
    }

    [[nodiscard]] bool has_rights(bool is_replica) {
        bool has_all = true;
        for (const Finding& finding : RightsCheck{examined_}.run(is_replica))
            has_all = passes(finding) && has_all;
        return has_all;
    }

    void add(std::optional<Finding> finding) {
        if (finding) diagnosis_.findings.push_back(std::move(*finding));
    }
    /// Adds `finding`, and returns true unless its grade is bad.
    [[nodiscard]] bool passes(const Finding& finding) {
        add(finding);
        return finding.grade != Grade::bad;
    }
    void give_up(const std::string& why, const std::string& advice) {
        diagnosis_.error = why;
        add(Finding{Grade::bad, "reachable", why, advice});
    }

    ExaminedServer examined_;
    const bool has_sentinels_ = examined_.url().is_sentinel();
    Diagnosis diagnosis_;
};

}  // namespace kunci::command
