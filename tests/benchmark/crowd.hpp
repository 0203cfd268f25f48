#pragma once

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include <sys/prctl.h>
#include <sys/resource.h>

#include <chrono>
#include <cstddef>
#include <functional>
#include <future>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::benchmark {

/// The usual limit of 1024 is too low for hundreds of clients.
inline void allow_all_descriptors() {
    rlimit limit{};
    ::getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &limit);
}

/// Recent kernels size a process's table of sleeping threads by the number of processors. With thousands of threads,
/// each wake-up then searches a long list, which clients in separate processes would not. Older kernels refuse this.
inline void widen_futex_table() {
    constexpr int futex_hash = 78;  // PR_FUTEX_HASH
    constexpr unsigned long set_slots = 1;
    ::prctl(futex_hash, set_slots, 16384UL, 0UL, 0UL);
}

/// Threads that each repeat a step with a client of their own. To the server they are like as many processes.
class Crowd {
  public:
    /// Gets the client, its number, and options that wait until the crowd ends.
    using Step = std::function<void(LockOperations&, std::size_t, const LockOptions&)>;

    Crowd(std::size_t clients, const std::string& url, const ClientOptions& options, Step step)
        : Crowd{clients, std::move(step)} {
        for (std::size_t i = 0; i < clients; ++i) {
            threads_.push_back(std::async(std::launch::async, &Crowd::repeat, this, i, url, options));
            // A thousand that start at once take the processors from the server.
            std::this_thread::sleep_for(std::chrono::milliseconds{3});
        }
    }
    Crowd(const Crowd&) = delete;
    Crowd& operator=(const Crowd&) = delete;
    ~Crowd() { stop(); }

    /// Throws what a step has thrown. Call it once.
    void end() {
        stop();
        for (auto& each : threads_) each.get();
    }

  private:
    // After this one, the destructor runs even if a thread cannot be started.
    Crowd(std::size_t clients, Step step) : step_{std::move(step)}, stops_(clients) {}

    void stop() {
        for (std::stop_source& each : stops_) each.request_stop();
    }

    void repeat(std::size_t number, const std::string& url, const ClientOptions& options) const {
        DistributedLock locks{HiredisConnection{url}, options};
        const LockOptions how{.wait_timeout = TimeSpan::max(), .cancel = stops_[number].get_token()};
        try {
            while (!how.cancel.stop_requested()) step_(locks, number, how);
        } catch (const Error& error) {
            if (error.code() != Errc::cancelled) throw;
        }
    }

    const Step step_;
    std::vector<std::stop_source> stops_;  // one each, or all would contend for its spin lock
    std::vector<std::future<void>> threads_;
};

}  // namespace kunci::benchmark
