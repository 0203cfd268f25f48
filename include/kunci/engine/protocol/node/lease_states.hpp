#pragma once

namespace kunci::detail::protocol {

/// The phase of a tenure.
enum class LeasePhase {
    idle,       ///< No request has been sent.
    acquiring,  ///< A try is running, or has ended without success. Another may follow.
    resuming,   ///< A known token is being refreshed, to learn whether it still holds the lock.
    held,       ///< Ours until `Lease::valid_until()`.
    lost,       ///< No longer held. A lost lease is never held again.
    releasing,  ///< Being released. The token must never acquire again.
    over,       ///< Released, as far as that was possible.
};

/// The state of a try, which is one attempt to acquire or to resume a lease.
enum class LeaseTry { pending, granted, refused, failed };

/// The state of a release. `not_ours`: the lease had ended before the release.
enum class LeaseRelease { pending, released, not_ours, unknown };

/// Where the holder of a lease is, when the lease is given back. See `OwedReleases`.
enum class HolderIs {
    there,    ///< It can still release the lease, and repeat a release that fails.
    gone,     ///< It will not release the lease.
    unaware,  ///< It never got the lease, so `hold_at_least` does not apply.
};

}  // namespace kunci::detail::protocol
