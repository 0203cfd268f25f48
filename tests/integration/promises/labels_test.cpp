// A lock has the label of its call, or else that of its client. By default, a guard has its host and its process.
#include <kunci/detail/process_label.hpp>

#include "fixture.hpp"

#include <future>

namespace kunci::test::promises::labels {

class Labels : public OnEachForm {
  protected:
    [[nodiscard]] Client labelled_client() {
        return client({.operation_timeout = 10s, .label = "web-1", .observer = &observer_});
    }
    /// What the servers have. The lock has one holder.
    [[nodiscard]] std::string stored_label() const { return std::string{label_of(servers_.owner())}; }
    [[nodiscard]] bool has_queue() const {
        bool has = false;
        servers_.each_server([&](RedisServer& server) {
            has |= server.command({"ZCARD", "waiters-order:{lock:k}"}).integer() > 0;
        });
        return has;
    }
};
INSTANTIATE_TEST_SUITE_P(On, Labels, ::testing::ValuesIn(joined(all_forms, shared_forms)), name_of_form);

TEST_P(Labels, of_a_call_replace_that_of_the_client_for_that_lock_only) {
    Client locks = labelled_client();
    const std::string longest(LockLabel::max_size, '/');
    for (const std::string& label : {std::string{"edited by ключ"}, std::string{}, longest}) {
        Guard guard = locks.lock("k", {.wait_timeout = 10s, .label = label});
        ASSERT_TRUE(servers_.all_get());
        EXPECT_EQ(stored_label(), label.empty() ? "web-1" : label);
        ASSERT_TRUE(guard.release() && servers_.all_lose("k", in_the_end));
    }
    EXPECT_EQ(label_of(locks.acquire("token", {.label = "user 42"}).token()), "user 42");
}

TEST_P(Labels, name_the_process_of_each_guard_by_default) {
    Client locks = client();
    const Guard one = locks.lock("k", {.wait_timeout = 10s});
    const Guard several = locks.lock_all({"a", "b"}, {.wait_timeout = 10s});
    const auto reader = make_lock_client(servers_.urls(), unhurried);
    for (const char* key : {"k", "a", "b"})
        EXPECT_EQ(reader->holders(key).list.at(0).label, detail::label_of_this_process()) << key;
    EXPECT_EQ(label_of(locks.acquire("token", {.wait_timeout = 10s}).token()), "");
}

TEST_P(Labels, are_switched_off_by_an_empty_one_of_the_client) {
    Client locks = client({.operation_timeout = 10s, .label = ""});
    const Guard guard = locks.lock("k", {.wait_timeout = 10s});
    EXPECT_EQ(label_of(guard.token().token()), "");
}

TEST_P(Labels, go_to_each_key_of_a_guard) {
    Client locks = labelled_client();
    std::vector<std::string> keys{"k"};
    for (std::size_t i = 0; i < 20; ++i) keys.push_back(numbered(i));
    const Guard guard = locks.lock_all(keys, {.wait_timeout = 10s, .label = "transfer 7"});
    const auto reader = make_lock_client(servers_.urls(), unhurried);
    for (const std::string& key : keys) EXPECT_EQ(reader->holders(key).list.at(0).label, "transfer 7") << key;
}

TEST_P(Labels, that_look_like_the_words_of_the_protocol_are_only_text) {
    Client locks = client();
    Client writer = client();
    for (const char* label : {"GET /tables/next waiter", "next waiter", "released", "a/released", "*3/x"}) {
        Guard guard = locks.lock("k", {.ttl = 5min, .wait_timeout = 10s, .label = label});
        auto next = std::async(std::launch::async, [&] {
            return writer.lock("k", {.wait_timeout = 1min, .limit = 1}).release();
        });
        ASSERT_TRUE(poll_until([&] { return has_queue(); }, in_the_end));
        EXPECT_TRUE(guard.release()) << label;
        EXPECT_TRUE(next.get()) << label;
        ASSERT_TRUE(poll_until([&] { return !has_queue(); }, in_the_end) &&
                    servers_.all_lose("k", in_the_end));
    }
}

TEST_P(Labels, stay_with_their_calls_when_those_wait_in_one_line) {
    Client other = client();
    Guard first = other.lock("k", {.ttl = 5min, .limit = 1});
    Client locks = labelled_client();
    const auto start = [&](const std::string& label, const std::stop_token& cancel = {}) {
        const std::size_t before = observer_.count(Kind::waiting);
        auto seen = std::async(std::launch::async, [&locks, label, cancel] {
            std::error_code error;
            const auto guard =
                locks.lock("k", {.wait_timeout = 1min, .cancel = cancel, .label = label}, error);
            return guard ? std::string{label_of(guard->token().token())} : "no lock";
        });
        EXPECT_TRUE(observer_.await(Kind::waiting, before + 1));
        return seen;
    };
    // The one that has made the line's entry leaves, so the turn goes to a call with another label.
    std::stop_source gives_up;
    auto leaver = start("user 1", gives_up.get_token());
    ASSERT_TRUE(poll_until([&] { return has_queue(); }, in_the_end));
    auto second = start("user 2");
    auto unlabelled = start("");
    auto fourth = start("user 4");
    gives_up.request_stop();
    EXPECT_EQ(leaver.get(), "no lock");
    ASSERT_TRUE(first.release());
    EXPECT_EQ(second.get(), "user 2");
    EXPECT_EQ(unlabelled.get(), "web-1");
    EXPECT_EQ(fourth.get(), "user 4");
}

using LabelsOnOneServer = Labels;
INSTANTIATE_TEST_SUITE_P(On, LabelsOnOneServer, ::testing::ValuesIn(one_server_forms), name_of_form);

TEST_P(LabelsOnOneServer, name_the_process_of_a_guard_that_has_waited) {
    Client other = labelled_client();
    Guard first = other.lock("k", {.ttl = 5min});
    Client locks = client();
    auto next = std::async(std::launch::async, [&] { return locks.lock("k", {.wait_timeout = 1min}); });
    ASSERT_TRUE(poll_until([&] { return has_queue(); }, in_the_end));
    ASSERT_TRUE(first.release());
    const Guard guard = next.get();
    EXPECT_EQ(stored_label(), detail::label_of_this_process());
}

TEST_P(LabelsOnOneServer, take_a_reservation_that_was_made_for_another_label) {
    const RedisServer& server = servers_[0].server;
    server.command({"SET", "lock:k", "another's", "EX", "600"});
    Client locks = labelled_client();
    std::stop_source gives_up;
    const auto wait = [&](const LockOptions& options) {
        std::error_code error;
        return locks.acquire("k", options, error);
    };
    auto leaver = std::async(std::launch::async, wait,
                             LockOptions{.wait_timeout = 1h, .cancel = gives_up.get_token(), .label = "1"});
    ASSERT_TRUE(poll_until([&] { return has_queue(); }, in_the_end));
    auto stayer = std::async(std::launch::async, wait, LockOptions{.wait_timeout = 30s, .label = "2"});
    ASSERT_TRUE(observer_.await(Kind::waiting, 2));
    gives_up.request_stop();
    ASSERT_FALSE(leaver.get());
    // A claim that is refused would find this reservation until the end of its wait.
    const std::string waiter = server.cli({"ZRANGE", "waiters-order:{lock:k}", "0", "0"});
    server.command({"SET", "lock:k", waiter, "EX", "600"});
    ASSERT_TRUE(stayer.get());
    EXPECT_EQ(stored_label(), "2");
}

}  // namespace kunci::test::promises::labels
