#pragma once

#include <kunci/detail/token_kind.hpp>

#include "support/caller_script.hpp"
#include "support/lease_script.hpp"
#include "support/queue_replies.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::test::scripted {

namespace scripts = kunci::detail::scripts;
using Words = std::vector<std::string>;

/// The name of the command, or of its script for an ordinary lock.
inline std::string name_of(const Command& command) {
    if (command.name() == "SET") return "SET";
    const auto is = [&](const scripts::Script& script) { return script.is_named_by(command[1]); };
    if (is(scripts::queue_up) || is(scripts::shared_queue_up)) return "queue_up";
    if (is(scripts::hand_over)) return "hand_over";
    if (is(scripts::release)) return "release";
    return is(scripts::claim) || is(scripts::shared_claim) ? "claim" : "other";
}

/// It has the sign of a release with a message only if the terms have a `max_hold`, so that a test can choose.
inline std::string first_token(const protocol::LeaseTerms& terms) {
    std::string token = std::string(kunci::detail::token_digits - 1, 'f') + (terms.max_hold ? 'f' : '0');
    if (terms.limit > 1) token += '*';
    return terms.limit > 1 && terms.limit != kunci::detail::no_limit ? token + std::to_string(terms.limit)
                                                                     : token;
}

/// A caller whose server is the test.
struct Waiter final : private LeaseScript, CallerScript {
    static constexpr protocol::LeaseTerms one_node{.hand_off = true};
    static constexpr protocol::LeaseTerms three_nodes{.nodes = 3, .hand_off = true};

    explicit Waiter(LineScript& of, const protocol::LeaseTerms& terms = one_node,
                    Duration wait_timeout = std::chrono::hours{1}, kunci::detail::NodeSet owed_on = {})
        : LeaseScript{terms, first_token(terms)},
          CallerScript{of, lease, {of.now, wait_timeout}, 2, owed_on},
          client{of} {}

    /// Does what a thread does when it wakes. Returns how long it would sleep.
    Duration pause() {
        advance();
        return caller.is_in_step() ? Duration::zero() : std::max(caller.wake_at(), client.now) - client.now;
    }

    /// Sleeps, and takes a step, or a poll and its try. Each request gets the next of the `replies`, after `took`.
    /// Returns their names.
    Words poll(const std::vector<Outcome>& replies, Duration took = {}) { return poll(replies, took, took); }
    Words poll(const std::vector<Outcome>& replies, Duration first_took, Duration others_took) {
        client.now += pause();
        advance();
        Words names;
        sent.clear();
        do {
            while (auto next = caller.next_request(client.now)) sent.push_back(*std::move(next));
            for (std::size_t i = names.size(); i < sent.size(); ++i) {
                client.now += i == 0 ? first_took : others_took;
                caller.on_outcome(sent[i].node, sent[i].id, replies.at(i), client.now);
                names.push_back(name_of(sent[i].command));
            }
            if (caller.has_ended_step()) end_step();
        } while (caller.is_in_step());
        return names;
    }

    /// Finds the lock taken, and joins the queue.
    void queue_up(const Outcome& reply) {
        poll({3, lease.is_shared() ? claim_refused(9000) : taken()});
        EXPECT_EQ(pause(), Duration::zero());
        EXPECT_EQ(poll({reply}), Words{"queue_up"});
    }

    /// Of the last poll.
    [[nodiscard]] std::string name_sent() const { return std::string{sent.at(0).command[7]}; }
    [[nodiscard]] std::string_view ticket_sent() const { return sent.at(0).command[8]; }
    /// The name of the entry whose reservation its token can claim.
    [[nodiscard]] std::string name_of_token() const {
        return std::string{client.news.channel.name_of_waiter(lease.token()).view()};
    }
    [[nodiscard]] bool is_granted() const { return caller.state() == State::granted; }

    using LeaseScript::lease;
    LineScript& client;
    std::vector<protocol::Request> sent;  ///< In the last `poll`.
};

}  // namespace kunci::test::scripted
