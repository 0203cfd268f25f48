#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/testing/command_table.hpp>
#include <kunci/testing/keyspace.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

// The model server's commands for the queue of waiters and for groups. Scores are integers.

namespace kunci::testing::detail {

enum class Collection { hash, sorted_set };
using Members = std::span<const Scored>;

[[nodiscard]] inline Scored scored(const Keyspace::Hash::value_type& field) {
    return {to_integer(field.second).value_or(0), field.first};
}

/// Returns `use(fields, ranking)` for the key of the command, or an error if that key has another type. A missing
/// key counts as empty, and an empty one is removed.
template <typename Use>
[[nodiscard]] Reply with_fields(const Invocation& call, Collection kind, Use use) {
    const bool is_sorted_set = kind == Collection::sorted_set;
    if (call.find(call[1]) == nullptr) call.server.keys.put(call[1], {Keyspace::Hash{}, {}, is_sorted_set});
    Keyspace::Entry& entry = *call.find(call[1]);
    auto* fields = std::get_if<Keyspace::Hash>(&entry.value);
    if (fields == nullptr || entry.is_sorted_set != is_sorted_set) return errors::wrong_type();
    if (is_sorted_set && entry.ranking.size() != fields->size()) {  // after a copy, or a failed allocation
        entry.ranking.clear();
        for (const auto& field : *fields) entry.ranking.push_back(scored(field));
        std::ranges::sort(entry.ranking);
    }
    Reply reply = use(*fields, entry.ranking);
    if (fields->empty()) call.server.keys.erase(call[1], call.now_ms());
    return reply;
}

/// HGET and ZSCORE.
template <Collection kind>
Reply get_field(const Invocation& call) {
    return with_fields(call, kind, [&](const Keyspace::Hash& fields, const Ranking&) {
        const auto found = fields.find(call[2]);
        return found == fields.end() ? Reply::nil() : Reply::string(found->second);
    });
}

inline bool erase_field(Keyspace::Hash& fields, Ranking& ranking, std::string_view field) {
    const auto found = fields.find(field);
    if (found == fields.end()) return false;
    if (!ranking.empty()) ranking.erase(std::ranges::lower_bound(ranking, scored(*found)));
    fields.erase(found);
    return true;
}

/// HDEL and ZREM.
template <Collection kind>
Reply remove_field(const Invocation& call) {
    return with_fields(call, kind, [&](Keyspace::Hash& fields, Ranking& ranking) {
        const auto erase = [&](std::string_view field) { return erase_field(fields, ranking, field); };
        return Reply::integer(std::ranges::count_if(call.arguments.subspan(2), erase));
    });
}

inline Reply zadd(const Invocation& call) {
    const bool only_if_present = is_word(call[2], "xx");
    const Arguments pairs = call.arguments.subspan(only_if_present ? 3 : 2);
    for (std::size_t i = 0; i + 1 < pairs.size(); i += 2) {
        if (!to_integer(pairs[i])) return errors::beyond_the_model("scores other than integers");
    }
    if (pairs.size() % 2 == 1) return errors::syntax();
    return with_fields(call, Collection::sorted_set, [&](Keyspace::Hash& scores, Ranking& ranking) {
        const std::int64_t before = std::ssize(scores);
        for (std::size_t i = 0; i < pairs.size(); i += 2) {
            if (only_if_present && !scores.contains(pairs[i + 1])) continue;
            erase_field(scores, ranking, pairs[i + 1]);
            const Scored added = scored(*scores.emplace(pairs[i + 1], pairs[i]).first);
            ranking.insert(std::ranges::lower_bound(ranking, added), added);
        }
        return Reply::integer(std::ssize(scores) - before);
    });
}

inline Reply zrank(const Invocation& call) {
    return with_fields(call, Collection::sorted_set, [&](const auto& scores, const Ranking& ranking) {
        const auto found = scores.find(call[2]);
        if (found == scores.end()) return Reply::nil();
        return Reply::integer(std::ranges::lower_bound(ranking, scored(*found)) - ranking.begin());
    });
}

/// Returns the members from the rank `first` to the rank `last`, as far as they exist.
[[nodiscard]] inline Reply listed(Members members, std::int64_t first, std::int64_t last, bool with_scores) {
    std::vector<Reply> found;
    for (auto rank = std::max<std::int64_t>(first, 0); rank <= last && rank < std::ssize(members); ++rank) {
        const auto& [score, member] = members[static_cast<std::size_t>(rank)];
        found.push_back(Reply::string(std::string{member}));
        if (with_scores) found.push_back(Reply::string(std::to_string(score)));
    }
    return Reply::array(std::move(found));
}

inline Reply zrange(const Invocation& call) {
    const bool with_scores = call.size() == 5 && is_word(call[4], "withscores");
    if (call.size() > 4 && !with_scores) return errors::beyond_the_model("ZRANGE with these options");
    const std::optional<std::int64_t> start = to_integer(call[2]);
    const std::optional<std::int64_t> stop = to_integer(call[3]);
    if (!start || !stop) return errors::not_an_integer();
    return with_fields(call, Collection::sorted_set, [&](const Keyspace::Hash&, const Ranking& ranking) {
        const auto from_front = [&](std::int64_t at) { return at < 0 ? at + std::ssize(ranking) : at; };
        return listed(ranking, from_front(*start), from_front(*stop), with_scores);
    });
}

[[nodiscard]] inline std::optional<std::int64_t> to_bound(std::string_view text) {
    if (is_word(text, "-inf")) return INT64_MIN;
    return is_word(text, "+inf") ? std::optional<std::int64_t>{INT64_MAX} : to_integer(text);
}

/// Returns `use(members)` for the members whose scores are within the two bounds that follow the key.
template <typename Use>
[[nodiscard]] Reply with_members_in_bounds(const Invocation& call, Use use) {
    const std::optional<std::int64_t> least = to_bound(call[2]);
    const std::optional<std::int64_t> most = to_bound(call[3]);
    if (!least || !most) return errors::beyond_the_model("bounds other than integers, -inf and +inf");
    return with_fields(call, Collection::sorted_set, [&](const Keyspace::Hash&, const Ranking& ranking) {
        const auto first = std::ranges::lower_bound(ranking, *least, {}, &Scored::score);
        return use({first, std::ranges::upper_bound(first, ranking.end(), *most, {}, &Scored::score)});
    });
}

inline Reply zcount(const Invocation& call) {
    return with_members_in_bounds(call, [](Members members) { return Reply::integer(std::ssize(members)); });
}

/// Its options are WITHSCORES and LIMIT with the offset 0, in this order.
inline Reply zrangebyscore(const Invocation& call) {
    const bool with_scores = call.size() > 4 && is_word(call[4], "withscores");
    const Arguments limit = call.arguments.subspan(with_scores ? 5 : 4);
    const bool is_limit = limit.size() == 3 && is_word(limit[0], "limit") && limit[1] == "0";
    if (!limit.empty() && !is_limit) return errors::beyond_the_model("ZRANGEBYSCORE with these options");
    const std::optional<std::int64_t> count = is_limit ? to_integer(limit[2]) : -1;
    if (!count) return errors::not_an_integer();
    return with_members_in_bounds(call, [&](Members members) {
        return listed(members, 0, *count < 0 ? INT64_MAX : *count - 1, with_scores);
    });
}

inline Reply publish(const Invocation& call) {
    return Reply::integer(call.audience != nullptr ? call.audience->publish(call[1], call[2]) : 0);
}

inline constexpr std::array<CommandRow, 10> queue_commands{{
    {"hget", 3, get_field<Collection::hash>},
    {"hdel", -3, remove_field<Collection::hash>},
    {"zscore", 3, get_field<Collection::sorted_set>},
    {"zrem", -3, remove_field<Collection::sorted_set>},
    {"zadd", -4, zadd},
    {"zrank", 3, zrank},
    {"zrange", -4, zrange},
    {"zrangebyscore", -4, zrangebyscore},
    {"zcount", 4, zcount},
    {"publish", 3, publish},
}};

}  // namespace kunci::testing::detail
