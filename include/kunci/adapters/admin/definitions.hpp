#pragma once

#include <kunci/adapters/admin/impl/breaker.hpp>
#include <kunci/adapters/admin/impl/listing.hpp>
#include <kunci/adapters/admin/impl/selection.hpp>
#include <kunci/adapters/admin/impl/servers.hpp>
#include <kunci/adapters/admin/impl/tenures.hpp>
#include <kunci/adapters/admin/lock_admin.hpp>
#include <kunci/adapters/admin/types.hpp>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci {

struct LockAdmin::State {
    explicit State(detail::admin::Servers given) : servers{std::move(given)} { servers.check_addresses(); }

    const detail::admin::Servers servers;
};

KUNCI_ADMIN_INLINE std::shared_ptr<LockAdmin::State> LockAdmin::make_state(
    std::vector<HiredisConnection> connections, const ClientOptions& options) {
    return std::make_shared<State>(detail::admin::Servers{std::move(connections), options});
}

KUNCI_ADMIN_INLINE LockAdmin::LockAdmin(const detail::admin::Servers& servers)
    : state_{std::make_shared<State>(servers)} {}

KUNCI_ADMIN_INLINE LockStatus LockAdmin::status(std::string_view key) const {
    return std::move(status_of_all({std::string{key}}).front());
}

KUNCI_ADMIN_INLINE std::vector<LockStatus> LockAdmin::status_of_all(
    const std::vector<std::string>& keys) const {
    namespace admin = detail::admin;
    std::vector<LockStatus> all;
    for (admin::Reading& each :
         admin::read_fully(state_->servers.for_one_call(), keys, admin::Members::oldest))
        all.push_back(std::move(each.status));
    return all;
}

KUNCI_ADMIN_INLINE LockPage LockAdmin::list(const ListOptions& options) const {
    const detail::admin::Servers servers = state_->servers.for_one_call();
    return detail::admin::Listing{servers, options}.read_page();
}

KUNCI_ADMIN_INLINE SelectedLocks LockAdmin::select(const LockSelection& selection) const {
    return detail::admin::Selector{state_->servers, selection}.run();
}

KUNCI_ADMIN_INLINE BreakResult LockAdmin::run_break(std::string_view key,
                                                    std::optional<std::string_view> tenure,
                                                    const BreakOptions& options) const {
    using detail::admin::Breaker;
    detail::admin::Break wanted{std::string{key}, tenure};
    Breaker{state_->servers, options, Breaker::Scope::single}.run({&wanted, 1});
    if (!wanted.errors.empty()) detail::protocol::raise(wanted.failure(state_->servers));
    return wanted.result;
}

KUNCI_ADMIN_INLINE std::vector<BreakReport> LockAdmin::break_locks(const std::vector<LockStatus>& seen,
                                                                   const BreakOptions& options) const {
    using detail::admin::Breaker;
    std::vector<detail::admin::Break> all;
    for (const LockStatus& each : seen) all.push_back({each.key, each.tenure});
    Breaker{state_->servers, options, Breaker::Scope::bulk}.run(all);
    std::vector<BreakReport> reports;
    for (const detail::admin::Break& each : all) {
        if (each.errors.empty()) {
            reports.push_back({.key = each.key, .result = each.result});
        } else {
            const detail::protocol::Failure failure = each.failure(state_->servers);
            reports.push_back({.key = each.key, .error = Error{failure.code, failure.what}});
        }
    }
    return reports;
}

}  // namespace kunci
