#pragma once

#include <kunci/engine/redis/net/url_hosts.hpp>

#include <expected>
#include <stdexcept>

namespace kunci::test {

/// Returns the error of `answer`. Throws if it has none, which `error()` would not check.
template <typename Value>
[[nodiscard]] kunci::detail::Trouble trouble_of(const std::expected<Value, kunci::detail::Trouble>& answer) {
    if (answer) throw std::logic_error{"the answer is no trouble"};
    return answer.error();
}

}  // namespace kunci::test
