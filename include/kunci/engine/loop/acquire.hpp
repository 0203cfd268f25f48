#pragma once

#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/earlier_releases.hpp>
#include <kunci/engine/loop/operation.hpp>
#include <kunci/engine/loop/pump.hpp>
#include <kunci/engine/loop/room_queue.hpp>
#include <kunci/engine/loop/tenure_keeper.hpp>
#include <kunci/engine/loop/waiter.hpp>
#include <kunci/engine/protocol/admission.hpp>
#include <kunci/engine/protocol/events.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/known_token.hpp>
#include <kunci/engine/protocol/shortcuts.hpp>
#include <kunci/engine/protocol/ttl_query.hpp>
#include <kunci/engine/protocol/wait.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::detail::loop {

/// Acquires a lock. It gives back whatever no holder has taken over.
class Acquire final : public Operation {
  public:
    /// Throws `std::invalid_argument` for a bad key.
    Acquire(Client& client, const Call& call, std::string_view key, LockOptions options,
            AcquirePurpose purpose)
        : Operation{client, call,
                    options.wait_timeout > TimeSpan{} ? protocol::Lane::first_tries
                                                      : protocol::Lane::single_tries},
          key_{client.options.key_prefix, key},
          options_{std::move(options)},
          purpose_{purpose},
          policy_{client.clock.now(), (std::max)(options_.wait_timeout.value(), Duration::zero()),
                  options_.retry_interval} {}

  private:
    std::optional<TimePoint> advance() override {
        if (ttl_query_) return ask_ttl();
        if (!start_ && !has_caller()) return std::nullopt;
        if (!start_ && follows_a_release()) return end_of_following();
        if (!start_ && room_ && !room_->may_send()) {
            const TimePoint until = await_admission();
            return has_caller() ? std::optional{until} : std::nullopt;
        }
        if (!start_) begin();
        if (!waiter_) {
            if (!has_caller()) pump_.withdraw_all();
            if (pump_.has_requests() && (has_caller() || client_.clock.now() < last_outcomes_by_))
                return last_outcomes_by_;
            if (has_caller() && shortcut_->is_granted_by(answer_.outcome, answer_.at)) return hand_over();
            catch_up();
        }
        if (const std::optional<TimePoint> next = waiter_->advance()) return next;
        waiter_->end();
        client_.state.learn_from(waiter_->lease());
        client_.room.note_end(waiter_->acquisition());
        return has_caller() ? conclude() : std::nullopt;
    }

    TimePoint await_admission() override {
        const TimePoint until = latest_begin();
        if (client_.clock.now() < until) return until;
        fail(protocol::failure_of_backlog(key_.view()));
        return (TimePoint::max)();
    }

    [[nodiscard]] Deadline latest_begin() const {
        return protocol::Admission::latest_begin(policy_, client_.options.operation_timeout);
    }

    [[nodiscard]] Deadline end_of_following() const { return (std::min)(latest_begin(), policy_.ends_at()); }

    [[nodiscard]] bool follows_a_release() {
        const bool follows =
            client_.earlier_releases.has(key_.view()) && client_.clock.now() < end_of_following();
        if (!follows) {
            follower_.reset();
        } else if (!follower_) {
            follower_.emplace(client_.earlier_releases, key_.view(), *this);
            if (!room_) room_.emplace(policy_.once() ? client_.single_tries : client_.first_tries, *this);
        }
        return follows;
    }

    /// The terms are made this late, because earlier operations may have learnt something about the nodes.
    void begin() {
        room_.reset();
        protocol::LeaseTerms& terms = start_.emplace(client_, client_.state.terms_of(options_)).terms;
        terms.auto_refresh &= !purpose_.token;
        const auto queue = client_.room.take_recent_queue(key_.view(), policy_);
        if (!queue && has_shortcut(terms)) return take_shortcut();
        terms.first_contact = client_.state.take_first_contact(!client_.nodes.why_no_quorum().empty());
        make_waiter().begin(queue);
    }

    /// The shortcut is not taken if `protocol::Wait::begin` may have something to do.
    [[nodiscard]] bool has_shortcut(const protocol::LeaseTerms& terms) const {
        return protocol::PlainAcquire::fits(terms) && !client_.room.has_lines() &&
               !client_.releaser.has_unfinished();
    }

    void take_shortcut() {
        const TimePoint now = client_.clock.now();
        const protocol::PlainAcquire& plain =
            shortcut_.emplace(key_.view(), start_->token.view(), start_->terms, policy_, now);
        pump_.send({0, now, plain.deadline()}, plain.command(), answer_);
    }

    Waiter& make_waiter() {
        waiter_ = std::make_unique<Waiter>(client_, *this, pump_, key_, policy_, *start_);
        return *waiter_;
    }

    void catch_up() {
        pump_.forget();
        make_waiter().catch_up(shortcut_->sent_at(), answer_);
        if (!has_caller()) waiter_->cancel(last_outcomes_by_);
    }

