// The name of each server comes to lead to another one, and the old servers stay up.
// sidekiq/sidekiq#4381, mediocregopher/radix#310
#include "fixture.hpp"

#include <netdb.h>

#include <list>
#include <string_view>

namespace kunci::test::promises::moved_name {

std::atomic<const char*> address_of_name = "127.0.0.1";
std::atomic<int> look_ups = 0;

// The linker leads this program's calls of getaddrinfo to the second function.
int real_look_up(const char*, const char*, const addrinfo*, addrinfo**) __asm__("__real_getaddrinfo");
int look_up(const char*, const char*, const addrinfo*, addrinfo**) __asm__("__wrap_getaddrinfo");

int look_up(const char* host, const char* port, const addrinfo* hints, addrinfo** found) {
    const bool is_by_name = host != nullptr && hints != nullptr && (hints->ai_flags & AI_NUMERICHOST) == 0;
    if (is_by_name && std::string_view{host} == "idle.test") {
        ++look_ups;
        host = "127.0.0.1";
    } else if (is_by_name && std::string_view{host} == "moving.test") {
        host = address_of_name;
    }
    return real_look_up(host, port, hints, found);
}

class MovedName : public OnEachForm {
  protected:
    MovedName() {
        address_of_name = "127.0.0.1";
        for (const RedisServer& each : servers_.all())
            new_servers_.emplace_back(
                std::vector<std::string>{"--bind", "127.0.0.2", "--port", std::to_string(each.port())});
    }

    [[nodiscard]] Client client_by(const std::string& name) {
        std::vector<std::string> urls;
        for (const RedisServer& each : servers_.all())
            urls.push_back("redis://" + name + ':' + std::to_string(each.port()));
        Client locks = client_of(urls, observed());
        warm_up(locks);
        return locks;
    }

    [[nodiscard]] static bool has_subscriber(const RedisServer& server) {
        return !server.command({"PUBSUB", "CHANNELS"}).elements().empty();
    }

    std::list<RedisServer> new_servers_;
};
INSTANTIATE_TEST_SUITE_P(On, MovedName, ::testing::ValuesIn(joined(one_server_forms, {redlock_forms[0]})),
                         name_of_form);

// One test has it all, because a name is looked up only every 5 s.
TEST_P(MovedName, is_followed_by_guards_and_waiters_but_not_by_an_idle_client) {
    const Client idle = client_by("idle.test");
    const int look_ups_before = look_ups;
    Client locks = client_by("moving.test");
    const Guard copied = locks.lock("copied", {.ttl = 10min});
    const Guard missing = locks.lock("missing", {.ttl = 10min});
    ASSERT_TRUE(servers_.all_get("copied") && servers_.all_get("missing"));
    const Guard awaited = client().lock("awaited", {.ttl = 10min});
    locks.start_waiter("awaited", {.wait_timeout = 10min});
    ASSERT_TRUE(poll_until([&] { return std::ranges::any_of(servers_.all(), has_subscriber); }, in_the_end));
    for (const RedisServer& each : new_servers_) {
        each.command({"SET", "lock:copied", servers_.owner("copied"), "EX", "600"});
        each.command({"SET", "lock:awaited", servers_.owner("awaited"), "EX", "600"});
        each.command({"SET", "lock:missing", "stranger", "EX", "600"});
    }

    address_of_name = "127.0.0.2";
    EXPECT_TRUE(poll_until([&] { return missing.stop_token().stop_requested(); }, 10s + in_the_end));
    EXPECT_TRUE(poll_until([&] { return std::ranges::any_of(new_servers_, has_subscriber); }, in_the_end));
    EXPECT_TRUE(copied.held());
    EXPECT_EQ(look_ups, look_ups_before);
}

}  // namespace kunci::test::promises::moved_name
