#include <kunci/engine/redis/client/name_plan.hpp>
#include <kunci/engine/redis/net/endpoint.hpp>
#include <kunci/time.hpp>

#include <gtest/gtest.h>
#include <netdb.h>

#include <chrono>
#include <vector>

namespace kunci::detail::redis::name_plan_test {

using namespace std::chrono_literals;
using Step = NamePlan::Step;

class NamePlans : public ::testing::Test {
  protected:
    [[nodiscard]] static Endpoint at(const char* host) {
        return get_addresses(host, 6379, AI_NUMERICHOST).endpoints.at(0);
    }
    Step answer_after(Duration time, const std::vector<Endpoint>& found) {
        now += time;
        return plan.note_answer(used, found, now);
    }
    /// Looks up whenever that is due, and finds only another address. Returns the time until the move.
    Duration time_to_move() {
        const TimePoint begun = now;
        EXPECT_EQ(answer_after(0s, {other}), Step::confirm);
        while (answer_after(plan.next_look_up(now) - now, {other}) != Step::move) {
        }
        plan.note_move(Move::done);
        return now - begun;
    }

    NamePlan plan;
    TimePoint now = TimePoint{} + 1h;
    Endpoint used = at("127.0.0.1");
    const Endpoint other = at("127.0.0.2");
};

TEST_F(NamePlans, stay_while_the_name_has_the_address_in_any_place_or_fails) {
    for (const std::vector<Endpoint>& found : {std::vector{used}, {other, used}, {}, {}, {used, other}}) {
        EXPECT_EQ(answer_after(5s, found), Step::stay);
        EXPECT_EQ(plan.next_look_up(now), now + 5s);
    }
}

TEST_F(NamePlans, move_after_two_answers_and_try_again_each_second) {
    EXPECT_EQ(answer_after(5s, {other}), Step::confirm);
    EXPECT_EQ(answer_after(1s, {}), Step::stay);
    EXPECT_EQ(answer_after(1s, {other}), Step::move);
    EXPECT_EQ(plan.next_look_up(now), now + 1s);
    EXPECT_EQ(answer_after(1s, {other}), Step::move);
}

TEST_F(NamePlans, back_off_only_while_the_new_server_refuses_the_client) {
    EXPECT_EQ(answer_after(5s, {other}), Step::confirm);
    plan.note_move(Move::failed);
    for (const Duration each : {1s, 2s, 4s, 8s, 16s, 16s}) {
        EXPECT_EQ(plan.next_look_up(now), now + each);
        EXPECT_EQ(answer_after(each, {other}), Step::move);
        plan.note_move(Move::refused);
    }
    EXPECT_EQ(answer_after(16s, {used}), Step::stay);
    EXPECT_EQ(answer_after(5s, {other}), Step::confirm);
    EXPECT_EQ(plan.next_look_up(now), now + 1s);
}

TEST_F(NamePlans, begin_anew_after_an_answer_with_the_address_and_for_another_session) {
    EXPECT_EQ(answer_after(5s, {other}), Step::confirm);
    EXPECT_EQ(answer_after(1s, {used}), Step::stay);
    EXPECT_EQ(answer_after(5s, {other}), Step::confirm);
    used = at("::1");
    EXPECT_EQ(answer_after(5s, {other}), Step::confirm);
}

TEST_F(NamePlans, wait_longer_after_each_move_until_the_name_has_been_calm) {
    for (const Duration each : {1s, 4s, 16s, 64s, 256s, 256s}) EXPECT_EQ(time_to_move(), each);
    EXPECT_EQ(answer_after(257s, {used}), Step::stay);
    EXPECT_EQ(time_to_move(), 1s);
}

}  // namespace kunci::detail::redis::name_plan_test
