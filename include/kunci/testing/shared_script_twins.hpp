#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/queue_functions.hpp>
#include <kunci/testing/fencing_script_twins.hpp>
#include <kunci/testing/group_twin.hpp>
#include <kunci/testing/queue_script_twins.hpp>
#include <kunci/testing/queue_twin.hpp>
#include <kunci/testing/script_world.hpp>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <initializer_list>
#include <optional>
#include <string>
#include <utility>
#include <vector>

// The Lua scripts for shared locks, translated into C++.

namespace kunci::testing::detail {

/// One run of `shared_claim`. It leaves out the tests of the server, which the model passes.
class SharedClaimTwin {
  public:
    explicit SharedClaimTwin(const ScriptWorld& lua) : lua_{lua} {}

    [[nodiscard]] Reply run() {
        group_.remove_dead();
        const ScriptWorld::Number left = group_.left_of(token_);
        const std::string place = lua_.argument(4) != "0"
                                      ? stand_in(kunci::detail::without_label(token_), scripts::waiter_suffix)
                                      : "";
        const bool heeds_queue = !left && lua_.key(4) && (!group_.left_of(place) || group_.fits(token_));
        const double plan_left =
            heeds_queue && group_.is_free() ? lua_.call_number("pttl", {lua_.key(4)}) : 0;
        bool must_wait = false;
        try {
            must_wait = heeds_queue && is_behind(group_.first_end() || plan_left > QueueTwin::gap_length);
        } catch (const ScriptError&) {  // NOLINT(bugprone-empty-catch): the script ignores it
        }
        const bool has_turn = group_.left_of(place).has_value();
        if (!left && !has_turn && (must_wait || !group_.fits(token_))) return refusal();
        const std::size_t last_key = lua_.key(4) ? 5 : 2;
        const std::size_t counter = lua_.key(last_key) ? last_key : 0;  // its index in KEYS
        const double now = time_of_server(lua_);
        const Reply drawn = lua_.call("zrangebyscore", {lua_.key(1), "0", "0"});
        const bool draws = counter != 0 && drawn.elements().empty();
        double number = drawn.elements().empty() ? 0 : QueueTwin::number_in(drawn.elements()[0].text());
        if (draws) number = draw_number(lua_, counter, 1, now);

        const double permits = std::max(group_.free_permits(token_) - (left || has_turn ? 0 : 1), 0.0);
        group_.put(token_, group_.ms + std::max(left.value_or(0), ttl_));
        if (has_turn) group_.remove(place);
        if (plan_left > 0 && plan_left <= QueueTwin::gap_length)
            lua_.call("pexpire",
                      {lua_.key(4), lua_argument(constant(scripts::gap_constants, "PLAN_LIFE_MS"))});
        if (counter == 0) return grant({1, left.value_or(-2), permits});
        if (draws) set_counter(lua_, counter, ttl_ + retention_in(lua_, 6), number, now);
        lua_.call("zadd", {lua_.key(1), "0", lua_whole(number)});
        return grant({1, left.value_or(-2), number, now, permits});
    }

  private:
    [[nodiscard]] bool is_behind(bool has_gaps) {
        const bool can_wait = lua_.argument(3) == "waits";
        const bool others_wait = holds(lua_.try_call("get", {lua_.key(2)}), "1");
        const bool heeds_gap = can_wait && has_gaps;
        if (!others_wait && !heeds_gap) return false;
        GroupQueueTwin queue{lua_, group_};
        others_wait ? static_cast<void>(queue.let_in(std::nullopt, token_)) : queue.review_gap();
        const auto first = others_wait ? queue.name_at(0) : std::nullopt;
        if (!first) return heeds_gap && group_.fits(token_) && queue.is_closed(!group_.first_end());
        const bool passes = !can_wait && group_.fits(*first);
        if (can_wait || lua_.argument(3) == "hurries") return !passes;
        if (!passes || !group_.fits(token_)) {
            queue.want_gaps(of_closing("AFTER_INTENT_MS"));
        } else if (group_.limit_for(token_) < unlimited || limit_of(*first) == 1) {
            queue.note_holder();
        }
        return !passes;
    }

