#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/process_mark.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/engine/protocol/acquire/queue/channel.hpp>
#include <kunci/engine/protocol/acquire/queue/queue_news.hpp>
#include <kunci/engine/protocol/acquire/queue/subscription_plan.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/time.hpp>

#include <mutex>
#include <optional>
#include <string_view>

namespace kunci::detail::tasks {

/// Passes the messages of a client's one subscription to its lines, and holds the `protocol::SubscriptionPlan`.
/// Thread-safe.
///
/// A derived class takes the steps of the plan. That is written for a thread and for the loop, because the
/// subscription of a connection blocks for one, and is polled for the other.
class Subscriber {
  public:
    /// Keeps the subscription open for one waiter. For use by that waiter only.
    class Listener {
      public:
        /// `subscriber` must outlive this.
        Listener(Subscriber& subscriber, std::string_view key) : subscriber_{subscriber} {
            const std::lock_guard lock{subscriber_.mutex_};
            subscriber_.start();
            subscriber_.plan_.note_key(key);
            subscriber_.plan_.add_waiter();
        }
        Listener(const Listener&) = delete;
        Listener& operator=(const Listener&) = delete;
        ~Listener() {
            if (!is_open()) return;
            const std::lock_guard lock{subscriber_.mutex_};
            subscriber_.plan_.remove_waiter(subscriber_.now());
        }

        /// False in a child that was forked during the wait, because the subscriber belongs to the parent.
        [[nodiscard]] bool is_open() const { return subscriber_.home_.is_of_this_process(); }

        /// Drops a subscription that is of no more use, because of `trouble` or a new server. `answered_at`: when
        /// the queue last answered this waiter.
        void review(const std::optional<protocol::QueueTrouble>& trouble, TimePoint answered_at) {
            if (!is_open()) return;
            const std::lock_guard lock{subscriber_.mutex_};
            subscriber_.plan_.note_answer(answered_at);
            if ((trouble && subscriber_.plan_.note(*trouble, subscriber_.now())) ||
                subscriber_.note_new_server())
                subscriber_.interrupt();
            subscriber_.tell_lines();
        }

      private:
        Subscriber& subscriber_;
    };

    Subscriber(const Subscriber&) = delete;
    Subscriber& operator=(const Subscriber&) = delete;

  protected:
    using Step = protocol::SubscriptionPlan::Step;

    /// `client` must outlive this.
    explicit Subscriber(Client& client)
        : client_{client}, channel_{client.lines.channel()}, plan_{client.addresses, RandomToken{}.seed(1)} {}
    /// REQUIRES: no listener is left. In a forked child, listeners do not sign off.
    ~Subscriber() { KUNCI_ASSERT(!plan_.has_waiters() || !home_.is_of_this_process()); }

    /// REQUIRES: `mutex_` is held, if a thread runs the plan. The loop needs none: its listeners run on it, too.
    [[nodiscard]] Step next_step() {
        note_new_server();
        const Step step = plan_.next(now());
        tell_lines();
        return step;
    }

    /// Passes a message from `node` to its line. If that has gone, its turn goes to the next.
    /// REQUIRES: `mutex_` is not held.
    void deliver(std::string_view text, protocol::NodeIndex node) {
        const auto message = channel_.read(text);
        if (!message) return;
        std::unique_lock lock{mutex_};
        plan_.note_message(now());
        lock.unlock();
        if (!client_.lines.deliver(*message)) client_.leave_queue(message->key, message->name, node);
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

    void tell_lines() {
        if (!plan_.take_change()) return;
        const std::optional<protocol::NodeIndex> node = plan_.queue_node();
        client_.lines.note_subscription(node ? plan_.session() : 0, node.value_or(0));
    }

    const ProcessMark home_;
};

}  // namespace kunci::detail::tasks
