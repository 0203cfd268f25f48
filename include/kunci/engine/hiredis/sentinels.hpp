#pragma once

#include <kunci/adapters/hiredis/redis_url.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/host_and_port.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/hiredis/sentinel_link.hpp>
#include <kunci/engine/hiredis/target.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/engine/sentinel/answer.hpp>
#include <kunci/engine/sentinel/master_choice.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::hiredis_detail {

/// The sentinels of a URL, and the master that they name. They are asked from the first `await_master()` on.
/// For any other URL there are none, and no failover ever comes. Thread-safe.
class Sentinels {
  public:
    struct Master {
        HostAndPort address;
        /// Is stopped when another server takes its place, before listeners are told.
        std::stop_token replaced;
    };

    /// `target` must outlive this.
    explicit Sentinels(const Target& target) : url_{target.url}, choice_{url_.hosts} {
        for (const HostAndPort& each : url_.hosts) {
            links_.emplace_back(
                target.of_sentinel(each), url_.master_name,
                [this, index = links_.size()](sentinel::Answer answer) { note(index, std::move(answer)); });
        }
    }
    Sentinels(const Sentinels&) = delete;
    Sentinels& operator=(const Sentinels&) = delete;
    /// The threads end together, not one after the other.
    ~Sentinels() {
        for (SentinelLink& each : links_) each.request_stop();
    }

    /// Called in a forked child instead of the destructor.
    void leave_to_parent() noexcept {
        for (SentinelLink& each : links_) each.leave_to_parent();
    }

    [[nodiscard]] bool empty() const noexcept { return links_.empty(); }

    /// Sets `master`, or returns a `not_sent` fault. It waits only until a master is known for the first time.
    [[nodiscard]] std::optional<Fault> await_master(Master& master, const Limit& limit) {
        std::unique_lock lock{mutex_};
        try {
            for (SentinelLink& each : links_) each.start();
        } catch (const std::system_error& error) {
            return fault(Errc::unreachable, std::string{"no thread to ask a sentinel: "} + error.what());
        }
        const TimePoint begun = SteadyClock::now();
        if (choice_.master() == nullptr) look_again();
        for (TimePoint now = begun; true; now = SteadyClock::now()) {
            choice_.on_time(now);
            if (choice_.master() != nullptr) break;
            if (const std::optional<Errc> code = choice_.failure(begun)) return without_master(*code);
            if (limit.has_passed(now)) return without_master(Errc::connect_timeout);
            const std::chrono::milliseconds left{limit.or_at(choice_.wake_at()).poll_timeout(now)};
            answered_.wait_until(lock, std::chrono::steady_clock::now() + left);
        }
        master = {*choice_.master(), replaced_.get_token()};
        return std::nullopt;
    }

    /// The fault for a call that ends during `await_master()`. Empty if a master is known, or none is needed.
    [[nodiscard]] std::optional<Fault> not_yet() const {
        const std::lock_guard lock{mutex_};
        if (empty() || choice_.master() != nullptr) return std::nullopt;
        return without_master(Errc::connect_timeout);
    }

    /// Asks all sentinels soon. Call it on any sign that the master may have changed.
    void look_again() noexcept {
        for (SentinelLink& each : links_) each.ask_soon();
    }

    /// Returns the address of the URL, but with the master in place of the sentinels once it is known.
    [[nodiscard]] std::string address() const {
        const std::lock_guard lock{mutex_};
        const HostAndPort* master = choice_.master();
        return (master != nullptr ? url_at(url_, *master) : url_).address();
    }

    /// See `FailoverConnection`. Listeners are told in the order in which they were added.
    void add_listener(FailoverListener& listener) {
        const std::lock_guard lock{listeners_mutex_};
        if (!empty()) listeners_.push_back(&listener);
    }
    void remove_listener(FailoverListener& listener) noexcept {
        const std::lock_guard lock{listeners_mutex_};
        std::erase(listeners_, &listener);
    }

  private:
    [[nodiscard]] Fault fault(Errc code, const std::string& why) const {
        return Fault::not_sent(code, "redis at " + url_.address() + ": " + why);
    }
    /// REQUIRES: `mutex_` is held.
    [[nodiscard]] Fault without_master(Errc code) const {
        return fault(code, "no master is known (" + choice_.answers() + ")");
    }

    void note(std::size_t index, sentinel::Answer answer) {
        std::stop_source for_new_master;  // made first, so that running out of memory cannot hide a switch
        {
            const std::lock_guard lock{mutex_};
            answered_.notify_all();
            if (!choice_.note(index, std::move(answer), SteadyClock::now())) return;
            std::exchange(replaced_, std::move(for_new_master)).request_stop();
        }
        const std::lock_guard lock{listeners_mutex_};
        for (FailoverListener* each : listeners_) each->on_failover();
    }

    const RedisUrl& url_;
    // Taken after the client's mutex. Stop callbacks run with it, so they must not take the client's.
    mutable std::mutex mutex_;
    std::condition_variable answered_;
    sentinel::MasterChoice choice_;  // guarded by mutex_, as is replaced_
    std::stop_source replaced_;
    std::mutex listeners_mutex_;  // taken before the client's mutex
    std::vector<FailoverListener*> listeners_;
    std::deque<SentinelLink> links_;  // declared last: the threads use all other members
};

}  // namespace kunci::hiredis_detail
