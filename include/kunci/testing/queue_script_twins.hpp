#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/scripts/queue_scripts.hpp>
#include <kunci/testing/fencing_script_twins.hpp>
#include <kunci/testing/script_world.hpp>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>

// The Lua scripts for the queue of waiters, translated into C++. Their errors do not have the words and the
// line numbers of a real server's.

namespace kunci::testing::detail {

/// The part that both scripts have.
class QueueTwin {
  public:
    struct First {
        std::string name;
        double ttl;  // of a reservation for it
    };

    explicit QueueTwin(const ScriptWorld& lua)
        : order{"waiters-order" + std::string{slot_part(lua)}},
          alive{"waiters-alive" + std::string{slot_part(lua)}},
          now{time_of_server(lua)},
          lua_{lua} {}

    Reply call(std::string_view name, std::initializer_list<ScriptWorld::Value> values) const {
        return lua_.call(0, name, values);
    }

    void drop(std::string_view name) const {
        call("zrem", {order, name});
        call("hdel", {alive, name});
    }

    std::optional<First> tell_first(ScriptWorld::Value word, ScriptWorld::Value me) const {
        while (true) {
            const Reply first = call("zrange", {order, "0", "0"});
            if (first.elements().empty()) return std::nullopt;
            const std::string& name = first.elements().front().text();
            if (name == me) return First{name, lua_.number(0, 4)};
            const double ttl = reservation_ttl(name);
            if (ttl > 0 && (!word || is_told(*word, name))) return First{name, ttl};
            drop(name);
        }
    }

    std::optional<First> reserve(ScriptWorld::Value me) const {
        std::optional<First> first = tell_first("turn", me);
        if (!first) return first;
        call("set", {lua_.key(1), first->name, "px", lua_argument(first->ttl)});
        drop(first->name);
        tell_first("first", me);
        return first;
    }

    void mark() const {
        const std::int64_t left = call("pttl", {order}).integer();
        left > 0 ? call("set", {lua_.key(2), "1", "px", std::to_string(left)}) : call("del", {lua_.key(2)});
    }

    [[nodiscard]] double new_ticket() const {
        const Reply last = call("zrange", {order, "-1", "-1", "withscores"});
        return (std::max)(now, (last.elements().empty() ? 0 : number_in(last.elements()[1])) + 1);
    }

    [[nodiscard]] static double number_in(const Reply& reply) {
        return ScriptWorld::to_number(reply.text()).value_or(0);
    }

    const std::string order;
    const std::string alive;
    const double now;

  private:
    [[nodiscard]] static std::string_view slot_part(const ScriptWorld& lua) {
        const std::string_view mark = lua.key(2).value_or("");
        return mark.substr(std::min<std::size_t>(7, mark.size()));
    }

    /// Zero or less if the waiter is overdue.
    [[nodiscard]] double reservation_ttl(const std::string& name) const {
        const std::string both = call("hget", {alive, name}).text();
        const std::size_t space = (std::min)(both.find(' '), both.size());
        const double left = ScriptWorld::to_number(both.substr(0, space)).value_or(0) - now;
        return (std::min)(ScriptWorld::to_number(both.substr(space)).value_or(0), std::ceil(left / 1000));
    }
    [[nodiscard]] bool is_told(std::string_view word, const std::string& name) const {
        const std::string channel = "kunci:" + name.substr(0, 16);
        const std::string message = std::string{word} + ' ' + name + ' ' + std::string{*lua_.key(1)};
        return call("publish", {channel, message}).integer() > 0;
    }

    const ScriptWorld& lua_;
};

inline Reply queue_up_twin(const ScriptWorld& lua) {
    const ScriptWorld::Value me = lua.argument(1);
    double ticket = lua.number(2, 2);
    const double span = lua.number(2, 3);
    const auto reply = [&](bool is_turn, bool was_queued, std::int64_t ahead, std::int64_t ttl) {
        return Reply::array({Reply::integer(is_turn), Reply::integer(was_queued), Reply::integer(ahead),
                             lua_integer(ticket), Reply::integer(ttl)});
    };
    const Reply owner = lua.try_call("get", {lua.key(1)});
    if (holds(owner, me)) return reply(true, false, 0, -2);
    const QueueTwin queue{lua};
    const Reply known = queue.call("zscore", {queue.order, me});
    const bool was_queued = !known.is(Reply::Kind::nil);
    if (ticket == 0) ticket = was_queued ? QueueTwin::number_in(known) : queue.new_ticket();
    const std::string left = lua_argument((std::max)(span, lua.call_number(0, "pttl", {queue.order})));
    queue.call("hset",
               {queue.alive, me, lua_whole(queue.now + span * 1000) + ' ' + lua_whole(lua.number(0, 4))});
    queue.call("pexpire", {queue.alive, left});
    queue.call("zadd", {queue.order, lua_argument(ticket), me});
    queue.call("pexpire", {queue.order, left});
    const bool is_free = owner.is(Reply::Kind::nil);
    const auto first = is_free ? queue.reserve(me) : queue.tell_first(std::nullopt, me);
    queue.mark();
    if (is_free && first->name == me) return reply(true, was_queued, 0, -2);
    return reply(false, was_queued, queue.call("zrank", {queue.order, me}).integer(),
                 queue.call("pttl", {lua.key(1)}).integer());
}

/// The function that `hand_over` runs with `pcall`. Returns whether it has reserved the lock.
[[nodiscard]] inline bool pass_on(const ScriptWorld& lua, bool has_released, bool was_free) {
    const QueueTwin queue{lua};
    const std::string_view me = *lua.argument(1);
    const bool was_first = !has_released && queue.call("zrank", {queue.order, me}) == Reply::integer(0);
    if (!has_released) queue.drop(me);
    const bool is_reserved = (has_released || was_free) && queue.reserve(std::nullopt);
    if (was_first && !was_free) queue.tell_first("first", std::nullopt);
    queue.mark();
    return is_reserved;
}

inline Reply hand_over_twin(const ScriptWorld& lua) {
    const Reply owner = lua.call(2, "get", {lua.key(1)});
    const bool is_ours = holds(owner, lua.argument(1));
    if (is_ours && lua.call(4, "del", {lua.key(1), lua.key(2)}).integer() == 1) return Reply::integer(1);
    if (!is_ours && !is_waiter(lua.argument(1).value_or(""))) return Reply::integer(0);
    bool is_reserved = false;
    try {
        is_reserved = pass_on(lua, is_ours, owner.is(Reply::Kind::nil));
    } catch (const ScriptError&) {  // NOLINT(bugprone-empty-catch): the script ignores it
    }
    return Reply::integer(!is_ours ? 0 : is_reserved ? 2 : 1);
}

}  // namespace kunci::testing::detail
