#pragma once

#include "history.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::campaign {

/// Puts the tenures of shared locks together from the writes to their groups. Times are the server's, in milliseconds.
///
/// A release and the sweep of dead members write the same ZREM, and a write carries no time. But each new member
/// comes with its start. So a holder was deleted if a later member started before its end. It had expired if one
/// started after its end, and no later than in the script that removed it.
class GroupReader {
  public:
    explicit GroupReader(ServerRecord& record) : record_{record} {}

    /// ZADD key end member start @member, and any limit, for a member; ZADD key XX end member, for a refresh;
    /// ZADD key score name, for a writer intent or a fencing token.
    void add(const std::vector<std::string>& write) {
        const std::string& key = write.at(1);
        if (write.size() == 5) return extend(key, write[4], number_in(write[3]));
        if (write.size() == 6 || write.size() == 8)
            return admit(key, write[3], number_in(write[2]), number_in(write[4]) + start_offset);
        if (write.size() != 4) return odd("an unexpected ZADD", key);
        Group& group = groups_[key];
        group.has_intent |= write[3] == writer_intent;
        if (write[3] == writer_intent) return;
        if (std::exchange(group.has_number, true)) odd("a second fencing token in a group", key);
    }

    /// ZREM key member #member @member, or ZREM key writer intent
    void remove(const std::vector<std::string>& write) {
        if (write.at(2) == writer_intent && std::exchange(groups_[write[1]].has_intent, false)) return;
        Member* member = find(write.at(1), write.at(2));
        if (member == nullptr) return odd("an end of what is not there", write[1] + ' ' + write[2]);
        if (is_holder(write[2])) {
            record_.tenures[member->tenure].end = End::removed;
            removed_by_script_.push_back(member->tenure);
        }
        Group& group = groups_.at(write[1]);
        group.members.erase(write[2]);
        if (group.members.empty() && !group.has_number && !group.has_intent) groups_.erase(write[1]);
    }

    /// PEXPIREAT key ms. Returns false if the key is no group, as does the next one.
    bool expire(const std::vector<std::string>& write) {
        const auto found = groups_.find(write.at(1));
        if (found == groups_.end()) return false;
        found->second.expiry = number_in(write.at(2));
        found->second.has_new_expiry = true;
        return true;
    }

    /// The key is gone.
    bool end(const std::string& key, End how) {
        const auto group = groups_.extract(key);
        if (group.empty()) return false;
        for (const auto& [name, member] : group.mapped().members) {
            if (is_holder(name)) record_.tenures[member.tenure].end = how;
        }
        return true;
    }

    /// Call after the last write of each script. By then, a group must keep its limit, and expire with its last member.
    void end_script() {
        for (const std::size_t each : std::exchange(removed_by_script_, {})) {
            if (record_.tenures[each].last_expiry <= now_) {
                record_.tenures[each].end = End::expired;
            } else {
                removed_before_.push_back(each);
            }
        }
        for (auto& [key, group] : groups_) {
            if (std::exchange(group.has_new_member, false)) check_limit(key, group);
            check_expiry(key, group);
        }
    }

  private:
    static constexpr std::int64_t start_offset = std::int64_t{1} << 43U;
    static constexpr std::size_t digits = 32;
    static constexpr std::string_view writer_intent = "!writer";

    struct Member {
        std::int64_t end = 0;
        std::size_t tenure = 0;  ///< Its place in the record, if it is a holder.
    };

    struct Group {
        std::map<std::string, Member> members;  ///< Holders and reservations.
        bool has_number = false;
        bool has_intent = false;
        bool has_new_member = false;  ///< From this script.
        std::int64_t expiry = 0;
        std::int64_t last_end = 0;    ///< After the script before this one.
        bool has_new_expiry = false;  ///< From this script.
    };

    /// Lua may write a number with an exponent.
    [[nodiscard]] static std::int64_t number_in(const std::string& text) {
        return static_cast<std::int64_t>(std::strtod(text.c_str(), nullptr));
    }
    [[nodiscard]] static bool is_holder(const std::string& name) { return name.find('*') == digits; }
    [[nodiscard]] static std::int64_t limit_of(const std::string& name) {
        const std::int64_t limit = number_in(name.substr(name.find('*') + 1));
        return limit != 0 ? limit : unlimited;
    }

    [[nodiscard]] Member* find(const std::string& key, const std::string& name) {
        const auto group = groups_.find(key);
        if (group == groups_.end()) return nullptr;
        const auto found = group->second.members.find(name);
        return found != group->second.members.end() ? &found->second : nullptr;
    }

    void admit(const std::string& key, const std::string& name, std::int64_t end, std::int64_t start) {
        note_time(start);
        Member* before = find(key, name);
        if (before != nullptr && before->end > now_) return extend(key, name, end);
        if (before != nullptr && is_holder(name)) record_.tenures[before->tenure].end = End::expired;
        Group& group = groups_[key];
        // The first reservation of a group was a string before, and is counted as that.
        if (!is_holder(name) && !group.members.empty()) ++record_.reservations;
        group.members[name] = {end, record_.tenures.size()};
        if (is_holder(name)) record_.tenures.push_back({key, name.substr(0, digits), end, End::not_yet, end});
        group.has_new_member = true;
    }

    void extend(const std::string& key, const std::string& name, std::int64_t end) {
        Member* member = find(key, name);
        if (member == nullptr || member->end <= now_)
            return odd("a refresh of what is not there", key + ' ' + name);
        const std::int64_t before = std::exchange(member->end, end);
        if (!is_holder(name)) return;
        if (end < before) odd("a refresh that shortens", key + ' ' + name);
        record_.tenures[member->tenure].last_expiry = end;
        ++record_.tenures[member->tenure].refreshes;
    }

    void note_time(std::int64_t now) {
        now_ = now;
        for (const std::size_t each : std::exchange(removed_before_, {})) {
            if (now < record_.tenures[each].last_expiry) record_.tenures[each].end = End::deleted;
        }
    }

    void check_limit(const std::string& key, const Group& group) {
        std::int64_t alive = 0;
        std::int64_t lowest = unlimited;
        for (const auto& [name, member] : group.members) {
            if (member.end <= now_) continue;
            ++alive;
            lowest = std::min(lowest, limit_of(name));
        }
        if (alive > lowest) odd("more members than the lowest limit", key + " at " + std::to_string(now_));
    }

    // The script sets a TTL, so the expiry is later than the last end by as long as the script has run.
    void check_expiry(const std::string& key, Group& group) {
        std::int64_t last_end = 0;
        for (const auto& [name, member] : group.members) last_end = std::max(last_end, member.end);
        const bool is_stale = std::exchange(group.last_end, last_end) != last_end;
        const bool is_wrong = std::exchange(group.has_new_expiry, false) ? group.expiry < last_end : is_stale;
        if (is_wrong)
            odd("a group that does not expire with its last member", key + " at " + std::to_string(last_end));
    }

    void odd(const std::string& what, const std::string& where) {
        record_.oddities.push_back(what + ": " + where);
    }

    ServerRecord& record_;
    std::map<std::string, Group> groups_;         // by key
    std::int64_t now_ = 0;                        // the last start of a member
    std::vector<std::size_t> removed_by_script_;  // tenures
    std::vector<std::size_t> removed_before_;     // by earlier scripts, since that start
};

}  // namespace kunci::campaign
