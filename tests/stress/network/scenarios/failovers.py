"""Sentinels or a cluster replace a master that has gone silent."""

import time
from dataclasses import replace

from catalog import Scenario
from clients import HOLDER, TRIER, await_each
from clock import now, wait_until
from deployments import Cluster, Replicated, Sentinel
from faults import both_ways
from history import Kind
from rig import RECOVERY, Rig

REPLICA_FOLLOWS = 1.0  # from the switch until the new master has a replica again
CLUSTER_LEARNS = 0.5  # from the switch until the other nodes name the new master
# The old master may confirm a release that no replica gets. With this ttl, that key expires within the time for
# recovery. A key that a client leaves on the new master does not.
TTL_OF_PROBES = 3


def await_failover(deployment: Replicated) -> float:
    return wait_until("the failover", deployment.has_failed_over)


def master_dies(rig: Rig, kind: type[Replicated], ttl: float) -> None:
    """The master's host loses power. A guard with the ttl that the guide asks for keeps its lock."""
    deployment = rig.deploy(kind)
    url, key = deployment.url(), deployment.key_on_first_master
    a, b = map(rig.network.add_host, "ab")
    probes = rig.clients.probes(a, url, key("probe"), ttl=TTL_OF_PROBES)
    holders = rig.clients.holders(a, url, key("held"), replace(HOLDER, ttl=ttl))
    await_each(probes + holders, Kind.GRANT)
    rig.clients.holders(b, url, key("held"), replace(HOLDER, ttl=ttl))

    time.sleep(ttl / 3 - 1)  # the leases are shortest just before a refresh
    rig.network.power_off(deployment.hosts[0])
    died = now()
    switched = await_failover(deployment)
    rig.expect_grants("granted after the switch", probes, switched, RECOVERY + CLUSTER_LEARNS)
    shortest_lease = 0.9 * ttl - ttl / 3
    if switched - died >= shortest_lease:  # as when two sentinels split their vote, and must elect again
        rig.report.show(f"the failover took {switched - died:.1f} s, which no lease has to outlast")
        return
    time.sleep(max(0.0, died + 0.9 * ttl - now()))  # until each lease from the old master has ended
    rig.expect_locks_kept(holders, slack=1)


def split_brain(rig: Rig, kind: type[Replicated], acknowledged_by: int = 0) -> None:
    """Host a is cut off together with the master. Only without `acknowledged_by` may a lock have two holders."""
    deployment = rig.deploy(kind)
    url, key = deployment.url(), deployment.key_on_first_master
    a, b = map(rig.network.add_host, "ab")
    holder = replace(HOLDER, acknowledged_by=acknowledged_by)
    # A release that reaches only the old master is lost. Such a key must expire before the network heals.
    minority = rig.clients.probes(a, url, key("minority"), acknowledged_by, ttl=9)
    majority = rig.clients.probes(b, url, key("majority"), acknowledged_by, ttl=TTL_OF_PROBES)
    holders = rig.clients.holders(a, url, key("held"), holder)
    await_each(minority + majority + holders, Kind.GRANT)
    heirs = rig.clients.holders(b, url, key("held"), holder)

    cut = rig.faults.cut_off(a, deployment.hosts[0])
    switched = await_failover(deployment)
    rig.expect_grants("granted after the switch", majority, switched, RECOVERY + REPLICA_FOLLOWS)
    await_each(heirs, Kind.GRANT, since=cut)
    rig.let_fault_last(10)
    healed = rig.faults.heal()
    rig.expect_grants("granted after healing", minority, healed)

    await_each(holders, Kind.LOST, Kind.END, since=cut)
    last_end = max(each.history.records(Kind.LOST, Kind.END, since=cut)[0].at for each in holders)
    rig.report.time("the old holders stop after healing", max(0, last_end - healed), RECOVERY)
    if not acknowledged_by:
        rig.failover_until = last_end


def client_away(rig: Rig, kind: type[Replicated]) -> None:
    """While the client is cut off, the first host of its URL dies with its master."""
    deployment = rig.deploy(kind)
    host = rig.network.add_host("a")
    probes = rig.clients.probes(host, deployment.url(), deployment.key_on_first_master("probe"))
    await_each(probes, Kind.GRANT)

    rig.faults.cut_off(host)
    rig.network.power_off(deployment.hosts[0])
    await_failover(deployment)
    rig.let_fault_last(12)
    rig.expect_grants("granted after healing", probes, rig.faults.heal())
    rig.expect_calls_in_time(probes[:2])


def one_master_away(rig: Rig) -> None:
    """Only the client loses one master of a cluster, so there is no failover. The other masters stay of use."""
    cluster = rig.deploy(Cluster)
    host, url = rig.network.add_host("a"), cluster.url()
    away = rig.clients.probes(host, url, cluster.key_on_first_master("away"))
    beside = rig.clients.pair(host, url, cluster.key_on_second_master("beside"), TRIER)
    await_each(away + beside, Kind.GRANT)

    cut = rig.faults.drop(*both_ways([host], cluster.hosts[:1]))
    run = rig.clients.kunci_run(host, url, cluster.key_on_second_master("job"))
    rig.expect_success("`kunci run` with a silent first seed", [run])
    rig.let_fault_last(16)
    rig.expect_grants("granted after healing", away, rig.faults.heal())
    rig.expect_no_failed_call("failed tries on another master", beside, since=cut)


Scenario("sentinel-master-dies").plays(master_dies, Sentinel, ttl=18)
Scenario("sentinel-split").plays(split_brain, Sentinel)
Scenario("sentinel-split-acknowledged").plays(split_brain, Sentinel, acknowledged_by=1)
Scenario("sentinel-client-away").plays(client_away, Sentinel)
Scenario("cluster-master-dies").plays(master_dies, Cluster, ttl=23)
Scenario("cluster-split").plays(split_brain, Cluster)
Scenario("cluster-client-away").plays(client_away, Cluster)
Scenario("cluster-one-master-away").plays(one_master_away)
