#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/hiredis/dialer.hpp>
#include <kunci/engine/hiredis/session.hpp>
#include <kunci/engine/hiredis/target.hpp>
#include <kunci/engine/sentinel/answer.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <memory>
#include <stop_token>

namespace kunci::hiredis_detail {

/// Asks a server that a sentinel names whether it is a master, by logging in there. Not thread-safe.
class RoleProbe {
  public:
    /// `target` is that of a Sentinel URL.
    explicit RoleProbe(const Target& target) : dialer_{target.for_asking()} {}

    /// Repeats its last result for half a second, because a sentinel in trouble is asked twenty times a second.
    [[nodiscard]] sentinel::Role role_of(const HostAndPort& server, const std::stop_token& stop) {
        using sentinel::Role;
        constexpr Duration timeout = std::chrono::seconds{1};
        const TimePoint now = SteadyClock::now();
        if (server == asked_ && now < answered_at_ + timeout / 2) return role_;
        std::unique_ptr<Session> session;
        const auto trouble = dialer_.connect({server}, session, {now + timeout, &stop});
        role_ = Role::master;
        if (trouble) role_ = trouble->code == Errc::read_only ? Role::replica : Role::silent;
        answered_at_ = SteadyClock::now();
        asked_ = server;
        return role_;
    }

  private:
    Dialer dialer_;
    HostAndPort asked_;
    TimePoint answered_at_;
    sentinel::Role role_ = sentinel::Role::not_asked;
};

}  // namespace kunci::hiredis_detail
