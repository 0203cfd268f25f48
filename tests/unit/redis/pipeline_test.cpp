#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/engine/redis/client/caller.hpp>
#include <kunci/engine/redis/client/pipeline.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/connect/stream.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/time.hpp>

#include <gtest/gtest.h>

#include <memory>

namespace {

/// A pipeline with one call in flight. Its socket is closed, because no test here sends anything.
class PipelineDeathTest : public ::testing::Test {
  protected:
    using Caller = kunci::detail::redis::Caller;
    using Session = kunci::detail::redis::Session;
    using Socket = kunci::detail::redis::Socket;
    using Stream = kunci::detail::redis::Stream;

    PipelineDeathTest() {
        pipeline_.open(now_);
        pipeline_.add(call_);
    }

    const kunci::TimePoint now_ = {};
    const kunci::Command ping_{"PING"};
    Caller call_{ping_, nullptr, kunci::Deadline::max(), now_};
    kunci::detail::redis::ServerAge::History history_;
    kunci::detail::redis::Pipeline pipeline_{
        std::make_unique<Session>(Stream{Socket{}}), now_, {}, {{}, {}, history_}};
};

TEST_F(PipelineDeathTest, stops_at_a_reply_without_a_command) {
    EXPECT_EQ(pipeline_.take_first(), &call_);
    EXPECT_DEATH(static_cast<void>(pipeline_.take_first()), "pipeline\\.hpp:.* in take_first: in_flight");
}

TEST_F(PipelineDeathTest, stops_at_a_call_that_is_added_twice) {
    EXPECT_DEATH(pipeline_.add(call_), "pipeline\\.hpp:.* in add: call\\.pipeline");
}

TEST_F(PipelineDeathTest, stops_at_a_call_that_is_abandoned_twice) {
    pipeline_.abandon(call_);
    EXPECT_DEATH(pipeline_.abandon(call_), "pipeline\\.hpp:.* in abandon: .*is_awaited");
}

TEST_F(PipelineDeathTest, stops_at_a_call_that_is_held_before_its_reply) {
    EXPECT_DEATH(pipeline_.hold(call_, kunci::Reply::nil(), {}), "pipeline\\.hpp:.* in hold: .*is_awaited");
}

TEST_F(PipelineDeathTest, finds_a_call_that_has_left_but_still_has_its_entry) {
    const auto misuse = [this] {
        call_.leave_pipeline();
        pipeline_.load();
    };
    EXPECT_DEATH(misuse(), "pipeline\\.hpp:.* in check_invariants: .*is_consistent");
}

TEST_F(PipelineDeathTest, stops_at_an_outcome_that_is_taken_before_the_call_is_settled) {
    EXPECT_DEATH(static_cast<void>(call_.take()), "caller\\.hpp:.* in take: is_settled");
}

}  // namespace
