// Locks by a server's own commands: DELEX, DELIFEQ, CAD, SET IFEQ and CAS. A server without them shows the
// fallback to scripts. tests/compat/matrix/run tests only the suite OwnCommands on Kvrocks, which has no accounts.

#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "fails_with.hpp"
#include "outcome_of.hpp"
#include "setups.hpp"
#include "support/account.hpp"
#include "support/locks_on_redis.hpp"
#include "support/outcomes.hpp"
#include "support/queue_reaches.hpp"
#include "support/relay.hpp"
#include "support/sentinel_group.hpp"

#include <asio/io_context.hpp>
#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <future>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

const ClientOptions polling{.operation_timeout = 10s, .hand_off = false};

std::size_t scripts_run(const RedisServer& server) {
    return server.executed("eval") + server.executed("evalsha");
}

void lock_and_release(LockOperations& locks) {
    EXPECT_TRUE(locks.release(locks.acquire("k")));
}

// ---- the release ----

TEST(OwnCommands, release_without_a_script_unless_the_client_hands_over) {
    const std::string& deleting = Abilities::of_server().deleting;
    const RedisServer server;
    Locks locks = client(server, polling);
    for (int i = 0; i < 3; ++i) EXPECT_TRUE(locks.lock("k").release());
    const std::size_t by_command = deleting.empty() ? 0 : 4;  // the first one is the probe
    EXPECT_EQ(server.executed(deleting), by_command);
    EXPECT_EQ(scripts_run(server), 4 - by_command);

    EXPECT_TRUE(client(server).lock("k").release());
    EXPECT_EQ(server.executed(deleting), by_command);
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
}

TEST(OwnCommands, that_are_unknown_are_tried_once_in_each_session) {
    const std::size_t unknown = Abilities::of_server().unknown_deleting;
    const RedisServer server;
    Relay relay{server.port()};
    Locks locks = client(relay, polling);
    const auto requests_of_a_lock = [&] {
        const std::size_t before = relay.requests();
        lock_and_release(locks);
        return relay.requests() - before;
    };
    EXPECT_EQ(requests_of_a_lock(), unknown + 3) << "with the probe";
    EXPECT_EQ(requests_of_a_lock(), 2U);

    LockToken held = locks.acquire("held", {.ttl = 10min});
    relay.cut();
    ASSERT_TRUE(poll_until([&] { return relay.open() == 0; }, patience));
    std::error_code error;
    ASSERT_TRUE(poll_until([&] { return locks.refresh(held, 10min, error); }, patience));
    EXPECT_EQ(requests_of_a_lock(), unknown + 2);
    EXPECT_EQ(requests_of_a_lock(), 2U);
}

// ---- each feature, in each setup ----

TEST(OwnCommands, keep_others_out_and_let_a_waiter_in) {
    in_each_setup([](Scene& scene) {
        Locks locks = scene.client();
        LockGuard guard = locks.lock("k");
        EXPECT_EQ(scene.value(), guard.token().token());
        EXPECT_THROW(static_cast<void>(scene.client().lock("k")), LockAcquisitionFailed);

        Relay relay{scene.server.port()};
        Locks others = scene.client(relay, unhurried);
        warm_up(others);
        const std::size_t before = relay.requests();
        auto waiter = std::async(std::launch::async, [&] {
            return others.lock("k", {.wait_timeout = 20s, .retry_interval = 5ms});
        });
        EXPECT_TRUE(poll_until([&] { return relay.requests() > before + 10; }, patience));
        relay.cut();  // the new session knows nothing about the server
        EXPECT_TRUE(poll_until([&] { return relay.requests() > before + 30; }, patience));
        EXPECT_EQ(scene.value(), guard.token().token());
        EXPECT_TRUE(guard.release());
        LockGuard next = waiter.get();
        EXPECT_EQ(scene.value(), next.token().token());
        EXPECT_TRUE(next.release());
        EXPECT_TRUE(scene.has_no_keys());
    });
}

TEST(OwnCommands, refresh_a_guard_and_notice_its_loss) {
    in_each_setup([](Scene& scene) {
        Locks locks = scene.client();
        const LockGuard guard = locks.lock("k", {.ttl = 1500ms, .wait_timeout = 10s});
        const TimePoint at_first = guard.valid_until();
        EXPECT_TRUE(poll_until([&] { return guard.valid_until() > at_first; }, patience))
            << repeat_if_stalled(900ms);
        scene.server.command({"DEL", "lock:k"});
        EXPECT_TRUE(poll_until([&] { return guard.stop_token().stop_requested(); }, patience));
        EXPECT_TRUE(scene.has_no_keys());
    });
}

