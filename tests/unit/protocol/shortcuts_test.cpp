// A shortcut must do exactly what the lease would do. These tests take both ways with random terms and times.
#include <kunci/engine/protocol/shortcuts.hpp>
#include <kunci/engine/protocol/tenure.hpp>
#include <kunci/engine/protocol/tokens.hpp>

#include "support/caller_script.hpp"
#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <optional>
#include <random>
#include <tuple>
#include <utility>
#include <vector>

namespace kunci::detail::protocol::shortcuts_test {
namespace {

using namespace std::chrono_literals;
using test::LeaseScript;

constexpr std::uint64_t cases = 2000;
constexpr TimePoint started{1h};

/// Random choices that are the same with every standard library.
class Choices {
  public:
    explicit Choices(std::uint64_t seed) : random_{seed} {}

    [[nodiscard]] bool flip() { return random_() % 2 == 0; }
    template <typename T>
    [[nodiscard]] T one_of(const std::vector<T>& values) {
        return values[random_() % values.size()];
    }
    [[nodiscard]] Duration time() { return one_of<Duration>({5ms, 99ms, 100ms, 1s, 1500ms, 30s}); }

    [[nodiscard]] LeaseTerms terms() {
        LeaseTerms terms{.ttl = time(), .operation_timeout = flip() ? time() : Duration::max()};
        terms.auto_refresh = flip();
        if (flip()) terms.max_hold = time();
        if (flip()) terms.hold_at_least = time();
        return terms;
    }

    [[nodiscard]] Outcome outcome() {
        return one_of<Outcome>({LeaseScript::ok(), LeaseScript::ok(), LeaseScript::integer(1),
                                LeaseScript::integer(1), LeaseScript::integer(0), LeaseScript::taken(),
                                Reply::status("QUEUED"), Reply::string("OK"), LeaseScript::no_script(),
                                LeaseScript::error("OK"), LeaseScript::unreachable(),
                                LeaseScript::maybe_executed()});
    }

  private:
    std::mt19937_64 random_;
};

/// One random first try, which takes both ways.
struct BothWays {
    explicit BothWays(std::uint64_t s) : seed{s} {}

    std::uint64_t seed;
    Choices choices{seed};
    LeaseTerms terms = choices.terms();
    RetryPolicy policy{started, choices.flip() ? 0s : choices.time()};
    PlainAcquire plain{"lock:k", "token", terms, policy, policy.started};
    Lease lease{LockKey{"lock:", "k"}, "token", terms, seed};
    test::LineScript client;
    test::CallerScript script{client, lease, policy, seed};
    Outcome outcome = choices.outcome();
    TimePoint now = started + choices.one_of<Duration>({0ms, 1ms, terms.validity() - 1ns, terms.validity()});

