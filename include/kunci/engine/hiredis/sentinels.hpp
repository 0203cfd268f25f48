#pragma once

#include <kunci/adapters/hiredis/redis_url.hpp>
#include <kunci/connection/host_and_port.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/hiredis/failover_listeners.hpp>
#include <kunci/engine/hiredis/master_finder.hpp>
#include <kunci/engine/hiredis/sentinel_link.hpp>
#include <kunci/engine/hiredis/target.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/engine/sentinel/answer.hpp>
#include <kunci/engine/sentinel/master_choice.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <condition_variable>
#include <cstddef>
#include <deque>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>
#include <utility>

namespace kunci::hiredis_detail {

/// The sentinels of a URL, and the master that they name. They are asked from the first `await_master()` on.
/// Thread-safe.
class Sentinels final : public MasterFinder {
  public:
    /// `target` and `listeners` must outlive this.
    Sentinels(const Target& target, FailoverListeners& listeners)
        : url_{target.url}, listeners_{listeners}, choice_{url_.hosts} {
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

    [[nodiscard]] std::optional<Fault> await_master(Master& master, const Limit& limit) override {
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
            sleep_on(answered_, lock, limit.or_at(choice_.wake_at()));
        }
        master = {*choice_.master(), replaced_.get_token()};
        return std::nullopt;
    }

    [[nodiscard]] std::optional<Fault> not_yet() const override {
        const std::lock_guard lock{mutex_};
        if (choice_.master() != nullptr) return std::nullopt;
        return without_master(Errc::connect_timeout);
    }

    void look_again() noexcept override {
        for (SentinelLink& each : links_) each.ask_soon();
    }

    /// Returns the address of the URL, but with the master in place of the sentinels once it is known.
    [[nodiscard]] std::string address() const {
        const std::lock_guard lock{mutex_};
        const HostAndPort* master = choice_.master();
        return (master != nullptr ? url_at(url_, *master) : url_).address();
    }

  private:
    [[nodiscard]] Fault fault(Errc code, const std::string& why) const {
        return Fault::not_sent(code, where_of(url_) + why);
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
        listeners_.tell();
    }

    const RedisUrl& url_;
    FailoverListeners& listeners_;
    // Taken after the client's mutex. Stop callbacks run with it, so they must not take the client's.
    mutable std::mutex mutex_;
    std::condition_variable answered_;
    sentinel::MasterChoice choice_;  // guarded by mutex_, as is replaced_
    std::stop_source replaced_;
    std::deque<SentinelLink> links_;  // declared last: the threads use all other members
};

}  // namespace kunci::hiredis_detail
