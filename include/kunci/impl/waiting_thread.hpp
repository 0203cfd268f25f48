#pragma once

#include <kunci/clock.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <stop_token>
#include <string_view>

namespace kunci::detail {

/// Lets the calling thread sleep on a client's clock while it waits for the lock `key` outside the client. The clock
/// knows of the thread for as long as this object lives, so a clock for tests does not move on while the thread works.
class WaitingThread {
  public:
    WaitingThread(Clock& clock, std::string_view key, const std::stop_token& cancel)
        : clock_{clock}, tracked_{clock.track_thread(&wakeup_, key)}, on_cancel_{cancel, Wake{wakeup_}} {}

    /// Returns at `until`, after `wake()`, or when `cancel` stops. It may return early.
    void sleep_until(TimePoint until) { clock_.sleep_until(wakeup_, until); }
    /// Ends the current sleep, or the next sleep. Thread-safe.
    void wake() { wakeup_.signal(); }

  private:
    struct Wake {
        void operator()() const { wakeup.signal(); }
        Wakeup& wakeup;
    };

    Clock& clock_;
    Wakeup wakeup_;
    const std::shared_ptr<void> tracked_;
    const std::stop_callback<Wake> on_cancel_;
};

}  // namespace kunci::detail
