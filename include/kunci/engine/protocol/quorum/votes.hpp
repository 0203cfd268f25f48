#pragma once

#include <kunci/detail/algo.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/node_set.hpp>
#include <kunci/engine/protocol/node/key_record.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <new>
#include <optional>
#include <utility>
#include <vector>

// Functions that combine the replies of a lease's nodes. `quorum` is how many nodes must agree.

namespace kunci::detail::protocol {

/// The limit is far above any practical need: each node costs a command per lock, and five nodes already
/// tolerate two failures.
inline constexpr std::size_t most_nodes = NodeSet::capacity - 1;

[[nodiscard]] inline std::size_t count_nodes(const LeaseNodes& nodes, bool (LeaseNode::*is)() const) {
    return algo::count_if(nodes, [is](const LeaseNode& node) { return (node.*is)(); });
}

[[nodiscard]] inline bool all_have_answered(const LeaseNodes& nodes) {
    return count_nodes(nodes, &LeaseNode::answered) == nodes.size();
}

/// Whether a quorum has voted, or still can, without the nodes `left_out`.
[[nodiscard]] inline bool has_quorum_without(NodeSet left_out, const LeaseNodes& nodes) {
    std::size_t voters = 0;
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        const bool has_failed = nodes[i].answered() && !nodes[i].exchange.is_definite();
        if (!left_out.has(i) && !has_failed) ++voters;
    }
    return voters >= quorum_of(nodes.size());
}

/// Returns the quorum-th of the nodes' times, in that `order`.
[[nodiscard]] TimePoint time_of_quorum(const LeaseNodes& nodes, std::size_t quorum, auto time_of,
                                       auto order) {
    KUNCI_ASSERT(nodes.size() <= most_nodes);
    std::array<TimePoint, most_nodes> instants;
    auto end = instants.begin();
    for (const LeaseNode& node : nodes) *end++ = time_of(node);
    const auto nth = instants.begin() + static_cast<std::ptrdiff_t>(quorum - 1);
    std::nth_element(instants.begin(), nth, end, order);
    return *nth;
}

/// Until when a quorum of nodes certainly holds our token.
[[nodiscard]] inline TimePoint certain_until(const LeaseNodes& nodes, std::size_t quorum) {
    const auto time_of = [](const LeaseNode& node) { return node.key.certain_until(); };
    return time_of_quorum(nodes, quorum, time_of, std::greater{});
}

/// When a quorum of the nodes that certainly hold our token is past its restart grace. So a Redlock does not wait for a
/// young server that it can do without. `TimePoint::min()` if a quorum has no grace, or too few nodes hold the token.
[[nodiscard]] inline TimePoint end_of_restart_grace(const LeaseNodes& nodes, std::size_t quorum) {
    if (count_nodes(nodes, &LeaseNode::is_young) == 0) [[likely]]
        return TimePoint::min();
    const auto time_of = [](const LeaseNode& node) {
        return node.key.certain_until() != TimePoint::min() ? node.grace_ends_at : TimePoint::max();
    };
    const TimePoint end = time_of_quorum(nodes, quorum, time_of, std::less{});
    return end != TimePoint::max() ? end : TimePoint::min();
}

/// Replaces the verdict on `node`, whose yes must not count. That must happen also without memory for `detail`.
inline void annul_vote(LeaseNode& node, Verdict::Answer answer, Errc code, const char* detail) {
    Verdict verdict{.answer = answer, .code = code, .node = node.exchange.verdict().node, .in_reply = true};
    try {
        verdict.detail = detail;
    } catch (const std::bad_alloc&) {  // NOLINT(bugprone-empty-catch): the error code is enough
    }
    node.exchange.overrule(std::move(verdict));
}

/// Gives each server only one vote. Call after a reply of `node` that came from `server`. A yes becomes a
/// failure if the lease still relies on the same server under another address.
inline void refuse_second_vote(LeaseNode& node, const LeaseNodes& nodes, std::uint64_t server,
                               TimePoint now) {
    if (node.exchange.verb() == Verb::release || !node.exchange.said(Verdict::Answer::yes)) return;
    const auto has_voted = [&](const LeaseNode& other) {
        return &other != &node && other.server == server && other.key.certain_until() > now;
    };
    if (server == 0 || !std::ranges::any_of(nodes, has_voted)) {
        node.server = server;
        return;
    }
    annul_vote(node, Verdict::Answer::failed, Errc::misconfigured,
               "this server has voted under another address already");
}

