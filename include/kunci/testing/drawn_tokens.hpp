#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

namespace kunci::testing::detail {

/// Keeps fencing tokens rising on a server whose clock may stand still. Value type. Not thread-safe.
///
/// Redis needs more than a microsecond for a token, so its clock has passed the last token when it loses a counter. A
/// `ManualClock` has not. Moving the server's time instead would make keys expire before the test expects it. So this
/// follows each counter from outside the keyspace. It ignores what a test stores in a counter, as a clock does.
class DrawnTokens {
  public:
    /// `before`: all tokens are to be above this one.
    explicit DrawnTokens(std::int64_t before) : before_{static_cast<double>(before)}, newest_{before_} {}

    /// Notes a draw, and returns its least number: `least`, or `step` more than at the last draw from `counter`.
    [[nodiscard]] double draw(std::string_view counter, double step, double least) {
        double& last = last_.try_emplace(std::string{counter}, before_).first->second;
        last = std::max(least, last + step);
        newest_ = std::max(newest_, last);
        return last;
    }

    /// Returns the largest number of any counter.
    [[nodiscard]] std::int64_t newest() const { return static_cast<std::int64_t>(newest_); }

  private:
    double before_;
    double newest_;
    std::map<std::string, double, std::less<>> last_;  // by the counter's key
};

}  // namespace kunci::testing::detail
