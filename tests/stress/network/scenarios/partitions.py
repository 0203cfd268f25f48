"""Clients lose the way to servers that stay sound."""

import time
from dataclasses import replace
from enum import Enum

from catalog import Scenario
from clients import HOLDER, TRIER, Settings, await_each, records_of
from clock import now
from deployments import Cluster, Deployment, Redlock, Sentinel, Single
from faults import sent_by, sent_to
from history import Kind
from hosts import IPV6
from rig import RECOVERY, TAKEN_OVER, Rig


class Lost(Enum):
    REQUESTS = (sent_by,)
    REPLIES = (sent_to,)
    ALL = (sent_by, sent_to)


def partition(
    rig: Rig, kind: type[Deployment], seconds: float = 16, lost: Lost = Lost.ALL, is_kernel_old: bool = False
) -> None:
    """Host a holds locks and is cut off. Host b takes them over, and hands them back after the healing."""
    url = rig.deploy(kind).url()
    a, b = map(rig.network.add_host, "ab")
    if is_kernel_old:  # before Linux 6.5, the pauses between SYNs double from the first on
        a.set_sysctl("net.ipv4.tcp_syn_linear_timeouts", 0)
    probes, holders = rig.clients.probes(a, url), rig.clients.holders(a, url)
    await_each(probes + holders, Kind.GRANT)
    heirs = rig.clients.holders(b, url)

    cut = rig.faults.drop(*(packets(a) for packets in lost.value))
    rig.let_fault_last(seconds)
    rig.expect_grants("taken over", heirs, cut, TAKEN_OVER)
    healed = rig.faults.heal()
    rig.expect_grants("granted after healing", probes, healed)
    rig.expect_hand_back(heirs, holders, healed)
    rig.expect_calls_in_time(probes[:2])


def short_outage(rig: Rig) -> None:
    """An outage costs no lock if it ends early enough for one recovery before the oldest lease does."""
    ttl, pairs = 15, 3
    shortest_lease = 0.9 * ttl - ttl / 3  # just before a refresh
    url = rig.deploy(Single).url()
    host = rig.network.add_host("a")
    holders = []
    for number in range(pairs):
        holders += rig.clients.pair(host, url, f"hold{number}", replace(HOLDER, ttl=ttl))
        time.sleep(ttl / 3 / pairs)  # so that their refreshes come at different times
    await_each(holders, Kind.GRANT)

    for _ in range(2):
        rig.faults.cut_off(host)
        time.sleep(shortest_lease - RECOVERY)
        rig.faults.heal()
        rig.let_fault_last(ttl / 3 + RECOVERY)
    rig.expect_locks_kept(holders, slack=0.2)


def reboot(rig: Rig) -> None:
    """The server's host loses power, and is back without data and connections. `min_uptime` keeps exclusion."""
    min_uptime = 6
    deployment = rig.deploy(Single)
    old_host, url = deployment.hosts[0], deployment.url()
    a, b = map(rig.network.add_host, "ab")
    holder = replace(HOLDER, ttl=min_uptime, min_uptime=min_uptime)
    triers = rig.clients.pair(a, url, "try", replace(TRIER, min_uptime=min_uptime))
    holders = rig.clients.pair(a, url, "hold", holder)
    await_each(triers + holders, Kind.GRANT)
    rig.clients.pair(b, url, "hold", holder)

    rig.network.power_off(old_host)
    deployment.add_server(rig.network.add_host("again", old_host.number))
    back = now()
    # A server tells its uptime in whole seconds.
    rig.expect_grants("granted after the reboot", triers, back, min_uptime + 1 + RECOVERY)
    await_each(holders, Kind.LOST)


def forgetful_nat(rig: Rig, kind: type[Deployment]) -> None:
    """A NAT forgets idle connections after 3 s. So each try, refresh and release meets a dead one."""
    url = rig.deploy(kind).url()
    host = rig.network.add_host_behind_nat("a", forgets_after=3)
    idle, ttl = 5, 15
    triers = rig.clients.pair(host, url, "try", Settings(hold=idle, pause=idle))
    holders = rig.clients.pair(host, url, "hold", replace(HOLDER, ttl=ttl))
    await_each(triers + holders, Kind.GRANT)

    time.sleep(ttl + idle + RECOVERY)  # only refreshes keep a lock for so long
    rig.report.show(f"tries granted: {len(records_of(triers, Kind.GRANT))}")
    rig.expect_no_failed_call("failed or refused tries", triers)
    rig.expect_calls_in_time(triers)
    rig.expect_locks_kept(holders, slack=1)


Scenario("partition").plays(partition, Single, seconds=65)
Scenario("partition-old-kernel").plays(partition, Single, seconds=35, is_kernel_old=True)
Scenario("partition-requests-lost").plays(partition, Single, lost=Lost.REQUESTS)
Scenario("partition-replies-lost").plays(partition, Single, lost=Lost.REPLIES)
Scenario("partition-ipv6", family=IPV6).plays(partition, Single)
Scenario("partition-tls", tls=True).plays(partition, Single)
Scenario("partition-redlock").plays(partition, Redlock)
Scenario("partition-sentinel").plays(partition, Sentinel)
Scenario("partition-sentinel-ipv6", family=IPV6).plays(partition, Sentinel)
Scenario("partition-cluster").plays(partition, Cluster)
Scenario("partition-cluster-ipv6-tls", family=IPV6, tls=True).plays(partition, Cluster)
Scenario("short-outage").plays(short_outage)
Scenario("reboot").plays(reboot)
Scenario("nat").plays(forgetful_nat, Single)
Scenario("nat-sentinel").plays(forgetful_nat, Sentinel)
