#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/node/late_replies.hpp>
#include <kunci/testing/simulation/chance.hpp>
#include <kunci/testing/simulation/simulated_server.hpp>
#include <kunci/testing/simulation/threads.hpp>
#include <kunci/testing/simulation/timeline.hpp>
#include <kunci/testing/simulation/trace.hpp>
#include <kunci/testing/simulation/world.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::testing::detail {

/// Carries commands and replies between the simulated clients and servers, and injects network faults.
class Network {
  public:
    /// Receives the outcomes of a client's commands.
    class Inbox {
      public:
        virtual void take(Completion completion) = 0;

      protected:
        ~Inbox() = default;
    };

    struct Message;

    /// The link between one client and one server.
    struct Link {
        const Threads::Machine* machine;
        std::uint32_t client;  // the client's number
        SimulatedServer* server;
        std::uint32_t server_number;
        Duration latency;            // the typical one-way latency
        Duration delay{0};           // an extra delay for commands
        std::uint32_t commands = 0;  // the number sent so far
        Duration last_arrival{0};    // keeps commands in order, except late and lost ones
        Duration last_reply{0};
        Duration cut_until{0};
        Duration fails_until{0};  // until then, the server answers each command with `error`
        std::string error = {};
        Duration least_interval{0};  // a command is lost if it arrives sooner after the last one that was not
        Duration last_admitted{0};
        bool refuses_subscriptions = false;
        std::uint64_t session = 1;    // incremented when the link moves to another server
        Duration troubled_at{0};      // when a fault last hit a command, or a delayed command arrives
        Duration found_down_at{0};    // when a command last met a server that was down
        Duration late_arrival_at{0};  // when a command last arrived late, or for the second time
        bool has_heartbeat = true;    // see `ClientOptions::heartbeat`
        // For failovers:
        std::optional<std::size_t> old_epoch = std::nullopt;  // set until the client leaves the old master
        std::optional<Duration> switched_at = std::nullopt;
        std::function<void()> on_answer = nullptr;  // called once, when a server has answered a command
        std::vector<FailoverListener*> listeners = {};
        std::vector<std::weak_ptr<Message>> sent = {};  // includes all commands in flight

        /// Returns the epoch of the master that the client talks to. See `SimulatedServer::master`.
        [[nodiscard]] std::size_t epoch() const { return old_epoch.value_or(server->failovers()); }
    };

    /// A command in flight, and its reply.
    struct Message {
        Command command;
        std::uint64_t tag;
        Link* link;
        Inbox* inbox;  // null if the client no longer waits for the outcome
        std::uint32_t number;
        Duration arrives{0};
        bool arrives_ever = true;
        bool is_copy = false;
        bool is_late = false;
        std::optional<Reply> reply = std::nullopt;
        std::uint64_t origin = 0;  // the reply's Outcome::origin()
        // The state of the link when the command was sent:
        SimulatedServer* server = link->server;
        std::uint64_t session = link->session;
        std::size_t epoch = link->epoch();

        [[nodiscard]] SimulatedServer& master() const { return server->master(epoch); }
    };
    using Sent = std::shared_ptr<Message>;

    /// A client's subscription to one channel of the server that its link leads to.
    struct Subscriber {
        Link* link;
        std::string channel;
        Inbox* inbox;  // gets each message as a reply, and a fault at the end; null if the client has gone
        SimulatedServer* server = link->server;
        std::size_t epoch = link->epoch();
        std::size_t stops = master().stops();
        bool is_cut_off = false;  // neither side knows that its messages are lost
        Duration last_arrival{0};

        [[nodiscard]] SimulatedServer& master() const { return server->master(epoch); }
        [[nodiscard]] bool is_known_to_server() const {
            return inbox != nullptr && stops == master().stops();
        }
        /// Whether the server has stopped in a way that the client notices.
        [[nodiscard]] bool is_reset() const {
            return stops != master().stops() && refuses_when_down(*link, master());
        }
    };

    Network(Timeline& timeline, Chance& chance, const World& world, Trace& trace)
        : timeline_{timeline}, chance_{chance}, world_{world}, trace_{trace} {}

