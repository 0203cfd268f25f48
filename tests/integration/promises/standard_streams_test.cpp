// A service may close its standard streams, and still print to them. No descriptor of kunci gets their numbers.
#include "fixture.hpp"
#include "support/own_descriptors.hpp"

namespace kunci::test::promises::standard_streams {

class ClosedStandardStreams : public OnEachForm {};
INSTANTIATE_TEST_SUITE_P(On, ClosedStandardStreams, ::testing::ValuesIn(all_forms), name_of_form);

TEST_P(ClosedStandardStreams, stay_closed_while_a_client_holds_and_waits) {
    servers_.occupy("busy");
    std::optional<StandardStreamsClosed> streams{std::in_place};
    Client locks = new_client();
    const Guard guard = locks.lock("free");
    const std::optional<Guard> refused = locks.try_lock("busy", {.wait_timeout = 200ms});
    // A background thread may be opening a descriptor, and reserves their numbers for that moment.
    const bool are_closed = poll_until([&] { return streams->still_are(); }, in_the_end);
    streams.reset();
    EXPECT_TRUE(are_closed);
    EXPECT_FALSE(refused);
    EXPECT_TRUE(guard.held());
}

}  // namespace kunci::test::promises::standard_streams
