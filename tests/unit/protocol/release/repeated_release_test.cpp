// A repeated release of a Redlock tells a loss between the two calls from what the first call has removed.
#include <kunci/engine/protocol/client/client_state.hpp>
#include <kunci/engine/protocol/tokens.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <string>
#include <vector>

namespace kunci::detail::protocol::repeated_release_test {

using namespace std::chrono_literals;
using test::LeaseScript;

/// A token that the first two of three nodes have granted. The third was not awaited.
class RepeatedRelease : public ::testing::Test {
  protected:
    RepeatedRelease() {
        LeaseScript s{client_.terms_of({})};
        s.lease.begin({});
        for (const Request& each : s.requests()) s.answer(each, LeaseScript::integer(0));  // the probes
        for (const Request& each : s.requests()) {
            if (each.node < 2) s.answer(each, LeaseScript::ok());
        }
        kunci::detail::TokenAccess::known(token_) = known_token_of(s.lease);
    }

    /// Each node replies in its turn, 1 ms after the last. The release may end before that.
    LeaseRelease release(const std::array<Outcome, 3>& outcomes, const ClientState& client) {
        Lease lease = client.start_release(token_, now_);
        for (NodeIndex node = 0; node < outcomes.size(); ++node, lease.on_time(now_ += 1ms)) {
            while (const auto request = lease.next_request(now_)) sent_.push_back(*request);
            for (const Request& each : sent_) {
                if (each.node == node && lease.awaits_outcomes())
                    lease.on_outcome(node, each.id, outcomes.at(node), now_);
            }
        }
        sent_.clear();
        lease.forget_requests();
        learn_from_release(kunci::detail::TokenAccess::known(token_),
                           result_of_release(lease, [](NodeIndex) { return std::string{}; }));
        return lease.release_state();
    }

    const Outcome done_ = LeaseScript::integer(1);
    const Outcome absent_ = LeaseScript::integer(0);
    const Outcome down_ = LeaseScript::unreachable();
    const Outcome hung_ = Fault::maybe_executed("cancelled", Errc::cancelled);
    const ClientState client_{{}, {"a", "b", "c"}, 0s};

  private:
    TimePoint now_{1h};
    LockToken token_{"lock:k", "token"};
    std::vector<Request> sent_;
};

TEST_F(RepeatedRelease, counts_the_node_that_the_first_call_has_reached) {
    ASSERT_EQ(release({done_, down_, down_}, client_), LeaseRelease::unknown);
    EXPECT_EQ(release({absent_, done_, absent_}, client_), LeaseRelease::released);
}

TEST_F(RepeatedRelease, reports_a_loss_on_the_nodes_that_the_first_call_has_not_reached) {
    ASSERT_EQ(release({down_, down_, hung_}, client_), LeaseRelease::unknown);
    EXPECT_EQ(release({absent_, absent_, absent_}, client_), LeaseRelease::not_ours);
}

TEST_F(RepeatedRelease, by_a_client_with_another_order_of_nodes_reports_no_loss_that_it_cannot_know) {
    ASSERT_EQ(release({done_, down_, down_}, client_), LeaseRelease::unknown);
    const ClientState other{{}, {"c", "b", "a"}, 0s};
    EXPECT_NE(release({absent_, done_, absent_}, other), LeaseRelease::not_ours);
}

TEST(ReleaseOfARedlock, awaits_the_last_node_if_another_has_lost_its_key) {
    LeaseScript s{{.nodes = 3}};
    s.acquire();
    s.lease.release(s.now, s.now + 1s);
    const std::vector<Request> requests = s.requests();
    s.answer(requests.at(0), LeaseScript::integer(1));
    s.answer(requests.at(1), LeaseScript::integer(0));
    s.lease.on_time(s.now += 10ms);
    EXPECT_EQ(s.lease.release_state(), LeaseRelease::pending);
    s.answer(requests.at(2), LeaseScript::integer(0));
    EXPECT_EQ(s.lease.release_state(), LeaseRelease::not_ours);
}

}  // namespace kunci::detail::protocol::repeated_release_test
