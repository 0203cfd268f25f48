#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/scripts/queue_scripts.hpp>
#include <kunci/scripts/sha1.hpp>
#include <kunci/testing/fencing_script_twins.hpp>
#include <kunci/testing/queue_twin.hpp>
#include <kunci/testing/script_world.hpp>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <initializer_list>
#include <limits>
#include <optional>
#include <string>
#include <string_view>

// The Lua functions that the scripts of shared locks are made of, translated into C++.

namespace kunci::testing::detail {

inline constexpr double unlimited = std::numeric_limits<double>::infinity();

/// Returns "*" and the digits behind it. Empty if `name` has no star behind its hexadecimal digits.
[[nodiscard]] inline std::string_view kind_in(std::string_view name) {
    const std::size_t star = name.find_first_not_of("0123456789abcdefABCDEF");
    if (star == 0 || star == std::string_view::npos || name[star] != '*') return {};
    return name.substr(star, name.find_first_not_of("0123456789", star + 1) - star);
}

[[nodiscard]] inline double limit_of(std::string_view name) {
    const std::string_view kind = kind_in(name);
    return kind.empty() ? 1 : ScriptWorld::to_number(kind.substr(1)).value_or(unlimited);
}

/// Returns the member that stands for a waiter's reservation.
[[nodiscard]] inline std::string place_of(std::string_view waiter) {
    return std::string{waiter.substr(std::min<std::size_t>(16, waiter.size()))};
}

[[nodiscard]] inline std::string stand_in(std::string_view token, std::string_view word) {
    if (kind_in(token).empty()) throw ScriptError{"ERR user_script: attempt to concatenate a nil value"};
    return std::string{scripts::sha1_hex(token).data(), 16}.append(kind_in(token)).append(word);
}

/// Returns the score of the one member in `found`, a reply with scores.
[[nodiscard]] inline ScriptWorld::Number score_in(const Reply& found) {
    return found.elements().empty() ? std::nullopt : ScriptWorld::to_number(found.elements()[1].text());
}

/// `group_functions`. As there, its start removes dead members, or turns a reservation into a member.
class GroupTwin {
  public:
    static constexpr double limit_offset = 2147483648.0;     // 2^31
    static constexpr double start_offset = 8796093022208.0;  // 2^43

    explicit GroupTwin(const ScriptWorld& lua) : ms{std::floor(time_of_server(lua) / 1000)}, lua_{lua} {
        const std::string type = call("type", {lock_}).text();
        if (type != "none") owner = type == "string" ? call("get", {lock_}).text() : "";
        if (type == "zset" && limit_of(last_member().elements()[0].text()) > 1) owner.reset();
        owner ? make_group() : remove_dead();
    }

    [[nodiscard]] ScriptWorld::Number score_from(std::string_view least) const {
        return score_in(call("zrangebyscore", {lock_, least, "+inf", "withscores", "limit", "0", "1"}));
    }

    void set_expiry() const {
        call("pexpire", {lock_, lua_whole((std::max)(0.0, score_in(last_member()).value_or(0) - ms))});
    }

    void put(const std::string& member, double ends) const {
        call("zadd", {lock_, lua_argument(ends), member, lua_argument(ms - start_offset), '@' + member});
        const double limit = limit_of(member);
        if (limit < unlimited) call("zadd", {lock_, lua_argument(limit - limit_offset), '#' + member});
        set_expiry();
    }

    bool remove(const std::string& member) const {
        return call("zrem", {lock_, member, '#' + member, '@' + member}).integer() > 0;
    }

    /// REQUIRES: there is an `owner`.
    void make_group() {
        if (limit_of(*owner) == 1 || !owner->ends_with(scripts::waiter_suffix)) return;
        const double left = lua_.call_number("pttl", {lock_});
        call("del", {lock_});
        put(place_of(*owner), ms + left);
        owner.reset();
    }

    [[nodiscard]] ScriptWorld::Number left_of(std::string_view member) const {
        const double ends = owner ? 0 : QueueTwin::number_in(call("zscore", {lock_, member}).text());
        return ends > ms ? ScriptWorld::Number{ends - ms} : std::nullopt;
    }

    [[nodiscard]] double strictest_limit() const {
        const double lowest = score_from(lua_argument(-limit_offset)).value_or(0);
        return lowest < 0 ? lowest + limit_offset : unlimited;
    }

