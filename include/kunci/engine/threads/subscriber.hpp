#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/detail/small_bytes.hpp>
#include <kunci/engine/protocol/queue/channel.hpp>
#include <kunci/engine/protocol/queue/queue_news.hpp>
#include <kunci/engine/protocol/queue/subscription_plan.hpp>
#include <kunci/engine/tasks/transport/watched_nodes.hpp>
#include <kunci/engine/threads/background_thread.hpp>
#include <kunci/engine/threads/execute.hpp>
#include <kunci/time.hpp>

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::detail::threads {

/// Keeps the one subscription of a client, and passes its messages to the waiters. It runs a
/// `protocol::SubscriptionPlan` on a thread that exists only while threads wait, and a little longer.
/// Thread-safe.
class Subscriber {
  public:
    /// Called with a message from `node` for a waiter that has gone.
    using OnStray = std::function<void(const protocol::QueueMessage&, protocol::NodeIndex node)>;

    /// Receives the messages for one waiter. For use by the waiter's thread only.
    class Mailbox {
      public:
        /// `wakeup` is signalled when there is news. It must outlive the mailbox.
        explicit Mailbox(Wakeup& wakeup) : wakeup_{wakeup} {}
        Mailbox(const Mailbox&) = delete;
        Mailbox& operator=(const Mailbox&) = delete;
        ~Mailbox() { close(); }

        /// From this call on, the messages for the waiter with `token` come here. `key`: its lock.
        [[nodiscard]] protocol::QueueNews take_news(Subscriber& subscriber, std::string_view key,
                                                    std::string_view token) {
            if (&subscriber != subscriber_ || token != token_.view()) open(subscriber, key, token);
            const std::lock_guard lock{subscriber.mutex_};
            if (subscriber.plan_.note_new_server(subscriber.nodes_.new_server_at())) subscriber.interrupt();
            return subscriber.plan_.take_news(name_, heard_);
        }

        void report(const protocol::QueueTrouble& trouble) {
            if (is_open()) subscriber_->note(trouble);
        }

      private:
        friend Subscriber;

        /// False in a child that was forked during the wait, because the subscriber belongs to the parent.
        [[nodiscard]] bool is_open() const {
            return subscriber_ != nullptr && subscriber_->thread_.is_of_this_process();
        }

        void open(Subscriber& subscriber, std::string_view key, std::string_view token) {
            close();
            token_ = SmallBytes<40>{token};
            name_ = subscriber.channel_.name_of_waiter(token);
            heard_ = {};
            subscriber.add(*this, key);
            subscriber_ = &subscriber;
        }

        void close() noexcept {
            if (is_open()) subscriber_->remove(*this);
            subscriber_ = nullptr;
        }

        Wakeup& wakeup_;
        Subscriber* subscriber_ = nullptr;
        SmallBytes<40> token_;
        protocol::WaiterName name_;
        protocol::QueueNews heard_;  // guarded by the subscriber's mutex
    };

    /// `timeout`: for one command. `nodes` and `clock` must outlive this.
    Subscriber(tasks::WatchedNodes& nodes, Clock& clock, Duration timeout, OnStray on_stray)
        : Subscriber{nodes, clock, timeout, std::move(on_stray), RandomToken{}} {}
    Subscriber(const Subscriber&) = delete;
    Subscriber& operator=(const Subscriber&) = delete;
    /// REQUIRES: no mailbox is open.
    ~Subscriber() {
        stop_.request_stop();
        {
            const std::lock_guard lock{mutex_};
            interrupt();
        }
        thread_.join_unless_self();
    }

  private:
    using Step = protocol::SubscriptionPlan::Step;
    using Lock = std::unique_lock<std::mutex>;

    Subscriber(tasks::WatchedNodes& nodes, Clock& clock, Duration timeout, OnStray on_stray,
               const RandomToken& random)
        : nodes_{nodes},
          transport_{nodes.unwatched()},
          clock_{clock},
          timeout_{timeout},
          on_stray_{std::move(on_stray)},
          channel_{random.view()},
          plan_{addresses_of(nodes), random.seed(1)} {}

    // ---- called by the waiters -------------------------------------------------------------------------

    void add(Mailbox& mailbox, std::string_view key) {
        const std::lock_guard lock{mutex_};
        try {
            if (!is_running_) thread_.start([this] { run(); });
            is_running_ = true;
        } catch (const std::system_error&) {  // NOLINT(bugprone-empty-catch): the waiter polls
        }
        plan_.note_key(key);
        mailboxes_.emplace(mailbox.name_.view(), &mailbox);
        plan_.add_waiter();
    }

    void remove(const Mailbox& mailbox) noexcept {
        const std::lock_guard lock{mutex_};
        mailboxes_.erase(mailbox.name_.view());
        plan_.remove_waiter(clock_.now());
    }

    void note(const protocol::QueueTrouble& trouble) {
        const std::lock_guard lock{mutex_};
        if (plan_.note(trouble, clock_.now())) interrupt();
    }

    /// REQUIRES: `mutex_` is held.
    void interrupt() {
        if (subscription_) subscription_->close();
        wakeup_.signal();
    }

    // ---- the thread; each function is called with the mutex held, and drops it while it blocks ----------

    void run() noexcept {
        Lock lock{mutex_};
        while (!stop_.stop_requested()) {
            plan_.note_new_server(nodes_.new_server_at());
            const Step step = plan_.next(clock_.now());
            announce_change();
            if (step == Step::end) break;
            take(step, lock);
        }
        is_running_ = false;
    }

    void take(Step step, Lock& lock) noexcept {
        const protocol::NodeIndex node = plan_.node();
        const TimePoint until = plan_.wake_at(clock_.now());
        if (step == Step::subscribe) {
            const bool succeeded = subscribe(node, lock);
            plan_.note_subscribed(succeeded, clock_.now());
        } else if (step == Step::check) {
            const bool succeeded = without(lock, [&] { return is_heard(node); });
            plan_.note_checked(succeeded, clock_.now());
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
        return protocol::Channel::is_heard(execute(transport_, node, check, deadline(), &stop));
    }

    void listen(protocol::NodeIndex node, TimePoint until, Lock& lock) {
        const bool is_open = without(lock, [&] {
            const std::optional<Outcome> outcome = subscription_->next(until);
            if (!outcome || !outcome->has_reply()) return !outcome;
            const auto message = channel_.read(outcome->reply().text());
            if (message && !deliver(*message)) on_stray_(*message, node);
            return true;
        });
        if (!is_open) plan_.note_closed(clock_.now());
    }

    /// Returns false if the waiter has gone. REQUIRES: `mutex_` is not held.
    [[nodiscard]] bool deliver(const protocol::QueueMessage& message) {
        const std::lock_guard lock{mutex_};
        plan_.note_message(clock_.now());
        const auto found = mailboxes_.find(message.name);
        if (found == mailboxes_.end()) return false;
        Mailbox& mailbox = *found->second;
        mailbox.heard_.add(message);
        mailbox.wakeup_.signal();
        return true;
    }

    void announce_change() {
        if (!plan_.take_change()) return;
        for (const auto& [name, mailbox] : mailboxes_) mailbox->wakeup_.signal();
    }

    [[nodiscard]] Deadline deadline() const { return saturating_add(clock_.now(), timeout_); }

    const tasks::WatchedNodes& nodes_;
    Transport& transport_;
    Clock& clock_;
    const Duration timeout_;
    const OnStray on_stray_;
    const protocol::Channel channel_;
    std::stop_source stop_;
    Wakeup wakeup_;

    std::mutex mutex_;  // guards all that follows
    protocol::SubscriptionPlan plan_;
    std::map<std::string_view, Mailbox*> mailboxes_;  // by name
    // Only the thread sets it, so the thread may read it without the mutex.
    std::unique_ptr<Transport::Subscription> subscription_;
    bool is_running_ = false;
    BackgroundThread thread_;
};

}  // namespace kunci::detail::threads
