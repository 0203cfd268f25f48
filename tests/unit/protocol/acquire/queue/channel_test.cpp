#include <kunci/engine/protocol/acquire/queue/channel.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <cstddef>
#include <random>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::detail::protocol::channel_test {

using test::LeaseScript;

constexpr std::string_view id = "0123456789abcdef";
// The SHA-1 digest of "abc" begins with a9993e364706816a.
constexpr std::string_view waiter = "0123456789abcdefa9993e364706816a/next waiter";

std::string message(std::string_view word, std::string_view name, std::string_view key) {
    return std::string{word}.append(" ").append(name).append(" ").append(key);
}

TEST(ChannelTest, is_named_by_the_first_sixteen_digits) {
    EXPECT_EQ(Channel{"0123456789abcdef5555/label"}.name(), "kunci:0123456789abcdef");
}

TEST(ChannelTest, names_a_waiter_by_the_client_and_the_digest_of_the_token) {
    EXPECT_EQ(Channel{id}.name_of_waiter("abc").view(), waiter);
}

TEST(ChannelTest, keeps_the_kind_of_a_shared_token_in_the_name_and_reads_it_back) {
    const Channel channel{id};
    for (const std::string kind : {"*", "*3", "*1000000000"}) {
        const std::string name{channel.name_of_waiter(std::string(32, 'a') + kind + "/host 1").view()};
        EXPECT_EQ(name.substr(32), kind + "/next waiter");
        const std::string text = message("turn", name, "lock:a b");
        const QueueMessage read = channel.read(text).value();
        EXPECT_EQ(read.name, name);
        EXPECT_EQ(read.key, "lock:a b");
    }
}

TEST(ChannelTest, is_heard_only_if_its_check_has_a_receiver) {
    const Channel channel{id};
    EXPECT_EQ(test::line_of(channel.check("lock:k")), "PUBLISH kunci:0123456789abcdef lock:k");
    EXPECT_EQ(channel.check("lock:k").routing_key(), "lock:k");
    EXPECT_FALSE(channel.read("lock:k"));
    EXPECT_TRUE(Channel::is_heard(LeaseScript::integer(1)));
    for (const Outcome& outcome : {LeaseScript::integer(0), LeaseScript::ok(), LeaseScript::error("NOPERM"),
                                   LeaseScript::unreachable()})
        EXPECT_FALSE(Channel::is_heard(outcome));
}

TEST(ChannelTest, reads_all_messages_with_any_key) {
    const std::vector<std::string> keys{"k", " ", "a b {c}", std::string{"\0\n", 2},
                                        message("turn", waiter, "k")};
    for (const std::string& key : keys) {
        for (const std::string_view word : {"turn", "gap", "first", "near"}) {
            const std::string text = message(word, waiter, key);
            const QueueMessage read = Channel{id}.read(text).value();
            EXPECT_EQ(read.word, word);
            EXPECT_EQ(read.name, waiter);
            EXPECT_EQ(read.key, key);
        }
    }
}

TEST(ChannelTest, ignores_what_is_not_a_whole_message_to_one_of_its_waiters) {
    const Channel channel{id};
    const std::string whole = message("turn", waiter, "k");
    for (std::size_t size = 0; size < whole.size(); ++size)
        EXPECT_FALSE(channel.read(std::string_view{whole}.substr(0, size))) << size;
    EXPECT_FALSE(channel.read(message("turns", waiter, "k")));
    EXPECT_FALSE(channel.read(message("turn", std::string{waiter} + "s", "k")));
    EXPECT_FALSE(Channel{"f123456789abcdef"}.read(whole));
    // A message for a stranger is answered with a release of its name. So a token must never pass for a name.
    EXPECT_FALSE(channel.read(message("turn", "0123456789abcdefa9993e364706816a/some holder", "k")));
}

TEST(ChannelTest, accepts_a_damaged_text_only_if_it_is_still_a_message) {
    const Channel channel{id};
    std::mt19937_64 random{46};
    constexpr int cases = 5000;
    int accepted = 0;
    for (int i = 0; i < cases; ++i) {
        std::string text = message(i % 2 == 0 ? "turn" : "first", waiter, "lock:a b");
        for (auto changes = random() % 3 + 1; changes > 0; --changes) {
            const auto at = static_cast<std::size_t>(random() % (text.size() + 1));
            const auto removed = static_cast<std::size_t>(random() % 8 == 0 ? text.size() : random() % 2);
            const auto added = static_cast<std::size_t>(random() % 2);
            text.replace(at, removed, added, random() % 4 == 0 ? ' ' : static_cast<char>(random()));
        }
        // The copy has no spare byte, so a sanitizer sees every read past the end.
        const std::vector<char> exact{text.begin(), text.end()};
        const auto read = channel.read({exact.data(), exact.size()});
        if (!read) continue;
        ++accepted;
        ASSERT_EQ(message(read->word, read->name, read->key), text);
        ASSERT_EQ(read->name.size(), waiter.size()) << text;
        ASSERT_TRUE(read->name.starts_with(id) && read->name.ends_with("/next waiter")) << text;
        ASSERT_FALSE(read->key.empty()) << text;
    }
    EXPECT_GT(accepted, cases / 20);
    EXPECT_LT(accepted, cases / 2);
}

}  // namespace kunci::detail::protocol::channel_test
