#pragma once

#include <kunci/connection/recall.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/engine/protocol/acquisition.hpp>
#include <kunci/engine/protocol/events.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/known_token.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/shortcuts.hpp>
#include <kunci/engine/protocol/ttl_query.hpp>
#include <kunci/engine/protocol/wait.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/engine/tasks/subscriber.hpp>
#include <kunci/engine/tasks/waiting_room.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::tasks {

/// The task that acquires a lock, in four stages:
/// 1. The shortcut: one SET, which is all that most locks need.
/// 2. Otherwise the wait: the polls of a `protocol::Acquisition`, and what `protocol::Wait` does between them.
/// 3. After a failure, its explanation. That may take one more command.
/// 4. After a grant, a guard or a token takes the lock over.
///
/// The destructor gives back whatever no holder has taken over, also after an exception or a thread cancellation.
class Acquire final : protocol::Wait::Owner {
  public:
    /// What the caller needs.
    struct Purpose {
        /// The caller gets a token, not a guard, so the lease is not refreshed automatically.
        bool token = false;
        /// A refusal reports the remaining TTL of the holder's key, even if that takes an extra command.
        bool holder_ttl = false;
    };

    /// Throws `std::invalid_argument` for bad options. The other references must outlive the task.
    Acquire(Client& client, Pump& pump, const LockKey& key, const LockOptions& options,
            const protocol::RetryPolicy& policy, Purpose purpose)
        : client_{client},
          pump_{pump},
          key_{key},
          policy_{policy},
          purpose_{purpose},
          terms_{client.state.terms_of(options)},
          token_{client.options.label, terms_.limit},
          visit_{client.room} {
        terms_.auto_refresh &= !purpose.token;
    }
    Acquire(const Acquire&) = delete;
    Acquire& operator=(const Acquire&) = delete;
    ~Acquire() {
        if (!is_taken_over_) give_back();
    }

    /// Call once, before `advance`. Nothing was sent before `now`.
    void begin(TimePoint now) {
        const auto queue = client_.room.take_recent_queue(key_.view(), policy_);
        if (!queue && has_shortcut() && !client_.room.repeated_tries().is_knock_due(key_, now)) [[likely]]
            return take_shortcut(now);
        begin_wait(queue);
    }

    /// At the end, the lock is granted unless there is a `failure()`, or the task was cancelled.
    [[nodiscard]] std::optional<TimePoint> advance() {
        if (!machines_ && !pump_.has_requests() && has_caller_ &&
            shortcut_->is_granted_by(outcome_.get(), now())) [[likely]]
            return std::nullopt;
        return go_on();
    }

    /// For a caller that has left without waiting. No further poll is sent. `advance` still awaits the outcomes in
    /// flight, because they tell what to release.
    void cancel() noexcept {
        has_caller_ = false;
        end_by(protocol::Wait::last_outcomes_by(now(), terms_));
    }

    /// Null if the lock is granted.
    [[nodiscard]] const protocol::Failure* failure() const {
        return machines_ && machines_->failure ? &*machines_->failure : nullptr;
    }
    /// The polls of the wait. The shortcut counts only once it has failed.
    [[nodiscard]] std::size_t attempts() const { return machines_ ? machines_->acquisition.attempts() : 0; }

    // ---- 4. the holder ----------------------------------------------------------------------------------

    /// `client`: the first argument of a `Keeper`. The caller must start it, and then call `notify_acquired`.
    template <typename Keeper, typename ItsClient>
    [[nodiscard]] std::shared_ptr<Keeper> make_keeper(ItsClient& client) {
        auto keeper = machines_ ? std::make_shared<Keeper>(client, std::move(machines_->lease))
                                : std::make_shared<Keeper>(client, shortcut_->compact_lease(token_.seed(0)));
        is_taken_over_ = true;
        return keeper;
    }