TEST(OwnCommands, refresh_a_token_and_keep_hold_at_least) {
    in_each_setup([](Scene& scene) {
        Locks locks = scene.client();
        LockToken token = locks.acquire("k", {.ttl = 10min, .hold_at_least = 1h});
        scene.server.command({"PEXPIRE", "lock:k", "60000"});
        EXPECT_TRUE(locks.refresh(token, 10min));
        EXPECT_GT(scene.ttl_left(), 9min);
        EXPECT_TRUE(locks.release(token));
        EXPECT_GT(scene.ttl_left(), 59min);
        EXPECT_EQ(scene.value(), "released");
        EXPECT_FALSE(scene.client().try_lock("k").was_free());
    });
}

/// Loses three locks to a key that `take_over` makes, and then tries everything on that key.
void expect_untouched(Scene& scene, const std::vector<std::string>& take_over) {
    Locks locks = scene.client();
    const auto lost = [&](const LockOptions& options) {
        scene.server.command({"DEL", "lock:k"});
        LockToken token = locks.acquire("k", options);
        scene.server.command({"DEL", "lock:k"});
        scene.server.command(take_over);
        return token;
    };
    const LockToken to_refresh = lost({.ttl = 10min});
    const LockToken to_release = lost({});
    const LockToken to_keep = lost({.hold_at_least = 1h});
    EXPECT_FALSE(locks.refresh(to_refresh, 10min));
    EXPECT_FALSE(locks.release(to_release));
    EXPECT_FALSE(locks.release(to_keep));
    EXPECT_EQ(scene.ttl_left(), -1ms);

    if (take_over.front() != "SET" && Abilities::of_server().overwrites) return;
    EXPECT_FALSE(locks.try_lock("k", {.wait_timeout = 100ms, .retry_interval = 10ms}).was_free());
    EXPECT_EQ(scene.ttl_left(), -1ms);
}

TEST(OwnCommands, never_touch_a_foreign_key) {
    in_each_setup([](Scene& scene) {
        expect_untouched(scene, {"SET", "lock:k", "other"});
        EXPECT_EQ(scene.value(), "other");
        expect_untouched(scene, {"HSET", "lock:k", "field", "other"});
        EXPECT_EQ(scene.server.cli({"HGET", "lock:k", "field"}), "other");
    });
}

TEST(OwnCommands, recover_the_key_after_a_lost_reply) {
    in_each_setup([](Scene& scene) {
        Relay relay{scene.server.port()};
        Locks locks = scene.client(relay, unhurried);
        warm_up(locks);
        relay.drop_replies(1, "SET");
        auto waiter = std::async(std::launch::async,
                                 [&] { return locks.acquire("k", {.ttl = 10min, .wait_timeout = 20s}); });
        EXPECT_TRUE(poll_until([&] { return relay.dropped_replies() == 1; }, patience));
        const std::string first = scene.value();
        relay.cut();
        const LockToken token = waiter.get();
        EXPECT_EQ(token.token(), first);
        EXPECT_EQ(scene.value(), first);
        EXPECT_TRUE(locks.release(token));
        EXPECT_TRUE(scene.has_no_keys());
    });
}

TEST(OwnCommands, leave_nothing_behind_after_an_acquire_that_timed_out) {
    in_each_setup([](Scene& scene) {
        Relay relay{scene.server.port()};
        Locks locks = scene.client(relay, unhurried);
        warm_up(locks);
        const std::size_t before = scene.server.executed("set");
        relay.hold(Relay::Way::to_server);
        std::error_code error;
        EXPECT_FALSE(locks.try_acquire("k", {.ttl = 10min, .wait_timeout = 100ms}, error));
        EXPECT_EQ(error, Errc::maybe_executed) << repeat_if_stalled(90ms) << error.message();
        relay.heal();
        EXPECT_TRUE(poll_until([&] { return scene.server.executed("set") > before; }, patience))
            << repeat_if_stalled(90ms);
        EXPECT_TRUE(gone(scene.server, "lock:k", patience));
    });
}

