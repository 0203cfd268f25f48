#pragma once

// Included by stream.hpp, where the build has OpenSSL.

#include <kunci/detail/cancellation.hpp>
#include <kunci/engine/hiredis/backoff.hpp>
#include <kunci/engine/hiredis/endpoint.hpp>
#include <kunci/engine/hiredis/foreign_protocol.hpp>
#include <kunci/engine/hiredis/socket.hpp>
#include <kunci/engine/hiredis/target.hpp>
#include <kunci/engine/hiredis/tls_context.hpp>
#include <kunci/engine/hiredis/tls_files.hpp>
#include <kunci/engine/hiredis/tls_socket.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <fcntl.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::hiredis_detail {

/// What a session talks through: a socket, or TLS over one. One thread at a time may send, and one receive.
class Stream {
  public:
    explicit Stream(Socket socket) noexcept : plain_{std::move(socket)} {}
    explicit Stream(std::unique_ptr<TlsSocket> tls) noexcept : tls_{std::move(tls)} {}

    [[nodiscard]] int fd() const noexcept { return tls_ ? tls_->fd() : plain_.fd(); }
    [[nodiscard]] IoResult send(std::string_view bytes) {
        if (tls_) [[unlikely]]
            return tls_->send(bytes);
        return plain_.send(bytes);
    }
    [[nodiscard]] IoResult receive(char* buffer, std::size_t size, Wait wait) {
        if (tls_) [[unlikely]]
            return tls_->receive(buffer, size, wait);
        return plain_.receive(buffer, size, wait);
    }
    [[nodiscard]] bool has_more() const noexcept { return tls_ && tls_->has_more(); }
    void finish() { tls_ ? tls_->finish() : plain_.finish(); }

  private:
    Socket plain_;                    // none where there is TLS
    std::unique_ptr<TlsSocket> tls_;  // where it stays: OpenSSL refers to it
};

/// Makes streams of connected sockets. One thread at a time.
class StreamFactory {
  public:
    /// Throws `std::invalid_argument` if a certificate or the key is of no use.
    explicit StreamFactory(const Target& target) : target_{target} {
        if (target.url.tls) context_ = std::make_shared<const TlsContext>(target_);
    }

    /// The stream, or why there is none. `endpoint`: where the socket leads to.
    [[nodiscard]] std::optional<Ending> open(Socket socket, const Endpoint& endpoint, const Limit& limit,
                                             std::optional<Stream>& stream) {
        if (!context_) {
            stream.emplace(std::move(socket));
            return std::nullopt;
        }
        renew_context();
        auto tls = std::make_unique<TlsSocket>(std::move(socket), context_);
        std::optional<Ending> ending = tls->handshake(soon(limit));
        if (ending && ending->code == Errc::connect_timeout && !limit.has_passed(SteadyClock::now())) {
            // Without TLS it waits for the end of a line, for ever. So it has to be asked, though it may be merely slow.
            const auto answer =
                tls->is_silent() && !knows_tls_ ? probe_for_tls(endpoint, limit, tls->fd()) : std::nullopt;
            if (answer && !answer->empty() && !begins_tls(*answer)) return ending_without_tls(*answer);
            ending = tls->handshake(limit);
        }
        if (ending) return ending;
        knows_tls_ = true;
        stream.emplace(std::move(tls));
        return std::nullopt;
    }

  private:
    [[nodiscard]] static Limit soon(const Limit& limit) {
        return limit.or_after_part(limit.deadline(), 2).or_at(SteadyClock::now() + Backoff::longest);
    }

    /// Certificates are renewed while a program runs. What cannot be read now, or does not fit together yet, is as it was.
    void renew_context() {
        const detail::CancellationDeferred deferred;
        try {
            TlsFiles files = read_tls_files(target_.options, O_NONBLOCK);  // a pipe would have no more to say
            if (files == target_.tls_files) return;
            Target now = target_;
            now.tls_files = std::move(files);
            context_ = std::make_shared<const TlsContext>(now);
            target_ = std::move(now);
        } catch (const std::invalid_argument&) {  // NOLINT(bugprone-empty-catch): see above
        }
    }

    Target target_;                              // of which the context was made
    std::shared_ptr<const TlsContext> context_;  // null: plain
    bool knows_tls_ = false;                     // the server does
};

}  // namespace kunci::hiredis_detail
