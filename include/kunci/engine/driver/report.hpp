#pragma once

#include <kunci/engine/protocol/failure.hpp>
#include <kunci/errc.hpp>

#include <system_error>

namespace kunci::driver {

/// Writes `failure` to `error`, or throws it if `error` is null. Returns true if `failure` is null.
[[nodiscard]] inline bool report(const protocol::Failure* failure, std::error_code* error) {
    if (error != nullptr) {
        *error = failure != nullptr ? make_error_code(failure->code) : std::error_code{};
    } else if (failure != nullptr) {
        protocol::raise(*failure);
    }
    return failure == nullptr;
}

/// Returns whether the lock was ours. Reports a failure as the overload above does.
[[nodiscard]] inline bool report(const protocol::Result& result, std::error_code* error) {
    return report(result.failure ? &*result.failure : nullptr, error) && result.was_ours;
}

}  // namespace kunci::driver
