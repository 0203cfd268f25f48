// Readers and semaphores, on whichever server KUNCI_TEST_REDIS_SERVER names. Their scripts depend on how a server
// converts Lua's numbers, and on which writes it allows after TIME or when it is full.

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "fails_with.hpp"
#include "support/account.hpp"
#include "support/locks_on_redis.hpp"
#include "support/outcomes.hpp"
#include "support/queue_reaches.hpp"
#include "support/server_faults.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <future>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

namespace kunci::test::matrix_kinds {
namespace {

using namespace std::chrono_literals;

const LockOptions to_write{.ttl = 10min};
const LockOptions to_read{.ttl = 10min, .shared = true};
const LockOptions of_two{.ttl = 10min, .limit = 2};

LockOptions fenced(LockOptions options) {
    options.fencing = true;
    return options;
}

class Kinds : public ::testing::Test {
  protected:
    [[nodiscard]] std::int64_t milliseconds_left() const {
        return server.command({"PTTL", "lock:k"}).integer();
    }

    /// Lets one more client wait, and returns when it is in the queue at that place.
    [[nodiscard]] std::future<LockToken> queue_up(const std::string& url, LockOptions options,
                                                  std::size_t place) const {
        options.wait_timeout = 60s;
        auto waiter =
            std::async(std::launch::async, [url, options] { return client(url).acquire("k", options); });
        EXPECT_TRUE(queue_reaches(server, place));
        return waiter;
    }

    /// A writer waits for a reader, and two more of that `kind` wait for the writer.
    void expect_turns_in_order(const std::string& url, const LockOptions& kind) const {
        Locks user = client(url);
        LockToken first = user.acquire("k", kind);
        auto writing = queue_up(url, to_write, 1);
        EXPECT_FALSE(user.try_lock("k", kind).was_free());
        auto second = queue_up(url, kind, 2);
        auto third = queue_up(url, kind, 3);

        EXPECT_TRUE(user.refresh(first, 1h));
        EXPECT_TRUE(user.release(first));
        const LockToken writer = writing.get();
        EXPECT_EQ(server.cli({"GET", "lock:k"}), writer.token());
        EXPECT_TRUE(user.release(writer));
        for (const LockToken& each : {second.get(), third.get()}) EXPECT_TRUE(user.release(each));
        EXPECT_TRUE(gone(server, "lock:k", patience));
    }

