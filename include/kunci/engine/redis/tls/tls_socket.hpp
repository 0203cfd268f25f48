#pragma once

// Included only if the build has OpenSSL.

#include <kunci/detail/assert.hpp>
#include <kunci/detail/rare_text.hpp>
#include <kunci/engine/redis/net/foreign_protocol.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/engine/redis/tls/tls_context.hpp>
#include <kunci/engine/redis/tls/tls_refusal.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509_vfy.h>

#include <array>
#include <cstddef>
#include <memory>
#include <mutex>
#include <new>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::redis {

/// The type of kunci's BIO. The index is allocated only once, because OpenSSL has few of them.
[[nodiscard]] inline int record_io_type() {
    static const int index = ::BIO_get_new_index();
    return BIO_TYPE_SOURCE_SINK | (index > 0 ? index : 0);  // the BIO also works without an index
}

/// TLS over a connected socket. One thread may send while another receives.
///
/// OpenSSL only converts between bytes and records. This class reads the socket itself, with one system call
/// and without the mutex. So a thread that waits for the server does not block a thread that sends.
class TlsSocket {
  public:
    TlsSocket(Socket socket, std::shared_ptr<const TlsContext> context)
        : socket_{std::move(socket)},
          context_{std::move(context)},
          record_io_{make_record_io()},
          session_{context_->start()} {
        const OpensslCall call;
        BIO* bio = ::BIO_new(record_io_.get());
        if (bio == nullptr) throw std::bad_alloc{};
        ::BIO_set_data(bio, this);
        ::BIO_set_init(bio, 1);
        ::SSL_set_bio(session_.get(), bio, bio);  // the session now owns the BIO
        SSL_set_app_data(session_.get(), this);
        if (context_->accepts_anybody()) {
            ::SSL_set_verify(session_.get(), SSL_VERIFY_NONE, nullptr);
        } else {
            ::SSL_set_verify(session_.get(), SSL_VERIFY_PEER, &note_bad_certificate);
        }
    }
    TlsSocket(const TlsSocket&) = delete;
    TlsSocket& operator=(const TlsSocket&) = delete;
    ~TlsSocket() = default;

    [[nodiscard]] int fd() const noexcept { return socket_.fd(); }

    /// Runs the handshake, which verifies the server. Returns nothing on success. After `no_answer`,
    /// another call resumes the handshake.
    [[nodiscard]] std::optional<SessionError> handshake(const Limit& limit) {
        do {
            const int state = advance_handshake();
            if (state == SSL_ERROR_NONE) {
                has_more_ = !unread_.empty();
                return std::nullopt;
            }
            const bool reads = state == SSL_ERROR_WANT_READ;
            if (!reads && state != SSL_ERROR_WANT_WRITE) return give_up_handshake(failure(state));
            if (!(reads ? socket_.wait_to_receive(limit) : socket_.wait_to_send(limit))) break;
            if (!reads) continue;
            const IoResult result = socket_.receive(records_.data(), records_.size());
            if (result.status == IoResult::Status::again) continue;
            if (result.status != IoResult::Status::done) return give_up_handshake(result);
            unread_ = {records_.data(), result.bytes};
            if (std::exchange(silent_, false) && !begins_tls(unread_)) return error_without_tls(unread_);
        } while (!limit.has_passed(SteadyClock::now()));  // even if the server never stops sending
        return SessionError{"TLS: no answer before the deadline", Errc::no_answer};
    }

    /// Whether no byte has been received yet.
    [[nodiscard]] bool is_silent() const noexcept { return silent_; }

    /// Like `Socket::send()`. A partly sent record does not count as sent, because the server cannot decrypt
    /// it.
    /// REQUIRES: after the status `again`, `bytes` starts with all the bytes of the previous call.
    [[nodiscard]] IoResult send(std::string_view bytes) {
        const OpensslCall call;
        const std::lock_guard lock{mutex_};
        ::ERR_clear_error();
        std::size_t sent = 0;
        const int result = ::SSL_write_ex(session_.get(), bytes.data(), bytes.size(), &sent);
        record_is_cut_ = result != 1;
        return result == 1 ? IoResult::done(sent) : failure(::SSL_get_error(session_.get(), result));
    }

