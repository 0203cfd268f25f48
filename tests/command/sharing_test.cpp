// The program `kunci` with readers, semaphores and --lock-delay.
#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "program.hpp"
#include "support/locks_on_redis.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>
#include <signal.h>

#include <chrono>
#include <iterator>
#include <memory>
#include <optional>
#include <sstream>
#include <string>

namespace kunci::test::sharing {

using namespace std::chrono_literals;
using nlohmann::json;

class Sharing : public ::testing::Test {
  protected:
    /// Starts a job for the lock "k" that does not end by itself.
    [[nodiscard]] std::unique_ptr<Program> start(const std::string& label, Arguments options) const {
        options.insert(options.end(), {"--ttl", "1h", "--label", label, "--operation-timeout", "10s"});
        return std::make_unique<Program>(server_, run_arguments("k", options, endless_job));
    }
    [[nodiscard]] std::unique_ptr<Program> holder(const std::string& label, const Arguments& options) const {
        std::unique_ptr<Program> program = start(label, options);
        static_cast<void>(program->line("running"));
        return program;
    }
    [[nodiscard]] LockToken place_of(const std::string& label, LockOptions options = {.shared = true}) const {
        options.ttl = 1h;
        return client(server_, {.operation_timeout = 10s, .label = label}).acquire("k", options);
    }

    [[nodiscard]] Result fire(const Arguments& options) const {
        return kunci_on(server_, run_arguments("k", options, {"true"}));
    }
    /// Returns what a job that is refused says on a terminal.
    [[nodiscard]] std::string refusal_of(Arguments options) const {
        PseudoTerminal terminal;
        options.insert(options.end(), {"--operation-timeout", "10s"});
        EXPECT_EQ(terminal.run(server_.url(), run_arguments("k", options, {"true"})).exit_code(), 75);
        return terminal.shown();
    }
    [[nodiscard]] json status() const {
        return kunci_on(server_, {"status", "k", "--json"}).document()["locks"][0];
    }

    /// Returns the URL of a user with the rights of an ordinary lock.
    [[nodiscard]] std::string ordinary_user() const {
        send(
            "ACL SETUSER worker on >sesame +set +get +del +pttl +pexpire +evalsha +eval +time ~lock:* "
            "~fence*");
        return "redis://worker:sesame@127.0.0.1:" + std::to_string(server_.port());
    }
    void send(const std::string& line) const {
        std::istringstream words{line};
        server_.command(Arguments{std::istream_iterator<std::string>{words}, {}});
    }

    /// Runs `kunci break k`, and calls `meanwhile` before it answers the question.
    [[nodiscard]] int break_after(const auto& meanwhile) const {
        const PseudoTerminal terminal;
        Program program{with_limits({"break", "k", "--notice=10ms"}),
                        {.url = server_.url(), .input = terminal.path()}};
        EXPECT_TRUE(poll_until([&] { return contains(program.err(), "Break it?"); }, 60s)) << program.err();
        meanwhile();
        terminal.type("y\n");
        return program.exit_code();
    }

