#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/loop/pump.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/acquire/queue/channel.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/engine/tasks/subscriber.hpp>
#include <kunci/time.hpp>

#include <optional>
#include <utility>

namespace kunci::detail::loop {

/// Keeps the subscription of a client on the loop. Nothing else runs meanwhile, so its steps need no mutex.
class LoopSubscriber final : public tasks::Subscriber, Runner {
  public:
    /// All references must outlive this.
    LoopSubscriber(tasks::Client& client, RunQueue& queue, Commands& commands, AsyncNodes& nodes)
        : Subscriber{client}, Runner{queue}, nodes_{nodes}, pump_{commands, *this} {}

    /// Whether nobody has waited for a while, and the subscription is closed.
    [[nodiscard]] bool has_ended() const { return has_ended_; }

    /// Takes in the messages that have arrived.
    void receive() {
        while (const std::optional<Outcome> next = nodes_.next_message()) {
            signal();
            if (std::exchange(is_subscribing_, false)) {
                plan_.note_subscribed(next->has_reply(), now());
            } else if (!next->has_reply()) {
                plan_.note_checked(false, now());
                plan_.note_closed(now());
            } else {
                deliver(next->reply().text(), node_);
            }
        }
    }

  private:
    void start() override { signal(); }
    void interrupt() override { signal(); }

    TimePoint step() override {
        while (true) {
            const Step step = next_step();
            has_ended_ = step == Step::end;
            if (has_ended_) return TimePoint::max();
            if (step == Step::listen || step == Step::pause) return plan_.wake_at(now());
            if (step == Step::close) {
                close();
            } else if (step == Step::subscribe) {
                subscribe();
            } else if (is_subscribing_ || check_is_pending()) {
                return TimePoint::max();
            }
        }
    }

    void subscribe() {
        try {
            node_ = plan_.node();
            nodes_.subscribe(node_, channel_.name(), deadline());
            is_subscribing_ = true;
        } catch (...) {
            plan_.note_subscribed(false, now());
        }
    }

    [[nodiscard]] bool check_is_pending() {
        if (!check_)
            pump_.send_single({node_, channel_.check(plan_.last_key()), now(), deadline()}, check_.emplace());
        if (pump_.has_requests()) return true;
        plan_.note_checked(protocol::Channel::is_heard(check_->get()), now());
        check_.reset();
        return false;
    }

    void close() noexcept {
        pump_.forget();
        check_.reset();
        is_subscribing_ = false;
        nodes_.unsubscribe();
    }

    AsyncNodes& nodes_;
    protocol::NodeIndex node_ = 0;  // of the last subscription
    bool is_subscribing_ = false;   // the server has not confirmed it yet
    bool has_ended_ = false;
    std::optional<tasks::SingleOutcome> check_;
    LoopPump pump_;
};

}  // namespace kunci::detail::loop
