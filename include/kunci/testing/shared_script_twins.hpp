#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/scripts/lock_scripts.hpp>
#include <kunci/scripts/queue_scripts.hpp>
#include <kunci/testing/fencing_script_twins.hpp>
#include <kunci/testing/group_twin.hpp>
#include <kunci/testing/queue_script_twins.hpp>
#include <kunci/testing/queue_twin.hpp>
#include <kunci/testing/script_world.hpp>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <optional>
#include <string>

// The Lua scripts for shared locks, translated into C++.

namespace kunci::testing::detail {

/// One run of `shared_claim`. It leaves out the test for a server on which SET NX overwrites a sorted set.
class SharedClaimTwin {
  public:
    explicit SharedClaimTwin(const ScriptWorld& lua) : lua_{lua} {}

    [[nodiscard]] Reply run() {
        if (!left_ && lua_.key(4)) {
            try {
                ask_queue();
            } catch (const ScriptError&) {  // NOLINT(bugprone-empty-catch): the script ignores it
            }
        }
        const std::string place = stand_in(token_, scripts::waiter_suffix);
        const bool has_turn = group_.left_of(place) && group_.remove(place);
        if (has_turn) group_.set_expiry();
        if (!left_ && !group_.fits(token_)) return refusal(false);
        if (!left_ && is_behind_ && !has_turn) return refusal(true);
        if (lua_.key(5)) return admit_fenced(5);
        if (lua_.key(2) && !lua_.key(4)) return admit_fenced(2);
        return Reply::array({Reply::integer(1), admit()});
    }

  private:
    void ask_queue() {
        const bool can_wait = lua_.argument(3) == "1";
        const bool others_wait = holds(lua_.try_call("get", {lua_.key(2)}), "1");
        const bool joins_group = can_wait && group_.first_end();
        if (!others_wait && !joins_group) return;
        GroupQueueTwin queue{lua_, group_};
        if (others_wait) queue.let_in(std::nullopt, group_.fits(token_));
        if (const auto first = others_wait ? queue.name_at(0) : std::nullopt) {
            is_behind_ = can_wait || !group_.fits(*first);
            if (!is_behind_ && group_.fits(token_)) queue.note_holder();
        } else if (joins_group && group_.fits(token_)) {
            is_behind_ = queue.is_closed(false);
            if (lua_.call_number("pttl", {queue.alive}) < 2000) queue.call("pexpire", {queue.alive, "3000"});
        }
    }

    [[nodiscard]] Reply refusal(bool has_room) const {
        const std::string owner = group_.owner.value_or("");
        return Reply::array({Reply::integer(0), lua_integer(group_.next_end()),
                             Reply::integer(owner.empty() ? 1 : scripts::holder_digest(owner)),
                             Reply::integer(has_room ? 1 : 0)});
    }

    /// Returns the token's ttl before.
    [[nodiscard]] Reply admit() const {
        group_.put(token_, group_.ms + (std::max)(left_.value_or(0), ttl_));
        return lua_integer(left_.value_or(-2));
    }

    /// `counter`: its index in KEYS.
    [[nodiscard]] Reply admit_fenced(std::size_t counter) const {
        const double now = time_of_server(lua_);
        const Reply drawn = lua_.call("zrangebyscore", {lua_.key(1), "0", "0"});
        ScriptWorld::Number number =
            ScriptWorld::to_number(drawn.elements().empty() ? "" : drawn.elements()[0].text());
        if (!number) {
            const std::optional<double> last = last_of_counter(lua_, counter);
            if (!last) return counter_is_no_number();
            number = (std::max)(now, *last + 1);
            if (*number > largest_number) return number_too_large();
            const std::string life = lua_whole(ttl_ + 86400000 + std::floor((*number - now) / 1000));
            lua_.call("set", {lua_.key(counter), lua_whole(*number), "px", life});
            lua_.call("zadd", {lua_.key(1), "0", lua_whole(*number)});
        }
        return Reply::array({Reply::integer(1), admit(), lua_integer(*number), lua_integer(now)});
    }