    /// Is notified when a command is sent, when a server has executed it, and when its caller gets the reply.
    class Observer {
      public:
        virtual void on_sent(const Link& link, const Command& command) = 0;
        virtual void on_executed(const Message& message) = 0;
        virtual void on_answered(const Message& /*message*/) {}

      protected:
        ~Observer() = default;
    };
    void watch(Observer* observer) { observers_.push_back(observer); }

    /// Stops injecting faults. Faults that have already hit a command in flight still take effect.
    void calm_down() { is_calm_ = true; }

    [[nodiscard]] Sent send(Link& link, const Command& command, std::uint64_t tag, Inbox& inbox) {
        Sent message = std::make_shared<Message>(Message{command, tag, &link, &inbox, link.commands++});
        trace_.note([&](auto& out) {
            out << "client " << link.client << "  asks server " << link.server_number << ": "
                << in_words(command);
        });
        for (Observer* each : observers_) each->on_sent(link, command);
        remember(message);
        const bool is_refused = !message->master().is_up() && refuses_when_down(link, message->master());
        if (is_refused) link.found_down_at = timeline_.now();
        if (is_refused || befalls(Mishap::Kind::no_link, *message, world_.likelihoods.no_link)) {
            fail_later(message, latency(*message, 3),
                       Fault::not_sent(Errc::unreachable, "simulated: connection refused"));
            message->arrives_ever = false;
            return message;
        }
        plan_arrival(message);
        if (befalls(Mishap::Kind::broken_link, *message, world_.likelihoods.broken_link)) {
            const Duration after = chance_.length(mishap(Mishap::Kind::broken_link, *message), Duration{1},
                                                  3 * world_.longest_latency);
            // Commands on the next connection do not queue behind those in flight on this one.
            timeline_.plan(timeline_.now() + after, [&link] { link.last_arrival = Duration::zero(); });
            fail_later(message, after, Fault::maybe_executed("simulated: connection reset"));
        }
        return message;
    }

    /// Sends `command` right behind `message`, which has timed out. The reply is discarded.
    void send_behind(const Message& message, const Command& command) {
        if (!message.arrives_ever) return;
        const Duration arrival =
            std::max(timeline_.now() + world_.shortest_latency, message.arrives + Duration{1});
        auto behind = std::make_shared<Message>(Message{command, 0, message.link, nullptr, message.number});
        behind->epoch = message.epoch;
        timeline_.plan(arrival, [this, behind] { arrive(behind); });
    }

    /// The subscription ends when the caller sets its `inbox` to null.
    [[nodiscard]] std::shared_ptr<Subscriber> subscribe(Link& link, std::string_view channel, Inbox& inbox) {
        std::erase_if(subscribers_, [](const auto& each) { return !each->is_known_to_server(); });
        return subscribers_.emplace_back(
            std::make_shared<Subscriber>(Subscriber{&link, std::string{channel}, &inbox}));
    }

    /// Leads `link` to the new master. Commands in flight may still reach the old one, but their outcome is
    /// unknown. If `keeps_replies`, the replies that are on their way still arrive.
    void switch_over(Link& link, bool keeps_replies) {
        link.old_epoch.reset();
        link.on_answer = nullptr;
        link.switched_at = timeline_.now();
        link.last_arrival = link.last_reply = Duration::zero();
        ++link.session;
        const Fault fault = Fault::maybe_executed("simulated: the server was replaced");
        for (const auto& each : std::exchange(link.sent, {})) {
            const Sent message = each.lock();
            if (message && !(keeps_replies && message->reply)) settle(*message, fault);
        }
        close_subscriptions(link, fault);
        for (FailoverListener* listener : link.listeners) listener->on_failover();
    }

    /// Even-numbered servers fail like a dead process, which refuses connections. Odd-numbered ones fail like
    /// a dead machine, which stays silent.
    [[nodiscard]] static bool refuses_when_down(const Link& link, const SimulatedServer& server) {
        return link.server_number % 2 == 0 && !server.is_silent();
    }

    void close_subscriptions(const Link& link, const Fault& fault) {
        for (const auto& each : subscribers_) {
            if (each->link == &link && each->inbox != nullptr) each->inbox->take({0, fault});
        }
    }

