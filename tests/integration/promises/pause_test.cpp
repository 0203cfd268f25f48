// The process stands still for longer than its operation_timeout, and the replies arrive meanwhile.
#include "fixture.hpp"
#include "support/kernel_sockets.hpp"
#include "support/stand_still.hpp"

#include <signal.h>

#include <system_error>

namespace kunci::test::promises::pause_of_process {

class PausedProcess : public OnEachForm {};
INSTANTIATE_TEST_SUITE_P(On, PausedProcess, ::testing::ValuesIn(all_forms), name_of_form);

TEST_P(PausedProcess, gets_the_replies_that_have_come_meanwhile) {
    constexpr auto timeout = 400ms;
    constexpr std::size_t callers = 8;      // all but one sleep while that one reads
    const std::string long_key(2000, 'k');  // so that the delivered bytes tell the number of commands
    Client locks = client(observed(timeout));
    const auto all = servers_.all();
    servers_.pause();
    std::vector<std::jthread> threads;
    for (std::size_t i = 0; i < callers; ++i) {
        threads.emplace_back([&, i] {
            std::error_code error;
            EXPECT_TRUE(locks.try_acquire(long_key + numbered(i), {.ttl = 10min}, error))
                << error.message() << repeat_if_stalled(50ms);
        });
    }
    const auto has_all = [&](const RedisServer& each) {
        return most_delivered_to(each.port()) >= callers * long_key.size();
    };
    EXPECT_TRUE(poll_until([&] { return std::ranges::all_of(all, has_all); }, in_the_end))
        << repeat_if_stalled(100ms);
    stand_still(timeout + 100ms, [&all] {
        for (const RedisServer& each : all) ::kill(each.pid(), SIGCONT);
    });
}

}  // namespace kunci::test::promises::pause_of_process
