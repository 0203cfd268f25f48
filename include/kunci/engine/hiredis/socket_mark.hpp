#pragma once

#include <kunci/engine/hiredis/socket.hpp>

#include <sys/stat.h>

#include <atomic>
#include <memory>

namespace kunci::hiredis_detail {

/// Remembers a socket for as long as it is open, so that a forked child can close its copy without asking anybody: a
/// thread that is not there may have been in the middle of anything. One thread at a time, except for
/// `close_inherited()`.
class SocketMark {
  public:
    [[nodiscard]] bool is_free() const noexcept { return fd_.load() < 0; }
    void set(int fd) noexcept {
        socket_.store(number_of_socket(fd));
        fd_.store(fd);
    }
    /// Before the socket is closed.
    void clear() noexcept { fd_.store(-1); }

    /// In a forked child, whatever the parent's threads were doing: gives up the descriptor without a word to
    /// the server, which goes on talking to the parent.
    void close_inherited() noexcept {
        const int fd = fd_.exchange(-1);
        // A child that has closed all its descriptors may have opened another one of this number.
        if (fd >= 0 && number_of_socket(fd) == socket_.load()) close_descriptor(fd);
    }

  private:
    /// What tells one socket from all others that are open; 0 if it is none.
    [[nodiscard]] static ino_t number_of_socket(int fd) noexcept {
        struct stat status {};
        return ::fstat(fd, &status) == 0 && S_ISSOCK(status.st_mode) ? status.st_ino : 0;
    }

    std::atomic<ino_t> socket_{0};
    std::atomic<int> fd_{-1};  // set only while that descriptor is open and its own
};

struct ClearsMark {
    void operator()(SocketMark* mark) const noexcept { mark->clear(); }
};
/// A mark that is set. It is cleared once: then it may be another socket's already.
using HeldMark = std::unique_ptr<SocketMark, ClearsMark>;

}  // namespace kunci::hiredis_detail
