#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/engine/scripts/queue_functions.hpp>
#include <kunci/engine/scripts/sha1.hpp>
#include <kunci/testing/fencing_script_twins.hpp>
#include <kunci/testing/group_twin.hpp>
#include <kunci/testing/queue_twin.hpp>
#include <kunci/testing/script_world.hpp>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::testing::detail {

/// One run of `scripts::holders`, translated into C++.
class HoldersTwin {
  public:
    explicit HoldersTwin(const ScriptWorld& lua) : lua_{lua} {}

    [[nodiscard]] Reply run() {
        Reply owner = lua_.try_call("get", {lock_});
        if (owner.is(Reply::Kind::nil)) {
            limit_ = 0;
        } else if (owner.is(Reply::Kind::string)) {
            note(owner.text(), lua_.call_number("pttl", {lock_}), 32);
            if (reserved_ == 1) limit_ = limit_of(owner.text());
        } else if (!owner.text().starts_with("WRONGTYPE")) {
            return owner;
        } else if (is_group()) {
            read_group();
        }
        return Reply::array({lua_integer(limit_ < unlimited ? limit_ : -1), Reply::integer(waiters()),
                             Reply::integer(std::ssize(list_) + unseen_), Reply::integer(reserved_),
                             Reply::integer(kept_), Reply::array(list_)});
    }

  private:
    void note(std::string_view name, double left, std::size_t digits_of_stand_in) {
        const std::size_t digits = std::min(name.find_first_not_of("0123456789abcdef"), name.size());
        const std::string_view rest =
            name.substr(digits + (name.substr(digits).starts_with('*') ? kind_in(name).size() : 0));
        if (digits == digits_of_stand_in && rest == scripts::waiter_suffix) {
            ++reserved_;
        } else if (name == "released" || (digits == 16 && rest == "/released")) {
            ++kept_;
        } else if (digits == 32 && (rest.empty() || rest.starts_with('/'))) {
            list_.push_back(Reply::array({Reply::string({scripts::sha1_hex(name).data(), 16}),
                                          Reply::string(std::string{rest.substr(rest.empty() ? 0 : 1)}),
                                          lua_integer(left)}));
        }
    }

    [[nodiscard]] bool is_group() const {
        return lua_.call("type", {lock_}).text() == "zset" &&
               limit_of(lua_.call("zrange", {lock_, "-1", "-1"}).elements().at(0).text()) != 1;
    }

    void read_group() {
        const double ms = std::floor(time_of_server(lua_) / 1000);
        const std::string soonest = lua_argument(ms + 1);
        const std::vector<Reply> found =
            lua_.call("zrangebyscore", {lock_, soonest, "+inf", "withscores", "limit", "0", most_})
                .elements();
        for (std::size_t i = 0; i < found.size(); i += 2)
            note(found[i].text(), QueueTwin::number_in(found[i + 1].text()) - ms, 16);
        unseen_ = lua_.call("zcount", {lock_, soonest, "+inf"}).integer() - std::ssize(found) / 2;
        limit_ = limit_of_group(ms);
    }

    [[nodiscard]] double limit_of_group(double ms) const {
        const Reply entries = lua_.call(
            "zrangebyscore", {lock_, lua_argument(-GroupTwin::limit_offset), "-1", "limit", "0", most_});
        double seen = 0;
        for (const Reply& entry : entries.elements()) {
            const std::string member = entry.text().substr(entry.text().empty() ? 0 : 1);
            const double ends = QueueTwin::number_in(lua_.call("zscore", {lock_, member}).text());
            if (ends > ms || ++seen == lua_.number(1)) return limit_of(member);
        }
        return unlimited;
    }

    [[nodiscard]] std::int64_t waiters() const {
        try {
            return order_ ? count_waiters() : -1;
        } catch (const ScriptError&) {
            return -1;
        }
    }

    [[nodiscard]] std::int64_t count_waiters() const {
        const Reply last = lua_.call("zrange", {order_, "-1", "-1"});
        if (last.elements().empty()) return 0;
        std::int64_t count = lua_.call("zrank", {order_, last.elements()[0].text()}).integer() + 1;
        const Reply first = lua_.call("zrange", {order_, "0", lua_argument(lua_.number(1) - 1)});
        for (const Reply& name : first.elements()) {
            const std::string entry = lua_.call("hget", {lua_.key(3), name.text()}).text();
            if (QueueTwin::number_in(entry.substr(0, entry.find(' '))) <= time_of_server(lua_)) --count;
        }
        return count;
    }

    const ScriptWorld& lua_;
    const ScriptWorld::Value lock_ = lua_.key(1);
    const ScriptWorld::Value order_ = lua_.key(2);
    const ScriptWorld::Value most_ = lua_.argument(1);
    double limit_ = 1;
    std::int64_t unseen_ = 0;
    std::int64_t reserved_ = 0;
    std::int64_t kept_ = 0;
    std::vector<Reply> list_;
};

inline Reply holders_twin(const ScriptWorld& lua) {
    return HoldersTwin{lua}.run();
}

}  // namespace kunci::testing::detail
