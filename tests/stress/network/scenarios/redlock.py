"""Clients of a Redlock reach only some of its servers."""

from dataclasses import replace

from catalog import Scenario
from clients import HOLDER, await_each
from clock import now
from deployments import Redlock, RedlockOfFive
from faults import both_ways
from history import Kind
from rig import RECOVERY, TAKEN_OVER, Rig


def split(rig: Rig) -> None:
    """Host a keeps two of five servers, and host b the other three. Then each has three, and they share one."""
    deployment = rig.deploy(RedlockOfFive)
    servers, url = deployment.hosts, deployment.url()
    a, b = map(rig.network.add_host, "ab")
    minority, majority = rig.clients.probes(a, url, "minority"), rig.clients.probes(b, url, "majority")
    holders = rig.clients.holders(a, url)
    await_each(minority + majority + holders, Kind.GRANT)
    heirs = rig.clients.holders(b, url)

    cut = rig.faults.cut_off(a, *servers[:2])
    rig.let_fault_last(16)
    rig.expect_grants("taken over", heirs, cut, TAKEN_OVER)
    healed = rig.faults.drop(*both_ways([a], servers[3:]), *both_ways([b], servers[:2]))
    rig.expect_grants("granted with a quorum", minority, healed)
    rig.expect_hand_back(heirs, holders, healed)
    rig.expect_no_failed_call("failed calls of the majority", majority, since=cut)
    rig.expect_calls_in_time(minority[:2] + majority[:2])


def rolling(rig: Rig) -> None:
    """One of three servers after the other is cut off. A quorum is always there, so no caller may notice."""
    deployment = rig.deploy(Redlock)
    host, url = rig.network.add_host("a"), deployment.url()
    probes, holders = rig.clients.probes(host, url), rig.clients.holders(host, url, settings=replace(HOLDER, ttl=6))
    await_each(probes + holders, Kind.GRANT)

    begun = now()
    for server in deployment.hosts:
        rig.faults.cut_off(server)
        rig.let_fault_last(8)
        rig.faults.heal()
        rig.let_fault_last(RECOVERY + rig.report.stall)
    rig.expect_no_failed_call("failed calls", probes, since=begun)
    rig.expect_locks_kept(holders, slack=0.5)
    rig.expect_calls_in_time(probes[:2])


Scenario("redlock-split").plays(split)
Scenario("redlock-rolling").plays(rolling)
