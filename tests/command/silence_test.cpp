// `kunci` with default timeouts, while a server does not answer for a time.
#include "fixtures.hpp"
#include "program.hpp"
#include "support/cluster_node.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"
#include "support/reserved_port.hpp"
#include "support/sentinel_group.hpp"
#include "support/temporary_directory.hpp"

#include <gtest/gtest.h>
#include <signal.h>

#include <chrono>
#include <cstddef>
#include <fstream>
#include <string>
#include <utility>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// Less than the 10 s for which kunci tries again.
constexpr std::chrono::seconds sooner{9};

class Silence : public ::testing::Test {
  protected:
    static std::string address_of(int port) { return "127.0.0.1:" + std::to_string(port); }
    static std::string url_of(const ReservedPort& dead) { return "redis://" + address_of(dead.number()); }

    [[nodiscard]] Program start(const Arguments& arguments) const { return Program{arguments, {.url = url}}; }
    [[nodiscard]] Program fire(const Arguments& options = {}) const {
        return start(run_arguments("job", options, {"echo", "ran"}));
    }
    /// The job prints "ran", and ends after `end_job`.
    [[nodiscard]] Program start_job(const Arguments& options = {}) const {
        return start(run_arguments(
            "job", options,
            {"sh", "-c", R"(echo ran; until [ -e "$0" ]; do sleep 0.01; done)", directory.file("done")}));
    }
    void end_job() const { std::ofstream{directory.file("done")}.close(); }

    void lose(Relay::Way way) {
        connections_before = relay.accepted();
        relay.drop(way);
    }
    /// Waits until kunci has made so many connections since `lose`. It makes one after each that has stayed silent.
    void await_connections(std::size_t count) const {
        ASSERT_TRUE(poll_until([&] { return relay.accepted() >= connections_before + count; }, 30s));
    }
    /// Starts kunci while the relay loses what goes `way`, and heals the relay when the first try has failed.
    [[nodiscard]] Result after_loss(Relay::Way way, const Arguments& arguments) {
        lose(way);
        Program program = start(arguments);
        await_connections(2);
        relay.heal();
        return result_of(std::move(program));
    }
    void expect_run(const Result& result) const {
        EXPECT_EQ(result.exit_code, 0);
        EXPECT_EQ(result.out, "ran\n");
        EXPECT_EQ(result.err, "");
        EXPECT_EQ(server.command({"EXISTS", "lock:job"}).integer(), 0);
    }

    const RedisServer server;
    Relay relay{server.port(), false};
    std::string url = relay.url();
    std::size_t connections_before = 0;
    const TemporaryDirectory directory;
    const Arguments echo = run_arguments("job", {}, {"echo", "ran"});
};

TEST_F(Silence, of_a_login_does_not_cost_the_job) {
    server.command({"ACL", "SETUSER", "app", "on", ">sesame", "+@all", "~*", "&*"});
    url = "redis://app:sesame@" + address_of(relay.port());
    expect_run(after_loss(Relay::Way::both, echo));
}

TEST_F(Silence, after_a_lost_acquire_does_not_cost_the_job) {
    expect_run(after_loss(Relay::Way::to_server, echo));
}

TEST_F(Silence, well_within_hold_at_least_does_not_cost_the_job) {
    const Result result =
        after_loss(Relay::Way::both, run_arguments("job", {"--hold-at-least", "1m"}, {"echo", "ran"}));
    EXPECT_EQ(result.out + result.err, "ran\n");
}

TEST_F(Silence, that_outlasts_hold_at_least_does_not_run_the_job_again) {
    const Arguments job = run_arguments("job", {"--hold-at-least", "3500ms"}, {"echo", "ran"});
    lose(Relay::Way::both);
    Program cut_off = start(job);
    await_connections(1);
    EXPECT_EQ(kunci_on(server, job).out, "ran\n");
    ASSERT_TRUE(poll_until([&] { return server.command({"EXISTS", "lock:job"}).integer() == 0; }, 30s));
    relay.heal();
    EXPECT_EQ(cut_off.exit_code(), 69);
    EXPECT_EQ(cut_off.out(), "");
}

