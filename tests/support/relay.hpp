#pragma once

#include "loopback.hpp"
#include "over_tls.hpp"
#include "relay_lane.hpp"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <list>
#include <mutex>
#include <optional>
#include <random>
#include <stdexcept>
#include <string>
#include <thread>
#include <type_traits>
#include <utility>
#include <vector>

namespace kunci::test {

/// A TCP relay on loopback between clients and one Redis server, whose links can be disturbed. What is set
/// applies to open and to future connections, until `heal()`. Thread-safe. It understands where requests and
/// replies of RESP2 begin and end, and forwards only whole ones (`trickle` and `cut_after` then divide them). Of TLS it
/// knows the records, but not what is in them.
class Relay {
  public:
    enum class Way { to_server, to_client, both };

    /// `tls`: what it carries.
    explicit Relay(int server_port, bool tls = over_tls())
        : server_port_{server_port},
          tls_{tls},
          wake_{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)},
          reservation_{bind()} {
        listen();
        thread_ = std::thread{[this] { run(); }};
    }
    Relay(const Relay&) = delete;
    Relay& operator=(const Relay&) = delete;
    ~Relay() {
        change([this] { stopping_ = true; });
        thread_.join();
        for (auto& link : links_) close(link, true);
        if (listener_ >= 0) ::close(listener_);
        ::close(reservation_);
        ::close(wake_);
    }

    [[nodiscard]] int port() const { return port_; }
    [[nodiscard]] std::string url() const {
        return (tls_ ? "rediss://127.0.0.1:" : "redis://127.0.0.1:") + std::to_string(port_) + "/0";
    }

    /// New connections lead to another server, as if its name had moved; open ones stay where they are.
    void lead_to(int server_port) {
        change([&] { server_port_ = server_port; });
    }

    /// Bytes wait where they are, so that TCP's own buffers fill up; none is lost.
    void hold(Way way) {
        set(way, [](Rules& rules) { rules.held = true; });
    }
    void let_go(Way way) {
        set(way, [](Rules& rules) { rules.held = false; });
    }

    /// What the connections that are open now have to say to the server waits, also when they have been closed
    /// since; later ones are not held. `heal()` lets it go.
    void hold_open_connections() {
        change([this] {
            for (auto& link : links_) link.held = true;
        });
    }

    /// Each message goes on so much later, in order.
    void delay(Way way, std::chrono::milliseconds least, std::chrono::milliseconds most,
               std::uint64_t seed = 1) {
        set(way, [&](Rules& rules) {
            rules.least_delay = least;
            rules.most_delay = most;
            random_.seed(seed);
        });
    }

    /// So many bytes at a time go on, at this pace: what was late on a busy machine is made up for.
    void trickle(Way way, std::size_t bytes, std::chrono::milliseconds every) {
        set(way, [&](Rules& rules) {
            rules.trickle_bytes = bytes;
            rules.trickle_every = every;
        });
    }

    /// A black hole that keeps the connections. One that has lost something loses all that follows, also when the relay
    /// has healed: TCP leaves nothing out. What has been swallowed so far, `dropped_replies()` tells: a reply that is
    /// still on its way to the relay when it heals, goes on.
    void drop(Way way) {
        set(way, [](Rules& rules) { rules.dropped = true; });
    }

    /// Swallows the next reply, if a command is given that to this one, and all that follow on the same connection; so
    /// on `count` connections. The command has been executed then.
    void drop_replies(int count, const std::string& command = {}) {
        if (tls_) throw std::logic_error("relay: with TLS nobody in between knows a reply");
        change([&] { swallowed_ = {count, support_detail::SwallowedReplies::lower(command)}; });
    }

    /// Resets every open connection; new ones are welcome.
    void cut() {
        change([this] {
            for (auto& link : links_) link.doomed = true;
            cuts_ += links_.size();
        });
    }

    /// Once: the first connection that has carried so many bytes this way, counted from now on each, is closed
    /// right behind the last of them. 0: before its first byte.
    void cut_after(Way way, std::size_t bytes) {
        set(way, [&](Rules& rules) { rules.cut_after = bytes; });
        change([this] {
            for (auto& link : links_) {
                link.to_server.count_from_now();
                link.to_client.count_from_now();
            }
        });
    }

