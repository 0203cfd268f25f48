#pragma once

#include <kunci/engine/protocol/acquire/wait/caller.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>

namespace kunci::detail::protocol {

/// What a `Line` knows of one of its callers. The task of that caller keeps it, so it has a fixed address.
///
/// The threads of other callers use these fields too, under the mutex of the line. Of the `Caller`, they use only its
/// `retry_policy()` and `Owner::wake`.
struct LineMember {
    /// The `called_at` of a member that goes before all others. See `Engine::give_first_position`.
    static constexpr TimePoint front = TimePoint::min();

    explicit LineMember(Caller& its_caller) : caller{its_caller} {}
    LineMember(const LineMember&) = delete;
    LineMember& operator=(const LineMember&) = delete;

    [[nodiscard]] bool is_in_line() const { return number != 0; }
    /// Whether the end of its caller's step concerns a line.
    [[nodiscard]] bool needs_line() const {
        if (caller.state() == Caller::State::cancelled) return false;
        return is_in_line() || (!caller.is_over() && caller.retry_policy().waits_for_holder());
    }
    [[nodiscard]] TimePoint deadline() const { return caller.retry_policy().ends_at(); }

    void note_left() noexcept {
        number = 0;
        owes_result = false;
    }

    Caller& caller;
    std::uint64_t number = 0;  ///< Counts those that have joined the line, from 1.
    TimePoint called_at;
    TimePoint absent_since;  ///< See `Line::step_aside`.
    std::size_t results_heard = 0;
    TimePoint sleeps_until = TimePoint::min();  ///< `min()` while it is awake, or has been woken.
    bool notifies = false;                      ///< See `notifies_at_release`.
    bool has_heard_refusal = false;  ///< It knows that the lock is taken, so it has reported its wait.
    bool owes_result = false;        ///< The line awaits the end of its step.
};

}  // namespace kunci::detail::protocol
