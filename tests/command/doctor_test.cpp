// `kunci doctor`: what it finds on servers that are set up well and badly, and whether its advice helps.
#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "program.hpp"
#include "support/child_process.hpp"
#include "support/cluster.hpp"
#include "support/redis_server.hpp"
#include "support/reserved_port.hpp"
#include "support/resp_framer.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <limits>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using nlohmann::json;

std::string url_of_worker(const RedisServer& server) {
    return "redis://worker:sesame@127.0.0.1:" + std::to_string(server.port());
}

/// What the doctor says of a server that answers INFO so, and all else as a real one. A space parts the fields.
Diagnosis diagnose_by_info(std::string fields) {
    for (std::size_t at = 0; (at = fields.find(' ')) != std::string::npos;) fields.replace(at, 1, "\r\n");
    const StandIn server{StandIn::Answers{{"INFO", Reply::string(fields + "\r\n")}}};
    return diagnose(server.url());
}

Diagnosis diagnose_by_time(const Reply& time) {
    const StandIn server{StandIn::Answers{{"TIME", time}}};
    return diagnose(server.url());
}

TEST(Doctor, finds_nothing_wrong_with_a_good_server_and_leaves_nothing_there) {
    const RedisServer server{{"--appendonly", "yes", "--appendfsync", "always"}};
    Program program{with_limits({"doctor"}), {.url = server.url()}};
    EXPECT_EQ(program.exit_code(), 0);
    std::istringstream lines{program.out()};
    std::string line;
    std::getline(lines, line);
    EXPECT_EQ(line, "127.0.0.1:" + std::to_string(server.port()) + "/0");
    int checks = 0;
    for (; std::getline(lines, line); ++checks) EXPECT_TRUE(line.starts_with("ok    ")) << line;
    EXPECT_EQ(checks, 8);
    EXPECT_EQ(server.cli({"DBSIZE"}), "0");

    const Diagnosis diagnosis = diagnose(server);
    EXPECT_EQ(diagnosis.exit_code, 0);
    EXPECT_EQ(diagnosis.document["fit"], true);
    EXPECT_EQ(diagnosis.document["checks"], json::array());
    EXPECT_EQ(diagnosis.grade("locks"), "ok");
}

TEST(Doctor, warns_of_one_server_that_forgets_its_locks) {
    const RedisServer server;
    const Diagnosis diagnosis = diagnose(server);
    EXPECT_EQ(diagnosis.exit_code, 0);
    EXPECT_EQ(diagnosis.grade("persistence"), "warn");
    EXPECT_PRED2(contains, diagnosis.found("persistence"), "--once-per");
    const Diagnosis careful = diagnose(server, {"--min-uptime", "1h"});
    EXPECT_EQ(careful.grade("persistence"), "ok");
    EXPECT_PRED2(contains, careful.found("persistence"), "--once-per: a job then runs again");
    EXPECT_EQ(server.cli({"DBSIZE"}), "0");
}

TEST(Doctor, warns_of_one_server_that_syncs_its_file_late) {
    const RedisServer server{{"--appendonly", "yes"}};
    const Diagnosis diagnosis = diagnose(server);
    EXPECT_EQ(diagnosis.exit_code, 0);
    EXPECT_EQ(diagnosis.grade("persistence"), "warn");
    EXPECT_PRED2(contains, diagnosis.found("persistence"), "appendfsync is everysec");
    EXPECT_EQ(diagnose(server, {"--min-uptime", "1h"}).grade("persistence"), "ok");
}

TEST(Doctor, finds_out_whether_locks_can_be_evicted) {
    const RedisServer server{{"--maxmemory", "100mb"}};
    EXPECT_EQ(diagnose(server).grade("eviction"), "ok");
    server.command({"CONFIG", "SET", "maxmemory-policy", "volatile-lru"});
    const Diagnosis diagnosis = diagnose(server);
    EXPECT_EQ(diagnosis.exit_code, 1);
    EXPECT_EQ(diagnosis.document["fit"], false);
    EXPECT_EQ(diagnosis.grade("eviction"), "bad");
    EXPECT_PRED2(contains, diagnosis.advice("eviction"), "parameter group");
}

