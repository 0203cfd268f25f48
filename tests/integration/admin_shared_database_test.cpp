// A break of many locks in a database whose application keeps its data under the key prefix of its locks.
#include <kunci/admin.hpp>

#include "admin_helpers.hpp"
#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test::shared_database {

using namespace std::chrono_literals;
using admin::Names;
using admin::some_token;
using Words = std::vector<std::string>;
/// Returns the running servers on which a key may be.
using ServersOf = std::function<std::vector<const RedisServer*>(const std::string& key)>;

/// A score that is a time to come, as the end of a member of a shared lock is.
const std::string in_2100 = "4102444800000";

/// Returns the command that writes a sorted set in the layout of a shared lock.
Words group_of(const Words& members) {
    Words command{"ZADD"};
    for (const std::string& each : members) command.insert(command.end(), {in_2100, each, "-1", '@' + each});
    return command;
}

/// Sends `command` with `key` as its first argument.
void write(const RedisServer& server, const std::string& key, Words command, bool expires) {
    command.insert(command.begin() + 1, key);
    const Reply reply = server.command(command);
    ASSERT_FALSE(reply.is(Reply::Kind::error)) << reply.text();
    if (expires) server.command({"EXPIRE", key, "3600"});
}

/// Writes ordinary data, and tells whether that is still the same.
class Application {
  public:
    explicit Application(unsigned seed) : random_{seed} {}

    void fill(const ServersOf& servers_of) {
        for (const bool expires : {false, true}) {
            for (const Words& each : data()) add(servers_of, each, expires);
        }
        // Only the lack of an expiry tells these from locks.
        for (const std::string& each : {hex(32), hex(32) + "/me.png", std::string{"released"}})
            add(servers_of, {"SET", each}, false);
        add(servers_of, group_of({hex(32) + "*3"}), false);
    }

    void expect_untouched() const {
        for (const auto& [place, before] : written_)
            EXPECT_EQ(state_of(*place.first, place.second), before) << place.second;
    }

  private:
    [[nodiscard]] std::string hex(std::size_t digits) {
        std::string text;
        while (text.size() < digits) text += "0123456789abcdef"[random_() % 16];
        return text;
    }

    [[nodiscard]] std::vector<Words> data() {
        Words timers{"ZADD", in_2100, "9*9"};  // more than a status looks at
        for (int i = 0; i < 150; ++i) timers.insert(timers.end(), {in_2100, "0" + hex(8)});
        return {{"SET", ""},
                {"SET", std::to_string(random_())},
                {"SET", R"({"user": 7, "csrf": ")" + hex(32) + "\"}"},
                {"SET", "released by alice"},
                {"SET", hex(8) + '-' + hex(4) + '-' + hex(4) + '-' + hex(4) + '-' + hex(12)},
                {"SET", hex(1 + random_() % 31)},
                {"SET", hex(33 + random_() % 32)},
                {"SET", hex(31) + 'F'},
                {"SET", hex(32) + ":alice"},
                {"SET", hex(32) + '/'},
                {"SET", hex(32) + '/' + hex(201 + random_() % 1000)},
                {"SET", hex(32) + "/page\r\n<html>"},
                {"SET", hex(32) + std::string{"/\0\1", 3}},
                {"SET", hex(32) + "*2"},
                {"SET", hex(32) + "*2/gift"},
                {"PFADD", hex(32)},
                {"RPUSH", hex(32), "released"},
                {"SADD", hex(32) + "*3"},
                {"HSET", hex(32), in_2100, "state", "released"},
                {"XADD", "*", "token", hex(32)},
                {"ZADD", "12", "alice", "-3", "@bob"},
                {"ZADD", in_2100, hex(32)},
                {"ZADD", "1", "10*15", "2", "13*18"},
                {"ZADD", "5", hex(32) + "*2"},
                timers,
                group_of({"alice", "bob"}),
                group_of({"2*4"}),
                group_of({hex(16) + "*2/gift"}),
                group_of({'0' + hex(31), 'f' + hex(31) + "*2"})};
    }

    /// An application knows no Redlock, so its key may be on any of those servers.
    void add(const ServersOf& servers_of, const Words& command, bool expires) {
        // The name tells which data a failure is about.
        const std::string key =
            "shop:" + command.front() + ':' + command.back().substr(0, 40) + ':' + hex(12);
        const std::vector<const RedisServer*> servers = servers_of(key);
        const std::size_t first = random_() % servers.size();
        for (std::size_t copies = 1 + random_() % servers.size(); copies > 0; --copies) {
            const RedisServer& server = *servers[(first + copies) % servers.size()];
            write(server, key, command, expires);
            written_[{&server, key}] = state_of(server, key);
        }
    }

    [[nodiscard]] static std::string state_of(const RedisServer& server, const std::string& key) {
        const auto seconds = server.command({"TTL", key}).integer();
        return (seconds > 1800 ? "expires late" : std::to_string(seconds)) +
               server.command({"DUMP", key}).text();
    }

    std::mt19937 random_;
    std::map<std::pair<const RedisServer*, std::string>, std::string> written_;
};

