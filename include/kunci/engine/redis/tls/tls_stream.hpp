#pragma once

// Included by stream.hpp if the build has OpenSSL.

#include <kunci/detail/os/cancellation.hpp>
#include <kunci/engine/redis/net/backoff.hpp>
#include <kunci/engine/redis/net/endpoint.hpp>
#include <kunci/engine/redis/net/foreign_protocol.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/net/tls_files.hpp>
#include <kunci/engine/redis/tls/tls_context.hpp>
#include <kunci/engine/redis/tls/tls_socket.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <fcntl.h>

#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <string_view>
#include <utility>

namespace kunci::detail::redis {

/// The byte stream of a session: a plain socket, or TLS over one. One thread may send while another receives.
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
    [[nodiscard]] IoResult receive(char* buffer, std::size_t size, Blocking blocking) {
        if (tls_) [[unlikely]]
            return tls_->receive(buffer, size, blocking);
        return plain_.receive(buffer, size, blocking);
    }
    [[nodiscard]] bool has_more() const noexcept { return tls_ && tls_->has_more(); }
    void finish() { tls_ ? tls_->finish() : plain_.finish(); }

  private:
    Socket plain_;                    // unused with TLS
    std::unique_ptr<TlsSocket> tls_;  // on the heap, because OpenSSL keeps a pointer to it
};

/// Makes streams from connected sockets. Not thread-safe.
class StreamFactory {
  public:
    /// Throws `std::invalid_argument` if a certificate or the key is unusable.
    explicit StreamFactory(Target target) : target_{std::move(target)} {
        if (target_.url.tls && !target_.is_placeholder) static_cast<void>(context());
    }

    /// Sets `stream`, or returns why the handshake failed. `endpoint` is the socket's peer.
    /// REQUIRES: the target is no placeholder.
    [[nodiscard]] std::optional<SessionError> open(Socket socket, const Endpoint& endpoint,
                                                   const Limit& limit, std::optional<Stream>& stream) {
        if (!target_.url.tls) {
            stream.emplace(std::move(socket));
            return std::nullopt;
        }
        renew_context();
        auto tls = std::make_unique<TlsSocket>(std::move(socket), context());
        std::optional<SessionError> error = tls->handshake(soon(limit));
        if (error && error->code == Errc::connect_timeout && !limit.has_passed(SteadyClock::now())) {
            // A Redis without TLS waits forever for the end of a line. Only a probe distinguishes it from a
            // slow server.
            const auto answer =
                tls->is_silent() && !knows_tls_ ? probe_for_tls(endpoint, limit, tls->fd()) : std::nullopt;
            if (answer && !answer->empty() && !begins_tls(*answer)) return error_without_tls(*answer);
            error = tls->handshake(limit);
        }
        if (error) return error;
        knows_tls_ = true;
        stream.emplace(std::move(tls));
        return std::nullopt;
    }

  private:
    [[nodiscard]] static Limit soon(const Limit& limit) {
        return limit.or_after_part(limit.deadline(), 2).or_at(SteadyClock::now() + Backoff::longest);
    }

    /// Loads the certificates, unless a copy of the target has done that.
    [[nodiscard]] std::shared_ptr<const TlsContext> context() const {
        LoadedTls& loaded = *target_.loaded_tls;
        const std::lock_guard lock{loaded.mutex};
        if (!loaded.context) load(target_, loaded);
        return std::make_shared<const TlsContext>(target_, *loaded.context);
    }

    /// REQUIRES: the mutex of `loaded` is held.
    static void load(Target source, LoadedTls& loaded) {
        loaded.context = std::make_shared<const TlsContext>(source);
        loaded.files = std::move(source.tls_files);
    }

    /// Reloads the TLS files, because certificates are renewed while a program runs. Keeps the old context if
    /// the files cannot be read or do not match each other yet.
    void renew_context() const {
        const os::CancellationDeferred deferred;
        try {
            TlsFiles files = read_tls_files(target_.options, O_NONBLOCK);  // a drained pipe must not block
            LoadedTls& loaded = *target_.loaded_tls;
            const std::lock_guard lock{loaded.mutex};
            if (files == loaded.files) return;
            Target now = target_;
            now.tls_files = std::move(files);
            load(std::move(now), loaded);
        } catch (const std::invalid_argument&) {  // NOLINT(bugprone-empty-catch): see above
        }
    }

    Target target_;
    bool knows_tls_ = false;  // a handshake with this server has succeeded
};

}  // namespace kunci::detail::redis
