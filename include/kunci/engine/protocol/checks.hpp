#pragma once

#include <kunci/client_options.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/validity.hpp>
#include <kunci/lock_options.hpp>

#include <algorithm>
#include <chrono>
#include <stdexcept>
#include <string>

namespace kunci::protocol {

/// The longest TTL allowed. It is far below what would overflow the server's clock or ours.
inline constexpr Duration longest_ttl = std::chrono::hours{24} * 365 * 100;

/// Throws `std::invalid_argument` for a `ttl` that leaves no validity. The message names the shortest TTL that
/// leaves some.
[[noreturn]] inline void refuse_short_ttl(Duration ttl, double drift_factor) {
    constexpr Duration step = std::chrono::milliseconds{1};
    const double estimate = static_cast<double>(granularity / step) / (1 - drift_factor);
    auto least = static_cast<Duration::rep>((std::min)(estimate, static_cast<double>(longest_ttl / step)));
    if (validity(least * step, drift_factor) <= Duration::zero()) ++least;
    const bool is_whole = ttl % step == Duration::zero();
    throw std::invalid_argument(
        "kunci: a ttl of " +
        (is_whole ? std::to_string(ttl / step) + " ms" : std::to_string(ttl.count()) + " ns") +
        " is too short: it must be at least " + std::to_string(least) + " ms, to allow for clock drift");
}

/// Returns `ttl` rounded up to whole milliseconds, as the server takes it. Throws `std::invalid_argument` if
/// it is out of range or leaves no validity.
[[nodiscard]] inline Duration checked_ttl(TimeSpan ttl, double drift_factor) {
    const Duration given = ttl.value();
    if (given <= Duration::zero()) refuse_short_ttl(given, drift_factor);
    if (given > longest_ttl) throw std::invalid_argument("kunci: ttl must not be longer than 100 years");
    const Duration whole = std::chrono::ceil<std::chrono::milliseconds>(given);
    if (validity(whole, drift_factor) <= Duration::zero()) refuse_short_ttl(given, drift_factor);
    return whole;
}

/// Throws `std::invalid_argument` if an option is invalid. The message names the option.
inline void check(const LockOptions& options) {
    if (options.retry_interval <= TimeSpan{}) {
        throw std::invalid_argument("kunci: retry_interval must be positive");
    }
    if (options.hold_at_least < TimeSpan{} || options.hold_at_least.value() > longest_ttl) {
        throw std::invalid_argument("kunci: hold_at_least must be from 0 to 100 years");
    }
    if (options.max_hold && *options.max_hold <= TimeSpan{}) {
        throw std::invalid_argument("kunci: max_hold must be positive");
    }
}

[[nodiscard]] inline LeaseTerms terms_of(const ClientOptions& client, TimeSpan ttl) {
    return {.ttl = checked_ttl(ttl, client.drift_factor),
            .drift_factor = client.drift_factor,
            .operation_timeout = client.operation_timeout};
}

[[nodiscard]] inline LeaseTerms terms_of(const ClientOptions& client, const LockOptions& options) {
    check(options);
    LeaseTerms terms = terms_of(client, options.ttl);
    terms.auto_refresh = options.auto_refresh;
    terms.fencing = options.fencing;
    terms.hold_at_least = options.hold_at_least;
    if (options.max_hold) terms.max_hold = options.max_hold->value();
    return terms;
}

}  // namespace kunci::protocol
