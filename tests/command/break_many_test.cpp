// `kunci break` for several keys, a prefix or a label, and its options for the notice and a dry run.
#include <kunci/hiredis.hpp>

#include "fixtures.hpp"
#include "program.hpp"
#include "support/locks_on_redis.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"

#include <gtest/gtest.h>
#include <signal.h>

#include <chrono>
#include <cstddef>
#include <map>
#include <string>

namespace kunci::test::break_many {

using namespace std::chrono_literals;

class BreakMany : public ::testing::Test {
  protected:
    BreakMany() {
        for (const char* key : {"job:1", "job:2", "mail"})
            static_cast<void>(locks_.acquire(key, {.ttl = 1h, .label = std::string{"web-3:"} + key}));
        static_cast<void>(locks_.acquire("job:3", {.ttl = 1h, .label = "web-30:1"}));
        server_.command({"SET", "lock:job:foreign", "another's", "EX", "600"});
        server_.command({"SET", "lock:job:daily@last-run", "{}"});
    }

    /// Returns the names of all keys, sorted.
    [[nodiscard]] std::string keys() const {
        const char* script =
            "local keys = redis.call('keys', '*') table.sort(keys) return table.concat(keys, ' "
            "'):gsub('lock:', '')";
        return server_.command({"EVAL", script, "0"}).text();
    }
    [[nodiscard]] Result break_at_once(Arguments arguments) const {
        arguments.insert(arguments.begin(), {"break", "--yes", "--notice=0"});
        return kunci_on(server_, arguments);
    }

