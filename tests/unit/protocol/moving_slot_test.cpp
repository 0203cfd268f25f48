// A lease whose slot in a cluster is half moved, so that no command may have two keys.
#include <kunci/engine/protocol/acquire/queue/queue_findings.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/testing/model_redis.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <random>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

namespace scripts = kunci::detail::scripts;
using namespace std::chrono_literals;
using protocol::LeaseTry;
using protocol::Verb;

const Outcome try_again = LeaseScript::error("TRYAGAIN Multiple keys request during rehashing of slot");
const Outcome still_ours = Reply::array({Reply::integer(1), Reply::integer(5)});

class MovingSlot : public ::testing::Test {
  protected:
    /// Expects a call of `script`, and answers it.
    void expect(const scripts::Script& script, const Outcome& outcome) {
        const auto request = s_->request();
        EXPECT_TRUE(request.command[1] == script.sha1 || request.command[1] == script.text)
            << line_of(request.command);
        s_->answer(request, outcome);
    }

    void draw_number(std::int64_t number) {
        s_.emplace(protocol::LeaseTerms{.ttl = 100ms, .fencing = true});
        s_->lease.begin({.deadline = s_->now + 1s});
        expect(scripts::fenced_claim, try_again);
        expect(scripts::claim, LeaseScript::claimed());
        expect(scripts::next_number, LeaseScript::integer(number));
        EXPECT_EQ(s_->lease.try_state(), LeaseTry::pending);
    }

    std::optional<LeaseScript> s_;
};

TEST_F(MovingSlot, is_probed_and_released_without_the_queue_which_stays_allowed) {
    s_.emplace(protocol::LeaseTerms{.unprobed = kunci::detail::NodeSet::all(), .hand_off = true});
    s_->lease.begin({.deadline = s_->now + 1s});
    expect(scripts::hand_over, try_again);
    expect(scripts::release, LeaseScript::integer(0));
    s_->answer(s_->request(), LeaseScript::ok());
    EXPECT_TRUE(s_->lease.grant().hand_off);

    s_.emplace(protocol::LeaseTerms{.hand_off = true});
    s_->acquire();
    s_->lease.release(s_->now, s_->now + 1s);
    expect(scripts::hand_over, try_again);
    expect(scripts::release, LeaseScript::integer(1));
    EXPECT_EQ(s_->lease.release_state(), protocol::LeaseRelease::released);
    EXPECT_FALSE(protocol::hand_over_is_forbidden(s_->lease));
}

TEST_F(MovingSlot, gives_a_fencing_token_in_three_steps) {
    draw_number(7);
    expect(scripts::claim, still_ours);
    EXPECT_EQ(s_->lease.try_state(), LeaseTry::granted);
    EXPECT_EQ(s_->lease.fencing_token().value(), 7U);
}

TEST_F(MovingSlot, draws_again_if_the_key_was_gone_meanwhile) {
    draw_number(7);
    expect(scripts::claim, LeaseScript::claimed());
    expect(scripts::next_number, LeaseScript::integer(9));
    expect(scripts::claim, still_ours);
    EXPECT_EQ(s_->lease.fencing_token().value(), 9U);
}

TEST_F(MovingSlot, draws_again_after_a_lost_reply) {
    draw_number(7);
    expect(scripts::claim, LeaseScript::maybe_executed());
    expect(scripts::claim, still_ours);
    expect(scripts::next_number, LeaseScript::integer(9));
}

TEST_F(MovingSlot, grants_nothing_after_the_lease_of_the_first_step_and_stays_with_steps) {
    draw_number(7);
    s_->now += s_->lease.terms().validity();
    expect(scripts::claim, still_ours);
    EXPECT_EQ(s_->lease.try_state(), LeaseTry::failed);
    EXPECT_TRUE(s_->lease.may_hold_a_key());
    s_->lease.begin({.deadline = s_->now + 1s});
    expect(scripts::claim, still_ours);
    expect(scripts::next_number, LeaseScript::integer(8));
}

