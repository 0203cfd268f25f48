#pragma once

// The programs of this release use the helpers of the releases before it.
#include "9e9e210_common.hpp"

#include <chrono>

namespace c4a466b {

using namespace std::chrono_literals;
using c5b4313::await;
using c5b4313::patience;
using c5b4313::Redis;
using v9e9e210::throws;

}  // namespace c4a466b