    const RedisServer server_;
    Locks locks_ = client(server_);
};

TEST_F(Sharing, readers_run_together_with_one_fencing_token_and_without_a_history) {
    const LockToken first = place_of("a", {.fencing = true, .shared = true});
    const Result second =
        kunci_on(server_, run_arguments("k", {"--shared"}, {"printenv", "KUNCI_FENCING_TOKEN"}));
    EXPECT_EQ(second.exit_code, 0) << second.err;
    EXPECT_EQ(second.out, std::to_string(first.fencing_token().value()) + '\n');
    EXPECT_EQ(status()["holder_count"], 1);

    const Result writer = fire({});
    EXPECT_EQ(writer.exit_code, 75);
    EXPECT_EQ(writer.err, "");
    ASSERT_TRUE(locks_.release(first));
    const LockToken alone = place_of("a", {});
    EXPECT_EQ(fire({"--shared"}).exit_code, 75);
    EXPECT_EQ(server_.cli({"EXISTS", "history:{lock:k}"}), "0");
}

TEST_F(Sharing, a_limit_lets_so_many_lead_and_the_next_takes_over) {
    const Arguments options{"--limit", "2", "--restart"};
    const auto first = holder("a", options);
    const auto second = holder("b", options);
    const auto third = start("c", options);
    ASSERT_TRUE(poll_until([&] { return status()["waiters"] == 1; }, 60s));
    ASSERT_TRUE(poll_until([&] { return contains(third->err(), "\n"); }, 60s));
    EXPECT_PRED2(contains, third->err(), "waiting: k is shared by 2 holders (a, b), with a limit of 2");
    EXPECT_EQ(third->out(), "");
    ::kill(first->pid(), SIGTERM);
    EXPECT_EQ(first->exit_code(), 0);
    static_cast<void>(third->line("running"));
    EXPECT_EQ(status()["holder_count"], 2);
}

TEST_F(Sharing, a_refusal_names_the_holders_and_the_queue) {
    const LockToken reader = place_of("a");
    EXPECT_EQ(refusal_of({}), "kunci: k is shared by 1 holder (a)\r\n");
    const auto writer = start("w", {"--wait-timeout", "1h"});
    ASSERT_TRUE(poll_until([&] { return status()["waiters"] == 1; }, 60s));
    EXPECT_EQ(refusal_of({"--shared"}), "kunci: k is shared by 1 holder (a); 1 in the queue\r\n");
    ASSERT_TRUE(locks_.release(reader));
    static_cast<void>(writer->line("running"));
    EXPECT_EQ(writer->err(), "");
    EXPECT_PRED2(contains, refusal_of({"--limit", "5"}), "kunci: k is held by w");
}

TEST_F(Sharing, a_user_who_may_not_read_the_holders_makes_no_false_claim) {
    const LockToken reader = place_of("a");
    const std::string url = ordinary_user();
    const Result writer = kunci_on(url, {"run", "k", "true"});
    EXPECT_EQ(writer.exit_code, 75);
    EXPECT_EQ(writer.err, "");
    const Result result = kunci_on(url, {"status", "k"});
    EXPECT_TRUE(result.out.starts_with("k: shared, or held by")) << result.out;
    EXPECT_PRED2(contains, result.err, "cannot read the holders");
    send("ACL SETUSER worker +scan");
    expect_cells(kunci_on(url, {"status"}).out, "k",
                 {{"HOLDER", "unknown"}, {"STATE", "held"}, {"WAITERS", "unknown"}});
    EXPECT_TRUE(kunci_on(url, {"status", "k", "--json"}).document()["locks"][0].at("holders").is_null());
    EXPECT_EQ(kunci_on(url, {"break", "k", "--yes"}).exit_code, 69);
    EXPECT_TRUE(locks_.refresh(reader, 1h));
}

TEST_F(Sharing, options_that_make_no_sense_are_usage_errors) {
    for (const Arguments& options :
         {Arguments{"--shared", "--once-per", "1h"}, Arguments{"--limit", "2", "--once-per", "1h"},
          Arguments{"--limit", "0"}, Arguments{"--limit", "1000000001"}, Arguments{"--limit", "many"},
          Arguments{"--limit", "0x10"}, Arguments{"--lock-delay", "soon"}}) {
        const Result result = fire(options);
        EXPECT_EQ(result.exit_code, 64) << options[1];
        EXPECT_PRED2(contains, result.err, options[0]);
    }
    EXPECT_EQ(server_.cli({"DBSIZE"}), "0");
    EXPECT_EQ(fire({"--limit", "1", "--once-per", "1h"}).exit_code, 0);
}

TEST_F(Sharing, a_lock_delay_prolongs_the_key_but_not_a_release) {
    const auto job = holder("a", {"--lock-delay", "2h"});
    EXPECT_GT(status()["ttl_ms"], 2h / 1ms);
    ::kill(job->pid(), SIGTERM);
    EXPECT_EQ(job->exit_code(), 128 + SIGTERM);
    EXPECT_EQ(status()["state"], "free");
}

TEST_F(Sharing, status_lists_the_holders_and_the_limit_but_no_secret) {
    const LockToken first = place_of("a", {.fencing = true, .limit = 3});
    const LockToken second = place_of("");
    ASSERT_TRUE(locks_.release(place_of("c", {.hold_at_least = 1h, .shared = true})));
    const std::string text = kunci_on(server_, {"status", "k"}).out;
    EXPECT_TRUE(text.starts_with("k: held, shared\n  holders             2\n  limit               3\n"))
        << text;
    for (const char* part : {" a, with ", " no label, with ", "1 place, after a release"})
        EXPECT_PRED2(contains, text, part);
    const std::string table = kunci_on(server_, {"status"}).out;
    expect_cells(table, "k",
                 {{"HOLDER", "a, no label"},
                  {"SINCE", "unknown"},
                  {"STATE", "shared"},
                  {"HOLDERS", "2"},
                  {"LIMIT", "3"},
                  {"RELEASED", "1"}});

    const json lock = status();
    const json expected{{"state", "held"}, {"holder", nullptr}, {"held_ms", nullptr},
                        {"shared", true},  {"limit", 3},        {"holder_count", 2},
                        {"reserved", 0},   {"kept", 1},         {"waiters", 0}};
    for (const auto& field : expected.items()) EXPECT_EQ(lock.at(field.key()), field.value()) << field.key();
    ASSERT_EQ(lock["holders"].size(), 2U);
    EXPECT_GT(lock["holders"][0]["ttl_ms"], 0);
    EXPECT_FALSE(contains(text + table + lock.dump(), first.token().substr(0, 32)));

    ASSERT_TRUE(locks_.release(first) && locks_.release(second));
    EXPECT_EQ(status()["state"], "released");
    expect_cells(
        kunci_on(server_, {"status"}).out, "k",
        {{"HOLDER", "-"}, {"SINCE", "-"}, {"STATE", "released"}, {"HOLDERS", "0"}, {"RELEASED", "1"}});
}

TEST_F(Sharing, status_counts_the_waiters_of_an_ordinary_lock) {
    const LockToken token = place_of("a", {});
    const auto waiter = start("w", {"--wait-timeout", "1h"});
    ASSERT_TRUE(poll_until([&] { return status()["waiters"] == 1; }, 60s));
    EXPECT_EQ(status()["holders"][0]["label"], "a");
    expect_cells(kunci_on(server_, {"status"}).out, "k",
                 {{"HOLDER", "a"}, {"STATE", "held"}, {"WAITERS", "1"}});
    EXPECT_PRED2(contains, kunci_on(server_, {"status", "k"}).out, "\n  waiters             1 client\n");
    EXPECT_FALSE(contains(kunci_on(server_, {"status", "--key-prefix", ""}).out, "waiters"));
}

TEST_F(Sharing, release_ends_one_holder_and_break_ends_all) {
    const LockToken first = place_of("a");
    const LockToken second = place_of("b");
    EXPECT_EQ(kunci_on(server_, {"release", "k", "--token", std::string{first.token()}}).out, "released\n");
    EXPECT_FALSE(locks_.refresh(first, 1h));
    EXPECT_TRUE(locks_.refresh(second, 1h));
    std::optional<LockToken> late;
    EXPECT_EQ(break_after([&] { late = place_of("c"); }), 0);
    EXPECT_FALSE(locks_.refresh(second, 1h));
    EXPECT_FALSE(locks_.refresh(late.value(), 1h));
}

TEST_F(Sharing, break_ends_a_large_group) {
    for (int i = 0; i < 200; ++i) static_cast<void>(locks_.acquire("k", {.ttl = 1h, .shared = true}));
    EXPECT_EQ(kunci_on(server_, {"break", "k", "--yes", "--notice=10ms"}).exit_code, 0);
    EXPECT_FALSE(locks_.holders("k").locked);
}

TEST_F(Sharing, break_spares_those_that_came_after_all_that_it_has_shown) {
    LockToken token = place_of("a");
    for (const bool shared : {true, false}) {
        const auto change_hands = [&] {
            EXPECT_TRUE(locks_.release(token));
            token = place_of("b", {.shared = shared});
        };
        EXPECT_EQ(break_after(change_hands), 1);
        EXPECT_TRUE(locks_.refresh(token, 1h));
    }
}

TEST_F(Sharing, break_does_not_take_a_writer_intent_for_a_holder) {
    LockToken token = place_of("a");
    EXPECT_EQ(fire({}).exit_code, 75);
    const auto change_hands = [&] {
        server_.command({"DEL", "lock:k"});
        token = place_of("b");
        EXPECT_EQ(fire({}).exit_code, 75);
    };
    EXPECT_EQ(break_after(change_hands), 1);
    EXPECT_TRUE(locks_.refresh(token, 1h));
}

TEST(SharingOnSeveralServers, has_readers_without_a_fencing_token_and_no_limit) {
    ThreeServers servers;
    auto locks = servers.locks({.operation_timeout = 10s, .label = "a"});
    const LockToken reader = locks.acquire("k", {.ttl = 1h, .shared = true});
    const Result job = kunci_on(
        servers.urls(), run_arguments("k", {"--shared"}, {"sh", "-c", "echo ${KUNCI_FENCING_TOKEN-none}"}));
    EXPECT_EQ(job.out, "none\n") << job.err;
    const Result limited = kunci_on(servers.urls(), run_arguments("k", {"--limit", "2"}, {"true"}));
    EXPECT_EQ(limited.exit_code, 64);
    EXPECT_PRED2(contains, limited.err, "could each get a quorum");

    EXPECT_PRED2(contains, kunci_on(servers.urls(), {"status", "k"}).out, " a, with ");
    EXPECT_EQ(kunci_on(servers.urls(), {"break", "k", "--yes", "--notice=10ms"}).exit_code, 0);
    EXPECT_FALSE(locks.refresh(reader, 1h));
}

TEST(SharingOnSeveralServers, names_the_readers_without_waiting_for_a_server_that_hangs) {
    ThreeServers servers;
    auto locks = servers.locks({.operation_timeout = 10s, .label = "web-7"});
    static_cast<void>(acquire_everywhere(locks, "k", {.ttl = 1h, .shared = true}, servers.all()));
    servers[2].pause();
    PseudoTerminal terminal;
    EXPECT_EQ(
        terminal.run(servers.urls(), run_arguments("k", {"--operation-timeout", "1h"}, {"true"})).exit_code(),
        75);
    EXPECT_PRED2(contains, terminal.shown(), "web-7");
}

TEST_F(Sharing, doctor_only_warns_of_missing_rights_and_its_advice_helps) {
    const std::string url = ordinary_user();
    const Diagnosis diagnosis = diagnose(url);
    EXPECT_EQ(diagnosis.exit_code, 0);
    EXPECT_EQ(diagnosis.grade("sharing"), "warn");
    EXPECT_FALSE(contains(diagnosis.found("locks"), "shared"));
    send(diagnosis.advice("sharing"));
    const Diagnosis cured = diagnose(url);
    EXPECT_EQ(cured.grade("sharing"), "") << cured.text;
    EXPECT_PRED2(contains, cured.found("locks"), "and shared");
    EXPECT_EQ(kunci_on(url, run_arguments("k", {"--limit", "2", "--wait-timeout", "1m"}, {"true"})).exit_code,
              0);
}

TEST(SharingOnAnUnfitServer, is_only_a_warning_of_the_doctor) {
    const RedisServer server{{"--rename-command", "ZCOUNT", ""}};
    const Diagnosis diagnosis = diagnose(server);
    EXPECT_EQ(diagnosis.exit_code, 0) << diagnosis.text;
    EXPECT_EQ(diagnosis.grade("locks"), "ok");
    EXPECT_EQ(diagnosis.grade("sharing"), "warn");
    EXPECT_EQ(server.cli({"DBSIZE"}), "0");
}

}  // namespace kunci::test::sharing
