#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/detail/this_thread.hpp>
#include <kunci/engine/protocol/acquisition.hpp>
#include <kunci/engine/protocol/events.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/known_token.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/queue/recent_queues.hpp>
#include <kunci/engine/protocol/shortcuts.hpp>
#include <kunci/engine/protocol/ttl_query.hpp>
#include <kunci/engine/tasks/waiting_room.hpp>
#include <kunci/engine/threads/execute.hpp>
#include <kunci/engine/threads/lock_client.hpp>
#include <kunci/engine/threads/pump.hpp>
#include <kunci/engine/threads/waiter.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <exception>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::detail::threads {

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
        : client_{client},
          options_{options},
          purpose_{purpose},
          terms_{client.state().terms_of(options)},
          token_{client.options().label},
          key_{client.options().key_prefix, key},
          policy_{client.clock().now(), (std::max)(options.wait_timeout.value(), Duration::zero()),
                  options.retry_interval},
          visit_{client.waiting_room()} {
        terms_.auto_refresh &= !purpose.token;
    }
    AcquireCall(const AcquireCall&) = delete;
    AcquireCall& operator=(const AcquireCall&) = delete;
    ~AcquireCall() {
        if (!is_taken_over_) give_back();
    }

    /// Runs the acquire to its end. Returns whether the lock is granted. Notifies the observer of a failure.
    [[nodiscard]] bool run() {
        const auto queue = client_.waiting_room().take_recent_queue(key_.view(), policy_);
        return (!queue && take_shortcut()) || wait(queue);
    }

    /// REQUIRES: `run` has returned false.
    [[nodiscard]] const protocol::Failure& failure() const { return machines_->failure; }

    // The following functions require that `run` has returned true.

    /// Returns `make(source)`, where `source` is an argument for the constructor of a `protocol::Tenure`.
    template <typename Make>
    [[nodiscard]] auto make_tenure(Make make) {
        return machines_ ? make(std::move(machines_->lease)) : make(shortcut_->compact_lease(token_.seed(0)));
    }

    /// Never returns an empty optional. The token is built in place, because moving a token copies its bytes.
    [[nodiscard]] std::optional<LockToken> make_token() const {
        const std::string_view secret = machines_ ? machines_->lease.token() : token_.view();
        std::optional<LockToken> token{std::in_place, key_, secret, TimePoint{}};
        TokenAccess::known(*token) =
            machines_ ? protocol::known_token_of(machines_->lease) : shortcut_->known_token();
        return token;
    }

    /// Call when a holder has taken over the lock.
    void note_taken_over() noexcept { is_taken_over_ = true; }

    /// Call when the lock has a holder. `valid_until()` is called only if there is an observer.
    template <typename ValidUntil>
    void notify_acquired(ValidUntil valid_until) const noexcept {
        if (client_.options().observer == nullptr) return;
        const TimePoint now = client_.clock().now();
        const std::size_t attempts = machines_ ? machines_->acquisition.attempts() : 1;
        client_.notify(
            protocol::event_of_acquire(key_.view(), attempts, policy_.started, valid_until(), now));
    }

  private:
    /// What an acquire needs unless its shortcut succeeds.
    struct Machines {
        explicit Machines(const AcquireCall& call)
            : lease{LockKey{call.key_}, call.token_.view(), call.terms_, call.token_.seed(0)},
              acquisition{lease, call.policy_, call.token_.seed(1)} {}

        protocol::Lease lease;
        protocol::Acquisition acquisition;
        protocol::Failure failure;
    };

    /// Returns true if the lock is granted. The shortcut is not taken if `protocol::Wait::begin` may have
    /// something to do.
    [[nodiscard]] bool take_shortcut() {
        if (!protocol::PlainAcquire::fits(terms_) || options_.cancel.stop_requested()) return false;
        if (client_.waiting_room().has_lines() || client_.releaser().has_unfinished()) return false;
        protocol::PlainAcquire& plain = shortcut_.emplace(key_.view(), token_.view(), terms_, policy_);
        const Outcome outcome = execute(client_.transport(), 0, plain.command(), plain.deadline(),
                                        plain.may_be_recalled() ? &plain : nullptr, &options_.cancel);
        const TimePoint now = client_.clock().now();
        if (plain.is_granted_by(outcome, now)) [[likely]]
            return true;
        catch_up(&outcome, now);
        return false;
    }

    [[gnu::noinline]] void catch_up(const Outcome* outcome, TimePoint now) {
        protocol::catch_up(machines_.emplace(*this).acquisition, policy_.started, outcome, now);
        has_caught_up_ = true;
    }

    [[nodiscard, gnu::noinline]] bool wait(const std::optional<protocol::RecentQueue>& queue) {
        if (!machines_) {
            terms_.first_contact =
                client_.state().take_first_contact(!client_.transport().why_no_quorum().empty());
            machines_.emplace(*this);
        }
        auto& [lease, acquisition, failure] = *machines_;
        if (queue) acquisition.start_in_queue(*queue);
        const auto why_no_quorum = Waiter{client_, visit_, acquisition, lease}.run(options_.cancel);
        client_.state().learn_from(lease);
        client_.waiting_room().note_end(acquisition, this_thread());
        if (acquisition.result() == protocol::LeaseTry::granted && why_no_quorum.empty()) return true;
        failure = why_no_quorum.empty() ? explain(acquisition)
                                        : protocol::failure_of_no_quorum(key_.view(), why_no_quorum.str());
        notify_not_acquired();
        return false;
    }

    [[gnu::noinline]] void give_back() noexcept {
        try {
            if (shortcut_ && !has_caught_up_) catch_up(nullptr, policy_.started);
            if (machines_) client_.give_back(machines_->lease, protocol::HolderIs::unaware);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
        }
    }

    [[nodiscard]] protocol::Failure explain(const protocol::Acquisition& acquisition) {
        const std::string_view key = key_.view();
        protocol::HolderFacts holder;
        if (purpose_.holder_ttl && acquisition.result() == protocol::LeaseTry::refused) {
            if (!acquisition.report().verdict().holder_ttl) holder.ttl = ask_ttl(key);
            holder.is_this_client = client_.loss_timer().watches(key);
        }
        return protocol::failure_of_wait(key, acquisition, holder, address_in(client_.transport()));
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

    void notify_not_acquired() const {
        if (client_.options().observer == nullptr) return;
        const Duration waited = client_.clock().now() - policy_.started;
        client_.notify(protocol::event_of_failed_acquire(key_.view(), machines_->failure, waited));
    }

    LockClient& client_;
    const LockOptions& options_;
    const Purpose purpose_;
    protocol::LeaseTerms terms_;
    const RandomToken token_;
    const LockKey key_;
    const protocol::RetryPolicy policy_;
    const tasks::WaitingRoom::Visit visit_;
    std::optional<protocol::PlainAcquire> shortcut_;  // set once its command may be sent
    std::optional<Machines> machines_;
    bool has_caught_up_ = false;  // the machines know of the shortcut's command
    bool is_taken_over_ = false;
};

}  // namespace kunci::detail::threads
