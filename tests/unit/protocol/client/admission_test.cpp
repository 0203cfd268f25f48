#include <kunci/engine/protocol/client/admission.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

class Admission : public ::testing::Test {
  protected:
    using Machine = kunci::detail::protocol::Admission;

    /// A command that has ended now, after `took`. Its timeout is a second.
    void end(Machine& machine, const Outcome& outcome, Duration took, std::size_t node = 0) const {
        machine.note({node, now - took, now - took + 1s}, outcome, Machine::most, now);
    }
    void reply_often(Machine& machine, Duration took, std::size_t node = 0) const {
        for (int i = 0; i < 1000; ++i) end(machine, Reply::nil(), took, node);
    }
    [[nodiscard]] static std::size_t limit_of(const Machine& machine) {
        std::size_t awaiting = 0;
        while (awaiting < unlimited && machine.allows_another(awaiting)) ++awaiting;
        return awaiting;
    }

    static constexpr std::size_t unlimited = 2000;
    TimePoint now{1h};
};

TEST_F(Admission, allows_more_while_replies_are_prompt_and_fewer_when_they_queue_up) {
    Machine machine{1, 1s};
    EXPECT_EQ(limit_of(machine), Machine::least);
    reply_often(machine, 1ms);
    EXPECT_EQ(limit_of(machine), Machine::most);
    reply_often(machine, 200ms);
    EXPECT_EQ(limit_of(machine), Machine::least);
}

TEST_F(Admission, allows_more_again_if_replies_stay_slow_with_few_in_flight) {
    for (const Duration took : {200ms, 400ms}) {
        Machine machine{1, 1s};
        reply_often(machine, 1ms);
        for (int i = 0; i < 1000; ++i)
            machine.note({0, now - took, now + 1s}, Reply::nil(), limit_of(machine), now);
        // Twice 400 ms would come close to the timeout.
        EXPECT_EQ(limit_of(machine), took == 200ms ? Machine::most : Machine::least);
    }
}

TEST_F(Admission, knows_since_when_a_quorum_has_replied) {
    Machine machine{3, 1s};
    const TimePoint first = now;
    end(machine, Reply::nil(), 1ms, 0);
    EXPECT_EQ(machine.replied_at(), TimePoint::min());
    now += 1s;
    end(machine, Reply::nil(), 1ms, 2);
    EXPECT_EQ(machine.replied_at(), first);
}

TEST_F(Admission, holds_nothing_back_while_the_server_is_silent) {
    Machine machine{1, 1s};
    end(machine, Fault{}, 1s);
    EXPECT_EQ(limit_of(machine), unlimited);
    end(machine, Reply::nil(), 1ms);
    EXPECT_EQ(limit_of(machine), Machine::least);
}

TEST_F(Admission, takes_neither_a_broken_link_nor_a_timeout_among_replies_for_silence) {
    Machine machine{1, 1s};
    end(machine, Fault{}, 1ms);
    EXPECT_EQ(limit_of(machine), Machine::least);
    end(machine, Reply::nil(), 1s);
    end(machine, Fault{}, 1s);
    EXPECT_EQ(limit_of(machine), Machine::least);
}

TEST_F(Admission, holds_little_back_for_a_while_if_a_later_command_has_overtaken_one_that_times_out) {
    Machine machine{1, 1s};
    end(machine, Reply::nil(), 1ms);
    end(machine, Fault{}, 1s);
    EXPECT_EQ(limit_of(machine), unlimited);
    now += 1s;
    end(machine, Reply::nil(), 1ms);
    EXPECT_EQ(limit_of(machine), Machine::least);
}

TEST_F(Admission, follows_the_quorum) {
    Machine machine{3, 1s};
    end(machine, Fault{}, 1s, 2);
    reply_often(machine, 1ms, 0);
    EXPECT_EQ(limit_of(machine), Machine::least);
    reply_often(machine, 1ms, 1);
    EXPECT_EQ(limit_of(machine), Machine::most);
    now += 2s;
    end(machine, Fault{}, 1s, 1);
    EXPECT_EQ(limit_of(machine), unlimited);
}

}  // namespace
}  // namespace kunci::test
