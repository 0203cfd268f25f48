#pragma once

#include <cstdint>
#include <string>

namespace kunci::command {

/// A process that keeps a lock after the command has ended.
struct Leftover {
    std::int64_t id = 0;
    std::string name = {};

    /// Returns, for example, "process 4711 (worker)".
    [[nodiscard]] std::string text() const { return "process " + std::to_string(id) + " (" + name + ')'; }

    friend bool operator==(const Leftover&, const Leftover&) = default;
};

}  // namespace kunci::command