    /// Never returns an empty optional. The token is built in place, because moving a token copies its bytes.
    [[nodiscard]] std::optional<LockToken> make_token() {
        const std::string_view secret = machines_ ? machines_->lease.token() : token_.view();
        std::optional<LockToken> token{std::in_place, key_, secret, TimePoint{}};
        TokenAccess::known(*token) =
            machines_ ? protocol::known_token_of(machines_->lease) : shortcut_->known_token();
        is_taken_over_ = true;
        notify_acquired(*token);
        return token;
    }

    template <typename Holder>
    void notify_acquired(Holder& holder) const noexcept {
        if (!client_.has_observer()) return;
        client_.notify(protocol::event_of_acquire(key_.view(), machines_ ? attempts() : 1, policy_.started,
                                                  holder.valid_until(), now(), purpose_.token));
    }

  private:
    /// What an acquire needs unless its shortcut succeeds.
    struct Machines {
        explicit Machines(Acquire& task)
            : tracked{task.pump_.track_thread(
                  task.key_.view().substr(task.client_.options.key_prefix.size()))},
              lease{LockKey{task.key_}, task.token_.view(), task.terms_, task.token_.seed(0)},
              acquisition{lease, task.policy_, task.token_.seed(1)},
              wait{task, acquisition, lease},
              seat{std::in_place, task.visit_, task.key_.view(), acquisition, task.pump_} {}

        const std::shared_ptr<void> tracked;
        protocol::Lease lease;
        protocol::Acquisition acquisition;
        protocol::Wait wait;
        std::optional<WaitingRoom::Seat> seat;  // empty once no poll follows
        std::optional<Subscriber::Mailbox> mailbox;
        protocol::Lease* releasing = nullptr;  // see Wait::end_poll
        std::optional<protocol::TtlQuery> ttl_query;
        std::optional<protocol::Failure> failure;
        bool knocks = false;  // see `protocol::RepeatedTries`
    };

    /// All that follows unless the shortcut succeeds.
    [[nodiscard, gnu::noinline]] std::optional<TimePoint> go_on() {
        if (!machines_) {
            if (awaits_last_outcomes()) return last_outcomes_by_;
            catch_up();
        }
        Machines& m = *machines_;
        if (!m.ttl_query) {
            if (const std::optional<TimePoint> until = wait(m)) return until;
            end_wait(m);
            if (m.acquisition.result() == protocol::LeaseTry::granted && m.wait.why_no_quorum().empty())
                return std::nullopt;
        }
        return has_caller_ ? explain(m) : std::nullopt;
    }

    // ---- 1. the shortcut --------------------------------------------------------------------------------

    /// It is not taken if `protocol::Wait::begin` may have something to do.
    [[nodiscard]] bool has_shortcut() const {
        return protocol::PlainAcquire::fits(terms_) && !pump_.stop_requested() && !client_.room.has_lines() &&
               !client_.releaser().has_unfinished();
    }

    void take_shortcut(TimePoint now) {
        const protocol::PlainAcquire& plain =
            shortcut_.emplace(key_.view(), token_.view(), terms_, policy_, now);
        const auto make_recall = [&plain] { return plain.recall_command(); };
        const Recall recall{make_recall};
        pump_.send_single(
            {0, plain.command(), now, plain.deadline(), plain.may_be_recalled() ? &recall : nullptr},
            outcome_);
    }

    /// Makes the machines, as if they had sent the command of the shortcut.
    void catch_up() {
        pump_.forget();
        auto made = std::make_unique<Machines>(*this);
        protocol::catch_up(made->acquisition, shortcut_->sent_at(), &outcome_.get(), now());
        machines_ = std::move(made);  // only now, so that `give_back` starts over after an exception
        if (is_cancelled()) end_by(last_outcomes_by_);
    }

    // ---- 2. the wait ------------------------------------------------------------------------------------

