// A connection of the user's own that sends `header()` and `body()`. The other end reads those bytes, and is a `ModelRedis`.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include <cassert>
#include <chrono>
#include <cstddef>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

using namespace std::chrono_literals;

namespace {

/// Takes a line such as "*3\r\n" off the front, and returns its number.
std::size_t take_number(char type, std::string_view& bytes) {
    assert(bytes.starts_with(type));
    const std::size_t end = bytes.find("\r\n");
    const std::size_t number = std::stoul(std::string{bytes.substr(1, end - 1)});
    bytes.remove_prefix(end + 2);
    return number;
}

struct Server {
    std::mutex mutex = {};
    kunci::testing::ModelRedis model = {};

    kunci::Reply answer(std::string_view bytes) {
        std::vector<std::string_view> arguments(take_number('*', bytes));
        for (std::string_view& argument : arguments) {
            const std::size_t size = take_number('$', bytes);
            argument = bytes.substr(0, size);
            bytes.remove_prefix(size + 2);
        }
        assert(bytes.empty());
        const std::lock_guard lock{mutex};
        return model.execute(arguments, 1000h);
    }
};

struct ByteConnection {
    Server* server;

    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline /*deadline*/) const {
        return server->answer(std::string{command.header().view()} + std::string{command.body()});
    }
};

static_assert(kunci::Connection<ByteConnection>);

}  // namespace

int main() {
    Server server;
    kunci::DistributedLock locks{ByteConnection{&server}};
    auto guard = locks.lock("report", {.ttl = 60s});
    assert(!locks.try_lock("report"));
    assert(guard.release());
    assert(locks.try_lock("report"));
    return 0;
}
