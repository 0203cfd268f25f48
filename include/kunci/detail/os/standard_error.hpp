#pragma once

#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/os/descriptor.hpp>
#include <kunci/detail/os/signals_blocked.hpp>
#include <kunci/detail/os/socket.hpp>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <optional>
#include <string_view>

namespace kunci::detail::os {

/// A program that starts without a standard error gets that number for the first file that it opens.
inline const bool started_without_standard_error = ::fcntl(STDERR_FILENO, F_GETFD) < 0;

/// The file that is the standard error when this object is made. A program that closes descriptor 2 gets that number for
/// its next file or socket, and no line may land there. Thread-safe.
class StandardError {
  public:
    StandardError() noexcept : file_{may_be_data() ? std::nullopt : file_of(STDERR_FILENO)} {}

    [[nodiscard]] bool exists() const noexcept { return file_.has_value(); }

    /// Returns false if the line was not written, as when the reader is behind or gone. Waits for no reader, and raises
    /// no signal. Preserves errno. A line of up to PIPE_BUF bytes does not mix with those of other writers.
    [[nodiscard]] bool write(std::string_view line) const noexcept {
        const CancellationDeferred deferred;
        const int error = errno;
        bool is_written = false;
        // Checked before the copy too, since closing the copy of another file would drop the program's locks on it.
        if (file_ && file_of(STDERR_FILENO) == file_) {
            const int copy = open_copy();  // another thread may replace descriptor 2 at any time
            const int fd = copy >= 0 ? copy : STDERR_FILENO;
            is_written = file_of(fd) == file_ && has_room(fd) && write_to(fd, line);
            if (copy >= 0) ::close(copy);
        }
        errno = error;
        return is_written;
    }

  private:
    struct File {
        dev_t device;
        ino_t inode;
        mode_t type;
        bool operator==(const File&) const = default;
    };

    [[nodiscard]] static std::optional<File> file_of(int fd) noexcept {
        struct stat status {};
        if (::fstat(fd, &status) != 0) return std::nullopt;
        return File{status.st_dev, status.st_ino, static_cast<mode_t>(status.st_mode & S_IFMT)};
    }

    /// Whether descriptor 2 looks like one that has got its number by chance. Neither dup2(2) nor exec leaves one
    /// close-on-exec, and the peer of a network socket expects its protocol.
    [[nodiscard]] static bool may_be_data() noexcept {
        sockaddr_storage address{};
        socklen_t size = sizeof address;
        const bool is_socket =
            ::getsockname(STDERR_FILENO, reinterpret_cast<sockaddr*>(&address), &size) == 0;
        return started_without_standard_error || ::fcntl(STDERR_FILENO, F_GETFD) != 0 ||
               (::fcntl(STDERR_FILENO, F_GETFL) & O_ACCMODE) == O_RDONLY ||
               (is_socket && address.ss_family != AF_UNIX);
    }

    /// Another writer may take the room that poll(2) has found in a pipe or a terminal. O_NONBLOCK on a duplicate would
    /// make the program's own writes fail, so those are opened anew, where the system allows it.
    [[nodiscard]] int open_copy() const noexcept {
        const auto reopen = [] {
            return ::open("/proc/self/fd/2", O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
        };
        const int fd = S_ISFIFO(file_->type) || S_ISCHR(file_->type) ? open_own_descriptor(reopen) : -1;
        return fd >= 0 ? fd : ::fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, lowest_own_descriptor);
    }

    [[nodiscard]] static bool has_room(int fd) noexcept {
        pollfd state{.fd = fd, .events = POLLOUT, .revents = 0};
        return ::poll(&state, 1, 0) == 1 && state.revents == POLLOUT;
    }

    [[nodiscard]] bool write_to(int fd, std::string_view line) const noexcept {
        if (S_ISSOCK(file_->type)) return send_bytes(fd, line.data(), line.size()) > 0;
        const SignalsBlocked blocked;
        if (::write(fd, line.data(), line.size()) > 0) return true;
        if (errno == EPIPE || errno == EFBIG) discard(errno == EPIPE ? SIGPIPE : SIGXFSZ);
        return false;
    }

    /// REQUIRES: `signal` is blocked.
    static void discard(int signal) noexcept {
        sigset_t signals;
        if (::sigpending(&signals) != 0 || sigismember(&signals, signal) != 1) return;
        sigemptyset(&signals);  // without "::", because these are macros on macOS
        sigaddset(&signals, signal);
        ::sigwait(&signals, &signal);
    }

    const std::optional<File> file_;
};

}  // namespace kunci::detail::os
