#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <vector>

namespace kunci {
class Reply;  // in reply.hpp
}

namespace kunci::detail {

/// Keeps what the reply to one acquire has said, also if its caller has stopped waiting. The command carries it to the
/// connection, and whichever thread reads the reply fills it. Thread-safe.
class LateReply {
  public:
    enum class Result : std::uint8_t {
        unknown,  ///< The acquire may still be executed.
        refused,  ///< It is over, and has made no key.
        granted,  ///< It is over, and may have made a key.
    };
    using Interpret = Result (*)(const Reply&) noexcept;
    using List = std::vector<std::shared_ptr<const LateReply>>;

    explicit LateReply(Interpret interpret) : interpret_{interpret} {}

    void note(const Reply& reply) noexcept { result_ = interpret_(reply); }
    [[nodiscard]] Result result() const noexcept { return result_; }

  private:
    const Interpret interpret_;
    std::atomic<Result> result_{Result::unknown};
};

}  // namespace kunci::detail
