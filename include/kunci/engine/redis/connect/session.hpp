#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/os/tcp.hpp>
#include <kunci/engine/redis/connect/reply_parser.hpp>
#include <kunci/engine/redis/connect/stream.hpp>
#include <kunci/engine/redis/net/foreign_protocol.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::redis {

/// One connection to the server, from open to close. It sends bytes and receives replies. One thread may send
/// while another receives.
class Session {
  public:
    explicit Session(Stream stream) : stream_{std::move(stream)} {}
    Session(const Session&) = delete;
    Session& operator=(const Session&) = delete;
    ~Session() = default;

    /// When the server has started at the latest, if the login has asked for that.
    std::optional<TimePoint> server_started_by;
    /// See `hash_of_run_id`. From the same reply.
    std::size_t server_run_id = 0;

    [[nodiscard]] int fd() const noexcept { return stream_.fd(); }
    [[nodiscard]] bool is_tls() const noexcept { return stream_.is_tls(); }

    /// Whether no byte has been received yet.
    [[nodiscard]] bool is_silent() const noexcept { return silent_; }

    /// Ends the session at a reply that is larger, as `ReplyBuilder` counts it. The default is
    /// `large_reply_limit`. REQUIRES: no thread is receiving.
    void limit_replies(std::size_t bytes) noexcept { parser_.limit_replies(bytes); }

    // ---- non-blocking, or blocking briefly ------------------------------------------------------------

    /// Sends as many bytes as the socket has room for.
    /// REQUIRES: after the status `again`, `bytes` starts with the same bytes as before.
    [[nodiscard]] IoResult send(std::string_view bytes) {
        KUNCI_ASSERT(!bytes.empty());
        return stream_.send(bytes);
    }

    /// Reads the available input and appends the completed replies. Returns why the session has ended, or
    /// nothing if it continues. In that case no input stays hidden from poll().
    [[nodiscard]] std::optional<SessionError> receive(std::vector<Reply>& replies,
                                                      Blocking blocking = Blocking::no) {
        std::array<char, 16 * 1024> buffer;  // NOLINT: filled by receive()
        while (true) {
            const IoResult result = stream_.receive(buffer.data(), buffer.size(), blocking);
            if (result.status == IoResult::Status::again) return std::nullopt;
            if (result.status != IoResult::Status::done) return error_of(result);
            std::optional<SessionError> error = parse({buffer.data(), result.bytes}, replies);
            if (error || !stream_.has_more()) return error;
        }
    }

    /// Whether bytes beyond the last reply have been received.
    [[nodiscard]] bool has_more() const noexcept { return parser_.has_more(); }

    /// See `Socket::finish()`.
    void finish() { stream_.finish(); }
    /// Ends the session, and wakes a thread that waits on it. Thread-safe.
    void shut_down() const noexcept {
        os::close_gracefully_if_delivered(fd());  // now, because the FIN counts as a byte
        ::shutdown(fd(), SHUT_RDWR);
    }

    // ---- blocking, for a thread that has exclusive use ------------------------------------------------

    /// Sends all bytes. Returns an error text, or an empty string on success.
    [[nodiscard]] std::string send(std::string_view bytes, const Limit& limit) {
        while (!bytes.empty()) {
            const IoResult result = stream_.send(bytes);
            if (result.status == IoResult::Status::failed) return result.error.str();
            bytes.remove_prefix(result.bytes);
            if (bytes.empty()) break;
            if (wait_ready(fd(), POLLOUT, limit) == 0 || limit.has_passed(SteadyClock::now())) {
                return "send: no room before the deadline";
            }
        }
        return {};
    }

    /// Waits for at least one reply. Keeps the limit even if bytes keep arriving. Polls once even if the
    /// limit has passed.
    [[nodiscard]] std::optional<SessionError> receive(std::vector<Reply>& replies, const Limit& limit) {
        const std::size_t before = replies.size();
        while (stream_.has_more() || wait_ready(fd(), POLLIN, limit) != 0) {
            if (std::optional<SessionError> error = receive(replies)) return error;
            if (replies.size() != before) return std::nullopt;
            if (limit.has_passed(SteadyClock::now())) break;
        }
        return SessionError{"no answer before the deadline", Errc::no_answer};
    }

  private:
    [[nodiscard]] static SessionError error_of(const IoResult& result) {
        if (result.status == IoResult::Status::failed) return {result.error.str(), result.code};
        return {"the server closed the connection before it had answered"};
    }

    [[nodiscard]] std::optional<SessionError> parse(std::string_view bytes, std::vector<Reply>& replies) {
        if (std::exchange(silent_, false)) {
            const std::string_view foreign = foreign_protocol(bytes);
            if (!foreign.empty()) return SessionError{not_redis_but(foreign), Errc::not_redis};
        }
        while (parser_.is_at_rest() && take_short_reply(bytes, replies)) {
            if (bytes.empty()) return std::nullopt;
        }
        return parse_by_hiredis(bytes, replies);
    }

    /// Not inlined, so that the short replies of a lock do not pay for its registers.
    [[nodiscard, gnu::noinline]] std::optional<SessionError> parse_by_hiredis(std::string_view bytes,
                                                                              std::vector<Reply>& replies) {
        for (; true; bytes = {}) {
            switch (parser_.advance(bytes)) {
                case ReplyParser::Progress::complete:
                    replies.push_back(parser_.take());
                    if (parser_.has_more()) break;
                    return std::nullopt;
                case ReplyParser::Progress::incomplete:
                    return std::nullopt;
                case ReplyParser::Progress::malformed:
                    return SessionError{"malformed reply: " + parser_.error(), Errc::bad_reply};
            }
        }
    }

    Stream stream_;
    ReplyParser parser_;
    bool silent_ = true;  // until the first byte
};

}  // namespace kunci::detail::redis
