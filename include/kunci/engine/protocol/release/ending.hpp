#pragma once

#include <array>
#include <cstdint>
#include <span>

// The order in which a guard's tenure ends. Each step starts when the one before it is complete.

namespace kunci::detail::protocol {

enum class EndStep : std::uint8_t {
    /// Starts to notify the holder of a loss. The timer would do that, but it is about to be stopped.
    queue_loss,
    /// Afterwards no refresh is sent. It comes before the release, so that no refresh can follow that.
    stop_refreshes,
    /// The same, but it does not wait for the reply to a refresh. With many keys, those waits would add up.
    drop_refreshes,
    /// Afterwards the loss timer no longer polls the tenure.
    stop_timer,
    /// Releases the lease on the calling thread.
    release,
    /// Ends the events about refreshes. It comes after the release: a slow observer must not keep the lock.
    stop_refresh_events,
    /// Records that the holder will not release the lease.
    abandon,
    /// Leaves to the background what the lease still owes. See `OwedReleases`.
    give_back,
    /// Completes the notification of a loss, because the observer may be gone once the guard is.
    finish_loss_report,
};

/// How a holder comes to release its tenure.
struct Ending {
    bool was_lost;     ///< The tenure was lost before.
    bool in_callback;  ///< The caller is an observer or a stop callback on one of kunci's threads.

    /// The steps after `Tenure::end`. A callback does not wait for the server to release a lost lease.
    [[nodiscard]] constexpr std::span<const EndStep> steps() const {
        if (!was_lost) return std::span{with_release}.subspan(1);
        if (in_callback) return without_release;
        return with_release;
    }

    /// Whether the destructor of the guard has nothing to do, if these steps have released the lease. No loss
    /// is being reported then, and every step has waited for the other threads.
    [[nodiscard]] constexpr bool is_final() const { return !was_lost && !in_callback; }

    /// The steps of a guard's destructor, unless a final ending has released the lease. Its release may have
    /// failed, thrown, or been left to another thread. So these steps rely on no earlier one. No refresh
    /// starts after `abandon`, and one that is in flight counts as unanswered.
    static constexpr std::array last_steps{EndStep::abandon,        EndStep::give_back,
                                           EndStep::drop_refreshes, EndStep::stop_refresh_events,
                                           EndStep::stop_timer,     EndStep::finish_loss_report};

  private:
    static constexpr std::array with_release{EndStep::queue_loss,          EndStep::stop_refreshes,
                                             EndStep::stop_timer,          EndStep::release,
                                             EndStep::stop_refresh_events, EndStep::give_back};
    static constexpr std::array without_release{EndStep::queue_loss, EndStep::stop_refreshes,
                                                EndStep::stop_timer, EndStep::abandon, EndStep::give_back};
};

}  // namespace kunci::detail::protocol