TEST_F(Silence, that_outlasts_the_period_of_once_per_does_not_run_the_job_again) {
    const Arguments job = run_arguments("job", {"--once-per", "1s"}, {"echo", "ran"});
    lose(Relay::Way::both);
    Program cut_off = start(job);
    await_connections(1);
    EXPECT_EQ(kunci_on(server, job).out, "ran\n");
    await_connections(2);
    relay.heal();
    EXPECT_EQ(cut_off.exit_code(), 75);
    EXPECT_EQ(cut_off.out(), "");
}

TEST_F(Silence, after_a_lost_grant_does_not_cost_the_job) {
    expect_run(result_of(fire()));  // the server has the scripts now
    expect_run(after_loss(Relay::Way::to_client, echo));
}

TEST_F(Silence, does_not_hide_another_holder) {
    server.command({"SET", "lock:job", "somebody", "PX", "600000"});
    const Result result = after_loss(Relay::Way::to_client, echo);
    EXPECT_EQ(result.exit_code, 75);
    EXPECT_EQ(result.out + result.err, "");
}

TEST_F(Silence, does_not_hide_a_holder_with_the_same_label) {
    DistributedLock locks{HiredisConnection{server.url()}, {.label = "backup"}};
    const LockGuard other = locks.lock("job", {.ttl = 1h, .wait_timeout = 30s});
    const Result result =
        after_loss(Relay::Way::to_client, run_arguments("job", {"--label", "backup"}, {"echo", "ran"}));
    EXPECT_EQ(result.exit_code, 75);
    EXPECT_EQ(result.out + result.err, "");
}

TEST_F(Silence, about_the_record_of_once_per_lets_the_job_run_once) {
    relay.drop_replies(1, "EVAL");
    expect_run(result_of(fire({"--once-per", "1h"})));
    EXPECT_EQ(fire({"--once-per", "1h"}).exit_code(), 75);
}

TEST_F(Silence, of_one_server_of_a_quorum_is_outlasted_while_another_is_down) {
    const ReservedPort dead;
    const RedisServer third;
    url = url_of(dead) + ' ' + relay.url() + ' ' + third.url();
    expect_run(
        after_loss(Relay::Way::to_client, run_arguments("job", {"--once-per", "1h"}, {"echo", "ran"})));
}

TEST_F(Silence, of_the_only_sentinel_does_not_cost_the_job) {
    const Sentinel sentinel;
    sentinel.command({"SENTINEL", "MONITOR", "main", "127.0.0.1", std::to_string(server.port()), "1"});
    relay.lead_to(sentinel.port());
    url = "redis+sentinel://" + address_of(relay.port()) + "/main";
    expect_run(after_loss(Relay::Way::both, echo));
}

TEST_F(Silence, of_the_only_seed_of_a_cluster_does_not_cost_the_job) {
    const ClusterNode node{{"--cluster-announce-ip", "127.0.0.1"}};
    node.command({"CLUSTER", "ADDSLOTSRANGE", "0", "16383"});
    ASSERT_TRUE(poll_until([&] { return node.serves_keys(); }, 30s));
    relay.lead_to(node.port());
    url = "redis+cluster://" + address_of(relay.port());
    expect_run(after_loss(Relay::Way::both, echo));
}

TEST_F(Silence, after_the_job_does_not_keep_the_lock_or_lose_the_record) {
    const Arguments options{"--once-per", "1h", "--retry-failed"};
    Program program = start_job(options);
    static_cast<void>(program.line("ran"));
    lose(Relay::Way::to_server);
    end_job();
    await_connections(4);
    relay.heal();
    expect_run(result_of(std::move(program)));
    EXPECT_EQ(fire(options).exit_code(), 75);
}

