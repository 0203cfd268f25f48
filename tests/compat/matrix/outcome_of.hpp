#pragma once

#include <asio/io_context.hpp>

#include <optional>
#include <system_error>
#include <utility>

namespace kunci::test {

/// Runs the loop until the operation that `start` begins has ended. Throws if that fails.
template <typename Value>
Value outcome_of(asio::io_context& loop, const auto& start) {
    std::optional<std::pair<std::error_code, Value>> ended;
    start([&ended](std::error_code error, Value value) { ended.emplace(error, std::move(value)); });
    loop.restart();
    while (!ended && loop.run_one() != 0) {
    }
    if (ended.value().first) throw std::system_error{ended->first};
    return std::move(ended->second);
}

}  // namespace kunci::test
