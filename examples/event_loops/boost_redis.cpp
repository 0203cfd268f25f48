// Locks over the application's own boost::redis::connection: twenty visitors count themselves at once.
// Boost.Redis needs <boost/redis/src.hpp> in one file of a program. Here the build supplies that file.
#include <kunci/boost_redis.hpp>

#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/redis/connection.hpp>

#include <chrono>
#include <cstddef>
#include <cstdio>
#include <exception>
#include <memory>
#include <optional>
#include <set>
#include <string>

namespace asio = boost::asio;
namespace redis = boost::redis;
using namespace std::chrono_literals;

namespace {

/// Reads and writes in two steps, so it needs a lock. Returns the new count.
asio::awaitable<int> count_visit(redis::connection& connection) {
    redis::request request;
    redis::response<std::optional<int>> before;
    request.push("GET", "visits");
    co_await connection.async_exec(request, before, asio::use_awaitable);
    const int visits = std::get<0>(before).value().value_or(0) + 1;
    request.clear();
    request.push("SET", "visits", visits, "EX", 60);
    co_await connection.async_exec(request, redis::ignore, asio::use_awaitable);
    co_return visits;
}

/// Boost.Redis takes no URL. This reads only the form redis://HOST:PORT/0.
redis::address address_of(const std::string& url) {
    const auto host = url.find("//") + 2;
    const auto colon = url.rfind(':');
    return {url.substr(host, colon - host), std::to_string(std::stoi(url.substr(colon + 1)))};
}

}  // namespace

int main(int argc, char** argv) {
    asio::io_context context;
    redis::config config;
    config.addr = address_of(argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0");
    // [share]
    const auto connection = std::make_shared<redis::connection>(context);
    connection->async_run(config, asio::detached);
    kunci::AsyncDistributedLock locks{connection->get_executor(), kunci::BoostRedisConnection{connection}};
    // [/share]

    constexpr std::size_t visitors = 20;
    std::size_t ended = 0;
    std::set<int> numbers;
    const auto on_end = [&](const std::exception_ptr& thrown, int number) {
        if (thrown) std::rethrow_exception(thrown);
        numbers.insert(number);
        if (++ended == visitors) connection->cancel();  // only now, because the releases need it
    };
    for (std::size_t i = 0; i < visitors; ++i)
        locks.with_lock("visits", {.ttl = 10s, .wait_timeout = 1min}, count_visit(*connection), on_end);
    context.run();
    std::printf("%zu visitors got %zu different numbers\n", visitors, numbers.size());
    return numbers.size() == visitors ? 0 : 1;
}
