// A shop is paused for longer than its lease, and then writes after another shop has sold. No lock can
// prevent that, and calling held() before the write only makes the gap smaller. The database can prevent it,
// by checking the fencing token of every request.
//
// This process is the database. Each shop is a child process, and the first one is stopped in the middle of
// its sale. The story runs twice. Without the check, an update is lost.
#include <kunci/hiredis.hpp>

#include <signal.h>
#include <sys/socket.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>
#ifdef __linux__
#include <sys/prctl.h>
#endif

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <exception>
#include <functional>
#include <stdexcept>

using namespace std::chrono_literals;

namespace {

/// What a shop asks the database, and what it is told. The token travels as a number.
struct Request {
    std::uint64_t fencing_token;
    bool writes;
    int stock;
};
struct Answer {
    bool admitted;
    int stock;
};

template <typename Message>
void send_to(int socket, const Message& message) {
    if (::send(socket, &message, sizeof message, MSG_NOSIGNAL) != sizeof message) {
        throw std::runtime_error("nobody listens any more");
    }
}

template <typename Message>
Message receive_from(int socket) {
    Message message{};
    if (::recv(socket, &message, sizeof message, MSG_WAITALL) != sizeof message) {
        throw std::runtime_error("the other process has ended");
    }
    return message;
}

/// The database, as a shop sees it.
class DatabaseClient {
  public:
    explicit DatabaseClient(int socket) : socket_{socket} {}

    /// Returns 0 if the token is too old. The write with that token is then refused, too.
    [[nodiscard]] int read(kunci::FencingToken token) const {
        return ask({.fencing_token = token.value(), .writes = false, .stock = 0}).stock;
    }
    /// Whether it was admitted.
    [[nodiscard]] bool write(int stock, kunci::FencingToken token) const {
        return ask({.fencing_token = token.value(), .writes = true, .stock = stock}).admitted;
    }

  private:
    [[nodiscard]] Answer ask(const Request& request) const {
        send_to(socket_, request);
        return receive_from<Answer>(socket_);
    }

    int socket_;
};

struct Database {
    [[nodiscard]] Answer carry_out(const Request& request) {
        if (request.writes) stock = request.stock;
        return {.admitted = true, .stock = stock};
    }
    [[nodiscard]] Answer check_and_carry_out(const Request& request);

    int stock = 10;
    kunci::FencingGate gate;
};

// [fencing]
bool sell_one(kunci::LockOperations& locks, const DatabaseClient& database) {
    auto guard = locks.lock("stock:7", {.ttl = 1s, .wait_timeout = 20s, .fencing = true});
    const int stock = database.read(guard.fencing_token());
    return database.write(stock - 1, guard.fencing_token());  // false: a newer holder has been there
}

Answer Database::check_and_carry_out(const Request& request) {  // reads, too
    if (!gate.admit(kunci::FencingToken{request.fencing_token})) return {.admitted = false, .stock = 0};
    return carry_out(request);
}
// [/fencing]

/// A shop that sells one piece, in a process that does not outlive this object.
class Shop {
  public:
    explicit Shop(const char* url) {
        int ends[2];
        if (::socketpair(AF_UNIX, SOCK_STREAM, 0, ends) != 0) {
            throw std::runtime_error("no socket for a shop");
        }
        process_ = ::fork();
        if (process_ == 0) ::_exit(run(url, DatabaseClient{ends[1]}));
        ::close(ends[1]);
        socket_ = ends[0];
        if (process_ < 0) throw std::runtime_error("no process for a shop");
    }
    Shop(const Shop&) = delete;
    Shop& operator=(const Shop&) = delete;
    ~Shop() {
        if (process_ > 0) {
            ::kill(process_, SIGKILL);
            ::waitpid(process_, nullptr, 0);
        }
        ::close(socket_);
    }

    [[nodiscard]] Request next_request() const { return receive_from<Request>(socket_); }
    void answer(const Answer& answer) const { send_to(socket_, answer); }

    /// Returns when it stands still.
    void stop() {
        ::kill(process_, SIGSTOP);
        int status = await_change();
        if (!WIFSTOPPED(status)) throw std::runtime_error("a shop has ended too soon");
    }
    void go_on() const { ::kill(process_, SIGCONT); }

    void await_end() {
        if (await_change() != 0) throw std::runtime_error("a shop has failed");
    }

  private:
    // The child's whole life.
    [[nodiscard]] static int run(const char* url, const DatabaseClient& database) {
#ifdef __linux__
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);  // in case the database is killed
#endif
        try {
            kunci::RedisLock locks{url};
            sell_one(locks, database);
            return 0;
        } catch (const std::exception& e) {
            std::fprintf(stderr, "a shop: %s\n", e.what());
            return 1;
        }
    }

    /// Returns how it has stopped or ended.
    int await_change() {
        int status = 0;
        ::waitpid(process_, &status, WUNTRACED);
        if (!WIFSTOPPED(status)) process_ = -1;
        return status;
    }

    pid_t process_ = -1;
    int socket_ = -1;
};

/// Lets two shops sell; `answer` plays the database. Returns whether the late write was admitted.
bool sell_two(const char* url, const std::function<Answer(const Request&)>& answer) {
    Shop slow{url};
    const Request question = slow.next_request();  // it has the lock, and asks for the stock
    slow.stop();
    slow.answer(answer(question));

    Shop quick{url};  // gets the lock when the TTL of the slow one is over
    quick.answer(answer(quick.next_request()));
    quick.answer(answer(quick.next_request()));
    quick.await_end();

    slow.go_on();  // with the stock that it has asked for
    const Answer late = answer(slow.next_request());
    slow.answer(late);
    slow.await_end();
    return late.admitted;
}

void report(const char* which, bool admitted, int stock) {
    std::printf("%s: the late write is %s; %d sold, %d of 10 left\n", which,
                admitted ? "admitted" : "refused", admitted ? 2 : 1, stock);
    std::fflush(stdout);  // or the next shops would inherit it
}

/// Returns whether it went as told above.
bool tell_twice(const char* url) {
    Database careless;
    const bool overwritten = sell_two(url, [&](const Request& each) { return careless.carry_out(each); });
    report("nobody looks at the tokens", overwritten, careless.stock);

    Database careful;
    const bool let_in = sell_two(url, [&](const Request& each) { return careful.check_and_carry_out(each); });
    report("the database checks them", let_in, careful.stock);
    return overwritten && !let_in && careless.stock == 9 && careful.stock == 9;
}

}  // namespace

int main(int argc, char** argv) {
    try {
        return tell_twice(argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0") ? 0 : 1;
    } catch (const std::exception& e) {
        std::fprintf(stderr, "%s\n", e.what());
        return 1;
    }
}
