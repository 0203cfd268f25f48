"""An orphan is the key of an acquire that its client has given up. It keeps a lock taken that nobody holds."""

import time
from collections.abc import Sequence
from dataclasses import replace

from catalog import Scenario
from clients import FOR_EVER, Client, Settings, await_each, await_exits, records_of
from clock import BrokenOff, now
from deployments import Cluster, Deployment, Redlock, Sentinel, Single
from faults import one_way
from history import CALLS, Kind
from hosts import IPV6, Host
from rig import RECOVERY, Rig

KEY_PREFIX = "lock:"
LOOK_INTERVAL = 0.1
KERNEL_GIVES_UP = 120.0  # on the data of a closed socket, at the latest
FIRST_TRIES = 5
IDLE = 2.0  # kunci trusts a connection less after a second without traffic
OUTAGE = 7.0  # longer than the short ttl, after which a client stops sending releases

ONE_CALL = Settings(on_demand=True, fencing=True, ttl=60)
LIVING = {
    "stays": ONE_CALL,
    "short": replace(ONE_CALL, ttl=5),
    "unfenced": replace(ONE_CALL, ttl=5, fencing=False),
    "reader": replace(ONE_CALL, ttl=5, fencing=False, shared=True),
}


def keys_on_servers(deployment: Deployment, clients: Sequence[Client]) -> set[tuple[str, str, str]]:
    """Returns the server, the name and the value of each lock key of these clients."""
    wanted = {KEY_PREFIX + each.key for each in clients}
    return {
        (server.name, key, value)
        for server in deployment.servers
        if server.is_master()
        for key in wanted.intersection(server.ask("KEYS", KEY_PREFIX + "*"))
        for value in server.ask("DUMP", key)
    }


def sending_ports(host: Host) -> set[int]:
    return {each.port for each in host.sockets() if each.unacknowledged_bytes}


def heal_and_watch(rig: Rig, deployment: Deployment, host: Host, clients: Sequence[Client]) -> float:
    """Watches the servers until the host's kernel has nothing left to deliver. Returns the time of the healing.

    No client here holds a lock for longer than a moment. So a key that keeps its value is an orphan.
    """
    stragglers = sending_ports(host)
    healed = settled = rig.faults.heal()
    first_seen: dict[tuple[str, str, str], float] = {}
    stays: dict[str, float] = {}
    while now() < settled + 2 * RECOVERY + rig.report.stall:
        if stragglers:
            stragglers &= sending_ports(host)
            settled = now()
        if now() > healed + KERNEL_GIVES_UP:
            raise BrokenOff(f"the ports {stragglers} of {host.name} never stop sending")
        looked = now()
        for found in keys_on_servers(deployment, clients):
            _, key, _ = found
            stays[key] = max(stays.get(key, 0), looked - first_seen.setdefault(found, now()))
        time.sleep(LOOK_INTERVAL)
    orphans = "".join(f", {key}" for key, seconds in sorted(stays.items()) if seconds > RECOVERY)
    rig.report.time(f"longest stay of a key after healing{orphans}", max(stays.values(), default=0), RECOVERY)
    return healed


def call_again(clients: Sequence[Client]) -> float:
    """Lets each client make one call. Returns when all have ended, with the time at which they began."""
    asked = now()
    for each in clients:
        each.call_again()
    await_each(clients, *CALLS, since=asked)
    return asked


def await_idle_connections(clients: Sequence[Client]) -> None:
    """Lets each client take and release its lock once."""
    await_each(clients, *CALLS)
    for client in clients:
        for _ in range(FIRST_TRIES):  # on a busy machine, a crowd that starts at once is too slow for one try
            if client.history.records(Kind.GRANT):
                break
            call_again([client])
    await_each(clients, Kind.END)
    time.sleep(IDLE)


def let_calls_fail(rig: Rig, clients: Sequence[Client]) -> None:
    errors = records_of(clients, Kind.ERROR, since=call_again(clients))
    rig.report.expect(len(errors) == len(clients), "a call has got through the fault")