    /// Returns whether the shortcut has got the lock.
    [[nodiscard]] bool answer() {
        catch_up(script.caller, started, &outcome, now);
        return plain.is_granted_by(outcome, now);
    }
};

auto fields_of(const KnownToken& known) {
    const kunci::detail::KeyOnNodes& key_on_nodes = known.key_on_nodes;
    return std::tuple{known.valid_until,       known.taken_until,
                      known.fencing_token,     key_on_nodes.release_in_doubt,
                      key_on_nodes.nodes_id,   key_on_nodes.certain,
                      key_on_nodes.absent,     key_on_nodes.in_doubt,
                      key_on_nodes.ttl,        key_on_nodes.certain_until,
                      key_on_nodes.asked_again};
}

auto fields_of(const Tenure& tenure) {
    const Grant& grant = tenure.grant();
    return std::tuple{grant.name.key(),
                      grant.name.token(),
                      grant.ttl,
                      grant.drift_factor,
                      grant.operation_timeout,
                      grant.refresh_until,
                      grant.taken_until,
                      grant.fencing_token,
                      tenure.wake_at(),
                      tenure.valid_until(),
                      fields_of(KnownToken{.key_on_nodes = tenure.key_on_nodes()})};
}

TEST(PlainAcquire, sends_what_the_lease_sends_first) {
    for (std::uint64_t seed = 0; seed < cases; ++seed) {
        BothWays both{seed};
        ASSERT_TRUE(PlainAcquire::fits(both.terms));
        const Request request = both.script.caller.next_request(started).value();
        ASSERT_EQ(both.plain.command().wire(), request.command.wire()) << seed;
        ASSERT_EQ(both.plain.deadline(), request.deadline) << seed;
        ASSERT_EQ(both.plain.may_be_recalled(), request.recall) << seed;
        ASSERT_EQ(both.plain.recall_command().wire(), both.lease.recall_command().wire()) << seed;
    }
}

TEST(PlainAcquire, gets_the_lock_exactly_when_the_lease_does_and_knows_the_same) {
    std::uint64_t grants = 0;
    for (std::uint64_t seed = 0; seed < cases; ++seed) {
        BothWays both{seed};
        const bool granted = both.answer();
        ASSERT_EQ(granted, both.lease.try_state() == LeaseTry::granted) << seed;
        if (!granted) continue;
        ++grants;
        ASSERT_TRUE(fields_of(both.plain.known_token()) == fields_of(known_token_of(both.lease))) << seed;
        const Tenure by_shortcut{both.plain.compact_lease(seed)};
        const Tenure by_lease{std::move(both.lease)};
        ASSERT_TRUE(fields_of(by_shortcut) == fields_of(by_lease)) << seed;
    }
    EXPECT_GT(grants, cases / 20);
}

TEST(PlainAcquire, does_not_fit_a_lease_that_begins_with_another_command_or_has_more_nodes) {
    EXPECT_FALSE(PlainAcquire::fits({.nodes = 3}));
    EXPECT_FALSE(PlainAcquire::fits({.fencing = true}));
    EXPECT_FALSE(PlainAcquire::fits({.unprobed = kunci::detail::NodeSet::all()}));
}

TEST(PlainAcquire, leaves_a_release_owed_if_its_outcome_never_comes) {
    BothWays both{1};
    catch_up(both.script.caller, started, nullptr, started);
    EXPECT_TRUE(both.lease.owes_a_release(HolderIs::unaware));
}

/// One random refresh of a held lease, which a tenure sends by the shortcut.
struct RefreshBothWays {
    explicit RefreshBothWays(std::uint64_t s) : seed{s} {
        terms.auto_refresh = true;
        if (terms.max_hold) terms.max_hold = terms.ttl / 2;  // it allows one refresh
        PlainAcquire acquire{"lock:k", "token", terms, {started}, started};
        EXPECT_TRUE(acquire.is_granted_by(LeaseScript::ok(), started));
        auto compact = acquire.compact_lease(seed);
        lease.emplace(compact.first, compact.second);
        tenure.emplace(std::move(compact));
        now = tenure->wake_at() + choices.one_of<Duration>({0ms, 1us, terms.ttl / 10});
        lease->mend_clock_steps(time_of_day);
    }

    [[nodiscard]] std::pair<Request, Request> send() {
        return {tenure->next_request(now, {}, id, time_of_day).value(),
                lease->next_request(now, {}, id).value()};
    }

