#pragma once

#include <memory>
#include <mutex>
#include <stop_token>
#include <utility>

namespace kunci::command {

/// Lets an observer cancel a wait, if one is going on. Thread-safe, for one wait at a time.
class CurrentWait {
  public:
    /// Returns the result of `wait`. It gets the stop source that `cancel()` stops.
    auto run(const auto& wait) {
        const std::stop_source source;
        set(source);
        const auto forget = [](CurrentWait* self) { self->set(std::stop_source{std::nostopstate}); };
        const std::unique_ptr<CurrentWait, decltype(forget)> at_the_end{this, forget};
        return wait(source);
    }

    /// Returns false if no wait is going on.
    [[nodiscard]] bool cancel() {
        const std::lock_guard lock{mutex_};
        source_.request_stop();
        return source_.stop_possible();
    }

  private:
    void set(std::stop_source source) {
        const std::lock_guard lock{mutex_};
        source_ = std::move(source);
    }

    std::mutex mutex_;
    std::stop_source source_{std::nostopstate};  // guarded by mutex_
};

}  // namespace kunci::command
