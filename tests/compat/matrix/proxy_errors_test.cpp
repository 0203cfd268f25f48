// The errors that proxies have of their own, and errors that kunci does not know. A stand-in says them in front of
// a real server. real_proxies.cpp has the real programs.

#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "fails_with.hpp"
#include "outcome_of.hpp"
#include "support/locks_on_redis.hpp"
#include "support/outcomes.hpp"
#include "support/recording_observer.hpp"
#include "support/stand_in.hpp"

#include <asio/io_context.hpp>
#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <future>
#include <mutex>
#include <optional>
#include <string>
#include <system_error>
#include <utility>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// Answers requests with an error when it is told to. Like most proxies, it has no subscriptions.
class FailingProxy {
  public:
    /// The next `times` requests whose name begins with `name` get `error`.
    void fail(int times, std::string error, std::string name = {}) {
        const std::lock_guard lock{mutex_};
        left_ = times;
        error_ = std::move(error);
        name_ = std::move(name);
        executes_ = false;
    }
    /// The next `times` requests are executed, and get `error` in place of their replies.
    void lose_replies(int times, std::string error) {
        fail(times, std::move(error));
        const std::lock_guard lock{mutex_};
        executes_ = true;
    }
    [[nodiscard]] int left() const {
        const std::lock_guard lock{mutex_};
        return left_;
    }

    [[nodiscard]] std::string url() const { return stand_in_.url(); }
    [[nodiscard]] const RedisServer& server() const { return stand_in_.real_server(); }

  private:
    std::optional<Reply> answer(const std::string& request) {
        const std::string name = RespFramer::name_of(request);
        if (name == "SUBSCRIBE") return Reply::error("unsupported command 'SUBSCRIBE'");
        const std::lock_guard lock{mutex_};
        if (left_ == 0 || !name.starts_with(name_)) return std::nullopt;
        --left_;
        if (executes_) {
            RawClient real = server().control();
            real.send_bytes(request);
            static_cast<void>(real.read_reply());
        }
        return Reply::error(error_);
    }

    mutable std::mutex mutex_;
    int left_ = 0;
    std::string error_;
    std::string name_;
    bool executes_ = false;
    StandIn stand_in_{[this](const std::string& request) { return answer(request); }};
};

class ProxyErrors : public ::testing::Test {
  protected:
    static constexpr std::array outages{"ERR Connection refused", "ERR Connection timed out",
                                        "no upstream host", "upstream failure"};
    static constexpr const char* novel = "ERR nobody has seen this before";

    const LockOptions patient{.ttl = 10min, .wait_timeout = 20s, .retry_interval = 2ms};
    const LockOptions endless{.wait_timeout = TimeSpan::max(), .retry_interval = 2ms};
    RecordingObserver observer;
    FailingProxy proxy;
    Locks locks = client(proxy.url(), {.operation_timeout = 10s, .observer = &observer});
};

TEST_F(ProxyErrors, are_waited_out_by_an_acquire_and_reported) {
    for (const char* error : outages) {
        proxy.fail(7, error);
        EXPECT_TRUE(locks.lock("k", patient).release()) << error;
        EXPECT_EQ(proxy.left(), 0);
    }
    EXPECT_GE(observer.count(Event::Kind::trouble), outages.size());
}

TEST_F(ProxyErrors, are_waited_out_on_an_event_loop) {
    asio::io_context loop;
    AsyncDistributedLock async{loop.get_executor(), HiredisConnection{proxy.url()}, unhurried};
    for (const char* error : outages) {
        proxy.fail(7, error);
        LockToken token = outcome_of<std::optional<LockToken>>(loop, [&](auto then) {
                              async.try_acquire(error, {.wait_timeout = 20s, .retry_interval = 2ms}, then);
                          }).value();
        EXPECT_EQ(proxy.left(), 0);
        EXPECT_TRUE(outcome_of<bool>(loop, [&](auto then) { async.release(token, then); }));
    }
}

TEST_F(ProxyErrors, are_outlasted_by_a_guard_and_by_its_release) {
    {
        const LockGuard guard = locks.lock("k", {.ttl = 3s});
        proxy.fail(4, "upstream failure");
        EXPECT_TRUE(observer.await(Event::Kind::refresh_failed)) << repeat_if_stalled(300ms);
        EXPECT_TRUE(observer.await(Event::Kind::refreshed, observer.count(Event::Kind::refreshed) + 1));
        EXPECT_TRUE(guard.held());
        proxy.server().command({"PERSIST", "lock:k"});
        proxy.fail(4, "ERR Connection refused");
    }
    EXPECT_TRUE(gone(proxy.server(), "lock:k", patience));
}

TEST_F(ProxyErrors, have_the_codes_of_a_network_that_fails) {
    proxy.fail(100, "ERR Connection refused");
    EXPECT_TRUE(fails_with(Errc::connection_refused, [&] { return locks.lock("k"); }, "from a proxy"));
    proxy.fail(100, "ERR Connection reset by peer");
    EXPECT_THROW(static_cast<void>(locks.lock("k")), ConnectionError);
}

