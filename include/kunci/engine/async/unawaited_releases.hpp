#pragma once

#include <kunci/engine/async/tasks.hpp>

#include <map>
#include <string_view>

namespace kunci::async {

/// The releases under way that no caller awaits, such as that of a guard's destructor.
///
/// An acquire of the same key begins after them, as it would after a blocking destructor. Otherwise the
/// client's own key could refuse it, or it could overtake the client's older waiters.
class UnawaitedReleases {
    using ByKey = std::multimap<std::string_view, Task*>;

  public:
    /// Marks a release for as long as it lives. All arguments must outlive it.
    class Release {
      public:
        Release(UnawaitedReleases& all, std::string_view key)
            : all_{all}, place_{all.releases_.emplace(key, nullptr)} {}
        Release(const Release&) = delete;
        Release& operator=(const Release&) = delete;
        ~Release() {
            const auto [first, last] = all_.followers_.equal_range(place_->first);
            for (auto each = first; each != last; ++each) each->second->signal();
            all_.releases_.erase(place_);
        }

      private:
        UnawaitedReleases& all_;
        const ByKey::iterator place_;
    };

    /// Has `task` woken when a release of `key` ends, for as long as it lives. All arguments must outlive it.
    class Follower {
      public:
        Follower(UnawaitedReleases& all, std::string_view key, Task& task)
            : all_{all}, place_{all.followers_.emplace(key, &task)} {}
        Follower(const Follower&) = delete;
        Follower& operator=(const Follower&) = delete;
        ~Follower() { all_.followers_.erase(place_); }

      private:
        UnawaitedReleases& all_;
        const ByKey::iterator place_;
    };

    [[nodiscard]] bool has(std::string_view key) const { return releases_.contains(key); }

  private:
    ByKey releases_;
    ByKey followers_;
};

}  // namespace kunci::async
