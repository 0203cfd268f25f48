#pragma once

#include <kunci/detail/stop_at_fork.hpp>
#include <kunci/detail/this_thread.hpp>
#include <kunci/engine/driver/background_thread.hpp>
#include <kunci/engine/driver/failure.hpp>
#include <kunci/engine/driver/lock_client.hpp>
#include <kunci/engine/protocol/verdict.hpp>
#include <kunci/error.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::driver {

/// How the holder of a tenure is told that it was lost: first by its stop token, then by the event `lost`. `note` comes
/// before `tell`, each once; `stop_token` and `tell_own_early` may be called at any time.
class LossNotifier {
  public:
    LossNotifier() = default;
    /// For nobody's stop token, which takes memory.
    explicit LossNotifier(std::nostopstate_t none) : lost_{none} {}

    /// It also stops in a forked child. One thread at a time.
    [[nodiscard]] std::stop_token stop_token() {
        if (!in_children_) in_children_.emplace(lost_);
        return lost_.get_token();
    }

    /// One that has stopped already.
    [[nodiscard]] static std::stop_token stopped_token() {
        std::stop_source source;
        source.request_stop();
        return source.get_token();
    }

    /// For who asks for a stop token from now on.
    void stop() noexcept { lost_.request_stop(); }

    /// `last`: of the last refresh; null if nothing is to be said of it.
    void note(Duration held_for, const protocol::Verdict* last, Transport& transport) noexcept {
        held_for_ = held_for;
        try {
            if (last != nullptr) cause_ = words_of(*last, transport);  // empty after a success
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; then without the cause
        }
    }

    void notify(const LockClient& client, std::string_view key) noexcept {
        // Whichever thread this is: what the callbacks may do and must not do is always the same.
        const bool was_on_background_thread = std::exchange(on_background_thread, true);
        worker_ = kunci::detail::this_thread();
        lost_.request_stop();
        notify_observer(client, key);
        on_background_thread = was_on_background_thread;
    }

    /// In a stop callback of this notice, tells the rest of it: the callback gives up the guard, and the observer may be
    /// gone as soon as it returns. Elsewhere it does nothing.
    void notify_observer_early(const LockClient& client, std::string_view key) noexcept {
        if (worker_ == kunci::detail::this_thread()) notify_observer(client, key);
    }

  private:
    void notify_observer(const LockClient& client, std::string_view key) noexcept {
        if (std::exchange(observer_notified_, true)) return;
        client.notify({.kind = Event::Kind::lost,
                       .key = key,
                       .held_for = held_for_,
                       .error = make_error_code(Errc::lease_lost),
                       .detail = cause_});
    }

    std::stop_source lost_;
    std::optional<kunci::detail::StopAtFork> in_children_;
    Duration held_for_{0};
    std::string cause_ = {};
    std::atomic<kunci::detail::ThreadId> worker_{0};
    bool observer_notified_ = false;  // the teller's own
};

}  // namespace kunci::driver
