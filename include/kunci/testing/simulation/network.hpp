#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/testing/simulation/chance.hpp>
#include <kunci/testing/simulation/simulated_clock.hpp>
#include <kunci/testing/simulation/simulated_server.hpp>
#include <kunci/testing/simulation/threads.hpp>
#include <kunci/testing/simulation/timeline.hpp>
#include <kunci/testing/simulation/trace.hpp>
#include <kunci/testing/simulation/world.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::testing::detail {

/// Carries commands and replies between the clients and the servers of a simulated world, or fails to.
class Network {
  public:
    /// Where a client hears what became of its commands.
    class Inbox {
      public:
        virtual void take(Completion completion) = 0;

      protected:
        ~Inbox() = default;
    };

    /// Between one client and one server.
    struct Link {
        const Threads::Machine* machine;
        std::uint32_t client;  // its number
        SimulatedServer* server;
        std::uint32_t server_number;
        Duration latency;            // of most of what is sent here
        Duration delay{0};           // of commands, besides
        std::uint32_t commands = 0;  // sent so far
        Duration last_arrival{0};    // of what is neither late nor lost: that stays in order
        Duration last_reply{0};
        Duration cut_until{0};
        std::uint64_t session = 1;  // counts up when it leads to another server
    };

    /// A command on its way, and its reply.
    struct Letter {
        Command command;
        std::uint64_t tag;
        Link* link;
        Inbox* inbox;  // null: nobody waits for the outcome any more
        std::uint32_t number;
        Duration arrives{0};
        bool arrives_ever = true;
        bool is_copy = false;
        std::optional<Reply> reply = std::nullopt;
        std::uint64_t origin = 0;  // of the reply
        // As the link was when the command was sent:
        SimulatedServer* server = link->server;
        std::uint64_t session = link->session;
    };
    using Sent = std::shared_ptr<Letter>;

    Network(Timeline& timeline, Chance& chance, const World& world, Trace& trace)
        : timeline_{timeline}, chance_{chance}, world_{world}, trace_{trace} {}

    /// Sees every command when it is sent, and when a server has executed it.
    class Observer {
      public:
        virtual void on_sent(const Link& link, const Command& command) = 0;
        virtual void on_executed(const Letter& letter) = 0;

      protected:
        ~Observer() = default;
    };
    void watch(Observer* observer) { observer_ = observer; }

    /// From now on nothing goes wrong any more, except for what is on its way.
    void calm_down() { is_calm_ = true; }

    [[nodiscard]] Sent send(Link& link, const Command& command, std::uint64_t tag, Inbox& inbox) {
        Sent letter = std::make_shared<Letter>(Letter{command, tag, &link, &inbox, link.commands++});
        trace_.note([&](auto& out) {
            out << "client " << link.client << "  asks server " << link.server_number << ": "
                << in_words(command);
        });
        if (observer_ != nullptr) observer_->on_sent(link, command);
        const bool is_refused = !link.server->is_up() && refuses_when_down(link);
        if (is_refused || befalls(Mishap::Kind::no_link, *letter, world_.likelihoods.no_link)) {
            fail_later(letter, latency(*letter, 3),
                       Fault::not_sent(Errc::unreachable, "simulated: connection refused"));
            letter->arrives_ever = false;
            return letter;
        }
        plan_arrival(letter);
        if (befalls(Mishap::Kind::broken_link, *letter, world_.likelihoods.broken_link)) {
            const Duration after = chance_.length(mishap(Mishap::Kind::broken_link, *letter), Duration{1},
                                                  3 * world_.longest_latency);
            // The next connection does not wait for what is on its way in this one.
            timeline_.plan(timeline_.now() + after, [&link] { link.last_arrival = Duration::zero(); });
            fail_later(letter, after, Fault::maybe_executed("simulated: connection reset"));
        }
        return letter;
    }

    /// Sends `command` right behind one that is given up. Nobody reads the reply.
    void send_behind(const Letter& letter, const Command& command) {
        if (!letter.arrives_ever) return;
        const Duration arrival =
            (std::max)(timeline_.now() + world_.shortest_latency, letter.arrives + Duration{1});
        auto behind = std::make_shared<Letter>(Letter{command, 0, letter.link, nullptr, letter.number});
        timeline_.plan(arrival, [this, behind] { arrive(behind); });
    }

