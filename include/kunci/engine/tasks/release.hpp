#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/engine/protocol/client/events.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/shortcuts.hpp>
#include <kunci/engine/protocol/tokens.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/engine/tasks/tenure_keeper.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <optional>
#include <utility>

namespace kunci::detail::tasks {

/// The task that releases a lock for its holder. It tries a `protocol::PlainRelease` if it may, and otherwise drives
/// a lease. If the lock may be free then, it tells the client's lines.
class Release {
  public:
    Release(const Release&) = delete;
    Release& operator=(const Release&) = delete;

    [[nodiscard]] std::optional<TimePoint> advance() {
        if (!lease_ && is_plain_) [[likely]] {
            if (!std::exchange(is_sent_, true))
                pump_.send_single({0, plain_.command(), plain_.sent_at, plain_.deadline}, outcome_);
            if (pump_.has_requests()) return TimePoint::max();
            result_.was_ours = protocol::PlainRelease::is_released_by(outcome_.get());
            if (result_.was_ours) [[likely]] {
                client_.lines.note_release(plain_.key);
                return std::nullopt;
            }
        }
        return go_on();
    }

    /// REQUIRES: the task has ended.
    [[nodiscard]] protocol::Result& result() {
        KUNCI_ASSERT(!pump_.has_requests());
        return result_;
    }

  protected:
    /// `is_plain`: whether `plain` may be sent. Its strings and the references must outlive the task.
    Release(Client& client, Pump& pump, const protocol::PlainRelease& plain, bool is_plain)
        : client_{client}, pump_{pump}, plain_{plain}, is_plain_{is_plain} {}
    ~Release() = default;

    /// Returns the lease of a task that is being destroyed. Null if the plain release was enough, or if memory has
    /// run out. After an interruption, the lease counts the commands in flight as unanswered.
    [[nodiscard]] protocol::Lease* last_lease() noexcept {
        if (!lease_ && result_.was_ours) [[likely]]
            return nullptr;
        pump_.forget();
        try {
            if (!lease_) make_lease();
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
        }
        return lease_ ? &*lease_ : nullptr;
    }

    Client& client_;
    Pump& pump_;
    const protocol::PlainRelease plain_;

  private:
    /// Returns a lease that has begun its release at `plain_.sent_at`.
    [[nodiscard]] virtual protocol::Lease begin_lease() = 0;

    [[nodiscard, gnu::noinline]] std::optional<TimePoint> go_on() {
        protocol::Lease& lease = lease_ ? *lease_ : make_lease();
        if (pump_.drive(lease)) return lease.wake_at();
        client_.state.learn_from_release(lease);
        client_.lines.note_release(lease);
        result_ = protocol::result_of_release(lease, client_.address_of());
        return std::nullopt;
    }

    [[gnu::noinline]] protocol::Lease& make_lease() {
        protocol::Lease& lease = lease_.emplace(begin_lease());
        if (is_sent_) protocol::catch_up(lease, plain_.sent_at, &outcome_.get(), client_.clock.now());
        return lease;
    }

    const bool is_plain_;
    bool is_sent_ = false;
    SingleOutcome outcome_;                 // to the plain release
    std::optional<protocol::Lease> lease_;  // in place, so that a release needs no memory
    protocol::Result result_;
};

/// Releases the tenure of a guard, and tells the tenure how that has ended, also after an exception.
class GuardRelease final : public Release {
  public:
    /// It takes at most `time` from `now`. REQUIRES: the tenure has ended, and has no other release.
    GuardRelease(Client& client, Pump& pump, TenureKeeper& keeper, TimePoint now, Duration time)
        : Release{client,
                  pump,
                  {keeper.key(), keeper.grant().name.token(), now, saturating_add(now, time),
                   keeper.grant().hand_off},
                  keeper.tenure()->begin_plain_release(now)},
          keeper_{keeper} {}
    GuardRelease(const GuardRelease&) = delete;
    GuardRelease& operator=(const GuardRelease&) = delete;
    ~GuardRelease() {
        if (protocol::Lease* lease = last_lease()) {
            keeper_.tenure()->end_release(std::move(*lease));
        } else {
            keeper_.tenure()->end_plain_release(result().was_ours);
        }
    }

  private:
    protocol::Lease begin_lease() override {
        protocol::Lease lease = keeper_.tenure()->begin_release();
        lease.release(plain_.sent_at, plain_.deadline);
        return lease;
    }

    TenureKeeper& keeper_;
};

/// Releases a tenure that is known only by its token. The destructor leaves to the background what is still owed.
class TokenRelease final : public Release {
  public:
    TokenRelease(Client& client, Pump& pump, const LockToken& token, TimePoint now)
        : Release{client,
                  pump,
                  {token.key(), token.token(), now, saturating_add(now, client.options.operation_timeout),
                   client.state.hand_off(token.token())},
                  client.state.has_plain_release(token, now)},
          token_{token} {}
    TokenRelease(const TokenRelease&) = delete;
    TokenRelease& operator=(const TokenRelease&) = delete;
    ~TokenRelease() {
        if (protocol::Lease* lease = last_lease()) client_.give_back(*lease, holder);
    }

    /// REQUIRES: the task has ended.
    void notify_observer() noexcept {
        if (client_.has_observer())
            client_.notify(protocol::event_of_release(plain_.key, result(), {}, false));
    }

    /// Only a caller that gets the result can retry.
    protocol::HolderIs holder = protocol::HolderIs::gone;

  private:
    protocol::Lease begin_lease() override { return client_.state.start_release(token_, plain_.sent_at); }

    const LockToken& token_;
};

}  // namespace kunci::detail::tasks