    static constexpr std::uint64_t id = 7;
    std::uint64_t seed;
    Choices choices{seed};
    LeaseTerms terms = choices.terms();
    std::optional<Duration> time_of_day = choices.flip() ? std::optional<Duration>{1000h} : std::nullopt;
    std::optional<Lease> lease;
    std::optional<Tenure> tenure;
    TimePoint now;
};

TEST(PlainRefresh, sends_what_the_lease_sends_and_counts_as_unanswered_meanwhile) {
    for (std::uint64_t seed = 0; seed < cases; ++seed) {
        RefreshBothWays both{seed};
        const auto [plain, full] = both.send();
        ASSERT_EQ(both.tenure->verdict(), nullptr) << "it has made a lease";
        ASSERT_EQ(plain.command.wire(), full.command.wire()) << seed;
        ASSERT_EQ(std::tuple(plain.node, plain.id, plain.verb, plain.deadline, plain.recall),
                  std::tuple(full.node, full.id, full.verb, full.deadline, full.recall));
        ASSERT_FALSE(both.tenure->next_request(both.now)) << seed;
        ASSERT_FALSE(both.tenure->refresh_if_older(both.now + 1ns, both.now)) << seed;
        ASSERT_TRUE(both.tenure->has_requests());
        const Tenure by_lease{*std::move(both.lease)};
        ASSERT_TRUE(fields_of(*both.tenure) == fields_of(by_lease)) << seed;
        both.tenure->end(both.now);
        ASSERT_TRUE(both.tenure->begin_release().owes_a_release(HolderIs::there)) << seed;
    }
}

TEST(PlainRefresh, ends_as_that_of_the_lease_does) {
    std::uint64_t shortcuts = 0;
    for (std::uint64_t seed = 0; seed < cases; ++seed) {
        RefreshBothWays both{seed};
        static_cast<void>(both.send());
        Tenure by_lease{*std::move(both.lease)};
        const Outcome outcome = both.choices.flip() ? both.choices.outcome() : LeaseScript::integer(-2);
        const TimePoint end = by_lease.valid_until();
        const auto now = both.choices.one_of<TimePoint>({both.now, both.now + 1us, end - 1ns, end});
        const Verdict* plain = both.tenure->on_outcome(0, both.id, outcome, now);
        const Verdict* full = by_lease.on_outcome(0, both.id, outcome, now);
        ASSERT_EQ(plain == nullptr, full == nullptr) << seed;
        ASSERT_TRUE(plain == nullptr || plain->answer == full->answer) << seed;
        ASSERT_EQ(both.tenure->is_held(), by_lease.is_held()) << seed;
        ASSERT_FALSE(both.tenure->has_requests());
        ASSERT_TRUE(fields_of(*both.tenure) == fields_of(by_lease)) << seed;
        if (both.tenure->verdict() == nullptr) ++shortcuts;
    }
    EXPECT_GT(shortcuts, cases / 20);
}

TEST(PlainRefresh, does_not_fit_after_an_unanswered_command) {
    for (const Verb verb : {Verb::set, Verb::refresh}) {
        CompactLease lease{KeyRecord::granted_until(started), started};
        EXPECT_TRUE(PlainRefresh::fits(lease));
        lease.key.note_unanswered(verb);
        EXPECT_FALSE(PlainRefresh::fits(lease));
    }
}

KnownToken random_token(Choices& choices) {
    KnownToken known;
    if (choices.flip()) known.key_on_nodes.release_in_doubt.add(0);
    if (choices.flip()) known.valid_until = started + choices.time() - 1s;
    if (choices.flip()) known.taken_until = started + choices.time() - 1s;
    for (auto* nodes :
         {&known.key_on_nodes.absent, &known.key_on_nodes.in_doubt, &known.key_on_nodes.asked_again}) {
        if (choices.flip() && choices.flip()) nodes->add(0);
    }
    return known;
}

TEST(PlainRelease, where_it_fits_sends_what_the_lease_sends_and_succeeds_exactly_when_that_does) {
    std::uint64_t releases = 0;
    for (std::uint64_t seed = 0; seed < cases; ++seed) {
        Choices choices{seed};
        const KnownToken known = random_token(choices);
        if (!PlainRelease::fits(known.key_on_nodes, known.taken_until, started)) continue;
        const PlainRelease plain{"lock:k", "token", started, started + 1s};
        LeaseScript script;
        script.lease.release_known(started, plain.deadline, known);
        const Request request = script.request();
        ASSERT_EQ(plain.command().wire(), request.command.wire()) << seed;
        ASSERT_EQ(plain.command().is_urgent(), request.command.is_urgent()) << seed;
        ASSERT_EQ(plain.deadline, request.deadline) << seed;

        const Outcome outcome = choices.outcome();
        script.answer(request, outcome);
        const bool found_the_key = script.lease.verdict().answer == Verdict::Answer::yes;
        ASSERT_EQ(PlainRelease::is_released_by(outcome), found_the_key) << seed;
        if (!found_the_key) continue;
        ++releases;
        ASSERT_EQ(script.lease.release_state(), LeaseRelease::released) << seed;
        ASSERT_FALSE(script.lease.owes_a_release(HolderIs::gone)) << seed;
    }
    EXPECT_GT(releases, cases / 50);
}

class PlainReleaseOfTenure : public ::testing::Test {
  protected:
    static Tenure granted(const LeaseTerms& terms) {
        LeaseScript script{terms};
        script.acquire();
        return Tenure{std::move(script.lease)};
    }

    Tenure tenure_ = granted({.ttl = 10s});
};

TEST_F(PlainReleaseOfTenure, finishes_it) {
    tenure_.end(started);
    ASSERT_TRUE(tenure_.begin_plain_release(started));
    tenure_.end_plain_release(true);
    EXPECT_TRUE(tenure_.is_finished());
    tenure_.abandon(started);
    EXPECT_FALSE(tenure_.has_remains());
}

TEST_F(PlainReleaseOfTenure, keeps_the_background_away_until_it_has_failed) {
    tenure_.end(started);
    ASSERT_TRUE(tenure_.begin_plain_release(started));
    tenure_.abandon(started);
    EXPECT_FALSE(tenure_.has_remains());
    tenure_.end_plain_release(false);
    EXPECT_TRUE(tenure_.has_remains());
}

TEST_F(PlainReleaseOfTenure, does_not_fit_while_a_refresh_is_in_flight_or_the_lock_must_stay_taken) {
    const TimePoint now = tenure_.wake_at();
    ASSERT_TRUE(tenure_.next_request(now));
    tenure_.end(now);
    EXPECT_FALSE(tenure_.begin_plain_release(now));

    Tenure kept = granted({.ttl = 10s, .hold_at_least = 5s});
    kept.end(started);
    EXPECT_FALSE(kept.begin_plain_release(started + 5s - 1ns));
    EXPECT_TRUE(kept.begin_plain_release(started + 5s));
}

}  // namespace
}  // namespace kunci::detail::protocol::shortcuts_test
