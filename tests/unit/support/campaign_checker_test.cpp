// The checker of the campaign finds what it is there to find: each rule is broken here by hand.
#include "stress/campaign/checker.hpp"
#include "stress/campaign/fencing.hpp"
#include "stress/campaign/neighbour_rule.hpp"
#include "stress/campaign/server_record.hpp"
#include "stress/campaign/service.hpp"
#include "stress/campaign/story.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace kunci::campaign {
namespace {

constexpr std::int64_t ms = 1'000'000;
constexpr std::int64_t loss_delay = 20 * ms;

std::string token(char letter) {
    return std::string(32, letter);
}

/// Two tenures of one lock, one after the other; the first is released, the second runs out.
History sound_history() {
    History history{.ttl = 400 * ms};
    history.tenures = {{.token = token('a'),
                        .entered = 1000 * ms,
                        .last_held = 1100 * ms,
                        .valid_until = 1390 * ms,
                        .release_begun = 1101 * ms,
                        .release_result = ReleaseResult::yes},
                       {.token = token('b'),
                        .entered = 1110 * ms,
                        .last_held = 1490 * ms,
                        .valid_until = 1500 * ms,
                        .lost_at = 1501 * ms,
                        .valid_when_lost = 1500 * ms,
                        .losses = 1,
                        .release_begun = 1600 * ms,
                        .release_result = ReleaseResult::no}};
    history.server.tenures = {{"lock:k", token('a'), 1400, End::deleted},
                              {"lock:k", token('b'), 1510, End::expired}};
    return history;
}

/// The rules that a history breaks.
std::set<std::string> broken(const History& history) {
    std::set<std::string> rules;
    for (const auto& each : check(history, loss_delay)) rules.insert(each.rule);
    return rules;
}
using Rules = std::set<std::string>;

TEST(CampaignChecker, finds_nothing_in_a_sound_history) {
    EXPECT_EQ(broken(sound_history()), Rules{});
    EXPECT_EQ(broken({}), Rules{});
}

TEST(CampaignChecker, finds_two_who_believed_at_one_time) {
    auto history = sound_history();
    history.tenures[1].entered = 1100 * ms;
    EXPECT_EQ(broken(history), Rules{"exclusion"});
    history.tenures[1].lock = 7;  // another lock
    EXPECT_EQ(broken(history), Rules{});
}

TEST(CampaignChecker, finds_an_overlap_with_one_who_believed_for_long_and_not_only_with_the_last) {
    auto history = sound_history();
    history.tenures[0].last_held = 1300 * ms;
    history.tenures[1].entered = 1110 * ms;
    history.tenures[1].last_held = 1120 * ms;
    history.tenures.push_back(history.tenures[1]);
    history.tenures[2].token = token('c');
    history.tenures[2].entered = 1200 * ms;
    history.server.tenures.push_back({"lock:k", token('c'), 1510, End::expired});
    EXPECT_EQ(check(history, loss_delay).size(), 2U);
}

TEST(CampaignChecker, finds_a_lock_that_was_held_beyond_its_validity) {
    auto history = sound_history();
    history.tenures[0].valid_until = 1100 * ms;
    EXPECT_EQ(broken(history), Rules{"loss in time"});
}

TEST(CampaignChecker, expects_no_holder_to_be_notified_of_a_loss_before_it_has_its_guard) {
    auto history = sound_history();
    history.tenures[1].entered = 1550 * ms;  // the lease was over by then
    history.tenures[1].last_held = 0;
    history.tenures[1].lost_at = 1551 * ms;
    EXPECT_EQ(broken(history), Rules{});
    history.tenures[1].lost_at = 1571 * ms;
    EXPECT_EQ(broken(history), Rules{"loss in time"});
}

TEST(CampaignChecker, finds_a_loss_that_was_told_late_early_twice_or_never) {
    auto late = sound_history();
    late.tenures[1].lost_at = 1521 * ms;
    EXPECT_EQ(broken(late), Rules{"loss in time"});
    late.pauses = {{0, 1510 * ms, 1515 * ms}};  // its process stood still
    EXPECT_EQ(broken(late), Rules{});
    late.pauses[0].process = 1;
    EXPECT_EQ(broken(late), Rules{"loss in time"});

    auto early = sound_history();
    early.tenures[1].lost_at = 1499 * ms;
    EXPECT_EQ(broken(early), Rules{"loss in time"});

    auto twice = sound_history();
    twice.tenures[1].losses = 2;
    EXPECT_EQ(broken(twice), Rules{"loss in time"});

    auto never = sound_history();
    never.tenures[1].lost_at = 0;
    never.tenures[1].losses = 0;
    EXPECT_EQ(broken(never), Rules{"loss in time"});
    never.tenures[1].guarded = false;  // a bare token tells nothing
    EXPECT_EQ(broken(never), Rules{});
}

TEST(CampaignChecker, finds_a_lock_that_was_held_when_the_server_had_dropped_it) {
    auto history = sound_history();
    history.server.tenures[1].last_expiry = 1489;
    EXPECT_EQ(broken(history), Rules{"containment"});
    history.server_clock = ClockRecord{-5 * ms};  // it is behind
    EXPECT_EQ(broken(history), Rules{});
    history.server_clock = ClockRecord{};
    history.server_clock.note(1450 * ms, 1445 * ms);  // it was set back while the lock was held
    EXPECT_EQ(broken(history), Rules{});
}

TEST(CampaignChecker, finds_a_release_that_touched_another_token) {
    auto stolen = sound_history();
    stolen.server.tenures[1].end = End::deleted;
    EXPECT_EQ(broken(stolen), Rules{"own token"});
    stolen.replies_lost = true;  // then it may have been its own release
    EXPECT_EQ(broken(stolen), Rules{});

    auto unasked = sound_history();
    unasked.tenures[0].release_begun = 0;
    unasked.tenures[0].release_result = ReleaseResult::none;
    EXPECT_EQ(broken(unasked), Rules{"own token"});
    unasked.killed = {0};  // in the middle of its release
    EXPECT_EQ(broken(unasked), Rules{});

    auto overwritten = sound_history();
    overwritten.server.tenures[1].end = End::overwritten;
    EXPECT_EQ(broken(overwritten), Rules{"own token"});

    auto untrue = sound_history();
    untrue.server.tenures[0].end = End::expired;
    EXPECT_EQ(broken(untrue), Rules{"own token"});

    auto unknown = sound_history();
    unknown.server.tenures.pop_back();
    EXPECT_EQ(broken(unknown), Rules{"own token"});
}

TEST(CampaignChecker, finds_a_token_that_was_used_twice) {
    auto history = sound_history();
    history.server.tenures.push_back(history.server.tenures[0]);
    EXPECT_EQ(broken(history), Rules{"own token"});
}

// ---- fencing tokens ----

/// The same two tenures with fencing tokens.
History sound_fenced_history() {
    auto history = sound_history();
    for (std::size_t i = 0; i < 2; ++i) {
        history.tenures[i].fenced = true;
        history.tenures[i].fencing_token = FencingToken{i + 7};
    }
    return history;
}

TEST(CampaignChecker, finds_a_fencing_token_that_was_given_twice) {
    auto history = sound_fenced_history();
    EXPECT_EQ(broken(history), Rules{});
    history.tenures[1].fencing_token = history.tenures[0].fencing_token;
    EXPECT_EQ(broken(history), Rules{"fencing, unique"});
    history.tenures[1].lock = 7;  // another lock
    EXPECT_EQ(broken(history), Rules{});
}

TEST(CampaignChecker, finds_a_fencing_token_that_is_smaller_than_one_before) {
    auto history = sound_fenced_history();
    history.tenures[1].fencing_token = FencingToken{6};
    const Rules both{"fencing, order", "fencing at a gate"};
    EXPECT_EQ(broken(history), both);
    history.tenures[1].fenced = false;
    EXPECT_EQ(broken(history), Rules{}) << "nobody has asked for it";
}

TEST(CampaignChecker, knows_an_order_also_of_those_who_got_a_lock_too_late_to_hold_it) {
    auto history = sound_fenced_history();
    history.tenures[1].fencing_token = FencingToken{6};
    history.tenures[1].last_held = 0;
    history.tenures[1].called = 1001 * ms;
    EXPECT_EQ(broken(history), Rules{"fencing, order"}) << "it was asked for when the other had got it";
    history.tenures[1].called = 999 * ms;
    EXPECT_EQ(broken(history), Rules{}) << "it may have been given before the other";
}

TEST(CampaignChecker, compares_a_fencing_token_with_all_before_it_and_not_only_with_the_last) {
    auto history = sound_fenced_history();
    Tenure third = history.tenures[1];
    third.token = token('c');
    third.entered = third.last_held = 1495 * ms;
    third.fencing_token = FencingToken{9};
    history.tenures.push_back(third);
    history.server.tenures.push_back({"lock:k", token('c'), 1510, End::expired});
    EXPECT_EQ(broken(history), Rules{});
    history.tenures[0].fencing_token = FencingToken{10};
    EXPECT_EQ(check(history, loss_delay).size(), 4U) << "two that are too small, each refused at the gate";
}

TEST(CampaignChecker, finds_a_holder_without_the_fencing_token_that_it_asked_for) {
    auto history = sound_fenced_history();
    history.tenures[0].fencing_token = FencingToken{};
    EXPECT_EQ(broken(history), Rules{"fencing at a gate"});
}

/// The first tenure's token comes from three servers, of which one was asked twice.
History history_with_second_round() {
    auto history = sound_fenced_history();
    history.servers = 3;
    const auto claim = [](int server, std::int64_t at, const char* answer) {
        return Sent{.token = token('a'),
                    .asked = Asked::claim,
                    .begun = at * ms,
                    .ended = (at + 2) * ms,
                    .result = Result::reply,
                    .answer = answer,
                    .server = server};
    };
    history.commands = {claim(0, 990, "{1, -2, 7}"), claim(1, 990, "{1, -2, 6}"),
                        claim(2, 990, "{0, 3, 12345}"), claim(1, 993, "{1, 398, 7}")};
    return history;
}

std::size_t second_rounds_of(const History& history) {
    const SecondRounds rounds = second_rounds(tokens_of(history));
    EXPECT_EQ(rounds.acquires, 2U);
    return rounds.taken;
}

TEST(SecondRoundsOfFencing, are_counted_where_a_server_was_asked_again_that_had_granted_the_lock) {
    const auto history = history_with_second_round();
    EXPECT_EQ(second_rounds_of(history), 1U);
    auto unanswered = history;
    unanswered.commands[3].result = Result::none;
    unanswered.commands[3].answer.clear();
    unanswered.commands[3].ended = 0;
    EXPECT_EQ(second_rounds_of(unanswered), 1U) << "it was asked for all the same";
}

TEST(SecondRoundsOfFencing, are_not_what_else_makes_a_client_claim_again) {
    const auto history = history_with_second_round();
    auto unheard = history;
    unheard.commands[1].result = Result::unknown;
    unheard.commands[1].answer = "no answer";
    EXPECT_EQ(second_rounds_of(unheard), 0U);
    auto by_text = history;
    by_text.commands[1].answer = "NOSCRIPT No matching script";
    EXPECT_EQ(second_rounds_of(by_text), 0U);
    auto refused = history;
    refused.commands[1].answer = "{0, 3, 12345}";
    EXPECT_EQ(second_rounds_of(refused), 0U);
    auto later = history;  // it was held by then, and the server had lost it
    later.commands[3].begun = 1001 * ms;
    EXPECT_EQ(second_rounds_of(later), 0U);
    auto another = history;
    another.commands[3].server = 2;
    EXPECT_EQ(second_rounds_of(another), 0U);
}

// ---- on several servers ----

/// The same two tenures on three servers; one of them has seen nothing of the first.
History sound_history_of_three() {
    auto history = sound_history();
    history.servers = 3;
    const ServerRecord record = std::exchange(history.server, {});
    for (int server = 0; server < 3; ++server) history.server.add(record, server);
    history.server.tenures.erase(history.server.tenures.begin());
    return history;
}

TEST(CampaignChecker, asks_for_a_quorum_where_there_are_several_servers) {
    auto history = sound_history_of_three();
    EXPECT_EQ(broken(history), Rules{});
    ServerTenure& first = history.server.tenures[1];  // of its two keys
    first.end = End::expired;
    EXPECT_EQ(broken(history), Rules{}) << "two servers are free of it";
    history.server.tenures[3].end = End::expired;
    EXPECT_EQ(broken(history), Rules{"own token"}) << "two servers still had it after the release";
    history.tenures[0].release_ended = 1400 * ms;
    EXPECT_EQ(broken(history), Rules{}) << "they dropped it while the release was under way";
    first.end = history.server.tenures[3].end = End::deleted;
    first.last_expiry = 1099;
    EXPECT_EQ(broken(history), Rules{"containment"}) << "held by one server only";
}

TEST(CampaignChecker, finds_that_nobody_got_a_lock_though_most_servers_were_there) {
    auto history = sound_history_of_three();
    history.tenures[0].entered -= 1600 * ms;
    EXPECT_EQ(broken(history), Rules{"progress"});
    history.pauses = {{every_process, 0, 200 * ms}};
    EXPECT_EQ(broken(history), Rules{});
    history.servers = 1;
    history.pauses.clear();
    EXPECT_EQ(broken(history), Rules{}) << "the only one may be away";
}

TEST(CampaignChecker, gives_a_slow_machine_more_time_for_progress) {
    auto history = sound_history_of_three();
    history.tenures[0].entered -= 1600 * ms;
    history.overloads = {{0, 400 * ms, 1.1}};
    EXPECT_EQ(broken(history), Rules{"progress"});
    history.overloads = {{0, 400 * ms, 2}};
    EXPECT_EQ(broken(history), Rules{});
    history.pauses = {{every_process, 0, 100 * ms}};
    EXPECT_EQ(held_up(history, 0, 0, 1000 * ms), 250 * ms) << "a pause in a slow time counts once";
}

TEST(CampaignChecker, finds_two_holders_however_slow_the_machine_was) {
    auto history = sound_history_of_three();
    history.overloads = {{0, 10'000 * ms, 1000}};
    history.tenures[1].entered = history.tenures[0].last_held;
    EXPECT_EQ(broken(history), Rules{"exclusion"});
}

TEST(CampaignChecker, lets_a_client_take_away_what_it_has_lost) {
    for (auto history : {sound_history(), sound_history_of_three()}) {
        for (ServerTenure& each : history.server.tenures) each.end = End::deleted;
        EXPECT_EQ(broken(history), Rules{"own token"}) << "it was somebody else";
        history.commands = {{.token = token('b'),
                             .asked = Asked::release,
                             .begun = 1502 * ms,
                             .ended = 1503 * ms,
                             .result = Result::reply,
                             .answer = "1"}};
        EXPECT_EQ(broken(history), Rules{});
        history.tenures[1].valid_until = history.tenures[1].valid_when_lost = 1601 * ms;
        history.tenures[1].lost_at = 1602 * ms;
        EXPECT_EQ(broken(history), Rules{"own token"}) << "it was not lost when it was released";
    }
}

// ---- keys that nobody holds ----

/// The first tenure's first SET had no answer; its claim was granted, and the release was answered. Then the SET was
/// executed, 50 ms after the release: an orphan, which the client's next release took away.
History history_with_orphan() {
    auto history = sound_history();
    history.operation_timeout = 100 * ms;
    history.replies_lost = true;
    const auto sent = [](Asked asked, std::int64_t at, Result result, const char* answer) {
        return Sent{.token = token('a'),
                    .asked = asked,
                    .begun = at * ms,
                    .ended = (at + 10) * ms,
                    .result = result,
                    .answer = answer};
    };
    history.commands = {
        sent(Asked::set, 890, Result::unknown, "no answer"),
        sent(Asked::claim, 990, Result::reply, "{1, -2}"), sent(Asked::release, 1101, Result::reply, "1"),
        sent(Asked::release, 1160, Result::reply, "0"), sent(Asked::release, 1260, Result::reply, "1")};
    history.server.tenures = {{"lock:k", token('a'), 1400, End::deleted, 1400},
                              {"lock:k", token('a'), 1600, End::deleted, 1600},
                              {"lock:k", token('b'), 1510, End::expired, 1510}};
    history.longest_stall = 200 * ms;
    return history;
}

/// The same, and nobody has taken the orphan away.
History history_with_orphan_that_stayed() {
    auto history = history_with_orphan();
    history.server.tenures[1].end = End::expired;
    history.commands.resize(3);
    return history;
}

TEST(CampaignChecker, allows_an_orphan_that_its_client_has_taken_away) {
    EXPECT_EQ(broken(history_with_orphan()), Rules{});
}

TEST(CampaignChecker, finds_a_second_key_that_no_command_without_an_answer_explains) {
    auto history = history_with_orphan();
    history.commands[0].result = Result::not_sent;
    EXPECT_EQ(broken(history), Rules{"own token"});
    history.commands[0].result = Result::none;  // still under way
    EXPECT_EQ(broken(history), Rules{});
    history.commands[1].answer = "{1, 390}";  // the claim has made no key
    EXPECT_EQ(broken(history), Rules{"own token"});
    history.commands[1].answer = "{1, -2, 1797761057088472}";  // with a fencing token it has
    EXPECT_EQ(broken(history), Rules{});
}

TEST(CampaignChecker, finds_an_orphan_that_was_left_to_expire) {
    EXPECT_EQ(broken(history_with_orphan_that_stayed()), Rules{"orphan"});
}

TEST(CampaignChecker, allows_an_orphan_to_expire_when_its_client_tried_in_vain_to_take_it_away) {
    auto history = history_with_orphan_that_stayed();
    history.commands.push_back(history.commands[2]);
    history.commands[3].begun = 1390 * ms;
    history.commands[3].ended = 1490 * ms;
    history.commands[3].result = Result::unknown;
    EXPECT_EQ(broken(history), Rules{});
    history.commands[3].result = Result::reply;
    history.commands[3].answer = "READONLY You can't write against a read only";
    EXPECT_EQ(broken(history), Rules{});
    history.commands[3].token = token('z');  // the releases of one client wait for each other
    EXPECT_EQ(broken(history), Rules{});
    history.commands[3].process = 1;
    EXPECT_EQ(broken(history), Rules{"orphan"});
    history.commands[3].process = 0;
    history.commands[3].server = 1;
    EXPECT_EQ(broken(history), Rules{"orphan"}) << "another server holds up nothing";
    history.commands[3].server = 0;
    history.commands[3].answer = "0";
    EXPECT_EQ(broken(history), Rules{"orphan"}) << "it came through, before the orphan";
    history.commands[3].result = Result::unknown;
    history.commands[3].begun = 1401 * ms;  // too late: it was seen from 1200 on
    EXPECT_EQ(broken(history), Rules{"orphan"});
    history.pauses = {{0, 1210 * ms, 1250 * ms}};  // but its process stood still
    EXPECT_EQ(broken(history), Rules{});
    history.pauses[0].process = every_process;
    EXPECT_EQ(broken(history), Rules{});
    history.pauses[0].process = 1;
    EXPECT_EQ(broken(history), Rules{"orphan"});
}

TEST(CampaignChecker, allows_an_orphan_to_expire_when_nobody_was_left_to_take_it_away) {
    auto killed = history_with_orphan_that_stayed();
    killed.killed = {0};
    EXPECT_EQ(broken(killed), Rules{});

    auto destroyed = history_with_orphan_that_stayed();
    destroyed.clients_ended[0] = 1250 * ms;
    EXPECT_EQ(broken(destroyed), Rules{});
    destroyed.clients_ended[0] = 1900 * ms;
    EXPECT_EQ(broken(destroyed), Rules{"orphan"});

    auto late = history_with_orphan_that_stayed();  // more than one TTL after the release
    late.server.tenures[1].first_expiry = late.server.tenures[1].last_expiry = 1902;
    late.longest_stall = 1000 * ms;
    EXPECT_EQ(broken(late), Rules{});
}

TEST(CampaignChecker, finds_the_orphan_of_an_acquire_that_was_given_up) {
    auto history = history_with_orphan_that_stayed();
    history.tenures.erase(history.tenures.begin());
    history.server.tenures.erase(history.server.tenures.begin());
    EXPECT_EQ(broken(history), Rules{"orphan"});
    history.server.tenures[0].end = End::deleted;
    EXPECT_EQ(broken(history), Rules{});
}

TEST(CampaignStory, tells_in_order_what_client_holder_and_server_have_seen_of_a_token) {
    auto history = history_with_orphan_that_stayed();
    history.faults = {{"the server stopped", 880 * ms, 980 * ms}, {"another time", 99'000 * ms, 99'001 * ms}};
    history.pauses = {{0, 900 * ms, 905 * ms}};
    const Tokens tokens = tokens_of(history);
    const std::string story = Story{history, tokens}.of(token('a'));
    std::size_t at = 0;
    for (const char* part :
         {"fault: the server stopped", "SET no. 1 sent", "SET no. 1 is in doubt: no answer",
          "claim no. 2 sent", "claim no. 2 answered: {1, -2}",
          "is made with token aaaaaaaa; in the end it is deleted", "release no. 3 sent",
          "is made with token aaaaaaaa; in the end it expires"}) {
        const auto found = story.find(part, at);
        ASSERT_NE(found, std::string::npos) << part << " is missing, or not in its place:\n" << story;
        at = found;
    }
    EXPECT_NE(story.find("token bbbbbbbb"), std::string::npos) << "the lock's other holders belong to it";
    EXPECT_NE(story.find("process 0 stands still"), std::string::npos);
    EXPECT_EQ(story.find("another time"), std::string::npos);
    EXPECT_EQ((Story{history, tokens}.of("unknown")), "");
}

TEST(CampaignChecker, finds_a_lock_that_was_kept_alive_after_its_end) {
    auto history = sound_history();
    history.server.tenures[0].last_expiry = 1502;
    EXPECT_EQ(broken(history), Rules{"ttl"});
    history.longest_stall = 10 * ms;
    EXPECT_EQ(broken(history), Rules{});
}

TEST(CampaignChecker, finds_who_got_no_turn_and_what_was_left) {
    auto history = sound_history();
    history.without_turn = {"process 1, thread 2, lock 0"};
    history.keys_left = {"lock:k"};
    EXPECT_EQ(broken(history), (Rules{"liveness", "nothing left"}));
}

// ---- failovers ----

/// The master changes at 2000. The new one lacks the first tenure and grants the second. The first holder is told
/// 200 ms after the switch.
History history_with_failover() {
    History history{.ttl = 4000 * ms};
    history.failovers = {
        {.from = 0, .to = 1, .begun = 1000 * ms, .switched = 2000 * ms, .usable = 2000 * ms}};
    history.tenures = {{.token = token('a'),
                        .called = 1499 * ms,
                        .entered = 1500 * ms,
                        .last_held = 2199 * ms,
                        .valid_until = 5450 * ms,
                        .lost_at = 2200 * ms,
                        .valid_when_lost = 2200 * ms,
                        .losses = 1,
                        .release_begun = 2201 * ms,
                        .release_result = ReleaseResult::no,
                        .auto_refresh = true},
                       {.token = token('b'),
                        .called = 2040 * ms,
                        .entered = 2050 * ms,
                        .last_held = 2900 * ms,
                        .valid_until = 6000 * ms,
                        .release_begun = 2901 * ms,
                        .release_result = ReleaseResult::yes,
                        .auto_refresh = true}};
    history.server.tenures = {{.token = token('a'), .last_expiry = 5500, .end = End::expired, .server = 0},
                              {.token = token('b'), .last_expiry = 6050, .end = End::deleted, .server = 1}};
    return history;
}

/// Lets the new master have the first tenure's key, too.
void replicate_first(History& history, std::int64_t last_expiry) {
    history.server.tenures.push_back(
        {.token = token('a'), .last_expiry = last_expiry, .end = End::expired, .server = 1});
}

void tell_at(Tenure& tenure, std::int64_t at) {
    tenure.last_held = at - ms;
    tenure.lost_at = tenure.valid_when_lost = at;
    tenure.release_begun = at + ms;
}

TEST(CampaignChecker, allows_two_holders_only_if_a_failover_has_lost_the_lock_of_one) {
    EXPECT_EQ(broken(history_with_failover()), Rules{});

    auto replicated = history_with_failover();
    replicate_first(replicated, 5500);
    EXPECT_EQ(broken(replicated), (Rules{"exclusion", "kept"}));
    replicated.server.tenures.back().last_expiry = 2040;
    EXPECT_EQ(broken(replicated), Rules{}) << "the new master lacks its last refresh";

    auto both_lost = history_with_failover();
    both_lost.server.tenures[1].server = 0;
    both_lost.tenures[1].auto_refresh = false;
    EXPECT_EQ(broken(both_lost), (Rules{"exclusion", "granted again"})) << "one master has granted both";

    auto earlier = history_with_failover();
    earlier.failovers[0].begun = 2051 * ms;
    earlier.failovers[0].switched = earlier.failovers[0].usable = 2100 * ms;
    EXPECT_TRUE(broken(earlier).contains("exclusion")) << "the second entered before anything was wrong";
}

TEST(CampaignChecker, finds_two_true_holders_beside_one_whose_lock_was_lost) {
    auto history = history_with_failover();
    history.tenures[0].auto_refresh = false;
    tell_at(history.tenures[0], 5450 * ms);
    history.tenures.push_back(history.tenures[1]);
    history.server.tenures.push_back(history.server.tenures[1]);
    history.tenures[2].token = history.server.tenures[2].token = token('c');
    EXPECT_EQ(broken(history), Rules{"exclusion"});
}

TEST(CampaignChecker, finds_a_holder_that_is_told_late_of_a_failover) {
    auto history = history_with_failover();
    tell_at(history.tenures[0], 2300 * ms);
    EXPECT_EQ(broken(history), Rules{});
    tell_at(history.tenures[0], 2301 * ms);
    EXPECT_EQ(broken(history), Rules{"told of a failover"});
    history.tenures[1].lock = 7;
    EXPECT_EQ(broken(history), Rules{"told of a failover"}) << "also if nobody else has taken the lock";
    history.pauses = {{every_process, 2100 * ms, 2101 * ms}};
    EXPECT_EQ(broken(history), Rules{});
}

TEST(CampaignChecker, lets_a_lost_lock_without_auto_refresh_be_believed_in_until_its_lease_ends) {
    auto history = history_with_failover();
    history.tenures[0].auto_refresh = false;
    tell_at(history.tenures[0], 5450 * ms);
    EXPECT_EQ(broken(history), Rules{});
    history.tenures[0].last_held = 5450 * ms;
    EXPECT_EQ(broken(history), Rules{"loss in time"});
    history.tenures[0].valid_until = 6301 * ms;
    history.server.tenures[0].last_expiry = 6350;
    EXPECT_EQ(broken(history), Rules{"old master"}) << "it was refreshed there 301 ms after the switch";
}

TEST(CampaignChecker, finds_a_guard_that_ran_out_though_the_new_master_had_its_lock) {
    auto history = history_with_failover();
    history.tenures[1].lock = 7;
    replicate_first(history, 5500);
    tell_at(history.tenures[0], 5450 * ms);
    EXPECT_EQ(broken(history), Rules{"kept"});
    history.failovers[0].usable = 5200 * ms;
    EXPECT_EQ(broken(history), Rules{}) << "no replica could acknowledge a refresh in time";
}

TEST(CampaignChecker, finds_a_process_that_gets_no_lock_soon_after_a_failover) {
    auto history = history_with_failover();
    history.tenures[1].entered = 2301 * ms;
    EXPECT_EQ(broken(history), Rules{"granted again"});
    history.failovers[0].usable = 2001 * ms;
    EXPECT_EQ(broken(history), Rules{});
    history.tenures[1].process = 1;
    EXPECT_EQ(broken(history), Rules{"granted again"}) << "the other process has got none";
}

TEST(CampaignChecker, asks_for_no_lock_from_a_master_that_had_no_time_for_one) {
    auto history = history_with_failover();
    const auto add_failover = [&](int from, int to, std::int64_t at) {
        history.failovers.push_back({from, to, at * ms, at * ms, at * ms});
    };
    const auto end_clients = [&](std::int64_t at) {
        for (const auto& each : history.tenures) history.clients_ended[each.process] = at * ms;
    };
    add_failover(1, 2, 60'000);
    end_clients(60'299);
    EXPECT_EQ(broken(history), Rules{});
    end_clients(60'400);
    EXPECT_EQ(broken(history), Rules{"granted again"});
    add_failover(2, 1, 60'200);
    EXPECT_EQ(broken(history), Rules{});
}

TEST(CampaignChecker, asks_of_the_fencing_token_of_a_lost_lock_only_what_the_clock_ensures) {
    auto history = history_with_failover();
    Tenure& lost = history.tenures[0];
    Tenure& next = history.tenures[1];
    lost.fenced = next.fenced = true;
    lost.fencing_token = FencingToken{7};
    next.fencing_token = FencingToken{8};
    EXPECT_EQ(broken(history), Rules{}) << "a gate refuses the lost one, as it should";
    next.fencing_token = FencingToken{7};
    EXPECT_EQ(broken(history), Rules{"fencing, unique"});
    next.fencing_token = FencingToken{6};
    EXPECT_EQ(broken(history), Rules{"fencing, order"});
    next.called = 1499 * ms;
    EXPECT_EQ(broken(history), Rules{}) << "the old master may have given its token later";
}

// ---- clusters ----

/// The same failover in a cluster, where the old master has the slot of lock 0 only.
History history_with_failed_master() {
    auto history = history_with_failover();
    history.cluster = true;
    history.operation_timeout = 150 * ms;
    history.failovers[0].ended = 2500 * ms;
    history.failovers[0].homes = {0};
    history.tenures[0].release_ended = 2202 * ms;
    history.server.tenures[0].first_expiry = 5500;
    return history;
}

/// One tenure, which moves from server 0 to server 1 and is released there.
History history_with_move() {
    History history{.ttl = 4000 * ms, .operation_timeout = 150 * ms, .cluster = true};
    history.moves = {{Move::Kind::reshard, {0}, 2100 * ms, 2200 * ms}};
    history.tenures = {history_with_failover().tenures[1]};
    history.server.tenures = {{.token = token('b'), .last_expiry = 6050, .end = End::deleted, .server = 0},
                              {.token = token('b'), .last_expiry = 6050, .end = End::deleted, .server = 1}};
    return history;
}

TEST(CampaignChecker, lets_a_failed_master_excuse_only_its_own_slots_and_only_until_it_steps_down) {
    EXPECT_EQ(broken(history_with_failed_master()), Rules{});
    const Rules unexcused{"exclusion", "kept", "left behind"};

    auto other_slot = history_with_failed_master();
    other_slot.failovers[0].homes = {1};
    EXPECT_EQ(broken(other_slot), unexcused);

    auto long_ago = history_with_failed_master();
    long_ago.failovers[0].begun = 800 * ms;
    long_ago.failovers[0].switched = long_ago.failovers[0].usable = 900 * ms;
    long_ago.failovers[0].ended = 1400 * ms;
    EXPECT_EQ(broken(long_ago), unexcused);

    auto moved = history_with_failed_master();
    moved.failovers.clear();
    moved.moves = {{Move::Kind::failover, {0}, 1000 * ms, 2000 * ms}};
    EXPECT_EQ(broken(moved), unexcused);
}

TEST(CampaignChecker, does_not_take_a_lock_for_lost_that_has_moved_on_from_the_new_master) {
    auto history = history_with_failed_master();
    replicate_first(history, 2040);
    EXPECT_EQ(broken(history), Rules{});
    replicate_first(history, 5500);
    history.server.tenures.back().server = 2;
    EXPECT_EQ(broken(history), (Rules{"exclusion", "kept"}));
}

TEST(CampaignChecker, lets_only_a_lost_lock_share_its_fencing_token_in_a_cluster) {
    auto history = history_with_failed_master();
    for (Tenure& each : history.tenures) {
        each.fenced = true;
        each.fencing_token = FencingToken{7};
    }
    EXPECT_EQ(broken(history), Rules{}) << "the replica lacked the counter, too";

    auto ended_before = history;
    ended_before.failovers[0].begun = 1600 * ms;
    ended_before.tenures[0].last_held = 1550 * ms;
    ended_before.tenures[0].lost_at = 0;
    EXPECT_FALSE(broken(ended_before).contains("fencing, unique"));
    replicate_first(ended_before, 5500);
    EXPECT_TRUE(broken(ended_before).contains("fencing, unique"));

    history.failovers[0].homes = {1};
    EXPECT_TRUE(broken(history).contains("fencing, unique"));
}

TEST(CampaignChecker, finds_a_key_that_a_move_has_left_behind) {
    auto history = history_with_move();
    EXPECT_EQ(broken(history), Rules{});
    history.server.tenures[0].end = End::expired;
    EXPECT_EQ(broken(history), Rules{"left behind"});
    history.moves[0].kind = Move::Kind::atomic;
    EXPECT_EQ(broken(history), Rules{}) << "its source drops the key like an expired one";
    history.server.tenures[1].end = End::expired;
    history.tenures[0].release_result = ReleaseResult::scope_end;
    EXPECT_EQ(broken(history), Rules{"left behind"});
}

TEST(CampaignChecker, finds_a_lock_that_was_gone_before_its_release_in_a_cluster) {
    auto history = history_with_move();
    history.tenures[0].release_result = ReleaseResult::no;
    history.replies_lost = true;
    EXPECT_EQ(broken(history), Rules{"kept"});
    history.commands = {{.token = token('b'), .asked = Asked::release, .result = Result::unknown}};
    EXPECT_EQ(broken(history), Rules{}) << "an earlier try may have deleted it";
}

TEST(CampaignChecker, finds_a_release_that_waits_for_a_half_moved_slot) {
    auto history = history_with_move();
    history.commands = {{.token = token('b'),
                         .asked = Asked::release,
                         .begun = 3201 * ms,
                         .result = Result::reply,
                         .answer = "TRYAGAIN"}};
    EXPECT_EQ(broken(history), Rules{});
    history.commands[0].begun += ms;
    EXPECT_EQ(broken(history), Rules{"gap"});
}

TEST(CampaignChecker, finds_a_gap_and_a_needless_error_in_a_cluster) {
    auto history = history_with_move();
    history.tenures[0].called = 1749 * ms;
    EXPECT_EQ(broken(history), Rules{}) << "somebody else may have held it";
    history.tenures[0].lock = first_own_lock;
    EXPECT_EQ(broken(history), Rules{"gap"});
    history.failovers = {{.from = 2, .to = 3, .switched = 1550 * ms, .homes = {0}}};
    EXPECT_EQ(broken(history), Rules{});
    history.tenures[0].called = history.failovers[0].switched = 1549 * ms;
    EXPECT_EQ(broken(history), Rules{"gap"});
    history.tenures[0].called = 1749 * ms;
    history.failovers[0].homes = {1};
    history.needless_errors = 1;
    EXPECT_EQ(broken(history), (Rules{"errors", "gap"}));
}

TEST(CampaignChecker, says_which_faults_of_a_cluster_have_met_no_lock) {
    auto history = history_with_move();
    const auto untested = [&] {
        const Tokens tokens = tokens_of(history);
        return untested_in_cluster(history, LostLocks{history, tokens});
    };
    history.moves.push_back({Move::Kind::failover, {0}, 2100 * ms, 2200 * ms});
    history.moves.push_back({Move::Kind::half_moved, {0}, 2100 * ms, 2200 * ms});
    history.moves.push_back({Move::Kind::half_moved, {0}, 2000 * ms, 2100 * ms});
    history.tenures[0].fenced = true;
    history.server.arrivals = history.server.reservations = 1;
    EXPECT_EQ(untested(), std::vector<std::string>{});
    history.failovers = {{.homes = {1}, .lagged = true}};
    EXPECT_EQ(untested(), std::vector<std::string>{"a replica that was cut off lacked no lock"});
    history.tenures[0].lock = 2;
    EXPECT_EQ(untested().size(), 5U);
}

// ---- neighbours ----

/// One tenure, which begins and ends during a visit of a second installation.
History history_with_visit() {
    auto history = history_with_move();
    history.cluster = false;
    history.moves.clear();
    history.server.tenures.pop_back();
    history.clients_begun = {{0, 0}};
    history.visits = {{1500 * ms, 3000 * ms}};
    return history;
}

TEST(CampaignChecker, finds_a_write_to_the_second_installation_and_a_grant_by_it) {
    auto history = history_with_visit();
    EXPECT_EQ(broken(history), Rules{});
    history.foreign_writes = {{"ZADD", "waiters-order:{lock:k}", "1", token('b')},
                              {"SET", "lock:k", token('c'), "PXAT", "6050"}};
    EXPECT_EQ(broken(history), Rules{"foreign write"}) << "no caller has got that token";
    history.foreign_writes.back()[2] = token('b');
    EXPECT_EQ(broken(history), (Rules{"foreign grant", "foreign write"}));
}

TEST(CampaignChecker, lets_no_visit_excuse_a_lost_lock) {
    auto history = history_with_visit();
    tell_at(history.tenures[0], 2500 * ms);
    EXPECT_EQ(broken(history), Rules{"kept"});
}

TEST(CampaignChecker, finds_a_process_that_gets_no_lock_during_a_visit) {
    auto history = history_with_visit();
    history.visits[0].to = 3050 * ms;
    EXPECT_EQ(broken(history), Rules{});
    history.visits[0].to += ms;
    EXPECT_EQ(broken(history), Rules{"progress"});
    history.overloads = {{2100 * ms, 2200 * ms, 2}};
    EXPECT_EQ(broken(history), Rules{});
    history.clients_begun[1] = 1600 * ms;
    EXPECT_EQ(broken(history), Rules{"progress"}) << "the new process has got none";
    history.clients_ended[1] = 2600 * ms;
    EXPECT_EQ(broken(history), Rules{});
}

TEST(CampaignChecker, asks_for_no_lock_during_a_visit_while_the_master_is_replaced) {
    auto history = history_with_failover();
    history.clients_begun = {{0, 0}};
    history.visits = {{0, 3000 * ms}};
    history.failovers[0].begun = 501 * ms;
    EXPECT_EQ(broken(history), Rules{});
    history.failovers[0].begun = 1001 * ms;
    EXPECT_EQ(broken(history), Rules{"progress"});
}

TEST(CampaignChecker, asks_for_no_lock_from_a_new_master_for_a_process_that_began_later) {
    auto history = history_with_failover();
    history.tenures[1].entered = 2400 * ms;
    history.clients_begun[0] = history.failovers[0].switched;
    EXPECT_EQ(broken(history), Rules{"granted again"});
    history.clients_begun[0] += ms;
    EXPECT_EQ(broken(history), Rules{});
}

TEST(CampaignChecker, lets_a_killed_process_leave_a_key_behind_in_a_cluster) {
    auto history = history_with_move();
    history.server.tenures[0].end = End::expired;
    history.killed = {1};
    EXPECT_EQ(broken(history), Rules{"left behind"});
    history.killed = {0};
    EXPECT_EQ(broken(history), Rules{});
}

TEST(CampaignChecker, takes_no_run_for_a_proof_in_which_no_visit_met_a_lock_or_a_failover) {
    auto history = history_with_visit();
    using Lines = std::vector<std::string>;
    EXPECT_EQ(untested_by_neighbours(history).size(), 2U);
    history.visits[0].from = 2100 * ms;
    EXPECT_EQ(untested_by_neighbours(history), Lines{"there was no failover while an address was foreign"});
    history.failovers = {{.switched = 2500 * ms}};
    EXPECT_EQ(untested_by_neighbours(history), Lines{});
}

// ---- unequal clients ----

int process_with(ClientKind client_kind) {
    return static_cast<int>(std::ranges::find(cast, client_kind, &Part::client_kind) - cast.begin());
}

TEST(CampaignChecker, finds_a_client_that_was_served_late_or_never) {
    History history{.waits = {{process_with(ClientKind::tries), 0, 1000 * ms, 11'000 * ms, true}}};
    EXPECT_EQ(broken(history), Rules{});
    history.waits[0].to += ms;
    EXPECT_EQ(broken(history), Rules{"each is served"});
    history.waits[0].served = false;
    EXPECT_EQ(broken(history), Rules{"each is served"});
    history.waits[0].process = process_with(ClientKind::slow_link);
    EXPECT_EQ(broken(history), Rules{});
    history.waits[0].to = 20'000 * ms;
    EXPECT_EQ(broken(history), Rules{"each is served"});
}

TEST(CampaignChecker, lets_a_client_wait_longer_on_a_slow_machine) {
    History history{.waits = {{process_with(ClientKind::polls), 0, 0, 15'000 * ms, true}}};
    history.overloads = {{0, 8000 * ms, 2}};
    EXPECT_EQ(broken(history), Rules{"each is served"});
    history.pauses = {{every_process, 9000 * ms, 10'000 * ms}};
    EXPECT_EQ(broken(history), Rules{});
}

TEST(CampaignChecker, takes_no_run_for_a_proof_in_which_a_client_had_hardly_a_turn) {
    History history;
    for (int process = 0; process < static_cast<int>(cast.size()); ++process)
        history.waits.insert(history.waits.end(), 4, {process, part_of(process).lock, 0, ms, true});
    using Lines = std::vector<std::string>;
    EXPECT_EQ(untested_in_service(history), Lines{});
    history.waits.insert(history.waits.begin(), 40, {0, cast.back().lock, 0, ms, true});
    EXPECT_EQ(untested_in_service(history), Lines{"a plain wait: only 4 turns"});
    history.waits.back().served = false;
    EXPECT_EQ(untested_in_service(history), Lines{"a plain wait: only 3 turns"});
}

// ---- the server's record ----

ServerRecord record_of(const std::vector<std::vector<std::string>>& writes, Role role = Role::server) {
    RecordReader reader{role};
    for (const auto& each : writes) reader.apply(each);
    return reader.take();
}

TEST(ServerRecordReader, puts_tenures_together) {
    const auto record = record_of({{"SELECT", "0"},
                                   {"SET", "lock:k", "a", "PXAT", "1000"},
                                   {"PEXPIREAT", "lock:k", "1500"},
                                   {"DEL", "lock:k"},
                                   {"SET", "lock:k", "b", "PXAT", "2000"},
                                   {"UNLINK", "lock:k"},
                                   {"SET", "lock:k", "c", "PXAT", "3000"}});
    ASSERT_EQ(record.tenures.size(), 3U);
    EXPECT_TRUE(record.oddities.empty());
    EXPECT_EQ(record.tenures[0].last_expiry, 1500);
    EXPECT_EQ(record.tenures[0].end, End::deleted);
    EXPECT_EQ(record.tenures[1].end, End::expired);
    EXPECT_EQ(record.tenures[2].end, End::not_yet);
}

TEST(ServerRecordReader, leaves_out_the_counters_of_fencing_tokens) {
    const auto record = record_of({{"MULTI"},
                                   {"SET", "fence:{lock:k}", "1797761057088472", "PXAT", "86401000"},
                                   {"SET", "lock:k", "a", "PXAT", "1000"},
                                   {"EXEC"},
                                   {"SET", "fence:{lock:k}", "1797761057088473", "PXAT", "86401000"},
                                   {"UNLINK", "fence:{lock:k}"}});
    ASSERT_EQ(record.tenures.size(), 1U);
    EXPECT_EQ(record.tenures[0].end, End::not_yet);
    EXPECT_TRUE(record.oddities.empty());
}

TEST(ServerRecordReader, lets_a_reservation_be_extended_while_it_lasts) {
    const std::vector<std::string> reserve{"SET", "lock:k", "a/next waiter", "PXAT", "1000"};
    const std::vector<std::string> extend{"PEXPIREAT", "lock:k", "2000"};
    EXPECT_TRUE(record_of({reserve, extend}).oddities.empty());
    EXPECT_EQ(record_of({reserve, {"UNLINK", "lock:k"}, extend}).oddities.size(), 1U);
}

TEST(ServerRecordReader, goes_on_from_a_snapshot) {
    RecordReader reader;
    reader.restore({"SELECT", "0"});
    reader.restore({"SET", "lock:k", "a"});
    reader.restore({"PEXPIREAT", "lock:k", "1000"});
    reader.restore({"PEXPIREAT", "waiters:{lock:k}", "3000"});
    reader.apply({"PEXPIREAT", "lock:k", "1500"});
    const auto record = reader.take();
    ASSERT_EQ(record.tenures.size(), 1U);
    EXPECT_EQ(record.tenures[0].token, "a");
    EXPECT_EQ(record.tenures[0].last_expiry, 1500);
    EXPECT_TRUE(record.oddities.empty());
}

TEST(ServerRecordReader, follows_keys_that_a_cluster_moves) {
    const auto record = record_of({{"RESTORE-ASKING", "lock:k", "1000", {"\0\2ab-checksum", 13}, "ABSTTL"},
                                   {"PEXPIREAT", "lock:k", "1500"},
                                   {"DEL", "fence:{lock:k}", "lock:k", "waiters:{lock:k}"}},
                                  Role::cluster_node);
    ASSERT_EQ(record.tenures.size(), 1U);
    EXPECT_EQ(record.tenures[0].token, "ab");
    EXPECT_EQ(record.tenures[0].end, End::deleted);
    EXPECT_EQ(record.arrivals, 1U);
    EXPECT_TRUE(record.oddities.empty());
}

TEST(ServerRecordReader, follows_a_moved_key_with_a_long_label) {
    const std::string dump = std::string{"\0\x40\x43", 3} + "ab/" + std::string(64, 'h') + "-checksum";
    const auto record = record_of({{"RESTORE-ASKING", "lock:k", "1000", dump, "ABSTTL"}}, Role::cluster_node);
    ASSERT_EQ(record.tenures.size(), 1U);
    EXPECT_EQ(record.tenures[0].token, "ab");
}

TEST(ServerRecordReader, follows_an_atomic_migration_only_in_a_cluster) {
    const std::vector<std::vector<std::string>> writes{{"SET", "lock:campaign-0", "a"},
                                                       {"PEXPIREAT", "lock:campaign-0", "1000"},
                                                       {"SET", "lock:k", "b", "PXAT", "1000"},
                                                       {"TRIMSLOTS", "RANGES", "1", "7488", "7488"}};
    EXPECT_EQ(record_of(writes).oddities.size(), 3U);
    const auto record = record_of(writes, Role::cluster_node);
    ASSERT_EQ(record.tenures.size(), 2U);
    EXPECT_EQ(record.tenures[0].end, End::expired);
    EXPECT_EQ(record.tenures[1].end, End::not_yet);
    EXPECT_TRUE(record.oddities.empty());
    EXPECT_EQ(record_of({writes[0], writes[2]}, Role::cluster_node).oddities.size(), 1U) << "without expiry";
}

TEST(ServerRecordReader, finds_what_no_lock_writes) {
    EXPECT_EQ(record_of({{"SET", "lock:k", "a"}}).oddities.size(), 1U) << "without expiry";
    EXPECT_EQ(record_of({{"PEXPIREAT", "lock:k", "1"}}).oddities.size(), 1U) << "revived";
    EXPECT_EQ(record_of({{"DEL", "lock:k"}}).oddities.size(), 1U);
    EXPECT_EQ(record_of({{"PERSIST", "lock:k"}}).oddities.size(), 1U);
    const auto shortened =
        record_of({{"SET", "lock:k", "a", "PXAT", "1000"}, {"PEXPIREAT", "lock:k", "900"}});
    EXPECT_EQ(shortened.oddities.size(), 1U);
    const auto overwritten =
        record_of({{"SET", "lock:k", "a", "PXAT", "1000"}, {"SET", "lock:k", "b", "PXAT", "1000"}});
    EXPECT_EQ(overwritten.tenures[0].end, End::overwritten);
}

}  // namespace
}  // namespace kunci::campaign
