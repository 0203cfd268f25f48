#pragma once

#include <kunci/engine/loop/runner.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::loop {

/// The operations that are about to free a lock, and that a later acquire could overtake. These are a release that
/// nobody awaits or that waits for room, and an acquire that was cancelled.
///
/// An acquire of the same key begins after them, as it would in a blocking client. Otherwise the client's own key
/// could refuse it, or it could overtake the client's older waiters.
class EarlierReleases {
    using Releases = std::multiset<std::string, std::less<>>;
    using Followers = std::map<std::pair<std::string, std::uint64_t>, Runner*>;  // by key and arrival

  public:
    /// Marks a release for as long as it lives. `all` must outlive it.
    class Mark {
      public:
        Mark(EarlierReleases& all, std::string_view key) : all_{all}, place_{all.releases_.emplace(key)} {}
        Mark(const Mark&) = delete;
        Mark& operator=(const Mark&) = delete;
        ~Mark() {
            auto ended = all_.releases_.extract(place_);
            if (all_.has(ended.value())) return;
            const Followers::key_type first{std::move(ended.value()), 0};
            for (auto each = all_.followers_.lower_bound(first);
                 each != all_.followers_.end() && each->first.first == first.first; ++each)
                each->second->signal();
        }

      private:
        EarlierReleases& all_;
        const Releases::iterator place_;
    };

    /// Has `runner` woken when the last release of `key` ends, for as long as it lives. Followers wake in the order of
    /// their `arrival`. Both references must outlive it.
    class Follower {
      public:
        Follower(EarlierReleases& all, std::string_view key, std::uint64_t arrival, Runner& runner)
            : all_{all}, place_{all.followers_.emplace(Followers::key_type{key, arrival}, &runner).first} {}
        Follower(const Follower&) = delete;
        Follower& operator=(const Follower&) = delete;
        ~Follower() { all_.followers_.erase(place_); }

      private:
        EarlierReleases& all_;
        const Followers::iterator place_;
    };

    [[nodiscard]] bool has(std::string_view key) const { return releases_.contains(key); }

  private:
    Releases releases_;
    Followers followers_;
};

}  // namespace kunci::detail::loop