    RedisServer server;
    Locks locks = client(server);
};

TEST_F(Kinds, readers_and_a_writer_keep_each_other_out) {
    LockGuard first = locks.lock("k", to_read);
    LockGuard second = locks.lock("k", to_read);
    EXPECT_EQ(server.cli({"SET", "lock:k", "other", "NX"}), "(nil)");
    EXPECT_TRUE(first.release());
    EXPECT_FALSE(locks.try_lock("k").was_free());
    EXPECT_FALSE(locks.try_lock("k", fenced(to_write)).was_free());
    EXPECT_TRUE(second.release());
    const LockGuard writer = locks.lock("k");
    EXPECT_FALSE(locks.try_lock("k", to_read).was_free());
    EXPECT_EQ(server.cli({"GET", "lock:k"}), writer.token().token());
}

TEST_F(Kinds, the_strictest_limit_counts_while_its_holder_stays) {
    const LockOptions of_most{.limit = 1'000'000'000};
    const LockGuard lenient = locks.lock("k", of_most);
    const LockToken strict = locks.acquire("k", of_two);
    EXPECT_FALSE(locks.try_lock("k", of_most).was_free());
    EXPECT_FALSE(locks.try_lock("k", to_read).was_free());
    EXPECT_TRUE(locks.release(strict));
    EXPECT_FALSE(locks.release(LockToken{strict.key(), strict.token()}));
    const LockGuard second = locks.lock("k", of_most);
    EXPECT_FALSE(locks.try_lock("k", of_two).was_free());
    EXPECT_TRUE(locks.try_lock("k", of_most).was_free());
}

TEST_F(Kinds, a_group_expires_with_its_last_holder) {
    const LockToken stays = locks.acquire("k", to_read);
    LockToken leaves = locks.acquire("k", to_read);
    EXPECT_TRUE(locks.refresh(leaves, 1h));
    EXPECT_TRUE(locks.refresh(leaves, 1min));
    EXPECT_GT(milliseconds_left(), 3'000'000);
    EXPECT_TRUE(locks.release(leaves));
    EXPECT_GT(milliseconds_left(), 500'000);
    EXPECT_LT(milliseconds_left(), 700'000);
    EXPECT_TRUE(locks.release(stays));
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
}

TEST_F(Kinds, the_place_of_a_dead_holder_comes_back) {
    LockGuard alive = locks.lock("k", of_two);
    const LockToken dead = locks.acquire("k", {.ttl = 300ms, .wait_timeout = 10s, .limit = 2});
    LockGuard next = locks.lock("k", {.wait_timeout = 60s, .limit = 2});
    EXPECT_GE(locks.now(), dead.valid_until());
    EXPECT_FALSE(locks.refresh(LockToken{dead.key(), dead.token()}, 10min));
    EXPECT_TRUE(alive.release());
    EXPECT_TRUE(next.release());
}

TEST_F(Kinds, hold_at_least_keeps_one_place_taken) {
    EXPECT_TRUE(locks.lock("k", {.hold_at_least = 10min, .limit = 2}).release());
    EXPECT_GT(milliseconds_left(), 500'000);
    const LockGuard other = locks.lock("k", of_two);
    EXPECT_FALSE(locks.try_lock("k", of_two).was_free());
}

TEST_F(Kinds, a_group_has_one_fencing_token_between_those_of_the_writers) {
    const FencingToken before = locks.lock("k", fenced(to_write)).fencing_token();
    LockGuard first = locks.lock("k", fenced(to_read));
    LockGuard second = locks.lock("k", fenced(of_two));
    const FencingToken of_group = first.fencing_token();
    EXPECT_GT(of_group, before);
    EXPECT_EQ(second.fencing_token(), of_group);
    EXPECT_EQ(server.cli({"GET", "fence:{lock:k}"}), std::to_string(of_group.value()));
    EXPECT_TRUE(first.release());
    EXPECT_TRUE(second.release());
    EXPECT_GT(locks.lock("k", fenced(to_write)).fencing_token(), of_group);
}

TEST_F(Kinds, the_rights_in_the_readme_are_enough_for_the_queue_of_a_group) {
    const std::string url =
        account(server, rights_for_locks + ' ' + rights_for_messages + ' ' + rights_for_sharing + " ~fence*");
    server.command({"ACL", "SETUSER", "worker", channels_for_hand_off});
    expect_turns_in_order(url, to_read);
    expect_turns_in_order(url, fenced(of_two));
    EXPECT_EQ(server.cli({"ACL", "LOG"}), "");
}

TEST_F(Kinds, the_queue_of_a_group_needs_no_right_to_messages) {
    expect_turns_in_order(account(server, rights_for_locks + ' ' + rights_for_sharing), to_read);
}

TEST_F(Kinds, a_reader_with_only_the_rights_for_locks_is_acl_denied) {
    Locks restricted = client(account(server, rights_for_locks));
    EXPECT_TRUE(fails_with(Errc::acl_denied, [&] { return restricted.lock("k", to_read); }));
    EXPECT_EQ(server.cli({"DBSIZE"}), "0");
}

TEST_F(Kinds, a_writer_that_only_sends_set_nx_gets_in_between_readers_that_overlap) {
    // The older reader leaves when the next one is in, or has queued because a gap is due.
    const std::jthread readers{[&](const std::stop_token& stop) {
        const auto read = [&] {
            return locks.lock("k", {.ttl = 10min, .wait_timeout = 60s, .shared = true});
        };
        for (LockGuard older = read(); !stop.stop_requested();) {
            auto next = std::async(std::launch::async, read);
            while (next.wait_for(5ms) != std::future_status::ready &&
                   server.cli({"EXISTS", "waiters:{lock:k}"}) == "0") {
            }
            EXPECT_TRUE(older.release());
            older = next.get();
        }
    }};
    EXPECT_TRUE(poll_until([&] { return milliseconds_left() > 0; }, patience));
    server.command({"HSET", "waiters-alive:{lock:k}", "quiet", "1"});  // so long ago that the rare gap is due
    EXPECT_TRUE(
        poll_until([&] { return server.cli({"SET", "lock:k", "other", "NX", "PX", "1"}) == "OK"; }, 60s));
}

TEST_F(Kinds, a_full_server_admits_no_reader_but_keeps_those_that_it_has) {
    LockToken held = locks.acquire("k", to_read);
    const OutOfMemory full{server};
    EXPECT_TRUE(fails_with(Errc::out_of_memory, [&] { return locks.lock("k", to_read); }));
    EXPECT_TRUE(locks.refresh(held, 1h));
    EXPECT_TRUE(locks.release(held));
    EXPECT_EQ(server.cli({"DBSIZE"}), "0");
}

TEST_F(Kinds, a_reader_outlives_script_flush) {
    forget_scripts(server);
    LockToken token = locks.acquire("k", to_read);
    forget_scripts(server);
    EXPECT_TRUE(locks.refresh(token, 1h));
    forget_scripts(server);
    EXPECT_TRUE(locks.release(token));
}

TEST_F(Kinds, readers_share_a_redlock_with_one_of_three_servers_dead) {
    const RedisServer second;
    const RedisServer third;
    Redlock<HiredisConnection> quorum{std::vector{server.url(), second.url(), third.url()}, unhurried};
    server.kill();
    const LockOptions patient{.ttl = 10min, .wait_timeout = 20s, .shared = true};
    LockGuard one = quorum.lock("k", patient);
    LockGuard other = quorum.lock("k", patient);
    EXPECT_TRUE(one.release());
    EXPECT_FALSE(quorum.try_lock("k").was_free());
    EXPECT_TRUE(other.release());
    EXPECT_TRUE(quorum.lock("k", {.wait_timeout = 20s}).release());
}

}  // namespace
}  // namespace kunci::test::matrix_kinds
