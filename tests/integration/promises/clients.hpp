#pragma once

#include <kunci/hiredis_options.hpp>
#include <kunci/kunci.hpp>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

// One face for the blocking and the asynchronous clients, over their public API. Each call returns when its operation
// has ended. `LockOptions::cancel` works for all.

namespace kunci::test::promises {

/// Stands for the places of a lock that readers share.
inline constexpr std::int64_t any_number = 1'000'000;

/// A guard of any client, for one key or for several.
class Guard {
  public:
    class Any {
      public:
        virtual ~Any() = default;
        [[nodiscard]] virtual bool held() const = 0;
        [[nodiscard]] virtual Duration remaining() const = 0;
        [[nodiscard]] virtual TimePoint valid_until() const = 0;
        [[nodiscard]] virtual std::stop_token stop_token() const = 0;
        [[nodiscard]] virtual FencingToken fencing_token() const = 0;
        [[nodiscard]] virtual FencingToken fencing_token(std::string_view key) const = 0;
        [[nodiscard]] virtual LockToken token() const = 0;
        /// Throws if `error` is null.
        virtual bool release(std::error_code* error) = 0;
        virtual void start_release() = 0;
    };

    explicit Guard(std::unique_ptr<Any> any) : any_{std::move(any)} {}

    [[nodiscard]] bool held() const { return any_->held(); }
    [[nodiscard]] Duration remaining() const { return any_->remaining(); }
    [[nodiscard]] TimePoint valid_until() const { return any_->valid_until(); }
    [[nodiscard]] std::stop_token stop_token() const { return any_->stop_token(); }
    [[nodiscard]] FencingToken fencing_token() const { return any_->fencing_token(); }
    [[nodiscard]] FencingToken fencing_token(std::string_view key) const { return any_->fencing_token(key); }
    [[nodiscard]] LockToken token() const { return any_->token(); }
    bool release() { return any_->release(nullptr); }
    bool release(std::error_code& error) { return any_->release(&error); }
    /// Releases as a destructor of the user's would: it awaits nothing, and ignores a failure.
    void start_release() { any_->start_release(); }

  private:
    std::unique_ptr<Any> any_;
};

/// The work of a leader in each term.
struct Term {
    /// Returns whether the work goes on until it is told to step down.
    std::function<bool(FencingToken)> begin;
    std::function<void()> step_down;
};

/// A lock client of any kind.
class Client {
  public:
    /// What a busy lock is for the caller.
    enum class Busy { failure, no_failure };

    /// Each function throws if `error` is null.
    class Any {
      public:
        virtual ~Any() = default;
        virtual std::optional<Guard> lock(std::string_view key, const LockOptions& options, Busy busy,
                                          std::error_code* error) = 0;
        virtual std::optional<Guard> lock_all(const std::vector<std::string>& keys,
                                              const LockOptions& options, Busy busy,
                                              std::error_code* error) = 0;
        virtual std::optional<LockToken> acquire(std::string_view key, const LockOptions& options, Busy busy,
                                                 std::error_code* error) = 0;
        virtual bool release(LockToken& token, std::error_code* error) = 0;
        virtual bool refresh(LockToken& token, TimeSpan ttl, std::error_code* error) = 0;
        virtual void run_as_leader(const std::string& key, const LockOptions& options, const Term& term) = 0;
        virtual void start_job(const std::string& key, const LockOptions& options) = 0;
        virtual void start_waiter(const std::string& key, const LockOptions& options) = 0;
        virtual void release_at_the_end(const LockToken& token) = 0;
        virtual void release_at_the_end(Guard guard) = 0;
    };

    explicit Client(std::unique_ptr<Any> any) : any_{std::move(any)} {}

    /// Makes it a reader or the user of a semaphore, in each call whose options have no `limit`.
    void share(std::int64_t places) { places_ = places; }

    Guard lock(std::string_view key, const LockOptions& options = {}) {
        return any_->lock(key, of_kind(options), Busy::failure, nullptr).value();
    }
    std::optional<Guard> lock(std::string_view key, const LockOptions& options, std::error_code& error) {
        return any_->lock(key, of_kind(options), Busy::failure, &error);
    }
    std::optional<Guard> try_lock(std::string_view key, const LockOptions& options = {}) {
        return any_->lock(key, of_kind(options), Busy::no_failure, nullptr);
    }
    std::optional<Guard> try_lock(std::string_view key, const LockOptions& options, std::error_code& error) {
        return any_->lock(key, of_kind(options), Busy::no_failure, &error);
    }