    [[gnu::noinline]] void begin_wait(const std::optional<protocol::RecentQueue>& queue) {
        client_.state.begin_acquire(terms_, !why_no_quorum().empty(), policy_.started);
        machines_ = std::make_unique<Machines>(*this);
        machines_->knocks = client_.room.repeated_tries().take_knock(key_, now());
        if (machines_->knocks) machines_->lease.knock();
        if (queue) machines_->acquisition.start_in_queue(*queue);
        if (terms_.heeds_queue() && machines_->lease.tries_in_rounds()) {
            machines_->lease.quorum_vote().overlook(
                client_.releaser().writers_on(terms_.queue_node, key_.view()));
        }
        machines_->wait.begin();
    }

    /// Returns when to go on, or nothing once the wait has ended.
    [[nodiscard]] std::optional<TimePoint> wait(Machines& m) {
        while (true) {
            if (m.releasing != nullptr) {
                if (pump_.drive(*m.releasing) && !pump_.stop_requested()) return m.releasing->wake_at();
                pump_.conclude(*m.releasing);
                m.releasing = m.wait.end_release(now());
            } else if (is_cancelled()) {
                m.acquisition.cancel();  // again, because the end of a release may have begun a poll
                return awaits_last_outcomes() ? std::optional{last_outcomes_by_} : std::nullopt;
            } else if (m.acquisition.take_end_of_poll()) {
                pump_.conclude(m.acquisition);
                m.releasing = m.wait.end_poll(now());
            } else if (m.acquisition.take_trouble()) {
                notify_trouble(m.acquisition);
            } else if (!m.wait.goes_on()) {
                return std::nullopt;
            } else if (pump_.stop_requested()) {
                end_by(now());  // a caller that blocks does not wait for the outcomes
            } else if (const std::optional<TimePoint> until = poll(m)) {
                return until;
            }
        }
    }

    /// Sends what is due. Returns when to go on; nothing: at once.
    [[nodiscard]] std::optional<TimePoint> poll(Machines& m) {
        bool is_due = m.acquisition.is_polling();
        bool has_room = true;
        if (!is_due) {
            m.wait.hear_from_queue(now());
            // A poll starts only when the line allows it. The other waiters rely on it, so they must know.
            is_due = m.seat->brief(m.acquisition);
            if (is_due && attempts() != 0) has_room = pump_.may_poll(m.acquisition.wants_routine_poll(now()));
        }
        if (is_due && has_room) pump_.send_due(m.acquisition);
        if (m.acquisition.has_ended_poll() || !m.wait.goes_on()) return std::nullopt;
        if (!m.wait.take_start_of_waiting())
            return has_room ? m.acquisition.wake_at() : m.acquisition.ends_at();
        client_.notify(protocol::event_of_wait(Event::Kind::waiting, key_.view(), m.acquisition, now()));
        return std::nullopt;  // the observer may have been slow, or may have forked
    }

    void notify_trouble(const protocol::Acquisition& acquisition) const {
        if (!client_.has_observer()) return;
        const std::string words = protocol::words_of(acquisition.report().verdict(), client_.address_of());
        client_.notify(protocol::event_of_trouble(key_.view(), acquisition, words, now()));
    }

    void end_by(TimePoint last_outcomes_by) noexcept {
        last_outcomes_by_ = last_outcomes_by;
        if (!machines_) return;
        machines_->acquisition.cancel();
        machines_->seat.reset();
    }
    [[nodiscard]] bool is_cancelled() const { return last_outcomes_by_ != (TimePoint::max)(); }

    [[nodiscard]] bool awaits_last_outcomes() {
        if (is_cancelled()) pump_.withdraw_all();
        return pump_.has_requests() && now() < last_outcomes_by_;
    }

    void end_wait(Machines& m) {
        pump_.conclude(m.acquisition);
        leave_line_and_queue(m);
        client_.state.learn_from(m.lease);
        if (m.acquisition.queue_entry().is_unsupported()) client_.state.do_without_queue();
        if (m.acquisition.result() == protocol::LeaseTry::refused && !m.knocks)
            client_.room.repeated_tries().note_refusal(key_, now());
        client_.room.note_end(m.acquisition, pump_.calling_thread());
    }

