// A service with threads: it reads its URLs from a secret file, leads until SIGTERM or SIGINT comes, and then leaves no
// lock behind. Usage: configured_service <file> [min_uptime]
// tests/support/launchers/with_sigterm starts a server, and sends the signal.
#include <kunci/hiredis.hpp>

#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <exception>
#include <fstream>
#include <future>
#include <memory>
#include <sstream>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <thread>

using namespace std::chrono_literals;

namespace {

// [configured]
std::unique_ptr<kunci::LockOperations> make_client(const std::string& secret_file,
                                                   const std::string& min_uptime) {
    const std::ifstream file{secret_file};
    if (!file) throw std::runtime_error("cannot read " + secret_file);
    std::ostringstream urls;  // one URL for one server, or three or five for a Redlock
    urls << file.rdbuf();
    return kunci::make_lock_client(urls.str(), {.min_uptime = kunci::parse_time(min_uptime)},
                                   {.label = "mailer"});
}
// [/configured]

void consume(const std::string& queue, const std::stop_token& step_down) {
    std::printf("consuming %s\n", queue.c_str());
    while (!step_down.stop_requested()) std::this_thread::sleep_for(100ms);  // stands for one message
}

// [signals]
void lead(kunci::LockOperations& locks, const std::string& queue, const std::stop_token& shutdown) {
    struct EndsService {  // if the leader fails, end the process; it would otherwise run on without leading
        ~EndsService() { ::kill(::getpid(), SIGTERM); }
    };
    const EndsService at_the_end;
    locks.run_as_leader(queue, {.ttl = 30s, .cancel = shutdown},
                        [&](const std::stop_token& step_down) { consume(queue, step_down); });
}

void serve(const std::string& secret_file, const std::string& min_uptime) {
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);  // before any thread starts, so that all inherit it

    const auto locks = make_client(secret_file, min_uptime);
    std::stop_source shutdown;
    auto mail = std::async(std::launch::async, [&] { lead(*locks, "mail", shutdown.get_token()); });
    auto invoices = std::async(std::launch::async, [&] { lead(*locks, "invoices", shutdown.get_token()); });

    int received = 0;
    ::sigwait(&signals, &received);
    shutdown.request_stop();  // cancels the waits, and tells the leaders to step down
    mail.get();               // throws what has ended a leader
    invoices.get();
}
// [/signals]

}  // namespace

int main(int argc, char** argv) try {
    serve(argc > 1 ? argv[1] : "/run/secrets/redis-url", argc > 2 ? argv[2] : "30s");
    std::puts("stopped");
} catch (const std::exception& error) {
    std::fprintf(stderr, "%s\n", error.what());
    return 1;
}
