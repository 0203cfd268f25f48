#pragma once

// Answers TCP_INFO as other kernels do, on Linux's own TCP. It replaces getsockopt(2), so only one file of a program
// may include it.

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <cstring>

namespace kunci::test {

enum class Kernel {
    native,
    gvisor,  ///< It tells the state, the round trip and the window. All else is zero.
    wsl1,    ///< The call fails.
};

/// The whole process seems to run on that kernel while this object lives.
class AsOnKernel {
  public:
    explicit AsOnKernel(Kernel kernel) { current = kernel; }
    AsOnKernel(const AsOnKernel&) = delete;
    AsOnKernel& operator=(const AsOnKernel&) = delete;
    ~AsOnKernel() { current = Kernel::native; }

    static inline std::atomic<Kernel> current{Kernel::native};
};

}  // namespace kunci::test

// NOLINTNEXTLINE(misc-definitions-in-headers): an inline function would not replace that of the C library
extern "C" int getsockopt(int fd, int level, int option, void* value, socklen_t* size) {
    using kunci::test::Kernel;
    const bool is_info = level == IPPROTO_TCP && option == TCP_INFO;
    const Kernel kernel = is_info ? kunci::test::AsOnKernel::current.load() : Kernel::native;
    if (kernel == Kernel::wsl1) {
        errno = ENOPROTOOPT;
        return -1;
    }
    const auto result = static_cast<int>(::syscall(SYS_getsockopt, fd, level, option, value, size));
    if (result != 0 || kernel == Kernel::native || *size < sizeof(tcp_info)) return result;
    auto& told = *static_cast<tcp_info*>(value);
    const tcp_info all = told;
    std::memset(value, 0, *size);
    told.tcpi_state = all.tcpi_state;
    told.tcpi_ca_state = all.tcpi_ca_state;
    told.tcpi_rto = all.tcpi_rto;
    told.tcpi_rtt = all.tcpi_rtt;
    told.tcpi_rttvar = all.tcpi_rttvar;
    told.tcpi_snd_ssthresh = all.tcpi_snd_ssthresh;
    told.tcpi_snd_cwnd = all.tcpi_snd_cwnd;
    return 0;
}