TEST(Doctor, notices_when_locks_do_not_work_though_they_are_allowed) {
    const RedisServer server{{"--maxmemory", "1"}};
    const Diagnosis diagnosis = diagnose(server);
    EXPECT_EQ(diagnosis.exit_code, 1);
    EXPECT_EQ(diagnosis.grade("rights"), "ok");
    EXPECT_EQ(diagnosis.grade("locks"), "bad");
}

TEST(Doctor, tells_a_master_from_a_replica) {
    const RedisServer master{{"--repl-diskless-sync-delay", "0"}};
    const RedisServer replica{{"--replicaof", "127.0.0.1 " + std::to_string(master.port())}};
    const auto is_attached = [&] {
        return master.cli({"INFO", "replication"}).find("state=online") != std::string::npos;
    };
    ASSERT_TRUE(poll_until(is_attached, 60s));
    const Diagnosis of_master = diagnose(master);
    EXPECT_EQ(of_master.exit_code, 0);
    EXPECT_EQ(of_master.grade("role"), "warn");
    const Diagnosis of_replica = diagnose(replica);
    EXPECT_EQ(of_replica.exit_code, 1);
    EXPECT_EQ(of_replica.grade("role"), "bad");
    EXPECT_NE(of_replica.advice("role").find("127.0.0.1:" + std::to_string(master.port())),
              std::string::npos);
}

TEST(Doctor, knows_which_rights_are_missing_and_how_to_give_them) {
    const RedisServer server;
    const std::vector<std::pair<std::string, std::string>> lacks{
        {"+@all ~lock:* ~fence* -time", " +time"},
        {"+@all ~lock:* ~fence* -get -eval", " +eval +get"},
        {"+@all ~lock:*", " ~fence*"},
        {"+@all ~fence*", " ~lock:*"},
        {"+info", " +del +eval +evalsha +get +pexpire +pttl +set +time ~fence* ~lock:*"}};
    for (const auto& [rules, missing] : lacks) {
        std::istringstream words{"ACL SETUSER worker reset on >sesame " + rules};
        server.command(std::vector<std::string>{std::istream_iterator<std::string>{words}, {}});
        const Diagnosis diagnosis = diagnose(url_of_worker(server));
        EXPECT_EQ(diagnosis.exit_code, 1);
        EXPECT_EQ(diagnosis.grade("rights"), "bad");
        EXPECT_EQ(diagnosis.advice("rights"), "ACL SETUSER worker" + missing);
        EXPECT_EQ(diagnosis.text.find("sesame"), std::string::npos);

        std::istringstream cure{diagnosis.advice("rights")};
        server.command(std::vector<std::string>{std::istream_iterator<std::string>{cure}, {}});
        const Diagnosis cured = diagnose(url_of_worker(server));
        EXPECT_EQ(cured.exit_code, 0) << cured.text;
        EXPECT_EQ(cured.grade("locks"), "ok") << cured.text;
    }
}

TEST(Doctor, only_warns_of_rights_that_locks_work_without) {
    const RedisServer server;
    server.command({"ACL", "SETUSER", "worker", "on", ">sesame", "+@all", "-scan", "~lock:*", "~fence*"});
    const Diagnosis diagnosis = diagnose(url_of_worker(server));
    EXPECT_EQ(diagnosis.exit_code, 0);
    EXPECT_EQ(diagnosis.advice("history"), "ACL SETUSER worker ~history:*");
    EXPECT_EQ(diagnosis.advice("listing"), "ACL SETUSER worker +scan");
}