  private:
    [[nodiscard]] static Mishap mishap(Mishap::Kind kind, const Letter& letter) {
        return {kind, letter.link->client, letter.link->server_number, letter.number};
    }
    [[nodiscard]] bool befalls(Mishap::Kind kind, const Letter& letter, double likelihood) {
        const bool happens = !is_calm_ && chance_.befalls(mishap(kind, letter), likelihood);
        if (happens) trace_.note([&](auto& out) { out << "network   " << mishap(kind, letter); });
        return happens;
    }

    /// A process that has ended refuses what comes for it; a machine that has ended says nothing.
    [[nodiscard]] static bool refuses_when_down(const Link& link) { return link.server_number % 2 == 0; }

    /// Between the same two, most takes about the same time.
    [[nodiscard]] Duration latency(const Letter& letter, std::uint64_t which) const {
        constexpr double slow = 0.02;
        const Link& link = *letter.link;
        const std::uint64_t whom =
            Chance::about(Chance::Matter::latency_of_command, link.client, link.server_number);
        const std::uint64_t what = Chance::join(Chance::join(whom, letter.number + 1), which);
        const bool is_slow = chance_.part(what) < slow;
        return chance_.between(what + 1, link.latency,
                               is_slow ? world_.longest_latency : link.latency + link.latency / 4);
    }

    void plan_arrival(const Sent& letter) {
        Link& link = *letter->link;
        if (befalls(Mishap::Kind::lost_request, *letter, world_.likelihoods.lost_request)) {
            letter->arrives_ever = false;
            return;
        }
        if (befalls(Mishap::Kind::late_request, *letter, world_.likelihoods.late_request)) {
            letter->arrives = timeline_.now() + lateness(*letter, Mishap::Kind::late_request);
        } else {
            letter->arrives =
                (std::max)(timeline_.now() + link.delay + latency(*letter, 0), link.last_arrival);
            link.last_arrival = letter->arrives;
        }
        timeline_.plan(letter->arrives, [this, letter] { arrive(letter); });
        if (befalls(Mishap::Kind::second_copy, *letter, world_.likelihoods.second_copy)) {
            const auto copy = std::make_shared<Letter>(*letter);
            copy->inbox = nullptr;
            copy->is_copy = true;
            timeline_.plan(letter->arrives + lateness(*letter, Mishap::Kind::second_copy),
                           [this, copy] { arrive(copy); });
        }
    }
    [[nodiscard]] Duration lateness(const Letter& letter, Mishap::Kind kind) const {
        return chance_.length(mishap(kind, letter), world_.shortest_latency, 2 * world_.lock.ttl.value());
    }

    void arrive(const Sent& letter) {
        Link& link = *letter->link;
        if (!letter->server->is_up()) {
            if (refuses_when_down(link))
                fail_later(letter, latency(*letter, 1), Fault::maybe_executed("simulated: connection reset"));
            return;
        }
        if (timeline_.now() < link.cut_until) return;
        const bool in_trouble = befalls(Mishap::Kind::server_error, *letter, world_.likelihoods.server_error);
        Reply reply = in_trouble ? Reply::error("LOADING Redis is loading the dataset in memory")
                                 : letter->server->execute(letter->command);
        trace_.note([&](auto& out) {
            out << "server " << link.server_number << "  has done for client " << link.client << ": "
                << in_words(letter->command) << " -> " << in_words(reply);
        });
        if (!in_trouble && observer_ != nullptr) observer_->on_executed(*letter);
        if (letter->inbox == nullptr ||
            befalls(Mishap::Kind::lost_reply, *letter, world_.likelihoods.lost_reply))
            return;
        const Duration at = (std::max)(timeline_.now() + latency(*letter, 2), link.last_reply);
        link.last_reply = at;
        letter->reply = std::move(reply);
        letter->origin = Chance::join(letter->session, letter->server->runs());
        timeline_.plan(at, [this, letter] {
            if (timeline_.now() >= letter->link->cut_until)
                settle(*letter, {std::move(*letter->reply), letter->origin});
        });
    }

    void fail_later(const Sent& letter, Duration after, Fault fault) {
        timeline_.plan(timeline_.now() + after, [letter, why = std::move(fault)] { settle(*letter, why); });
    }

    static void settle(Letter& letter, Outcome outcome) {
        if (letter.inbox == nullptr) return;
        std::exchange(letter.inbox, nullptr)->take({letter.tag, std::move(outcome)});
    }

    Timeline& timeline_;
    Chance& chance_;
    const World& world_;
    Trace& trace_;
    Observer* observer_ = nullptr;
    bool is_calm_ = false;
};

}  // namespace kunci::testing::detail
