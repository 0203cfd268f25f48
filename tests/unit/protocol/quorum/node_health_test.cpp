#include <kunci/engine/protocol/quorum/node_health.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <optional>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

class NodeHealthTest : public ::testing::Test {
  protected:
    using Change = kunci::detail::protocol::NodeHealth::Change;

    void fail(Errc code) { server_.note_failure(code, group_of(code) == Errc::server_refused, now_); }
    std::optional<Change> news() { return server_.take_change(now_); }

    TimePoint now_{1h};
    kunci::detail::protocol::NodeHealth server_;
};

TEST_F(NodeHealthTest, tells_an_outage_once_and_then_its_end) {
    EXPECT_EQ(news(), std::nullopt);
    fail(Errc::connection_refused);
    EXPECT_EQ(news(), Change::missed);
    now_ += 24h;
    fail(Errc::connect_timeout);
    EXPECT_EQ(news(), std::nullopt);
    server_.note_answer(false);
    EXPECT_EQ(news(), Change::back);
    EXPECT_EQ(news(), std::nullopt);
}

TEST_F(NodeHealthTest, tells_a_server_that_comes_and_goes_every_ten_seconds) {
    int missed = 0;
    for (int i = 0; i < 300; ++i, now_ += 100ms) {
        fail(Errc::no_answer);
        missed += news() == Change::missed ? 1 : 0;
        server_.note_answer(true);
        static_cast<void>(news());
    }
    EXPECT_EQ(missed, 3);
}

TEST_F(NodeHealthTest, counts_slight_failures_only_when_they_last) {
    for (int i = 0; i < 100; ++i) fail(Errc::not_sent_in_time);
    EXPECT_EQ(news(), std::nullopt);
    now_ += 1s;
    fail(Errc::cancelled);
    EXPECT_EQ(news(), std::nullopt);
    fail(Errc::not_sent_in_time);
    EXPECT_EQ(news(), Change::missed);
}

TEST_F(NodeHealthTest, takes_a_server_that_refused_commands_for_back_when_it_writes) {
    fail(Errc::read_only);
    EXPECT_EQ(news(), Change::missed);
    server_.note_answer(false);
    EXPECT_EQ(news(), std::nullopt);
    server_.note_answer(true);
    EXPECT_EQ(news(), Change::back);
}

}  // namespace
}  // namespace kunci::test
