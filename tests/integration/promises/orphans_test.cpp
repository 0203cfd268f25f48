// Promise 4, when the client ends while its server is stalled or cut off. Only the kernel is left to deliver a release,
// or to hold back an acquire. With TLS each write is a record, and Redis answers one before it reads the next.
#include "fixture.hpp"
#include "support/kernel_sockets.hpp"
#include "support/other_kernels.hpp"
#include "support/process_facts.hpp"

#include <netinet/in.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include <fstream>

#ifdef KUNCI_TLS

namespace kunci::test::promises::orphans {

struct Setting {
    const char* name;
    Api api;
    Kernel kernel;
    bool is_tls = true;
};

inline void PrintTo(const Setting& setting, std::ostream* out) {
    *out << setting.name;
}

class Orphans : public ::testing::TestWithParam<Setting> {
  protected:
    [[nodiscard]] static std::unique_ptr<Runtime> new_runtime() { return runtime_of(GetParam().api); }
    [[nodiscard]] static std::string url_of(int port) {
        return (GetParam().is_tls ? "rediss://:pw@127.0.0.1:" : "redis://:pw@127.0.0.1:") +
               std::to_string(port);
    }
    static void take_and_release(Client& locks) {
        locks.release(locks.acquire("earlier", {.wait_timeout = 10s}));
    }

    /// Runs `program` in a child, with a client that has connected. The child then ends without destructors,
    /// as soon as two commands with the key wait at the server. Expects that the server then drops it, and has no key.
    void expect_no_key_after(const std::function<void(Client&)>& program) {
        const bool has_run = holds_in_child([&]() -> bool {
            const std::unique_ptr<Runtime> runtime = new_runtime();
            Client locks = runtime->client({url_of(port_)}, {}, {.operation_timeout = 150ms});
            connect_slowly(locks);
            program(locks);
            ::_exit(poll_until([&] { return most_unread_at(port_) >= 2 * key_.size(); }, 2s) ? 0 : 1);
        });
        server_.resume();
        // A stall of the machine can keep a command from being sent. It excuses no key once both are at the server.
        ASSERT_TRUE(has_run) << repeat_if_stalled(100ms);
        const auto is_dropped = [&] {
            return server_.cli({"CLIENT", "LIST"}).find("addr=127.") == std::string::npos;
        };
        EXPECT_TRUE(poll_until(is_dropped, in_the_end));
        EXPECT_EQ(server_.cli({"EXISTS", "lock:" + key_}), "0");
    }

    /// Also for a child, which cannot wait for the server as its parent does.
    void stall() const {
        ::kill(server_.pid(), SIGSTOP);
        const auto is_stopped = [&] {
            std::string stat;
            std::getline(std::ifstream{"/proc/" + std::to_string(server_.pid()) + "/stat"}, stat);
            return stat.find(") T ") != std::string::npos;
        };
        poll_until(is_stopped, in_the_end);
    }

    /// Makes the sockets of this process at that port drop all that arrives.
    static void cut_off(int port) {
        for (int fd = 0; fd < 1024; ++fd) {
            sockaddr_in here{};
            socklen_t size = sizeof here;
            if (::getsockname(fd, reinterpret_cast<sockaddr*>(&here), &size) != 0) continue;
            if (here.sin_family != AF_INET || ntohs(here.sin_port) != port) continue;
            EXPECT_TRUE(drop_packets_at(fd));
        }
    }

    const AsOnKernel kernel_{GetParam().kernel};
    /// So long that the unread bytes tell whether a second command has come.
    const std::string key_ = std::string(1000, 'k');
    const ReservedPort reserved_;
    const int port_ = reserved_.number();
    RedisServer server_{server_options()};

  private:
    /// The login lets a stall delay a connect without TLS too.
    [[nodiscard]] std::vector<std::string> server_options() const {
        std::vector<std::string> options{"--port", std::to_string(port_)};
        if (GetParam().is_tls) options = OwnCertificate::instance().server_options(port_);
        options.insert(options.end(), {"--requirepass", "pw"});
        return options;
    }

    /// A client that needed long to connect keeps its connection through a short stall.
    void connect_slowly(Client& locks) const {
        stall();
        const std::jthread resumer{[&] {
            poll_until([&] { return most_unread_at(port_) > 1; }, in_the_end);
            let_pass(400ms);
            ::kill(server_.pid(), SIGCONT);
        }};
        take_and_release(locks);
    }
};

const std::vector<Setting> settings{{"blocking", Api::blocking, Kernel::native},
                                    {"asio", Api::asio, Kernel::native},
                                    {"callback", Api::callback, Kernel::native},
                                    {"blocking_on_gvisor", Api::blocking, Kernel::gvisor},
                                    {"asio_on_wsl1", Api::asio, Kernel::wsl1},
                                    {"asio_on_gvisor_without_tls", Api::asio, Kernel::gvisor, false}};
INSTANTIATE_TEST_SUITE_P(On, Orphans, ::testing::ValuesIn(settings),
                         [](const auto& each) { return std::string{each.param.name}; });

#if KUNCI_TEST_CHILDREN_CAN_HAVE_THREADS()
TEST_P(Orphans, none_of_an_acquire_that_is_given_up_in_a_stall_before_the_process_ends) {
    expect_no_key_after([&](Client& locks) {
        stall();
        std::error_code error;
        static_cast<void>(locks.try_acquire(key_, {.ttl = 1h}, error));
    });
}

TEST_P(Orphans, none_of_a_release_that_follows_an_unanswered_refresh_before_the_process_ends) {
    expect_no_key_after([&](Client& locks) {
        LockToken token = locks.acquire(key_, {.ttl = 1h, .wait_timeout = 10s});
        std::error_code error;
        locks.refresh(token, 1h, error);  // so that the server has the script
        stall();
        locks.refresh(token, 1h, error);
        locks.release(token, error);
    });
}
#endif

TEST_P(Orphans, none_of_a_last_release_that_a_stalled_server_reads_after_the_client_has_ended) {
    const std::unique_ptr<Runtime> runtime = new_runtime();
    {
        Client locks = runtime->client({url_of(port_)}, {}, {.operation_timeout = 150ms});
        take_and_release(locks);
        LockToken token = locks.acquire(key_, {.ttl = 1h, .wait_timeout = 10s});
        server_.pause();
        std::error_code error;
        locks.release(token, error);
        EXPECT_TRUE(error);
        // A stall of the machine can keep the release from being sent. It excuses no key once the release is there.
        ASSERT_GE(most_unread_at(port_), key_.size()) << repeat_if_stalled(100ms);
    }
    runtime->end();
    server_.resume();
    EXPECT_TRUE(gone(server_, "lock:" + key_, 1s + slack));
}

TEST_P(Orphans, none_of_an_acquire_that_is_given_up_in_a_partition_before_the_client_ends) {
    const Relay link{port_, GetParam().is_tls};
    const std::unique_ptr<Runtime> runtime = new_runtime();
    {
        Client locks = runtime->client({url_of(link.port())}, {}, {.operation_timeout = 150ms});
        take_and_release(locks);
        cut_off(link.port());
        std::error_code error;
        EXPECT_FALSE(locks.try_acquire(key_, {.ttl = 1h}, error));
    }
    runtime->end();
    // The kernel would retransmit for a minute.
    EXPECT_TRUE(poll_until([&] { return senders_to(link.port()).empty(); }, 2s + slack));
}

}  // namespace kunci::test::promises::orphans

#endif
