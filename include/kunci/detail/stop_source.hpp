#pragma once

#include <stop_token>

namespace kunci::detail {

/// For local variables. At -Og, g++ 12 takes one that is default-constructed for uninitialised.
[[nodiscard]] inline std::stop_source make_stop_source() {
    return {};
}

}  // namespace kunci::detail
