#pragma once

// The programs of this release use the helpers of the releases before it.
#include "c4a466b_common.hpp"

#include <chrono>

namespace v4c91b89 {

using namespace std::chrono_literals;
using c4a466b::await;
using c4a466b::patience;
using c4a466b::Redis;
using c4a466b::throws;

}  // namespace v4c91b89
