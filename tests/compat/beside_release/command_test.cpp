#include "both_versions.hpp"
#include "command/fixtures.hpp"
#include "command/program.hpp"

#include <nlohmann/json.hpp>

#include <chrono>
#include <iostream>
#include <string>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// How each record begins.
const std::string record_head = R"(\{"version":\d+,"written_at":\d{13},"ttl_ms":\d+,)";

Program start_kunci(Version version, const std::string& urls, Arguments arguments) {
    arguments.insert(arguments.begin(), {"--operation-timeout", "20s"});
    const std::string program =
        version == Version::tree ? command_path : built_file(KUNCI_COMMAND_OF_RELEASE);
    return Program{arguments, {.url = urls, .program = program}};
}

/// Returns what `kunci status --json` tells of all locks and jobs.
nlohmann::json status_by(Version version, const std::string& urls) {
    const Result result = result_of(start_kunci(version, urls, {"status", "--json"}));
    EXPECT_EQ(result.exit_code, 0) << result.err;
    return result.document();
}

/// Runs an hourly job that ends with `code`, and returns the exit code of kunci.
int fire(Version version, const std::string& urls, int code, Arguments options = {}) {
    options.insert(options.end(),
                   {"--once-per", "1h", "--ttl", "1h", "--label", "web-3", "--wait-timeout", "20s"});
    const Result result = result_of(start_kunci(
        version, urls, run_arguments("k", options, {"sh", "-c", "exit " + std::to_string(code)})));
    std::cerr << result.err;
    return result.exit_code;
}

TEST_P(Sharing, a_job_runs_once_per_period) {
    constexpr int skipped = 75;
    EXPECT_EQ(fire(GetParam().one, urls_, 0), 0);
    EXPECT_EQ(fire(GetParam().other, urls_, 0, {"--retry-failed"}), skipped);
    clock_.step(1h);
    EXPECT_EQ(fire(GetParam().other, urls_, 5), 5);
    EXPECT_EQ(fire(GetParam().one, urls_, 0), skipped);
    EXPECT_EQ(fire(GetParam().one, urls_, 0, {"--retry-failed"}), 0);
}

TEST_P(Formats, the_last_run_is_a_record) {
    EXPECT_EQ(fire(GetParam().one, urls_, 5), 5);
    EXPECT_TRUE(matches(redis({"GET", "lock:k@last-run"}),
                        record_head + R"("runs":\[\{"period_ms":3600000,"id":"\w+","holder":"web-3",)"
                                      R"("began_at":\d{13},"next_at":\d{13},"exit_code":5\}\]\})"));
    const nlohmann::json job = status_by(GetParam().other, urls_).at("jobs").at(0);
    EXPECT_EQ(job.at("key"), "k");
    EXPECT_EQ(job.at("once_per").at(0).at("exit_code"), 5);
}

TEST_P(Formats, the_command_shows_the_next_run_of_a_periodic_job_and_a_request) {
    const auto next_run = [&] {
        const nlohmann::json status = status_by(GetParam().other, urls_);
        EXPECT_EQ(status.at("locks").size(), 0U);
        return nlohmann::json(status.at("run_every_jobs").at(0).at("run_every"));
    };
    EXPECT_EQ(one_.ask("job k period=3600"), "ran");
    EXPECT_EQ(next_run().at("holder"), "web-1");
    EXPECT_EQ(next_run().at("requested"), false);
    EXPECT_EQ(start_kunci(GetParam().one, urls_, {"break", "k@kunci-next-run", "--yes"}).exit_code(), 0);
    EXPECT_EQ(next_run().at("requested"), true);
}

// 1.0.0 wrote one beside the record of each run: in UTC for periods of up to an hour, and else in local time.
TEST(TimeSlots, that_an_older_release_has_stored_are_no_locks) {
    const RedisServer server;
    const std::string mark = "see-last-run/0123456789abcdef0123456789abcdef";
    const Arguments slots{"lock:k@2027-01-05T09:00:00Z", "lock:k@2027-01-05T00:00:00"};
    for (const std::string& slot : slots) server.command({"SET", slot, mark, "EX", "90000"});
    EXPECT_EQ(fire(Version::tree, server.url(), 0), 0);
    EXPECT_EQ(status_by(Version::tree, server.url()).at("locks").size(), 0U);
    EXPECT_EQ(Party(Version::tree, server.url(), "web-1").ask("list k"), "end");
    EXPECT_EQ(
        start_kunci(Version::tree, server.url(), {"break", "--all", "--notice", "0", "--yes"}).exit_code(),
        0);
    for (const std::string& slot : slots) EXPECT_EQ(server.cli({"GET", slot}), mark);
}

TEST_P(Formats, the_history_has_the_durations_the_holder_and_what_it_has_left_over) {
    const auto history_is = [&](const std::string& rest) {
        return matches(redis({"GET", "history:{lock:k}"}), record_head + rest + R"(\})");
    };
    // The command gives up on its history if the server is slow, so it may take more than three runs.
    const std::string runs = R"("runs":\[(\{"took_ms":\d+\},?){3}\])";
    const auto has_three_runs = [&]() -> bool {
        EXPECT_EQ(start_kunci(GetParam().one, urls_, run_arguments("k", {}, {"true"})).exit_code(), 0);
        return history_is(runs);
    };
    ASSERT_TRUE(poll_until(has_three_runs, 60s));

    std::string pid;
    nlohmann::json lock;
    const auto names_leftover = [&] {
        Program run =
            start_kunci(GetParam().one, urls_, run_arguments("k", {}, {"sh", "-c", "sleep 600 & echo $!"}));
        pid = run.line("");
        const std::string holder =
            std::to_string(std::stoll(digest_of(redis({"GET", "lock:k"})).substr(0, 8), nullptr, 16));
        const std::string expected = R"("holder":)" + holder +
                                     R"(,"kind":"job","since_at":\d{13},"leftover_id":)" + pid +
                                     R"(,"leftover_name":"sleep",)" + runs;
        const bool is_named = poll_until([&]() -> bool { return history_is(expected); }, longest_wait);
        lock = status_by(GetParam().other, urls_).at("locks").at(0);
        run.process().terminate();
        return is_named;
    };
    ASSERT_TRUE(poll_until(names_leftover, 60s)) << redis({"GET", "history:{lock:k}"});
    EXPECT_EQ(lock.at("held_ms_is"), "exact");
    EXPECT_TRUE(lock.at("usual_ms").is_number());
    EXPECT_EQ(lock.at("kept_by"), (nlohmann::json{{"pid", std::stoi(pid)}, {"name", "sleep"}}));
}

TEST_P(Formats, the_command_shows_releases_and_breaks_a_group) {
    const auto exit_code_of = [&](const Arguments& arguments) {
        return start_kunci(GetParam().other, urls_, arguments).exit_code();
    };
    const std::string token = one_.ask("lock k limit=2");
    ASSERT_TRUE(other_.locks("k limit=2"));
    const nlohmann::json lock = status_by(GetParam().other, urls_).at("locks").at(0);
    EXPECT_EQ(lock.at("limit"), 2);
    EXPECT_EQ(lock.at("holder_count"), 2);
    EXPECT_EQ(exit_code_of(run_arguments("k", {"--shared"}, {"true"})), 75);
    EXPECT_EQ(exit_code_of({"release", "k", "--token", token}), 0);
    ASSERT_TRUE(one_.locks("k limit=2"));
    EXPECT_EQ(exit_code_of({"break", "k", "--notice", "0", "--yes"}), 0);
    EXPECT_EQ(redis({"EXISTS", "lock:k"}), "0");
}

}  // namespace
}  // namespace kunci::test