TEST(Doctor, knows_which_rights_of_the_queue_are_missing_and_how_to_give_them) {
    const RedisServer server;
    const auto send = [&server](const std::string& line) {
        std::istringstream words{line};
        return server.command(std::vector<std::string>{std::istream_iterator<std::string>{words}, {}});
    };
    const bool has_channel_rights = !send("ACL SETUSER worker allchannels").is(Reply::Kind::error);
    const std::string channels = has_channel_rights ? " allchannels" : "";
    std::vector<std::array<std::string, 3>> lacks{
        {"~lock:* ~fence*" + channels, " ~waiters*", "get no turn"},
        {"~* -zadd -hset" + channels, " +hset +zadd", "get no turn"},
        {"~* -subscribe" + channels, " +subscribe", "does not wake"}};
    if (has_channel_rights) {
        lacks.push_back({"~* resetchannels", " &kunci:*", "does not wake"});
        lacks.push_back({"~* resetchannels -@pubsub", " +publish +subscribe &kunci:*", "does not wake"});
    }
    for (const auto& [rules, missing, effect] : lacks) {
        send("ACL SETUSER worker reset on >sesame +@all " + rules);
        const Diagnosis diagnosis = diagnose(url_of_worker(server));
        EXPECT_EQ(diagnosis.exit_code, 0);
        EXPECT_PRED2(contains, diagnosis.found("queue"), effect);
        EXPECT_EQ(diagnosis.advice("queue"), "ACL SETUSER worker" + missing);
        send(diagnosis.advice("queue"));
        EXPECT_EQ(diagnose(url_of_worker(server)).grade("queue"), "") << rules;
    }
}

TEST(Doctor, goes_on_where_it_may_not_look) {
    const RedisServer server;
    server.command({"ACL", "SETUSER", "worker", "on", ">sesame", "+@all", "-info", "-ping", "~*"});
    const Diagnosis diagnosis = diagnose(url_of_worker(server));
    EXPECT_EQ(diagnosis.exit_code, 0);
    EXPECT_EQ(diagnosis.grade("info"), "warn");
    EXPECT_EQ(diagnosis.advice("info"), "ACL SETUSER worker +info");
    EXPECT_EQ(diagnosis.grade("eviction"), "");
    EXPECT_EQ(diagnosis.grade("locks"), "ok");
}

TEST(Doctor, ends_with_trouble_if_nobody_is_there) {
    RedisServer server{{"--requirepass", "sesame"}};
    for (const std::string& url :
         {server.url(), "redis://:abracadabra@127.0.0.1:" + std::to_string(server.port())}) {
        const Diagnosis refused = diagnose(url);
        EXPECT_EQ(refused.exit_code, 69);
        EXPECT_EQ(refused.grade("reachable"), "bad");
        EXPECT_NE(refused.advice("reachable").find("password"), std::string::npos);
        EXPECT_TRUE(refused.document["servers"][0].contains("error"));
        EXPECT_EQ(refused.text.find("abracadabra"), std::string::npos);
    }
    server.kill();
    EXPECT_EQ(diagnose(server).exit_code, 69);
}

TEST(Doctor, wants_several_servers_to_remember_every_lock) {
    const RedisServer forgetful;
    const RedisServer late{{"--appendonly", "yes"}};
    const RedisServer good{{"--appendonly", "yes", "--appendfsync", "always"}};
    const std::string urls = forgetful.url() + ' ' + late.url() + ' ' + good.url();
    const Diagnosis diagnosis = diagnose(urls);
    EXPECT_EQ(diagnosis.exit_code, 1);
    EXPECT_EQ(diagnosis.grade("persistence", 0), "bad");
    EXPECT_EQ(diagnosis.grade("persistence", 1), "bad");
    EXPECT_EQ(diagnosis.grade("persistence", 2), "ok");
    const Diagnosis careful = diagnose(urls, {"--min-uptime", "1h"});
    EXPECT_EQ(careful.exit_code, 0) << careful.text;

    late.command({"ACL", "SETUSER", "worker", "on", ">sesame", "+@all", "-config", "~*"});
    EXPECT_EQ(
        diagnose(forgetful.url() + ' ' + url_of_worker(late) + ' ' + good.url()).grade("persistence", 1),
        "warn");
}

TEST(Doctor, looks_at_the_others_when_one_is_dead) {
    std::array<RedisServer, 3> servers;
    servers[0].kill();
    const std::string urls = servers[0].url() + ' ' + servers[1].url() + ' ' + servers[2].url();
    const Diagnosis diagnosis = diagnose(urls, {"--min-uptime", "1h"});
    EXPECT_EQ(diagnosis.exit_code, 1);
    EXPECT_EQ(diagnosis.grade("reachable", 0), "bad");
    EXPECT_EQ(diagnosis.grade("locks", 1), "ok");
    EXPECT_EQ(diagnosis.grade("locks", 2), "ok");
}

