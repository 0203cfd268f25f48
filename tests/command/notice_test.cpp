// `kunci break` keeps a lock taken until its holder can have noticed. inspect_test.cpp tests its question.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "program.hpp"
#include "support/locks_on_redis.hpp"
#include "support/redis_server.hpp"
#include "support/resp_framer.hpp"
#include "support/slack.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <system_error>

namespace kunci::test::notice {

using namespace std::chrono_literals;

constexpr std::chrono::milliseconds time_to_notice{1500};
const Arguments break_k = with_limits({"break", "k", "--yes", "--notice=1.5s"});
const Arguments break_by_default = with_limits({"break", "k", "--yes"});
const std::string some_token(32, 'a');

/// Waits until a break has replaced the key on `server`.
[[nodiscard]] bool is_given_notice(const RedisServer& server, const char* mark = "released") {
    return poll_until([&] { return server.command({"GET", "lock:k"}).text().ends_with(mark); }, 10s);
}

/// In a stall of this length, a test can miss the time for which a break takes the lock.
constexpr auto missed_notice = time_to_notice / 2;

class Notice : public ::testing::Test {
  protected:
    [[nodiscard]] bool is_free() const { return server_.command({"EXISTS", "lock:k"}).integer() == 0; }
    [[nodiscard]] bool has_waiter() { return locks_.holders("k").waiters.value_or(0) > 0; }

    /// A try must be refused, and not with an error.
    void expect_refused(const LockOptions& options, TimePoint before_break) {
        std::error_code error;
        const bool is_granted = locks_.try_lock("k", options, error).was_free();
        EXPECT_FALSE(is_granted && SteadyClock::now() - before_break < time_to_notice)
            << "granted during the notice";
        EXPECT_FALSE(is_granted) << repeat_if_stalled(missed_notice);
        EXPECT_TRUE(!error || error == Errc::lock_held) << error.message();
    }

