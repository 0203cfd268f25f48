// Every trouble has a code of its own, the words of its source, and the address; the passing ones are
// waited out with few commands, the others are told at once.
#include "support/descriptor_exhaustion.hpp"
#include "support/locks_on_redis.hpp"
#include "support/peer.hpp"
#include "support/recording_observer.hpp"
#include "support/server_faults.hpp"
#include "support/troubles.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <functional>
#include <memory>
#include <set>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using Way = Relay::Way;

const std::string secret = "tops3cret";

struct Trouble {
    std::string name;
    Errc code;
    std::string words;  ///< What the message must say.
    bool permanent = false;
    /// Only a new connection meets it.
    bool at_connect = false;
    /// It lasts as long as what this returns.
    BeginTrouble begin = [](Bench&) { return nullptr; };
    std::function<std::string(const Bench&)> url = [](const Bench& bench) { return bench.at_relay(""); };
};

void PrintTo(const Trouble& trouble, std::ostream* out) {
    *out << trouble.name;
}

std::vector<Trouble> troubles() {
    std::vector<Trouble> all{
        {"connection_refused", Errc::connection_refused, "Connection refused", false, true,
         refuse_connections},
        {"connect_timeout", Errc::connect_timeout, "SELECT: no answer before the deadline", false, true,
         [](Bench& b) { return disturb(b, [](Relay& relay) { relay.drop(Way::to_client); }); },
         [](const Bench& b) { return b.at_relay("", "/1"); }},
        {"no_descriptors", Errc::no_descriptors, std::generic_category().message(EMFILE), false, true,
         [](Bench&) { return std::make_shared<NoDescriptorsLeft>(); }},
        {"no_answer", Errc::no_answer, "no answer before the deadline", false, false,
         [](Bench& b) { return disturb(b, [](Relay& relay) { relay.drop(Way::to_client); }); }},
        {"loading", Errc::loading, "LOADING Redis is loading the dataset in memory", false, true,
         begin_loading},
        {"script_running", Errc::script_running, "BUSY Redis is busy running a script", false, false,
         fault_of<BusyScript>},
        {"read_only", Errc::read_only, "READONLY You can't write against a read only replica", false, false,
         fault_of<Demoted>},
        {"too_few_replicas", Errc::too_few_replicas, "NOREPLICAS Not enough good replicas to write", false,
         false, fault_of<TooFewReplicas>},
        {"disk_failing", Errc::disk_failing, "MISCONF Redis is configured to save RDB snapshots", false,
         false, fault_of<FailingDisk>},
        {"out_of_memory", Errc::out_of_memory, "OOM command not allowed when used memory > 'maxmemory'",
         false,
         true,  // refresh and release need no memory
         fault_of<OutOfMemory>},
        {"too_many_clients", Errc::too_many_clients, "ERR max number of clients reached", false, true,
         fault_of<TooManyClients>, [](const Bench& b) { return b.at_relay("", "/1"); }},
        {"too_many_clients_without_a_greeting", Errc::too_many_clients, "ERR max number of clients reached",
         false, true, fault_of<TooManyClients>},
        {"password_required", Errc::password_required, "NOAUTH Authentication required", true, true,
         [](Bench& b) { return std::make_shared<PasswordSet>(b.server, secret); }},
        {"wrong_password", Errc::wrong_password, "WRONGPASS invalid username-password pair", true, true,
         [](Bench& b) { return std::make_shared<PasswordSet>(b.server, "another"); },
         [](const Bench& b) { return b.at_relay(":" + secret + "@"); }},
        {"acl_denied", Errc::acl_denied, "NOPERM", true, true,
         [](Bench& b) {
             return std::make_shared<AclUser>(
                 b.server, "reader", std::vector<std::string>{"on", ">" + secret, "+get", "~lock:*"});
         },
         [](const Bench& b) { return b.at_relay("reader:" + secret + "@"); }},
        {"no_such_database", Errc::no_such_database, "SELECT: ERR DB index is out of range", true, true,
         [](Bench&) { return nullptr; }, [](const Bench& b) { return b.at_relay("", "/99"); }},
    };
    if (!descriptors_can_run_out)
        std::erase_if(all, [](const Trouble& t) { return t.name == "no_descriptors"; });
    return all;
}

