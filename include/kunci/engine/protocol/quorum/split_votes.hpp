#pragma once

#include <kunci/detail/jitter.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <optional>

namespace kunci::detail::protocol {

/// Decides when to retry after a split vote, in which several clients tried at once and each got some of the
/// nodes. The first client to retry gets all nodes. With one server, one of several simultaneous clients
/// always gets the lock. A Redlock must give the same result, so even a single try is retried.
class SplitVotes {
  public:
    /// Call after each try that was not granted. Returns the pause before the retry, if a split vote calls
    /// for one. `time_for_try`: an estimate. `longest`: the limit of the pause.
    [[nodiscard]] std::optional<Duration> note(bool was_split, Duration time_for_try, Duration longest,
                                               Jitter& jitter) {
        in_a_row_ = was_split ? in_a_row_ + 1 : 0;
        if (in_a_row_ == 0 || in_a_row_ > most_in_a_row) return std::nullopt;
        // The first time, the cause may be a holder. The replies to the retry will show that.
        if (in_a_row_ == 1) return Duration::zero();
        return jitter.up_to(std::min(longest, time_for_try * (1 << in_a_row_)));
    }

  private:
    // More split votes than this are not chance: another client holds some of the nodes.
    static constexpr int most_in_a_row = 16;

    int in_a_row_ = 0;
};

}  // namespace kunci::detail::protocol