TEST_F(Silence, after_a_release_that_was_executed_is_no_loss_of_the_lock) {
    expect_run(result_of(fire()));  // the server has the scripts now
    Program program = start_job({"--warn-after", "unlimited"});
    static_cast<void>(program.line("ran"));
    lose(Relay::Way::to_client);
    end_job();
    await_connections(2);
    relay.heal();
    expect_run(result_of(std::move(program)));
}

TEST_F(Silence, is_outlasted_by_status_release_and_break) {
    server.command({"MSET", "lock:a", "token-a", "lock:b", "token-b"});
    for (const Arguments& arguments :
         {Arguments{"status"}, Arguments{"status", "a"}, Arguments{"release", "a", "--token", "token-a"},
          Arguments{"break", "b", "--yes"}}) {
        const Result result = after_loss(Relay::Way::to_server, arguments);
        EXPECT_EQ(result.exit_code, 0) << arguments.front() << ": " << result.err;
    }
    EXPECT_EQ(server.command({"EXISTS", "lock:a", "lock:b"}).integer(), 0);
}

TEST_F(Silence, that_lasts_ends_the_run_after_ten_seconds_in_all) {
    lose(Relay::Way::both);
    const auto begun = std::chrono::steady_clock::now();
    const Result result = result_of(fire({"--once-per", "1h"}));
    const auto took = std::chrono::steady_clock::now() - begun;
    EXPECT_EQ(result.exit_code, 69);
    EXPECT_PRED2(contains, result.err, "no answer");
    EXPECT_TRUE(took >= 10s && took < 10s + sooner);
}

TEST_F(Silence, is_not_outlasted_against_a_short_timeout) {
    lose(Relay::Way::both);
    for (const char* option : {"--operation-timeout", "--wait-timeout"})
        EXPECT_EQ(fire({option, "200ms"}).exit_code(sooner), 69) << option;
}

TEST_F(Silence, is_not_outlasted_against_a_long_operation_timeout) {
    lose(Relay::Way::both);
    const std::string timeout = "--operation-timeout=1100ms";
    Program running = fire({timeout});
    Program showing = start({"status", timeout});
    Program releasing = start({"release", "job", "--token", "any", timeout});
    Program breaking = start({"break", "job", "--yes", timeout});
    for (Program* each : {&running, &showing, &releasing, &breaking}) EXPECT_EQ(each->exit_code(sooner), 69);
}

TEST_F(Silence, is_not_outlasted_against_a_signal) {
    Program finished = start_job({"--warn-after", "unlimited"});
    static_cast<void>(finished.line("ran"));
    lose(Relay::Way::both);
    end_job();
    await_connections(1);
    ::kill(finished.pid(), SIGTERM);
    EXPECT_EQ(finished.exit_code(6s), 0);

    lose(Relay::Way::both);
    Program waiting = fire();
    await_connections(2);
    ::kill(waiting.pid(), SIGTERM);
    EXPECT_EQ(waiting.exit_code(6s), 128 + SIGTERM);
}

TEST_F(Silence, after_a_signal_has_ended_the_job_is_not_outlasted) {
    Program program = start_job();
    static_cast<void>(program.line("ran"));
    lose(Relay::Way::both);
    ::kill(program.pid(), SIGTERM);
    EXPECT_EQ(program.exit_code(sooner), 128 + SIGTERM);
}

TEST_F(Silence, is_not_seen_in_a_refused_connection_or_a_wrong_password) {
    const ReservedPort first;
    const ReservedPort second;
    const std::string dead = address_of(first.number()) + ',' + address_of(second.number());
    lose(Relay::Way::both);
    for (const std::string& each :
         {url_of(first), "redis+sentinel://" + dead + "/main", "redis+cluster://" + dead,
          relay.url() + ' ' + url_of(first) + ' ' + url_of(second),
          "redis://nobody:wrong@" + address_of(server.port())}) {
        url = each;
        EXPECT_EQ(fire().exit_code(sooner), 69) << url;
    }
}

}  // namespace
}  // namespace kunci::test