TEST(OwnCommands, work_in_a_redlock) {
    in_each_setup([](Scene& scene) {
        const Scene second{scene.setup};
        const Scene third{ServerSetup::all().front()};
        Redlock<HiredisConnection> quorum{std::vector{scene.url, second.url, third.url}, scene.options()};
        third.server.command({"SET", "lock:k", "other"});  // so both others must work
        LockToken token = quorum.acquire("k", {.ttl = 10min, .wait_timeout = 10s});
        EXPECT_FALSE(quorum.try_lock("k", {.wait_timeout = 100ms}).was_free());
        scene.server.command({"PEXPIRE", "lock:k", "60000"});
        EXPECT_TRUE(quorum.refresh(token, 10min));
        EXPECT_GT(scene.ttl_left(), 9min);
        EXPECT_TRUE(quorum.release(token));
        EXPECT_TRUE(gone(scene.server, "lock:k", patience));
        EXPECT_TRUE(gone(second.server, "lock:k", patience));
        EXPECT_EQ(third.value(), "other");
    });
}

TEST(OwnCommands, work_on_an_event_loop) {
    in_each_setup([](Scene& scene) {
        asio::io_context loop;
        AsyncDistributedLock locks{loop.get_executor(), HiredisConnection{scene.url}, scene.options()};
        scene.server.command({"SET", "lock:k", "other", "PX", "200"});
        LockToken token = outcome_of<std::optional<LockToken>>(loop, [&](auto then) {
                              locks.try_acquire("k", {.ttl = 10min, .wait_timeout = 20s}, then);
                          }).value();
        scene.server.command({"PEXPIRE", "lock:k", "60000"});
        EXPECT_TRUE(outcome_of<bool>(loop, [&](auto then) { locks.refresh(token, 10min, then); }));
        EXPECT_GT(scene.ttl_left(), 9min);
        EXPECT_TRUE(outcome_of<bool>(loop, [&](auto then) { locks.release(token, then); }));
        EXPECT_TRUE(scene.has_no_keys());
    });
}

TEST(OwnCommands, let_one_of_many_hold_the_lock_at_a_time) {
    in_each_setup([](Scene& scene) {
        std::atomic<int> holders{0};
        const auto take_turns = [&holders](Locks& locks) {
            for (int i = 0; i < 10; ++i) {
                LockGuard guard = locks.lock("k", {.ttl = 10min, .wait_timeout = 60s, .retry_interval = 2ms});
                EXPECT_EQ(++holders, 1);
                let_pass(1ms);
                --holders;
                EXPECT_TRUE(guard.release());
            }
        };
        // The last client is the default user. It queues and hands over, unless the server has no scripts.
        std::array clients{scene.client(), scene.client(), client(scene.server)};
        std::vector<std::future<void>> threads;
        for (std::size_t i = 0; i < 2 * clients.size(); ++i)
            threads.push_back(std::async(std::launch::async, take_turns, std::ref(clients.at(i / 2))));
        for (auto& each : threads) each.get();
        EXPECT_TRUE(gone(scene.server, "lock:k", patience));
    });
}

// ---- what needs scripts ----

TEST(OwnCommands, give_no_fencing_token) {
    in_each_setup([](Scene& scene) {
        Locks locks = scene.client();
        const auto fenced = [&] { return locks.lock("k", {.wait_timeout = 1h, .fencing = true}); };
        if (scene.setup.has_scripts()) {
            EXPECT_NE(fenced().fencing_token().value(), 0U);
        } else {
            EXPECT_TRUE(fails_with(scene.setup.refusal(), fenced, "fencing tokens need scripts"));
            EXPECT_TRUE(scene.has_no_keys());
        }
        lock_and_release(locks);
    });
}

void expect_shared_or_refused(Scene& scene, const LockOptions& options) {
    Locks locks = scene.client();
    const auto share = [&] { return locks.lock("k", options); };
    if (scene.setup.has_scripts() && !Abilities::of_server().overwrites) {
        const std::array both{share(), share()};
        EXPECT_FALSE(scene.client().try_lock("k").was_free());
        return;
    }
    if (scene.setup.has_scripts()) {
        EXPECT_TRUE(fails_with(Errc::misconfigured, share, "this server cannot share a lock"));
    } else {
        EXPECT_TRUE(fails_with(scene.setup.refusal(), share, "shared locks need scripts"));
    }
    EXPECT_EQ(scene.server.cli({"KEYS", "*"}), "");
    lock_and_release(locks);
}

