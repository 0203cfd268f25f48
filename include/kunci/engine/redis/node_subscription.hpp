#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/connect/reply_parser.hpp>
#include <kunci/engine/redis/connect/route.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <poll.h>

#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::redis {

/// In a cluster with more masters than this, a subscription fails.
inline constexpr std::size_t most_subscribed_masters = 32;

/// A stop callback that closes a subscription.
template <typename Closable>
struct Closer {
    void operator()() const noexcept { closable->close(); }
    Closable* closable;
};

/// One session that only receives messages. Only `close()` is thread-safe.
class NodeSubscription {
  public:
    /// Both arguments must outlive this.
    NodeSubscription(const Target& target, MasterFinder* finder) : route_{target, finder} {}

    /// It may be called again after a failure.
    [[nodiscard]] bool subscribe(std::string_view channel, Deadline deadline) {
        const std::stop_token stop = stop_.get_token();
        const Limit limit{deadline, &stop};
        replies_.clear();
        taken_ = 0;
        std::unique_ptr<Session> session;
        if (limit.is_stopped() || route_.connect(session, limit, deadline)) return false;
        session->limit_replies(small_reply_limit);
        on_failover_.emplace(route_.replaced(), Closer<NodeSubscription>{this});
        if (!session->send(Command{"SUBSCRIBE"}.add(channel).wire(), limit).empty()) return false;
        if (session->receive(replies_, limit) || !is_push(replies_[taken_++], "subscribe")) return false;
        const std::lock_guard lock{mutex_};
        session_ = std::move(session);
        return !limit.is_stopped();
    }

    [[nodiscard]] std::optional<Outcome> next(Deadline until) {
        while (session_ && !stop_.stop_requested()) {
            if (taken_ < replies_.size()) {
                const Reply& reply = replies_[taken_++];
                if (!is_push(reply, "message")) break;
                return reply.elements()[2];
            }
            if (error_) break;
            replies_.clear();
            taken_ = 0;
            pollfd interest{fd(), POLLIN, 0};
            if (!wait_idly({&interest, 1}, until)) return std::nullopt;
            error_ = session_->receive(replies_);
            if (!error_ && replies_.empty() && SteadyClock::now() >= until) return std::nullopt;
        }
        close();
        if (error_ && error_->code == Errc::bad_reply)
            return Fault::maybe_executed(route_.connector().where() + error_->why, Errc::bad_reply);
        return Fault::maybe_executed(route_.connector().where() + "the subscription has ended",
                                     Errc::connection_lost);
    }

    /// Discards messages. Returns false as soon as the subscription has ended.
    bool discard_until(Deadline until) {
        while (const std::optional<Outcome> message = next(until)) {
            if (!message->has_reply()) return false;
        }
        return true;
    }

    /// REQUIRES: `subscribe` has succeeded.
    [[nodiscard]] int fd() const noexcept {
        KUNCI_ASSERT(session_ != nullptr);
        return session_->fd();
    }

    /// Shuts the socket down, which wakes a thread in `next()`.
    void close() noexcept {
        stop_.request_stop();
        const std::lock_guard lock{mutex_};
        if (session_) session_->shut_down();
    }

  private:
    [[nodiscard]] static bool is_push(const Reply& reply, std::string_view kind) {
        return reply.elements().size() == 3 && reply.elements().front().text() == kind;
    }

    Route route_;
    std::stop_source stop_;
    std::mutex mutex_;                  // guards the setting of session_
    std::unique_ptr<Session> session_;  // null until the server has confirmed the subscription
    std::vector<Reply> replies_;
    std::size_t taken_ = 0;              // how many of replies_
    std::optional<SessionError> error_;  // it counts when replies_ are taken
    // The old master stays up after a failover by hand, but no message comes there. Declared last: it uses the rest.
    std::optional<std::stop_callback<Closer<NodeSubscription>>> on_failover_;
};

}  // namespace kunci::detail::redis