    /// Nobody listens on the port any more; open connections live on.
    void refuse() {
        change([this] {
            if (listener_ < 0) return;
            ::shutdown(listener_, SHUT_RDWR);  // at once: a poll() that is under way would keep it open
            ::close(std::exchange(listener_, -1));
        });
    }
    /// Listens again, on the same port.
    void accept() {
        change([this] {
            if (listener_ < 0) listen();
        });
    }

    /// Takes everything back. What was held goes on.
    void heal() {
        change([this] {
            to_server_ = {};
            to_client_ = {};
            swallowed_ = {};
            for (auto& link : links_) link.held = false;
            if (listener_ < 0) listen();
        });
    }

    [[nodiscard]] std::size_t open() const {
        return look([this] { return links_.size(); });
    }
    [[nodiscard]] std::size_t accepted() const {
        return look([this] { return accepted_; });
    }
    [[nodiscard]] std::size_t cuts() const {
        return look([this] { return cuts_; });
    }
    [[nodiscard]] std::size_t dropped_replies() const {
        return look([this] { return dropped_replies_; });
    }
    /// How many requests the server was sent.
    [[nodiscard]] std::size_t requests() const {
        return look([this] { return requests_; });
    }
    /// Bytes forwarded so far.
    [[nodiscard]] std::uint64_t bytes(Way way) const {
        return look([&] {
            return (way != Way::to_client ? bytes_to_server_ : 0) +
                   (way != Way::to_server ? bytes_to_client_ : 0);
        });
    }

  private:
    using Clock = support_detail::RelayClock;
    using Rules = support_detail::RelayRules;

    struct Link {
        Link(int client, int server, bool tls)
            : to_server{client, server, tls}, to_client{server, client, tls} {}

        support_detail::RelayLane to_server;
        support_detail::RelayLane to_client;
        std::deque<std::string> asked;  // the names of the commands without a reply
        bool held = false;              // on the way to the server
        bool doomed = false;            // to be reset
        bool over = false;              // to be closed
    };

    template <typename Action>
    void change(Action action) {
        {
            const std::lock_guard lock{mutex_};
            action();
        }
        const std::uint64_t one = 1;
        [[maybe_unused]] const auto written = ::write(wake_, &one, sizeof one);
    }
    template <typename Action>
    void set(Way way, Action action) {
        change([&] {
            if (way != Way::to_client) action(to_server_);
            if (way != Way::to_server) action(to_client_);
        });
    }
    template <typename Question>
    [[nodiscard]] std::invoke_result_t<Question> look(Question question) const {
        const std::lock_guard lock{mutex_};
        return question();
    }

    void listen() {
        listener_ = bind();
        constexpr int backlog = 256;
        if (::listen(listener_, backlog) != 0) throw std::runtime_error("relay: cannot listen");
    }