TEST(OwnCommands, share_a_lock_only_by_scripts_and_only_where_that_keeps_a_writer_out) {
    in_each_setup([](Scene& scene) {
        expect_shared_or_refused(scene, {.shared = true});
        expect_shared_or_refused(scene, {.wait_timeout = 20s, .limit = 2});
        expect_shared_or_refused(scene, {.wait_timeout = 20s, .fencing = true, .shared = true});
    });
}

TEST(OwnCommands, pass_the_turn_of_a_reader_on_even_if_the_server_cannot_share) {
    const RedisServer server;
    Locks locks = client(server);
    const LockToken first = locks.acquire("k", {.ttl = 10min});
    auto reading = std::async(std::launch::async, [&] {
        std::error_code error;
        static_cast<void>(client(server).try_lock("k", {.wait_timeout = 60s, .shared = true}, error));
        return error;
    });
    EXPECT_TRUE(queue_reaches(server, 1));
    auto writing = std::async(std::launch::async, [&] { return locks.acquire("k", {.wait_timeout = 60s}); });
    EXPECT_TRUE(queue_reaches(server, 2));
    EXPECT_TRUE(locks.release(first));
    EXPECT_EQ(reading.get(),
              Abilities::of_server().overwrites ? make_error_code(Errc::misconfigured) : std::error_code{});
    EXPECT_TRUE(locks.release(writing.get()));
    EXPECT_TRUE(gone(server, "lock:k", patience));
}

TEST(OwnCommands, never_refresh_with_another_ttl) {
    in_each_setup([](Scene& scene) {
        Locks locks = scene.client();
        LockToken token = locks.acquire("k", {.ttl = 10min});
        const LockToken rebuilt{token.key(), token.token()};
        const auto expect_needs_script = [&](const std::function<bool()>& refresh) {
            const TimePoint valid_until = token.valid_until();
            if (scene.setup.has_scripts()) {
                EXPECT_TRUE(refresh());
                return;
            }
            EXPECT_TRUE(fails_with(scene.setup.refusal(), refresh, "must repeat the ttl of the acquire"));
            EXPECT_EQ(token.valid_until(), valid_until);
            EXPECT_LE(scene.ttl_left(), 10min);
        };
        expect_needs_script([&] { return locks.refresh(token, 1min); });
        expect_needs_script([&] { return locks.refresh(rebuilt, 1min); });
        EXPECT_GT(scene.ttl_left(), 9min);
        expect_needs_script([&] { return locks.refresh(token, 1h); });
        EXPECT_TRUE(locks.refresh(token, 10min));
        EXPECT_TRUE(locks.release(rebuilt));
    });
}

TEST(OwnCommands, must_be_there_or_a_client_without_scripts_takes_no_key) {
    for (const ServerSetup& setup : ServerSetup::all()) {
        SCOPED_TRACE(setup.name);
        const Scene scene{setup};
        Locks locks = scene.client();
        const auto acquire = [&] { return locks.acquire("k", {.wait_timeout = 1h}); };
        EXPECT_EQ(static_cast<bool>(fails_with(setup.refusal(), acquire)), !setup.can_lock());
        EXPECT_EQ(scene.has_no_keys(), !setup.can_lock());
    }
}

// ---- accounts ----

class OwnCommandsOfAnAccount : public ::testing::Test {
  protected:
    void change_rights(const std::string& rule) const {
        EXPECT_EQ(server_.cli({"ACL", "SETUSER", "worker", rule}), "OK");
    }

    const Abilities& abilities_ = Abilities::of_server();
    RedisServer server_;
};

TEST_F(OwnCommandsOfAnAccount, take_over_when_scripts_are_forbidden_and_give_way_when_they_are_back) {
    Locks locks = client(account(server_, "+@all ~*"));
    LockToken token = locks.acquire("k", {.ttl = 10min});
    change_rights("-@scripting");
    if (abilities_.replaces) {
        EXPECT_TRUE(locks.refresh(token, 10min));
        EXPECT_TRUE(locks.release(token));
        token = locks.acquire("k", {.ttl = 10min});
    } else {
        EXPECT_TRUE(fails_with(Errc::acl_denied, [&] { return locks.refresh(token, 10min); }));
    }
    change_rights("+@scripting");
    EXPECT_TRUE(locks.refresh(token, 1h));
    EXPECT_TRUE(locks.release(token));
    EXPECT_NE(locks.lock("k", {.fencing = true}).fencing_token().value(), 0U);
}

