#pragma once

#include <kunci/detail/several_keys.hpp>
#include <kunci/engine/protocol/events.hpp>
#include <kunci/engine/tasks/acquire.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/engine/tasks/together.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <list>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::detail::tasks {

/// The task that tries each key of a `KeyWalk::batch()` once. The destructor gives back what no holder has taken over.
class TryBatch {
  public:
    /// See `Together` for `client` and `pump`.
    TryBatch(Client& client, Pump& pump, const KeyWalk& walk) : pump_{pump}, together_{client, pump} {
        const LockOptions options = walk.options_at(client.clock.now());
        policy_ = client.policy_of(options);
        const bool waits = std::exchange(policy_.wait_timeout, {}) > Duration::zero();
        for (const std::string& name : walk.batch()) {
            const LockKey& key = keys_.emplace_back(client.options.key_prefix, name);
            // A try stands in no line, so it could overtake the earlier callers of this client.
            if (pump.stop_requested() || (waits && client.room.has_line(key.view()))) break;
            // A key that fails here is acquired alone, and that is reported.
            tries_.push_back(&together_.add(key, options, policy_, Acquire::Purpose{.tells_failure = false}));
            tries_.back()->begin(client.clock.now());
        }
    }

    [[nodiscard]] std::optional<TimePoint> advance() {
        return pump_.stop_requested() ? std::nullopt : together_.advance();
    }

    /// Calls `keep(Acquire&)` for each grant, in order. Returns the number of grants before the first failure.
    template <typename Keep>
    [[nodiscard]] std::size_t take_grants(Keep keep) {
        if (pump_.stop_requested()) return 0;  // some tries may not have ended
        std::size_t in_a_row = 0;
        for (std::size_t i = 0; i < tries_.size(); ++i) {
            if (tries_[i]->failure() != nullptr) continue;
            keep(*tries_[i]);
            if (in_a_row == i) ++in_a_row;
        }
        return in_a_row;
    }

    /// For a caller that has left without waiting.
    void notify_cancelled(Client& client) const noexcept {
        client.notify(protocol::event_of_failed_acquire(keys_.front().view(), {.code = Errc::cancelled},
                                                        client.clock.now() - policy_.started));
    }

  private:
    Pump& pump_;
    protocol::RetryPolicy policy_;
    std::list<LockKey> keys_;
    Together<Acquire> together_;
    std::vector<Acquire*> tries_;
};

}  // namespace kunci::detail::tasks
