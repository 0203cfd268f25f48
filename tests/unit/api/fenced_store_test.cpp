#include <kunci/errc.hpp>
#include <kunci/error.hpp>
#include <kunci/fenced_store.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/testing/faulty_connection.hpp>
#include <kunci/testing/in_memory_server.hpp>
#include <kunci/testing/manual_clock.hpp>

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci {
namespace {

using namespace std::chrono_literals;
using testing::FaultPlan;
using testing::FaultyConnection;
using testing::InMemoryConnection;
using testing::InMemoryServer;
using testing::ManualClock;

constexpr FencingToken older{10};
constexpr FencingToken newer{11};

/// A store on an in-memory server, behind a connection on which a plan lets things go wrong.
class FencedStoreTest : public ::testing::Test {
  protected:
    using Store = FencedStore<FaultyConnection<InMemoryConnection>>;

    [[nodiscard]] std::string stored(std::string_view key) { return server_.command({"GET", key}).text(); }

    /// The error that `action` throws, which must be an `E`.
    template <typename E>
    [[nodiscard]] static E error_of(const auto& action) {
        try {
            action();
        } catch (const E& error) {
            return error;
        }
        throw std::logic_error("it has thrown nothing");
    }
    [[nodiscard]] FencedOut refusal_of_get(FencingToken token) {
        return error_of<FencedOut>([&] { static_cast<void>(store_.get("stock", token)); });
    }
    [[nodiscard]] FencedOut refusal_of_set(FencingToken token) {
        return error_of<FencedOut>([&] { store_.set("stock", "late", token); });
    }

    /// The names of the commands that have reached the server.
    [[nodiscard]] std::vector<std::string> names() const {
        std::vector<std::string> names;
        for (const auto& command : server_.commands()) names.push_back(command[0]);
        return names;
    }

    ManualClock clock_;
    TimePoint start_ = clock_.now();
    InMemoryServer server_{clock_};
    FaultPlan breaking_;        // what is lost shows at once
    FaultPlan silent_{clock_};  // what is lost shows at the deadline
    Store store_{FaultyConnection{server_.connect(), breaking_}, clock_};
};

// ---- who may read and write ----

TEST_F(FencedStoreTest, reads_what_was_written_and_what_others_have_written) {
    EXPECT_EQ(store_.get("stock", older), std::nullopt);
    store_.set("stock", "7", older);
    EXPECT_EQ(store_.get("stock", older), "7");
    EXPECT_EQ(stored("stock"), "7");
    server_.command({"SET", "stock", "8"});
    EXPECT_EQ(store_.get("stock", older), "8");
}

TEST_F(FencedStoreTest, keeps_any_bytes) {
    const std::string bytes("\0 \r\n\xFF{}", 7);
    store_.set(bytes, bytes, older);
    EXPECT_EQ(store_.get(bytes, older), bytes);
    store_.set("empty", "", older);
    EXPECT_EQ(store_.get("empty", older), "");
}

TEST_F(FencedStoreTest, refuses_a_token_that_is_older_than_a_write) {
    store_.set("stock", "7", newer);
    EXPECT_EQ(refusal_of_get(older).newest(), newer);
    EXPECT_EQ(refusal_of_set(older).newest(), newer);
    EXPECT_EQ(stored("stock"), "7");
    EXPECT_EQ(store_.get("stock", newer), "7");
}

TEST_F(FencedStoreTest, refuses_a_token_that_is_older_than_a_read) {
    store_.set("stock", "7", older);
    EXPECT_EQ(store_.get("stock", newer), "7");
    EXPECT_EQ(refusal_of_set(older).newest(), newer);
    EXPECT_EQ(refusal_of_get(older).newest(), newer);
    EXPECT_EQ(stored("stock"), "7");
}

TEST_F(FencedStoreTest, compares_tokens_as_numbers) {
    store_.set("stock", "7", FencingToken{9});
    store_.set("stock", "8", FencingToken{10});
    const FencingToken largest{(std::uint64_t{1} << 53U) - 1};
    store_.set("stock", "9", largest);
    EXPECT_EQ(refusal_of_set(FencingToken{largest.value() - 1}).newest(), largest);
    EXPECT_EQ(stored("stock"), "9");
}

TEST_F(FencedStoreTest, refuses_an_empty_token_before_it_sends_anything) {
    const FencedOut read = refusal_of_get(FencingToken{});
    EXPECT_EQ(read.newest(), FencingToken{});
    EXPECT_STREQ(read.what(),
                 "kunci: cannot read \"stock\" with an empty token, since the lock was taken without "
                 "LockOptions::fencing");
    EXPECT_EQ(refusal_of_set(FencingToken{}).newest(), FencingToken{});
    EXPECT_EQ(server_.command_count(), 0U);
}

TEST_F(FencedStoreTest, rejects_arguments_that_make_no_sense) {
    EXPECT_THROW(store_.set("stock", "7", FencingToken{std::uint64_t{1} << 53U}), std::invalid_argument);
    EXPECT_THROW((FencedStore{server_.connect(), 0s}), std::invalid_argument);
    EXPECT_THROW((FencedStore{server_.connect(), -1s}), std::invalid_argument);
    EXPECT_EQ(server_.command_count(), 0U);
}

TEST_F(FencedStoreTest, says_who_was_refused_and_why) {
    store_.set("stock", "7", newer);
    const FencedOut error = refusal_of_set(older);
    EXPECT_TRUE(error.code() == Errc::fenced_out);
    EXPECT_STREQ(error.what(), "kunci: cannot write \"stock\" with token 10, since 11 has been here");
}

TEST_F(FencedStoreTest, has_a_mark_for_each_key_that_never_expires) {
    store_.set("stock", "7", newer);
    store_.set("price", "7", older);
    store_.set("{shop}:stock", "7", older);
    EXPECT_EQ(stored("fenced:{stock}"), "11");
    EXPECT_EQ(stored("fenced:{price}"), "10");
    EXPECT_EQ(stored(Store::mark_of("{shop}:stock")), "10");
    EXPECT_EQ(Store::mark_of("stock"), "fenced:{stock}");
    EXPECT_EQ(server_.command({"PTTL", "fenced:{stock}"}).integer(), -1);
}

// ---- two holders who each read, add one, and write that ----

/// A holder that does not know that its lease has ended.
class Holder {
  public:
    explicit Holder(FencingToken token) : token_{token} {}

    /// Alternates between reading and writing the result. Does nothing after it was refused once.
    void go_on(const auto& read, const auto& write) {
        if (fenced_out_) return;
        try {
            if (!read_) {
                read_ = read(token_);
            } else {
                write(*read_ + 1, token_);
                read_.reset();
                ++updates;
            }
        } catch (const FencedOut&) {
            fenced_out_ = true;
        }
    }

    int updates = 0;  ///< The updates that the store has confirmed.

  private:
    FencingToken token_;
    std::optional<int> read_;
    bool fenced_out_ = false;
};

/// In how many of all orders of the steps of two holders, two updates each, an update is lost that was said to be done.
int orders_that_lose_an_update(const auto& read_of, const auto& write_of) {
    int losses = 0;
    int orders = 0;
    std::string order = "NNNNOOOO";
    do {
        ManualClock clock;
        const InMemoryServer server{clock};
        FencedStore store{server.connect(), clock};
        Holder old_holder{older};
        Holder new_holder{newer};
        for (const char next : order) {
            Holder& holder = next == 'O' ? old_holder : new_holder;
            holder.go_on([&](FencingToken token) { return read_of(server, store, token); },
                         [&](int value, FencingToken token) { write_of(store, value, token); });
        }
        const std::string result = server.command({"GET", "stock"}).text();
        losses += result != std::to_string(old_holder.updates + new_holder.updates) ? 1 : 0;
        EXPECT_EQ(new_holder.updates, 2) << order;
        ++orders;
    } while (std::next_permutation(order.begin(), order.end()));
    EXPECT_EQ(orders, 70);
    return losses;
}

int number_of(const std::optional<std::string>& value) {
    return value && !value->empty() ? std::stoi(*value) : 0;
}

const auto fenced_write = [](auto& store, int value, FencingToken token) {
    store.set("stock", std::to_string(value), token);
};

TEST(FencedStore, loses_no_update_however_two_holders_take_turns) {
    const auto fenced_read = [](const auto&, auto& store, FencingToken token) {
        return number_of(store.get("stock", token));
    };
    EXPECT_EQ(orders_that_lose_an_update(fenced_read, fenced_write), 0);
}

// So the reads must be checked, and the test above can fail.
TEST(FencedStore, would_lose_updates_if_a_read_left_no_mark) {
    const auto plain_read = [](const auto& server, auto&, FencingToken) {
        return number_of(server.command({"GET", "stock"}).text());
    };
    EXPECT_GT(orders_that_lose_an_update(plain_read, fenced_write), 0);
}

// ---- when something goes wrong ----

TEST_F(FencedStoreTest, sends_the_text_of_a_script_only_when_the_server_asks_for_it) {
    store_.set("stock", "7", older);
    store_.set("stock", "8", older);
    EXPECT_EQ(names(), (std::vector<std::string>{"EVALSHA", "EVAL", "EVALSHA"}));
    server_.command({"SCRIPT", "FLUSH"});
    EXPECT_EQ(store_.get("stock", older), "8");
}

TEST_F(FencedStoreTest, reads_again_when_the_connection_breaks_before_the_answer_but_only_once) {
    store_.set("stock", "7", older);
    breaking_.drop_reply();
    EXPECT_EQ(store_.get("stock", older), "7");
    breaking_.drop_reply({.times = 2});
    const auto error = error_of<ConnectionError>([&] { static_cast<void>(store_.get("stock", older)); });
    EXPECT_TRUE(error.code() == Errc::maybe_executed);
    EXPECT_TRUE(breaking_.used_up());
}

TEST_F(FencedStoreTest, sends_a_write_once_since_its_first_copy_could_undo_the_next_one) {
    store_.set("stock", "7", older);
    breaking_.hold_request();
    EXPECT_THROW(store_.set("stock", "8", older), ConnectionError);
    EXPECT_EQ(stored("stock"), "7");
    EXPECT_EQ(breaking_.let_go(), 1U);
    EXPECT_EQ(stored("stock"), "8");
}

TEST_F(FencedStoreTest, finds_out_before_a_write_whether_an_idle_connection_is_still_there) {
    store_.set("stock", "7", older);
    clock_.advance(2s);
    breaking_.drop_request();
    store_.set("stock", "8", older);
    EXPECT_EQ(stored("stock"), "8");
    server_.clear_commands();
    store_.set("stock", "9", older);
    EXPECT_EQ(names(), (std::vector<std::string>{"EVALSHA"}));
}

TEST_F(FencedStoreTest, says_that_a_read_was_refused_though_an_attempt_was_lost_before) {
    store_.set("stock", "7", newer);
    breaking_.drop_reply();
    EXPECT_EQ(refusal_of_get(older).newest(), newer);
    EXPECT_TRUE(breaking_.used_up());
}

TEST_F(FencedStoreTest, gives_up_at_the_deadline) {
    Store store{FaultyConnection{server_.connect(), silent_}, clock_, 300ms};
    silent_.drop_request({.times = 2});
    const auto error = error_of<ConnectionError>([&] { static_cast<void>(store.get("stock", older)); });
    EXPECT_TRUE(error.code() == Errc::maybe_executed);
    EXPECT_EQ(clock_.now() - start_, 300ms);
    EXPECT_FALSE(silent_.used_up());  // the second was not tried
}

TEST_F(FencedStoreTest, refuses_a_write_that_comes_late_once_a_newer_holder_has_been_there) {
    Store store{FaultyConnection{server_.connect(), silent_}, clock_};
    store.set("stock", "7", older);
    silent_.hold_request({.times = 2});
    EXPECT_THROW(store.set("stock", "8", older), ConnectionError);
    EXPECT_EQ(silent_.let_go(), 1U);
    EXPECT_EQ(stored("stock"), "8");  // nobody else was there

    EXPECT_THROW(store.set("stock", "9", older), ConnectionError);
    EXPECT_EQ(store.get("stock", newer), "8");
    EXPECT_EQ(silent_.let_go(), 1U);
    EXPECT_EQ(stored("stock"), "8");
}

TEST_F(FencedStoreTest, tells_that_nothing_was_executed_if_the_server_cannot_be_reached) {
    breaking_.cut_link();
    const auto error = error_of<ConnectionError>([&] { store_.set("stock", "7", older); });
    EXPECT_TRUE(error.code() == Errc::unreachable);
    EXPECT_TRUE(std::string{error.what()}.starts_with(
        "kunci: cannot write \"stock\": faulty connection: the link is cut"))
        << error.what();
}

TEST_F(FencedStoreTest, tells_errors_of_the_server_as_locks_do) {
    struct Case {
        std::string answer;
        Errc code;
        std::string word;
    };
    for (const Case& each : std::vector<Case>{{"LOADING Redis is loading", Errc::loading, "LOADING"},
                                              {"READONLY You can't write", Errc::read_only, "READONLY"},
                                              {"NOPERM this user may not", Errc::acl_denied, "NOPERM"},
                                              {"MOVED 7 10.0.0.1:6379", Errc::wrong_node, "MOVED"},
                                              {"ERR what is that", Errc::server_refused, "ERR"}}) {
        breaking_.reply(Reply::error(each.answer));
        const auto error = error_of<ServerError>([&] { store_.set("stock", "7", older); });
        EXPECT_EQ(error.errc(), each.code) << error.what();
        EXPECT_EQ(error.code_word(), each.word);
        EXPECT_NE(std::string{error.what()}.find(each.answer), std::string::npos) << error.what();
    }
    EXPECT_TRUE(breaking_.used_up());
    EXPECT_EQ(server_.command_count(), 0U);
}

TEST_F(FencedStoreTest, tells_answers_that_no_script_gives) {
    for (const Reply& answer :
         {Reply::status("OK"), Reply::nil(), Reply::array({}), Reply::array({Reply::integer(1)}),
          Reply::array({Reply::integer(2), Reply::nil()})}) {
        breaking_.reply(answer);
        const auto error = error_of<ServerError>([&] { static_cast<void>(store_.get("stock", older)); });
        EXPECT_EQ(error.errc(), Errc::misconfigured) << error.what();
    }
    breaking_.reply(Reply::error("NOSCRIPT No matching script."), {.times = 2});
    EXPECT_THROW(store_.set("stock", "7", older), ServerError);
    EXPECT_TRUE(breaking_.used_up());
}

TEST_F(FencedStoreTest, repeats_no_value_in_a_message) {
    breaking_.reply(
        Reply::error("ERR unknown command 'EVALSHA', with args beginning with: 'stock' 'secret' "));
    breaking_.reply(Reply::error("ERR unknown command 'EVAL', with args beginning with: 'stock' 'secret' "));
    const auto error = error_of<ServerError>([&] { store_.set("stock", "secret", older); });
    EXPECT_EQ(std::string{error.what()}.find("secret"), std::string::npos) << error.what();
}

TEST_F(FencedStoreTest, does_not_touch_a_value_of_another_type) {
    server_.command({"RPUSH", "stock", "7"});
    const auto error = error_of<ServerError>([&] { static_cast<void>(store_.get("stock", older)); });
    EXPECT_EQ(error.errc(), Errc::server_refused);
    EXPECT_EQ(error.code_word(), "WRONGTYPE");

    server_.command({"RPUSH", "fenced:{price}", "7"});
    EXPECT_THROW(store_.set("price", "7", older), ServerError);
    EXPECT_EQ(server_.command({"EXISTS", "price"}).integer(), 0);
}

}  // namespace
}  // namespace kunci
