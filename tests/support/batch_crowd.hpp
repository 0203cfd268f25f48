#pragma once

#include <kunci/batch_mutex.hpp>

#include "child_process.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <deque>
#include <mutex>
#include <stop_token>
#include <thread>
#include <vector>

namespace kunci::test {

/// Threads that keep the lock "k" busy through one `BatchMutex`. They check that no thread enters while another
/// holds the lock.
class BatchCrowd {
  public:
    /// `entries` counts the turns of all crowds of that lock.
    BatchCrowd(LockOperations& locks, std::atomic<std::size_t>& entries,
               TimeSpan ttl = std::chrono::seconds{30})
        : entries_{entries}, mutex_{locks, "k", {.ttl = ttl, .cancel = cancel_.get_token()}} {
        for (std::atomic<std::size_t>& each : turns_)
            threads_.emplace_back([this, &each] { take_turns(each); });
    }
    ~BatchCrowd() { cancel_.request_stop(); }

    /// Returns true once each thread has had `more` further turns.
    [[nodiscard]] bool goes_on(std::size_t more = 20) const {
        const std::size_t wanted = std::ranges::max(counts()) + more;
        return poll_until([&] { return std::ranges::min(counts()) >= wanted; }, std::chrono::seconds{40});
    }

  private:
    [[nodiscard]] std::vector<std::size_t> counts() const { return {turns_.begin(), turns_.end()}; }

    void take_turns(std::atomic<std::size_t>& turns) try {
        while (true) {
            const std::lock_guard lock{mutex_};
            const std::size_t entry = ++entries_;
            ++guarded_;
            std::this_thread::sleep_for(std::chrono::microseconds{200});
            const bool is_alone = entries_ == entry;
            EXPECT_TRUE(is_alone || !mutex_.held());
            ++turns;
        }
    } catch (const WaitCancelled&) {
        return;
    }

    std::atomic<std::size_t>& entries_;
    std::stop_source cancel_;
    BatchMutex mutex_;
    std::size_t guarded_ = 0;  // by mutex_, as ThreadSanitizer checks
    std::array<std::atomic<std::size_t>, 6> turns_{};
    std::deque<std::jthread> threads_;
};

}  // namespace kunci::test
