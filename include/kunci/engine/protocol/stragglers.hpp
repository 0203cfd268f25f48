#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <optional>

namespace kunci::protocol {

/// The nodes that have not answered when the others have decided an operation: how long it still waits for them. A dead one
/// must not make anybody wait, so that is a moment, and more only where their answers are worth it.
class Stragglers {
  public:
    /// `ttl`: of the lease that is operated on.
    explicit Stragglers(Duration ttl) : ttl_{ttl} {}

    /// What their answers are good for.
    enum class Worth {
        nothing,      ///< They count as much when they come later.
        identities,   ///< Nobody has asked them for anything yet, and two of them may be one server.
        cleaning_up,  ///< What they say in time need not be cleaned up in the background.
        votes,        ///< The others do not agree: they may decide it.
        reasons,      ///< Too many could not do what they were asked: the error tells what each has said.
    };

    /// The next operation begins.
    void forget() {
        begun_.reset();
        wait_until_.reset();
    }
    /// A try has ended. Each in a row in which votes were missing doubles the patience for the next: they may come from further
    /// away than it was enough for.
    void note_end(bool votes_were_missing) {
        doublings_ = votes_were_missing ? (std::min)(doublings_ + 1, most_doublings) : 0;
    }

    /// What the others had decided is open again.
    void wait_for_all() { wait_until_.reset(); }

    /// A request goes out.
    void note_request(TimePoint now) {
        if (!begun_) begun_ = now;
    }

    /// The others have decided. Returns whether it is time to go without the rest.
    [[nodiscard]] bool are_late(Worth worth, TimePoint now) {
        if (worth == Worth::nothing) return true;
        const TimePoint until = saturating_add(now, moment + patience(worth, now));
        wait_until_ = (std::min)(wait_until_.value_or(until), until);
        return now >= *wait_until_;
    }

    [[nodiscard]] TimePoint wake_at() const { return wait_until_.value_or((TimePoint::max)()); }

  private:
    static constexpr Duration moment = std::chrono::microseconds{100};
    // Once for a client, so it may be enough for busy machines: a wrong configuration must not be found by chance.
    static constexpr Duration patience_for_identities = std::chrono::milliseconds{50};
    static constexpr Duration patience_for_reasons = std::chrono::milliseconds{50};
    static constexpr Duration least_patience_for_votes = std::chrono::milliseconds{1};
    static constexpr int most_doublings = 7;

    [[nodiscard]] Duration patience(Worth worth, TimePoint now) const {
        switch (worth) {
            case Worth::nothing:
                break;
            case Worth::identities:
                return (std::min)(patience_for_identities, ttl_ / 10);  // the lease is running
            case Worth::cleaning_up:
                return begun_ ? (now - *begun_) / 4 : Duration::zero();
            case Worth::votes:
                return least_patience_for_votes * (1 << doublings_);
            case Worth::reasons:
                return patience_for_reasons;
        }
        return Duration::zero();
    }

    Duration ttl_;
    int doublings_ = 0;
    std::optional<TimePoint> begun_;
    std::optional<TimePoint> wait_until_;
};

}  // namespace kunci::protocol
