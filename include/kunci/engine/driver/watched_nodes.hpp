#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/detail/per_process.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/driver/server_events.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/script_errors.hpp>
#include <kunci/engine/protocol/node/script_text.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>

#include <array>
#include <atomic>
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>

namespace kunci::driver {

/// Wraps the nodes of a client and inspects every outcome for what it shows about the server:
///
/// - A new origin: the node may now be another server, which lacks our locks.
/// - A refused EVALSHA: from then on, scripts are sent to that node as text.
/// - Failures of one of several servers, which the quorum hides from callers: the observer is notified.
///
/// Thread-safe.
class WatchedNodes final : public Transport {
  public:
    class Listener {
      public:
        /// Called on the thread that received the first reply with a new origin.
        virtual void on_new_server() noexcept = 0;

      protected:
        ~Listener() = default;
    };

    /// `observer` may be null.
    WatchedNodes(std::shared_ptr<Transport> nodes, const Clock& clock, Observer* observer)
        : Transport{nodes->nodes()}, inner_{std::move(nodes)}, clock_{clock}, observer_{observer} {
        if (observer != nullptr && inner_->nodes() > 1) events_ = std::make_unique<Events>();
    }

    /// Null removes the listener. Does not wait for a call in progress.
    void set_listener(Listener* listener) noexcept { listener_ = listener; }

    /// Returns when a new origin was last seen. A reply to a command sent earlier may be from the old server.
    [[nodiscard]] TimePoint new_server_at() const noexcept { return new_server_at_; }

    /// Notifies the observer of servers that are missed or back.
    void notify_server_events() noexcept {
        try {
            if (events_) events_->get().notify(*observer_, *this, clock_.now());
        } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch)
                                           // Out of memory: the observer misses the event.
        }
    }

    Outcome execute(protocol::NodeIndex node, const Command& command, Deadline deadline, const Recall* recall,
                    const std::stop_token* stop) override {
        Outcome outcome = needs_text(node) ? execute_by_text(node, command, deadline, recall, stop)
                                           : inner_->execute(node, command, deadline, recall, stop);
        note(node, outcome);
        return outcome;
    }

    [[nodiscard]] bool can_submit() const noexcept override { return inner_->can_submit(); }
    [[nodiscard]] std::unique_ptr<Calls> open_calls() override {
        return std::unique_ptr<Calls>{new WatchedCalls{*this}};
    }
    [[nodiscard]] std::string address(protocol::NodeIndex node) override { return inner_->address(node); }
    void reconnect(protocol::NodeIndex node) override { inner_->reconnect(node); }
    [[nodiscard]] std::string misfit() override { return inner_->misfit(); }

  private:
    using Events = kunci::detail::PerProcess<ServerEvents>;

    struct Node {
        std::atomic<std::uint64_t> origin{0};
        std::atomic<bool> needs_text{false};
    };

    class WatchedCalls final : public Calls {
      public:
        explicit WatchedCalls(WatchedNodes& nodes) : nodes_{nodes}, calls_{nodes.inner_->open_calls()} {}

        void submit(protocol::NodeIndex node, const Command& command, Deadline deadline,
                    std::uint64_t tag) override {
            if (!nodes_.needs_text(node)) return calls_->submit(node, command, deadline, tag);
            calls_->submit(node, protocol::with_script_text(command), deadline, tag);
        }
        [[nodiscard]] std::optional<Completion> next(Deadline until) override {
            std::optional<Completion> next = calls_->next(until);
            if (next) nodes_.note(node_of(next->tag), next->outcome);
            return next;
        }
        void withdraw(std::optional<std::uint64_t> tag) override { calls_->withdraw(tag); }
        void wake() noexcept override { calls_->wake(); }

      private:
        WatchedNodes& nodes_;
        std::unique_ptr<Calls> calls_;
    };

    [[nodiscard]] bool needs_text(protocol::NodeIndex node) const noexcept {
        return known_[node].needs_text.load(std::memory_order_relaxed);
    }

    [[nodiscard, gnu::noinline]] Outcome execute_by_text(protocol::NodeIndex node, const Command& command,
                                                         Deadline deadline, const Recall* recall,
                                                         const std::stop_token* stop) {
        return inner_->execute(node, protocol::with_script_text(command), deadline, recall, stop);
    }

    void note(protocol::NodeIndex node, const Outcome& outcome) noexcept {
        const bool is_usual =
            outcome.origin() == known_[node].origin.load(std::memory_order_relaxed) && !is_error(outcome);
        if (!is_usual || events_) note_closely(node, outcome);
    }

    [[gnu::noinline]] void note_closely(protocol::NodeIndex node, const Outcome& outcome) noexcept {
        if (is_error(outcome)) {
            note_error(known_[node], outcome.reply().text());
        } else if (outcome.origin() != 0) {
            note_origin(known_[node], outcome.origin());
        }
        try {
            if (events_) events_->get().note(node, outcome, clock_.now());
        } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch)
                                           // Out of memory: the next outcome will show the same.
        }
    }

    /// If EVAL is refused too, the ACL may have changed. EVALSHA then gets another try.
    static void note_error(Node& node, const std::string& error) noexcept {
        if (protocol::refuses_evalsha(error)) {
            node.needs_text = true;
        } else if (error.starts_with("NOPERM ")) {
            node.needs_text = false;
        }
    }

    void note_origin(Node& node, std::uint64_t origin) noexcept {
        const std::uint64_t before = node.origin.exchange(origin);
        if (before == 0 || before == origin) return;
        node.needs_text = false;
        new_server_at_ = clock_.now();
        if (Listener* listener = listener_) listener->on_new_server();
    }

    std::shared_ptr<Transport> inner_;
    const Clock& clock_;
    Observer* observer_;
    std::unique_ptr<Events> events_;  // null with one server, or without an observer
    std::atomic<Listener*> listener_{nullptr};
    std::atomic<TimePoint> new_server_at_{(TimePoint::min)()};
    std::array<Node, kunci::detail::NodeSet::capacity> known_;
};

}  // namespace kunci::driver
