#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/detail/small_bytes.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/loop/pump.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/queue/channel.hpp>
#include <kunci/engine/protocol/queue/queue_news.hpp>
#include <kunci/engine/protocol/queue/subscription_plan.hpp>
#include <kunci/engine/tasks/transport/addresses.hpp>
#include <kunci/engine/tasks/transport/watched_nodes.hpp>
#include <kunci/time.hpp>

#include <functional>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::detail::loop {

/// The task that keeps the one subscription of a client, and passes its messages to the waiters. It runs a
/// `protocol::SubscriptionPlan`.
class Subscriber final : public Runner {
  public:
    /// Called with a message from `node` for a waiter that has gone.
    using OnStray = std::function<void(const protocol::QueueMessage&, protocol::NodeIndex node)>;

    /// Receives the messages for the waiter with one token.
    class Mailbox {
      public:
        /// `waiter` is signalled when there is news. It and `subscriber` must outlive the mailbox.
        Mailbox(Subscriber& subscriber, Runner& waiter, std::string_view key, std::string_view token)
            : subscriber_{subscriber},
              waiter_{waiter},
              token_{token},
              name_{subscriber.channel_.name_of_waiter(token)} {
            subscriber_.plan_.note_key(key);
            subscriber_.mailboxes_.emplace(name_.view(), this);
            subscriber_.plan_.add_waiter();
            subscriber_.signal();
        }
        Mailbox(const Mailbox&) = delete;
        Mailbox& operator=(const Mailbox&) = delete;
        ~Mailbox() {
            subscriber_.mailboxes_.erase(name_.view());
            subscriber_.plan_.remove_waiter(subscriber_.clock_.now());
        }

        [[nodiscard]] std::string_view token() const { return token_.view(); }

        [[nodiscard]] protocol::QueueNews take_news() {
            if (subscriber_.plan_.note_new_server(subscriber_.watched_.new_server_at())) subscriber_.signal();
            return subscriber_.plan_.take_news(name_, heard_);
        }

        void report(const protocol::QueueTrouble& trouble) {
            static_cast<void>(subscriber_.plan_.note(trouble, subscriber_.clock_.now()));
            subscriber_.signal();
        }

      private:
        friend Subscriber;

        Subscriber& subscriber_;
        Runner& waiter_;
        const SmallBytes<40> token_;
        const protocol::WaiterName name_;
        protocol::QueueNews heard_;
    };

    /// `timeout`: for one command. All references must outlive this.
    Subscriber(RunQueue& tasks, Commands& commands, AsyncNodes& nodes, tasks::WatchedNodes& watched,
               const Clock& clock, Duration timeout, OnStray on_stray,
               const RandomToken& random = RandomToken{})
        : Runner{tasks},
          nodes_{nodes},
          watched_{watched},
          clock_{clock},
          timeout_{timeout},
          on_stray_{std::move(on_stray)},
          channel_{random.view()},
          plan_{tasks::addresses_of(watched), random.seed(1)},
          pump_{commands, *this} {}

    /// Whether nobody has waited for a while, and the subscription is closed.
    [[nodiscard]] bool has_ended() const { return has_ended_; }

    /// Takes in the messages that have arrived.
    void receive() {
        while (const std::optional<Outcome> next = nodes_.next_message()) {
            signal();
            if (std::exchange(is_subscribing_, false)) {
                plan_.note_subscribed(next->has_reply(), clock_.now());
            } else if (!next->has_reply()) {
                plan_.note_checked(false, clock_.now());
                plan_.note_closed(clock_.now());
            } else if (const auto message = channel_.read(next->reply().text())) {
                deliver(*message);
            }
        }
    }

  private:
    using Step = protocol::SubscriptionPlan::Step;

    TimePoint step() override {
        while (true) {
            plan_.note_new_server(watched_.new_server_at());
            const Step step = plan_.next(clock_.now());
            announce_change();
            has_ended_ = step == Step::end;
            if (has_ended_) return (TimePoint::max)();
            if (step == Step::listen || step == Step::pause) return plan_.wake_at(clock_.now());
            if (step == Step::close) {
                close();
            } else if (step == Step::subscribe) {
                subscribe();
            } else if (is_subscribing_ || check_is_pending()) {
                return (TimePoint::max)();
            }
        }
    }

    void subscribe() {
        try {
            node_ = plan_.node();
            nodes_.subscribe(node_, channel_.name(), deadline());
            is_subscribing_ = true;
        } catch (...) {
            plan_.note_subscribed(false, clock_.now());
        }
    }

    [[nodiscard]] bool check_is_pending() {
        if (!check_)
            pump_.send({node_, clock_.now(), deadline()}, channel_.check(plan_.last_key()), check_.emplace());
        if (pump_.has_requests()) return true;
        plan_.note_checked(protocol::Channel::is_heard(check_->outcome), clock_.now());
        check_.reset();
        return false;
    }

    void close() noexcept {
        pump_.forget();
        check_.reset();
        is_subscribing_ = false;
        nodes_.unsubscribe();
    }

    void deliver(const protocol::QueueMessage& message) {
        plan_.note_message(clock_.now());
        const auto found = mailboxes_.find(message.name);
        if (found == mailboxes_.end()) return on_stray_(message, node_);
        Mailbox& mailbox = *found->second;
        mailbox.heard_.add(message);
        mailbox.waiter_.signal();
    }

    void announce_change() {
        if (!plan_.take_change()) return;
        for (const auto& [name, mailbox] : mailboxes_) mailbox->waiter_.signal();
    }

    [[nodiscard]] Deadline deadline() const { return saturating_add(clock_.now(), timeout_); }

    AsyncNodes& nodes_;
    const tasks::WatchedNodes& watched_;
    const Clock& clock_;
    const Duration timeout_;
    const OnStray on_stray_;
    const protocol::Channel channel_;
    protocol::SubscriptionPlan plan_;
    std::map<std::string_view, Mailbox*> mailboxes_;  // by name
    protocol::NodeIndex node_ = 0;                    // of the last subscription
    bool is_subscribing_ = false;                     // the server has not confirmed it yet
    bool has_ended_ = false;
    std::optional<Answer> check_;
    Pump pump_;
};

}  // namespace kunci::detail::loop
