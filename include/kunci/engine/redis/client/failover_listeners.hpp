#pragma once

#include <kunci/connection/connection.hpp>

#include <mutex>
#include <vector>

namespace kunci::detail::redis {

/// The listeners of a `FailoverConnection`. They are told in the order in which they were added. Thread-safe.
class FailoverListeners {
  public:
    /// Keeps a listener added for as long as it lives.
    class Entry {
      public:
        Entry(FailoverListeners& listeners, FailoverListener& listener)
            : listeners_{listeners}, listener_{listener} {
            listeners_.add(listener_);
        }
        Entry(const Entry&) = delete;
        Entry& operator=(const Entry&) = delete;
        ~Entry() { listeners_.remove(listener_); }

      private:
        FailoverListeners& listeners_;
        FailoverListener& listener_;
    };

    void add(FailoverListener& listener) {
        const std::lock_guard lock{mutex_};
        listeners_.push_back(&listener);
    }
    void remove(FailoverListener& listener) noexcept {
        const std::lock_guard lock{mutex_};
        std::erase(listeners_, &listener);
    }
    void tell() noexcept {
        const std::lock_guard lock{mutex_};
        for (FailoverListener* each : listeners_) each->on_failover();
    }

  private:
    std::mutex mutex_;  // taken before the client's mutex
    std::vector<FailoverListener*> listeners_;
};

}  // namespace kunci::detail::redis
