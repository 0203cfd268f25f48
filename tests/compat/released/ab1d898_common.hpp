#pragma once

// The programs of this release use the helpers of the release before it.
#include "c5b4313_common.hpp"

#include <chrono>

namespace ab1d898 {

using namespace std::chrono_literals;
using c5b4313::await;
using c5b4313::far_deadline;
using c5b4313::patience;
using c5b4313::Redis;

}  // namespace ab1d898
