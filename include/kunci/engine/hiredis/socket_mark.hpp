#pragma once

#include <kunci/engine/hiredis/socket.hpp>

#include <sys/stat.h>

#include <atomic>
#include <memory>

namespace kunci::hiredis_detail {

/// Records an open socket, so that a forked child can close its copy without reading any other state. At the
/// fork, other threads may have been changing that state. Only `close_inherited()` is thread-safe.
class SocketMark {
  public:
    [[nodiscard]] bool is_free() const noexcept { return fd_.load() < 0; }
    void set(int fd) noexcept {
        socket_.store(number_of_socket(fd));
        fd_.store(fd);
    }
    /// Call it before the socket is closed.
    void clear() noexcept { fd_.store(-1); }

    /// Closes the descriptor in a forked child, whatever the parent's threads were doing. Sends nothing to
    /// the server, so the parent's connection continues.
    void close_inherited() noexcept {
        const int fd = fd_.exchange(-1);
        // The child may have closed all its descriptors and reused this number.
        if (fd >= 0 && number_of_socket(fd) == socket_.load()) close_descriptor(fd);
    }

  private:
    /// Returns the inode number, which is unique among open sockets. Returns 0 if `fd` is not a socket.
    [[nodiscard]] static ino_t number_of_socket(int fd) noexcept {
        struct stat status {};
        return ::fstat(fd, &status) == 0 && S_ISSOCK(status.st_mode) ? status.st_ino : 0;
    }

    std::atomic<ino_t> socket_{0};
    std::atomic<int> fd_{-1};  // set only while the descriptor is open and refers to the marked socket
};

struct ClearsMark {
    void operator()(SocketMark* mark) const noexcept { mark->clear(); }
};
/// Owns a mark that is set, and clears it exactly once. After that the mark may belong to another socket.
using HeldMark = std::unique_ptr<SocketMark, ClearsMark>;

}  // namespace kunci::hiredis_detail
