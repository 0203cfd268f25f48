#pragma once

#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/os/descriptor.hpp>
#include <kunci/detail/os/signals_blocked.hpp>
#include <kunci/detail/os/socket.hpp>
#include <kunci/detail/os/system.hpp>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstdint>
#include <optional>
#include <string_view>

namespace kunci::detail::os {

/// Tells one file from another.
struct FileIdentity {
    dev_t device;
    ino_t inode;
    mode_t type;
    std::int64_t born_at;  // a new file may get the inode of a deleted one; 0 if the system does not say
    bool operator==(const FileIdentity&) const = default;
};

[[nodiscard]] inline std::optional<FileIdentity> identity_of(int fd) noexcept {
    struct stat status{};
    if (::fstat(fd, &status) != 0) return std::nullopt;
    FileIdentity file{status.st_dev, status.st_ino, static_cast<mode_t>(status.st_mode & S_IFMT), 0};
#if defined(KUNCI_OS_LINUX_CALLS) && defined(STATX_BTIME)
    struct statx more{};
    if (S_ISREG(file.type) && ::statx(fd, "", AT_EMPTY_PATH, STATX_BTIME, &more) == 0 &&
        (more.stx_mask & STATX_BTIME) != 0)
        file.born_at = more.stx_btime.tv_sec * 1'000'000'000 + more.stx_btime.tv_nsec;
#endif
    return file;
}

/// The standard error at the start of the program. To a client that is made even earlier, it is open and unknown.
struct FirstStandardError {
    std::optional<FileIdentity> file = identity_of(STDERR_FILENO);
    bool was_closed = !file;
};
inline const FirstStandardError first_standard_error;

/// The file that is the standard error when this object is made. A program that closes descriptor 2 gets that number for
/// its next file or socket, and no line may land there. Thread-safe.
class StandardError {
  public:
    StandardError() noexcept : file_{find()} {}

    [[nodiscard]] bool exists() const noexcept { return file_.has_value(); }

    /// Returns false if the line was not written, as when the reader is behind or gone. Waits for no reader, and raises
    /// no signal. Preserves errno. A line of up to PIPE_BUF bytes does not mix with those of other writers.
    [[nodiscard]] bool write(std::string_view line) const noexcept {
        const CancellationDeferred deferred;
        const int error = errno;
        bool is_written = false;
        // Checked before the copy too, since closing the copy of another file would drop the program's locks on it.
        if (file_ && find() == file_) {
            const int copy = open_copy();  // another thread may replace descriptor 2 at any time
            const int fd = copy >= 0 ? copy : STDERR_FILENO;
            is_written = identity_of(fd) == file_ && has_room(fd) && write_to(fd, line);
            if (copy >= 0) ::close(copy);
        }
        errno = error;
        return is_written;
    }

  private:
    /// Returns nothing if descriptor 2 looks like one that has got its number by chance. Neither dup2(2) nor exec leaves
    /// one close-on-exec.
    [[nodiscard]] static std::optional<FileIdentity> find() noexcept {
        if (first_standard_error.was_closed || ::fcntl(STDERR_FILENO, F_GETFD) != 0 ||
            (::fcntl(STDERR_FILENO, F_GETFL) & O_ACCMODE) == O_RDONLY)
            return std::nullopt;
        const std::optional<FileIdentity> file = identity_of(STDERR_FILENO);
        return file && S_ISSOCK(file->type) && !is_socket_of_log(*file) ? std::nullopt : file;
    }

    /// The local socket that the program has started with is one, and so is a socketpair(2). Any other peer expects its
    /// own protocol.
    [[nodiscard]] static bool is_socket_of_log(const FileIdentity& file) noexcept {
        sockaddr_un peer{};
        socklen_t size = sizeof peer;
        if (::getpeername(STDERR_FILENO, reinterpret_cast<sockaddr*>(&peer), &size) != 0) return false;
        const bool has_name =
            peer.sun_path[0] != '\0' || peer.sun_path[1] != '\0';  // an abstract one begins with 0
        return peer.sun_family == AF_UNIX && (!has_name || file == first_standard_error.file);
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
        if (errno == EPIPE || errno == EFBIG) discard_signal(errno == EPIPE ? SIGPIPE : SIGXFSZ, blocked);
        return false;
    }

    /// Only a blocked signal can be waited for.
    static void discard_signal(int number, const SignalsBlocked& /*blocked*/) noexcept {
        sigset_t set;
        if (::sigpending(&set) != 0 || sigismember(&set, number) != 1) return;
        sigemptyset(&set);  // without "::", because these are macros on macOS
        sigaddset(&set, number);
        ::sigwait(&set, &number);
    }

    const std::optional<FileIdentity> file_;
};

}  // namespace kunci::detail::os
