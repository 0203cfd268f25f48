#pragma once

#include <kunci/detail/loss_line.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/interface/several_keys.hpp>
#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/keeper.hpp>
#include <kunci/error.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <memory>
#include <span>
#include <stop_token>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::loop {

/// Implements an asynchronous guard of several keys: answers its questions from the keeper of each key.
class LoopKeepers final : public AsyncTenures {
  public:
    LoopKeepers(const LoopClient& client, SortedKeys sorted) : keys{std::move(sorted)}, client_{client} {
        tenures.reserve(keys.size());  // so that no grant is dropped for lack of memory
    }

    Duration remaining() override {
        return remaining_of_all(tenures, [this] { return client_.clock.now(); });
    }
    TimePoint valid_until() override { return valid_until_of_all(tenures); }
    std::stop_token stop_token() override { return shared_token(&AsyncTenure::stop_token); }
    std::stop_token stop_token_of_work() override { return shared_token(&AsyncTenure::stop_token_of_work); }

    FencingToken fencing_token_of(std::string_view key) const override {
        return tenures[keys.index_of(key)]->fencing_token();
    }
    FencingToken fencing_token() const override { return tenures.front()->fencing_token(); }
    LockToken token() override { return tenures.front()->token(); }

    void give_up_least_hold() noexcept override {
        for (const auto& each : tenures) each->give_up_least_hold();
    }

    bool was_lost() override { return first_lost(tenures) != nullptr; }
    LeaseLost explain_loss() override {
        AsyncTenure* lost = first_lost(tenures);
        return (lost != nullptr ? *lost : *tenures[not_ours_]).explain_loss();
    }
    void set_loss_line(LossLine when) noexcept override {
        for (const auto& each : tenures) each->set_loss_line(when);
    }

    std::span<const std::shared_ptr<AsyncTenure>> parts() const noexcept override { return tenures; }

    /// Records the result of one key's release. Returns true if that completes a release of all keys.
    [[nodiscard]] bool note_release(std::size_t index, bool was_ours) {
        if (!was_ours) not_ours_ = index;
        return was_ours && ++released_ == tenures.size();
    }

    const SortedKeys keys;
    /// In the order of the keys. Fixed once a guard has them.
    std::vector<std::shared_ptr<AsyncTenure>> tenures;

  private:
    /// Returns a token of the first key, and lets each other key stop it. Stop callbacks could pass a loss on, too. But
    /// the guard's destructor would have to wait for them.
    [[nodiscard]] std::stop_token shared_token(std::stop_token (AsyncTenure::*token_of)()) {
        if (AsyncTenure* lost = first_lost(tenures)) return (lost->*token_of)();
        auto& first = static_cast<LoopKeeper&>(*tenures.front());
        std::stop_token token = (first.*token_of)();
        for (const auto& each : parts().subspan(1))
            static_cast<LoopKeeper&>(*each).share_stop_sources_of(first);
        return token;
    }

    const LoopClient& client_;
    std::size_t released_ = 0;  // over all calls, because a repeated release finds some keys gone
    std::size_t not_ours_ = 0;  // a key whose release has found it gone
};

}  // namespace kunci::detail::loop
