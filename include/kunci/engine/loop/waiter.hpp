#pragma once

#include <kunci/detail/random_bytes.hpp>
#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/pump.hpp>
#include <kunci/engine/loop/room_queue.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/loop/subscriber.hpp>
#include <kunci/engine/protocol/acquisition.hpp>
#include <kunci/engine/protocol/admission.hpp>
#include <kunci/engine/protocol/events.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/queue/recent_queues.hpp>
#include <kunci/engine/protocol/shortcuts.hpp>
#include <kunci/engine/protocol/wait.hpp>
#include <kunci/engine/tasks/waiting_room.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::detail::loop {

/// Runs the `protocol::Wait` of one acquire, and its acquisition, in the steps of a task.
class Waiter final : protocol::Wait::Owner {
  public:
    /// What an acquire begins with, whether or not it comes to need a waiter.
    struct Start {
        Start(loop::Client& client, const protocol::LeaseTerms& t)
            : terms{t}, token{client.options.label}, visit{client.room} {}

        protocol::LeaseTerms terms;
        const RandomToken token;
        const tasks::WaitingRoom::Visit visit;
    };

    /// All references must outlive the waiter. Call `begin` or `catch_up` next.
    Waiter(loop::Client& client, Runner& task, Pump& pump, const LockKey& key,
           const protocol::RetryPolicy& policy, const Start& start)
        : client_{client},
          task_{task},
          pump_{pump},
          lease_{LockKey{key}, start.token.view(), start.terms, start.token.seed(0)},
          acquisition_{lease_, policy, start.token.seed(1)},
          wait_{*this, acquisition_, lease_},
          seat_{std::in_place, start.visit, key.view(), acquisition_, task} {}
    Waiter(const Waiter&) = delete;
    Waiter& operator=(const Waiter&) = delete;
    ~Waiter() = default;

    /// `queue`: see `WaitingRoom::take_recent_queue`.
    void begin(const std::optional<protocol::RecentQueue>& queue) {
        if (queue) acquisition_.start_in_queue(*queue);
        wait_.begin();
    }

    /// Goes on after a shortcut, which has sent the first command after `sent_at`.
    void catch_up(TimePoint sent_at, const Answer& answer) {
        protocol::catch_up(acquisition_, sent_at, &answer.outcome, (std::max)(answer.at, sent_at));
    }

    /// Does what is due. Returns when to go on, or nothing once the wait has ended.
    [[nodiscard]] std::optional<TimePoint> advance() {
        while (true) {
            if (releasing_ != nullptr) {
                if (pump_.drive(*releasing_)) return releasing_->wake_at();
                releasing_ = wait_.end_release(now());
            } else if (last_outcomes_by_) {
                return await_last_outcomes();
            } else if (acquisition_.take_end_of_poll()) {
                end_poll();
            } else if (!wait_.goes_on()) {
                return std::nullopt;
            } else if (!poll()) {
                return is_held_back_ ? acquisition_.ends_at() : acquisition_.wake_at();
            }
        }
    }

    /// Sends no further poll. `advance` then awaits the outcomes in flight, because they tell what to release.
    void cancel(TimePoint last_outcomes_by) noexcept {
        last_outcomes_by_ = last_outcomes_by;
        acquisition_.cancel();
        seat_.reset();
    }

    /// Leaves the line and the queue. Call it however the wait has ended.
    void end() noexcept {
        seat_.reset();
        mailbox_.reset();
        wait_.end();
    }

    [[nodiscard]] protocol::Lease& lease() { return lease_; }
    [[nodiscard]] const protocol::Acquisition& acquisition() const { return acquisition_; }
    [[nodiscard]] const protocol::Wait& wait() const { return wait_; }

  private:
    [[nodiscard]] TimePoint now() const { return client_.clock.now(); }

    /// Sends what is due. Returns true if that has ended the poll or the wait.
    [[nodiscard]] bool poll() {
        const bool was_polling = acquisition_.is_polling();
        if (!was_polling) {
            if (acquisition_.take_trouble()) notify_trouble();
            wait_.hear_from_queue(now());
        }
        // A poll starts only when the line allows it. The other waiters rely on it, so they must know.
        const bool is_due = was_polling || seat_->brief(acquisition_);
        is_held_back_ = is_due && !was_polling && !has_room();
        if (is_due && !is_held_back_) pump_.send_due(acquisition_);
        if (acquisition_.has_ended_poll() || !wait_.goes_on()) return true;
        if (wait_.take_start_of_waiting())
            client_.notify(protocol::event_of_wait(Event::Kind::waiting, key(), acquisition_, now()));
        return false;
    }

    [[nodiscard]] bool has_room() {
        if (acquisition_.attempts() != 0 && !pump_.has_requests()) pump_.change_to(protocol::Lane::polls);
        return !acquisition_.wants_routine_poll(now()) || poll_place_.may_send();
    }

    void end_poll() {
        pump_.conclude(acquisition_);
        releasing_ = wait_.end_poll(now());
    }

    [[nodiscard]] std::optional<TimePoint> await_last_outcomes() {
        acquisition_.cancel();
        pump_.withdraw_all();
        if (pump_.has_requests() && now() < *last_outcomes_by_) return last_outcomes_by_;
        return std::nullopt;
    }

    void notify_trouble() {
        if (!client_.has_observer()) return;
        const std::string words = protocol::words_of(acquisition_.report().verdict(), client_.address_of());
        client_.notify(protocol::event_of_trouble(key(), acquisition_, words, now()));
    }

    [[nodiscard]] std::string_view key() const { return lease_.key().view(); }

    // ---- what the wait needs ---------------------------------------------------------------------------

    std::vector<protocol::Lease> unfinished_releases() override { return client_.releaser.unfinished(key()); }
    void give_back(protocol::Lease& round) override {
        client_.releaser.give_back(round, protocol::HolderIs::unaware);
    }
    void join_line_behind_others() override { seat_->take_behind_others(acquisition_); }
    bool is_in_line() const override { return seat_ && seat_->taken(); }
    void share(const protocol::PollResult& poll) override { seat_->share(poll); }
    void call_first_in_line() override { client_.room.call(key()); }
    protocol::QueueNews queue_news(std::string_view token) override {
        if (!mailbox_ || mailbox_->token() != token)
            mailbox_.emplace(client_.subscriber(), task_, key(), token);
        return mailbox_->take_news();
    }
    void report(const protocol::QueueTrouble& trouble) override {
        if (mailbox_) mailbox_->report(trouble);
    }
    void leave_queue(const protocol::QueueEntry::Trace& trace) noexcept override {
        client_.leave_queue(key(), trace.name.view(), trace.node);
    }
    std::string why_no_quorum() override { return client_.nodes.why_no_quorum(); }
    RandomToken new_token() override { return RandomToken{client_.options.label}; }

    loop::Client& client_;
    Runner& task_;
    Pump& pump_;
    protocol::Lease lease_;
    protocol::Acquisition acquisition_;
    protocol::Wait wait_;
    std::optional<tasks::WaitingRoom::Seat<Runner>> seat_;  // empty once the caller has left
    std::optional<Subscriber::Mailbox> mailbox_;
    RoomQueue::Place poll_place_{client_.polls, task_};
    bool is_held_back_ = false;                  // a poll is due, but has no room
    protocol::Lease* releasing_ = nullptr;       // see Wait::end_poll
    std::optional<TimePoint> last_outcomes_by_;  // set by a cancellation
};

}  // namespace kunci::detail::loop
