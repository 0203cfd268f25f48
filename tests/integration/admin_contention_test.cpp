// What a `LockAdmin` shows of a lock that is waited for, and that changes hands while it is read.
#include <kunci/admin.hpp>

#include "admin_helpers.hpp"
#include "support/locks_on_redis.hpp"
#include "support/redis_server.hpp"
#include "support/resp_framer.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <optional>
#include <string>
#include <vector>

namespace kunci::test::admin {

using namespace std::chrono_literals;

/// Returns the status of a lock whose key has `before` for two hours. Just before the request `number`, counted from the
/// first GET, it gets `after` for an hour.
LockStatus status_during_change(const std::string& before, const std::string& after, int number) {
    std::atomic<int> requests = 0;
    const StandIn server{[&](const std::string& request) -> std::optional<Reply> {
        const bool counts = requests > 0 || RespFramer::name_of(request) == "GET";
        if (counts && ++requests == number)
            server.real_server().command({"SET", "lock:k", after, "EX", "3600"});
        return std::nullopt;
    }};
    server.real_server().command({"SET", "lock:k", before, "EX", "7200"});
    return LockAdmin{server.url(), unhurried}.status("k");
}

TEST(AdminStatus, is_of_one_instant_whenever_the_lock_is_handed_over) {
    const std::string holder = some_token + "/web";
    const std::string reservation = some_token + "/next waiter";
    for (int number = 1; number <= 4; ++number) {  // GET, PTTL, GET, and the script
        for (const bool is_claimed : {false, true}) {
            const LockStatus lock = is_claimed ? status_during_change(reservation, holder, number)
                                               : status_during_change(holder, reservation, number);
            const bool has_first_time = lock.time_left > 1h;
            EXPECT_EQ(lock.is_reserved(), has_first_time == is_claimed) << number;
            EXPECT_EQ(lock.label == "web", !lock.is_reserved()) << number;
        }
    }
}

TEST(AdminStatus, has_the_holders_that_a_client_reads_for_each_kind_of_string) {
    const RedisServer server;
    Locks locks = client(server);
    const LockAdmin admin{server.url(), unhurried};
    EXPECT_EQ(admin.status("k").holders, locks.holders("k"));
    for (const std::string& value :
         {some_token, some_token + "/web", some_token + "/next waiter", some_token + "*/next waiter",
          some_token + "*3/next waiter", std::string{"released"}, std::string{"foreign"}, std::string{}}) {
        server.command({"SET", "lock:k", value});
        EXPECT_EQ(admin.status("k").holders, locks.holders("k")) << value;
    }
}

}  // namespace kunci::test::admin