  private:
    static void remember(const Sent& message) {
        auto& sent = message->link->sent;
        if (sent.size() == sent.capacity()) {
            std::erase_if(sent, [](const auto& each) { return each.expired(); });
            sent.reserve(2 * sent.size());  // so that the next search is not due at once
        }
        sent.push_back(message);
    }

    /// The subscribers of one server.
    class AudienceOf final : public Audience {
      public:
        AudienceOf(Network& network, const SimulatedServer& server) : network_{network}, server_{server} {}

        std::int64_t publish(std::string_view channel, std::string_view text) override {
            std::int64_t receivers = 0;
            for (const auto& each : network_.subscribers_) {
                if (&each->master() != &server_ || each->channel != channel || !each->is_known_to_server())
                    continue;
                network_.push(each, text);
                ++receivers;
            }
            return receivers;
        }

      private:
        Network& network_;
        const SimulatedServer& server_;
    };

    /// Sends a message to a subscriber. It has the faults of a command, and counts as one on its link. After a
    /// lost message, the subscription stays silent.
    void push(const std::shared_ptr<Subscriber>& to, std::string_view text) {
        const Message message{Command{text}, 0, to->link, nullptr, to->link->commands++};
        const Likelihoods& likely = world_.likelihoods;
        to->is_cut_off |= befalls(Mishap::Kind::lost_reply, message, likely.lost_reply);
        const bool breaks = befalls(Mishap::Kind::broken_link, message, likely.broken_link);
        const bool is_late = befalls(Mishap::Kind::late_request, message, likely.late_request);
        const Duration delay = is_late ? lateness(message, Mishap::Kind::late_request) : latency(message, 0);
        to->last_arrival = std::max(timeline_.now() + delay, to->last_arrival);
        const Outcome outcome = breaks ? Outcome{Fault::maybe_executed("simulated: connection reset")}
                                       : Outcome{Reply::string(std::string{text})};
        timeline_.plan(to->last_arrival, [this, to, outcome] {
            if (to->inbox == nullptr || to->is_cut_off || timeline_.now() < to->link->cut_until) return;
            trace_.note([&](auto& out) {
                out << "client " << to->link->client << "  hears from server " << to->link->server_number
                    << ": "
                    << (outcome.has_reply() ? in_words(outcome.reply()) : "the end of its subscription");
            });
            to->inbox->take({0, outcome});
        });
    }

    [[nodiscard]] static Mishap mishap(Mishap::Kind kind, const Message& message) {
        return {kind, message.link->client, message.link->server_number, message.number};
    }
    [[nodiscard]] bool befalls(Mishap::Kind kind, const Message& message, double likelihood) {
        const bool happens = !is_calm_ && chance_.befalls(mishap(kind, message), likelihood);
        if (!happens) return false;
        trace_.note([&](auto& out) { out << "network   " << mishap(kind, message); });
        message.link->troubled_at = std::max(message.link->troubled_at, timeline_.now());
        return true;
    }

    /// Returns a one-way latency. Most messages on one link take about the same time.
    [[nodiscard]] Duration latency(const Message& message, std::uint64_t which) const {
        constexpr double slow = 0.02;
        const Link& link = *message.link;
        const std::uint64_t link_id =
            Chance::about(Chance::Matter::latency_of_command, link.client, link.server_number);
        const std::uint64_t what = Chance::join(Chance::join(link_id, message.number + 1), which);
        const bool is_slow = chance_.part(what) < slow;
        return chance_.between(what + 1, link.latency,
                               is_slow ? world_.longest_latency : link.latency + link.latency / 4);
    }

