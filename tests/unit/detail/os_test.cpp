// What each system must give. These tests run with Linux's own calls, and again with the portable ones.
#include <kunci/detail/os/descriptor.hpp>
#include <kunci/detail/os/futex.hpp>
#include <kunci/detail/os/poll.hpp>
#include <kunci/detail/os/random.hpp>
#include <kunci/detail/os/socket.hpp>
#include <kunci/detail/os/stop_flag.hpp>
#include <kunci/detail/os/tcp.hpp>
#include <kunci/detail/os/wake_descriptor.hpp>
#include <kunci/detail/os/wiped_page.hpp>

#include "support/child_process.hpp"
#include "support/own_descriptors.hpp"
#include "support/process_facts.hpp"
#include "support/slack.hpp"

#include <arpa/inet.h>
#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <string>
#include <thread>
#include <vector>

namespace kunci::detail::os {
namespace {

using namespace std::chrono_literals;
using std::chrono::steady_clock;

bool has_event(int fd, short event, std::chrono::nanoseconds within) {
    pollfd interest{fd, event, 0};
    return poll_for(&interest, 1, within) == 1;
}

bool closes_on_exec(int fd) {
    return ::fcntl(fd, F_GETFD) == FD_CLOEXEC;
}

bool resets_at_close(int fd) {
    linger option{};
    socklen_t size = sizeof option;
    EXPECT_EQ(::getsockopt(fd, SOL_SOCKET, SO_LINGER, &option, &size), 0);
    return option.l_onoff != 0 && option.l_linger == 0;
}

/// A socket from `open_socket`, and its peer on 127.0.0.1.
struct TcpPair {
    TcpPair() {
        sockaddr_in address{};
        address.sin_family = AF_INET;
        address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        auto* const any = reinterpret_cast<sockaddr*>(&address);
        socklen_t size = sizeof address;
        const int listener = ::socket(AF_INET, SOCK_STREAM, 0);
        EXPECT_EQ(::bind(listener, any, size), 0);
        EXPECT_EQ(::listen(listener, 1), 0);
        EXPECT_EQ(::getsockname(listener, any, &size), 0);
        EXPECT_TRUE(::connect(ours, any, size) == 0 || errno == EINPROGRESS);
        peer = ::accept(listener, nullptr, nullptr);
        ::close(listener);
    }
    TcpPair(const TcpPair&) = delete;
    TcpPair& operator=(const TcpPair&) = delete;
    ~TcpPair() {
        ::close(ours);
        ::close(peer);
    }

    [[nodiscard]] int option(int level, int name) const {
        int value = -1;
        socklen_t size = sizeof value;
        ::getsockopt(ours, level, name, &value, &size);
        return value;
    }