/// Takes a lock of each kind, and returns their names.
Names take_locks(LockOperations& locks, const ServersOf& servers_of) {
    std::map<std::string, LockOptions> kinds{
        {"plain", {.ttl = 1h}},
        {"labelled", {.ttl = 1h, .label = "/wéb-3/" + std::string(192, '*')}},
        {"reader", {.ttl = 1h, .shared = true}},
        {"rest", {.ttl = 1h, .hold_at_least = 1h}},
        {"rest of a reader", {.ttl = 1h, .hold_at_least = 1h, .shared = true}}};
    const bool is_redlock = servers_of("shop:permit").size() > 1;
    if (!is_redlock) kinds["permit"] = {.ttl = 1h, .limit = 3, .label = "web-3:4711"};
    Names names;
    for (auto [name, options] : kinds) {
        options.wait_timeout = 10s;
        const LockToken token = locks.acquire(name, options);
        if (name.starts_with("rest")) {
            EXPECT_TRUE(locks.release(token));
        }
        names.insert(name);
    }
    // A real reservation lasts only a second.
    const std::map<std::string, Words> written{
        {"turn", {"SET", some_token + "/next waiter"}},
        {"turn of a reader", {"SET", some_token + "*/next waiter"}},
        {"turn in a group", group_of({some_token.substr(16) + "*3/next waiter"})},
        {"being broken", group_of({some_token + "*3/being broken"})}};
    for (const auto& [name, command] : written) {
        for (const RedisServer* server : servers_of("shop:" + name))
            write(*server, "shop:" + name, command, true);
        names.insert(name);
    }
    return names;
}

void expect_only_locks_to_be_broken(const std::string& urls, const ServersOf& servers_of) {
    const auto with_prefix = [](const std::string& key_prefix) {
        ClientOptions options = unhurried;
        options.key_prefix = key_prefix;
        return options;
    };
    const auto locks = make_lock_client(urls, with_prefix("shop:"));
    const LockAdmin observer{urls, with_prefix("shop:")};
    unsigned seed = 0;
    for (const std::string key_prefix : {"shop:", "sh", ""}) {
        SCOPED_TRACE("seed " + std::to_string(++seed));
        Application application{seed};
        application.fill(servers_of);
        const Names held = take_locks(*locks, servers_of);

        const LockAdmin admin{urls, with_prefix(key_prefix)};
        const std::string prefix = std::string{"shop:"}.substr(key_prefix.size());
        const SelectedLocks selected = admin.select(prefix.empty() ? LockSelection{.everything = true}
                                                                   : LockSelection{.prefix = prefix});
        Names selected_names;
        for (const LockStatus& each : selected.locks) selected_names.insert(each.key.substr(prefix.size()));
        EXPECT_EQ(selected_names, held);
        for (const BreakReport& each : admin.break_locks(selected.locks, {.notice = 0s}))
            EXPECT_TRUE(each.is_broken()) << each.key;
        for (const std::string& name : held) EXPECT_TRUE(observer.status(name).is_free()) << name;

        // A caller need not select. These names include the keys that only a minority has.
        const Names all = admin::names_in(admin, {.names_only = true});
        const auto seen = admin.status_of_all({all.begin(), all.end()});
        for (const BreakReport& each : admin.break_locks(seen, {.notice = 0s}))
            EXPECT_FALSE(each.is_broken()) << each.key;
        application.expect_untouched();
    }
}

TEST(SharedDatabase, loses_only_its_locks_on_one_server) {
    const RedisServer server;
    expect_only_locks_to_be_broken(server.url(), [&](const std::string&) { return std::vector{&server}; });
}

TEST(SharedDatabase, loses_only_its_locks_in_a_cluster) {
    const Cluster cluster{{.masters = 3}};
    expect_only_locks_to_be_broken(cluster.url(), [&](const std::string& key) {
        return std::vector<const RedisServer*>{&cluster.master_of(key)};
    });
}

class SharedDatabaseOfRedlock : public ::testing::Test {
  protected:
    std::array<RedisServer, 3> servers_;
    const std::string urls_ = servers_[0].url() + ' ' + servers_[1].url() + ' ' + servers_[2].url();
};

TEST_F(SharedDatabaseOfRedlock, loses_only_its_locks) {
    expect_only_locks_to_be_broken(urls_, [&](const std::string&) {
        return std::vector<const RedisServer*>{&servers_[0], &servers_[1], &servers_[2]};
    });
}

TEST_F(SharedDatabaseOfRedlock, loses_only_its_locks_while_a_server_is_down) {
    servers_[2].kill();
    expect_only_locks_to_be_broken(urls_, [&](const std::string&) {
        return std::vector<const RedisServer*>{&servers_[0], &servers_[1]};
    });
}

TEST_F(SharedDatabaseOfRedlock, keeps_a_value_that_expires_on_only_some_servers_until_it_is_named_alone) {
    for (std::size_t i = 0; i < servers_.size(); ++i)
        write(servers_[i], "lock:etag", {"SET", some_token}, i > 0);
    const LockAdmin admin{urls_, unhurried};
    const SelectedLocks selected = admin.select({.everything = true});
    EXPECT_EQ(admin.break_locks(selected.spared).at(0).result.value().outcome,
              BreakResult::Outcome::not_a_lock);
    EXPECT_EQ(servers_[0].cli({"GET", "lock:etag"}), some_token);
    EXPECT_TRUE(admin.break_lock("etag", {.notice = 0s}));
    EXPECT_TRUE(admin.status("etag").is_free());
}

}  // namespace kunci::test::shared_database