    void plan_arrival(const Sent& message) {
        Link& link = *message->link;
        if (befalls(Mishap::Kind::lost_request, *message, world_.likelihoods.lost_request)) {
            message->arrives_ever = false;
            return;
        }
        if (befalls(Mishap::Kind::late_request, *message, world_.likelihoods.late_request)) {
            message->arrives = timeline_.now() + lateness(*message, Mishap::Kind::late_request);
            message->is_late = true;
        } else {
            message->arrives =
                std::max(timeline_.now() + link.delay + latency(*message, 0), link.last_arrival);
            link.last_arrival = message->arrives + world_.time_per_command;
            if (link.delay + world_.time_per_command > Duration::zero())
                link.troubled_at = std::max(link.troubled_at, message->arrives);
        }
        timeline_.plan(message->arrives, [this, message] { arrive(message); });
        if (befalls(Mishap::Kind::second_copy, *message, world_.likelihoods.second_copy)) {
            const auto copy = std::make_shared<Message>(*message);
            copy->inbox = nullptr;
            annotations_of(copy->command).late_reply = nullptr;
            copy->is_copy = true;
            timeline_.plan(message->arrives + lateness(*message, Mishap::Kind::second_copy),
                           [this, copy] { arrive(copy); });
        }
    }
    [[nodiscard]] Duration lateness(const Message& message, Mishap::Kind kind) const {
        return chance_.length(mishap(kind, message), world_.shortest_latency, 2 * world_.lock.ttl.value());
    }

    /// Returns the reply, if the server does not execute `message`.
    [[nodiscard]] std::optional<Reply> error_for(const Message& message) {
        if (timeline_.now() < message.link->fails_until) return Reply::error(message.link->error);
        if (!befalls(Mishap::Kind::server_error, message, world_.likelihoods.server_error))
            return std::nullopt;
        return Reply::error("LOADING Redis is loading the dataset in memory");
    }

    void arrive(const Sent& message) {
        Link& link = *message->link;
        SimulatedServer& server = message->master();
        if (!server.is_up()) {
            link.found_down_at = timeline_.now();
            if (refuses_when_down(link, server))
                fail_later(message, latency(*message, 1),
                           Fault::maybe_executed("simulated: connection reset"));
            return;
        }
        if (timeline_.now() < std::max(link.cut_until, link.last_admitted + link.least_interval)) return;
        link.last_admitted = timeline_.now();
        if (message->is_copy || message->is_late) link.late_arrival_at = timeline_.now();
        std::optional<Reply> error = error_for(*message);
        const bool in_trouble = error.has_value();
        AudienceOf audience{*this, server};
        Reply reply = in_trouble ? *std::move(error) : server.execute(message->command, &audience);
        trace_.note([&](auto& out) {
            out << (&server == message->server ? "server " : "old server ") << link.server_number
                << "  has done for client " << link.client << ": " << in_words(message->command) << " -> "
                << in_words(reply);
        });
        if (!in_trouble) {
            for (Observer* each : observers_) each->on_executed(*message);
        }
        if ((message->inbox == nullptr && !annotations_of(message->command).late_reply) ||
            befalls(Mishap::Kind::lost_reply, *message, world_.likelihoods.lost_reply))
            return;
        const Duration at = std::max(timeline_.now() + latency(*message, 2), link.last_reply);
        link.last_reply = at;
        message->reply = std::move(reply);
        message->origin = Chance::join(message->session, server.runs());
        timeline_.plan(at, [this, message, grace = server.restart_grace()] {
            if (timeline_.now() < message->link->cut_until) return;
            if (message->inbox != nullptr) {
                for (Observer* each : observers_) each->on_answered(*message);
            }
            settle(*message, {std::move(*message->reply), message->origin, grace});
        });
        if (link.on_answer) std::exchange(link.on_answer, nullptr)();
    }

    void fail_later(const Sent& message, Duration after, Fault fault) {
        timeline_.plan(timeline_.now() + after, [message, why = std::move(fault)] { settle(*message, why); });
    }

    static void settle(Message& message, Outcome outcome) {
        kunci::detail::protocol::fill_late_reply(annotations_of(message.command).late_reply, outcome);
        annotations_of(message.command).late_reply = nullptr;  // after a fault, no reply comes any more
        if (message.inbox == nullptr) return;
        std::exchange(message.inbox, nullptr)->take({message.tag, std::move(outcome)});
    }

    Timeline& timeline_;
    Chance& chance_;
    const World& world_;
    Trace& trace_;
    std::vector<Observer*> observers_;
    std::vector<std::shared_ptr<Subscriber>> subscribers_;
    bool is_calm_ = false;
};

}  // namespace kunci::testing::detail
