#pragma once

#include <cstdlib>
#include <string>

namespace kunci::command {

/// Returns an environment variable, or an empty string. REQUIRES: the process has only one thread.
[[nodiscard]] inline std::string variable(const char* name) {
    const char* value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe)
    return value != nullptr ? value : "";
}

}  // namespace kunci::command