    const ScriptWorld& lua_;
    const std::string token_{lua_.argument(1).value_or("")};
    const double ttl_ = lua_.number(2);
    GroupTwin group_{lua_};
    const ScriptWorld::Number left_ = group_.left_of(token_);
    bool is_behind_ = false;
};

inline Reply shared_claim_twin(const ScriptWorld& lua) {
    return lua.number(2) < 1 ? ttl_too_short() : SharedClaimTwin{lua}.run();
}

inline Reply shared_refresh_twin(const ScriptWorld& lua) {
    const double ttl = lua.number(2);
    if (ttl < 1) return ttl_too_short();
    if (lua.call("type", {lua.key(1)}).text() != "zset") return Reply::integer(-2);
    const double ms = std::floor(time_of_server(lua) / 1000);
    const double ends = QueueTwin::number_in(lua.call("zscore", {lua.key(1), lua.argument(1)}).text());
    if (ends <= ms) return Reply::integer(-2);
    const double later = (std::max)(ends, ms + ttl);
    const double last = score_in(lua.call("zrange", {lua.key(1), "-1", "-1", "withscores"})).value_or(0);
    lua.call("pexpire", {lua.key(1), lua_whole((std::max)(later, last) - ms)});
    lua.call("zadd", {lua.key(1), "xx", lua_argument(later), lua.argument(1)});
    return lua_integer(ends - ms);
}

/// The function that `shared_release` runs with `pcall`. Returns false if it has failed.
[[nodiscard]] inline bool move_queue_of_group(const ScriptWorld& lua, GroupTwin& group,
                                              const std::string& token, bool ended_last) {
    try {
        GroupQueueTwin queue{lua, group};
        const bool leaves = token.ends_with(scripts::waiter_suffix);
        const bool has_news = (leaves && queue.name_at(0) == token) || (ended_last && group.first_end());
        if (leaves) queue.drop(token);
        if (has_news) queue.call_first(std::nullopt);
        if (leaves || has_news) queue.set_mark();
        queue.let_in(std::nullopt);
        return true;
    } catch (const ScriptError&) {
        return false;
    }
}

inline Reply shared_release_twin(const ScriptWorld& lua) {
    const std::string token{lua.argument(1).value_or("")};
    GroupTwin group{lua};
    const bool has_held = group.left_of(token).has_value();
    const bool ended_last = has_held && group.ends_with(token);
    const bool is_name = token.ends_with(scripts::waiter_suffix);
    if (!group.owner && (group.remove(token) || (is_name && group.remove(place_of(token))))) {
        if (has_held && lua.argument(2)) {
            group.put(stand_in(token, "/released"), group.ms + lua.number(2));
        } else {
            group.set_expiry();
        }
    }
    bool has_waiter = lua.key(2) && holds(lua.try_call("get", {lua.key(2)}), "1");
    if (has_waiter) {
        has_waiter = move_queue_of_group(lua, group, token, ended_last);
    } else if (lua.key(4) && has_held && !group.first_end()) {
        lua.call("pexpire", {lua.key(4), "5"});
    }
    return Reply::integer(!has_held ? 0 : has_waiter ? 2 : 1);
}

inline Reply shared_queue_up_twin(const ScriptWorld& lua) {
    const std::string place = place_of(lua.argument(1).value_or(""));
    GroupTwin group{lua};
    WaiterTwin waiter{lua, group.is_free(), true};
    if (group.left_of(place)) {
        group.put(place, group.ms + lua.number(4));
        return waiter.turn();
    }
    GroupQueueTwin queue{lua, group};
    if (!waiter.take_place(queue)) return waiter.no_place();
    if (group.owner) queue.note_holder();
    queue.let_in(lua.argument(1));
    if (group.left_of(place)) return waiter.turn();
    const double closed_for = queue.time_to_empty();
    return waiter.reply_to_waiter(
        queue, closed_for > 0 ? (std::min)(closed_for, group.next_end()) : group.next_end());
}

}  // namespace kunci::testing::detail
