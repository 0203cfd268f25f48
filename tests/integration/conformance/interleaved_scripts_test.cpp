// Garnet runs a script as single commands, between those of other clients. The claims must not overwrite a rival there.
#include <kunci/connection/reply.hpp>
#include <kunci/engine/scripts/fencing_scripts.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>

#include "dragonfly_lua.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>

#include <string>
#include <string_view>

namespace kunci::test::interleaved {

namespace scripts = kunci::detail::scripts;

class InterleavedScript : public ::testing::Test {
  protected:
    using Words = DragonflyLua::Words;

    /// A rival takes the lock just before the script writes it.
    Reply run_beside_rival(std::string_view script, const Words& keys, const Words& arguments) const {
        return DragonflyLua::run(script, keys, arguments, [&](const Words& command) {
            if (command[0] == "set" && command[1] == "lock:k")
                server_.command({"SET", "lock:k", "rival", "PX", "60000"});
            return server_.command(command);
        });
    }

    void expect_refusal(const Reply& reply) const {
        ASSERT_EQ(reply.elements().size(), 3U) << reply.text();
        EXPECT_EQ(reply.elements()[0].integer(), 0);
        EXPECT_GT(reply.elements()[1].integer(), 0);
        EXPECT_EQ(reply.elements()[2].integer(), scripts::holder_digest("rival"));
        EXPECT_EQ(server_.cli({"GET", "lock:k"}), "rival");
    }

    RedisServer server_;
};

TEST_F(InterleavedScript, of_a_claim_is_refused) {
    expect_refusal(run_beside_rival(scripts::claim.text, {"lock:k"}, {"token", "1000"}));
}

TEST_F(InterleavedScript, of_a_fenced_claim_is_refused) {
    expect_refusal(
        run_beside_rival(scripts::fenced_claim.text, {"lock:k", "fence:{lock:k}"}, {"token", "1000", "1"}));
}

TEST_F(InterleavedScript, of_a_waiter_makes_no_reservation) {
    const std::string name = std::string(32, 'a') + std::string{scripts::waiter_suffix};
    const Reply reply =
        run_beside_rival(scripts::queue_up.text,
                         {"lock:k", "waiters:{lock:k}", "waiters-order:{lock:k}", "waiters-alive:{lock:k}"},
                         {name, "0", "5000", "1000", "60000", "tells", "0"});
    EXPECT_FALSE(reply.is(Reply::Kind::error)) << reply.text();
    EXPECT_EQ(server_.cli({"GET", "lock:k"}), "rival");
}

}  // namespace kunci::test::interleaved
