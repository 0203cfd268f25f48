#pragma once

#include <exception>
#include <utility>

namespace kunci::detail {

/// Returns `outer` with `inner` nested in it, as by `std::throw_with_nested`. `inner` may be null.
template <typename Exception>
[[nodiscard]] std::exception_ptr nest(Exception outer, const std::exception_ptr& inner) noexcept try {
    if (!inner) return std::make_exception_ptr(std::move(outer));
    try {
        std::rethrow_exception(inner);
    } catch (...) {
        std::throw_with_nested(std::move(outer));
    }
} catch (...) {
    return std::current_exception();
}

}  // namespace kunci::detail