TEST(Doctor, sees_that_servers_make_no_quorum) {
    const std::array<RedisServer, 2> servers;
    const std::string two = servers[0].url() + ' ' + servers[1].url();
    const Diagnosis even = diagnose(two, {"--min-uptime", "1h"});
    EXPECT_EQ(even.exit_code, 1);
    EXPECT_EQ(even.common_grade("number"), "bad");
    const std::string again = "redis://localhost:" + std::to_string(servers[0].port());
    const Diagnosis twice = diagnose(two + ' ' + again, {"--min-uptime", "1h"});
    EXPECT_EQ(twice.exit_code, 1);
    EXPECT_EQ(twice.common_grade("number"), "");
    EXPECT_EQ(twice.common_grade("servers"), "bad");
}

TEST(Doctor, notices_a_clock_that_is_wrong) {
    const Diagnosis diagnosis =
        diagnose_by_time(Reply::array({Reply::string("1000000000"), Reply::string("0")}));
    EXPECT_EQ(diagnosis.exit_code, 0);
    EXPECT_EQ(diagnosis.grade("clock"), "warn");
    EXPECT_PRED2(contains, diagnosis.found("clock"), " behind ours");
}

TEST(Doctor, reads_a_time_that_comes_as_integers) {
    const StandIn dragonfly{[](const std::string& request) -> std::optional<Reply> {
        if (RespFramer::name_of(request) != "TIME") return std::nullopt;
        const auto now = std::chrono::system_clock::now().time_since_epoch();
        return Reply::array({Reply::integer(now / 1s), Reply::integer(now % 1s / 1us)});
    }};
    const Diagnosis diagnosis = diagnose(dragonfly.url());
    EXPECT_EQ(diagnosis.exit_code, 0);
    EXPECT_EQ(diagnosis.grade("clock"), "ok");
}

TEST(Doctor, goes_on_whatever_the_answer_to_time_is) {
    for (const Reply& seconds : {Reply::string("noon"), Reply::string(std::string(30, '9')), Reply::nil()}) {
        const Diagnosis diagnosis = diagnose_by_time(Reply::array({seconds, Reply::string("0")}));
        EXPECT_EQ(diagnosis.found("clock"), "could not be read");
        EXPECT_EQ(diagnosis.advice("clock"), "");
        EXPECT_EQ(diagnosis.grade("locks"), "ok");
    }
    const Reply largest = Reply::integer(std::numeric_limits<std::int64_t>::max());
    EXPECT_PRED2(contains, diagnose_by_time(Reply::array({largest, largest})).found("clock"),
                 "ahead of ours");
}

TEST(Doctor, calls_a_server_by_its_own_name_and_version) {
    EXPECT_EQ(diagnose_by_info("redis_version:7.0.15").found("version"), "7.0.15");
    EXPECT_EQ(
        diagnose_by_info("redis_version:7.2.4 server_name:valkey valkey_version:9.1.0").found("version"),
        "Valkey 9.1.0");
}

TEST(Doctor, warns_that_the_scripts_of_garnet_are_not_atomic_by_default) {
    const Diagnosis diagnosis = diagnose_by_info("redis_version:7.4.3 garnet_version:2.1.4");
    EXPECT_EQ(diagnosis.exit_code, 0);
    EXPECT_EQ(diagnosis.found("version"), "Garnet 2.1.4");
    EXPECT_EQ(diagnosis.grade("atomicity"), "warn");
    EXPECT_PRED2(contains, diagnosis.advice("atomicity"), "--lua-transaction-mode");
    EXPECT_EQ(diagnose_by_info("redis_version:7.4.3").grade("atomicity"), "");
}

