#pragma once

// What Linux has in its TCP sockets, and a way to lose their packets that needs no privilege.

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>
#include <string>
#include <vector>

namespace kunci::test {

struct KernelSocket {
    std::string local_address;
    int local_port;
    int remote_port;
    std::size_t undelivered;  ///< Without a FIN, whose ACK may be delayed.
    std::size_t unread;
};

/// All sockets for IPv4, also closed ones that the kernel still works for. The table is not read in one step.
[[nodiscard]] inline std::vector<KernelSocket> kernel_sockets() {
    const auto after_colon = [](const std::string& pair) {
        return std::stoi(pair.substr(pair.find(':') + 1), nullptr, 16);
    };
    std::vector<KernelSocket> found;
    std::ifstream table{"/proc/net/tcp"};
    std::string line;
    std::getline(table, line);  // the heading
    while (std::getline(table, line)) {
        std::string number;
        std::string local;
        std::string remote;
        std::string state;
        std::string queues;
        std::istringstream{line} >> number >> local >> remote >> state >> queues;
        std::size_t undelivered = std::stoul(queues, nullptr, 16);
        if (state == "04" && undelivered != 0) --undelivered;  // in FIN_WAIT1
        found.push_back({local, after_colon(local), after_colon(remote), undelivered,
                         static_cast<std::size_t>(after_colon(queues))});
    }
    return found;
}

/// The local addresses of the sockets that try to deliver something to the port.
[[nodiscard]] inline std::set<std::string> senders_to(int port) {
    std::set<std::string> found;
    for (const KernelSocket& each : kernel_sockets()) {
        if (each.remote_port == port && each.undelivered != 0) found.insert(each.local_address);
    }
    return found;
}

/// The most bytes that the server at the port has left unread on one connection.
[[nodiscard]] inline std::size_t most_unread_at(int port) {
    std::size_t most = 0;
    for (const KernelSocket& each : kernel_sockets()) {
        if (each.local_port == port) most = std::max(most, each.unread);
    }
    return most;
}

/// The most bytes that have reached the port on one open connection of this process. Unlike `kernel_sockets()`, it is
/// quick even if other tests have left thousands of closed sockets.
[[nodiscard]] inline std::uint64_t most_delivered_to(int port) {
    constexpr std::size_t acked_at = 15;  // tcpi_bytes_acked, which the struct of glibc lacks
    std::uint64_t most = 0;
    for (const auto& each : std::filesystem::directory_iterator{"/proc/self/fd"}) {
        const int fd = std::stoi(each.path().filename().string());
        sockaddr_in peer{};
        socklen_t size = sizeof peer;
        if (::getpeername(fd, reinterpret_cast<sockaddr*>(&peer), &size) != 0 || ntohs(peer.sin_port) != port)
            continue;
        std::array<std::uint64_t, acked_at + 1> info{};
        size = sizeof info;
        if (::getsockopt(fd, IPPROTO_TCP, TCP_INFO, info.data(), &size) == 0)
            most = std::max(most, info[acked_at]);
    }
    return most;
}

/// Makes the socket drop all that arrives, without an ACK. Returns whether it does.
[[nodiscard]] inline bool drop_packets_at(int fd) {
    // As in <linux/filter.h>, which a system with musl may lack.
    const struct {
        std::uint16_t code = 6;  // return a constant
        std::uint16_t jumps = 0;
        std::uint32_t kept_bytes = 0;
    } instruction{};
    const struct {
        std::uint16_t length;
        const void* instructions;
    } program{1, &instruction};
    return ::setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) == 0;
}

}  // namespace kunci::test
