// One file may use standalone Asio and Boost.Asio.
#include <kunci/asio.hpp>
#include <kunci/boost_asio.hpp>
#include <kunci/hiredis.hpp>

#include "support/redis_server.hpp"

#include <asio/io_context.hpp>
#include <boost/asio/io_context.hpp>
#include <gtest/gtest.h>

#include <system_error>

namespace kunci::test {
namespace {

TEST(BothAsios, exclude_each_other_in_one_file) {
    const RedisServer server;
    ::asio::io_context one;
    boost::asio::io_context other;
    standalone_asio::AsyncDistributedLock first{one.get_executor(), HiredisConnection{server.url()}};
    boost_asio::AsyncDistributedLock second{other.get_executor(), HiredisConnection{server.url()}};

    standalone_asio::AsyncLockGuard holder;
    first.lock("k", {}, [&](std::error_code, standalone_asio::AsyncLockGuard guard) {
        holder = std::move(guard);
        one.stop();
    });
    one.run();
    EXPECT_TRUE(holder.held());

    boost::system::error_code refusal;
    second.lock("k", {},
                [&](boost::system::error_code error, boost_asio::AsyncLockGuard) { refusal = error; });
    other.run();
    EXPECT_TRUE(refusal == Errc::lock_held) << refusal.message();
}

}  // namespace
}  // namespace kunci::test