TEST(Doctor, tries_fencing_tokens_whatever_the_version_is) {
    const Diagnosis kvrocks = diagnose_by_info("redis_version:4.0.0 kvrocks_version:2.14.0");
    EXPECT_EQ(kvrocks.exit_code, 0) << kvrocks.text;
    EXPECT_EQ(kvrocks.grade("locks"), "ok");

    const StandIn old{[](const std::string& request) -> std::optional<Reply> {
        if (!RespFramer::name_of(request).starts_with("EVAL") || !contains(request, "fence:"))
            return std::nullopt;
        return Reply::error(
            "ERR Error running script: Write commands not allowed after non deterministic commands");
    }};
    const Diagnosis diagnosis = diagnose(old.url());
    EXPECT_EQ(diagnosis.exit_code, 1);
    EXPECT_EQ(diagnosis.grade("locks"), "bad");
    EXPECT_PRED2(contains, diagnosis.advice("locks"), "--no-fencing");
}

TEST(Doctor, only_warns_of_what_the_server_does_not_tell) {
    const Diagnosis diagnosis = diagnose_by_info("uptime_in_seconds:7");
    EXPECT_EQ(diagnosis.exit_code, 0);
    for (const char* check : {"version", "role", "eviction", "persistence"}) {
        EXPECT_EQ(diagnosis.grade(check), "warn") << check;
        EXPECT_PRED2(contains, diagnosis.found(check), "not known");
    }
    EXPECT_EQ(diagnose_by_info("maxmemory_policy:volatile-lru").grade("eviction"), "warn");
}

TEST(Doctor, says_when_min_uptime_keeps_a_server_from_being_used) {
    const StandIn server{StandIn::Answers{{"INFO", Reply::string("uptime_in_seconds:61\r\n")}}};
    EXPECT_EQ(diagnose(server.url(), {"--min-uptime", "60s"}).grade("uptime"), "");
    const Diagnosis young = diagnose(server.url(), {"--min-uptime", "61s"});
    EXPECT_EQ(young.grade("uptime"), "warn");
    EXPECT_EQ(young.exit_code, 0);

    const StandIn silent{StandIn::Answers{{"INFO", Reply::error("ERR unknown command")}}};
    EXPECT_EQ(diagnose(silent.url()).grade("uptime"), "");
    EXPECT_EQ(diagnose(silent.url(), {"--min-uptime", "60s"}).grade("uptime"), "bad");
}

TEST(Doctor, goes_on_behind_a_proxy_that_hangs_up_on_commands_that_it_lacks) {
    const StandIn twemproxy{[](const std::string& request) -> std::optional<Reply> {
        for (const char* name : {"INFO", "TIME", "SCAN"}) {
            if (RespFramer::name_of(request) == name) throw StandIn::HangUp{};
        }
        if (request.ends_with("return 1\r\n$1\r\n0\r\n")) throw StandIn::HangUp{};  // a script without keys
        return std::nullopt;
    }};
    const Diagnosis diagnosis = diagnose(twemproxy.url());
    EXPECT_EQ(diagnosis.exit_code, 0) << diagnosis.text;
    for (const char* check : {"info", "clock", "listing"}) EXPECT_EQ(diagnosis.grade(check), "warn") << check;
    for (const char* check : {"rights", "locks"}) EXPECT_EQ(diagnosis.grade(check), "ok") << check;
    EXPECT_EQ(twemproxy.real_server().cli({"DBSIZE"}), "0");

    const StandIn broken{[](const std::string&) -> std::optional<Reply> { throw StandIn::HangUp{}; }};
    EXPECT_EQ(diagnose(broken.url()).exit_code, 69);
}

TEST(Doctor, names_the_versions_whose_scripts_ignore_min_replicas) {
    const auto with_setting = [](const std::string& version) {
        return diagnose_by_info("redis_version:" + version + " min_slaves_good_slaves:1");
    };
    for (const char* version : {"5.0.14", "6.0.16", "6.2.0", "6.2.6"}) {
        const Diagnosis diagnosis = with_setting(version);
        EXPECT_EQ(diagnosis.grade("replicas"), "warn") << version;
        EXPECT_PRED2(contains, diagnosis.found("replicas"), "6.2.0 to 6.2.6");
    }
    for (const char* version : {"6.0.17", "6.2.7", "6.2.10", "7.0.0"}) {
        EXPECT_EQ(with_setting(version).grade("replicas"), "") << version;
    }
    EXPECT_EQ(diagnose_by_info("redis_version:6.0.16").grade("replicas"), "");
}

