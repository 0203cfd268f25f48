#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/engine/redis/connect/connector.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <optional>
#include <stop_token>
#include <utility>

namespace kunci::detail::redis {

/// Leads new sessions to the server in the URL, or to the one that a `MasterFinder` names. Only one thread at a
/// time may call `connect()` and `replaced()`.
class Route {
  public:
    /// `finder` may be null. It and `target` must outlive this. Throws `std::invalid_argument` if the target is
    /// unusable.
    Route(const Target& target, MasterFinder* finder)
        : target_{target}, finder_{finder}, connector_{target} {}

    [[nodiscard]] auto& connector(this auto& self) noexcept { return self.connector_; }
    [[nodiscard]] bool has_finder() const noexcept { return finder_ != nullptr; }

    /// Like `Connector::connect()`. A failover ends the attempt early, because the old master may hang.
    [[nodiscard]] std::optional<Fault> connect(std::unique_ptr<Session>& session, const Limit& limit,
                                               Deadline wanted_by) {
        if (finder_ == nullptr) return connector_.connect(session, limit, wanted_by);
        if (std::optional<Fault> fault = find_master(limit)) return fault;
        std::stop_source either;
        const auto end_attempt = [&either] { either.request_stop(); };
        const std::stop_callback on_failover{master_.replaced, end_attempt};
        const std::stop_callback on_stop{limit.stop() != nullptr ? *limit.stop() : std::stop_token{},
                                         end_attempt};
        const std::stop_token stop = either.get_token();
        std::optional<Fault> fault = connector_.connect(session, {limit.deadline(), &stop}, wanted_by);
        if (!fault) fault = finder_->check(*session, connector_, {limit.deadline(), &stop});
        if (!fault) return fault;
        session.reset();
        look_again();
        return fault;
    }

    /// Is stopped once the server of the latest `connect()` is no longer the master.
    [[nodiscard]] const std::stop_token& replaced() const noexcept { return master_.replaced; }

    /// Call it on any sign that the server may no longer be the master.
    void look_again() noexcept {
        if (finder_ != nullptr) finder_->look_again();
    }

    /// See `Connector::not_yet()`.
    [[nodiscard]] Fault not_yet() const {
        std::optional<Fault> fault = finder_ != nullptr ? finder_->not_yet() : std::nullopt;
        return fault ? *std::move(fault) : connector_.not_yet();
    }

  private:
    [[nodiscard]] std::optional<Fault> find_master(const Limit& limit) {
        master_ = {};
        if (std::optional<Fault> fault = finder_->await_master(master_, limit)) return fault;
        const std::optional<Trouble> trouble = connector_.lead_to({master_.address, master_.listed_as});
        return trouble ? std::optional{target_.unsent(trouble->code, trouble->why)} : std::nullopt;
    }

    const Target& target_;
    MasterFinder* finder_;
    Connector connector_;
    MasterFinder::Master master_;
};

}  // namespace kunci::detail::redis
