#pragma once

#include <kunci/engine/loop/runner.hpp>

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <tuple>

namespace kunci::detail::loop {

/// The operations that are about to free a lock, and that a later acquire could overtake. These are a release that
/// nobody awaits or that waits for room, and an acquire that was cancelled.
///
/// An acquire of the same key begins after them, as it would in a blocking client. Otherwise the client's own key
/// could refuse it, or it could overtake the client's older waiters. It follows no later operation, and a reader
/// follows no reader.
class EarlierReleases {
  public:
    /// A key, whether the operation is a reader's, and its arrival.
    using Name = std::tuple<std::string_view, bool, std::uint64_t>;

  private:
    using Runners = std::map<Name, Runner*>;

  public:
    /// Marks a release for as long as it lives. `all` must outlive it.
    class Mark {
      public:
        Mark(EarlierReleases& all, const Name& name)
            : all_{all}, key_{std::get<0>(name)}, name_{key_, std::get<1>(name), std::get<2>(name)} {
            all.releases_.emplace(name_, nullptr);
        }
        Mark(const Mark&) = delete;
        Mark& operator=(const Mark&) = delete;
        ~Mark() {
            all_.releases_.erase(name_);
            const auto& [key, reads, arrival] = name_;
            all_.wake_from({key, false, arrival});
            if (!reads) all_.wake_from({key, true, arrival});
        }

      private:
        EarlierReleases& all_;
        const std::string key_;
        const Name name_;
    };

    /// Has `runner` woken when the releases before it have ended, for as long as it lives. Followers wake in the order
    /// of their arrival. Both references and the key must outlive it.
    class Follower {
      public:
        Follower(EarlierReleases& all, const Name& name, Runner& runner)
            : all_{all}, place_{all.followers_.emplace(name, &runner).first} {}
        Follower(const Follower&) = delete;
        Follower& operator=(const Follower&) = delete;
        ~Follower() { all_.followers_.erase(place_); }

      private:
        EarlierReleases& all_;
        const Runners::iterator place_;
    };

    [[nodiscard]] bool go_before(const Name& acquire) const {
        const auto has_earlier = [&](bool reads) {
            const auto first = releases_.lower_bound({std::get<0>(acquire), reads, 0});
            return first != releases_.end() &&
                   first->first < Name{std::get<0>(acquire), reads, std::get<2>(acquire)};
        };
        return has_earlier(false) || (!std::get<1>(acquire) && has_earlier(true));
    }

  private:
    void wake_from(const Name& first) const {
        const auto end = followers_.lower_bound({std::get<0>(first), std::get<1>(first), UINT64_MAX});
        for (auto each = followers_.lower_bound(first); each != end && !go_before(each->first); ++each)
            each->second->signal();
    }

    Runners releases_;
    Runners followers_;
};

}  // namespace kunci::detail::loop
