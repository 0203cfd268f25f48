// The campaign's rules for readers, semaphores and lock_delay can fail: each is broken here by hand.
#include "stress/campaign/checker.hpp"
#include "stress/campaign/kind_rule.hpp"
#include "stress/campaign/server_record.hpp"

#include <gtest/gtest.h>

#include <cstdint>
#include <iterator>
#include <set>
#include <string>
#include <vector>

namespace kunci::campaign::kinds_test {
namespace {

constexpr std::int64_t ms = 1'000'000;

using Rules = std::set<std::string>;
using Lines = std::vector<std::string>;

std::string token(char letter) {
    return std::string(32, letter);
}

Rules broken(const History& history) {
    Rules rules;
    for (const auto& each : check(history, 20 * ms)) rules.insert(each.rule);
    return rules;
}

/// One tenure of a process of its own. Times are in milliseconds.
struct Stay {
    std::int64_t limit;
    std::int64_t from;
    std::int64_t to;
    std::uint64_t fencing_token = 0;
};

/// Each has sent a claim and a release. Their tokens are 'a', 'b' and so on.
History history_of(const std::vector<Stay>& stays) {
    History history{.ttl = 400 * ms, .mixes_kinds = true};
    for (const Stay& each : stays) {
        const int process = static_cast<int>(history.tenures.size());
        const std::string own = token(static_cast<char>('a' + process));
        history.tenures.push_back({.process = process,
                                   .fenced = each.fencing_token != 0,
                                   .token = own,
                                   .fencing_token = FencingToken{each.fencing_token},
                                   .called = (each.from - 1) * ms,
                                   .entered = each.from * ms,
                                   .last_held = each.to * ms,
                                   .valid_until = (each.from + 390) * ms,
                                   .release_begun = (each.to + 1) * ms,
                                   .release_result = ReleaseResult::yes,
                                   .limit = each.limit});
        history.commands.push_back(
            {0, process, own, Asked::claim, (each.from - 1) * ms, each.from * ms, Result::reply, "{1, -2}"});
        history.commands.push_back(
            {0, process, own, Asked::release, (each.to + 1) * ms, (each.to + 2) * ms, Result::reply, "1"});
        history.server.tenures.push_back({"lock:k", own, each.from + 400, End::deleted, each.from + 400});
    }
    return history;
}

/// The same for tenures that all overlap.
History together(const std::vector<std::int64_t>& limits) {
    std::vector<Stay> stays;
    for (const std::int64_t limit : limits) stays.push_back({limit, 1000 + 10 * std::ssize(stays), 1100});
    return history_of(stays);
}

TEST(CampaignKinds, lets_as_many_hold_a_lock_as_the_lowest_limit_allows) {
    EXPECT_EQ(broken(together({unlimited, unlimited, unlimited, unlimited})), Rules{});
    EXPECT_EQ(broken(together({3, unlimited, 5})), Rules{});
    EXPECT_EQ(broken(together({3, unlimited, 5, unlimited})), Rules{"exclusion"});
    EXPECT_EQ(broken(together({5, 5, 2})), Rules{"exclusion"});
    EXPECT_EQ(broken(together({unlimited, 1})), Rules{"exclusion"});
    EXPECT_EQ(broken(together({1, unlimited})), Rules{"exclusion"});
}

TEST(CampaignKinds, counts_a_limit_only_while_its_holder_stays) {
    auto history = history_of({{2, 1000, 1015}, {3, 1010, 1100}, {3, 1020, 1100}, {3, 1030, 1100}});
    EXPECT_EQ(broken(history), Rules{});
    history.tenures[0].last_held = 1020 * ms;
    EXPECT_EQ(broken(history), Rules{"exclusion"});
}

TEST(CampaignKinds, asks_for_one_fencing_token_in_a_group) {
    EXPECT_EQ(broken(history_of({{unlimited, 1000, 1100, 7}, {3, 1010, 1100, 7}})), Rules{});
    for (const std::uint64_t other : {6U, 8U}) {
        EXPECT_TRUE(broken(history_of({{unlimited, 1000, 1100, 7}, {3, 1010, 1100, other}}))
                        .contains("fencing, order"));
    }
}

TEST(CampaignKinds, asks_for_a_writers_fencing_token_strictly_between_those_of_groups) {
    const auto with = [](std::uint64_t writer) {
        return broken(history_of({{unlimited, 1000, 1010, 6}, {1, 1020, 1030, writer}, {2, 1040, 1050, 8}}));
    };
    EXPECT_EQ(with(7), Rules{});
    EXPECT_EQ(with(6), Rules{"fencing, unique"});
    EXPECT_EQ(with(8), Rules{"fencing, unique"});
    EXPECT_TRUE(with(5).contains("fencing, order"));
    EXPECT_TRUE(with(9).contains("fencing, order"));
}

/// A reader that was killed in its tenure, beside one that was not.
History history_with_dead_reader() {
    auto history = together({unlimited, unlimited});
    history.killed = {0};
    history.tenures[0].release_begun = 0;
    history.tenures[0].release_result = ReleaseResult::none;
    history.commands.erase(history.commands.begin() + 1);
    history.server.tenures[0].end = End::expired;
    return history;
}

TEST(CampaignKinds, finds_a_dead_holder_that_blocks_for_longer_than_its_ttl_and_lock_delay) {
    auto history = history_with_dead_reader();
    EXPECT_EQ(broken(history), Rules{});
    history.server.tenures[0].last_expiry = history.server.tenures[1].last_expiry;
    EXPECT_EQ(broken(history), Rules{"own ttl"});
    history.lock_delays[token('a')] = 10 * ms;
    EXPECT_EQ(broken(history), Rules{});
    history.server.tenures[0].last_expiry += 10;
    EXPECT_EQ(broken(history), Rules{"own ttl"});
    history.commands[0].result = Result::unknown;
    history.longest_stall = 20 * ms;
    EXPECT_EQ(broken(history), Rules{}) << "the claim may have been executed late";
    history.server.tenures[0].last_expiry += 100;
    EXPECT_EQ(broken(history), Rules{"own ttl"});
    history.commands[0].ended = 1100 * ms;
    EXPECT_EQ(broken(history), Rules{}) << "its process may have sent it late";
}

TEST(CampaignKinds, finds_a_member_that_another_client_has_removed) {
    auto history = history_with_dead_reader();
    history.server.tenures[0].end = End::deleted;
    EXPECT_EQ(broken(history), Rules{"own token"});
    history.server.tenures[0].end = End::removed;
    EXPECT_EQ(broken(history), Rules{}) << "it may have been dead";
    history.server.tenures[1].end = End::removed;
    EXPECT_EQ(broken(history), Rules{}) << "it may have been released";
    history.server.tenures[1].end = End::expired;
    EXPECT_EQ(broken(history), Rules{"own token"});
}

TEST(CampaignKinds, finds_a_lock_delay_that_is_cut_short) {
    auto history = together({1});
    history.lock_delays[token('a')] = 200 * ms;
    EXPECT_EQ(broken(history), Rules{"lock delay"});
    history.server.tenures[0].first_expiry = history.server.tenures[0].last_expiry = 1600;
    EXPECT_EQ(broken(history), Rules{});
    history.commands[1].begun = 1050 * ms;
    EXPECT_EQ(broken(history), Rules{"lock delay"}) << "the holder has not sent that release";
}

TEST(CampaignKinds, finds_an_orphan_with_a_lock_delay_and_none_in_the_first_key_of_lock_all) {
    auto history = together({unlimited});
    history.operation_timeout = 250 * ms;
    history.tenures.clear();
    history.commands.pop_back();
    history.server.tenures[0].end = End::expired;
    EXPECT_EQ(broken(history), Rules{}) << "it expired before its release was due";
    auto delayed = history;
    delayed.lock_delays[token('a')] = 200 * ms;
    delayed.server.tenures[0].first_expiry = delayed.server.tenures[0].last_expiry = 1600;
    EXPECT_EQ(broken(delayed), Rules{"orphan"});
    history.commands.push_back(
        {0, 0, token('a'), Asked::refresh, 1299 * ms, 1300 * ms, Result::reply, "100"});
    history.server.tenures[0].last_expiry = 1700;
    EXPECT_EQ(broken(history), Rules{}) << "it was in use until its last refresh";
}

TEST(CampaignKinds, finds_a_client_that_was_not_served) {
    History history{.waits = {{20, 0, 0, 10'001 * ms, false, Kind::reader}}, .mixes_kinds = true};
    EXPECT_EQ(broken(history), Rules{"each is served"});
    history.faults = {{"a holder stopped", 0, 1000 * ms, true}};
    EXPECT_EQ(broken(history), Rules{"each is served"});
    history.faults = {{"the server stopped", 0, 1000 * ms}};
    EXPECT_EQ(broken(history), Rules{});
    history.waits[0] = {20, 0, 0, 21'000 * ms, true, Kind::several};
    EXPECT_EQ(broken(history), Rules{});
    history.waits[0].to += ms;
    EXPECT_EQ(broken(history), Rules{"each is served"});
}

TEST(CampaignKinds, takes_no_run_for_a_proof_in_which_nobody_shared_a_lock) {
    const auto untested = [](History history) {
        history.lock_delays[token('a')] = ms;
        for (const Kind kind : kinds_on(history.servers)) history.waits.push_back({0, 0, 0, ms, true, kind});
        return untested_kinds(history);
    };
    EXPECT_EQ(untested(together({2, 3})), Lines{});
    EXPECT_EQ(untested(together({2, 2})), Lines{"no two limits met"});
    EXPECT_EQ(untested(together({3, 5})), Lines{"no semaphore was full"});
    auto apart = history_of({{unlimited, 1000, 1010}, {unlimited, 1020, 1030}});
    apart.servers = 5;
    EXPECT_EQ(untested(apart), Lines{"no two processes held a lock together"});
    EXPECT_EQ(untested_kinds(together({2, 3})),
              (Lines{"no holder had a lock_delay", "a writer had no turn", "a reader had no turn",
                     "a semaphore had no turn", "lock_all had no turn"}));
}

// ---- the server's record ----

/// Writes to one group as the scripts do. Each call is one script.
class Scripts {
  public:
    using Write = std::vector<std::string>;

    Scripts& run(const std::vector<Write>& writes) {
        reader_.apply({"MULTI"});
        for (const Write& each : writes) reader_.apply(each);
        reader_.apply({"EXEC"});
        return *this;
    }
    Scripts& claim(const std::string& name, std::int64_t now) {
        return run({put(name, now), expiry(now + 400)});
    }
    [[nodiscard]] ServerRecord record() { return reader_.take(); }

    /// What the first oddity says, without the place.
    [[nodiscard]] std::string oddity() {
        const Lines all = record().oddities;
        return all.empty() ? "" : all.front().substr(0, all.front().find(':'));
    }

    static Write put(const std::string& name, std::int64_t now) {
        return {"zadd",
                "lock:k",
                std::to_string(now + 400),
                name,
                std::to_string(now - (std::int64_t{1} << 43U)),
                '@' + name};
    }
    static Write extend(const std::string& name, std::int64_t end) {
        return {"zadd", "lock:k", "xx", std::to_string(end), name};
    }
    static Write remove(const std::string& name) { return {"zrem", "lock:k", name, '#' + name, '@' + name}; }
    static Write expiry(std::int64_t at) { return {"PEXPIREAT", "lock:k", std::to_string(at)}; }

  private:
    RecordReader reader_;
};

const std::string a = token('a') + '*';
const std::string b = token('b') + "*2/label";
const std::string c = token('c') + "*3";

TEST(CampaignGroupReader, puts_the_tenures_of_members_together) {
    const std::string place = "0123456789abcdef*/next waiter";
    Scripts scripts;
    scripts.run({{"SET", "lock:k", "fedcba9876543210" + place, "PXAT", "1400"}})
        .run({{"DEL", "lock:k"},
              Scripts::put(place, 1000),
              Scripts::expiry(1400),
              Scripts::remove(place),
              {"zadd", "lock:k", "0", "7"},
              Scripts::put(a, 1000),
              Scripts::expiry(1400)})
        .claim(b, 1010)
        .run({Scripts::expiry(1501), Scripts::extend(a, 1500)})
        .run({{"UNLINK", "lock:k"}});
    const ServerRecord record = scripts.record();
    EXPECT_EQ(record.oddities, Lines{});
    EXPECT_EQ(record.reservations, 1U);
    ASSERT_EQ(record.tenures.size(), 2U);
    EXPECT_EQ(record.tenures[0].last_expiry, 1500);
    EXPECT_EQ(record.tenures[1].token, token('b'));
    EXPECT_EQ(record.tenures[1].last_expiry, 1410);
    EXPECT_EQ(record.tenures[1].end, End::expired);
}

TEST(CampaignGroupReader, tells_a_release_from_a_sweep_by_the_start_of_another_member) {
    const auto end_with_next_at = [](std::int64_t now) {
        return Scripts{}.claim(a, 1000).run({Scripts::remove(a)}).claim(b, now).record().tenures.at(0).end;
    };
    EXPECT_EQ(end_with_next_at(1399), End::deleted);
    EXPECT_EQ(end_with_next_at(1400), End::removed);
    Scripts swept;
    swept.claim(a, 1000).run({Scripts::remove(a), Scripts::put(b, 1400), Scripts::expiry(1800)});
    EXPECT_EQ(swept.record().tenures.at(0).end, End::expired);
}

TEST(CampaignGroupReader, finds_more_members_than_the_lowest_limit) {
    EXPECT_EQ(Scripts{}.claim(b, 1000).claim(a, 1010).claim(c, 1399).oddity(),
              "more members than the lowest limit");
    EXPECT_EQ(Scripts{}.claim(b, 1000).claim(a, 1010).claim(c, 1400).oddity(), "");
}

TEST(CampaignGroupReader, finds_a_group_that_does_not_expire_with_its_last_member) {
    const std::string wrong = "a group that does not expire with its last member";
    EXPECT_EQ(Scripts{}.run({Scripts::put(a, 1000)}).oddity(), wrong);
    EXPECT_EQ(Scripts{}.run({Scripts::put(a, 1000), Scripts::expiry(1399)}).oddity(), wrong);
    EXPECT_EQ(Scripts{}.claim(a, 1000).claim(b, 1100).run({Scripts::remove(b)}).oddity(), wrong);
    EXPECT_EQ(Scripts{}.claim(a, 1000).claim(b, 1100).run({Scripts::remove(a)}).oddity(), "");
}

TEST(CampaignGroupReader, finds_what_no_group_writes) {
    EXPECT_EQ(Scripts{}.claim(a, 1000).claim(b, 1400).run({Scripts::extend(a, 1800)}).oddity(),
              "a refresh of what is not there");
    EXPECT_EQ(Scripts{}.claim(a, 1000).run({Scripts::extend(a, 1300)}).oddity(), "a refresh that shortens");
    EXPECT_EQ(Scripts{}.claim(a, 1000).run({Scripts::remove(b)}).oddity(), "an end of what is not there");
    EXPECT_EQ(Scripts{}.run({{"zadd", "lock:k", "0", "7"}, {"zadd", "lock:k", "0", "8"}}).oddity(),
              "a second fencing token in a group");
    const ServerRecord taken =
        Scripts{}.claim(a, 1000).run({{"SET", "lock:k", "b", "PXAT", "1500"}}).record();
    EXPECT_EQ(taken.tenures.at(0).end, End::overwritten);
}

}  // namespace
}  // namespace kunci::campaign::kinds_test
