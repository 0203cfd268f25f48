#pragma once

// The programs of this release use the helpers of the releases before it.
#include "c5b4313_common.hpp"

#include <chrono>
#include <exception>

namespace v9e9e210 {

using namespace std::chrono_literals;
using c5b4313::await;
using c5b4313::far_deadline;
using c5b4313::patience;
using c5b4313::Redis;

template <typename Exception>
bool throws(const auto& call) {
    try {
        static_cast<void>(call());
    } catch (const Exception&) {
        return true;
    }
    return false;
}

template <typename Exception>
bool has_nested(const std::exception& outer) {
    return throws<Exception>([&] { std::rethrow_if_nested(outer); });
}

}  // namespace v9e9e210
