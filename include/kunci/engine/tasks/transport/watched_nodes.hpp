#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/detail/node_set.hpp>
#include <kunci/detail/per_process.hpp>
#include <kunci/engine/protocol/node/dialect.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/server_facts.hpp>
#include <kunci/engine/protocol/node/translation.hpp>
#include <kunci/engine/tasks/transport/server_events.hpp>
#include <kunci/engine/tasks/transport/settings_check.hpp>
#include <kunci/engine/tasks/transport/translated_calls.hpp>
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

namespace kunci::detail::tasks {

/// Wraps the nodes of a client, and passes every outcome to their `protocol::ServerFacts`. Sends each script in
/// the form that those facts call for. A quorum hides the failures of single servers from callers, so
/// `ServerEvents` gets the outcomes, too. Thread-safe.
class WatchedNodes final : public Transport {
  public:
    class Listener {
      public:
        /// Called on the thread that received the first reply with a new origin, or that reports a failover.
        virtual void on_new_server() noexcept = 0;

      protected:
        ~Listener() = default;
    };

    WatchedNodes(std::shared_ptr<Transport> nodes, const Clock& clock, const ClientOptions& options)
        : Transport{nodes->nodes()}, inner_{std::move(nodes)}, clock_{clock}, observer_{options.observer} {
        if (observer_ != nullptr && inner_->nodes() > 1) events_ = std::make_unique<Events>();
        // One command at a time would make the refresh wait for the question.
        if (inner_->allows_heartbeat() && inner_->can_submit())
            settings_ = std::make_unique<Settings>(SettingsCheck::Of{*inner_, options.drift_factor});
        // A connection without an address may lead to a test's model server, which counts commands.
        for (protocol::NodeIndex node = 0; node < inner_->nodes(); ++node) {
            if (inner_->address(node).empty()) known_[node].dialect().prefer_scripts();
        }
    }

    /// Null removes the listener. Does not wait for a call in progress.
    void set_listener(Listener* listener) noexcept { listener_ = listener; }

    /// Returns when the server last changed. A reply to a command sent earlier may be from the old server.
    [[nodiscard]] TimePoint new_server_at() const noexcept { return new_server_at_; }

    /// Records that a node may now be another server, and tells the listener.
    [[gnu::noinline]] void note_new_server() noexcept {
        new_server_at_ = clock_.now();
        if (Listener* listener = listener_) listener->on_new_server();
    }

    /// The nodes themselves, for commands whose failure says nothing about the locks.
    [[nodiscard]] Transport& unwatched() const noexcept { return *inner_; }

    /// Null if the nodes must not be asked for their settings. It may throw `std::bad_alloc` in a forked child.
    [[nodiscard]] SettingsCheck* settings() const { return settings_ ? &settings_->get() : nullptr; }

    [[nodiscard]] bool refuses_scripts(protocol::NodeIndex node) noexcept {
        return known_[node].dialect().is_refused(protocol::Means::script);
    }

    /// Notifies the observer of servers that are missed or back, and of unsafe settings.
    void notify_server_events() noexcept {
        try {
            if (events_) events_->get().notify(*observer_, *this, clock_.now());
            if (settings_ && observer_ != nullptr) settings_->get().notify(*observer_);
        } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch)
                                           // Out of memory: the observer misses the event.
        }
    }

    Outcome execute(protocol::NodeIndex node, const Command& command, Deadline deadline, const Recall* recall,
                    const std::stop_token* stop) override {
        Outcome outcome = known_[node].is_sent_as_it_is(command)
                              ? inner_->execute(node, command, deadline, recall, stop)
                              : execute_translated(node, command, deadline, recall, stop);
        note(node, outcome);
        return outcome;
    }

    [[nodiscard]] bool can_submit() const noexcept override { return inner_->can_submit(); }
    [[nodiscard]] std::unique_ptr<Calls> open_calls() override {
        return std::unique_ptr<Calls>{new WatchedCalls{*this}};
    }
    [[nodiscard]] std::string address(protocol::NodeIndex node) override { return inner_->address(node); }
    void reconnect(protocol::NodeIndex node) override { inner_->reconnect(node); }
    [[nodiscard]] std::string why_no_quorum() override { return inner_->why_no_quorum(); }

  private:
    using Events = PerProcess<ServerEvents>;
    using Settings = PerProcess<SettingsCheck, SettingsCheck::Of>;

    class WatchedCalls final : public Calls {
      public:
        explicit WatchedCalls(WatchedNodes& nodes) : nodes_{nodes}, calls_{nodes.inner_->open_calls()} {}

        void submit(protocol::NodeIndex node, const Command& command, Deadline deadline,
                    std::uint64_t tag) override {
            protocol::ServerFacts& facts = nodes_.known_[node];
            if (facts.is_sent_as_it_is(command)) return calls_->submit(node, command, deadline, tag);
            translated_.submit(facts, command, deadline, tag);
        }
        [[nodiscard]] std::optional<Completion> next(Deadline until) override {
            std::optional<Completion> next = calls_->next(until);
            while (next && !translated_.is_over(*next)) next = calls_->next(until);
            if (next) nodes_.note(node_of(next->tag), next->outcome);
            return next;
        }
        void withdraw(std::optional<std::uint64_t> tag) override {
            translated_.withdraw(tag);
            calls_->withdraw(tag);
        }
        void wake() noexcept override { calls_->wake(); }

      private:
        WatchedNodes& nodes_;
        std::unique_ptr<Calls> calls_;
        TranslatedCalls translated_{*calls_};
    };

    [[nodiscard, gnu::noinline]] Outcome execute_translated(protocol::NodeIndex node, const Command& command,
                                                            Deadline deadline, const Recall* recall,
                                                            const std::stop_token* stop) {
        protocol::ServerFacts& facts = known_[node];
        const auto make_recall = [&] { return protocol::Translation{recall->command(), facts}.command(); };
        const Recall own_recall{make_recall};
        // No caller is left to retry a recall, so it stays a script unless those are refused.
        const bool lacks_scripts = facts.dialect().is_refused(protocol::Means::script);
        const Recall* undoing = recall != nullptr && lacks_scripts ? &own_recall : recall;
        for (protocol::Translation translation{command, facts}; true;) {
            Outcome outcome = inner_->execute(node, translation.command(), deadline, undoing, stop);
            if (translation.is_over(outcome)) return outcome;
        }
    }

    void note(protocol::NodeIndex node, const Outcome& outcome) noexcept {
        if (known_[node].note(outcome)) note_new_server();
        if (nodes() > 1) note_one_of_several(node, outcome);
    }

    [[gnu::noinline]] void note_one_of_several(protocol::NodeIndex node, const Outcome& outcome) noexcept {
        if (!outcome.has_reply()) known_[node].note_fault(outcome.fault());
        try {
            if (events_) events_->get().note(node, outcome, clock_.now());
        } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch)
                                           // Out of memory: the next outcome will show the same.
        }
    }

    std::shared_ptr<Transport> inner_;
    const Clock& clock_;
    Observer* observer_;
    std::unique_ptr<Events> events_;  // null with one server, or without an observer
    std::unique_ptr<Settings> settings_;
    std::atomic<Listener*> listener_{nullptr};
    std::atomic<TimePoint> new_server_at_{TimePoint::min()};
    std::array<protocol::ServerFacts, NodeSet::capacity> known_;
};

}  // namespace kunci::detail::tasks
