#pragma once

#include <kunci/detail/os/system.hpp>

#include <sys/socket.h>
#include <sys/stat.h>

#include <array>
#include <cstdint>
#include <functional>
#include <string_view>

namespace kunci::detail::os {

/// Returns a number that tells a connected socket from all other open ones. Returns 0 if `fd` is no socket.
/// May also return 0 once the connection is broken.
[[nodiscard]] inline std::uint64_t socket_id(int fd) noexcept {
    struct stat status {};
    if (::fstat(fd, &status) != 0 || !S_ISSOCK(status.st_mode)) return 0;
#ifdef KUNCI_OS_LINUX_CALLS
    return status.st_ino;
#else
    // On macOS, only a Unix socket has an inode number. A TCP socket is known by its two addresses.
    std::array<sockaddr_storage, 2> ends{};
    const auto get = [fd](auto call, sockaddr_storage& end) {
        socklen_t size = sizeof end;
        return call(fd, reinterpret_cast<sockaddr*>(&end), &size) == 0;
    };
    if (!get(::getsockname, ends[0]) || !get(::getpeername, ends[1])) return 0;
    if (ends[0].ss_family == AF_UNIX) return status.st_ino;
    return std::hash<std::string_view>{}({reinterpret_cast<const char*>(ends.data()), sizeof ends});
#endif
}

}  // namespace kunci::detail::os
