#pragma once

#include <cstdio>
#include <cstdlib>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

// How a fuzz target reports a broken property, and how far it has got.

namespace kunci::fuzz {

/// Ends the program if the property is broken. libFuzzer then saves the input.
inline void require(bool holds, const char* property) {
    if (holds) return;
    std::fprintf(stderr, "broken property: %s\n", property);
    std::abort();
}

/// Returns the message if `action` throws `std::invalid_argument`. Any other exception ends the program.
template <typename Action>
[[nodiscard]] std::optional<std::string> refusal_of(const Action& action) {
    try {
        static_cast<void>(action());
    } catch (const std::invalid_argument& error) {
        require(std::string_view{error.what()}.starts_with("kunci: "), "a refusal begins with 'kunci: '");
        return error.what();
    }
    return std::nullopt;
}

/// A deep state that fuzzing must reach. Its count is printed when the program ends.
/// The tests fail on "never reached": a target that stops early would pass without checking anything.
class Milestone {
  public:
    explicit Milestone(const char* name) noexcept : name_{name} {}
    Milestone(const Milestone&) = delete;
    Milestone& operator=(const Milestone&) = delete;
    ~Milestone() {
        if (count_ == 0) {
            std::fprintf(stderr, "never reached: %s\n", name_);
        } else {
            std::fprintf(stderr, "reached %llu times: %s\n", count_, name_);
        }
    }

    void note(bool is_reached = true) noexcept { count_ += is_reached ? 1 : 0; }

  private:
    const char* name_;
    unsigned long long count_ = 0;
};

}  // namespace kunci::fuzz
