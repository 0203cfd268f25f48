// kunci's end of the channel to the watchdog. The watchdog process itself is in watch.hpp.

#include "watchdog.hpp"

#include "signals.hpp"
#include "timer.hpp"
#include "watch.hpp"

#include <errno.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <optional>
#include <system_error>
#include <utility>

namespace kunci::command {

Watchdog::Watchdog(const Plan& plan, const Signals& signals) {
    const Timer timer;  // created before the fork, where a failure can still be thrown
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0) {
        throw std::system_error{errno, std::generic_category(), "kunci: socketpair"};
    }
    process_ = ::fork();
    if (process_ == 0) {
        ::close(ends[0]);
        be_watchdog(ends[1], plan, signals, timer);
    }
    const int error = errno;
    ::close(ends[1]);
    channel_ = ends[0];
    if (process_ < 0) {
        ::close(channel_);
        throw std::system_error{error, std::generic_category(), "kunci: fork"};
    }
}

Watchdog::~Watchdog() {
    ::close(channel_);
    if (process_ != 0) ::waitpid(process_, nullptr, 0);
}

std::optional<Watchdog::Report> Watchdog::next() {
    Report report{};
    ssize_t got = -1;
    do {
        got = ended_ ? -1 : ::recv(channel_, &report, sizeof report, MSG_DONTWAIT);
    } while (got < 0 && !ended_ && errno == ECONNRESET);  // reported once, before the queued reports
    ended_ = ended_ || got == 0;
    if (got <= 0) return std::nullopt;
    return report;
}

bool Watchdog::was_killed() {
    if (process_ != 0) ::waitpid(std::exchange(process_, 0), &status_, 0);
    return WIFSIGNALED(status_);
}

void Watchdog::reap_children() {
    int status = 0;
    for (pid_t child = 0; (child = ::waitpid(-1, &status, WNOHANG)) > 0;) {
        if (child != process_) continue;
        process_ = 0;
        status_ = status;
    }
}

void Watchdog::send(const Order& order) const {
    ::send(channel_, &order, sizeof order, MSG_NOSIGNAL | MSG_DONTWAIT);
}

}  // namespace kunci::command
