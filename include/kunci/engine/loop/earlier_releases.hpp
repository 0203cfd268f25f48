#pragma once

#include <kunci/engine/loop/runner.hpp>

#include <functional>
#include <map>
#include <string>
#include <string_view>

namespace kunci::detail::loop {

/// The operations that are about to free a lock, and that a later acquire could overtake. These are a release that
/// nobody awaits or that waits for room, and an acquire that was cancelled.
///
/// An acquire of the same key begins after them, as it would in a blocking client. Otherwise the client's own key
/// could refuse it, or it could overtake the client's older waiters.
class EarlierReleases {
    using ByKey = std::multimap<std::string, Runner*, std::less<>>;

  public:
    /// Marks a release for as long as it lives. `all` must outlive it.
    class Mark {
      public:
        Mark(EarlierReleases& all, std::string_view key)
            : all_{all}, place_{all.releases_.emplace(key, nullptr)} {}
        Mark(const Mark&) = delete;
        Mark& operator=(const Mark&) = delete;
        ~Mark() {
            const auto ended = all_.releases_.extract(place_);
            if (all_.has(ended.key())) return;
            const auto [first, last] = all_.followers_.equal_range(ended.key());
            for (auto each = first; each != last; ++each) each->second->signal();
        }

      private:
        EarlierReleases& all_;
        const ByKey::iterator place_;
    };

    /// Has `runner` woken when the last release of `key` ends, for as long as it lives. Both references must outlive it.
    class Follower {
      public:
        Follower(EarlierReleases& all, std::string_view key, Runner& runner)
            : all_{all}, place_{all.followers_.emplace(key, &runner)} {}
        Follower(const Follower&) = delete;
        Follower& operator=(const Follower&) = delete;
        ~Follower() { all_.followers_.erase(place_); }

      private:
        EarlierReleases& all_;
        const ByKey::iterator place_;
    };

    [[nodiscard]] bool has(std::string_view key) const { return releases_.contains(key); }

  private:
    ByKey releases_;
    ByKey followers_;
};

}  // namespace kunci::detail::loop
