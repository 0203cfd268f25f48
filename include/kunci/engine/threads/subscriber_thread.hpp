#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/protocol/acquire/queue/channel.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/engine/tasks/subscriber.hpp>
#include <kunci/engine/threads/background_thread.hpp>
#include <kunci/engine/threads/execute.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <system_error>
#include <utility>

namespace kunci::detail::threads {

/// Keeps the subscription of a client on a thread that exists only while threads wait, and a little longer.
class SubscriberThread final : public tasks::Subscriber {
  public:
    /// Both arguments must outlive this.
    SubscriberThread(tasks::Client& client, Clock& clock) : Subscriber{client}, clock_{clock} {}
    SubscriberThread(const SubscriberThread&) = delete;
    SubscriberThread& operator=(const SubscriberThread&) = delete;
    ~SubscriberThread() {
        stop_.request_stop();
        {
            const std::lock_guard lock{mutex_};
            interrupt();
        }
        thread_.join_unless_self();
    }

  private:
    using Lock = std::unique_lock<std::mutex>;

    void start() override {
        try {
            if (!is_running_) thread_.start([this] { run(); });
            is_running_ = true;
        } catch (const std::system_error&) {  // NOLINT(bugprone-empty-catch): the waiter polls
        }
    }

    void interrupt() override {
        if (subscription_) subscription_->close();
        wakeup_.signal();
    }

    // ---- the thread; each function is called with the mutex held, and drops it while it blocks ----------

    // NOLINTNEXTLINE(bugprone-exception-escape): the system has given random bytes before, for a token
    void run() noexcept {
        Lock lock{mutex_};
        while (!stop_.stop_requested()) {
            const Step step = next_step();
            if (step == Step::end) break;
            take(step, lock);
        }
        is_running_ = false;
    }

    void take(Step step, Lock& lock) noexcept {
        const protocol::NodeIndex node = plan_.node();
        const TimePoint until = plan_.wake_at(now());
        if (step == Step::subscribe) {
            const bool succeeded = subscribe(node, lock);
            plan_.note_subscribed(succeeded, now());
        } else if (step == Step::check) {
            const bool succeeded = without(lock, [&] { return is_heard(node); });
            plan_.note_checked(succeeded, now());
        } else if (step == Step::listen) {
            listen(node, until, lock);
        } else {
            std::unique_ptr<Transport::Subscription> dropped = std::move(subscription_);
            lock.unlock();
            dropped.reset();
            if (step == Step::pause) clock_.sleep_until(wakeup_, until);
            lock.lock();
        }
    }

    /// Returns `succeed()`, which runs without the mutex. An exception counts as a failure.
    template <typename Succeed>
    [[nodiscard]] static bool without(Lock& lock, Succeed succeed) noexcept {
        bool succeeded = false;
        lock.unlock();
        try {
            succeeded = succeed();
        } catch (...) {  // NOLINT(bugprone-empty-catch): the plan tries again later
        }
        lock.lock();
        return succeeded;
    }

    [[nodiscard]] bool subscribe(protocol::NodeIndex node, Lock& lock) {
        std::unique_ptr<Transport::Subscription> opened;
        if (!without(lock, [&] { return (opened = transport_.open_subscription(node)) != nullptr; }))
            return false;
        subscription_ = std::move(opened);
        return !stop_.stop_requested() &&
               without(lock, [&] { return subscription_->subscribe(channel_.name(), deadline()); });
    }

    /// REQUIRES: `mutex_` is not held.
    [[nodiscard]] bool is_heard(protocol::NodeIndex node) {
        const std::stop_token stop = stop_.get_token();
        const Command check = [this] {
            const std::lock_guard lock{mutex_};
            return channel_.check(plan_.last_key());
        }();
        return protocol::Channel::is_heard(execute(transport_, node, check, deadline(), nullptr, &stop));
    }

    void listen(protocol::NodeIndex node, TimePoint until, Lock& lock) {
        const bool is_open = without(lock, [&] {
            const std::optional<Outcome> outcome = subscription_->next(until);
            if (!outcome || !outcome->has_reply()) return !outcome;
            deliver(outcome->reply().text(), node);
            return true;
        });
        if (!is_open) plan_.note_closed(now());
    }

    Transport& transport_ = client_.nodes->unwatched();
    Clock& clock_;
    std::stop_source stop_;
    Wakeup wakeup_;

    // The mutex guards all that follows. Only the thread sets the subscription, so it may read that without the mutex.
    std::unique_ptr<Transport::Subscription> subscription_;
    bool is_running_ = false;
    BackgroundThread thread_;
};

}  // namespace kunci::detail::threads
