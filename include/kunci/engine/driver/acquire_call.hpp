#pragma once

#include <kunci/detail/random_bytes.hpp>
#include <kunci/engine/driver/lock_client.hpp>
#include <kunci/engine/driver/pump.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/driver/waiter.hpp>
#include <kunci/engine/protocol/acquisition.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/ttl_query.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <exception>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::driver {

/// One call that acquires a lock. The destructor gives back whatever no holder has taken over, also after an
/// exception or a thread cancellation. For use by the calling thread only.
class AcquireCall {
  public:
    /// What the caller needs.
    struct Purpose {
        /// The caller gets a token, not a guard, so the lease is not refreshed automatically.
        bool token = false;
        /// A refusal reports the remaining TTL of the holder's key, even if that takes an extra command.
        bool holder_ttl = false;
    };

    /// Throws `std::invalid_argument` for bad arguments. `client` and `options` must outlive the call.
    AcquireCall(LockClient& client, std::string_view key, const LockOptions& options, Purpose purpose)
        : client_{client}, options_{options}, purpose_{purpose} {
        protocol::LeaseTerms terms = client.state().terms_of(options);
        terms.auto_refresh &= !purpose.token;
        terms.first_contact = client.state().take_first_contact(!client.transport().misfit().empty());
        const kunci::detail::RandomToken token{client.options().label};
        lease_.emplace(LockKey{client.options().key_prefix, key}, token.view(), terms, token.seed(0));
        acquisition_.emplace(*lease_,
                             protocol::RetryPolicy{client.clock().now(),
                                                   (std::max)(options.wait_timeout.value(), Duration::zero()),
                                                   options.retry_interval},
                             token.seed(1));
    }
    AcquireCall(const AcquireCall&) = delete;
    AcquireCall& operator=(const AcquireCall&) = delete;
    ~AcquireCall() {
        if (!is_taken_over_) client_.give_back(*lease_, protocol::HolderIs::unaware);
    }

    /// Runs the acquire to its end. Returns its failure, after it has notified the observer of that.
    [[nodiscard]] std::optional<protocol::Failure> run() {
        const auto misfit = Waiter{client_, *acquisition_, *lease_}.run(options_.cancel);
        client_.state().learn_from(*lease_);
        if (acquisition_->result() == protocol::LeaseTry::granted && misfit.empty()) return std::nullopt;
        const std::string_view key = lease_->key().view();
        protocol::Failure failure =
            misfit.empty() ? explain(key) : protocol::failure_of_misfit(key, misfit.str());
        notify_not_acquired(key, failure);
        return failure;
    }

    /// The held lease. REQUIRES: `run` has succeeded.
    [[nodiscard]] protocol::Lease& lease() { return *lease_; }
    /// Call when a holder has taken over the lock.
    void note_taken_over() noexcept { is_taken_over_ = true; }

    /// Call when the lock has a holder. `valid_until()` is called only if there is an observer.
    template <typename ValidUntil>
    void notify_acquired(std::string_view key, ValidUntil valid_until) const noexcept {
        if (client_.options().observer == nullptr) return;
        const TimePoint now = client_.clock().now();
        client_.notify({.kind = Event::Kind::acquired,
                        .key = key,
                        .attempts = acquisition_->attempts(),
                        .waited = now - acquisition_->retry_policy().started,
                        .validity_left = saturating_until(now, valid_until())});
    }

  private:
    [[nodiscard]] protocol::Failure explain(std::string_view key) {
        protocol::Holder holder;
        if (purpose_.holder_ttl && acquisition_->result() == protocol::LeaseTry::refused) {
            if (!acquisition_->report().verdict().holder_ttl) holder.ttl = ask_ttl(key);
            holder.is_this_client = client_.loss_timer().watches(key);
        }
        return protocol::failure_of_wait(key, *acquisition_, holder, addresses_of(client_.transport()));
    }

    [[nodiscard]] std::optional<Duration> ask_ttl(std::string_view key) {
        const Duration timeout = protocol::background_timeout(client_.options().operation_timeout);
        protocol::TtlQuery query{key, client_.transport().nodes(),
                                 saturating_add(client_.clock().now(), timeout)};
        try {
            Pump{client_.transport(), client_.clock()}.run(query);
        } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): the TTL is optional
        }
        return query.answer();
    }

    void notify_not_acquired(std::string_view key, const protocol::Failure& failure) const {
        if (client_.options().observer == nullptr) return;
        client_.notify({.kind = failure.code == Errc::lock_held ? Event::Kind::refused : Event::Kind::failed,
                        .key = key,
                        .attempts = failure.attempts,
                        .waited = client_.clock().now() - acquisition_->retry_policy().started,
                        .error = make_error_code(failure.code),
                        .detail = failure.detail});
    }

    LockClient& client_;
    const LockOptions& options_;
    const Purpose purpose_;
    std::optional<protocol::Lease> lease_;
    std::optional<protocol::Acquisition> acquisition_;
    bool is_taken_over_ = false;
};

}  // namespace kunci::driver