/// Three clients compete on a model server whose slot opens and closes. Clients are paused, and commands are
/// executed after their sender has given up.
class MovingSlotRace {
  public:
    explicit MovingSlotRace(std::uint32_t seed) : random_{seed} {
        // Far ahead of the clock, so that only the counter orders the tokens.
        static_cast<void>(execute(Command{"SET"}.add("fence:{lock:k}").add("9000000000000000")));
    }

    void step() {
        const std::size_t client = random_() % clients_.size();
        const auto dice = random_() % 100;
        if (dice < 4) is_open_ = !is_open_;
        if (dice >= 4 && dice < 12) now_ += std::chrono::milliseconds{random_() % 80};
        if (dice >= 12 && dice < 14 && !late_.empty()) execute_late_command();
        if (dice >= 14 && dice < 17) paused_ = client;
        if (dice >= 17 && client != paused_) advance(clients_[client]);
    }

    std::vector<std::uint64_t> tokens;  ///< In the order of the grants.
    std::size_t numbers_drawn = 0;

  private:
    struct Client {
        std::optional<protocol::Lease> lease;
        std::optional<protocol::Request> request;
        std::optional<Outcome> outcome;
    };

    Reply execute(const Command& command) {
        if (is_open_ && command.name().starts_with("EVAL") && command[2] != "1") return try_again.reply();
        return server_.execute(command, std::chrono::floor<testing::WallTime>(now_.time_since_epoch()));
    }

    void execute_late_command() {
        const auto chosen = late_.begin() + static_cast<std::ptrdiff_t>(random_() % late_.size());
        static_cast<void>(execute(*chosen));
        late_.erase(chosen);
    }

    void advance(Client& client) {
        if (!client.request) return send(client);
        if (client.outcome) return deliver(client);
        if (random_() % 6 != 0) {
            client.outcome = execute(client.request->command);
        } else {
            late_.push_back(client.request->command);
            client.outcome = LeaseScript::maybe_executed();
        }
    }

    void send(Client& client) {
        if (!client.lease) {
            client.lease.emplace(LockKey{"lock:", "k"}, "token" + std::to_string(++tenures_),
                                 protocol::LeaseTerms{.ttl = 100ms, .auto_refresh = false, .fencing = true},
                                 1);
            client.lease->begin({.deadline = now_ + 1h});
        } else if (client.lease->try_state() != LeaseTry::pending) {
            client.lease->begin({.deadline = now_ + 1h});
        }
        client.request = client.lease->next_request(now_);
        if (client.request && client.request->verb == Verb::number) ++numbers_drawn;
    }

    void deliver(Client& client) {
        client.lease->on_outcome(0, client.request->id, *client.outcome, now_);
        client.request.reset();
        client.outcome.reset();
        if (client.lease->try_state() != LeaseTry::granted) return;
        tokens.push_back(client.lease->fencing_token().value());
        static_cast<void>(execute(client.lease->recall_command()));
        client.lease.reset();
    }

    std::mt19937 random_;
    testing::ModelRedis server_;
    TimePoint now_{1h};
    bool is_open_ = false;
    std::array<Client, 3> clients_;
    std::vector<Command> late_;
    std::size_t paused_ = 0;  // the client that stands still
    int tenures_ = 0;
};

TEST(MovingSlotRaces, never_let_a_fencing_token_repeat_or_fall) {
    std::size_t grants = 0;
    std::size_t numbers_drawn = 0;
    for (std::uint32_t seed = 1; seed <= 20; ++seed) {
        MovingSlotRace race{seed};
        for (int i = 0; i < 3000; ++i) race.step();
        for (std::size_t i = 1; i < race.tokens.size(); ++i)
            ASSERT_LT(race.tokens[i - 1], race.tokens[i]) << "seed " << seed << ", grant " << i;
        grants += race.tokens.size();
        numbers_drawn += race.numbers_drawn;
    }
    EXPECT_GT(grants, 200U);
    EXPECT_GT(numbers_drawn, 200U);
}

}  // namespace
}  // namespace kunci::test
