// A client without an observer writes a line to the standard error for what no call reports.
#include "fixture.hpp"
#include "support/standard_error.hpp"

#include <future>

namespace kunci::test::promises::default_log {

class DefaultLog : public OnEachForm {
  protected:
    [[nodiscard]] bool gets(const std::string& words) const {
        return poll_until([&] { return errors_.text().contains(words); }, in_the_end);
    }
    /// Returns when all that the client has to say is written.
    void end(Client locks) {
        std::optional<Client> last{std::move(locks)};
        warm_up(*last);
        end_service(last);
    }

    const CapturedErrors errors_;
};
INSTANTIATE_TEST_SUITE_P(On, DefaultLog, ::testing::ValuesIn(one_server_forms), name_of_form);

TEST_P(DefaultLog, has_one_line_for_a_loss_during_the_work_with_the_key_as_text) {
    Client locks = client();
    {
        const Guard guard = locks.lock("a\nb", {.ttl = 5min});
        servers_.command({"FLUSHALL"});
        EXPECT_TRUE(gets(R"(kunci: lost "lock:a\x0ab" before the work was done: )"));
    }
    end(std::move(locks));
    EXPECT_EQ(errors_.lines(), 1) << errors_.text();
}

TEST_P(DefaultLog, has_a_loss_that_only_the_destructor_notices) {
    Client locks = client({.operation_timeout = 10s, .heartbeat = false});
    {
        const Guard one = locks.lock("k", {.ttl = 5min});
        const Guard several = locks.lock_all({"a", "b"}, {.ttl = 5min});
        servers_.command({"DEL", "lock:k", "lock:b"});
    }
    EXPECT_TRUE(gets("\"lock:k\" before the work was done: the server no longer holds it for us"));
    EXPECT_TRUE(gets("\"lock:b\""));
    EXPECT_EQ(errors_.lines(), 2) << errors_.text();
}

TEST_P(DefaultLog, has_a_crash_that_only_the_destructor_meets) {
    Client locks = client({.heartbeat = false});
    {
        const Guard guard = locks.lock("k", {.ttl = 5min, .wait_timeout = 10s});
        servers_.kill();
    }
    EXPECT_TRUE(gets("kunci: may have lost \"lock:k\""));
}

TEST_P(DefaultLog, lacks_healthy_locks_and_what_a_result_tells) {
    Client locks = client({.operation_timeout = 10s, .heartbeat = false});
    servers_.occupy("busy");
    EXPECT_FALSE(locks.try_lock_all({"a", "busy"}, {.wait_timeout = 50ms}));
    {
        const Guard healthy = locks.lock("healthy", {.ttl = 5min});
        Guard one = locks.lock("k", {.ttl = 5min});
        Guard several = locks.lock_all({"a", "b"}, {.ttl = 5min});
        LockToken token = locks.acquire("token", {.ttl = 5min});
        servers_.command({"DEL", "lock:k", "lock:b", "lock:token"});
        EXPECT_FALSE(one.release() || several.release() || locks.release(token));
    }
    end(std::move(locks));
    EXPECT_EQ(errors_.text(), "");
}

TEST_P(DefaultLog, lacks_a_key_that_lock_all_loses_while_it_waits) {
    Client locks = client();
    servers_.occupy("b");
    auto both = std::async(std::launch::async,
                           [&] { return locks.lock_all({"a", "b"}, {.ttl = 5min, .wait_timeout = 1min}); });
    ASSERT_TRUE(servers_.all_get("a"));
    ASSERT_TRUE(poll_until([&] { return servers_.keys() > 2; }, in_the_end));  // it stands in the queue
    const Guard witness = locks.lock("witness", {.ttl = 5min});
    servers_.command({"DEL", "lock:a", "lock:witness"});
    EXPECT_TRUE(gets("\"lock:witness\""));
    servers_.command({"DEL", "lock:b"});
    Guard guard = both.get();
    static_cast<void>(guard.release());
    EXPECT_FALSE(errors_.text().contains("lock:a")) << errors_.text();
}

TEST_P(DefaultLog, is_replaced_by_an_observer) {
    Client locks = client(observed());
    {
        const Guard guard = locks.lock("k", {.ttl = 5min});
        servers_.command({"FLUSHALL"});
        EXPECT_TRUE(StopTime{guard.stop_token()}.await());
    }
    end(std::move(locks));
    EXPECT_EQ(errors_.text(), "");
}

TEST_P(DefaultLog, delays_no_stop_token_and_no_refresh_while_it_is_full) {
    const ErrorPipe pipe;
    ErrorPipe::fill();
    Client locks = client();
    const Guard lost = locks.lock("lost", {.ttl = 5min});
    const Guard kept = locks.lock("kept", {.ttl = 5min});
    servers_.command({"DEL", "lock:lost"});
    EXPECT_TRUE(StopTime{lost.stop_token()}.await());
    servers_.command({"DEL", "lock:kept"});  // only a further refresh finds that
    EXPECT_TRUE(StopTime{kept.stop_token()}.await());
}

TEST_P(DefaultLog, has_an_endless_wait_for_a_dead_server_and_no_other) {
    Client locks = client();
    servers_.kill();
    std::stop_source end;
    const auto wait = [&](const char* key, TimeSpan limit) {
        return std::async(std::launch::async, [&, key, limit] {
            std::error_code error;
            return locks.lock(key, {.wait_timeout = limit, .cancel = end.get_token()}, error).has_value();
        });
    };
    auto bounded = wait("bounded", 1h);
    auto endless = wait("endless", TimeSpan::max());
    EXPECT_TRUE(gets("kunci: still waiting for \"lock:endless\""));
    end.request_stop();
    EXPECT_FALSE(bounded.get() || endless.get());
    EXPECT_TRUE(mentions(errors_.text(), "127.0.0.1"));
    EXPECT_FALSE(errors_.text().contains("bounded"));
}

class DefaultLogOfLeader : public DefaultLog {};
INSTANTIATE_TEST_SUITE_P(On, DefaultLogOfLeader, ::testing::Values(blocking_forms[0], asio_forms[0]),
                         name_of_form);

TEST_P(DefaultLogOfLeader, has_each_term_that_ends_by_a_loss) {
    int terms = 0;
    const auto begin = [&](FencingToken) {
        if (++terms <= 2) servers_.command({"FLUSHALL"});
        return terms == 1;  // the second term ends before a heartbeat, so that the release finds the loss
    };
    client().run_as_leader("k", {.ttl = 5min}, {begin, [] {}});
    EXPECT_EQ(terms, 3);
    EXPECT_EQ(errors_.lines(), 2) << errors_.text();
}

}  // namespace kunci::test::promises::default_log
