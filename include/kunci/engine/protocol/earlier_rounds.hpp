#pragma once

#include <kunci/engine/protocol/exchange.hpp>
#include <kunci/engine/protocol/verdict.hpp>
#include <kunci/scripts/lock_scripts.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>

namespace kunci::protocol {

/// The rounds of an acquire on several nodes that came to nothing, each with a token of its own. What they were given is released
/// in the background, and the next round may come first: then nobody else has the lock there.
class EarlierRounds {
  public:
    void add(std::string_view token) { holders_[count_++ % holders_.size()] = scripts::holder_digest(token); }
    [[nodiscard]] bool is_empty() const { return count_ == 0; }

    /// After the answer to an acquire: if it names one of them as the holder, it is taken for that.
    void recognise_holder(Exchange& exchange) const {
        const std::int64_t holder = exchange.verdict().holder;
        if (holder == 0 || std::ranges::find(holders_, holder) == holders_.end()) return;
        Verdict verdict = exchange.verdict();
        verdict.holder = 0;
        verdict.holder_ttl.reset();
        verdict.holder_is_earlier_round = true;
        verdict.detail = "what an earlier round of this acquire was given is yet to be released";
        exchange.overrule(std::move(verdict));
    }

  private:
    std::array<std::int64_t, 4> holders_{};  // as a claim tells them; those before have long been released
    std::size_t count_ = 0;
};

}  // namespace kunci::protocol
