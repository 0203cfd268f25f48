#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/async_connection.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/testing/immediate_calls.hpp>
#include <kunci/testing/immediate_poller.hpp>
#include <kunci/testing/manual_clock.hpp>
#include <kunci/testing/model_redis.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::testing {

namespace detail {

/// The state that an in-memory server shares with its connections. Thread-safe.
class SharedModel {
  public:
    /// `newest_token`: the largest fencing token of all servers of `clock`, or null.
    explicit SharedModel(Clock& clock, std::atomic<std::int64_t>* newest_token = nullptr)
        : clock_{clock}, newest_token_{newest_token}, model_{new_run_id(), wall_time(clock.now())} {
        model_.leave_no_rare_gaps();
        model_.keep_tokens_rising(newest_token != nullptr ? newest_token->load() : 0);
    }

    Outcome execute(const Command& command, Deadline deadline) {
        const std::lock_guard lock{mutex_};
        const TimePoint now = clock_.now();
        if (has_passed(deadline, now))
            return Fault::not_sent(Errc::unreachable, "in-memory server: the deadline had passed already");
        std::vector<std::string> arguments;
        for (std::size_t i = 0; i < command.size(); ++i) arguments.emplace_back(command[i]);
        log_.push_back(std::move(arguments));
        Reply reply = model_.execute(command, wall_time(now));
        share_newest_token();
        return {std::move(reply), 1};  // the origin is constant: there is only one server
    }

    Reply execute_unseen(std::span<const std::string_view> arguments) {
        const std::lock_guard lock{mutex_};
        return model_.execute(arguments, wall_time(clock_.now()));
    }

    [[nodiscard]] std::vector<std::vector<std::string>> log() const {
        const std::lock_guard lock{mutex_};
        return log_;
    }
    [[nodiscard]] std::size_t log_size() const {
        const std::lock_guard lock{mutex_};
        return log_.size();
    }
    void clear_log() {
        const std::lock_guard lock{mutex_};
        log_.clear();
    }

  private:
    // REQUIRES: mutex_ is held.
    void share_newest_token() {
        if (newest_token_ == nullptr) return;
        const std::int64_t own = model_.newest_token();
        std::int64_t known = newest_token_->load();
        while (known < own && !newest_token_->compare_exchange_weak(known, own)) {
        }
    }

    /// A client in real time may use a server with a `ManualClock`, which is years ahead. So a deadline belongs to the
    /// nearer of the two clocks.
    [[nodiscard]] static bool has_passed(Deadline deadline, TimePoint now) {
        const TimePoint real_now = SteadyClock::now();
        const bool is_in_real_time = real_now < now && deadline < real_now + (now - real_now) / 2;
        return deadline <= (is_in_real_time ? real_now : now);
    }

    /// Returns 40 random hexadecimal digits, as Redis generates at each start.
    [[nodiscard]] static std::string new_run_id() {
        const kunci::detail::RandomToken digits;
        return std::string{digits.view()}.append(digits.view().substr(0, 8));
    }

    /// Converts `now` to the server's time of day. A lock's clock has no date, so its epoch is chosen such that
    /// a `ManualClock` starts in December 2023.
    [[nodiscard]] static WallTime wall_time(TimePoint now) {
        constexpr std::chrono::seconds start{1'343'600'000};
        return start + std::chrono::floor<WallTime>(now.time_since_epoch());
    }

    Clock& clock_;
    std::atomic<std::int64_t>* newest_token_;
    mutable std::mutex mutex_;
    ModelRedis model_;                           // guarded by mutex_
    std::vector<std::vector<std::string>> log_;  // guarded by mutex_
};

}  // namespace detail

/// A connection to an `InMemoryServer`, for any lock client. Meets the Connection, RecallingConnection,
/// SubmittingConnection and PollableConnection requirements. It replies at once, so no command is ever in flight or
/// has to be recalled. Copies connect to the same server and keep it alive. Thread-safe.
class InMemoryConnection {
  public:
    /// The type that SubmittingConnection requires.
    using Calls = ImmediateCalls<InMemoryConnection>;
    /// The type that PollableConnection requires.
    using Poller = ImmediatePoller<InMemoryConnection>;

    /// Executes `command` and returns the server's reply. Returns a `not_sent` fault instead if `deadline`
    /// has passed on the server's clock.
    Outcome execute(const Command& command, Deadline deadline) { return model_->execute(command, deadline); }

    /// Same as the overload without a recall. The recall is never needed.
    Outcome execute(const Command& command, Deadline deadline, const Recall& /*recall*/) {
        return execute(command, deadline);
    }

  private:
    friend class InMemoryServer;
    explicit InMemoryConnection(std::shared_ptr<detail::SharedModel> model) : model_{std::move(model)} {}

    std::shared_ptr<detail::SharedModel> model_;
};

static_assert(RecallingConnection<InMemoryConnection> && SubmittingConnection<InMemoryConnection> &&
              PollableConnection<InMemoryConnection>);

/// An in-process Redis server for tests. It supports the commands of `ModelRedis`. Its keys can expire by a
/// clock that the test controls. It records the commands that it receives. Thread-safe.
class InMemoryServer {
  public:
    /// Creates an empty server whose keys expire in real time. That suits the Asio clients and the callback client,
    /// which take no `ManualClock`.
    InMemoryServer() : InMemoryServer{SystemClock::instance()} {}
    /// Creates an empty server. `clock` must outlive the server and all its connections. For a client without that
    /// clock, it only makes keys expire.
    explicit InMemoryServer(Clock& clock) : model_{std::make_shared<detail::SharedModel>(clock)} {}
    /// As above. Its fencing tokens are larger than those that other servers of `clock` have given so far, even if the
    /// clock has not moved. So it can stand for one of them after a restart.
    explicit InMemoryServer(ManualClock& clock)
        : model_{std::make_shared<detail::SharedModel>(clock, &clock.newest_fencing_token())} {}

    /// Returns a new connection to this server.
    [[nodiscard]] InMemoryConnection connect() const { return InMemoryConnection{model_}; }

    /// Executes a command directly, to inspect or change the server from a test. The command is not recorded.
    /// Example: `server.command({"GET", "lock:x"})`.
    Reply command(std::initializer_list<std::string_view> arguments) const {
        return model_->execute_unseen({arguments.begin(), arguments.size()});
    }

    /// Returns every command received over a connection, oldest first. Each is a list of its arguments.
    [[nodiscard]] std::vector<std::vector<std::string>> commands() const { return model_->log(); }
    /// Returns the number of recorded commands.
    [[nodiscard]] std::size_t command_count() const { return model_->log_size(); }
    /// Discards the commands recorded so far.
    void clear_commands() { model_->clear_log(); }

  private:
    std::shared_ptr<detail::SharedModel> model_;
};

}  // namespace kunci::testing
