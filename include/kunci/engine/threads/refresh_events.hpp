#pragma once

#include <kunci/engine/protocol/client/events.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/engine/threads/callback_executor.hpp>
#include <kunci/time.hpp>

#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::threads {

/// Holds the result of a lock's latest refresh until the observer is notified. A newer result replaces an
/// undelivered one, so a slow observer misses events and no backlog grows. Thread-safe.
class RefreshEvents final : public CallbackExecutor::Callback {
  public:
    struct Refresh {
        protocol::Verdict verdict;
        Duration held_for;
        Duration validity_left;
    };

    /// Both arguments must outlive this object.
    RefreshEvents(tasks::Client& client, std::string_view key) : client_{client}, key_{key} {}

    /// Stores `refresh`. The caller must then submit this callback.
    void note(Refresh refresh) {
        const std::lock_guard lock{mutex_};
        last_.emplace(std::move(refresh));
    }

    void run() noexcept override {
        try {
            if (const std::optional<Refresh> refresh = take()) notify(*refresh);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the observer misses the event
        }
    }

  private:
    [[nodiscard]] std::optional<Refresh> take() {
        const std::lock_guard lock{mutex_};
        return std::exchange(last_, std::nullopt);
    }

    void notify(const Refresh& refresh) const {
        const std::string words = protocol::words_of_refresh(refresh.verdict, client_.address_of());
        client_.notify(protocol::event_of_refresh(key_, refresh.verdict, words, refresh.held_for,
                                                  refresh.validity_left));
    }

    tasks::Client& client_;
    const std::string_view key_;
    std::mutex mutex_;
    std::optional<Refresh> last_;  // guarded by mutex_
};

}  // namespace kunci::detail::threads
