#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/testing/command_table.hpp>
#include <kunci/testing/keyspace.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

// The model server's commands for the queue of waiters and for groups. Scores are integers.

namespace kunci::testing::detail {

enum class Collection { hash, sorted_set };

/// Returns `use(fields)` for the key of the command, or an error if that key has another type. A missing key
/// counts as empty, and an empty one is removed.
template <typename Use>
[[nodiscard]] Reply with_fields(const Invocation& call, Collection kind, Use use) {
    const bool is_sorted_set = kind == Collection::sorted_set;
    if (call.find(call[1]) == nullptr) call.server.keys.put(call[1], {Keyspace::Hash{}, {}, is_sorted_set});
    Keyspace::Entry& entry = *call.find(call[1]);
    auto* fields = std::get_if<Keyspace::Hash>(&entry.value);
    if (fields == nullptr || entry.is_sorted_set != is_sorted_set) return errors::wrong_type();
    Reply reply = use(*fields);
    if (fields->empty()) call.server.keys.erase(call[1], call.now_ms());
    return reply;
}

/// HGET and ZSCORE.
template <Collection kind>
Reply get_field(const Invocation& call) {
    return with_fields(call, kind, [&](const Keyspace::Hash& fields) {
        const auto found = fields.find(call[2]);
        return found == fields.end() ? Reply::nil() : Reply::string(found->second);
    });
}

/// HDEL and ZREM.
template <Collection kind>
Reply remove_field(const Invocation& call) {
    return with_fields(call, kind, [&](Keyspace::Hash& fields) {
        std::size_t count = 0;
        for (const std::string_view field : call.arguments.subspan(2))
            count += fields.erase(std::string{field});
        return Reply::integer(static_cast<std::int64_t>(count));
    });
}

inline Reply zadd(const Invocation& call) {
    const bool only_if_present = is_word(call[2], "xx");
    const Arguments pairs = call.arguments.subspan(only_if_present ? 3 : 2);
    for (std::size_t i = 0; i + 1 < pairs.size(); i += 2) {
        if (!to_integer(pairs[i])) return errors::beyond_the_model("scores other than integers");
    }
    if (pairs.size() % 2 == 1) return errors::syntax();
    return with_fields(call, Collection::sorted_set, [&](Keyspace::Hash& scores) {
        std::int64_t added = 0;
        for (std::size_t i = 0; i < pairs.size(); i += 2) {
            if (only_if_present && !scores.contains(pairs[i + 1])) continue;
            added += scores.insert_or_assign(std::string{pairs[i + 1]}, std::string{pairs[i]}).second ? 1 : 0;
        }
        return Reply::integer(added);
    });
}

/// A score and its member.
using Scored = std::pair<std::int64_t, std::string_view>;

[[nodiscard]] inline std::vector<Scored> in_order(const Keyspace::Hash& scores) {
    std::vector<Scored> members;
    for (const auto& [member, score] : scores) members.emplace_back(to_integer(score).value_or(0), member);
    std::ranges::sort(members);
    return members;
}

inline Reply zrank(const Invocation& call) {
    return with_fields(call, Collection::sorted_set, [&](const Keyspace::Hash& scores) {
        const std::vector<Scored> members = in_order(scores);
        const auto found = std::ranges::find(members, call[2], &Scored::second);
        return found == members.end() ? Reply::nil() : Reply::integer(found - members.begin());
    });
}

/// Returns the members from the rank `first` to the rank `last`, as far as they exist.
[[nodiscard]] inline Reply listed(const std::vector<Scored>& members, std::int64_t first, std::int64_t last,
                                  bool with_scores) {
    std::vector<Reply> found;
    std::int64_t rank = -1;
    for (const auto& [score, member] : members) {
        if (++rank < first || rank > last) continue;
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
    return with_fields(call, Collection::sorted_set, [&](const Keyspace::Hash& scores) {
        const auto size = static_cast<std::int64_t>(scores.size());
        const auto from_front = [size](std::int64_t index) { return index < 0 ? index + size : index; };
        return listed(in_order(scores), from_front(*start), from_front(*stop), with_scores);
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
    return with_fields(call, Collection::sorted_set, [&](const Keyspace::Hash& scores) {
        std::vector<Scored> members = in_order(scores);
        std::erase_if(members, [&](const Scored& each) { return each.first < *least || each.first > *most; });
        return use(members);
    });
}

inline Reply zcount(const Invocation& call) {
    return with_members_in_bounds(call, [](const std::vector<Scored>& members) {
        return Reply::integer(static_cast<std::int64_t>(members.size()));
    });
}

/// Its options are WITHSCORES and LIMIT with the offset 0, in this order.
inline Reply zrangebyscore(const Invocation& call) {
    const bool with_scores = call.size() > 4 && is_word(call[4], "withscores");
    const Arguments limit = call.arguments.subspan(with_scores ? 5 : 4);
    const bool is_limit = limit.size() == 3 && is_word(limit[0], "limit") && limit[1] == "0";
    if (!limit.empty() && !is_limit) return errors::beyond_the_model("ZRANGEBYSCORE with these options");
    const std::optional<std::int64_t> count = is_limit ? to_integer(limit[2]) : -1;
    if (!count) return errors::not_an_integer();
    return with_members_in_bounds(call, [&](const std::vector<Scored>& members) {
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
