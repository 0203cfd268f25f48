#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>

#include <cstdint>

// Replies of the script `queue_up`.

namespace kunci::test {

/// The waiter is in the queue. `was_queued`: it was there before this poll.
inline Outcome queued(std::int64_t ahead, std::int64_t ticket = 77, std::int64_t holder_ttl = 30'000,
                      bool was_queued = true, std::int64_t outlook = 0, std::int64_t holder = 1) {
    return Reply::array({Reply::integer(0), Reply::integer(was_queued ? 1 : 0), Reply::integer(ahead),
                         Reply::integer(ticket), Reply::integer(holder_ttl), Reply::integer(outlook),
                         Reply::integer(holder)});
}

/// The lock is reserved for the waiter. `was_queued`: this very poll has made the reservation.
inline Outcome reserved(bool was_queued = true) {
    return Reply::array({Reply::integer(1), Reply::integer(was_queued ? 1 : 0), Reply::integer(0),
                         Reply::integer(77), Reply::integer(-2), Reply::integer(0), Reply::integer(0)});
}

}  // namespace kunci::test
