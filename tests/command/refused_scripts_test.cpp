// The command behind a proxy that checks how a script is written, and on a server that lacks a command in scripts.

#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "program.hpp"
#include "support/redis_server.hpp"
#include "support/script_checking_proxy.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <string>

namespace kunci::test::refused_scripts {

TEST(CheckedScripts, let_a_job_run_once_per_period) {
    for (const ScriptRule rule : rules_of_spelling) {
        const ScriptCheckingProxy proxy{rule};
        const Arguments job = run_arguments("k", {"--once-per", "1d"}, {"echo", "ran"});
        const Result first = kunci_on(proxy.url(), job);
        EXPECT_EQ(first.exit_code, 0);
        EXPECT_EQ(first.out + first.err, "ran\n");
        EXPECT_EQ(kunci_on(proxy.url(), job).out, "");
        EXPECT_EQ(proxy.server().cli({"EXISTS", "lock:k"}), "0");
    }
}

TEST(CheckedScripts, let_a_job_wait_for_a_lock_that_is_then_broken) {
    for (const ScriptRule rule : rules_of_spelling) {
        const ScriptCheckingProxy proxy{rule};
        proxy.server().command({"SET", "lock:k", "other", "EX", "600"});
        Program waiter{run_arguments("k", with_limits({"--wait-timeout", "1m"}), {"true"}),
                       {.url = proxy.url()}};
        EXPECT_TRUE(poll_until([&] { return proxy.calls() > 2; }, std::chrono::seconds{20}));
        EXPECT_EQ(kunci_on(proxy.url(), {"break", "k", "--yes"}).exit_code, 0);
        EXPECT_EQ(waiter.exit_code(), 0) << waiter.err();
        EXPECT_EQ(proxy.server().cli({"EXISTS", "lock:k"}), "0");
    }
}

TEST(CheckedScripts, fail_a_shared_job_and_name_the_way_out) {
    const ScriptCheckingProxy proxy{ScriptRule::keys_by_index};
    const Result result = kunci_on(proxy.url(), run_arguments("k", {"--shared"}, {"echo", "ran"}));
    EXPECT_EQ(result.exit_code, 69);
    EXPECT_EQ(result.out, "");
    for (const char* words : {"KEYS array", "script_check_enable", "without --shared"})
        EXPECT_PRED2(contains, result.err, words);
    EXPECT_EQ(proxy.server().cli({"DBSIZE"}), "0");
}

TEST(CheckedScripts, are_two_warnings_of_the_doctor) {
    const ScriptCheckingProxy proxy{ScriptRule::keys_by_index};
    const Diagnosis diagnosis = diagnose(proxy.url());
    EXPECT_EQ(diagnosis.exit_code, 0) << diagnosis.text;
    EXPECT_EQ(diagnosis.grade("scripts"), "");
    EXPECT_EQ(diagnosis.grade("locks"), "ok");
    EXPECT_FALSE(contains(diagnosis.found("locks"), "shared"));
    for (const char* check : {"queue", "sharing"}) {
        EXPECT_EQ(diagnosis.grade(check), "warn");
        EXPECT_PRED2(contains, diagnosis.found(check), "KEYS array");
        EXPECT_PRED2(contains, diagnosis.advice(check), "script_check_enable");
    }
    EXPECT_EQ(proxy.server().cli({"DBSIZE"}), "0");
}

TEST(BarredCommand, of_fencing_is_named_by_the_doctor_and_a_job_does_without) {
    const StandIn::Answers own_clock{{"TIME", Reply::array({Reply::string("0"), Reply::string("0")})}};
    const StandIn proxy{own_clock, {"--rename-command", "TIME", ""}};
    const Diagnosis diagnosis = diagnose(proxy.url());
    EXPECT_EQ(diagnosis.grade("locks"), "bad") << diagnosis.text;
    EXPECT_PRED2(contains, diagnosis.found("locks"), "scripts cannot use: time");
    EXPECT_PRED2(contains, diagnosis.advice("locks"), "--no-fencing");
    EXPECT_EQ(proxy.real_server().cli({"DBSIZE"}), "0");

    const Result fenced = kunci_on(proxy.url(), run_arguments("k", {}, {"true"}));
    EXPECT_EQ(fenced.exit_code, 69);
    EXPECT_PRED2(contains, fenced.err, "--no-fencing");
    EXPECT_EQ(kunci_on(proxy.url(), run_arguments("k", {"--no-fencing"}, {"true"})).exit_code, 0);
}

TEST(BarredCommand, of_the_queue_is_named_by_the_doctor) {
    const RedisServer server{{"--rename-command", "ZADD", ""}};
    const Diagnosis diagnosis = diagnose(server);
    EXPECT_EQ(diagnosis.exit_code, 0) << diagnosis.text;
    for (const char* check : {"queue", "sharing"})
        EXPECT_PRED2(contains, diagnosis.found(check), "scripts cannot use: zadd)");
    EXPECT_EQ(server.cli({"DBSIZE"}), "0");
}

}  // namespace kunci::test::refused_scripts