    Guard lock_all(const std::vector<std::string>& keys, const LockOptions& options = {}) {
        return any_->lock_all(keys, of_kind(options), Busy::failure, nullptr).value();
    }
    std::optional<Guard> lock_all(const std::vector<std::string>& keys, const LockOptions& options,
                                  std::error_code& error) {
        return any_->lock_all(keys, of_kind(options), Busy::failure, &error);
    }
    std::optional<Guard> try_lock_all(const std::vector<std::string>& keys, const LockOptions& options = {}) {
        return any_->lock_all(keys, of_kind(options), Busy::no_failure, nullptr);
    }
    std::optional<Guard> try_lock_all(const std::vector<std::string>& keys, const LockOptions& options,
                                      std::error_code& error) {
        return any_->lock_all(keys, of_kind(options), Busy::no_failure, &error);
    }

    LockToken acquire(std::string_view key, const LockOptions& options = {}) {
        return any_->acquire(key, of_kind(options), Busy::failure, nullptr).value();
    }
    std::optional<LockToken> acquire(std::string_view key, const LockOptions& options,
                                     std::error_code& error) {
        return any_->acquire(key, of_kind(options), Busy::failure, &error);
    }
    std::optional<LockToken> try_acquire(std::string_view key, const LockOptions& options = {}) {
        return any_->acquire(key, of_kind(options), Busy::no_failure, nullptr);
    }
    std::optional<LockToken> try_acquire(std::string_view key, const LockOptions& options,
                                         std::error_code& error) {
        return any_->acquire(key, of_kind(options), Busy::no_failure, &error);
    }

    bool release(LockToken& token) { return any_->release(token, nullptr); }
    bool release(LockToken&& token) { return any_->release(token, nullptr); }
    bool release(LockToken& token, std::error_code& error) { return any_->release(token, &error); }
    bool refresh(LockToken& token, TimeSpan ttl) { return any_->refresh(token, ttl, nullptr); }
    bool refresh(LockToken& token, TimeSpan ttl, std::error_code& error) {
        return any_->refresh(token, ttl, &error);
    }

    /// Returns after a cancellation. The callback client has no such function.
    void run_as_leader(const std::string& key, const LockOptions& options, const Term& term) {
        any_->run_as_leader(key, of_kind(options), term);
    }

    // What a service does until it ends. On Asio, that is the end of the loop. Otherwise it is that of this object.

    /// Takes the lock and keeps it: by `with_lock` on Asio, where the call returns before the grant.
    void start_job(const std::string& key, const LockOptions& options) {
        any_->start_job(key, of_kind(options));
    }
    /// Tries to take the lock: by a handler or a callback, or else on a thread of its own.
    void start_waiter(const std::string& key, const LockOptions& options) {
        any_->start_waiter(key, of_kind(options));
    }
    /// Makes an object whose destructor releases the lock. On Asio, a pending handler owns it.
    void release_at_the_end(const LockToken& token) { any_->release_at_the_end(token); }
    void release_at_the_end(Guard guard) { any_->release_at_the_end(std::move(guard)); }

  private:
    [[nodiscard]] LockOptions of_kind(LockOptions options) const {
        if (options.limit || places_ == 1) return options;
        options.shared = places_ == any_number;
        if (!options.shared) options.limit = places_;
        return options;
    }

    std::unique_ptr<Any> any_;
    std::int64_t places_ = 1;
};

/// Makes clients, and gives them what they run on: an `io_context` with two threads, or nothing.
class Runtime {
  public:
    virtual ~Runtime() = default;

    /// More than one URL makes a Redlock.
    [[nodiscard]] virtual Client client(const std::vector<std::string>& urls,
                                        const HiredisOptions& connection, ClientOptions options) = 0;
    /// Stops the loop and joins its threads.
    virtual void stop() {}
    /// Stops and destroys the loop. The next client gets a new one.
    virtual void end() {}
    /// Whether `check` returns true in a child that is forked as Asio prescribes. The child has no loop threads.
    [[nodiscard]] virtual bool holds_in_child(const std::function<bool()>& check) = 0;
};

[[nodiscard]] std::unique_ptr<Runtime> blocking_runtime(bool own_refresher);
[[nodiscard]] std::unique_ptr<Runtime> asio_runtime();
[[nodiscard]] std::unique_ptr<Runtime> callback_runtime();

/// A kind of lock client.
enum class Api { blocking, asio, callback };

[[nodiscard]] inline std::unique_ptr<Runtime> runtime_of(Api api, bool own_refresher = false) {
    if (api == Api::blocking) return blocking_runtime(own_refresher);
    return api == Api::asio ? asio_runtime() : callback_runtime();
}

}  // namespace kunci::test::promises
