#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/engine/hiredis/backoff.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

namespace kunci::hiredis_detail {

/// What is remembered of a server that could not be reached: how long to leave it alone, and what to tell meanwhile.
/// One thread at a time.
class Outage {
  public:
    /// No attempt to connect before this instant.
    [[nodiscard]] TimePoint retry_at() const noexcept { return backoff_.retry_at(); }

    /// What the last attempt came to, for a call that ends before the next one; null if it may wait for that.
    [[nodiscard]] const Fault* answer(TimePoint now, Deadline deadline) const noexcept {
        if (now >= retry_at()) return nullptr;
        return deadline <= retry_at() ? &last_ : wrong_server();
    }

    /// What the last attempt came to, if it has met something that is not Redis or has no valid certificate; otherwise null. That does
    /// not get better in the meantime, and many may wait to hear it.
    [[nodiscard]] const Fault* wrong_server() const noexcept {
        return last_.code == Errc::not_redis || last_.code == Errc::tls_failed ? &last_ : nullptr;
    }

    /// An attempt has failed. `since`: when that was known, or when it began if it took a while of its own. A session
    /// that was never of any use counts as a failure to connect.
    void failed(const Fault& fault, TimePoint since) {
        backoff_.failed(since);
        last_ = fault;
        if (fault.delivery == Fault::Delivery::maybe_executed) {  // which the next command is not
            last_.delivery = Fault::Delivery::not_sent;
            last_.code = fault.code == Errc::no_answer ? Errc::connect_timeout : Errc::unreachable;
        }
    }

    /// A command was answered on a new session: only now it is certain that the server serves us.
    void ended() noexcept {
        backoff_.succeeded();
        last_ = {};
    }

  private:
    Backoff backoff_;
    Fault last_;
};

}  // namespace kunci::hiredis_detail