    const std::string all_keys_ = "job:1 job:2 job:3 job:daily@last-run job:foreign mail";
    const RedisServer server_;
    Locks locks_ = client(server_);
};

TEST_F(BreakMany, frees_the_locks_of_a_dead_host) {
    const Result result = kunci_on(server_, {"break", "--label-prefix", "web-3:", "--yes", "--notice=10ms"});
    EXPECT_EQ(result.exit_code, 0) << result.err;
    expect_cells(result.out, "job:2", {{"HOLDER", "web-3:job:2"}, {"STATE", "held"}});
    EXPECT_PRED2(contains, result.out, "\nbroke 3 of 3 locks at 127.0.0.1:");
    EXPECT_PRED2(contains, result.err, "--notice lease");
    EXPECT_EQ(keys(), "job:3 job:daily@last-run job:foreign");
}

TEST_F(BreakMany, leaves_the_record_of_run_every_to_a_break_of_that_one_key) {
    static_cast<void>(locks_.acquire("digest@kunci-next-run", {.ttl = 1h}));
    EXPECT_FALSE(contains(kunci_on(server_, {"status"}).out, "digest@"));
    EXPECT_EQ(break_at_once({"--all"}).exit_code, 0);
    EXPECT_EQ(server_.cli({"EXISTS", "lock:digest@kunci-next-run"}), "1");
    const std::size_t writes = server_.executed("set");
    const Result result = kunci_on(server_, {"break", "digest@kunci-next-run", "--yes"});
    EXPECT_EQ(result.err, "");
    EXPECT_PRED2(contains, result.out, "a run is requested");
    EXPECT_EQ(server_.executed("set"), writes + 1) << "only the request: nobody would hear a notice";
    EXPECT_EQ(server_.cli({"EXISTS", "lock:digest@kunci-next-run"}), "0");
}

TEST_F(BreakMany, leaves_it_to_a_single_break_to_request_a_run_while_the_record_is_lost) {
    static_cast<void>(break_at_once({"digest@kunci-next-run", "other@kunci-next-run"}));
    EXPECT_EQ(server_.cli({"EXISTS", "lock:digest@kunci-run-now"}), "0");
    EXPECT_PRED2(contains, kunci_on(server_, {"break", "digest@kunci-next-run", "--yes"}).out,
                 "a run is requested");
    EXPECT_EQ(server_.cli({"EXISTS", "lock:digest@kunci-run-now"}), "1");
}

TEST_F(BreakMany, spares_foreign_keys_and_records) {
    EXPECT_PRED2(contains, break_at_once({"--prefix", "job:"}).out,
                 "spared 1 key of other programs or of --once-per: job:foreign\n");
    EXPECT_EQ(keys(), "job:daily@last-run job:foreign mail");
    EXPECT_EQ(break_at_once({"--all"}).exit_code, 0);
    EXPECT_EQ(break_at_once({"job:foreign", "job:daily@last-run"}).exit_code, 1);
    EXPECT_EQ(keys(), "job:daily@last-run job:foreign");
    const Result none = kunci_on(server_, {"break", "--all"});
    EXPECT_EQ(none.exit_code, 0) << "there is nothing to ask";
    EXPECT_PRED2(contains, none.out, "broke 0 of 0 locks");
}

TEST_F(BreakMany, gives_each_key_its_result_in_json) {
    const auto results_of = [](const Result& result) {
        std::map<std::string, std::string> results;
        const nlohmann::json document = result.document();
        for (const auto& each : document["locks"]) results[each["key"]] = each["result"];
        return results;
    };
    using Results = std::map<std::string, std::string>;
    const Result dry =
        kunci_on(server_, {"break", "job:1", "job:3", "--label", "web-30:1", "--dry-run", "--json"});
    EXPECT_EQ(results_of(dry), (Results{{"job:1", "other_holder"}, {"job:3", "selected"}}));
    EXPECT_EQ(keys(), all_keys_);
    const Result result = break_at_once({"lock:job:1", "mail", "gone", "job:foreign", "--json"});
    EXPECT_EQ(
        results_of(result),
        (Results{{"job:1", "broken"}, {"mail", "broken"}, {"gone", "was_free"}, {"job:foreign", "spared"}}));
    EXPECT_EQ(result.exit_code, 1);
}

TEST_F(BreakMany, changes_nothing_in_a_dry_run_or_without_consent) {
    const Result dry = kunci_on(server_, {"break", "--all", "--dry-run"});
    EXPECT_EQ(dry.exit_code, 0);
    EXPECT_PRED2(contains, dry.out, "would break 4 locks");
    for (const char* key : {"mail", "job:daily@last-run"})
        EXPECT_EQ(kunci_on(server_, {"break", key, "--yes", "--dry-run", "--json"}).document()["broken"],
                  false);
    EXPECT_EQ(kunci_on(server_, {"break", "--all"}).exit_code, 64);
    const PseudoTerminal terminal;
    terminal.type("n\n");
    EXPECT_EQ(Program({"break", "--all", "--operation-timeout=10s"},
                      {.url = server_.url(), .input = terminal.path()})
                  .exit_code(),
              1);
    EXPECT_EQ(keys(), all_keys_);
}

TEST_F(BreakMany, spares_a_holder_that_has_come_during_the_question) {
    const PseudoTerminal terminal;
    Program breaker{{"break", "--prefix=job:", "--notice=0", "--operation-timeout=10s"},
                    {.url = server_.url(), .input = terminal.path()}};
    ASSERT_TRUE(poll_until([&] { return contains(breaker.err(), "Break 3 locks at 127.0.0.1:"); }, 60s));
    server_.command({"DEL", "lock:job:2"});
    for (const char* key : {"job:2", "job:4"}) static_cast<void>(locks_.acquire(key, {.ttl = 1h}));
    terminal.type("y\n");
    EXPECT_EQ(breaker.exit_code(), 1);
    EXPECT_PRED2(contains, breaker.out(),
                 "job:2: not broken: it has changed hands in the meantime\nbroke 2 of 3");
    EXPECT_EQ(keys(), "job:2 job:4 job:daily@last-run job:foreign mail");
}

TEST_F(BreakMany, takes_yes_for_an_answer_and_nothing_else) {
    const auto is_broken_after = [this](const char* answer) {
        server_.command({"SET", "lock:asked", std::string(32, 'a'), "EX", "600"});
        const PseudoTerminal terminal;
        terminal.type(answer);
        const Result result =
            result_of(Program{{"break", "--prefix=asked", "--notice=0", "--operation-timeout=10s"},
                              {.url = server_.url(), .input = terminal.path()}});
        const bool is_broken = server_.cli({"EXISTS", "lock:asked"}) == "0";
        EXPECT_EQ(result.exit_code, is_broken ? 0 : 1) << result.err;
        return is_broken;
    };
    for (const char* answer : {"Y\n", "yes\n", "YES\n", " Yes \n"})
        EXPECT_TRUE(is_broken_after(answer)) << answer;
    for (const char* answer : {"\n", "no\n", "yesterday\n", "yes, but\n", "y n\n"})
        EXPECT_FALSE(is_broken_after(answer)) << answer;
}

TEST_F(BreakMany, says_that_nothing_matches) {
    for (const Arguments& each : {Arguments{"--label-prefix", "web-4:"}, Arguments{"--prefix", "jobs"},
                                  Arguments{"gone", "--json", "--", "lost"}}) {
        const Result result = break_at_once(each);
        EXPECT_EQ(result.exit_code, 0);
        EXPECT_EQ(result.err, "kunci: no lock matches under the key prefix \"lock:\"\n");
    }
    EXPECT_EQ(keys(), all_keys_);
    EXPECT_FALSE(contains(break_at_once({"--all"}).err, "no lock matches"));
}

TEST_F(BreakMany, names_the_locks_that_an_interrupted_break_by_label_has_left_taken) {
    static_cast<void>(locks_.acquire("pool", {.ttl = 1h, .limit = 3, .label = "web-3:pool"}));
    const Arguments by_label{"break", "--label-prefix", "web-3:", "--yes", "--notice", "lease"};
    {
        PseudoTerminal terminal;
        Arguments unhurried_break = by_label;
        unhurried_break.emplace_back("--operation-timeout=10s");
        const Program breaker = terminal.run(server_.url(), unhurried_break);
        ASSERT_TRUE(poll_until([&] { return contains(terminal.shown(), "the notice ends in "); }, 60s));
        ::kill(breaker.pid(), SIGKILL);
    }
    const Result again = kunci_on(server_, by_label);
    EXPECT_EQ(again.exit_code, 0);
    EXPECT_PRED2(contains, again.err, "no lock matches");
    EXPECT_PRED2(contains, again.err,
                 "still running for 4 locks: job:1, job:2, mail, ...; --label 'being broken'");
    EXPECT_PRED2(contains, break_at_once({"--prefix=ma", "--label=web-3:mail"}).err, "for 1 lock: mail;");
    const Result shared = kunci_on(server_, {"break", "--prefix=pool", "--yes"});
    EXPECT_PRED2(contains, shared.out, "the notice of an earlier break is still running");
    EXPECT_PRED2(contains, break_at_once({"--label=being broken"}).out, "broke 4 of 4 locks");
    EXPECT_EQ(keys(), "job:3 job:daily@last-run job:foreign");
}

TEST(BreakManyOfRedlock, asks_for_the_server_that_was_left_out) {
    ThreeServers servers;
    const std::string two = servers[0].url() + ' ' + servers[1].url();
    for (const Arguments& each : {Arguments{"break", "--all", "--yes"}, Arguments{"break", "k", "--yes"},
                                  Arguments{"status"}, run_arguments("k", {}, {"true"})}) {
        const Result result = kunci_on(two, each);
        EXPECT_EQ(result.exit_code, 64);
        EXPECT_PRED2(contains, result.err, "name all servers, also those that are down");
    }
}

TEST_F(BreakMany, refuses_what_an_unset_variable_leaves) {
    for (const Arguments& each :
         {Arguments{}, Arguments{"--prefix="}, Arguments{"--prefix", ""}, Arguments{"--prefix"},
          Arguments{"--prefix", "--all"}, Arguments{"--label=", "--prefix=job:"},
          Arguments{"--label-prefix", ""}, Arguments{"--all="}, Arguments{"--all", "--key-prefix="},
          Arguments{"--all", "mail"}, Arguments{"mail", ""}, Arguments{"mail", "--prefix=job:"}})
        EXPECT_EQ(break_at_once(each).exit_code, 64) << ::testing::PrintToString(each);
    EXPECT_EQ(kunci_on(server_, {"status", "--prefix="}).exit_code, 64);
    EXPECT_EQ(keys(), all_keys_);
}

TEST_F(BreakMany, takes_no_word_for_a_key_that_may_belong_to_an_option) {
    for (const Arguments& each :
         {Arguments{"break", "mail", "--yes", "false"}, Arguments{"break", "--yes", "no", "mail"},
          Arguments{"break", "mail", "-y", "--notice", "1m", "30s"},
          Arguments{"break", "mail", "-y", "--redis", server_.url(), "redis://:sesame@127.0.0.1:1"}}) {
        const Result result = kunci_on(server_, each);
        EXPECT_EQ(result.exit_code, 64);
        EXPECT_PRED2(contains, result.err, "may be a key, or belong to");
        EXPECT_FALSE(contains(result.err, "sesame"));
    }
    EXPECT_EQ(keys(), all_keys_);
    EXPECT_EQ(kunci_on(server_, {"break", "--notice=0", "--yes", "--", "no", "mail"}).exit_code, 0);
}

TEST_F(BreakMany, reads_the_locks_again_after_silence) {
    Relay relay{server_.port()};
    relay.drop_replies(1);
    const Result result = result_of(Program{{"break", "job:1", "job:2", "--dry-run"}, {.url = relay.url()}});
    EXPECT_EQ(result.exit_code, 0) << result.err;
    expect_cells(result.out, "job:1", {{"STATE", "held"}});
}

TEST(BreakManyOfRedlock, may_leave_stale_keys_which_hide_no_held_lock_from_status) {
    ThreeServers servers;
    const std::string token(32, 'a');
    servers[0].command(
        {"EVAL", "for i = 1, 150 do redis.call('set', 'lock:a' .. i, ARGV[1], 'ex', 600) end", "0", token});
    for (const std::size_t each : {1U, 2U}) servers[each].command({"SET", "lock:z", token, "EX", "600"});
    const Result result = kunci_on(servers.urls(), {"status"});
    expect_cells(result.out, "z", {{"STATE", "held"}});
    EXPECT_EQ(result.err, "");
}

TEST_F(BreakMany, shows_its_progress_and_leaves_nothing_stuck_if_it_is_interrupted) {
    PseudoTerminal terminal;
    Program breaker = terminal.run(
        server_.url(), {"break", "--all", "--yes", "--notice", "lease", "--operation-timeout=10s"});
    ASSERT_TRUE(poll_until([&] { return contains(terminal.shown(), "the notice ends in "); }, 60s));
    ::kill(breaker.pid(), SIGKILL);
    for (const char* key : {"lock:job:1", "lock:mail"}) {
        EXPECT_PRED2(contains, server_.cli({"GET", key}), "/being broken");
        EXPECT_NEAR(static_cast<double>(server_.command({"TTL", key}).integer()), 3500, 101);
    }
    for (const char* selection : {"mail", "--all"}) {
        const Result again = kunci_on(server_, {"break", selection, "--yes"});
        EXPECT_EQ(again.exit_code, 1);
        EXPECT_PRED2(contains, again.out + again.err,
                     "an earlier break is still running; --notice 0 ends it");
    }
}

TEST_F(BreakMany, warns_before_it_takes_a_semaphore_from_all_its_holders) {
    const LockToken dead = locks_.acquire("pool", {.ttl = 1h, .limit = 3, .label = "dead"});
    const LockToken alive = locks_.acquire("pool", {.ttl = 1h, .limit = 3, .label = "alive"});
    const PseudoTerminal terminal;
    terminal.type("n\n");
    EXPECT_PRED2(contains,
                 result_of(Program{{"break", "pool", "--operation-timeout=10s"},
                                   {.url = server_.url(), .input = terminal.path()}})
                     .err,
                 "All 2 holders lose it, also those that still work; with --label");
    expect_cells(break_at_once({"pool", "--label", "dead"}).out, "pool", {{"PERMITS TO BREAK", "1 of 2"}});
    EXPECT_FALSE(locks_.refresh(dead, 1h));
    EXPECT_TRUE(locks_.refresh(alive, 1h));
}

TEST_F(BreakMany, is_pointed_to_by_what_people_type_first) {
    for (const char* subcommand : {"status", "break"})
        EXPECT_PRED2(contains, kunci_on(server_, {subcommand, "job*"}).err,
                     std::string{"use kunci "} + subcommand + " --prefix");
    EXPECT_PRED2(contains, break_at_once({"--prefix", "job*"}).err, "not a pattern");
    EXPECT_PRED2(contains, break_at_once({"--prefix", "lock:job"}).err, "leave out lock:");
    EXPECT_PRED2(contains, break_at_once({"--label", "web-3"}).err, "--label-prefix");
    EXPECT_PRED2(contains, kunci_on(server_, {"unlock", "mail"}).err, "did you mean break?");
    EXPECT_PRED2(contains, kunci_on(server_, {"release", "mail"}).err, "use kunci break");
    EXPECT_EQ(kunci_on(server_, {"status", "--prefix", "ma", "--json"}).document()["locks"].size(), 1U);
    EXPECT_EQ(keys(), all_keys_);
}

}  // namespace kunci::test::break_many
