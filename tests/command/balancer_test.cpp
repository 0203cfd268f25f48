// `kunci doctor` on an address that spreads its connections over several servers.
#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "support/raw_client.hpp"
#include "support/redis_server.hpp"
#include "support/resp_framer.hpp"
#include "support/stand_in.hpp"
#include "support/tcp_listener.hpp"
#include "support/wire_of.hpp"
#include "witnesses.hpp"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstddef>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

/// Leads each new connection to the next server of a list, round and round. It passes on one reply for each request.
class RoundRobin {
  public:
    explicit RoundRobin(std::vector<const RedisServer*> turns) : turns_{std::move(turns)} {}

    [[nodiscard]] std::string url() const { return "redis://" + local(listener_.port()); }

  private:
    void accept_clients(const TcpListener& listener) const {
        std::vector<std::jthread> clients;
        for (int client = 0; (client = listener.accept()) >= 0;)
            clients.emplace_back(serve, client, turns_[clients.size() % turns_.size()]);
    }

    static void serve(int client, const RedisServer* server) {
        RawClient real = server->control();
        RespFramer requests;
        std::array<char, 4096> heard{};
        for (ssize_t size = 0; (size = ::recv(client, heard.data(), heard.size(), 0)) > 0;) {
            requests.feed({heard.data(), static_cast<std::size_t>(size)});
            while (const auto request = requests.next()) {
                real.send_bytes(*request);
                const std::string answer = wire_of(real.read_reply());
                ::send(client, answer.data(), answer.size(), MSG_NOSIGNAL);
            }
        }
        ::close(client);
    }

    const std::vector<const RedisServer*> turns_;
    const TcpListener listener_{[this](const TcpListener& listener) { accept_clients(listener); }};
};

class Balancer : public ::testing::Test {
  protected:
    void expect_finding(std::vector<const RedisServer*> turns, const std::string& words) const {
        const RoundRobin balancer{std::move(turns)};
        const Diagnosis diagnosis = diagnose(balancer.url());
        EXPECT_EQ(diagnosis.exit_code, 1);
        EXPECT_EQ(diagnosis.grade("balancer"), "bad") << diagnosis.text;
        EXPECT_PRED2(contains, diagnosis.found("balancer"), words);
        EXPECT_PRED2(contains, diagnosis.advice("balancer"), "Kubernetes");
        EXPECT_EQ(diagnosis.grade("role"), "") << "that would be the role of whichever server it has met";
        EXPECT_EQ(master_.cli({"DBSIZE"}), "0");
    }

    const RedisServer master_;
    const RedisServer replica_{{"--replicaof", "127.0.0.1", std::to_string(master_.port())}};
};

TEST_F(Balancer, over_a_master_and_a_replica_is_noticed_whichever_comes_first) {
    expect_finding({&master_, &replica_}, "to a replica on others");
    expect_finding({&replica_, &master_}, "to a replica on others");
}

TEST_F(Balancer, is_noticed_if_only_the_last_connection_leads_elsewhere) {
    std::vector turns(17, &master_);  // the doctor's own connection, and those of the check
    turns.back() = &replica_;
    expect_finding(turns, "to a replica on others");
}

TEST_F(Balancer, is_noticed_without_the_right_to_info) {
    for (const RedisServer* server : {&master_, &replica_})
        server->command({"ACL", "SETUSER", "default", "-info"});
    expect_finding({&master_, &replica_}, "to a replica on others");
}

TEST_F(Balancer, is_noticed_and_keeps_no_key_without_the_right_to_delete) {
    master_.command({"ACL", "SETUSER", "default", "-del"});
    const RoundRobin balancer{{&master_, &replica_}};
    EXPECT_EQ(diagnose(balancer.url()).grade("balancer"), "bad");
    const Reply keys = master_.command({"KEYS", "*"});
    for (const Reply& key : keys.elements()) EXPECT_LE(master_.command({"PTTL", key.text()}).integer(), 1);
}

TEST_F(Balancer, over_two_masters_is_noticed) {
    const RedisServer other;
    expect_finding({&master_, &other}, "several masters");
    EXPECT_EQ(other.cli({"DBSIZE"}), "0");
}

TEST_F(Balancer, over_a_server_with_other_rights_is_a_warning) {
    replica_.command({"ACL", "SETUSER", "default", "-set"});
    const RoundRobin balancer{{&master_, &master_, &replica_}};
    const Diagnosis diagnosis = diagnose(balancer.url());
    EXPECT_EQ(diagnosis.grade("balancer"), "warn");
    EXPECT_PRED2(contains, diagnosis.found("balancer"), "NOPERM");
}

TEST_F(Balancer, over_replicas_alone_is_a_wrong_role) {
    const RoundRobin balancer{{&replica_}};
    const Diagnosis diagnosis = diagnose(balancer.url());
    EXPECT_EQ(diagnosis.grade("balancer"), "");
    EXPECT_EQ(diagnosis.grade("role"), "bad");
}

TEST(BalancerCheck, accepts_a_proxy_that_answers_info_from_any_shard) {
    std::atomic<int> shard = 0;
    const StandIn proxy{[&](const std::string& request) -> std::optional<Reply> {
        if (RespFramer::name_of(request) != "INFO") return std::nullopt;
        return Reply::string("role:master\r\nrun_id:" + std::to_string(++shard) + "\r\n");
    }};
    const Diagnosis diagnosis = diagnose(proxy.url());
    EXPECT_EQ(diagnosis.exit_code, 0) << diagnosis.text;
    EXPECT_EQ(diagnosis.grade("balancer"), "");
}

TEST(BalancerCheck, warns_and_goes_on_if_a_further_connection_fails) {
    std::atomic<int> writes = 0;
    const StandIn server{[&](const std::string& request) -> std::optional<Reply> {
        if (RespFramer::name_of(request) == "SET" && ++writes == 2) throw StandIn::HangUp{};
        return std::nullopt;
    }};
    const Diagnosis diagnosis = diagnose(server.url());
    EXPECT_EQ(diagnosis.exit_code, 0) << diagnosis.text;
    EXPECT_EQ(diagnosis.grade("balancer"), "warn");
    EXPECT_EQ(diagnosis.grade("locks"), "ok");
    EXPECT_EQ(server.real_server().cli({"DBSIZE"}), "0");
}

}  // namespace
}  // namespace kunci::test
