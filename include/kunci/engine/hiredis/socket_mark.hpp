#pragma once

#include <kunci/detail/os/descriptor.hpp>
#include <kunci/detail/os/socket_id.hpp>

#include <atomic>
#include <cstdint>
#include <memory>

namespace kunci::hiredis_detail {

/// Records an open socket, so that a forked child can close its copy without reading any other state. At the
/// fork, other threads may have been changing that state. Only `close_inherited()` is thread-safe.
class SocketMark {
  public:
    [[nodiscard]] bool is_free() const noexcept { return fd_.load() < 0; }
    void set(int fd) noexcept {
        socket_.store(detail::os::socket_id(fd));
        fd_.store(fd);
    }
    /// Call it before the socket is closed.
    void clear() noexcept { fd_.store(-1); }

    /// Closes the descriptor in a forked child, whatever the parent's threads were doing. Sends nothing to
    /// the server, so the parent's connection continues.
    void close_inherited() noexcept {
        const int fd = fd_.exchange(-1);
        // The child may have closed all its descriptors and reused this number.
        const std::uint64_t found = fd >= 0 ? detail::os::socket_id(fd) : 0;
        if (found != 0 && found == socket_.load()) detail::os::close_descriptor(fd);
    }

  private:
    std::atomic<std::uint64_t> socket_{0};
    std::atomic<int> fd_{-1};  // set only while the descriptor is open and refers to the marked socket
};

struct ClearsMark {
    void operator()(SocketMark* mark) const noexcept { mark->clear(); }
};
/// Owns a mark that is set, and clears it exactly once. After that the mark may belong to another socket.
using HeldMark = std::unique_ptr<SocketMark, ClearsMark>;

}  // namespace kunci::hiredis_detail
