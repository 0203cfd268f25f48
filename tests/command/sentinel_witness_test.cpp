// What `kunci doctor` says of sentinels that disagree, belong elsewhere, or tell little.
#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "support/redis_server.hpp"
#include "support/sentinel_group.hpp"
#include "witnesses.hpp"

#include <gtest/gtest.h>

#include <string>

namespace kunci::test {
namespace {

/// Returns a sentinel that never changes its mind. `replica` may be null.
Sentinel naming(const RedisServer& master, int epoch, const RedisServer* replica = nullptr) {
    std::string config =
        lagging_behind("mymaster", master) + "\nsentinel config-epoch mymaster " + std::to_string(epoch);
    if (replica != nullptr)
        config += "\nsentinel known-replica mymaster 127.0.0.1 " + std::to_string(replica->port());
    return Sentinel{config};
}

std::string claim(const Sentinel& sentinel, const RedisServer& master, int epoch) {
    return sentinel.address() + ": it names " + local(master.port()) + " at epoch " + std::to_string(epoch);
}

TEST(DoctorWithSentinel, finds_a_sentinel_of_another_installation_whatever_its_epoch) {
    const RedisServer master;
    const RedisServer other;
    const Sentinel first = naming(master, 3);
    const Sentinel second = naming(master, 3);
    for (const int epoch : {0, 3, 9}) {
        const Sentinel foreign = naming(other, epoch);
        const Diagnosis diagnosis =
            diagnose(SentinelGroup::url_of({foreign.port(), first.port(), second.port()}));
        EXPECT_PRED2(contains, diagnosis.found("master"), local(master.port()) + ", named by 2 of 3");
        EXPECT_EQ(diagnosis.grade("sentinel"), "bad");
        EXPECT_PRED2(contains, diagnosis.found("sentinel"),
                     claim(foreign, other, epoch) + ", and belongs to another installation");
    }
}

TEST(DoctorWithSentinel, only_warns_of_sentinels_that_have_missed_a_failover) {
    const RedisServer former;
    const RedisServer master;
    const Sentinel first = naming(former, 0, &master);
    const Sentinel second = naming(former, 0, &master);
    const Sentinel leader = naming(master, 1, &former);
    const Diagnosis diagnosis = diagnose(SentinelGroup::url_of({first.port(), second.port(), leader.port()}));
    EXPECT_PRED2(contains, diagnosis.found("master"), local(master.port()) + ", named by 1 of 3");
    EXPECT_EQ(diagnosis.grade("sentinel"), "warn");
    EXPECT_PRED2(contains, diagnosis.found("sentinel"),
                 claim(first, former, 0) + ", and has missed a failover");
}

TEST(DoctorWithSentinel, fails_a_sentinel_of_the_group_that_names_another_master_at_the_same_epoch) {
    const RedisServer master;
    const RedisServer other;
    const Sentinel first = naming(master, 0, &other);
    const Sentinel second = naming(master, 0, &other);
    const Sentinel odd = naming(other, 0);
    const Diagnosis diagnosis = diagnose(SentinelGroup::url_of({first.port(), second.port(), odd.port()}));
    EXPECT_EQ(diagnosis.grade("sentinel"), "bad");
    EXPECT_PRED2(contains, diagnosis.found("sentinel"), "although it is of the same group");
}

TEST(DoctorWithSentinel, doubts_a_dissenter_if_the_majority_lists_no_replicas) {
    const RedisServer master;
    const RedisServer other;
    const Sentinel first = naming(master, 3);
    const Sentinel second = naming(master, 3);
    const Sentinel odd = naming(other, 0);
    for (const Sentinel* each : {&first, &second})
        each->command({"ACL", "SETUSER", "default", "-sentinel", "+sentinel|master",
                       "+sentinel|get-master-addr-by-name"});
    const Diagnosis diagnosis = diagnose(SentinelGroup::url_of({first.port(), second.port(), odd.port()}));
    EXPECT_EQ(diagnosis.grade("sentinel"), "warn");
    EXPECT_PRED2(contains, diagnosis.found("sentinel"), "either lags or belongs to another installation");
}

TEST(DoctorWithSentinel, fails_a_service_that_names_no_valid_address) {
    const StandIn service = imitated_sentinel("127.0.0.1", 70'000);
    const Diagnosis diagnosis = diagnose("redis+sentinel://" + local(service.port()) + "/mymaster");
    EXPECT_NE(diagnosis.exit_code, 0);
    EXPECT_PRED2(contains, diagnosis.text, "it gave no valid address for the master");
}

TEST(DoctorWithSentinel, skips_a_sentinel_that_names_a_replica) {
    const RedisServer master;
    const RedisServer replica{{"--replicaof", "127.0.0.1", std::to_string(master.port())}};
    const Sentinel wrong = naming(replica, 0);
    const Sentinel right = naming(master, 0);
    const Diagnosis diagnosis = diagnose(SentinelGroup::url_of({wrong.port(), right.port()}));
    EXPECT_PRED2(contains, diagnosis.found("master"), local(master.port()) + ", named by 1 of 2");
    EXPECT_EQ(diagnosis.grade("sentinel"), "warn");
    EXPECT_PRED2(contains, diagnosis.found("sentinel"), claim(wrong, replica, 0) + ", which is a replica");
}

TEST(DoctorWithSentinel, says_who_names_what_if_no_master_has_a_majority) {
    const RedisServer one;
    const RedisServer other;
    const Sentinel first = naming(one, 0);
    const Sentinel second = naming(other, 5);
    const Diagnosis diagnosis = diagnose(SentinelGroup::url_of({first.port(), second.port()}));
    EXPECT_EQ(diagnosis.exit_code, 1);
    EXPECT_PRED2(contains, diagnosis.advice("master"), "refuses to lock (witnesses_disagree)");
    EXPECT_PRED2(contains, diagnosis.text, claim(first, one, 0));
    EXPECT_PRED2(contains, diagnosis.text, claim(second, other, 5));
}

TEST(DoctorWithSentinel, accepts_a_service_without_epochs) {
    const RedisServer master;
    const StandIn service = imitated_sentinel("127.0.0.1", master.port());
    const Diagnosis diagnosis = diagnose("redis+sentinel://" + local(service.port()) + "/mymaster");
    EXPECT_EQ(diagnosis.exit_code, 0) << diagnosis.text;
    EXPECT_EQ(diagnosis.grade("epoch"), "ok");
    EXPECT_EQ(diagnosis.grade("discovery"), "");
    EXPECT_EQ(diagnosis.grade("locks"), "ok");
}

TEST(DoctorWithSentinel, asks_for_the_rights_to_learn_the_group) {
    const RedisServer master;
    const Sentinel sentinel = naming(master, 0);
    const std::string url = SentinelGroup::url_of({sentinel.port()});
    sentinel.command(
        {"ACL", "SETUSER", "default", "-sentinel", "+sentinel|master", "+sentinel|get-master-addr-by-name"});
    EXPECT_EQ(diagnose(url).advice("discovery"),
              "on each sentinel: ACL SETUSER default +sentinel|myid +sentinel|replicas +sentinel|sentinels");
    sentinel.command(
        {"ACL", "SETUSER", "default", "+sentinel|myid", "+sentinel|replicas", "+sentinel|sentinels"});
    EXPECT_EQ(diagnose(url).grade("discovery"), "");
}

}  // namespace
}  // namespace kunci::test