    /// A socket with the relay's port, or, the first time, with one that is free.
    [[nodiscard]] int bind() {
        const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
        const int on = 1;
        ::setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on);
        port_ = bind_to_loopback(fd, port_);
        return fd;
    }

    void run() {
        std::unique_lock lock{mutex_};
        while (!stopping_) {
            // One instant for both: a message that falls due between two readings of the clock would wake nobody.
            const auto now = Clock::now();
            std::vector<pollfd> interests = interests_at(now);
            const timespec timeout = time_to_next(now);
            lock.unlock();
            ::ppoll(interests.data(), interests.size(), &timeout, nullptr);
            lock.lock();
            std::uint64_t ignored = 0;
            [[maybe_unused]] const auto got = ::read(wake_, &ignored, sizeof ignored);
            welcome();
            for (auto& link : links_) move(link);
            std::erase_if(links_, [](Link& link) {
                if (!link.doomed && !link.over) return false;
                close(link, link.doomed);
                return true;
            });
        }
    }

    [[nodiscard]] std::vector<pollfd> interests_at(Clock::time_point now) const {
        std::vector<pollfd> interests{{wake_, POLLIN, 0}};
        if (listener_ >= 0) interests.push_back({listener_, POLLIN, 0});
        for (const auto& link : links_) {
            if (!link.held) add_interests(interests, link.to_server, to_server_, now);
            add_interests(interests, link.to_client, to_client_, now);
        }
        return interests;
    }

    static void add_interests(std::vector<pollfd>& interests, const support_detail::RelayLane& lane,
                              const Rules& rules, Clock::time_point now) {
        if (lane.wants_to_read(rules)) interests.push_back({lane.source(), POLLIN, 0});
        const auto at = lane.next_write(rules);
        if (at && *at <= now) interests.push_back({lane.sink(), POLLOUT, 0});
    }

    /// Not in whole milliseconds, or a delay of 1 ms would last for up to 2 ms on a busy relay.
    [[nodiscard]] timespec time_to_next(Clock::time_point now) const {
        std::chrono::nanoseconds left = std::chrono::milliseconds{999};
        const auto consider = [&](std::optional<Clock::time_point> at) {
            if (at && *at > now) left = std::min<std::chrono::nanoseconds>(left, *at - now);
        };
        for (const auto& link : links_) {
            if (!link.held) consider(link.to_server.next_write(to_server_));
            consider(link.to_client.next_write(to_client_));
        }
        return {.tv_sec = 0, .tv_nsec = left.count()};
    }

    void welcome() {
        while (listener_ >= 0) {
            const int client = ::accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
            if (client < 0) return;
            ++accepted_;
            const int server = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
            const sockaddr_in address = loopback(server_port_);
            const bool connected =
                ::connect(server, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
            const int on = 1;
            for (const int fd : {client, server}) ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
            links_.emplace_back(client, server, tls_);
            links_.back().doomed = !connected;
        }
    }

    void move(Link& link) {
        if (link.doomed) return;
        const auto now = Clock::now();
        if (!link.held && link.to_server.wants_to_read(to_server_)) {
            link.to_server.read(to_server_, now + some_delay(to_server_), [&](const std::string& request) {
                if (to_server_.dropped) return false;
                link.asked.push_back(RespFramer::name_of(request));
                ++requests_;
                return true;
            });
        }
        if (link.to_client.wants_to_read(to_client_)) {
            link.to_client.read(to_client_, now + some_delay(to_client_),
                                [&](const std::string&) { return passes(link); });
        }
        bool cut = false;
        if (!link.held) bytes_to_server_ += link.to_server.write(to_server_, now, cut);
        if (std::exchange(cut, false)) return end(link, to_server_);
        bytes_to_client_ += link.to_client.write(to_client_, now, cut);
        if (cut) return end(link, to_client_);
        link.doomed = link.to_server.broken() || link.to_client.broken();
        link.over = link.to_server.finished() && link.to_client.finished();
    }

    void end(Link& link, Rules& rules) {
        rules.cut_after.reset();
        link.over = true;
        ++cuts_;
    }

    [[nodiscard]] bool passes(Link& link) {
        std::string name;
        if (!link.asked.empty()) {
            name = std::move(link.asked.front());
            link.asked.pop_front();
        }
        if (!to_client_.dropped && !swallowed_.takes(name)) return true;
        ++dropped_replies_;
        return false;
    }

    [[nodiscard]] std::chrono::milliseconds some_delay(const Rules& rules) {
        if (rules.most_delay <= rules.least_delay) return rules.least_delay;
        std::uniform_int_distribution<std::chrono::milliseconds::rep> spread{rules.least_delay.count(),
                                                                             rules.most_delay.count()};
        return std::chrono::milliseconds{spread(random_)};
    }

    static void close(Link& link, bool reset) {
        for (const int fd : {link.to_server.source(), link.to_server.sink()}) {
            const linger at_once{1, 0};
            if (reset) ::setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
            ::close(fd);
        }
    }

    int server_port_;  // guarded by mutex_
    const bool tls_;
    const int wake_;
    int port_ = 0;
    const int reservation_;  // never listens: nobody else gets the port while connections are refused
    mutable std::mutex mutex_;
    // Everything below is guarded by mutex_, which the thread holds unless it waits.
    int listener_ = -1;
    std::list<Link> links_;
    Rules to_server_;
    Rules to_client_;
    support_detail::SwallowedReplies swallowed_;
    std::mt19937_64 random_{1};
    bool stopping_ = false;
    std::size_t accepted_ = 0;
    std::size_t cuts_ = 0;
    std::size_t dropped_replies_ = 0;
    std::size_t requests_ = 0;
    std::uint64_t bytes_to_server_ = 0;
    std::uint64_t bytes_to_client_ = 0;
    std::thread thread_;
};

}  // namespace kunci::test
