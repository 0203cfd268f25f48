// lock_all holds all of its keys or none, and its guard keeps the promises of a single lock.
#include "fixture.hpp"
#include "support/cluster.hpp"

#include <algorithm>
#include <array>
#include <future>

namespace kunci::test::promises::several_keys {

class SeveralKeys : public OnEachForm {
  protected:
    /// Starts a `lock_all` of "a" and "z", and returns when it has "a" and waits for a stranger's "z".
    std::future<Guard> wait_for_z(Client& locks, const LockOptions& options) {
        servers_.occupy("z");
        auto result =
            std::async(std::launch::async, [&locks, options] { return locks.lock_all({"z", "a"}, options); });
        EXPECT_TRUE(observer_.await(Kind::waiting));
        EXPECT_TRUE(servers_.all_get("a"));
        return result;
    }
};
INSTANTIATE_TEST_SUITE_P(On, SeveralKeys, ::testing::ValuesIn(all_forms), name_of_form);

TEST_P(SeveralKeys, are_held_and_released_together) {
    Client locks = client();
    Guard both = locks.lock_all({"b", "a", "b"}, {.wait_timeout = 10s, .fencing = true});
    EXPECT_TRUE(both.held());
    EXPECT_LE(both.remaining(), 30s);
    EXPECT_GT(both.valid_until(), SteadyClock::now());
    EXPECT_TRUE(servers_.is_taken("a") && servers_.is_taken("b"));
    EXPECT_TRUE(both.fencing_token("a") && both.fencing_token("b"));
    EXPECT_THROW(static_cast<void>(both.fencing_token("c")), std::invalid_argument);
    const std::stop_token lost = both.stop_token();
    EXPECT_TRUE(both.release());
    EXPECT_FALSE(both.held() || lost.stop_requested());
    EXPECT_FALSE(servers_.is_taken("a") || servers_.is_taken("b"));
    EXPECT_FALSE(both.release());
}

TEST_P(SeveralKeys, are_released_by_the_destructor_which_obeys_hold_at_least) {
    Client locks = client();
    locks.lock_all({"a", "b"});
    EXPECT_TRUE(is_given_back("a") && is_given_back("b"));
    locks.lock_all({"a", "b"}, {.hold_at_least = 5min});
    EXPECT_TRUE(poll_until([&] { return servers_.ttl_left("a") > 1min && servers_.ttl_left("b") > 1min; },
                           in_the_end));
}

TEST_P(SeveralKeys, are_all_validated_before_anything_is_sent) {
    Client locks = new_client(observed());
    std::error_code error;
    EXPECT_THROW(locks.lock_all({}), std::invalid_argument);
    EXPECT_THROW(locks.try_lock_all({"a", ""}, {}, error), std::invalid_argument);
    EXPECT_THROW(locks.lock_all({"a", "b"}, {.ttl = 0s}), std::invalid_argument);
    EXPECT_TRUE(observer_.seen().empty());
}

// medusajs/medusa#16285
TEST_P(SeveralKeys, leave_nothing_if_one_is_held) {
    Client locks = client();
    servers_.occupy("m");
    const std::vector<std::string> keys{"z", "m", "b", "a"};
    const LockOptions lasting{.ttl = 5min, .hold_at_least = 5min};
    std::error_code error;
    EXPECT_TRUE(
        mentions(thrown_by<LockAcquisitionFailed>([&] { locks.lock_all(keys, lasting); }).what(), "lock:m"));
    EXPECT_FALSE(locks.try_lock_all(keys, lasting));
    EXPECT_FALSE(locks.lock_all(keys, lasting, error));
    EXPECT_EQ(error, Errc::lock_held);
    EXPECT_FALSE(locks.try_lock_all(keys, lasting, error));
    EXPECT_FALSE(error);
    EXPECT_TRUE(is_given_back("a") && is_given_back("b"));
    EXPECT_TRUE(servers_.all_lose("z", in_the_end));  // it was taken in one batch with the busy key
    EXPECT_EQ(servers_.keys(), servers_.size());
}

TEST_P(SeveralKeys, leave_nothing_if_the_wait_is_cancelled) {
    Client locks = client(observed());
    std::stop_source cancel;
    auto result =
        wait_for_z(locks, {.wait_timeout = 5min, .hold_at_least = 5min, .cancel = cancel.get_token()});
    cancel.request_stop();
    EXPECT_EQ(thrown_by([&] { result.get(); }).code(), Errc::cancelled);
    EXPECT_TRUE(poll_until([&] { return servers_.keys() == servers_.size(); }, in_the_end));
}

// redisson/redisson#4050
TEST_P(SeveralKeys, are_not_given_back_and_taken_again_during_the_wait) {
    Client locks = client(observed());
    const std::size_t releases = observer_.count(Kind::released);
    auto result = wait_for_z(locks, {.ttl = 5min, .wait_timeout = 5min, .retry_interval = 5ms});
    const std::string owner = servers_.owner("a");
    servers_.command({"DEL", "lock:z"});
    const Guard both = result.get();
    EXPECT_TRUE(both.held());
    EXPECT_EQ(servers_.owner("a"), owner);
    EXPECT_EQ(observer_.count(Kind::released), releases);
}

// redisson/redisson#1160
TEST_P(SeveralKeys, exclude_without_a_deadlock_in_whatever_order_they_are_named) {
    const std::vector<std::vector<std::string>> sets{{"a", "b"}, {"b", "c"}, {"c", "a"}, {"c", "b", "a"}};
    std::vector<Client> clients;
    for (std::size_t i = 0; i < sets.size(); ++i) clients.push_back(new_client());
    std::atomic<int> holders = 0;  // any two sets overlap
    share_out(40, 4, [&](std::size_t i) {
        Guard guard = clients[i % 4].lock_all(sets[i % 4], {.ttl = 5min, .wait_timeout = 5min});
        EXPECT_EQ(++holders, 1);
        EXPECT_TRUE(servers_.is_taken(sets[i % 4].front()));
        --holders;
        EXPECT_TRUE(guard.release());
    });
}

TEST_P(SeveralKeys, are_taken_again_if_one_is_lost_during_the_wait) {
    Client locks = client(observed());
    auto result = wait_for_z(locks, {.ttl = 1s, .wait_timeout = 5min, .retry_interval = 5ms});
    servers_.command({"DEL", "lock:a"});
    EXPECT_TRUE(observer_.await(Kind::lost));
    servers_.command({"DEL", "lock:z"});
    const Guard both = result.get();
    EXPECT_TRUE(both.held() && servers_.is_taken("a") && servers_.is_taken("z")) << repeat_if_stalled(300ms);
}

TEST_P(SeveralKeys, fail_if_one_is_lost_and_the_wait_is_over) {
    Client locks = relayed_client();
    servers_.each_relay([](Relay& relay) { relay.delay(Way::to_client, 100ms, 100ms); });
    // Their round trips together outlast the ttl. Each is well below a quarter of it, the limit of a Redlock's try.
    const std::vector<std::string> keys{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"};
    const LockOptions brief{.ttl = 1s, .auto_refresh = false, .hold_at_least = 5min};
    std::error_code error;
    EXPECT_FALSE(locks.try_lock_all(keys, brief, error));
    EXPECT_EQ(error, Errc::lease_lost) << repeat_if_stalled(50ms) << error.message();
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

TEST_P(SeveralKeys, are_lost_with_any_of_them) {
    Client locks = client();
    for (const std::string key : {"a", "b", "c"}) {
        Guard all = locks.lock_all({"a", "b", "c"}, {.ttl = 900ms, .wait_timeout = 10s});
        StopTime stop{all.stop_token()};
        servers_.command({"SET", "lock:" + key, "stranger"});
        EXPECT_TRUE(stop.await());
        EXPECT_FALSE(all.held());
        EXPECT_LE(all.valid_until(), SteadyClock::now());
        EXPECT_TRUE(all.stop_token().stop_requested());
        EXPECT_FALSE(all.release());
        servers_.command({"DEL", "lock:" + key});
        EXPECT_TRUE(servers_.become_empty(in_the_end));
    }
}

TEST_P(SeveralKeys, may_be_dropped_by_their_stop_callback) {
    Client locks = client();
    std::optional all{locks.lock_all({"a", "b"}, {.ttl = 900ms, .wait_timeout = 10s})};
    std::atomic<bool> is_dropped = false;
    const std::stop_callback drop{all->stop_token(), [&] {
                                      all.reset();
                                      is_dropped = true;
                                  }};
    servers_.command({"DEL", "lock:b"});
    EXPECT_TRUE(poll_until([&] { return is_dropped.load(); }, in_the_end));
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

TEST_P(SeveralKeys, are_all_tried_by_a_release_that_fails_and_may_be_repeated) {
    Client locks = client();
    Guard all = locks.lock_all({"a", "b", "c"}, {.ttl = 5min});
    EXPECT_TRUE(servers_.all_get("a") && servers_.all_get("b") && servers_.all_get("c"));
    servers_.command({"ACL", "SETUSER", "default", "resetkeys", "~*lock:[ac]*"});
    EXPECT_THROW(all.release(), Error);
    servers_.command({"ACL", "SETUSER", "default", "allkeys"});
    EXPECT_FALSE(all.held());
    EXPECT_FALSE(servers_.is_taken("a") || servers_.is_taken("c"));
    std::error_code error;
    EXPECT_TRUE(all.release(error));
    EXPECT_FALSE(error) << error.message();
    EXPECT_FALSE(servers_.is_taken("b"));
}

TEST_P(SeveralKeys, do_not_each_delay_the_destructor_while_the_server_hangs) {
    Client locks = client({.operation_timeout = 500ms});
    std::vector<std::string> keys;
    for (std::size_t i = 0; i < 200; ++i) keys.push_back(numbered(i));
    for (const bool is_refreshing : {false, true}) {
        std::optional all{locks.lock_all(keys, {.ttl = is_refreshing ? 9s : 300s, .wait_timeout = 1min})};
        servers_.pause();
        if (is_refreshing) let_pass(3100ms);  // until the first refreshes are in flight
        EXPECT_LT(time_of([&] { all.reset(); }), 1s + slack) << is_refreshing;
        servers_.resume();
        EXPECT_TRUE(servers_.become_empty(in_the_end));
    }
}

TEST_P(SeveralKeys, stay_with_the_parent_of_a_fork) {
    Client locks = client();
    std::optional both{locks.lock_all({"a", "b"})};
    EXPECT_TRUE(runtime_->holds_in_child([&] {
        const bool is_lost = !both->held() && both->stop_token().stop_requested();
        both.reset();
        return is_lost;
    }));
    EXPECT_TRUE(both->release());
}

TEST_P(SeveralKeys, may_be_thousands) {
    Client locks = client();
    std::vector<std::string> keys;
    for (std::size_t i = 0; i < (is_redlock() ? 500U : 10'000U); ++i) keys.push_back(numbered(i));
    Guard all = locks.lock_all(keys, {.ttl = 1h});
    EXPECT_TRUE(all.held() && !all.stop_token().stop_requested());
    EXPECT_TRUE(poll_until([&] { return servers_.keys() == keys.size() * servers_.size(); }, in_the_end));
    EXPECT_TRUE(all.release());
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

/// Keys that sort as they are numbered.
std::vector<std::string> many_keys(std::size_t count) {
    std::vector<std::string> keys;
    for (std::size_t i = 0; i < count; ++i) keys.push_back(numbered(1000 + i));
    return keys;
}

/// Enough keys for the first one alone, and one batch.
class KeysInBatches : public OnEachForm {
  protected:
    void hold(Way way) const {
        servers_.each_relay([way](Relay& relay) { relay.hold(way); });
    }
    void let_go(Way way) const {
        servers_.each_relay([way](Relay& relay) { relay.let_go(way); });
    }

    [[nodiscard]] std::size_t taken() const {
        return static_cast<std::size_t>(
            std::ranges::count_if(keys_, [&](const auto& key) { return servers_.is_taken(key); }));
    }
    [[nodiscard]] bool taken_become(std::size_t count) const {
        return poll_until([&] { return taken() == count; }, in_the_end);
    }

    /// Starts a `lock_all`, and lets it have the replies that it needs for its first key, but no later ones.
    std::future<Guard> with_first_key(Client& locks, const LockOptions& options) {
        hold(Way::to_client);
        const std::size_t grants = observer_.count(Kind::acquired);
        auto result = std::async(std::launch::async,
                                 [this, &locks, options] { return locks.lock_all(keys_, options); });
        EXPECT_TRUE(poll_until([&] { return servers_.is_taken(keys_.front()); }, in_the_end));
        hold(Way::to_server);
        let_go(Way::to_client);
        EXPECT_TRUE(observer_.await(Kind::acquired, grants + 1));
        hold(Way::to_client);
        let_go(Way::to_server);
        return result;
    }

    std::vector<std::string> keys_ = many_keys(17);
    const LockOptions patient_{.ttl = 1h, .wait_timeout = 5min};
};
INSTANTIATE_TEST_SUITE_P(On, KeysInBatches, ::testing::ValuesIn(joined(all_forms, both_kinds)), name_of_form);

// redisson/redisson#1970
TEST_P(KeysInBatches, are_taken_in_two_round_trips_and_released_in_one) {
    Client locks = relayed_client(observed(5min));
    for (const std::size_t count : {2U, 8U, 16U}) {
        keys_ = many_keys(count);
        for (const bool by_destructor : {false, true}) {
            auto taking = with_first_key(locks, patient_);
            EXPECT_TRUE(taken_become(count)) << count;
            servers_.heal();
            std::optional all{taking.get()};
            hold(Way::to_client);
            auto ending = std::async(std::launch::async, [&] {
                EXPECT_TRUE(by_destructor || all->release());
                all.reset();
            });
            // A destructor has 5 s, so it sends fewer keys if their batch has taken over a second.
            EXPECT_TRUE(taken_become(0)) << repeat_if_stalled(250ms) << count;
            servers_.heal();
            ending.get();
            EXPECT_TRUE(servers_.become_empty(in_the_end));
            EXPECT_TRUE(poll_until([&] { return observer_.held() == 0; }, in_the_end));
        }
    }
}

TEST_P(KeysInBatches, leave_nothing_if_a_batch_is_cancelled) {
    Client locks = relayed_client(observed(5min));
    std::stop_source cancel;
    auto result = with_first_key(locks, {.ttl = 1h, .hold_at_least = 1h, .cancel = cancel.get_token()});
    EXPECT_TRUE(taken_become(keys_.size()));
    cancel.request_stop();
    EXPECT_TRUE(observer_.await(Kind::failed));
    servers_.heal();
    EXPECT_EQ(thrown_by([&] { result.get(); }).code(), Errc::cancelled);
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

TEST_P(KeysInBatches, keep_only_the_earlier_keys_during_a_wait) {
    Client locks = new_client(observed());
    servers_.occupy(keys_[5]);
    auto result = std::async(std::launch::async, [&] {
        return locks.lock_all(keys_, {.ttl = 1h, .wait_timeout = 5min, .hold_at_least = 1h});
    });
    EXPECT_TRUE(observer_.await(Kind::waiting));
    EXPECT_TRUE(is_async() ? taken_become(6) : taken() == 6);
    servers_.command({"DEL", "lock:" + keys_[5]});
    const Guard all = result.get();
    EXPECT_EQ(taken(), keys_.size());
    EXPECT_LE(observer_.count(Kind::released), keys_.size());
    EXPECT_EQ(observer_.count(Kind::refused), 0U);
}

TEST_P(KeysInBatches, report_only_the_first_busy_key_and_leave_nothing) {
    Client locks = client(observed());
    servers_.occupy(keys_[5]);
    servers_.occupy(keys_[9]);
    EXPECT_TRUE(mentions(thrown_by<LockAcquisitionFailed>([&] { locks.lock_all(keys_, {.ttl = 1h}); }).what(),
                         keys_[5]));
    EXPECT_TRUE(is_async() ? taken_become(2) : taken() == 2);
    EXPECT_EQ(observer_.count(Kind::refused), 1U);
}

TEST_P(KeysInBatches, are_all_tried_by_a_release_that_fails_and_may_be_repeated) {
    Client locks = client();
    Guard all = locks.lock_all(keys_, patient_);
    for (const std::string& key : keys_) ASSERT_TRUE(servers_.all_get(key));
    servers_.command({"ACL", "SETUSER", "default", "resetkeys", "~*lock:k10?[^9]*"});
    EXPECT_THROW(all.release(), Error);
    servers_.command({"ACL", "SETUSER", "default", "allkeys"});
    EXPECT_LE(taken(), 1U);
    EXPECT_TRUE(all.release());
    EXPECT_EQ(taken(), 0U);
}

TEST_P(SeveralKeys, go_to_one_of_two_tries_at_once) {
    std::array clients{client(), client()};
    for (int round = 0, grants = 0; grants < 5; ++round) {
        ASSERT_LT(round, 100) << "hardly a round has a winner";
        std::array<std::optional<Guard>, 2> guards;
        share_out(2, 2, [&](std::size_t i) { guards[i] = clients[i].try_lock_all(many_keys(300)); });
        EXPECT_FALSE(guards[0] && guards[1]);
        EXPECT_TRUE(guards[0] || guards[1] || is_redlock());  // whose vote on the first key may split
        if (guards[0] || guards[1]) ++grants;
        guards = {};
        ASSERT_TRUE(servers_.become_empty(in_the_end));
    }
}

TEST_P(SeveralKeys, exclude_without_a_deadlock_if_their_batches_overlap) {
    std::array clients{client(), client(), client()};
    std::atomic<int> holders = 0;
    share_out(18, 4, [&](std::size_t i) {
        std::vector<std::string> keys = many_keys(40);
        keys.erase(keys.begin(), keys.begin() + static_cast<int>(i));
        Guard guard = clients[i % 3].lock_all(keys, {.ttl = 5min, .wait_timeout = 5min, .fencing = true});
        EXPECT_EQ(++holders, 1);
        EXPECT_TRUE(servers_.is_taken(keys.back()) && guard.fencing_token(keys.back()));
        --holders;
        EXPECT_TRUE(guard.release());
    });
}

TEST_P(SeveralKeys, do_not_overtake_an_earlier_waiter_of_their_client) {
    Client locks = client(observed());
    const std::vector<std::string> keys = many_keys(17);
    const LockOptions slow{.ttl = 1h, .wait_timeout = 5min, .retry_interval = 500ms};
    servers_.occupy(keys[5]);
    std::atomic<bool> is_served = false;
    const std::jthread earlier{[&] { is_served = locks.lock(keys[5], slow).held(); }};
    EXPECT_TRUE(observer_.await(Kind::waiting));
    servers_.command({"DEL", "lock:" + keys[5]});
    const Guard all = locks.lock_all(keys, slow);
    EXPECT_TRUE(is_served);
}

TEST_P(SeveralKeys, succeed_though_the_wait_ends_during_a_try) {
    Client locks = relayed_client(observed(5min));
    servers_.each_relay([](Relay& relay) { relay.hold(Way::to_client); });
    auto result = std::async(std::launch::async,
                             [&] { return locks.lock_all({"a", "b"}, {.ttl = 1h, .wait_timeout = 200ms}); });
    EXPECT_TRUE(observer_.await(Kind::failed)) << repeat_if_stalled(100ms);
    servers_.heal();
    EXPECT_TRUE(result.get().held());
}

TEST(SeveralKeysInACluster, may_be_on_different_masters_within_a_batch) {
    const Cluster cluster;
    for (const auto& runtime : {blocking_runtime(false), asio_runtime(), callback_runtime()}) {
        Client locks = runtime->client({cluster.url()}, {}, unhurried);
        Guard all = locks.lock_all(many_keys(300), {.wait_timeout = 10s, .fencing = true});
        EXPECT_TRUE(all.fencing_token("k1299"));
        EXPECT_TRUE(all.release());
    }
}

// mike-marcacci/node-redlock#64
TEST(SeveralKeysInACluster, are_taken_in_two_round_trips_and_released_in_one_on_different_masters) {
    const Cluster cluster{{.masters = 3}};
    ClusterNode& first = cluster.node(0);
    ClusterNode& middle = cluster.node(1);
    ClusterNode& last = cluster.node(2);
    const auto comes_to_have = [](const ClusterNode& master, std::size_t keys) {
        return poll_until([&] { return master.cli({"DBSIZE"}) == std::to_string(keys); }, in_the_end);
    };
    const LockOptions patient{.ttl = 1h, .wait_timeout = 5min};
    for (const auto& runtime : {blocking_runtime(false), asio_runtime(), callback_runtime()}) {
        Client locks = runtime->client({cluster.url()}, {}, {.operation_timeout = 5min});
        for (const std::size_t count : {2U, 8U}) {
            std::vector keys{cluster.name_on(first, "a"), cluster.name_on(last, "z")};
            while (keys.size() < count) keys.push_back(cluster.name_on(middle, numbered(keys.size())));

            // The last key does not wait for the reply to the second one, and the first not for that to the last.
            middle.pause();
            auto taking = std::async(std::launch::async, [&] { return locks.lock_all(keys, patient); });
            EXPECT_TRUE(comes_to_have(first, 1) && comes_to_have(last, 1)) << count;
            middle.resume();
            Guard all = taking.get();
            EXPECT_TRUE(comes_to_have(middle, count - 2));
            last.pause();
            auto ending = std::async(std::launch::async, [&] { return all.release(); });
            EXPECT_TRUE(comes_to_have(first, 0) && comes_to_have(middle, 0)) << count;
            last.resume();
            EXPECT_TRUE(ending.get());
        }
    }
}

}  // namespace kunci::test::promises::several_keys
