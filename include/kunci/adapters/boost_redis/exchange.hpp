#pragma once

#include <kunci/adapters/boost_redis/reply_builder.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/redis/adapter/any_adapter.hpp>
#include <boost/redis/connection.hpp>
#include <boost/redis/request.hpp>
#include <boost/system/error_code.hpp>

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

namespace kunci::detail::boost_redis {

/// One command on a connection of Boost.Redis, from its request to its outcome. The handler of the request owns
/// it. It is used only on the connection's executor.
class Exchange {
  public:
    using Done = std::function<void(Outcome)>;

    /// Does what `AsyncConnection` asks of `send()`. If it throws, nothing is sent and `done` is not called.
    static void start(const std::shared_ptr<boost::redis::connection>& connection, const Command& command,
                      Deadline deadline, Done done) {
        const Duration left = saturating_until(SteadyClock::now(), deadline);
        if (left <= Duration::zero()) {
            return boost::asio::post(connection->get_executor(),
                                     [tell = std::move(done)] { tell(not_sent_in_time()); });
        }
        const auto self = std::make_shared<Exchange>(connection, command, std::move(done));
        self->timer_.expires_after(left);
        self->timer_.async_wait([weak = std::weak_ptr{self}](boost::system::error_code error) {
            if (const auto late = weak.lock(); late && !error) late->give_up();
        });
        connection->async_exec(
            self->request_, self->adapter(),
            boost::asio::bind_cancellation_slot(
                self->cancellation_.slot(),
                [self](boost::system::error_code error, std::size_t /*bytes*/) { self->end(error); }));
    }

    Exchange(std::shared_ptr<boost::redis::connection> connection, const Command& command, Done done)
        : connection_{std::move(connection)},
          commands_before_{connection_->get_usage().commands_sent},
          timer_{connection_->get_executor()},
          done_{std::move(done)} {
        // Boost.Redis would otherwise repeat the command after a reconnect. A second SET NX refuses itself.
        request_.get_config().cancel_if_unresponded = true;
        const auto arguments = command.arguments();
        if (command.size() == 1) {
            request_.push(arguments[0]);  // push_range() ignores a command without arguments
        } else {
            request_.push_range(arguments[0], arguments.data() + 1, arguments.data() + command.size());
        }
    }

  private:
    [[nodiscard]] boost::redis::any_adapter adapter() {
        using Adapter = boost::redis::any_adapter;
        return Adapter::impl_t{[this](Adapter::parse_event event, const boost::redis::resp3::node_view& node,
                                      boost::system::error_code& /*error*/) {
            if (event == Adapter::parse_event::node) reply_.add(node);
        }};
    }

    /// Boost.Redis drops a cancelled request that is still queued. It discards the reply to one that was written.
    void give_up() {
        if (!done_) return;
        is_late_ = true;
        cancellation_.emit(boost::asio::cancellation_type::terminal);
    }

    void end(boost::system::error_code error) {
        timer_.cancel();
        std::exchange(done_, nullptr)(error ? Outcome{fault_of(error)} : outcome_of(reply_.take()));
    }

    [[nodiscard]] static Outcome outcome_of(std::optional<Reply> reply) {
        if (reply) return *std::move(reply);
        return Fault::maybe_executed("the reply that Boost.Redis received cannot be read", Errc::bad_reply);
    }

    [[nodiscard]] Fault fault_of(boost::system::error_code error) const {
        // Boost.Redis counts a command before it writes it. So an unchanged count proves that this one was not sent.
        if (connection_->get_usage().commands_sent == commands_before_) {
            if (is_late_) return not_sent_in_time();
            return Fault::not_sent(Errc::unreachable, "Boost.Redis dropped the command: " + error.message());
        }
        if (is_late_) return Fault::maybe_executed("Boost.Redis got no reply in time", Errc::no_answer);
        return Fault::maybe_executed(
            "the connection of Boost.Redis ended before the reply: " + error.message(),
            Errc::connection_lost);
    }

    [[nodiscard]] static Fault not_sent_in_time() {
        return Fault::not_sent(Errc::not_sent_in_time,
                               "Boost.Redis did not send the command in time (is it running and connected?)");
    }

    const std::shared_ptr<boost::redis::connection> connection_;
    const std::size_t commands_before_;
    boost::redis::request request_;
    ReplyBuilder reply_;
    boost::asio::steady_timer timer_;
    boost::asio::cancellation_signal cancellation_;
    Done done_;  // empty once it was called
    bool is_late_ = false;
};

}  // namespace kunci::detail::boost_redis
