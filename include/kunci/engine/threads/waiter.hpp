#pragma once

#include <kunci/clock.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/detail/rare_text.hpp>
#include <kunci/engine/protocol/acquisition.hpp>
#include <kunci/engine/protocol/events.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/wait.hpp>
#include <kunci/engine/tasks/notify.hpp>
#include <kunci/engine/tasks/waiting_room.hpp>
#include <kunci/engine/threads/execute.hpp>
#include <kunci/engine/threads/lock_client.hpp>
#include <kunci/engine/threads/pump.hpp>
#include <kunci/engine/threads/subscriber.hpp>
#include <kunci/observer.hpp>

#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::detail::threads {

/// Runs one thread's `protocol::Wait` and its acquisition to their end. For use by that thread only.
class Waiter final : protocol::Wait::Owner {
  public:
    /// `lease` is the lease that `acquisition` drives. All arguments must outlive the waiter.
    Waiter(LockClient& client, const tasks::WaitingRoom::Visit& visit, protocol::Acquisition& acquisition,
           protocol::Lease& lease)
        : client_{client},
          acquisition_{acquisition},
          lease_{lease},
          wait_{*this, acquisition, lease},
          seat_{visit, lease.key().view(), acquisition, wakeup_} {}
    Waiter(const Waiter&) = delete;
    Waiter& operator=(const Waiter&) = delete;
    ~Waiter() { wait_.end(); }

    /// Returns `protocol::Wait::why_no_quorum()`.
    [[nodiscard]] RareText run(const std::stop_token& cancel) {
        const std::stop_callback wake_on_cancel{cancel, [this] { wakeup_.signal(); }};
        if (acquisition_.attempts() == 0) wait_.begin();  // otherwise a shortcut has sent the first request
        if (acquisition_.take_end_of_poll()) end_poll(cancel);
        while (wait_.goes_on()) {
            const bool due = acquisition_.is_polling() || may_start_poll();
            if (cancel.stop_requested()) {
                acquisition_.cancel();
                break;
            }
            const bool busy = due && pump_.step(acquisition_, &cancel);
            if (acquisition_.take_end_of_poll()) {
                end_poll(cancel);
            } else if (!busy && wait_.goes_on()) {
                sleep();
            }
        }
        pump_.conclude(acquisition_);
        return wait_.why_no_quorum();
    }

  private:
    /// A poll starts only when the line allows it. The other waiters rely on it, so they must know.
    [[nodiscard]] bool may_start_poll() {
        wait_.hear_from_queue(client_.clock().now());
        return seat_.brief(acquisition_);
    }

    void end_poll(const std::stop_token& cancel) {
        pump_.conclude(acquisition_);
        Clock& clock = client_.clock();
        for (auto* lease = wait_.end_poll(clock.now()); lease != nullptr;
             lease = wait_.end_release(clock.now()))
            Pump{client_.transport(), clock, &wakeup_}.run(*lease, &cancel);
        if (acquisition_.take_trouble()) notify_trouble();
    }

    void sleep() {
        // Does not sleep after the event: the observer may have been slow, or may have forked.
        if (!wait_.take_start_of_waiting())
            return client_.clock().sleep_until(wakeup_, acquisition_.wake_at());
        tasks::notify(client_.options().observer,
                      protocol::event_of_wait(Event::Kind::waiting, lease_.key().view(), acquisition_,
                                              client_.clock().now()));
    }

    void notify_trouble() const {
        if (client_.options().observer == nullptr) return;
        const std::string words =
            protocol::words_of(acquisition_.report().verdict(), address_in(client_.transport()));
        tasks::notify(
            client_.options().observer,
            protocol::event_of_trouble(lease_.key().view(), acquisition_, words, client_.clock().now()));
    }

    // ---- what the wait needs ---------------------------------------------------------------------------

    std::vector<protocol::Lease> unfinished_releases() override {
        return client_.releaser().unfinished(lease_.key());
    }
    void give_back(protocol::Lease& round) override { client_.give_back(round, protocol::HolderIs::unaware); }
    void join_line_behind_others() override { seat_.take_behind_others(acquisition_); }
    bool is_in_line() const override { return seat_.taken(); }
    void share(const protocol::PollResult& poll) override { seat_.share(poll); }
    void call_first_in_line() override { client_.waiting_room().call(lease_.key().view()); }
    protocol::QueueNews queue_news(std::string_view token) override {
        return mailbox_.take_news(client_.subscriber(), lease_.key().view(), token);
    }
    void report(const protocol::QueueTrouble& trouble) override { mailbox_.report(trouble); }
    void leave_queue(const protocol::QueueEntry::Trace& trace) noexcept override {
        client_.leave_queue(lease_.key().view(), trace.name.view(), trace.node);
    }
    std::string why_no_quorum() override { return client_.transport().why_no_quorum(); }
    RandomToken new_token() override { return RandomToken{client_.options().label}; }

    LockClient& client_;
    protocol::Acquisition& acquisition_;
    protocol::Lease& lease_;
    protocol::Wait wait_;
    Wakeup wakeup_;
    Pump pump_{client_.transport(), client_.clock(), &wakeup_};
    Subscriber::Mailbox mailbox_{wakeup_};
    tasks::WaitingRoom::Seat<Wakeup> seat_;
};

}  // namespace kunci::detail::threads
