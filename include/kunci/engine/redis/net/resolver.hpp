#pragma once

#include <kunci/detail/detach_thread.hpp>
#include <kunci/detail/fork_deferred.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/os/condition_variable.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/redis/net/endpoint.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>
#include <kunci/url/redis_url.hpp>

#include <netdb.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

namespace kunci::detail::redis {

/// Looks up names for all links of one connection, with at most one look-up in flight for each name. Copies share
/// that. Thread-safe.
class SharedLookUps {
  public:
    using Function = Addresses (*)(const std::string& host, std::uint16_t port, int flags);

    SharedLookUps() = default;
    explicit SharedLookUps(Function function) : function_{function} {}

    /// Returns a copy that shares nothing, so that its look-ups hold up no others.
    [[nodiscard]] SharedLookUps unshared() const { return SharedLookUps{function_}; }

    /// May block for any time.
    [[nodiscard]] Addresses operator()(const std::string& host, std::uint16_t port) const {
        std::unique_lock lock{state_->mutex};
        const auto [entry, is_first] = state_->in_flight.try_emplace(host, std::make_shared<Result>());
        const std::shared_ptr<Result> result = entry->second;
        if (is_first) {
            lock.unlock();
            Addresses found = look_up(host, port);
            lock.lock();
            *result = std::move(found);
            state_->in_flight.erase(entry);
            state_->done.notify_all();
        }
        state_->done.wait(lock, [&] { return result->has_value(); });
        Addresses addresses = **result;
        for (Endpoint& each : addresses.endpoints) each.set_port(port);
        return addresses;
    }

  private:
    using Result = std::optional<Addresses>;

    struct State {
        std::mutex mutex;
        os::ConditionVariable done;
        std::map<std::string, std::shared_ptr<Result>> in_flight;
    };

    [[nodiscard]] Addresses look_up(const std::string& host, std::uint16_t port) const noexcept {
        try {
            return function_(host, port, 0);
        } catch (const std::exception&) {
            return {{}, {}, true};  // out of memory: an error text might not fit either
        }
    }

    Function function_ = get_addresses;
    std::shared_ptr<State> state_ = std::make_shared<State>();
};

/// A name look-up on a thread of its own. getaddrinfo takes no deadline and cannot be cancelled, so a slow look-up
/// may outlive this object.
class LookUp {
  public:
    using Function = std::function<Addresses()>;

    /// Waits for the answer within `limit`. If only a stop can end that, it waits only for a prompt answer. Throws
    /// `std::system_error` if no thread can be started.
    LookUp(Function function, const Limit& limit) : state_{std::make_shared<State>()} {
        const os::CancellationDeferred deferred;
        std::thread thread;
        bool is_done = false;
        {
            // getaddrinfo has global mutexes, which a child could inherit. A slow look-up must not hold up a fork, and
            // has none of them while it waits for a name server.
            const ForkDeferred no_fork;
            thread =
                start_thread([state = state_, function = std::move(function)] { run(*state, function); });
            const Duration time = std::min(prompt, saturating_until(SteadyClock::now(), limit.deadline()));
            std::unique_lock lock{state_->mutex};
            is_done = state_->done.wait_for(lock, time, [this] { return state_->result.has_value(); });
        }
        // Detaching needs the loader, and the caller may be inside `dlopen` or `dlclose`. So it comes last. Only a wait
        // without a deadline cannot put it off: it may last until a destructor in `dlclose` stops it.
        const bool ends_only_by_stop = limit.stop() != nullptr && limit.deadline() == Deadline::max();
        if (!is_done && !ends_only_by_stop) is_done = await_result(limit);
        is_done ? thread.join() : detach_blocked(thread);
    }

    /// Waits for the addresses. Returns nothing if the limit passes first. The addresses can be taken only
    /// once.
    [[nodiscard]] std::optional<Addresses> wait(const Limit& limit) {
        if (!await_result(limit)) return std::nullopt;
        const std::lock_guard lock{state_->mutex};
        return std::move(state_->result);
    }

    [[nodiscard]] bool has_ended_before(TimePoint time) const {
        const std::lock_guard lock{state_->mutex};
        return state_->ended_at < time;
    }

