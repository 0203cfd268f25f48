#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <stdexcept>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::detail::redis {

/// One address to connect to. Value type.
class Endpoint {
  public:
    Endpoint() = default;
    Endpoint(const sockaddr* address, socklen_t size) : size_{size} { std::memcpy(&storage_, address, size); }

    /// Throws `std::invalid_argument` if the path is too long for the operating system.
    [[nodiscard]] static Endpoint unix_socket(const std::string& path) {
        sockaddr_un address{};
        address.sun_family = AF_UNIX;
        if (path.size() >= sizeof address.sun_path) {
            throw std::invalid_argument("kunci: the path of a Unix socket may have " +
                                        std::to_string(sizeof address.sun_path - 1) + " bytes, not " +
                                        std::to_string(path.size()));
        }
        std::memcpy(address.sun_path, path.data(), path.size());
        return Endpoint{reinterpret_cast<const sockaddr*>(&address), sizeof address};
    }

    [[nodiscard]] int family() const noexcept { return storage_.ss_family; }
    [[nodiscard]] const sockaddr* address() const noexcept {
        return reinterpret_cast<const sockaddr*>(&storage_);
    }
    [[nodiscard]] socklen_t size() const noexcept { return size_; }

    [[nodiscard]] bool operator==(const Endpoint& other) const noexcept {
        return size_ == other.size_ && std::memcmp(&storage_, &other.storage_, size_) == 0;
    }

    /// Returns the IP address as text.
    [[nodiscard]] std::string numeric_host() const {
        KUNCI_ASSERT(family() != AF_UNIX);
        std::array<char, 128> text{};  // enough for IPv6 with a zone
        ::getnameinfo(address(), size_, text.data(), text.size(), nullptr, 0, NI_NUMERICHOST);
        return text.data();
    }

    void set_port(std::uint16_t port) noexcept {
        KUNCI_ASSERT(family() != AF_UNIX);
        const in_port_t on_wire = htons(port);
        constexpr std::size_t offset = offsetof(sockaddr_in, sin_port);
        static_assert(offset == offsetof(sockaddr_in6, sin6_port));
        std::memcpy(reinterpret_cast<char*>(&storage_) + offset, &on_wire, sizeof on_wire);
    }

  private:
    sockaddr_storage storage_{};
    socklen_t size_ = 0;
};

/// The addresses of a host in the order in which to try them, or the reason why there are none.
struct Addresses {
    std::vector<Endpoint> endpoints;
    std::string error;                 ///< Empty if there are addresses.
    bool temporary = false;            ///< The look-up failed, but the host may exist.
    Errc code = Errc::name_not_found;  ///< Of the error.
};

/// Calls getaddrinfo, which may block for any time unless `flags` includes AI_NUMERICHOST.
[[nodiscard]] inline Addresses get_addresses(const std::string& host, std::uint16_t port, int flags) {
    addrinfo hints{};
    hints.ai_family = AF_UNSPEC;
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_flags = flags | AI_NUMERICSERV;
    addrinfo* found = nullptr;
    const TimePoint begun = SteadyClock::now();
    const int failure = ::getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &found);
    if (failure == EAI_SYSTEM) return {{}, "name look-up: " + std::system_category().message(errno), true};
    if (failure != 0) {
        const bool temporary = failure == EAI_AGAIN || failure == EAI_MEMORY;
        // Only its time tells silence from a name server's error. A resolver waits for about a second at least.
        const bool is_silence =
            failure == EAI_AGAIN && SteadyClock::now() - begun > std::chrono::milliseconds{900};
        const char* step = is_silence ? "name look-up: no answer: " : "name look-up: ";
        const Errc code = is_silence ? Errc::name_timeout : Errc::name_not_found;
        return {{}, step + std::string{::gai_strerror(failure)}, temporary, code};
    }
    const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> owner{found, &::freeaddrinfo};
    Addresses addresses;
    for (const addrinfo* each = found; each != nullptr; each = each->ai_next) {
        addresses.endpoints.emplace_back(each->ai_addr, each->ai_addrlen);
    }
    return addresses;
}

}  // namespace kunci::detail::redis