    /// Like `Socket::receive()`.
    [[nodiscard]] IoResult receive(char* buffer, std::size_t size, Blocking blocking) {
        KUNCI_ASSERT(size != 0);
        if (last_result_) return *last_result_;
        std::size_t came = 0;
        if (!has_more_) {
            IoResult result = socket_.receive(records_.data(), records_.size(), blocking);
            if (result.status != IoResult::Status::done) return result;
            came = result.bytes;
        }
        const OpensslCall call;
        const std::lock_guard lock{mutex_};
        if (came != 0) unread_ = {records_.data(), came};
        return decipher(buffer, size);
    }

    /// Whether input is buffered outside the kernel, where poll() cannot see it. Only for the receiving
    /// thread.
    [[nodiscard]] bool has_more() const noexcept { return has_more_; }

    /// Like `Socket::finish()`, but first sends close_notify if the socket has room.
    void finish() {
        {
            const OpensslCall call;
            const std::lock_guard lock{mutex_};
            // A shutdown would first complete a partly sent record. Its commands may have been sent on
            // another session since.
            if (!record_is_cut_) ::SSL_shutdown(session_.get());
            ::ERR_clear_error();
        }
        socket_.finish();
    }

  private:
    using RecordIo = std::unique_ptr<BIO_METHOD, FreedBy<&::BIO_meth_free>>;

    [[nodiscard]] int advance_handshake() {
        const OpensslCall call;
        ::ERR_clear_error();
        const int result = ::SSL_do_handshake(session_.get());
        return result == 1 ? SSL_ERROR_NONE : ::SSL_get_error(session_.get(), result);
    }

    [[nodiscard]] SessionError give_up_handshake(const IoResult& why) const {
        const bool closed = why.status == IoResult::Status::closed;
        if (!closed && why.code == Errc::tls_failed) return {why.error.str(), why.code};
        if (why.code == Errc::no_answer) return {"TLS: " + why.error.str(), Errc::connect_timeout};
        std::string message =
            closed ? "TLS: the server closed the connection during the handshake" : why.error.str();
        // A full server cannot report that before the handshake. It closes, which may also arrive as a reset.
        if (silent_) message += "; a server with TLS hangs up like this when it has reached maxclients";
        return {std::move(message), Errc::unreachable};
    }

    [[nodiscard]] IoResult decipher(char* buffer, std::size_t size) {
        std::size_t total = 0;
        do {
            ::ERR_clear_error();
            std::size_t bytes = 0;
            const int result = ::SSL_read_ex(session_.get(), buffer + total, size - total, &bytes);
            if (result != 1) {
                IoResult why = failure(::SSL_get_error(session_.get(), result));
                has_more_ = why.status != IoResult::Status::again;
                if (total == 0) return why;
                if (has_more_) last_result_ = std::move(why);  // reported after the data that preceded it
                return IoResult::done(total);
            }
            total += bytes;
            heard_ = true;
            has_more_ = !unread_.empty() || ::SSL_pending(session_.get()) != 0;
        } while (has_more_ && total != size);
        return IoResult::done(total);
    }

    // ---- errors ---------------------------------------------------------------------------------------

