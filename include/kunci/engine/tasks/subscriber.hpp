#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/detail/process_mark.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/detail/small_bytes.hpp>
#include <kunci/engine/protocol/queue/channel.hpp>
#include <kunci/engine/protocol/queue/queue_news.hpp>
#include <kunci/engine/protocol/queue/subscription_plan.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/time.hpp>

#include <map>
#include <mutex>
#include <string_view>

namespace kunci::detail::tasks {

/// Passes the messages of a client's one subscription to its waiters, and holds the `protocol::SubscriptionPlan`.
/// Thread-safe.
///
/// A derived class takes the steps of the plan. That is written for a thread and for the loop, because the
/// subscription of a connection blocks for one, and is polled for the other.
class Subscriber {
  public:
    /// Receives the messages for the waiter with one token. For use by that waiter only.
    class Mailbox {
      public:
        /// `waiter` is signalled when there is news. It and `subscriber` must outlive the mailbox.
        Mailbox(Subscriber& subscriber, Waker& waiter, std::string_view key, std::string_view token)
            : subscriber_{subscriber},
              waiter_{waiter},
              token_{token},
              name_{subscriber.channel_.name_of_waiter(token)} {
            const std::lock_guard lock{subscriber_.mutex_};
            subscriber_.start();
            subscriber_.plan_.note_key(key);
            subscriber_.mailboxes_.emplace(name_.view(), this);
            subscriber_.plan_.add_waiter();
        }
        Mailbox(const Mailbox&) = delete;
        Mailbox& operator=(const Mailbox&) = delete;
        ~Mailbox() {
            if (!is_open()) return;
            const std::lock_guard lock{subscriber_.mutex_};
            subscriber_.mailboxes_.erase(name_.view());
            subscriber_.plan_.remove_waiter(subscriber_.now());
        }

        [[nodiscard]] bool is_for(std::string_view token) const {
            return is_open() && token == token_.view();
        }

        [[nodiscard]] protocol::QueueNews take_news() {
            const std::lock_guard lock{subscriber_.mutex_};
            if (subscriber_.note_new_server()) subscriber_.interrupt();
            return subscriber_.plan_.take_news(name_, heard_);
        }

        void report(const protocol::QueueTrouble& trouble) {
            if (!is_open()) return;
            const std::lock_guard lock{subscriber_.mutex_};
            if (subscriber_.plan_.note(trouble, subscriber_.now())) subscriber_.interrupt();
        }

      private:
        friend Subscriber;

        /// False in a child that was forked during the wait, because the subscriber belongs to the parent.
        [[nodiscard]] bool is_open() const { return subscriber_.home_.is_of_this_process(); }

        Subscriber& subscriber_;
        Waker& waiter_;
        const SmallBytes<40> token_;
        const protocol::WaiterName name_;
        protocol::QueueNews heard_;  // guarded by the subscriber's mutex
    };

    Subscriber(const Subscriber&) = delete;
    Subscriber& operator=(const Subscriber&) = delete;

  protected:
    using Step = protocol::SubscriptionPlan::Step;

    /// `client` must outlive this.
    explicit Subscriber(Client& client, const RandomToken& random = RandomToken{})
        : client_{client}, channel_{random.view()}, plan_{client.addresses, random.seed(1)} {}
    /// REQUIRES: no mailbox is open.
    ~Subscriber() = default;

    /// REQUIRES: `mutex_` is held.
    [[nodiscard]] Step next_step() {
        note_new_server();
        const Step step = plan_.next(now());
        if (plan_.take_change()) {
            for (const auto& [name, mailbox] : mailboxes_) mailbox->waiter_.signal();
        }
        return step;
    }

    /// Passes a message from `node` to its waiter. If that has gone, its turn goes to the next.
    /// REQUIRES: `mutex_` is not held.
    void deliver(std::string_view text, protocol::NodeIndex node) {
        const auto message = channel_.read(text);
        if (!message) return;
        std::unique_lock lock{mutex_};
        plan_.note_message(now());
        if (const auto found = mailboxes_.find(message->name); found != mailboxes_.end()) {
            found->second->heard_.add(*message);
            return found->second->waiter_.signal();
        }
        lock.unlock();
        client_.leave_queue(message->key, message->name, node);
    }

    [[nodiscard]] TimePoint now() const { return client_.clock.now(); }
    /// For one command.
    [[nodiscard]] Deadline deadline() const { return saturating_add(now(), client_.background_timeout()); }

    Client& client_;
    const protocol::Channel channel_;
    std::mutex mutex_;
    protocol::SubscriptionPlan plan_;  // guarded by mutex_

  private:
    // Both are called with the mutex held.
    /// A waiter has come, so the plan must run.
    virtual void start() = 0;
    /// The step that is being taken is outdated.
    virtual void interrupt() = 0;

    bool note_new_server() { return plan_.note_new_server(client_.nodes->new_server_at()); }

    const ProcessMark home_;
    std::map<std::string_view, Mailbox*> mailboxes_;  // by name; guarded by mutex_
};

}  // namespace kunci::detail::tasks
