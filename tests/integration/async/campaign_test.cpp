// Operations that are cancelled at random instants, while connections are killed, leave no key behind.
//
// KUNCI_TEST_OPERATIONS and KUNCI_TEST_SEED make a longer campaign, or another one.
#include "event_loop.hpp"
#include "support/number_of.hpp"
#include "support/server_faults.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <deque>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::test::on_loop::campaign {

/// Several clients contend for a few locks. Each operation is cancelled at a random instant.
///
/// The TTL is longer than the test. So a key that is left behind stays, and no lease ends by itself.
class AsyncCampaign : public ::testing::Test {
  protected:
    void run(std::size_t servers, std::uint64_t operations) {
        SCOPED_TRACE("KUNCI_TEST_SEED=" + std::to_string(seed_));
        servers_.resize(servers);
        left_ = operations;
        for (int i = 0; i < 3; ++i) clients_.push_back(make_client());
        std::vector<Job> lanes;
        for (int i = 0; i < 24; ++i) lanes.push_back(loop_.spawn(run_lane()));
        ASSERT_TRUE(loop_.run_until([&] { return std::ranges::all_of(lanes, &Job::has_ended); }, 9min));
        const TimePoint end = SteadyClock::now();
        const Job other_work = loop_.spawn(sleep_for(1h));  // keys on a minority are not worth running for
        // If the last waiter leaves while the lock is held, the hash of its queue stays until it expires, in 15 s.
        ASSERT_TRUE(loop_.run_until([&] { return keys_left().empty(); }, 20s + slack)) << keys_left();
        report("no key after the last operation", SteadyClock::now() - end);

        // A lock that is still refreshed would keep the loop busy.
        other_work.cancel();
        EXPECT_TRUE(loop_.runs_dry());
        clients_.clear();
        EXPECT_TRUE(loop_.runs_dry());
        EXPECT_EQ(keys_left(), "");
        for (const Job& each : lanes) each.rethrow();
        EXPECT_GT(grants_, 0U);
        EXPECT_GT(cancellations_, 0U);
        std::printf("%zu grants, %zu cancellations, %zu kills\n", grants_, cancellations_, kills_);
    }

  private:
    static constexpr std::size_t keys = 16;

    [[nodiscard]] std::shared_ptr<AsyncLockOperations> make_client() {
        if (servers_.size() == 1)
            return std::make_shared<AsyncDistributedLock>(loop_.client(servers_[0].url()));
        std::vector<HiredisConnection> connections;
        for (const RedisServer& each : servers_) connections.emplace_back(each.url());
        return std::make_shared<AsyncRedlock>(loop_.executor(), std::move(connections), unhurried);
    }

    [[nodiscard]] std::string keys_left() const {
        std::string all;
        for (const RedisServer& each : servers_) all += keys_on(each) != 0 ? each.cli({"KEYS", "*"}) : "";
        return all;
    }

    [[nodiscard]] std::size_t below(std::size_t bound) { return random_() % bound; }
    /// From 1 us to 32 ms. Each order of magnitude is as likely as the others.
    [[nodiscard]] Duration any_time() { return std::chrono::microseconds{1 + below(2U << below(15))}; }

    Task<> run_lane() {
        while (left_ != 0) {
            if (--left_ != 0 && below(150) == 0) kill();
            const Job job = loop_.spawn(operate(*clients_[below(clients_.size())], below(keys), below(5)));
            co_await sleep_for(any_time());
            job.cancel();
            while (!job.has_ended()) co_await sleep_for(200us);
            check(job);
        }
    }

    void kill() {
        ++kills_;
        const RedisServer& server = servers_[below(servers_.size())];
        server.command({"CLIENT", "KILL", "TYPE", below(4) == 0 ? "pubsub" : "normal"});
        if (below(4) == 0) forget_scripts(server);
    }

    void check(const Job& job) {
        try {
            job.rethrow();
        } catch (const std::system_error& error) {
            const std::error_code code = error.code();
            cancellations_ += code == Errc::cancelled ? 1U : 0U;
            EXPECT_TRUE(code == Errc::cancelled || code == Errc::lock_held || code == Errc::maybe_executed ||
                        code == Errc::unreachable)
                << error.what();
        }
    }

    Task<> operate(AsyncLockOperations& locks, std::size_t index, std::size_t kind) {
        const std::string key = std::to_string(index);
        const AsyncLockOptions options{.ttl = 30min, .wait_timeout = below(3) == 0 ? 0s : 60s};
        if (kind < 2) {
            const Work work = [this, index](AsyncLockGuard&) { return hold(index); };
            co_await locks.with_lock(key, options, work);
        } else if (kind < 4) {
            AsyncLockGuard guard = co_await locks.lock(key, options);
            co_await hold(index);
            if (kind == 2) co_await guard.release();
        } else {
            const std::optional<AsyncLockGuard> guard = co_await locks.try_lock(key, options);
            if (guard) co_await hold(index);
        }
    }

    Task<> hold(std::size_t index) {
        struct Inside {
            int& count;
            ~Inside() { --count; }
        };
        const Inside inside{holders_[index]};
        ++grants_;
        EXPECT_EQ(++inside.count, 1) << "two holders of one lock";
        co_await sleep_for(any_time() / 16);
    }

    const std::uint64_t seed_ = number_from("KUNCI_TEST_SEED", 1);
    std::mt19937_64 random_{seed_};
    std::uint64_t left_ = 0;
    std::size_t grants_ = 0;
    std::size_t cancellations_ = 0;
    std::size_t kills_ = 0;
    std::array<int, keys> holders_{};
    std::deque<RedisServer> servers_;
    Loop loop_;
    std::vector<std::shared_ptr<AsyncLockOperations>> clients_;
};

TEST_F(AsyncCampaign, on_one_server_leaves_no_key) {
    run(1, number_from("KUNCI_TEST_OPERATIONS", 4000));
}

TEST_F(AsyncCampaign, on_three_servers_leaves_no_key) {
    run(3, number_from("KUNCI_TEST_OPERATIONS", 2000));
}

}  // namespace kunci::test::on_loop::campaign
