#pragma once

#include <kunci/time.hpp>

#include <chrono>
#include <sstream>
#include <string>

namespace kunci::test {

/// A time for the message of a broken rule, such as "0.38 ms".
[[nodiscard]] inline std::string in_words(Duration time) {
    if (time == Duration::max()) return "ever";
    std::ostringstream out;
    out << static_cast<double>(time / std::chrono::microseconds{10}) / 100 << " ms";
    return out.str();
}

}  // namespace kunci::test