/// Whether the server of `node` has our key under another address. That key may be why `node` has refused the try.
[[nodiscard]] inline bool has_key_under_another_address(const LeaseNode& node, const LeaseNodes& nodes) {
    const auto has_it = [&](const LeaseNode& other) {
        return &other != &node && other.server == node.server && other.has_key();
    };
    return node.server != 0 && std::ranges::any_of(nodes, has_it);
}

/// The state of a try, given the replies so far.
[[nodiscard]] inline LeaseTry count_votes(const LeaseNodes& nodes, std::size_t quorum) {
    const std::size_t yes = count_nodes(nodes, &LeaseNode::voted_yes);
    const std::size_t can_miss = nodes.size() - quorum;
    if (yes >= quorum) return LeaseTry::granted;
    if (count_nodes(nodes, &LeaseNode::voted_no) > can_miss) return LeaseTry::refused;
    return count_nodes(nodes, &LeaseNode::answered) - yes > can_miss ? LeaseTry::failed : LeaseTry::pending;
}

/// Whether another client competes for the lock: a quorum has voted, and at least one node has refused.
/// Neither client should then wait for nodes that may never reply, because each would block the other.
[[nodiscard]] inline bool is_contended(const LeaseNodes& nodes, std::size_t quorum) {
    const auto voted = [](const LeaseNode& node) { return node.answered() && node.exchange.is_definite(); };
    return algo::count_if(nodes, voted) >= quorum && count_nodes(nodes, &LeaseNode::voted_no) > 0;
}

/// The result of a release, given the replies so far. `unknown` if they do not decide it, or not yet. A
/// silent node that certainly had our token counts as still having it. Its key blocks no other client once a
/// quorum is free.
[[nodiscard]] inline LeaseRelease count_releases(const LeaseNodes& nodes, std::size_t quorum) {
    const auto released = [](const LeaseNode& node) {
        return node.key.is(KeyRecord::KeyState::released) && !node.has_key_too_late;
    };
    const auto absent = [&](const LeaseNode& node) {
        return !released(node) && node.answered() &&
               (node.has_key_too_late ? node.exchange.is_definite() : node.lacked_the_key());
    };
    const auto silent = [&](const LeaseNode& node) {
        return node.had_it_last && !released(node) && !absent(node);
    };
    const std::size_t ended = algo::count_if(nodes, released);
    const std::size_t missing = algo::count_if(nodes, absent);
    const bool is_free = ended + missing >= quorum;
    if (is_free && ended + algo::count_if(nodes, silent) >= quorum) return LeaseRelease::released;
    return missing > nodes.size() - quorum ? LeaseRelease::not_ours : LeaseRelease::unknown;
}

/// The digest of the token in whose favour a quorum has refused the try, or 0. Only replies to claims identify holders.
[[nodiscard]] inline std::int64_t holder_of_quorum(const LeaseNodes& nodes) {
    for (const LeaseNode& node : nodes) {
        const std::int64_t holder = node.exchange.verdict().holder;
        const auto names_it = [holder](const LeaseNode& other) {
            return other.voted_no() && other.exchange.verdict().holder == holder;
        };
        if (holder != 0 && algo::count_if(nodes, names_it) >= quorum_of(nodes.size())) return holder;
    }
    return 0;
}

/// Whether any node has refused the last operation, even if a quorum agreed.
[[nodiscard]] inline bool was_refused_somewhere(const LeaseNodes& nodes) {
    return std::ranges::any_of(nodes,
                               [](const LeaseNode& node) { return node.exchange.said(Verdict::Answer::no); });
}

/// Whether each node has refused the try, has replied with an error, or was not reached. Any other node may be working and
/// have our key, which must not keep others from a quorum during a long pause.
[[nodiscard]] inline bool grants_nowhere(const LeaseNodes& nodes) {
    return std::ranges::all_of(nodes, [](const LeaseNode& node) {
        const bool is_silent =
            node.exchange.said(Verdict::Answer::unknown) && !node.exchange.verdict().in_reply;
        return node.answered() && !node.has_key() && !is_silent;
    });
}

