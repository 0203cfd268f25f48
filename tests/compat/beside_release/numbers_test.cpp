#include "party.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>

#include <string>

namespace kunci::test {
namespace {

// They stand in users' logs and alarms. The tree may add numbers.
TEST(Numbers, of_errors_and_events_keep_their_meaning) {
    const RedisServer server;
    Party release{Version::release, server.url(), "web-1"};
    Party tree{Version::tree, server.url(), "web-2"};
    EXPECT_EQ(release.ask("errc 55"), "tls_failed kunci:55 misconfigured");
    EXPECT_EQ(release.ask("event 13"), "unsafe_setting");
    for (const std::string type : {"errc ", "event "}) {
        for (int number = 0; number < 256; ++number) {
            const std::string request = type + std::to_string(number);
            const std::string meaning = release.ask(request);
            if (meaning.starts_with("unknown")) continue;
            EXPECT_EQ(tree.ask(request), meaning) << request;
        }
    }
}

}  // namespace
}  // namespace kunci::test
