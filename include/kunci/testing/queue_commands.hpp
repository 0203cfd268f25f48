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

// The model server's commands for the queue of waiters. Each takes one field or member. Scores are integers.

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
        return Reply::integer(static_cast<std::int64_t>(fields.erase(std::string{call[2]})));
    });
}

inline Reply zadd(const Invocation& call) {
    if (!to_integer(call[2])) return errors::beyond_the_model("scores other than integers");
    return with_fields(call, Collection::sorted_set, [&](Keyspace::Hash& scores) {
        return Reply::integer(scores.insert_or_assign(std::string{call[3]}, std::string{call[2]}).second);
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

inline Reply zrange(const Invocation& call) {
    const bool with_scores = call.size() == 5 && is_word(call[4], "withscores");
    if (call.size() > 4 && !with_scores) return errors::beyond_the_model("ZRANGE with these options");
    const std::optional<std::int64_t> start = to_integer(call[2]);
    const std::optional<std::int64_t> stop = to_integer(call[3]);
    if (!start || !stop) return errors::not_an_integer();
    return with_fields(call, Collection::sorted_set, [&](const Keyspace::Hash& scores) {
        const auto size = static_cast<std::int64_t>(scores.size());
        const auto from_front = [size](std::int64_t index) { return index < 0 ? index + size : index; };
        std::vector<Reply> found;
        std::int64_t rank = -1;
        for (const auto& [score, member] : in_order(scores)) {
            if (++rank < from_front(*start) || rank > from_front(*stop)) continue;
            found.push_back(Reply::string(std::string{member}));
            if (with_scores) found.push_back(Reply::string(std::to_string(score)));
        }
        return Reply::array(std::move(found));
    });
}

inline Reply publish(const Invocation& call) {
    return Reply::integer(call.audience != nullptr ? call.audience->publish(call[1], call[2]) : 0);
}

inline constexpr std::array<CommandRow, 8> queue_commands{{
    {"hget", 3, get_field<Collection::hash>},
    {"hdel", 3, remove_field<Collection::hash>},
    {"zscore", 3, get_field<Collection::sorted_set>},
    {"zrem", 3, remove_field<Collection::sorted_set>},
    {"zadd", 4, zadd},
    {"zrank", 3, zrank},
    {"zrange", -4, zrange},
    {"publish", 3, publish},
}};

}  // namespace kunci::testing::detail
