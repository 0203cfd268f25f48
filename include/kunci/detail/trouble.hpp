#pragma once

#include <kunci/errc.hpp>

#include <string>

namespace kunci::detail {

/// Why a sentinel or a node of a cluster has not told where the locks are.
struct Trouble {
    Errc code = Errc::unreachable;
    std::string why = {};  ///< Without the server's address.
};

}  // namespace kunci::detail