/// Whether a plain SET was refused in the last try. That reply does not give the TTL of the holder's key.
[[nodiscard]] inline bool set_was_refused(const LeaseNodes& nodes) {
    return std::ranges::any_of(nodes, [](const LeaseNode& node) {
        return node.exchange.verb() == Verb::set && node.exchange.said(Verdict::Answer::no);
    });
}

/// Whether a refused round was a split vote: several clients tried at once, and none got a quorum. False if
/// one holder has a quorum. Only replies to claims identify holders. Without such replies, the vote counts as
/// split if any node granted the lock.
[[nodiscard]] inline bool vote_was_split(const LeaseNodes& nodes) {
    const auto names_holder = [](const LeaseNode& node) {
        const Verdict& verdict = node.exchange.verdict();
        return node.voted_no() && (verdict.holder != 0 || verdict.holder_is_earlier_round);
    };
    if (std::ranges::any_of(nodes, names_holder)) return holder_of_quorum(nodes) == 0;
    return count_nodes(nodes, &LeaseNode::voted_yes) != 0;
}

/// The remaining TTL of the holder that refuses us on the most nodes, if the replies give it. Other keys may
/// be left over from failed rounds, including our own.
[[nodiscard]] inline std::optional<Duration> holder_ttl(const std::vector<Verdict>& verdicts) {
    const Verdict* holder = nullptr;
    std::size_t most = 0;
    for (const Verdict& each : verdicts) {
        if (each.answer != Verdict::Answer::no || each.holder == 0) continue;
        const auto votes =
            algo::count_if(verdicts, [&](const Verdict& other) { return other.holder == each.holder; });
        const bool ends_sooner =
            holder != nullptr && votes == most && each.holder_ttl && each.holder_ttl < holder->holder_ttl;
        if (votes > most || ends_sooner) holder = &each;
        most = std::max(most, votes);
    }
    return holder != nullptr ? holder->holder_ttl : std::nullopt;
}

/// The most frequent error among the nodes without a definite reply. In a tie, the first one wins.
[[nodiscard]] inline Errc most_frequent_failure(const std::vector<Verdict>& verdicts) {
    std::size_t most = 0;
    Errc code = Errc::maybe_executed;
    for (const Verdict& each : verdicts) {
        const auto says_the_same = [&](const Verdict& other) {
            return !other.is_definite() && other.code == each.code;
        };
        const auto count = algo::count_if(verdicts, says_the_same);
        if (each.is_definite() || count <= most) continue;
        most = count;
        code = each.code;
    }
    return code;
}

/// The verdict on `node` for the last operation. An old yes does not count if its next request has stayed due, while
/// another node has been sent one.
[[nodiscard]] inline Verdict current_verdict(const LeaseNode& node, const LeaseNodes& nodes) {
    if (node.exchange.in_flight() && !node.has_key_too_late)
        return {.code = Errc::no_answer, .detail = words_of_open_request};
    const auto has_passed_it = [&](const LeaseNode& other) { return node.is_due(other.exchange.sent_at()); };
    if (node.exchange.said(Verdict::Answer::yes) && std::ranges::any_of(nodes, has_passed_it))
        return {.code = Errc::no_answer, .detail = "not asked, because earlier requests have no answer yet"};
    return node.exchange.verdict();
}

/// Combines the verdicts of several nodes into one that explains why an operation did not succeed.
[[nodiscard]] inline Verdict common_verdict(const LeaseNodes& nodes, std::size_t quorum) {
    std::vector<Verdict> all;
    for (const LeaseNode& node : nodes) {
        all.push_back(current_verdict(node, nodes));
        all.back().node = all.size() - 1;
    }
    const auto refused = [](const Verdict& each) { return each.answer == Verdict::Answer::no; };
    const auto failed_permanently = [](const Verdict& each) { return !each.is_definite() && each.permanent; };
    const std::size_t can_miss = nodes.size() - quorum;
    Verdict common{.code = most_frequent_failure(all)};
    if (algo::count_if(all, refused) > can_miss) {
        common.answer = Verdict::Answer::no;
        common.holder_ttl = holder_ttl(all);
    }
    const auto first = std::ranges::find(all, common.code, &Verdict::code);
    if (first != all.end()) common.code_word = first->code_word;
    common.permanent = algo::count_if(all, failed_permanently) > can_miss;
    common.nodes = std::make_shared<const std::vector<Verdict>>(std::move(all));
    return common;
}

}  // namespace kunci::detail::protocol
