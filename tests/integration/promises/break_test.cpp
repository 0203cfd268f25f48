// A break with default options lets nobody in beside a live guard.
#include <kunci/admin.hpp>

#include "fixture.hpp"

namespace kunci::test::promises::breaks {

using DefaultBreak = OnEachForm;
INSTANTIATE_TEST_SUITE_P(On, DefaultBreak, ::testing::ValuesIn(joined(all_forms, {both_kinds[0]})),
                         name_of_form);

TEST_P(DefaultBreak, keeps_the_lock_taken_until_a_guard_among_others_has_noticed) {
    Client service = client();
    std::vector<Guard> guards;
    // The heartbeats come in this order, so the last guard gets its own after 3 s.
    for (const char* key : {"first", "second", "k"}) guards.push_back(service.lock(key));
    ASSERT_TRUE(servers_.all_get());

    // The notice goes on without the call.
    std::stop_source stop;
    const LockAdmin admin{servers_.urls(), unhurried};
    ASSERT_TRUE(admin.break_lock("k", {.cancel = stop.get_token(),
                                       .on_progress = [&](const BreakProgress&) { stop.request_stop(); }}));
    ASSERT_TRUE(StopTime{guards.back().stop_token()}.await());
    EXPECT_FALSE(client().try_lock("k")) << repeat_if_stalled(2s);
    EXPECT_TRUE(guards.front().held()) << repeat_if_stalled(10s);
}

}  // namespace kunci::test::promises::breaks
