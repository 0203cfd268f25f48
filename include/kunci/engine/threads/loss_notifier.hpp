#pragma once

#include <kunci/detail/stop_at_fork.hpp>
#include <kunci/detail/this_thread.hpp>
#include <kunci/engine/protocol/events.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/engine/threads/background_thread.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::threads {

/// Notifies a holder that its tenure was lost: first through the stop token, then with the event `lost`.
///
/// Call `note` and then `notify`, each once. `stop_token` and `notify_observer_early` may be called at any
/// time.
class LossNotifier {
  public:
    LossNotifier() = default;
    /// Makes a notifier without a stop state, which would need an allocation.
    explicit LossNotifier(std::nostopstate_t none) : lost_{none} {}

    /// The token is also stopped in a forked child. Calls must not overlap.
    [[nodiscard]] std::stop_token stop_token() {
        if (!in_children_) in_children_.emplace(lost_);
        return lost_.get_token();
    }

    /// Uses `source` in place of its own. REQUIRES: neither `stop_token` nor `notify` was called.
    void share(const std::stop_source& source) noexcept { lost_ = source; }

    /// Stops the source, so that `stop_token` returns stopped tokens from now on.
    void stop() noexcept { lost_.request_stop(); }

    /// Records the details for the event. `last` is the verdict of the last refresh, or null if there is none
    /// to report.
    void note(Duration held_for, const protocol::Verdict* last, const tasks::Client& client) noexcept {
        held_for_ = held_for;
        try {
            if (last != nullptr)
                cause_ = protocol::words_of(*last, client.address_of());  // empty after a success
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the event lacks the cause
        }
    }

    void notify(tasks::Client& client, std::string_view key) noexcept {
        // Callbacks follow the same rules on every thread, so mark this one as a background thread.
        const bool was_on_background_thread = std::exchange(on_background_thread, true);
        worker_ = this_thread();
        lost_.request_stop();
        notify_observer(client, key);
        on_background_thread = was_on_background_thread;
    }

    /// Notifies the observer now if called from a stop callback that `notify` is running. Otherwise does
    /// nothing. Such a callback is destroying the guard, and the observer may be gone once it returns.
    void notify_observer_early(tasks::Client& client, std::string_view key) noexcept {
        if (worker_ == this_thread()) notify_observer(client, key);
    }

  private:
    void notify_observer(tasks::Client& client, std::string_view key) noexcept {
        if (std::exchange(observer_notified_, true)) return;
        client.notify(protocol::event_of_loss(key, cause_, held_for_));
    }

    std::stop_source lost_;
    std::optional<StopAtFork> in_children_;
    Duration held_for_{0};
    std::string cause_ = {};
    std::atomic<ThreadId> worker_{0};
    bool observer_notified_ = false;  // used only by the thread that runs `notify`
};

}  // namespace kunci::detail::threads