    [[nodiscard]] double limit_for(std::string_view name) const {
        return (std::min)(limit_of(name), strictest_limit());
    }

    [[nodiscard]] bool fits(std::string_view name) const {
        return !owner && lua_.call_number("zcount", {lock_, lua_argument(ms + 1), "+inf"}) < limit_for(name);
    }

    [[nodiscard]] ScriptWorld::Number first_end() const {
        return owner ? std::nullopt : score_from(lua_argument(ms + 1));
    }

    /// REQUIRES: the group has a member.
    [[nodiscard]] bool ends_with(std::string_view member) const {
        return last_member().elements()[0].text() == member;
    }
    [[nodiscard]] bool is_free() const { return !owner && !first_end(); }

    [[nodiscard]] double next_end() const {
        const ScriptWorld::Number ends = first_end();
        return ends ? *ends - ms : lua_.call_number("pttl", {lock_});
    }

    const double ms;
    std::optional<std::string> owner;  // empty if the lock is free or a group

  private:
    Reply call(std::string_view name, std::initializer_list<ScriptWorld::Value> values) const {
        return lua_.call(name, values);
    }

    [[nodiscard]] Reply last_member() const { return call("zrange", {lock_, "-1", "-1", "withscores"}); }

    void remove_dead() const {
        const Reply dead = call("zrangebyscore", {lock_, "1", lua_argument(ms), "limit", "0", "16"});
        for (const Reply& member : dead.elements()) remove(member.text());
        if (!dead.elements().empty()) set_expiry();
    }

    const ScriptWorld& lua_;
    const ScriptWorld::Value lock_ = lua_.key(1);
};

/// `let_in_functions`, on top of those of the queue.
class GroupQueueTwin : public QueueTwin {
  public:
    GroupQueueTwin(const ScriptWorld& lua, GroupTwin& group) : QueueTwin{lua}, group_{group} {}

    [[nodiscard]] double time_to_empty() const {
        if (!is_gap_due() || !group_.first_end()) return 0;
        const double oldest = group_.ms - GroupTwin::start_offset - group_.score_from("-inf").value_or(0);
        return (group_.strictest_limit() < unlimited ? 100 : 900) - (std::max)(oldest, -gap_left);
    }

    [[nodiscard]] bool is_closed(bool leaves_place) {
        if (is_in_gap() || time_to_empty() > 0) return true;
        if (is_gap_due() && leaves_place) {
            set_gap("open", 57);
            return true;
        }
        if (is_gap_due()) gap = "open";
        plan_gap();
        return false;
    }

    void let_in(ScriptWorld::Value me, bool pings = false) {
        if (group_.is_free() && !is_in_gap()) {
            const std::optional<Entry> first = pass_on(me);
            set_mark();
            if (!first || !first->is_reserved) return;
            group_.owner = first->name;
            group_.make_group();
        }
        const std::optional<std::string> was_first = name_at(0);
        const bool was_in_gap = is_in_gap();
        for (int i = 0; i < 32; ++i) {
            if (!moves_first_waiter(me, pings)) break;
        }
        if (name_at(0) == was_first && is_in_gap() == was_in_gap) return;
        call_first(me, is_in_gap() ? "gap" : "first");
        set_mark();
    }

  private:
    [[nodiscard]] bool is_gap_due() const { return gap == "due" && gap_left <= 0; }

    [[nodiscard]] std::optional<std::string> first_waiter() const {
        std::optional<std::string> name = name_at(0);
        for (; name && entry_of(*name).left <= 0; name = name_at(0)) drop(*name);
        return name;
    }

    [[nodiscard]] bool moves_first_waiter(ScriptWorld::Value me, bool pings) {
        const std::optional<std::string> name = first_waiter();
        if (!name) return false;
        if (group_.fits(*name)) {
            if (is_closed(group_.limit_for(*name) < unlimited)) return false;
            reserve_place(entry_of(*name), me);
        } else {
            if (!pings || is_called(entry_of(*name), "ping", 0)) return false;
            drop(*name);
        }
        return true;
    }

    void reserve_place(const Entry& waiter, ScriptWorld::Value me) const {
        if (waiter.name == me || is_called(waiter, "turn", 0))
            group_.put(place_of(waiter.name), group_.ms + (std::min)(waiter.ttl, waiter.left));
        drop(waiter.name);
        if (const auto name = name_at(64)) tell("near", *name);
    }

    GroupTwin& group_;
};

}  // namespace kunci::testing::detail
