// A reply that no command has asked for shifts all later ones. The client notices that, and takes a new connection.
#include "fixture.hpp"
#include "support/own_descriptors.hpp"

#include <sys/socket.h>

namespace kunci::test::promises::stray_replies {

class StrayReply : public OnEachForm {
  protected:
    /// Writes into the client's connections, as code does that has kept the number of a closed descriptor.
    void write_to_servers(std::string_view line) const {
        servers_.each_relay([&](Relay& relay) {
            for (const int fd : sockets_to(relay.port())) ::send(fd, line.data(), line.size(), MSG_NOSIGNAL);
        });
    }
};
INSTANTIATE_TEST_SUITE_P(On, StrayReply, ::testing::ValuesIn(all_forms), name_of_form);

TEST_P(StrayReply, grants_no_lock_that_is_held) {
    servers_.occupy("busy");
    Client locks = relayed_client();
    servers_.each_relay([](Relay& relay) { relay.delay(Way::both, 10ms, 10ms); });
    std::size_t tries = 0;
    for (const char* line : {"Setting up job 7\r\n", "DBSIZE\r\n", "ECHO text\r\n"}) {
        ASSERT_TRUE(locks.try_acquire(numbered(tries++), {.wait_timeout = 10s}));
        write_to_servers(line);
        let_pass(5ms);  // the stray reply then comes alone; two in one read would give it away
        std::error_code error;
        static_cast<void>(locks.try_acquire(numbered(tries++), {}, error));  // the server says OK to this
        for (int i = 0; i < 3; ++i) EXPECT_FALSE(locks.try_acquire("busy", {}, error)) << line;
    }
    EXPECT_EQ(servers_.owner("busy"), "stranger");
}

}  // namespace kunci::test::promises::stray_replies
