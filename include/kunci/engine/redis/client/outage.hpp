#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/engine/redis/net/backoff.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

namespace kunci::detail::redis {

/// The state of a server that could not be reached: when to retry, and which fault to report until then. Not
/// thread-safe.
class Outage {
  public:
    /// The earliest time for the next attempt to connect.
    [[nodiscard]] TimePoint retry_at() const noexcept { return backoff_.retry_at(); }

    /// Returns the last attempt's fault if a call should fail without waiting for the next attempt, and null
    /// otherwise. During the backoff, a call fails if its deadline comes first or if `wrong_server()` is set.
    [[nodiscard]] const Fault* answer(TimePoint now, Deadline deadline) const noexcept {
        if (now >= retry_at()) return nullptr;
        return deadline <= retry_at() ? &last_ : wrong_server();
    }

    /// Returns the last attempt's fault if the server was not Redis or TLS failed, and null otherwise.
    /// Waiting does not fix such a fault, and many callers may be waiting for it.
    [[nodiscard]] const Fault* wrong_server() const noexcept {
        return last_.code == Errc::not_redis || last_.code == Errc::tls_failed ? &last_ : nullptr;
    }

    /// Records a failed attempt. A session that never got a reply counts as one. The backoff counts from
    /// `since`: the time when the failure was detected, or the start of an attempt that was itself slow.
    void failed(const Fault& fault, TimePoint since) {
        backoff_.failed(since);
        last_ = fault;
        if (fault.delivery == Fault::Delivery::maybe_executed) {  // but the next command is not sent at all
            last_.delivery = Fault::Delivery::not_sent;
            last_.code = fault.code == Errc::no_answer ? Errc::connect_timeout : Errc::unreachable;
        }
    }

    /// Ends the outage. Only a reply on a new session proves that the server accepts this client.
    void ended() noexcept {
        backoff_.succeeded();
        last_ = {};
    }

  private:
    Backoff backoff_;
    Fault last_;
};

}  // namespace kunci::detail::redis