TEST_F(ProxyErrors, do_not_lock_a_client_out_whose_acquire_was_executed) {
    warm_up(locks);
    proxy.lose_replies(3, "ERR Connection timed out");
    const LockGuard guard = locks.lock("k", patient);
    EXPECT_EQ(proxy.server().cli({"GET", "lock:k"}), guard.token().token());
}

TEST_F(ProxyErrors, never_make_an_executed_release_look_like_a_lost_lock) {
    warm_up(locks);
    for (const char* error : {"upstream failure", novel}) {
        for (const int times : {1, 2}) {
            LockToken token = locks.acquire("k", patient);
            proxy.lose_replies(times, error);
            std::error_code failure;
            const bool was_ours = locks.release(token, failure);
            proxy.fail(0, {});
            EXPECT_TRUE(failure ? locks.release(token) : was_ours) << error << times;
        }
    }
}

TEST_F(ProxyErrors, in_the_login_are_passing_whichever_step_they_answer) {
    const std::string address = proxy.url().substr(std::string{"redis://"}.size());
    std::array logins{std::pair{"AUTH", HiredisConnection{"redis://:pw@" + address}},
                      std::pair{"SELECT", HiredisConnection{proxy.url() + "/1"}},
                      std::pair{"INFO", HiredisConnection{proxy.url(), {.min_uptime = 1s}}},
                      std::pair{"WAIT", HiredisConnection{proxy.url(), {.acknowledged_by = 1}}},
                      std::pair{"PING", HiredisConnection{proxy.url(), {.max_connection_age = 1h}}}};
    for (auto& [step, connection] : logins) {
        proxy.fail(1, "ERR Connection timed out", step);
        const Outcome outcome = run(connection, {"GET", "k"});
        EXPECT_TRUE(is_not_sent(outcome, Errc::unreachable)) << step << ": " << text(outcome);
        EXPECT_EQ(proxy.left(), 0) << step;
    }
}

TEST_F(ProxyErrors, make_a_fenced_store_repeat_a_read_and_doubt_a_write) {
    FencedStore store{HiredisConnection{proxy.url()}, patience};
    store.set("data", "v", FencingToken{1});
    proxy.fail(1, "upstream failure", "EVAL");
    EXPECT_EQ(store.get("data", FencingToken{1}), "v");
    proxy.fail(1, "upstream failure", "EVAL");
    EXPECT_TRUE(fails_with(Errc::maybe_executed, [&] { store.set("data", "w", FencingToken{1}); }));
}

TEST_F(ProxyErrors, of_two_servers_of_a_redlock_are_waited_out) {
    FailingProxy second;
    const RedisServer third;
    Redlock<HiredisConnection> redlock{{proxy.url(), second.url(), third.url()}, unhurried};
    proxy.fail(9, "ERR Connection refused");
    second.fail(9, "upstream failure");
    EXPECT_TRUE(redlock.lock("k", patient).held());
}

TEST_F(ProxyErrors, that_are_unknown_end_a_wait_with_a_limit) {
    proxy.server().command({"SET", "lock:k", "other"});
    auto waiter = std::async(std::launch::async, [&] {
        return fails_with(Errc::server_refused, [&] { return locks.lock("k", {.wait_timeout = 1h}); }, novel);
    });
    EXPECT_TRUE(observer.await(Event::Kind::waiting));
    proxy.fail(1000, novel);
    EXPECT_TRUE(waiter.get());
}

TEST_F(ProxyErrors, that_are_unknown_end_a_wait_in_the_login_too) {
    Locks with_db = client(proxy.url() + "/1");
    proxy.fail(3, "unsupported command 'SELECT'", "SELECT");
    EXPECT_TRUE(fails_with(Errc::server_refused, [&] { return with_db.lock("k", endless); }, "SELECT"));
}

TEST_F(ProxyErrors, that_are_unknown_do_not_keep_a_client_from_its_scripts) {
    Locks polling_client = client(proxy.url(), {.operation_timeout = 10s, .hand_off = false});
    proxy.fail(1000, novel, "DEL");
    EXPECT_TRUE(polling_client.lock("k").release());
    EXPECT_EQ(proxy.left(), 999);
}

TEST_F(ProxyErrors, like_the_noperm_of_dragonfly_lead_from_the_digest_of_a_script_to_its_text) {
    const std::string denial = "NOPERM worker has no ACL permissions";
    proxy.fail(1000, denial, "EVALSHA");
    LockToken token = locks.acquire("k", {.fencing = true});
    EXPECT_TRUE(locks.refresh(token, 60s));
    FencedStore store{HiredisConnection{proxy.url()}, patience};
    EXPECT_EQ(store.get("data", token.fencing_token()), std::nullopt);
    EXPECT_TRUE(locks.release(token));

    proxy.fail(1000, denial);
    EXPECT_TRUE(fails_with(Errc::acl_denied, [&] { return locks.lock("k", endless); }, denial));
    EXPECT_TRUE(fails_with(Errc::acl_denied, [&] { return store.get("data", FencingToken{1}); }, denial));
}

}  // namespace
}  // namespace kunci::test