    static void leave_line_and_queue(Machines& m) noexcept {
        m.wait.end();
        m.seat.reset();
        m.mailbox.reset();
    }

    // What `protocol::Wait` needs:
    std::vector<protocol::Lease> unfinished_releases() override {
        return client_.releaser().unfinished(key_.view());
    }
    void give_back(protocol::Lease& round) override { client_.give_back(round, protocol::HolderIs::unaware); }
    void join_line_behind_others() override { machines_->seat->take_behind_others(machines_->acquisition); }
    bool is_in_line() const override { return machines_->seat && machines_->seat->taken(); }
    void share(const protocol::PollResult& poll) override { machines_->seat->share(poll); }
    void call_first_in_line() override { client_.room.call(key_.view()); }
    protocol::QueueNews queue_news(std::string_view token) override {
        auto& mailbox = machines_->mailbox;
        if (!mailbox || !mailbox->is_for(token))
            mailbox.emplace(client_.subscriber(), pump_, key_.view(), token);
        return mailbox->take_news();
    }
    void report(const protocol::QueueTrouble& trouble) override {
        if (machines_->mailbox) machines_->mailbox->report(trouble);
    }
    void leave_queue(const protocol::QueueEntry::Trace& trace) noexcept override {
        client_.leave_queue(key_.view(), trace.name.view(), trace.node);
    }
    std::string why_no_quorum() override { return client_.nodes->why_no_quorum(); }
    RandomToken new_token() override { return RandomToken{client_.options.label, terms_.limit}; }

    // ---- 3. the failure ---------------------------------------------------------------------------------

    /// Returns when to go on, or nothing once the failure is known and the observer has heard of it.
    [[nodiscard]] std::optional<TimePoint> explain(Machines& m) {
        protocol::HolderFacts holder;
        if (purpose_.holder_ttl && m.acquisition.result() == protocol::LeaseTry::refused) {
            if (!m.acquisition.report().verdict().holder_ttl && is_asking_ttl(m)) return (TimePoint::max)();
            holder = {m.ttl_query ? m.ttl_query->answer() : std::nullopt,
                      client_.loss_timer().watches(key_.view())};
        }
        const auto& no_quorum = m.wait.why_no_quorum();
        m.failure = no_quorum.empty()
                        ? protocol::failure_of_wait(key_.view(), m.acquisition, holder, client_.address_of())
                        : protocol::failure_of_no_quorum(key_.view(), no_quorum.str());
        if (client_.has_observer())
            client_.notify(
                protocol::event_of_failed_acquire(key_.view(), *m.failure, now() - policy_.started));
        return std::nullopt;
    }

    [[nodiscard]] bool is_asking_ttl(Machines& m) {
        if (pump_.stop_requested()) return false;
        if (!m.ttl_query) {
            m.ttl_query.emplace(key_.view(), client_.nodes->nodes(),
                                saturating_add(now(), client_.background_timeout()));
        }
        return pump_.drive(*m.ttl_query);
    }

    [[gnu::noinline]] void give_back() noexcept {
        pump_.forget();
        try {
            if (shortcut_ && !machines_) catch_up();
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
        }
        if (!machines_) return;
        leave_line_and_queue(*machines_);
        give_back(machines_->lease);
    }

    [[nodiscard]] TimePoint now() const { return client_.clock.now(); }

    Client& client_;
    Pump& pump_;
    const LockKey& key_;
    const protocol::RetryPolicy& policy_;
    const Purpose purpose_;
    protocol::LeaseTerms terms_;
    const RandomToken token_;
    const WaitingRoom::Visit visit_;
    std::optional<protocol::PlainAcquire> shortcut_;  // set once its command may be sent
    SingleOutcome outcome_;                           // to the shortcut
    std::unique_ptr<Machines> machines_;
    TimePoint last_outcomes_by_ = (TimePoint::max)();  // set by a cancellation
    bool has_caller_ = true;
    bool is_taken_over_ = false;
};

}  // namespace kunci::detail::tasks
