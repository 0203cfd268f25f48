#pragma once

#include <kunci/engine/async_factory.hpp>
#include <kunci/testing.hpp>

#include "support/recording_observer.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::test {

/// Servers in memory whose commands stay in flight until the test lets them arrive.
class ManualNodes final : public kunci::detail::AsyncNodes {
  public:
    struct InFlight {
        std::size_t node;
        Command command;
        Deadline deadline;
        std::uint64_t tag;
    };

    ManualNodes(Clock& clock, std::size_t count) : clock_{clock} {
        for (std::size_t i = 0; i < count; ++i) servers.emplace_back(clock);
    }

    /// Answers the commands in flight. Those for a node that hangs time out instead, once they are late.
    void answer() {
        for (auto each = in_flight.begin(); each != in_flight.end();) {
            const bool hangs = std::ranges::count(hanging, each->node) != 0;
            if (hangs && clock_.now() < each->deadline) {
                ++each;
                continue;
            }
            ended_.push_back(
                {each->tag, hangs ? Fault::maybe_executed("no answer", Errc::no_answer)
                                  : servers[each->node].connect().execute(each->command, Deadline::max())});
            each = in_flight.erase(each);
        }
    }
    [[nodiscard]] bool has_outcomes() const { return !ended_.empty(); }

    std::vector<testing::InMemoryServer> servers;
    std::list<InFlight> in_flight;
    std::vector<std::size_t> hanging;
    bool is_connecting = false;  ///< The commands in flight are unsent.
    bool is_refusing = false;    ///< No server takes a connection.
    std::size_t sent = 0;

  private:
    std::size_t size() const override { return servers.size(); }
    std::string address(std::size_t /*node*/) override { return {}; }
    void reconnect(std::size_t /*node*/) override {}

    void send(std::size_t node, const Command& command, Deadline deadline, std::uint64_t tag) override {
        if (is_refusing) return ended_.push_back({tag, Fault::not_sent(Errc::connection_refused, "refused")});
        in_flight.push_back({node, command, deadline, tag});
        ++sent;
    }
    void withdraw(std::size_t /*node*/, std::uint64_t tag) override {
        if (!is_connecting) return;
        ended_.push_back({tag, Fault::not_sent(Errc::not_sent_in_time, "withdrawn")});
        in_flight.remove_if([tag](const InFlight& each) { return each.tag == tag; });
    }
    std::optional<Completion> next_outcome() override {
        if (ended_.empty()) return std::nullopt;
        std::optional<Completion> first{std::move(ended_.front())};
        ended_.pop_front();
        return first;
    }

    bool can_subscribe() const override { return false; }
    void subscribe(std::size_t /*node*/, std::string_view /*channel*/, Deadline /*deadline*/) override {}
    void unsubscribe() noexcept override {}
    std::optional<Outcome> next_message() override { return std::nullopt; }

    Clock& clock_;
    std::list<Completion> ended_;
};

/// The engine of the asynchronous locks. The test is its event loop.
class LoopBench {
  public:
    struct Call final : kunci::detail::AsyncCall {
        Call() : AsyncCall{true} {}
        void complete(bool /*at_once*/) override { is_complete = true; }
        bool is_complete = false;
    };
    using CallPointer = std::shared_ptr<Call>;

    explicit LoopBench(std::size_t servers = 1)
        : nodes{clock, servers},
          engine{kunci::detail::make_async_engine(nodes, servers > 1, clock, {.observer = &observer})} {}

    CallPointer start_lock(std::string_view key, const LockOptions& options = {}) const {
        auto call = std::make_shared<Call>();
        engine->acquire(call, key, options, {});
        return call;
    }
    CallPointer start_release(const std::shared_ptr<kunci::detail::AsyncTenure>& tenure) const {
        auto call = std::make_shared<Call>();
        engine->release(call, tenure);
        return call;
    }

    /// Returns null if the lock was not granted at once.
    std::shared_ptr<kunci::detail::AsyncTenure> lock(std::string_view key, const LockOptions& options = {}) {
        const CallPointer call = start_lock(key, options);
        settle();
        return call->tenure;
    }

    /// One turn of the event loop. No command arrives.
    void turn() {
        wake_at = engine->run();
        while (std::optional<std::stop_source> lost = engine->take_loss()) lost->request_stop();
        const kunci::detail::Deliveries deliveries = engine->take_deliveries();
        for (const auto& callback : deliveries.callbacks) callback();
        for (const auto& call : deliveries.calls) call->complete(true);
    }

    /// Takes turns and answers, until only time can change anything.
    void settle() {
        do {
            turn();
            nodes.answer();
        } while (nodes.has_outcomes() || wake_at <= clock.now());
    }

    /// Lets time pass. The engine runs only when it has asked for that, or a command ends.
    void pass(Duration time) {
        const TimePoint end = clock.now() + time;
        for (settle(); clock.now() < end; settle()) {
            TimePoint next = std::min(wake_at, end);
            for (const auto& each : nodes.in_flight) next = std::min(next, each.deadline);
            clock.advance_to(next);
        }
    }

    [[nodiscard]] bool has_key(std::string_view name, std::size_t node = 0) const {
        return !nodes.servers[node].command({"GET", "lock:" + std::string{name}}).is(Reply::Kind::nil);
    }

    testing::ManualClock clock;
    RecordingObserver observer;
    ManualNodes nodes;
    const std::unique_ptr<kunci::detail::AsyncEngine> engine;
    TimePoint wake_at;
};

}  // namespace kunci::test
