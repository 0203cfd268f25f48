#pragma once

#include <kunci/engine/protocol/acquire/wait/caller.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/errc.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <string_view>

// What the observer is told. An event refers to the strings that it was made from.

namespace kunci::detail::protocol {

/// An event of the kind `waiting` or `trouble`, without its cause.
[[nodiscard]] inline Event event_of_wait(Event::Kind kind, std::string_view key, const Caller& caller,
                                         TimePoint now) {
    return {.kind = kind,
            .key = key,
            .attempts = caller.attempts(),
            .waited = now - caller.retry_policy().started};
}

/// `words` describe the verdict of the last poll.
[[nodiscard]] inline Event event_of_trouble(std::string_view key, const Caller& caller,
                                            std::string_view words, TimePoint now) {
    Event event = event_of_wait(Event::Kind::trouble, key, caller, now);
    event.error = make_error_code(caller.report().verdict().code);
    event.detail = words;
    return event;
}

/// `words` describe a `Stall` that endangers the lease of `key`.
[[nodiscard]] inline Event event_of_stall(std::string_view key, std::string_view words) {
    return {.kind = Event::Kind::trouble,
            .key = key,
            .error = make_error_code(Errc::not_sent_in_time),
            .detail = words};
}

[[nodiscard]] inline Event event_of_acquire(std::string_view key, std::size_t attempts, TimePoint started,
                                            TimePoint valid_until, TimePoint now, bool is_of_token) {
    return {.kind = Event::Kind::acquired,
            .key = key,
            .attempts = attempts,
            .waited = now - started,
            .validity_left = saturating_until(now, valid_until),
            .ends_tenure = is_of_token};
}

[[nodiscard]] inline Event event_of_failed_acquire(std::string_view key, const Failure& failure,
                                                   Duration waited) {
    return {.kind = failure.code == Errc::lock_held ? Event::Kind::refused : Event::Kind::failed,
            .key = key,
            .attempts = failure.attempts,
            .waited = waited,
            .error = make_error_code(failure.code),
            .detail = failure.detail};
}

/// `words` describe `verdict`.
[[nodiscard]] inline Event event_of_refresh(std::string_view key, const Verdict& verdict,
                                            std::string_view words, Duration held_for,
                                            Duration validity_left) {
    Event event{
        .kind = Event::Kind::refreshed, .key = key, .held_for = held_for, .validity_left = validity_left};
    if (verdict.answer == Verdict::Answer::yes) return event;
    event.kind = Event::Kind::refresh_failed;
    event.error = make_error_code(verdict.answer == Verdict::Answer::no ? Errc::lease_lost : verdict.code);
    event.detail = words;
    return event;
}

[[nodiscard]] inline Event event_of_loss(std::string_view key, std::string_view cause, Duration held_for) {
    return {.kind = Event::Kind::lost,
            .key = key,
            .held_for = held_for,
            .error = make_error_code(Errc::lease_lost),
            .detail = cause,
            .ends_tenure = true};
}

/// What a forked child hears of a guard that it has inherited.
[[nodiscard]] inline Event event_of_fork(std::string_view key) {
    Event event = event_of_loss(key, words_of_fork, {});
    event.ends_tenure = false;
    return event;
}

[[nodiscard]] inline Event event_of_abandoning(std::string_view key, Duration held_for) {
    return {.kind = Event::Kind::abandoned, .key = key, .held_for = held_for, .ends_tenure = true};
}

[[nodiscard]] inline Event event_of_release(std::string_view key, const Result& result, Duration held_for,
                                            bool ends_tenure) {
    Event event{.kind = Event::Kind::released, .key = key, .held_for = held_for, .ends_tenure = ends_tenure};
    if (const auto& failure = result.failure) {
        event.kind = Event::Kind::release_failed;
        event.error = make_error_code(failure->code);
        event.detail = failure->detail;
    } else if (!result.was_ours) {
        event.error = make_error_code(Errc::lease_lost);
    }
    return event;
}

}  // namespace kunci::detail::protocol
