#pragma once

#include <kunci/engine/protocol/node/exchange.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/scripts/lock_scripts.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>

namespace kunci::protocol {

/// Remembers the failed rounds of an acquire on several nodes. Each has had its own token. Its keys are
/// released in the background, so the next round may still find one. Such a key does not mean that another
/// client holds the lock.
class EarlierRounds {
  public:
    void add(std::string_view token) { holders_[count_++ % holders_.size()] = scripts::holder_digest(token); }
    [[nodiscard]] bool is_empty() const { return count_ == 0; }

    /// Call after the reply to an acquire. If the reply names an earlier round as the holder, marks the
    /// verdict with `holder_is_earlier_round`.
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
    // Token digests, as a claim returns them. The keys of older rounds were released long ago.
    std::array<std::int64_t, 4> holders_{};
    std::size_t count_ = 0;
};

}  // namespace kunci::protocol