TEST_F(OwnCommandsOfAnAccount, give_way_to_the_script_when_they_are_forbidden) {
    Locks locks = client(account(server_, "+@all ~*"), polling);
    const LockToken token = locks.acquire("k");
    if (!abilities_.deleting.empty()) change_rights('-' + abilities_.deleting);
    const std::size_t before = scripts_run(server_);
    EXPECT_TRUE(locks.release(token));
    EXPECT_GT(scripts_run(server_), before);
}

TEST_F(OwnCommandsOfAnAccount, are_found_when_an_account_without_rights_gets_them) {
    Locks locks = client(account(server_, "~lock:*"));
    EXPECT_TRUE(fails_with(Errc::acl_denied, [&] { return locks.acquire("k"); }));
    change_rights("+set");
    if (!abilities_.replaces) {
        EXPECT_TRUE(fails_with(Errc::acl_denied, [&] { return locks.acquire("k"); }));
        change_rights("+@all");
    }
    lock_and_release(locks);
}

TEST_F(OwnCommandsOfAnAccount, respect_a_lock_that_is_reserved_for_a_waiter_and_let_that_waiter_in) {
    const std::string rights = abilities_.replaces ? "+set ~lock:*" : rights_for_locks;
    Locks restricted = client(account(server_, rights));
    Locks queueing = client(server_);
    const auto queue_up = [&](TimeSpan interval) {
        auto waiter = std::async(std::launch::async, [&queueing, interval] {
            return queueing.acquire("k", {.ttl = 10min, .wait_timeout = 20s, .retry_interval = interval});
        });
        EXPECT_TRUE(poll_until([&] { return server_.cli({"EXISTS", "waiters:{lock:k}"}) == "1"; }, patience));
        return waiter;
    };
    const LockToken first = restricted.acquire("k", {.ttl = 10min});
    auto waiter = queue_up(20ms);
    EXPECT_TRUE(restricted.release(first));
    const LockToken second = waiter.get();  // by a poll, since nobody has handed over

    waiter = queue_up(1min);
    EXPECT_TRUE(client(server_).release(second));
    EXPECT_FALSE(restricted.try_lock("k", {.wait_timeout = 100ms, .retry_interval = 5ms}).was_free());
    EXPECT_TRUE(queueing.release(waiter.get()));
    EXPECT_TRUE(restricted.try_lock("k", {.wait_timeout = 20s}).was_free());
}

TEST(OwnCommandsWithReplicas, wait_for_them_after_a_grant_and_only_then) {
    Replicas servers{1};
    const std::string rights = Abilities::of_server().replaces ? "+set ~lock:*" : rights_for_locks;
    Locks locks{HiredisConnection{account(servers[0], rights + " +wait"), {.acknowledged_by = 1}}, unhurried};
    servers[0].command({"SET", "lock:k", "other", "PX", "200"});
    LockToken token = locks.acquire("k", {.ttl = 10min, .wait_timeout = 20s});
    EXPECT_EQ(servers[1].cli({"GET", "lock:k"}), token.token());
    servers[0].command({"PEXPIRE", "lock:k", "60000"});
    std::error_code error;
    EXPECT_TRUE(poll_until([&] { return locks.refresh(token, 10min, error); }, patience));
    EXPECT_GT(servers[1].command({"TTL", "lock:k"}).integer(), 60);

    servers[1].pause();
    EXPECT_FALSE(locks.refresh(token, 10min, error));
    EXPECT_EQ(error, Errc::unacknowledged);
    EXPECT_FALSE(locks.try_lock("k").was_free());
    EXPECT_TRUE(locks.release(token));
    servers[0].command({"SET", "lock:k", "other", "PX", "200"});
    auto waiter = std::async(std::launch::async, [&] { return locks.acquire("k", {.wait_timeout = 60s}); });
    const auto is_taken = [&] { return servers[0].command({"GET", "lock:k"}).text().size() >= 32; };
    EXPECT_TRUE(poll_until(is_taken, patience));
    EXPECT_EQ(waiter.wait_for(100ms), std::future_status::timeout) << "the replica cannot have it";
    servers[1].resume();
    EXPECT_TRUE(locks.release(waiter.get()));
    servers[1].kill();
}

}  // namespace
}  // namespace kunci::test