TEST(Doctor, refuses_an_active_replica_of_keydb) {
    const Diagnosis diagnosis = diagnose_by_info("role:active-replica connected_slaves:1");
    EXPECT_EQ(diagnosis.exit_code, 1);
    EXPECT_EQ(diagnosis.grade("role"), "bad");
}

TEST(Doctor, says_that_an_older_server_needs_scripts) {
    const StandIn renamed{[](const std::string& request) -> std::optional<Reply> {
        const std::string name = RespFramer::name_of(request);
        if (name.starts_with("EVAL")) return Reply::error("ERR unknown command '" + name + "'");
        if (contains(request, "IFEQ")) return Reply::error("ERR syntax error");  // as before Redis 8.4
        return std::nullopt;
    }};
    const Reply disabled = Reply::error("ERR This instance has Lua scripting support disabled");
    const StandIn garnet{StandIn::Answers{{"EVAL", disabled}, {"EVALSHA", disabled}}};
    for (const std::string& url : {renamed.url(), garnet.url()}) {
        const Diagnosis diagnosis = diagnose(url);
        EXPECT_EQ(diagnosis.exit_code, 1);
        EXPECT_EQ(diagnosis.grade("commands"), "bad");
        EXPECT_PRED2(contains, diagnosis.found("commands"), "missing: EVAL (ERR");
        EXPECT_PRED2(contains, diagnosis.advice("commands"), "needs Lua scripts");
        EXPECT_EQ(diagnosis.grade("rights"), "");
    }
    EXPECT_EQ(renamed.real_server().cli({"DBSIZE"}), "0");
}

// The stand-in plays DELEX and SET IFEQ, which Redis has only from 8.4 on.
TEST(Doctor, says_what_works_without_scripts) {
    const StandIn server{[](const std::string& request) -> std::optional<Reply> {
        const std::string name = RespFramer::name_of(request);
        const std::string forbidden = "NOPERM this user has no permissions to run the ";
        if (name == "EVAL") return Reply::error(forbidden + "'eval' command");
        if (name == "EVALSHA") return Reply::error(forbidden + "'evalsha' command");
        if (name == "DELEX") return Reply::integer(1);
        if (name == "SET" && contains(request, "IFEQ")) return Reply::status("OK");
        return std::nullopt;
    }};
    const Diagnosis diagnosis = diagnose(server.url());
    EXPECT_EQ(diagnosis.exit_code, 0) << diagnosis.text;
    EXPECT_EQ(diagnosis.grade("locks"), "ok");
    EXPECT_EQ(diagnosis.grade("scripts"), "warn");
    EXPECT_PRED2(contains, diagnosis.advice("scripts"), "--no-fencing");

    const Result fenced = kunci_on(server.url(), run_arguments("job", {}, {"echo", "ran"}));
    EXPECT_EQ(fenced.exit_code, 69);
    EXPECT_PRED2(contains, fenced.err, "--no-fencing");
    EXPECT_EQ(kunci_on(server.url(), run_arguments("job", {"--no-fencing"}, {"echo", "ran"})).out, "ran\n");
    const Result periodic =
        kunci_on(server.url(), run_arguments("daily", {"--no-fencing", "--once-per", "1d"}, {"echo", "ran"}));
    EXPECT_EQ(periodic.exit_code, 69);
    EXPECT_EQ(periodic.out, "");
    EXPECT_PRED2(contains, periodic.err, "--once-per needs scripts");
    EXPECT_FALSE(contains(periodic.err, "may count as run"));
}

TEST(Doctor, is_content_with_eval_where_evalsha_is_forbidden) {
    const RedisServer server;
    server.command({"ACL", "SETUSER", "worker", "on", ">sesame", "+@all", "-evalsha", "~*"});
    const Diagnosis diagnosis = diagnose(url_of_worker(server));
    EXPECT_EQ(diagnosis.grade("rights"), "ok");
    EXPECT_EQ(diagnosis.exit_code, 0) << diagnosis.text;
}