def expect_free_locks(rig: Rig, clients: Sequence[Client]) -> None:
    refusals = records_of(clients, Kind.BUSY, since=call_again(clients))
    rig.report.count("locks that are taken though nobody holds them", len(refusals), 0)


def requests_lost(rig: Rig, kind: type[Deployment]) -> None:
    """Each client sends one acquire into a partition, and gives up. Some then exit, or are killed."""
    deployment = rig.deploy(kind)
    host, url = rig.network.add_host("a"), deployment.url()
    living = [each for name, settings in LIVING.items() for each in rig.clients.pair(host, url, name, settings)]
    exiting = rig.clients.pair(host, url, "exits", ONE_CALL)
    killed = rig.clients.pair(host, url, "killed", ONE_CALL)
    clients = living + exiting + killed
    await_idle_connections(clients)

    rig.faults.cut_off(host)
    let_calls_fail(rig, clients)
    for each in killed:
        each.kill()
    for each in exiting:
        each.stop()
    rig.let_fault_last(OUTAGE)
    await_exits(exiting)
    heal_and_watch(rig, deployment, host, clients)
    expect_free_locks(rig, living)


def replies_lost(rig: Rig, kind: type[Deployment]) -> None:
    """The acquires arrive, but nothing comes back. Only a living client can undo those."""
    deployment = rig.deploy(kind)
    host, url = rig.network.add_host("a"), deployment.url()
    clients = [each for name, settings in LIVING.items() for each in rig.clients.pair(host, url, name, settings)]
    await_idle_connections(clients)

    rig.faults.drop(one_way(deployment.hosts, [host]))
    let_calls_fail(rig, clients)
    rig.report.show(f"keys that the failed calls have set: {len(keys_on_servers(deployment, clients))}")
    rig.let_fault_last(OUTAGE)
    heal_and_watch(rig, deployment, host, clients)
    expect_free_locks(rig, clients)


def defaults(rig: Rig) -> None:
    """Services with the default options ask for a lock every 2 s. The outage is longer than their ttl of 30 s."""
    deployment = rig.deploy(Single)
    host, url = rig.network.add_host("a"), deployment.url()
    clients = []
    for name, wait_timeout in (("tries", 0), ("waits-briefly", 2), ("waits", FOR_EVER)):
        clients += rig.clients.pair(host, url, name, Settings(pause=2, wait_timeout=wait_timeout))
    await_each(clients, Kind.END)
    time.sleep(1)  # so that the next acquire meets the cut, and not the last release

    rig.faults.cut_off(host)
    rig.let_fault_last(35)
    healed = heal_and_watch(rig, deployment, host, clients)
    await_each(clients, Kind.GRANT, since=healed)
    last_refusal = max((each.at for each in records_of(clients, Kind.BUSY, since=healed)), default=healed)
    rig.report.time("calls refused though nobody held the lock", last_refusal - healed, RECOVERY)


Scenario("orphans").plays(requests_lost, Single)
Scenario("orphans-tls", tls=True).plays(requests_lost, Single)
Scenario("orphans-ipv6", family=IPV6).plays(requests_lost, Single)
Scenario("orphans-redlock").plays(requests_lost, Redlock)
Scenario("orphans-sentinel").plays(requests_lost, Sentinel)
Scenario("orphans-cluster").plays(requests_lost, Cluster)
Scenario("orphans-replies-lost").plays(replies_lost, Single)
Scenario("orphans-replies-lost-tls", tls=True).plays(replies_lost, Single)
Scenario("orphans-replies-lost-redlock").plays(replies_lost, Redlock)
Scenario("orphans-replies-lost-sentinel").plays(replies_lost, Sentinel)
Scenario("orphans-replies-lost-cluster").plays(replies_lost, Cluster)
Scenario("orphans-defaults").plays(defaults)
