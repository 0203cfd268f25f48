"""Clients on several hosts want one lock, over links that fail at random. The checker's rules do most of the work."""

import time
from collections.abc import Sequence
from dataclasses import replace

import rules
from catalog import Scenario
from clients import HOLDER, RIVAL, Client, await_each, records_of, tenures_of
from clock import now, wait_until
from deployments import Deployment, RedlockOfFive, Single
from faults import both_ways, connections, sent_by, sent_to, share_of
from history import Kind
from hosts import Delay, Host
from rig import RECOVERY, Rig

FAULTS_LAST = 25.0
ALL_SERVED = 8.0  # the lease of a holder that was cut off, and then a turn for each
ALL_SERVED_ON_REDLOCK = 12.0  # clients return to the server of their common queue after 10 s; then a turn for each
LONGEST_HAND_OFF = 1.2  # a waiter that hears nothing polls once a second
JITTERY = Delay(round_trip=0.04, jitter=0.04)


def flap(rig: Rig, hosts: Sequence[Host], deployment: Deployment) -> float:
    """Again and again, each direction of each link fails with a chance of a quarter. Returns when that has healed."""
    directions = [match for host in hosts for server in deployment.hosts for match in both_ways([host], [server])]
    end = now() + FAULTS_LAST
    while now() < end:
        rig.faults.drop(*(each for each in directions if rig.dice.random() < 0.25))
        time.sleep(rig.dice.choice((0.3, 1, 2, 4)))
    return rig.faults.heal()


def expect_most_holders(rig: Rig, clients: Sequence[Client], at_least: int) -> None:
    """A run in which the lock was never so full has not tested its limit."""
    wait_until(f"{at_least} hold the lock at once", lambda: rules.most_holders(tenures_of(clients)) >= at_least)
    rig.report.show(f"most holders at once: {rules.most_holders(tenures_of(clients))}")


def writers_and_readers(rig: Rig, kind: type[Deployment], delay: Delay | None = None) -> None:
    deployment = rig.deploy(kind)
    hosts = [rig.network.add_host(name, delay=delay) for name in "abc"]
    reader = replace(RIVAL, shared=True, fencing=kind is Single)  # a Redlock has no tokens for readers
    clients = rig.clients.rivals(hosts, deployment.url(), "key")
    clients += rig.clients.rivals(hosts[:2], deployment.url(), "key", reader)
    await_each(clients, Kind.GRANT)

    within = ALL_SERVED if kind is Single else ALL_SERVED_ON_REDLOCK
    rig.expect_grants("all served after healing", clients, flap(rig, hosts, deployment), within)
    expect_most_holders(rig, clients, at_least=2)
    rig.expect_calls_in_time(clients, RIVAL.wait_timeout + RECOVERY)


def semaphore(rig: Rig, delay: Delay | None = None) -> None:
    """Some holders stay for longer than their ttl, so that a fault can take a place from them."""
    limit = 3
    deployment = rig.deploy(Single)
    hosts = [rig.network.add_host(name, delay=delay) for name in "abc"]
    clients = rig.clients.rivals(hosts, deployment.url(), "key", replace(RIVAL, limit=limit, hold=0.4))
    clients += rig.clients.rivals(hosts[:1], deployment.url(), "key", replace(RIVAL, limit=limit, hold=4))
    await_each(clients, Kind.GRANT)

    rig.expect_grants("all served after healing", clients, flap(rig, hosts, deployment), ALL_SERVED)
    expect_most_holders(rig, clients, at_least=limit)


def heavy_loss(rig: Rig) -> None:
    """A fifth of the packets is lost in each direction. Calls may fail then, and locks may be lost."""
    url = rig.deploy(Single).url()
    hosts = [rig.network.add_host(name) for name in "ab"]
    probes, rivals = rig.clients.probes(hosts[0], url), rig.clients.rivals(hosts, url, "key")
    await_each(probes + rivals + rig.clients.holders(hosts[0], url), Kind.GRANT)
    rig.clients.holders(hosts[1], url)

    begun = rig.faults.drop(share_of(sent_by(*hosts), 20, rig.dice), share_of(sent_to(*hosts), 20, rig.dice))
    rig.let_fault_last(FAULTS_LAST)
    healed = rig.faults.heal()
    granted, failed = (len(records_of(probes, kind, since=begun, until=healed)) for kind in (Kind.GRANT, Kind.ERROR))
    rig.report.show(f"calls for free locks: {granted} granted, {failed} failed")
    rig.report.expect(granted > failed, "most calls have failed")
    rig.expect_grants("granted after healing", probes, healed)
    rig.expect_grants("all served after healing", rivals, healed, ALL_SERVED)


def deaf_waiters(rig: Rig) -> None:
    """Only the connections for the waiters' messages go silent."""
    deployment = rig.deploy(Single)
    host = rig.network.add_host("a")
    rivals = rig.clients.rivals([host], deployment.url(), "key", replace(RIVAL, hold=0.5, pause=0))

    def subscribed_ports() -> list[int]:
        fields = deployment.servers[0].text("CLIENT", "LIST", "TYPE", "pubsub").split()
        return [int(each.rpartition(":")[2]) for each in fields if each.startswith("addr=")]

    wait_until("both have subscribed", lambda: len(subscribed_ports()) == len(rivals))
    silenced = rig.faults.drop(*connections(host, subscribed_ports()))
    rig.let_fault_last(10)
    rig.report.expect(any(rig.faults.dropped_packets()), "no message was lost")
    rig.expect_grants("still served", rivals, now(), 2 * (0.5 + LONGEST_HAND_OFF))
    gaps = rules.hand_offs(each for each in tenures_of(rivals) if each.end > silenced)
    rig.report.time("longest hand-off", max(gaps), LONGEST_HAND_OFF)


def dead_waiters(rig: Rig) -> None:
    """Six waiters are cut off. The server still counts their subscriptions."""
    deployment = rig.deploy(Single)
    server, url = deployment.servers[0], deployment.url()
    a, b = map(rig.network.add_host, "ab")
    holder = rig.clients.worker(b, url, "key", "blocking", HOLDER)
    await_each([holder], Kind.GRANT)

    def await_subscribers(count: int) -> None:
        wait_until("the waiters subscribe", lambda: len(server.ask("PUBSUB", "CHANNELS")) >= count)

    waiter = replace(HOLDER, hold=0.1)
    dead = rig.clients.rivals([a] * 3, url, "key", waiter)
    await_subscribers(len(dead))
    last = rig.clients.worker(b, url, "key", "asio", waiter)
    await_subscribers(len(dead) + 1)

    cut = rig.faults.cut_off(a)
    holder.stop()
    rig.expect_grants("granted to the waiter behind them", [last], cut, within=4.5)
    rig.let_fault_last(10)
    rig.expect_grants("all served after healing", dead, rig.faults.heal(), within=3)


Scenario("flapping").plays(writers_and_readers, Single)
Scenario("flapping-jitter").plays(writers_and_readers, Single, JITTERY)
Scenario("flapping-redlock").plays(writers_and_readers, RedlockOfFive)
Scenario("semaphore").plays(semaphore)
Scenario("semaphore-jitter").plays(semaphore, JITTERY)
Scenario("heavy-loss").plays(heavy_loss)
Scenario("deaf-waiters").plays(deaf_waiters)
Scenario("dead-waiters").plays(dead_waiters)