  private:
    /// Less than the time in which a stop must take effect.
    static constexpr Duration prompt = std::chrono::milliseconds{20};

    struct State {
        std::mutex mutex;
        os::ConditionVariable done;
        std::optional<Addresses> result;  // guarded by mutex, as is the time
        TimePoint ended_at = TimePoint::max();
    };

    [[nodiscard]] bool await_result(const Limit& limit) {
        std::unique_lock lock{state_->mutex};
        while (!state_->result) {
            if (limit.has_passed(SteadyClock::now())) return false;
            sleep_on(state_->done, lock, limit);
        }
        return true;
    }

    static void run(State& state, const Function& function) {
        Addresses result;
        try {
            result = function();
        } catch (const std::exception&) {
            result = {{}, {}, true};  // out of memory: an error text might not fit either
        }
        const std::lock_guard lock{state.mutex};
        state.result = std::move(result);
        state.ended_at = SteadyClock::now();
        state.done.notify_all();
    }

    std::shared_ptr<State> state_;
};

/// Resolves the host of a URL within a deadline. Not thread-safe.
class Resolver {
  public:
    using NameLookUp = std::function<Addresses(const std::string& host, std::uint16_t port)>;

    /// Does not block. Throws `std::invalid_argument` if the path of a Unix socket is too long.
    /// `look_up` is called for host names, on a separate thread that may outlive the resolver.
    explicit Resolver(const RedisUrl& url, NameLookUp look_up = SharedLookUps{})
        : host_{url.host}, port_{url.port}, look_up_{std::move(look_up)} {
        if (url.is_unix_socket()) {
            fixed_.endpoints.push_back(Endpoint::unix_socket(url.socket_path));
        } else {
            fixed_ = get_addresses(host_, port_, AI_NUMERICHOST);
        }
    }

    /// Returns the addresses. After a timeout or a temporary failure, returns those of the last successful
    /// look-up, if any. If such a fallback exists, waits for only half of the time until `wanted_by`. That
    /// leaves the other half for connecting.
    [[nodiscard]] Addresses resolve(const Limit& limit, Deadline wanted_by = Deadline::max()) {
        if (!fixed_.endpoints.empty()) return fixed_;
        if (pending_ && pending_->has_ended_before(SteadyClock::now() - fresh_for))
            note_answer(pending_->wait(Deadline::max()).value_or(Addresses{}));
        const Limit own = last_good_.endpoints.empty() ? limit : limit.or_after_part(wanted_by, 2);
        try {
            if (!pending_)
                pending_.emplace(
                    [look_up = look_up_, host = host_, port = port_] { return look_up(host, port); }, own);
        } catch (const std::system_error& error) {
            return or_last_good({{}, std::string{"name look-up: no thread: "} + error.what(), true});
        }
        std::optional<Addresses> found = pending_->wait(own);
        if (!found)
            return or_last_good(
                {{}, "name look-up: no answer before the deadline", true, Errc::name_timeout});
        note_answer(*found);
        return found->endpoints.empty() ? or_last_good(std::move(*found)) : last_good_;
    }

    /// Records the latest answer for the name. The next `resolve()` looks it up anew.
    void note_answer(const Addresses& found) {
        pending_.reset();
        if (!found.endpoints.empty()) last_good_ = found;
    }

  private:
    /// A late answer that has lain for longer is only a fallback, because the name may have moved since.
    static constexpr Duration fresh_for = std::chrono::seconds{1};

    [[nodiscard]] Addresses or_last_good(Addresses failure) const {
        if (failure.error.empty()) failure.error = "name look-up: failed";
        return failure.temporary && !last_good_.endpoints.empty() ? last_good_ : failure;
    }

    std::string host_;
    std::uint16_t port_;
    NameLookUp look_up_;
    Addresses fixed_;                // for a Unix socket or a numeric address
    Addresses last_good_;            // the result of the last successful look-up
    std::optional<LookUp> pending_;  // at most one, so that hanging look-ups do not pile up
};

}  // namespace kunci::detail::redis