    int ours = open_socket(AF_INET);
    int peer = -1;
};

TEST(OsRandom, fills_every_word_of_the_largest_request) {
    std::array<std::uint64_t, most_random_bytes / 8> words{};
    ASSERT_TRUE(get_random(words.data(), sizeof words));
    for (const std::uint64_t each : words) EXPECT_NE(each, 0U);
}

TEST(OsWipedPage, is_given_only_if_a_fork_really_wipes_it) {
    auto* const page = static_cast<volatile int*>(map_page_wiped_by_fork());
    if (page != nullptr) *page = 7;
    EXPECT_TRUE(test::holds_in_child([&] { return page == nullptr || *page == 0; }));
}

TEST(OsStopFlag, stops_the_tokens_and_runs_no_callback) {
    std::stop_source source;
    const std::stop_token token = source.get_token();
    bool has_run = false;
    const std::stop_callback callback{token, [&] { has_run = true; }};
    stop_without_callbacks(source);
    EXPECT_TRUE(token.stop_requested());
    EXPECT_FALSE(source.request_stop());
    EXPECT_FALSE(has_run);
}

TEST(OsFutex, sleeps_only_while_the_word_has_the_value_and_no_longer_than_told) {
    const Futex word{1};
    const auto start = steady_clock::now();
    sleep_on(word, 2, 1min);
    sleep_on(word, 1, 20ms);
    EXPECT_GE(steady_clock::now() - start, 20ms);
    EXPECT_LT(steady_clock::now() - start, 20ms + test::slack);
}

TEST(OsFutex, loses_no_wake_up_in_a_ring_of_threads) {
    std::array<Futex, 140> turns{};  // more than the portable way has buckets
    constexpr std::uint32_t rounds = 20;
    const auto give_turn = [&](std::size_t to) {
        ++turns[to % turns.size()];
        wake_sleeper(&turns[to % turns.size()]);
    };
    const auto start = steady_clock::now();
    std::vector<std::jthread> threads;
    for (std::size_t i = 0; i < turns.size(); ++i) {
        threads.emplace_back([&, i] {
            for (std::uint32_t round = 0; round < rounds; ++round) {
                while (turns[i] == round) sleep_on(turns[i], round, 2min);
                give_turn(i + 1);
            }
        });
    }
    give_turn(0);
    threads.clear();
    EXPECT_LT(steady_clock::now() - start, 2min);
}

#if KUNCI_TEST_CHILDREN_CAN_HAVE_THREADS()
TEST(OsFutex, works_in_a_child_that_was_forked_while_another_thread_used_it) {
    const Futex word{0};
    const std::jthread busy{[&](const std::stop_token& stop) {
        while (!stop.stop_requested()) wake_sleeper(&word);
    }};
    for (int i = 0; i < 50; ++i) {
        ASSERT_TRUE(test::holds_in_child([&] {
            sleep_on(word, 0, 1us);
            return true;
        }));
    }
}
#endif

TEST(OsWakeDescriptor, is_readable_from_any_number_of_sets_until_one_clear) {
    WakeDescriptor wake;
    wake.clear();
    EXPECT_FALSE(has_event(wake.fd(), POLLIN, 0s));
    for (const int sets : {1, 64, 100'000}) {  // the last is more than a pipe holds
        for (int i = 0; i < sets; ++i) wake.set();
        EXPECT_TRUE(has_event(wake.fd(), POLLIN, 0s));
        wake.clear();
        EXPECT_FALSE(has_event(wake.fd(), POLLIN, 0s));
    }
}

TEST(OsWakeDescriptor, is_opened_on_demand_and_neither_inherited_nor_leaked) {
    const std::size_t before = test::open_descriptors();
    {
        WakeDescriptor wake;
        wake.set();
        EXPECT_EQ(test::open_descriptors(), before);
        EXPECT_TRUE(closes_on_exec(wake.fd()));
    }
    EXPECT_EQ(test::open_descriptors(), before);
}

TEST(OsPoll, does_not_return_before_a_fraction_of_a_millisecond_has_passed) {
    const auto start = steady_clock::now();
    EXPECT_FALSE(has_event(-1, POLLIN, 900us));
    EXPECT_GE(steady_clock::now() - start, 900us);
}

TEST(OsSocket, is_not_inherited_and_raises_no_sigpipe) {
    const TcpPair tcp;
    EXPECT_TRUE(closes_on_exec(tcp.ours));
    ::shutdown(tcp.ours, SHUT_WR);
    EXPECT_EQ(send_bytes(tcp.ours, "x", 1), -1);
    EXPECT_EQ(errno, EPIPE);
}

TEST(OsSocket, hangs_neither_on_a_silent_peer_nor_on_one_that_does_not_read) {
    const TcpPair tcp;
    let_receive_wait(tcp.ours, 10ms);
    std::string bytes(100'000, 'x');
    EXPECT_EQ(receive_bytes(tcp.ours, bytes.data(), bytes.size(), 0), -1);
    EXPECT_TRUE(would_block(errno));
    while (send_bytes(tcp.ours, bytes.data(), bytes.size()) > 0) {
    }
    EXPECT_TRUE(would_block(errno));
}

TEST(OsTcp, keepalive_gives_unacknowledged_data_as_long_as_an_idle_link) {
    const TcpPair tcp;
    set_keepalive(tcp.ours, {.idle = 20s, .interval = 5s, .probes = 2});
    EXPECT_EQ(tcp.option(SOL_SOCKET, SO_KEEPALIVE), 1);
    EXPECT_EQ(tcp.option(IPPROTO_TCP, TCP_KEEPIDLE), 20);
    EXPECT_EQ(tcp.option(IPPROTO_TCP, TCP_KEEPINTVL), 5);
    EXPECT_EQ(tcp.option(IPPROTO_TCP, TCP_KEEPCNT), 2);
    EXPECT_EQ(tcp.option(IPPROTO_TCP, TCP_USER_TIMEOUT), 30'000);
}

TEST(OsTcp, counts_bytes_that_wait_for_room_at_the_peer_as_unacknowledged) {
    const TcpPair tcp;
    EXPECT_EQ(link_state(tcp.ours).acknowledged, Acknowledged::all);
    const std::string bytes(100'000, 'x');
    const auto nothing_is_in_flight = [&] {
        while (send_bytes(tcp.ours, bytes.data(), bytes.size()) > 0) {
        }
        tcp_info info{};
        socklen_t size = sizeof info;
        return ::getsockopt(tcp.ours, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 && info.tcpi_unacked == 0;
    };
    ASSERT_TRUE(test::poll_until(nothing_is_in_flight, 10s));
    EXPECT_EQ(link_state(tcp.ours).acknowledged, Acknowledged::not_all);
}

TEST(OsTcp, keeps_the_reset_of_a_socket_that_knows_neither_acknowledgements_nor_a_limit) {
    const int fd = open_socket(AF_UNIX);
    EXPECT_EQ(link_state(fd).acknowledged, Acknowledged::unknown);
    prepare_tcp(fd);
    close_gracefully_if_delivered(fd);
    EXPECT_TRUE(resets_at_close(fd));
    set_closing(fd, Closing::impatient);
    EXPECT_TRUE(resets_at_close(fd));
    close_descriptor(fd);
}

TEST(OsTcp, retransmits_for_a_minute_again_once_it_is_no_longer_impatient) {
    const TcpPair tcp;
    for (const Closing closing : {Closing::reset, Closing::graceful}) {
        set_closing(tcp.ours, Closing::impatient);
        EXPECT_FALSE(resets_at_close(tcp.ours));
        EXPECT_EQ(tcp.option(IPPROTO_TCP, TCP_USER_TIMEOUT), 1);
        set_closing(tcp.ours, closing);
        EXPECT_EQ(resets_at_close(tcp.ours), closing == Closing::reset);
        EXPECT_EQ(tcp.option(IPPROTO_TCP, TCP_USER_TIMEOUT), 60'000);
    }
}

TEST(OsTcp, times_no_reply_on_a_unix_socket) {
    EXPECT_TRUE(last_reply_took(TcpPair{}.ours, 1s));
    const int fd = open_socket(AF_UNIX);
    EXPECT_FALSE(last_reply_took(fd, 1s));
    close_descriptor(fd);
}

// A check that fails while the streams are closed still fails its test, but without a message.
class OsDescriptor : public ::testing::Test {
  protected:
    static int new_socket() { return ::socket(AF_INET, SOCK_STREAM, 0); }

    const test::StandardStreamsClosed streams_;
};

TEST_F(OsDescriptor, leaves_closed_standard_streams_closed) {
    WakeDescriptor wake;
    const int fd = open_socket(AF_INET);
    EXPECT_TRUE(wake.fd() >= 0 && fd >= 0 && streams_.still_are());
    close_descriptor(fd);
}

TEST_F(OsDescriptor, has_the_number_of_a_stream_not_even_for_a_moment) {
    const auto open_many = [] {
        for (int i = 0; i < 3000; ++i) {
            close_descriptor(open_own_descriptor([] {
                const int fd = new_socket();
                EXPECT_GE(fd, lowest_own_descriptor);
                EXPECT_TRUE(::write(STDOUT_FILENO, "!", 1) < 0 && errno == EBADF);
                return fd;
            }));
        }
    };
    const std::jthread other{open_many};
    open_many();
}

TEST_F(OsDescriptor, gives_way_to_a_program_that_closes_or_reopens_a_stream_meanwhile) {
    const int log = open_socket(AF_INET);
    ::dup2(log, STDERR_FILENO);
    const int fd = open_own_descriptor([&] {
        ::dup2(log, STDOUT_FILENO);
        ::close(STDERR_FILENO);
        return new_socket();
    });
    EXPECT_TRUE(fd >= lowest_own_descriptor && closes_on_exec(fd));
    EXPECT_EQ(::fcntl(STDOUT_FILENO, F_GETFD), 0);
    for (const int each : {fd, log}) close_descriptor(each);
}

}  // namespace
}  // namespace kunci::detail::os
