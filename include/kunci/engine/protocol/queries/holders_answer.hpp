#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/detail/algo.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/lock_holders.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::detail::protocol {

/// What one node says about the holders of a lock.
struct HoldersAnswer {
    LockHolders holders;
    /// One for each entry of `holders.list`. It tells which entries of several nodes are the same holder.
    std::vector<std::string> digests;

    /// Reads the reply of `scripts::holders`. Returns nothing for any other reply.
    [[nodiscard]] static std::optional<HoldersAnswer> in(const Reply& reply) {
        enum Part : std::uint8_t { limit, waiters, count, reserved, kept, list };
        const std::vector<Reply>& parts = reply.elements();
        if (parts.size() != list + 1 || !parts[list].is(Reply::Kind::array)) return std::nullopt;
        for (const Part part : {limit, waiters, count, reserved, kept}) {
            const std::int64_t least = part < count ? -1 : 0;
            if (!parts[part].is(Reply::Kind::integer) || parts[part].integer() < least) return std::nullopt;
        }
        const auto size = [&](Part part) { return static_cast<std::size_t>(parts[part].integer()); };
        const std::int64_t in_force = parts[limit].integer();
        HoldersAnswer answer{{.locked = in_force != 0,
                              .shared = in_force != 0 && in_force != 1,
                              .count = size(count),
                              .reserved = size(reserved),
                              .kept = size(kept)},
                             {}};
        if (in_force > 0) answer.holders.limit = in_force;
        if (parts[waiters].integer() >= 0) answer.holders.waiters = size(waiters);
        for (const Reply& holder : parts[list].elements()) {
            if (!answer.add(holder.elements())) return std::nullopt;
        }
        return answer;
    }

  private:
    [[nodiscard]] bool add(const std::vector<Reply>& fields) {
        if (fields.size() != 3 || !fields[2].is(Reply::Kind::integer)) return false;
        const std::chrono::milliseconds left{fields[2].integer()};
        digests.push_back(fields[0].text());
        holders.list.push_back(
            {fields[1].text(), left.count() < 0 ? std::chrono::milliseconds::max() : left});
        return true;
    }
};

/// Adds up the answers of the nodes. One server is a quorum of one.
class HoldersTally {
  public:
    explicit HoldersTally(std::size_t quorum) : quorum_{quorum} {}

    void add(HoldersAnswer answer) {
        for (std::size_t i = 0; i < answer.digests.size(); ++i)
            copies_[answer.digests[i]].push_back(answer.holders.list[i]);
        answers_.push_back(std::move(answer.holders));
    }

    [[nodiscard]] bool has_quorum() const { return answers_.size() >= quorum_; }

    /// Whether so many more answers could give a holder its quorum, or show that the lock is free.
    [[nodiscard]] bool depends_on(std::size_t open) const {
        const auto is_open = [&](std::size_t votes) { return votes < quorum_ && votes + open >= quorum_; };
        return is_open(answers_.size() - count(&LockHolders::locked)) ||
               std::ranges::any_of(copies_, [&](const auto& each) { return is_open(each.second.size()); });
    }

    [[nodiscard]] LockHolders result() const {
        KUNCI_ASSERT(has_quorum());
        const std::size_t taken = count(&LockHolders::locked);
        LockHolders sum{.locked = answers_.size() - taken < quorum_};
        // The queue is on one node.
        for (const LockHolders& each : answers_) sum.waiters = std::max(sum.waiters, each.waiters);
        if (!sum.locked) return sum;
        sum.shared = 2 * count(&LockHolders::shared) > taken;
        for (const LockHolders& each : answers_) {
            if (each.shared == sum.shared && each.limit)
                sum.limit = std::min(*each.limit, sum.limit.value_or(*each.limit));
        }
        sum.list = with_a_quorum();
        // Lists that are cut off may name different holders.
        const auto is_cut_off = [](const LockHolders& each) { return each.count > each.list.size(); };
        sum.count = std::ranges::any_of(answers_, is_cut_off) ? of_quorum(answers_, &LockHolders::count)
                                                              : sum.list.size();
        sum.reserved = of_quorum(answers_, &LockHolders::reserved);
        sum.kept = of_quorum(answers_, &LockHolders::kept);
        return sum;
    }

    /// Returns the lowest digest that a quorum has, or an empty string.
    [[nodiscard]] std::string digest_of_holder() const {
        for (const auto& [digest, copies] : copies_) {
            if (copies.size() >= quorum_) return digest;
        }
        return {};
    }

  private:
    [[nodiscard]] std::size_t count(bool LockHolders::* flag) const {
        return algo::count_if(answers_, [flag](const LockHolders& each) { return each.*flag; });
    }

    /// Returns the largest value that a quorum of `items` reaches.
    template <typename Item, typename Value>
    [[nodiscard]] Value of_quorum(const std::vector<Item>& items, Value Item::* member) const {
        std::vector<Value> values;
        for (const Item& each : items) values.push_back(each.*member);
        std::ranges::sort(values, std::greater{});
        return values.at(quorum_ - 1);
    }

    [[nodiscard]] std::vector<LockHolder> with_a_quorum() const {
        std::vector<LockHolder> list;
        for (const auto& [digest, copies] : copies_) {
            if (copies.size() >= quorum_)
                list.push_back({copies.at(0).label, of_quorum(copies, &LockHolder::time_left)});
        }
        std::ranges::sort(list,
                          [](const auto& one, const auto& other) { return one.time_left < other.time_left; });
        if (list.size() > LockHolders::most_listed) list.resize(LockHolders::most_listed);
        return list;
    }

    std::size_t quorum_;
    std::vector<LockHolders> answers_;
    std::map<std::string, std::vector<LockHolder>> copies_;  // by digest
};

}  // namespace kunci::detail::protocol