    const RedisServer server_;
    Locks locks_ = client(server_);
};

TEST_F(Notice, keeps_others_out_and_is_over_when_break_returns) {
    const LockToken token = locks_.acquire("k", {.ttl = 1h});
    const TimePoint begun = SteadyClock::now();
    Program breaker{server_, break_k};
    ASSERT_TRUE(is_given_notice(server_)) << repeat_if_stalled(missed_notice);
    EXPECT_FALSE(locks_.refresh(token, 1h));
    expect_refused({}, begun);
    EXPECT_EQ(breaker.exit_code(), 0);
    EXPECT_TRUE(is_free());
    EXPECT_GE(SteadyClock::now() - begun, time_to_notice);
    EXPECT_PRED2(contains, breaker.out(), "its holder notices at the next refresh");
    EXPECT_FALSE(contains(breaker.err(), "12s")) << breaker.err();
}

TEST_F(Notice, says_beforehand_how_long_it_lasts_by_default) {
    for (const Arguments& arguments : {break_by_default, with_limits({"break", "--all", "--yes"})}) {
        server_.command({"SET", "lock:k", some_token, "EX", "600"});
        const TimePoint begun = SteadyClock::now();
        const Program breaker{server_, arguments};
        ASSERT_TRUE(is_given_notice(server_, "/being broken"));
        const std::chrono::milliseconds left{server_.command({"PTTL", "lock:k"}).integer()};
        EXPECT_LE(left, 12s);
        EXPECT_GE(left + (SteadyClock::now() - begun), 12s - 2ms);
        EXPECT_TRUE(poll_until([&] { return contains(breaker.err(), "the break takes up to 12s"); }, 60s));
    }
}

TEST_F(Notice, ends_by_itself_if_break_is_killed) {
    server_.command({"SET", "lock:k", some_token});  // without an expiry
    Program breaker{server_, break_k};
    ASSERT_TRUE(is_given_notice(server_)) << repeat_if_stalled(missed_notice);
    breaker.process().kill();
    EXPECT_TRUE(poll_until([&] { return is_free(); }, 10s));
}

TEST_F(Notice, is_not_cut_short_by_a_second_break) {
    static_cast<void>(locks_.acquire("k", {.ttl = 1h}));
    const TimePoint begun = SteadyClock::now();
    const Program first{server_, break_k};
    ASSERT_TRUE(is_given_notice(server_)) << repeat_if_stalled(missed_notice);
    static_cast<void>(Program{server_, break_k}.exit_code());  // 1, if the first has been faster
    EXPECT_TRUE(is_free());
    EXPECT_GE(SteadyClock::now() - begun, time_to_notice);
}

TEST_F(Notice, ends_with_the_turn_of_the_first_waiter) {
    static_cast<void>(locks_.acquire("k", {.ttl = 1h}));
    Program waiter{
        server_,
        run_arguments("k", with_limits({"--wait-timeout", "1h", "--retry-interval", "1h"}), endless_job)};
    ASSERT_TRUE(poll_until([&] { return has_waiter(); }, 60s));
    EXPECT_EQ(Program(server_, break_k).exit_code(), 0);
    const TimePoint broken_at = SteadyClock::now();
    static_cast<void>(waiter.line("running"));
    EXPECT_LT(SteadyClock::now() - broken_at, 100ms + slack);
}

TEST_F(Notice, tells_readers_and_the_holders_of_a_semaphore_and_refuses_new_ones) {
    const LockToken reader = locks_.acquire("k", {.ttl = 1h, .shared = true});
    const LockToken worker = locks_.acquire("k", {.ttl = 1h, .limit = 2});
    Program waiter{server_,
                   run_arguments("k", with_limits({"--shared", "--wait-timeout", "1h"}), endless_job)};
    ASSERT_TRUE(poll_until([&] { return has_waiter(); }, 60s));
    const TimePoint begun = SteadyClock::now();
    Program breaker{server_, break_k};
    ASSERT_TRUE(is_given_notice(server_)) << repeat_if_stalled(missed_notice);
    EXPECT_FALSE(locks_.refresh(reader, 1h));
    EXPECT_FALSE(locks_.refresh(worker, 1h));
    EXPECT_FALSE(locks_.release(reader));
    expect_refused({.shared = true}, begun);
    expect_refused({.limit = 5}, begun);
    expect_refused({}, begun);
    static_cast<void>(waiter.line("running"));
    EXPECT_GE(SteadyClock::now() - begun, time_to_notice);
    EXPECT_EQ(waiter.err(), "");
    EXPECT_EQ(breaker.exit_code(), 0);
}

TEST_F(Notice, is_given_by_a_server_that_is_out_of_memory) {
    const LockToken token = locks_.acquire("k", {.ttl = 1h});
    server_.command({"CONFIG", "SET", "maxmemory", "1"});
    Program breaker{server_, break_k};
    ASSERT_TRUE(is_given_notice(server_)) << repeat_if_stalled(missed_notice);
    EXPECT_FALSE(locks_.refresh(token, 1h));
    EXPECT_EQ(breaker.exit_code(), 0);
    EXPECT_TRUE(is_free());
}

TEST_F(Notice, is_not_claimed_if_the_key_could_only_be_deleted) {
    server_.command({"ACL", "SETUSER", "janitor", "on", ">sesame", "+@all", "-set", "~*"});
    static_cast<void>(locks_.acquire("k", {.ttl = 1h}));
    const Result result = result_of(Program{
        break_by_default, {.url = "redis://janitor:sesame@127.0.0.1:" + std::to_string(server_.port())}});
    EXPECT_EQ(result.exit_code, 0) << result.err;
    EXPECT_PRED2(contains, result.out, "broken; its holder notices at the next refresh");
    EXPECT_TRUE(is_free());
}

TEST_F(Notice, does_not_prolong_a_key_that_ends_sooner) {
    static_cast<void>(locks_.acquire("k", {.ttl = 1h}));
    const PseudoTerminal terminal;
    Program breaker{with_limits({"break", "k"}), {.url = server_.url(), .input = terminal.path()}};
    ASSERT_TRUE(poll_until([&] { return contains(breaker.err(), "Break it?"); }, 60s));
    server_.command({"PEXPIRE", "lock:k", "900"});
    terminal.type("y\n");
    ASSERT_TRUE(is_given_notice(server_, "/being broken")) << repeat_if_stalled(400ms);
    EXPECT_LE(server_.command({"PTTL", "lock:k"}).integer(), 901);
    EXPECT_EQ(breaker.exit_code(), 0);
    for (const char* words : {"with the default ttl has had time to notice", "longer ttl"})
        EXPECT_PRED2(contains, breaker.out(), words);
    EXPECT_TRUE(is_free());
}

TEST_F(Notice, is_left_out_if_nobody_would_hear_it) {
    for (const std::string& value :
         Arguments{"released", some_token + "/next waiter", "of another library"}) {
        server_.command({"SET", "lock:k", value, "EX", "600"});
        const std::size_t writes = server_.executed("set");
        const Result result = result_of(Program{server_, break_by_default});
        EXPECT_TRUE(result.out.ends_with("\nbroken\n")) << result.out << result.err;
        EXPECT_EQ(result.err, "");
        EXPECT_EQ(server_.executed("set"), writes) << value;
        EXPECT_TRUE(is_free());
    }
}

// The holder could claim the third server, and would then have a quorum with the one that break does not reach.
TEST(NoticeOnSeveralServers, also_takes_those_that_lack_the_key) {
    ThreeServers servers;
    servers[0].command({"SET", "lock:k", some_token, "EX", "600"});
    servers[1].kill();
    Program breaker{break_k, {.url = servers.urls()}};
    EXPECT_TRUE(is_given_notice(servers[0]) && is_given_notice(servers[2]))
        << repeat_if_stalled(missed_notice);
    EXPECT_EQ(breaker.exit_code(), 0);
    EXPECT_EQ(servers[0].cli({"DBSIZE"}) + servers[2].cli({"DBSIZE"}), "00");
}

// The stand-in plays SET IFEQ, which Redis has only from 8.4 on.
TEST(NoticeWithoutScripts, is_given_by_the_servers_own_command) {
    std::atomic<bool> is_replaced = false;
    const StandIn server{[&](const std::string& request) -> std::optional<Reply> {
        const std::string name = RespFramer::name_of(request);
        if (name.starts_with("EVAL")) return Reply::error("ERR unknown command '" + name + "'");
        if (name != "SET" || !contains(request, "IFEQ")) return std::nullopt;
        is_replaced =
            contains(request, "released") && contains(request, some_token) && contains(request, "1500");
        return Reply::status("OK");
    }};
    server.real_server().command({"SET", "lock:k", some_token, "EX", "600"});
    const TimePoint begun = SteadyClock::now();
    const Result result = result_of(Program{break_k, {.url = server.url()}});
    EXPECT_EQ(result.exit_code, 0) << result.err;
    EXPECT_TRUE(is_replaced);
    EXPECT_GE(SteadyClock::now() - begun, time_to_notice);
}

}  // namespace kunci::test::notice
