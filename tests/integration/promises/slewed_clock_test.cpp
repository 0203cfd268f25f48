// Promise 1 with default options, while chrony corrects a clock at its default rate.
#include "fixture.hpp"
#include "support/wall_clock.hpp"

namespace kunci::test::promises::slewed_clock {

using SlewedClock = OnEachForm;
INSTANTIATE_TEST_SUITE_P(On, SlewedClock, ::testing::ValuesIn(joined(all_forms, both_kinds)), name_of_form);

TEST_P(SlewedClock, gives_the_lock_of_a_holder_that_is_cut_off_to_nobody_before_its_lease_has_ended) {
    constexpr auto ttl = 1200ms;
    WallClock clock;
    const Servers servers{servers_.size(), clock.environment()};
    Client holder = client_of(servers.relay_urls(), {.operation_timeout = 200ms});
    Client rival = client_of(servers.urls(), unhurried);
    const Guard guard = holder.lock("k", {.ttl = ttl, .wait_timeout = 10s});
    const auto trouble = servers.suffer(black_hole);
    // Only the difference counts. The servers gain at once what a holder's clock that is slow by a twelfth loses in a
    // ttl.
    clock.step(ttl / 12);
    const Guard next = rival.lock("k", {.wait_timeout = 1min, .retry_interval = 5ms, .limit = 1});
    EXPECT_FALSE(guard.held());
}

}  // namespace kunci::test::promises::slewed_clock
