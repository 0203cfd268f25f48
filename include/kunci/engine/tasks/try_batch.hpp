#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/engine/interface/several_keys.hpp>
#include <kunci/engine/protocol/client/events.hpp>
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

namespace kunci::detail::tasks {

/// The task that tries each key of a `KeyWalk::batch()` once. The destructor gives back what no holder has taken over.
class TryBatch {
  public:
    /// See `Together` for `pump`. It and `client` must outlive this.
    TryBatch(Client& client, Pump& pump, const KeyWalk& walk) : pump_{pump}, together_{client.clock, pump} {
        const LockOptions options = walk.options_at(client.clock.now());
        policy_ = client.policy_of(options);
        const bool waits = std::exchange(policy_.wait_timeout, {}) > Duration::zero();
        for (const std::string& name : walk.batch()) {
            LockKey key{client.options.key_prefix, name};
            // A try stands in no line, so it could overtake the earlier callers of this client.
            if (pump.stop_requested() || (waits && client.lines.has_line(key.view()))) break;
            tries_.emplace_back(*this, client, std::move(key), options);
        }
    }
    ~TryBatch() { pump_.forget(); }

    [[nodiscard]] std::optional<TimePoint> advance() {
        return pump_.stop_requested() ? std::nullopt : together_.advance();
    }

    /// Calls `keep(Acquire&)` for each grant, in order. Returns the number of grants before the first failure.
    template <typename Keep>
    [[nodiscard]] std::size_t take_grants(Keep keep) {
        if (pump_.stop_requested()) return 0;  // some tries may not have ended
        std::size_t in_a_row = 0;
        bool has_failed = false;
        for (Try& each : tries_) {
            has_failed |= each.task.failure() != nullptr;
            if (each.task.failure() == nullptr) keep(each.task);
            if (!has_failed) ++in_a_row;
        }
        return in_a_row;
    }

    /// For a caller that has left without waiting. REQUIRES: `advance` has not ended.
    void notify_cancelled(Client& client) const noexcept {
        KUNCI_ASSERT(!tries_.empty());
        client.notify(protocol::event_of_failed_acquire(tries_.front().key.view(), {.code = Errc::cancelled},
                                                        client.clock.now() - policy_.started));
    }

  private:
    /// A key that fails here is acquired alone, and only that is reported.
    struct Try final : Together::Part {
        Try(TryBatch& batch, Client& client, LockKey&& its_key, const LockOptions& options)
            : Part{batch.together_},
              key{std::move(its_key)},
              task{client, *this, key, options, batch.policy_, {.tells_failure = false}} {
            task.begin(client.clock.now());
        }
        std::optional<TimePoint> advance() override { return task.advance(); }

        const LockKey key;
        Acquire task;
    };

    Pump& pump_;
    protocol::RetryPolicy policy_;
    Together together_;
    std::list<Try> tries_;
};

}  // namespace kunci::detail::tasks