TEST(Doctor, notices_a_select_that_does_nothing) {
    const RedisServer server;
    EXPECT_EQ(diagnose("redis://127.0.0.1:" + std::to_string(server.port()) + "/3").grade("database"), "ok");
    EXPECT_FALSE(contains(server.cli({"INFO", "keyspace"}), "keys="));

    const StandIn cloud{StandIn::Answers{{"SELECT", Reply::status("OK")}}};
    const Diagnosis diagnosis = diagnose(cloud.url() + "/3");
    EXPECT_EQ(diagnosis.exit_code, 0);
    EXPECT_EQ(diagnosis.grade("database"), "warn");
    EXPECT_PRED2(contains, diagnosis.advice("database"), "--key-prefix");
    EXPECT_EQ(cloud.real_server().cli({"DBSIZE"}), "0");
}

TEST(Doctor, sends_the_user_from_a_sentinel_to_its_master) {
    const RedisServer master;
    const TemporaryDirectory directory;
    const ReservedPort reserved;
    const std::string port = std::to_string(reserved.number());
    std::ofstream{directory.file("conf")} << "bind 127.0.0.1\nport " << port << "\ndir " << directory.path()
                                          << "\nlogfile log\nunixsocket " << directory.file("socket")
                                          << "\nsentinel monitor main 127.0.0.1 " << master.port() << " 1\n";
    const ChildProcess sentinel{{support_detail::server_program(), directory.file("conf"), "--sentinel"}};
    ASSERT_TRUE(poll_until([&] { return std::filesystem::exists(directory.file("socket")); }, 60s))
        << content_of(directory.file("log"));
    const Diagnosis diagnosis = diagnose("redis://127.0.0.1:" + port);
    EXPECT_EQ(diagnosis.exit_code, 1);
    EXPECT_EQ(diagnosis.grade("role"), "bad");
    EXPECT_EQ(diagnosis.advice("role"), "write redis+sentinel://127.0.0.1:" + port + "/main");
    for (const char* check : {"eviction", "clock", "rights"}) EXPECT_EQ(diagnosis.grade(check), "") << check;

    EXPECT_PRED2(contains, diagnose_by_info("server_mode:sentinel").found("role"),
                 "sentinel");  // Valkey's field
}

TEST(Doctor, finds_that_a_node_without_slots_serves_no_lock) {
    const StandIn server{StandIn::Answers{{"INFO", Reply::string("cluster_enabled:1\r\n")},
                                          {"GET", Reply::error("CLUSTERDOWN Hash slot not served")}}};
    EXPECT_EQ(diagnose(server.url()).grade("cluster"), "bad");
}

TEST(Doctor, finds_that_one_node_of_a_cluster_serves_only_some_locks) {
    const Cluster cluster;
    const std::string both = cluster.first().address() + ',' + cluster.second().address();
    EXPECT_EQ(diagnose(cluster.first()).advice("cluster"), "write redis+cluster://" + both);
    EXPECT_EQ(diagnose("redis://" + cluster.first().address() + "/2").advice("reachable"),
              "this cluster has only db 0: write redis+cluster://" + cluster.first().address());
    for (const RedisServer* node : {&cluster.first(), &cluster.second()}) {
        const Diagnosis diagnosis = diagnose(*node);
        EXPECT_EQ(diagnosis.exit_code, 1);
        EXPECT_EQ(diagnosis.grade("cluster"), "bad");
        EXPECT_EQ(diagnosis.grade("locks"), "");
    }
    const bool first_has_it = cluster.first().command({"CLUSTER", "KEYSLOT", "lock"}).integer() < 8192;
    const Diagnosis cured =
        diagnose(first_has_it ? cluster.first() : cluster.second(), {"--key-prefix", "{lock}:"});
    EXPECT_EQ(cured.exit_code, 0) << cured.text;
    EXPECT_EQ(cured.grade("cluster"), "ok");
    EXPECT_EQ(cured.grade("locks"), "ok");
}

}  // namespace
}  // namespace kunci::test