    /// Converts a failed OpenSSL call to a result. `state` is the value of SSL_get_error().
    [[nodiscard]] IoResult failure(int state) {
        if (state == SSL_ERROR_WANT_READ || state == SSL_ERROR_WANT_WRITE) return IoResult::again();
        if (state == SSL_ERROR_ZERO_RETURN) return IoResult::closed();
        const OpensslCall call;
        // Report a socket error only once. The server's last records may still be readable, and explain more.
        if (const auto trouble = std::exchange(trouble_, {}); !trouble.empty()) {
            return IoResult::failed("TLS: " + trouble.str());
        }
        if (!bad_certificate_.empty()) return refused(bad_certificate_);
        const unsigned long error = ::ERR_peek_error();
        const std::string complaint = openssl_complaint();
        const int alert = ERR_GET_REASON(error) - SSL_AD_REASON_OFFSET;
        constexpr int last_alert = 255;
        if (ERR_GET_LIB(error) != ERR_LIB_SSL || alert < 0 || alert > last_alert) return refused(complaint);
        const bool asked = ::SSL_get0_peer_CA_list(session_.get()) != nullptr;
        const bool shown = ::SSL_get_certificate(session_.get()) != nullptr;
        const std::string_view advice = explain_alert(alert, asked, shown);
        if (advice.empty()) return IoResult::failed("TLS: the server says '" + complaint + "'");
        return refused(std::string{advice}.append(" ('").append(complaint).append("')"));
    }
    /// Returns a failure. Its code is `tls_failed` until the server has sent application data: before that,
    /// the server has read no command.
    [[nodiscard]] IoResult refused(const std::string& why) const {
        return IoResult::failed("TLS: " + why, heard_ ? Errc::connection_lost : Errc::tls_failed);
    }

    static int note_bad_certificate(int is_good, X509_STORE_CTX* check) noexcept {
        if (is_good != 0) return is_good;
        const void* session = ::X509_STORE_CTX_get_ex_data(check, ::SSL_get_ex_data_X509_STORE_CTX_idx());
        auto& self = *static_cast<TlsSocket*>(SSL_get_app_data(static_cast<const SSL*>(session)));
        try {
            self.bad_certificate_ = describe_bad_certificate(check, self.context_->name());
        } catch (const std::bad_alloc&) {  // NOLINT(bugprone-empty-catch): rejected without details
        }
        return 0;
    }

    // ---- BIO callbacks --------------------------------------------------------------------------------

    [[nodiscard]] static RecordIo make_record_io() {
        const OpensslCall call;
        RecordIo io{::BIO_meth_new(record_io_type(), "kunci")};
        if (!io) throw std::bad_alloc{};
        ::BIO_meth_set_read(io.get(), &give_records);
        ::BIO_meth_set_write(io.get(), &take_records);
        ::BIO_meth_set_ctrl(io.get(), [](BIO* /*bio*/, int request, long /*number*/, void* /*data*/) {
            return request == BIO_CTRL_FLUSH ? 1L : 0L;  // nothing is buffered
        });
        return io;
    }

    static int give_records(BIO* bio, char* buffer, int size) noexcept {
        BIO_clear_retry_flags(bio);
        std::string_view& unread = static_cast<TlsSocket*>(::BIO_get_data(bio))->unread_;
        if (unread.empty()) {
            BIO_set_retry_read(bio);
            return -1;
        }
        const std::size_t given = unread.copy(buffer, static_cast<std::size_t>(size));
        unread.remove_prefix(given);
        return static_cast<int>(given);
    }

    static int take_records(BIO* bio, const char* records, int size) noexcept {
        BIO_clear_retry_flags(bio);
        auto& self = *static_cast<TlsSocket*>(::BIO_get_data(bio));
        try {
            const IoResult result = self.socket_.send({records, static_cast<std::size_t>(size)});
            if (result.status == IoResult::Status::done) return static_cast<int>(result.bytes);
            if (result.status == IoResult::Status::again) BIO_set_retry_write(bio);
            self.trouble_ = result.error;
        } catch (const std::bad_alloc&) {  // NOLINT(bugprone-empty-catch): fails without details
        }
        return -1;
    }

    Socket socket_;
    std::shared_ptr<const TlsContext> context_;
    RecordIo record_io_;

    std::mutex mutex_;        // guards what both directions share: the session and the state of its callbacks
    OpensslSession session_;  // destroyed before record_io_
    RareText trouble_;        // the socket's last error
    std::string bad_certificate_;
    std::string_view unread_;  // the part of records_ that OpenSSL has not consumed
    bool record_is_cut_ = false;
    bool heard_ = false;

    // The remaining members are owned by the receiving thread.
    std::array<char, 16 * 1024> records_;  // NOLINT: filled by receive()
    std::optional<IoResult> last_result_;
    bool has_more_ = false;
    bool silent_ = true;
};

}  // namespace kunci::detail::redis
