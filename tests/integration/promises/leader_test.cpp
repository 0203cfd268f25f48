// run_as_leader: one leads at a time, steps down at a loss or a cancellation, and stands again after a loss.
#include <kunci/detail/process_label.hpp>

#include "fixture.hpp"
#include "support/stand_in.hpp"

#include <algorithm>
#include <deque>
#include <future>

namespace kunci::test::promises::leader {

/// A process that stands for leader on a thread of its own.
class Candidate {
  public:
    /// `stays`: whether the work of term `number` goes on until it must step down. Terms count from 1.
    explicit Candidate(
        Client locks, LockOptions options = {.ttl = 5min},
        std::function<bool(int number)> stays = [](int) { return true; })
        : locks_{std::move(locks)} {
        options.cancel = stop_.get_token();
        const auto begin = [this, decide = std::move(stays)](FencingToken token) {
            token_ = token;
            return decide(++terms_);
        };
        call_ = std::async(std::launch::async, [this, options, term = Term{begin, [this] { ++ends_; }}] {
            locks_.run_as_leader("k", options, term);
        });
    }
    ~Candidate() { stop_.request_stop(); }

    [[nodiscard]] int terms() const { return terms_; }
    [[nodiscard]] FencingToken token() const { return token_; }
    [[nodiscard]] bool begins_term(int number) const {
        return poll_until([&] { return terms_ == number; }, in_the_end);
    }
    [[nodiscard]] bool steps_down(int times) const {
        return poll_until([&] { return ends_ == times; }, in_the_end);
    }
    /// Throws what the call throws.
    void join() { call_.get(); }
    void cancel() {
        stop_.request_stop();
        join();
    }

  private:
    Client locks_;
    std::stop_source stop_;
    std::atomic<int> terms_{0};
    std::atomic<int> ends_{0};
    std::atomic<FencingToken> token_;
    std::future<void> call_;
};

class Leader : public OnEachForm {
  protected:
    [[nodiscard]] bool somebody_waits() {
        return poll_until([&] { return observer_.count(Kind::waiting) > 0; }, in_the_end);
    }
};
INSTANTIATE_TEST_SUITE_P(On, Leader, ::testing::ValuesIn(joined(blocking_forms, asio_forms)), name_of_form);

TEST_P(Leader, hands_over_at_its_cancellation_to_one_that_has_waited) {
    const LockOptions options{.ttl = 5min, .fencing = true};
    Candidate first{client(), options};
    ASSERT_TRUE(first.begins_term(1));
    Candidate second{new_client(observed()), options};
    ASSERT_TRUE(somebody_waits());
    EXPECT_EQ(second.terms(), 0);
    first.cancel();
    EXPECT_TRUE(first.steps_down(1));
    ASSERT_TRUE(second.begins_term(1));
    EXPECT_GT(second.token(), first.token());
    ASSERT_TRUE(poll_until([&] { return label_of(servers_.owner()) == detail::label_of_this_process(); },
                           in_the_end));
    second.cancel();
    EXPECT_TRUE(is_given_back());
}

TEST_P(Leader, ends_without_a_term_if_it_is_cancelled_while_it_waits) {
    servers_.occupy();
    Candidate candidate{new_client(observed())};
    ASSERT_TRUE(somebody_waits());
    candidate.cancel();
    EXPECT_EQ(candidate.terms(), 0);
}

TEST_P(Leader, steps_down_in_an_outage_and_leads_again_after_it) {
    Candidate candidate{client({.operation_timeout = 1s}), {.ttl = 1500ms}};
    ASSERT_TRUE(candidate.begins_term(1));
    servers_.kill();
    ASSERT_TRUE(candidate.steps_down(1));
    servers_.restart();
    EXPECT_TRUE(candidate.begins_term(2));
    candidate.cancel();
}

TEST_P(Leader, and_its_standby_outlast_an_unknown_error_and_report_it) {
    std::atomic<bool> is_used_up = false;
    const auto meter = [&](const std::string& /*request*/) {
        return is_used_up ? std::optional{Reply::error("ERR the plan is used up")} : std::nullopt;
    };
    std::deque<StandIn> hosts;
    std::vector<std::string> urls;
    while (urls.size() < servers_.size()) urls.push_back(hosts.emplace_back(StandIn::Rule{meter}).url());
    {
        Candidate leader{client_of(urls, observed()), {.ttl = 1500ms}};
        ASSERT_TRUE(leader.begins_term(1));
        Candidate standby{client_of(urls, observed()), {.ttl = 1500ms}};
        ASSERT_TRUE(somebody_waits());

        is_used_up = true;
        ASSERT_TRUE(leader.steps_down(1));
        const auto has_the_words = [](const auto& each) {
            return each.event.kind == Kind::trouble && mentions(each.detail, "the plan is used up");
        };
        ASSERT_TRUE(poll_until([&] { return std::ranges::count_if(observer_.seen(), has_the_words) >= 2; },
                               in_the_end));
        const int terms = leader.terms() + standby.terms();
        is_used_up = false;
        EXPECT_TRUE(poll_until([&] { return leader.terms() + standby.terms() > terms; }, in_the_end));
        EXPECT_NO_THROW(leader.cancel());
        EXPECT_NO_THROW(standby.cancel());
    }
    runtime_->end();  // an event loop may still have the connections
}

TEST_P(Leader, resigns_when_its_work_returns) {
    Candidate candidate{client(), {.ttl = 5min}, [](int) { return false; }};
    candidate.join();
    EXPECT_EQ(candidate.terms(), 1);
    EXPECT_TRUE(is_given_back());
}

TEST_P(Leader, stands_again_if_the_lock_was_gone_when_its_work_returned) {
    const auto lose_once = [this](int term) {
        if (term == 1 && servers_.all_get()) servers_.command({"DEL", "lock:k"});
        return false;
    };
    Candidate candidate{client(), {.ttl = 5min}, lose_once};
    candidate.join();
    EXPECT_EQ(candidate.terms(), 2);
}

TEST_P(Leader, stands_again_if_its_work_has_lost_another_lock_together_with_its_own) {
    const auto lose_once = [this](int term) {
        if (term > 1 || !servers_.all_get()) return false;
        servers_.command({"FLUSHALL"});
        throw LeaseLost{"another lock"};
    };
    Candidate candidate{client(), {.ttl = 5min}, lose_once};
    candidate.join();
    EXPECT_EQ(candidate.terms(), 2);
}

TEST_P(Leader, passes_on_the_loss_of_another_lock_and_releases_its_own) {
    Candidate candidate{client(), {.ttl = 5min}, [](int) -> bool { throw LeaseLost{"another lock"}; }};
    EXPECT_THROW(candidate.join(), LeaseLost);
    EXPECT_EQ(candidate.terms(), 1);
    EXPECT_TRUE(is_given_back());
}

TEST_P(Leader, throws_an_error_that_waiting_cannot_cure) {
    servers_.command({"CONFIG", "SET", "requirepass", "secret"});
    Candidate candidate{new_client()};
    EXPECT_EQ(thrown_by<Error>([&] { candidate.join(); }).code(), Errc::not_permitted);
}

}  // namespace kunci::test::promises::leader
