// The option --max-connection-age.
#include "fixtures.hpp"
#include "program.hpp"
#include "support/connections_received.hpp"
#include "support/raw_client.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>

#include <chrono>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

TEST(MaxConnectionAge, replaces_the_connection_of_a_job_that_keeps_its_lock) {
    const RedisServer server;
    const Arguments options{"--max-connection-age", "200ms", "--ttl", "1h", "--operation-timeout", "10s"};
    Program program{server, run_arguments("job", options, endless_job)};
    static_cast<void>(program.line("running"));
    RawClient control = server.control();
    const long before = connections_received(control);
    EXPECT_TRUE(poll_until([&] { return connections_received(control) >= before + 2; }, 60s));
    EXPECT_EQ(server.command({"EXISTS", "lock:job"}).integer(), 1);
    EXPECT_EQ(program.err(), "");
}

TEST(MaxConnectionAge, is_refused_by_the_name_of_the_flag_if_it_is_too_short) {
    const RedisServer server;
    const Result result =
        kunci_on(server.url(), run_arguments("job", {"--max-connection-age", "99ms"}, {"true"}));
    EXPECT_EQ(result.exit_code, 64);
    EXPECT_PRED2(contains, result.err, "--max-connection-age must be at least 100 ms");
}

}  // namespace
}  // namespace kunci::test