    [[nodiscard]] static Reply grant(std::initializer_list<double> numbers) {
        std::vector<Reply> parts;
        for (const double each : numbers) {
            if (each < unlimited) parts.push_back(lua_integer(each));
        }
        return Reply::array(std::move(parts));
    }

    [[nodiscard]] Reply refusal() const {
        const std::string owner = group_.owner.value_or("");
        return Reply::array({Reply::integer(0), lua_integer(group_.next_end()),
                             Reply::integer(owner.empty() ? 1 : scripts::holder_digest(owner)),
                             Reply::integer(group_.fits(token_) ? 1 : 0)});
    }

    const ScriptWorld& lua_;
    const std::string token_{lua_.argument(1).value_or("")};
    const double ttl_ = lua_.number(2);
    GroupTwin group_{lua_};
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
    const double later = std::max(ends, ms + ttl);
    const double last = score_in(lua.call("zrange", {lua.key(1), "-1", "-1", "withscores"})).value_or(0);
    lua.call("pexpire", {lua.key(1), lua_whole(std::max(later, last) - ms)});
    lua.call("zadd", {lua.key(1), "xx", lua_argument(later), lua.argument(1)});
    return lua_integer(ends - ms);
}

/// The function that `shared_release` runs with `pcall`. Returns false if it has failed.
[[nodiscard]] inline bool move_queue_of_group(const ScriptWorld& lua, GroupTwin& group,
                                              const std::string& token, bool leaves, bool ended_last) {
    try {
        group.remove_dead();
        GroupQueueTwin queue{lua, group};
        const bool has_news = (leaves && queue.name_at(0) == token) || (ended_last && group.first_end());
        if (leaves) queue.drop(token);
        if (queue.let_in(std::nullopt)) return true;
        if (has_news) queue.call_first(std::nullopt);
        if (leaves || has_news) queue.set_mark();
        return true;
    } catch (const ScriptError&) {
        return false;
    }
}

inline Reply shared_release_twin(const ScriptWorld& lua) {
    const std::string token{lua.argument(1).value_or("")};
    GroupTwin group{lua};
    const bool has_held = group.left_of(token).has_value();
    const bool was_member = lua.try_call("zscore", {lua.key(1), token}).is(Reply::Kind::string);
    const bool ended_last = has_held && group.ends_with(token);
    if (has_held && lua.argument(2)) group.put(stand_in(token, "/released"), group.ms + lua.number(2));
    const bool leaves = !has_held && scripts::is_name_of_waiter(token);
    if (!group.owner) group.remove(leaves ? place_of(token) : token);
    bool has_waiter = lua.key(2) && holds(lua.try_call("get", {lua.key(2)}), "1");
    if (has_waiter) {
        has_waiter = move_queue_of_group(lua, group, token, leaves, ended_last);
    } else if (was_member && lua.key(4) && !lua.argument(2) && group.is_free()) {
        const double quiet = QueueTwin::number_in(lua.try_call("hget", {lua.key(4), "quiet"}).text());
        const double life = std::max(QueueTwin::gap_length, std::floor(quiet / 1000 - group.ms));
        lua.call("pexpire", {lua.key(4), lua_argument(life)});
    }
    return Reply::integer(!has_held ? 0 : has_waiter ? 2 : 1);
}

inline Reply shared_queue_up_twin(const ScriptWorld& lua) {
    const std::string place = place_of(lua.argument(1).value_or(""));
    GroupTwin group{lua};
    group.remove_dead();
    WaiterTwin waiter{lua, group.is_free(), true};
    if (const ScriptWorld::Number left = group.left_of(place)) {
        group.put(place, group.ms + std::max(*left, lua.number(4)));
        return waiter.turn();
    }
    GroupQueueTwin queue{lua, group};
    if (!waiter.take_place(queue)) return waiter.no_place();
    if (group.owner) queue.note_holder();
    queue.let_in(lua.argument(1));
    if (group.left_of(place)) return waiter.turn();
    const double closed_for = queue.time_to_empty();
    return waiter.reply_to_waiter(queue,
                                  closed_for > 0 ? std::min(closed_for, group.next_end()) : group.next_end());
}

}  // namespace kunci::testing::detail