class Errors : public ::testing::TestWithParam<Trouble> {
  protected:
    /// What every message must and must not say.
    void check(const Error& e, std::string_view token) const {
        const std::string what = e.what();
        EXPECT_EQ(e.errc(), GetParam().code) << what;
        EXPECT_TRUE(e.code() == group_of(GetParam().code));
        EXPECT_NE(what.find(GetParam().words), std::string::npos) << what;
        EXPECT_NE(what.find("127.0.0.1:" + std::to_string(bench_.relay.port())), std::string::npos) << what;
        EXPECT_EQ(what.find(secret), std::string::npos) << what;
        EXPECT_TRUE(token.empty() || what.find(token) == std::string::npos) << what;
        const bool by_server =
            group_of(e.errc()) != Errc::unreachable && group_of(e.errc()) != Errc::maybe_executed;
        const auto* server_error = dynamic_cast<const ServerError*>(&e);
        EXPECT_EQ(server_error != nullptr, by_server);
        EXPECT_EQ(dynamic_cast<const ConnectionError*>(&e) != nullptr, !by_server);
        if (by_server) {
            EXPECT_FALSE(server_error->code_word().empty());
            EXPECT_NE(what.find(server_error->code_word()), std::string::npos) << what;
        }
    }

    Bench bench_;
    RecordingObserver observer_;
    Locks locks_ = client(GetParam().url(bench_), {.observer = &observer_});
};

INSTANTIATE_TEST_SUITE_P(Of, Errors, ::testing::ValuesIn(troubles()),
                         [](const auto& each) { return each.param.name; });

TEST_P(Errors, name_the_trouble_of_an_acquire) {
    const auto trouble = GetParam().begin(bench_);
    try {
        static_cast<void>(locks_.try_lock("k"));
        ADD_FAILURE() << "granted";
    } catch (const Error& e) {
        check(e, {});
    }
}

TEST_P(Errors, name_the_trouble_of_a_refresh_and_a_release) {
    if (GetParam().at_connect) return;  // an established connection does not meet it
    auto token = locks_.acquire("k", {.ttl = 30s, .wait_timeout = 10s});
    const auto trouble = GetParam().begin(bench_);
    try {
        static_cast<void>(locks_.refresh(token, 60s));
        ADD_FAILURE() << "refreshed";
    } catch (const Error& e) {
        check(e, token.token());
    }
    try {
        static_cast<void>(locks_.release(token));
        ADD_FAILURE() << "released";
    } catch (const Error& e) {
        check(e, token.token());
    }
}

TEST_P(Errors, that_pass_are_waited_out_with_few_commands_and_others_are_told_at_once) {
    if (!GetParam().at_connect) warm_up(locks_);
    auto trouble = GetParam().begin(bench_);
    const auto requests = bench_.relay.requests();
    std::error_code error;
    const auto took =
        time_of([&] { EXPECT_FALSE(locks_.lock("k", {.wait_timeout = 2s}, error).was_free()); });
    EXPECT_EQ(static_cast<Errc>(error.value()), GetParam().code) << error.message();
    const auto commands = bench_.relay.requests() - requests;
    RecordProperty("commands", static_cast<int>(commands));
    if (GetParam().permanent) {
        EXPECT_LT(took, slack);
        EXPECT_LE(commands, 7U) << "at most the login, and the probe as two scripts and four other commands";
        return;
    }
    EXPECT_GE(took, 2s);
    EXPECT_LT(took, 2s + slack);
    // One try each 25 to 50 ms, with SELECT where it has to connect; and what releases an unknown outcome.
    EXPECT_LE(commands, 2U * 2000 / 25 + 4);
    std::jthread ends{[&] { trouble.reset(); }};
    EXPECT_TRUE(locks_.lock("k", {.ttl = 10s, .wait_timeout = 20s}).held());
}

TEST(ErrorsOfAllKinds, have_each_a_test) {
    std::set<Errc> caused;
    for (const auto& trouble : troubles()) caused.insert(trouble.code);
    // These are caused below, or in the tests of clusters, young servers, the fenced store, Sentinel URLs and
    // acknowledged_by. No command of a lock has keys in two slots. A group's own code stands for an unknown cause.
    for (const auto code :
         {Errc::lock_held,      Errc::cancelled,        Errc::lease_lost,         Errc::name_not_found,
          Errc::tls_failed,     Errc::not_sent_in_time, Errc::connection_lost,    Errc::bad_reply,
          Errc::cluster_down,   Errc::wrong_node,       Errc::master_down,        Errc::no_descriptors,
          Errc::cross_slot,     Errc::not_redis,        Errc::too_young,          Errc::fenced_out,
          Errc::no_such_master, Errc::unacknowledged,   Errc::witnesses_disagree, Errc::would_deadlock,
          Errc::name_timeout}) {
        caused.insert(code);
    }
    for (int value = 1; value < 200; ++value) {
        const auto code = static_cast<Errc>(value);
        const bool exists = make_error_code(code).message() != "unknown kunci error";
        EXPECT_TRUE(!exists || value % 10 == 0 || caused.contains(code)) << make_error_code(code).message();
    }
}

// ---- what has no server behind it ----

