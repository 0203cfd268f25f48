// A deliberate misuse must stop the program, and the message must name the file and the condition.
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/release/owed_releases.hpp>
#include <kunci/engine/protocol/tenure.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::protocol::assertions_test {

using namespace std::chrono_literals;
using test::LeaseScript;

/// A regular expression for the message of an assertion whose condition begins with `condition`.
std::string failure_in(const std::string& file, std::string_view condition) {
    std::string pattern = file + ":[0-9]+: kunci: assertion failed in [A-Za-z_]+: ";
    for (const char c : condition) {
        if (std::string_view{"()|.*+"}.find(c) != std::string_view::npos) pattern += '\\';
        pattern += c;
    }
    return pattern;
}

class AssertionsDeathTest : public ::testing::Test {
  protected:
    Tenure held_tenure() {
        script_.acquire();
        return Tenure{std::move(script_.lease)};
    }

    LeaseScript script_;
};

TEST_F(AssertionsDeathTest, a_lease_begins_no_try_while_one_is_pending) {
    script_.lease.begin({});
    EXPECT_DEATH(
        script_.lease.begin({}),
        failure_in("lease.hpp",
                   "phase_ == Phase::idle || (phase_ == Phase::acquiring && try_state_ != Try::pending)"));
}

TEST_F(AssertionsDeathTest, a_held_lease_gets_no_new_token) {
    script_.acquire();
    EXPECT_DEATH(script_.lease.restart_with("other"),
                 failure_in("lease.hpp", "phase_ == Phase::idle || phase_ == Phase::acquiring"));
}

TEST_F(AssertionsDeathTest, a_lease_is_not_held_without_a_certain_key) {
    script_.acquire();
    CompactLease compact = script_.lease.compact().value();
    compact.key.give_up_certainty();
    EXPECT_DEATH(static_cast<void>(Lease(script_.lease.grant(), compact)),
                 failure_in("lease.hpp", "phase_ != Phase::held || certain_nodes >= terms_.quorum()"));
}

TEST_F(AssertionsDeathTest, a_tenure_needs_a_granted_lease) {
    EXPECT_DEATH(static_cast<void>(Tenure{std::move(script_.lease)}),
                 failure_in("lease.hpp", "try_state_ == Try::granted"));
}

TEST_F(AssertionsDeathTest, a_tenure_is_not_released_before_its_end) {
    Tenure tenure = held_tenure();
    EXPECT_DEATH(static_cast<void>(tenure.begin_release()), failure_in("tenure.hpp", "!is_held()"));
}

TEST_F(AssertionsDeathTest, a_tenure_has_one_release_at_a_time) {
    Tenure tenure = held_tenure();
    tenure.end(script_.now);
    ASSERT_TRUE(tenure.begin_plain_release(script_.now));
    EXPECT_DEATH(static_cast<void>(tenure.begin_plain_release(script_.now)),
                 failure_in("tenure.hpp", "!is_releasing_"));
}

TEST_F(AssertionsDeathTest, a_held_tenure_does_not_count_as_released) {
    Tenure tenure = held_tenure();
    EXPECT_DEATH(tenure.end_plain_release(true), failure_in("tenure.hpp", "!is_held() || !(abandoned_"));
}

TEST_F(AssertionsDeathTest, the_background_needs_a_limited_timeout) {
    EXPECT_DEATH(static_cast<void>(OwedReleases(1, 1h)),
                 failure_in("owed_releases.hpp", "timeout == background_timeout(timeout)"));
}

TEST_F(AssertionsDeathTest, the_background_takes_no_lease_that_owes_nothing) {
    OwedReleases owed{1, 1s};
    EXPECT_DEATH(owed.add(std::move(script_.lease), HolderIs::gone, script_.now),
                 failure_in("owed_releases.hpp", "lease.owes_a_release(holder)"));
}

TEST_F(AssertionsDeathTest, the_background_of_a_redlock_takes_no_lease_of_one_server) {
    script_.acquire();
    OwedReleases owed{3, 1s};
    EXPECT_DEATH(owed.add(std::move(script_.lease), HolderIs::gone, script_.now),
                 failure_in("owed_releases.hpp", "lease.terms().nodes == queues_.size()"));
}

}  // namespace kunci::detail::protocol::assertions_test
