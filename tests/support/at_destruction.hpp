#pragma once

#include <functional>
#include <memory>
#include <utility>

namespace kunci::test {

/// Returns an object that calls `action` when its last copy is destroyed.
[[nodiscard]] inline std::shared_ptr<void> at_destruction(std::function<void()> action) {
    return {nullptr, [last = std::move(action)](void*) { last(); }};
}

}  // namespace kunci::test