    [[nodiscard]] std::optional<TimePoint> conclude() {
        const protocol::Acquisition& acquisition = waiter_->acquisition();
        const bool is_refused = acquisition.result() == protocol::LeaseTry::refused;
        if (const auto& why_no_quorum = waiter_->wait().why_no_quorum(); !why_no_quorum.empty()) {
            fail(protocol::failure_of_no_quorum(key_.view(), why_no_quorum.str()));
        } else if (acquisition.result() == protocol::LeaseTry::granted) {
            return hand_over();
        } else if (is_refused && throws_refusal() && !acquisition.report().verdict().holder_ttl) {
            ttl_query_.emplace(key_.view(), client_.nodes.nodes(),
                               saturating_add(client_.clock.now(), client_.background_timeout()));
            return ask_ttl();
        } else {
            explain(std::nullopt);
        }
        return std::nullopt;
    }

    /// Gives the lock to the caller, which ends the operation.
    [[nodiscard]] std::nullopt_t hand_over() {
        const TimePoint now = client_.clock.now();
        const TimePoint valid_until = purpose_.token ? make_token() : make_tenure(now);
        if (client_.has_observer()) {
            client_.notify(protocol::event_of_acquire(key_.view(),
                                                      waiter_ ? waiter_->acquisition().attempts() : 1,
                                                      policy_.started, valid_until, now));
        }
        complete(nullptr);
        return std::nullopt;
    }

    // Both return the end of the lease.
    [[nodiscard]] TimePoint make_token() {
        LockToken& token = call().token.emplace(
            key_, waiter_ ? waiter_->lease().token() : start_->token.view(), TimePoint{});
        TokenAccess::known(token) =
            waiter_ ? protocol::known_token_of(waiter_->lease()) : shortcut_->known_token();
        is_taken_over_ = true;
        return token.valid_until();
    }
    [[nodiscard]] TimePoint make_tenure(TimePoint now) {
        auto keeper = waiter_ ? std::make_shared<TenureKeeper>(client_, std::move(waiter_->lease()), now)
                              : std::make_shared<TenureKeeper>(
                                    client_, shortcut_->compact_lease(start_->token.seed(0)), now);
        is_taken_over_ = true;
        TenureKeeper::start(keeper);
        call().tenure = std::move(keeper);
        return call().tenure->valid_until();
    }

    /// Only the exception reports the holder's TTL. Finding that out may cost a command.
    [[nodiscard]] bool throws_refusal() const { return call().wants_exception && !purpose_.may_be_held; }

    [[nodiscard]] std::optional<TimePoint> ask_ttl() {
        if (!has_caller()) return std::nullopt;
        if (pump_.drive(*ttl_query_)) return (TimePoint::max)();
        explain(ttl_query_->answer());
        return std::nullopt;
    }

    void explain(std::optional<Duration> holder_ttl) {
        const protocol::Acquisition& acquisition = waiter_->acquisition();
        const bool is_refused = acquisition.result() == protocol::LeaseTry::refused;
        const bool is_ours = is_refused && throws_refusal() && client_.loss_timer.watches(key_.view());
        fail(
            protocol::failure_of_wait(key_.view(), acquisition, {holder_ttl, is_ours}, client_.address_of()));
    }

    void fail(const protocol::Failure& failure) {
        notify_failure(failure);
        complete(failure.code == Errc::lock_held && purpose_.may_be_held ? nullptr : &failure);
    }

    void notify_failure(const protocol::Failure& failure) noexcept {
        client_.notify(
            protocol::event_of_failed_acquire(key_.view(), failure, client_.clock.now() - policy_.started));
    }

    void on_cancel() noexcept override {
        if (start_) {
            last_outcomes_by_ = protocol::Wait::last_outcomes_by(client_.clock.now(), start_->terms);
            go_before_acquires_of(key_.view());
        }
        if (waiter_) waiter_->cancel(last_outcomes_by_);
        notify_failure(
            {.code = Errc::cancelled, .attempts = waiter_ ? waiter_->acquisition().attempts() : 0});
        signal();
    }

    void clean_up() noexcept override {
        follower_.reset();
        room_.reset();
        try {
            if (shortcut_ && !waiter_ && !is_taken_over_) catch_up();
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
        }
        if (!waiter_) return;
        waiter_->end();
        if (!is_taken_over_) client_.releaser.give_back(waiter_->lease(), protocol::HolderIs::unaware);
    }

    const LockKey key_;
    const LockOptions options_;
    const AcquirePurpose purpose_;
    const protocol::RetryPolicy policy_;
    std::optional<EarlierReleases::Follower> follower_;
    std::optional<RoomQueue::Place>
        room_;  // a follower takes no room while it waits, so it asks for that again
    std::optional<Waiter::Start> start_;
    std::optional<protocol::PlainAcquire> shortcut_;
    Answer answer_;                   // to the shortcut
    std::unique_ptr<Waiter> waiter_;  // null unless the shortcut was not taken, or has failed
    std::optional<protocol::TtlQuery> ttl_query_;
    TimePoint last_outcomes_by_ = (TimePoint::max)();  // after a cancellation
    bool is_taken_over_ = false;
};

}  // namespace kunci::detail::loop