TEST(ErrorsOfTheWay, name_a_host_that_nobody_knows) {
    auto locks = client("redis://:" + secret + "@no-such-host.invalid:6379");
    try {
        static_cast<void>(locks.try_lock("k"));
        ADD_FAILURE() << "granted";
    } catch (const ConnectionError& e) {
        // A machine without a network may have a name server that never answers.
        EXPECT_TRUE(e.errc() == Errc::name_not_found || e.errc() == Errc::name_timeout) << e.what();
        const std::string what = e.what();
        EXPECT_NE(what.find("redis at no-such-host.invalid:6379/0: name look-up: "), std::string::npos)
            << what;
        EXPECT_EQ(what.find(secret), std::string::npos) << what;
    }
}

TEST(ErrorsOfTheWay, name_a_peer_that_is_no_redis_and_one_that_hangs_up) {
    const Peer http{"HTTP/1.1 400 Bad Request\r\n\r\n"};
    const Peer mute{""};
    for (const auto& [peer, code] : {std::pair{&http, Errc::not_redis}, {&mute, Errc::connection_lost}}) {
        auto locks = client("redis://127.0.0.1:" + std::to_string(peer->port()));
        std::error_code error;
        EXPECT_FALSE(locks.try_lock("k", {}, error).was_free());
        EXPECT_EQ(error, make_error_code(code)) << error.message();
    }
}

#ifdef KUNCI_TLS
TEST(ErrorsOfTheWay, name_a_server_without_tls) {
    const Bench bench;
    auto locks = client("rediss://127.0.0.1:" + std::to_string(bench.server.port()));
    std::error_code error;
    EXPECT_FALSE(locks.try_lock("k", {}, error).was_free());
    EXPECT_EQ(error, make_error_code(Errc::tls_failed)) << error.message();
}
#endif

TEST(ErrorsOfTheWay, name_a_server_that_hangs_to_all_who_wait_for_it) {
    RedisServer server;
    auto locks = client(server, {.operation_timeout = 300ms});
    warm_up(locks);
    server.pause();
    std::error_code of_first;
    std::error_code of_second;
    {
        const std::jthread first{[&] { EXPECT_FALSE(locks.try_lock("a", {}, of_first).was_free()); }};
        const std::jthread second{[&] { EXPECT_FALSE(locks.try_lock("b", {}, of_second).was_free()); }};
    }
    EXPECT_EQ(of_first, make_error_code(Errc::no_answer)) << of_first.message();
    EXPECT_EQ(of_second, make_error_code(Errc::no_answer)) << of_second.message();
    server.resume();
}

TEST(ErrorsOfTheWay, name_a_command_that_there_was_no_time_for) {
    const RedisServer server;
    auto locks = client(server, {.operation_timeout = 1ms});
    std::error_code error;
    EXPECT_FALSE(locks.try_lock(std::string(64U << 20U, 'k'), {}, error)
                     .was_free());  // to copy it takes longer than that
    EXPECT_EQ(error, make_error_code(Errc::not_sent_in_time)) << error.message();
}

TEST(ErrorsOfTheWay, name_a_replica_that_has_lost_its_master) {
    const Bench bench;
    auto locks = client(bench.server);
    auto token = locks.acquire("k");
    const Orphaned replica{bench.server};
    std::error_code error;
    EXPECT_FALSE(locks.refresh(token, 60s, error));
    EXPECT_EQ(error, make_error_code(Errc::master_down)) << error.message();
}

TEST(ErrorsOfTheLock, are_held_cancelled_and_lost) {
    const Bench bench;
    auto locks = client(bench.relay, {.operation_timeout = 1s});
    const auto token = locks.acquire("k", {.ttl = 60s});
    std::error_code error;
    EXPECT_FALSE(locks.lock("k", {}, error).was_free());
    EXPECT_EQ(error, make_error_code(Errc::lock_held));

    std::stop_source cancel;
    cancel.request_stop();
    EXPECT_FALSE(locks.lock("k", {.wait_timeout = 60s, .cancel = cancel.get_token()}, error).was_free());
    EXPECT_EQ(error, make_error_code(Errc::cancelled));
}

// sewenew/redis-plus-plus#24
TEST(ErrorsOfTheLock, grant_that_comes_when_nothing_is_left_of_the_lease_is_none) {
    Bench bench;
    auto locks = client(bench.relay, {.operation_timeout = 2s});
    bench.relay.delay(Way::to_client, 150ms, 150ms);
    std::error_code error;
    EXPECT_FALSE(locks.lock("k", {.ttl = 100ms}, error).was_free());
    EXPECT_EQ(error, make_error_code(Errc::lease_lost)) << error.message();
    EXPECT_TRUE(gone(bench.server, "lock:k", slack));
    const auto guard = locks.lock("k", {.ttl = 2s, .auto_refresh = false});
    EXPECT_LE(guard.remaining(), 1800ms - 150ms);
}

}  // namespace
}  // namespace kunci::test
