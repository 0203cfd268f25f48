#pragma once

// Included by stream.hpp if the build has OpenSSL.

#include <kunci/detail/assert.hpp>
#include <kunci/detail/is_locked.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/engine/redis/net/backoff.hpp>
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
#include <poll.h>

#include <chrono>
#include <cstddef>
#include <expected>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <string>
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
    [[nodiscard]] bool is_tls() const noexcept { return tls_ != nullptr; }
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

    /// Returns the stream, or why the handshake failed. `has_others`: the name has further addresses to try.
    /// `find_addresses(limit)` returns those that it has now.
    ///
    /// While the handshake gets no answer, probes on new connections ask why. They cost the server next to nothing.
    /// A slow server answers them later than the handshake, which then goes on. One that is answered sooner shows a
    /// Redis without TLS, a connection that is stuck in a proxy, or a better address. It must be much sooner: another
    /// address of the same server has a queue of its own. A probe that is only closed shows nothing.
    [[nodiscard]] std::expected<Stream, SessionError> open(Socket socket, const Limit& limit, bool has_others,
                                                           const auto& find_addresses) {
        KUNCI_ASSERT(!target_.is_placeholder);
        if (!target_.url.tls) return Stream{std::move(socket)};
        renew_context();
        auto tls = std::make_unique<TlsSocket>(std::move(socket), context());
        const auto next_probe = [&limit] {
            return limit.or_at(SteadyClock::now() + std::chrono::seconds{2});
        };
        Limit slice = knows_tls_ && !has_others ? next_probe() : soon(limit);
        std::optional<SessionError> error = tls->handshake(slice);
        for (bool may_leave = knows_tls_ || has_others;
             error && error->code == Errc::no_answer && !limit.has_passed(SteadyClock::now());
             may_leave = true) {
            slice = next_probe();
            auto addresses = find_addresses(slice);
            const TimePoint asked_at = SteadyClock::now();
            const std::string answer = probe_for_tls(std::move(addresses), slice, tls->fd()).value_or("");
            if (!answer.empty() && !begins_tls(answer) && tls->is_silent() && !knows_tls_)
                return std::unexpected{error_without_tls(answer)};
            const TimePoint now = SteadyClock::now();
            const Limit soon_after = limit.or_at(now + 4 * (now - asked_at));
            if (!answer.empty() && may_leave && wait_ready(tls->fd(), POLLIN, soon_after) == 0) break;
            error = tls->handshake(slice);
        }
        if (error && error->code == Errc::no_answer) error->code = Errc::connect_timeout;
        if (error) return std::unexpected{*std::move(error)};
        knows_tls_ = true;
        return Stream{std::move(tls)};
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

    static void load(Target source, LoadedTls& loaded) {
        KUNCI_ASSERT(is_locked(loaded.mutex));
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
