"""A client must stay with a TLS handshake that is only slow, and leave one that is dead."""

import time
from contextlib import ExitStack

from catalog import Scenario
from clients import BOTH_CLIENTS, FOR_EVER, Client, Settings, await_each
from clock import now, wait_until
from deployments import Cluster, Deployment, Sentinel, Single
from faults import WITH_PAYLOAD, connections, sent_by, sent_to
from history import Kind
from hosts import IPV6, Host
from rig import Rig

CROWD = 24
CROWD_IS_BACK = 2.0  # at the servers' full speed, with room for a busy machine
SPELL = 0.1  # a slow server runs and stands still once in this time
HANDSHAKE_LEFT = 3.0  # more than for an open connection, because at first a dead handshake looks like a slow one


def start_crowd(rig: Rig, host: Host, url: str, size: int, settings: Settings) -> list[Client]:
    """Each client has a lock of its own. They start one after the other, which is no stampede yet."""
    crowd = []
    for number in range(size):
        client = BOTH_CLIENTS[number % len(BOTH_CLIENTS)]
        crowd.append(rig.clients.worker(host, url, f"key{number}", client, settings))
        await_each(crowd[-1:], Kind.GRANT)
    return crowd


def expect_crowd_back(rig: Rig, deployment: Deployment, crowd: list[Client], scale: int, most_each: int) -> None:
    """Heals the network. The servers are `scale` times slower, so each client stands for so many.

    A client may make `most_each` connections to a host. That includes a probe for each 2 s that a handshake waits."""
    before = [each.accepted_connections() for each in deployment.hosts]
    with ExitStack() as slowness:
        for server in deployment.all_servers:
            slowness.enter_context(server.slowed_down(runs=SPELL / scale, stands=SPELL - SPELL / scale))
        rig.expect_grants("all granted after healing", crowd, rig.faults.heal(), CROWD_IS_BACK * scale)
    accepted = max(each.accepted_connections() - old for each, old in zip(deployment.hosts, before))
    rig.report.count(f"connections of {len(crowd)} clients to one host", accepted, len(crowd) * most_each)


def stampede(rig: Rig, kind: type[Deployment], scale: int = 10) -> None:
    """A crowd comes back after an outage."""
    deployment = rig.deploy(kind)
    deployment.tolerate_slow_servers()
    host = rig.network.add_host("a")
    size = CROWD // 2 if kind is Sentinel else CROWD  # six servers share this machine
    crowd = start_crowd(rig, host, deployment.url(), size, Settings(pause=1))

    rig.faults.cut_off(host)
    rig.let_fault_last(5)
    links = 1 if kind is Single else 2  # one more to ask for the master
    expect_crowd_back(rig, deployment, crowd, scale, most_each=3 * links)


def stampede_of_waiters(rig: Rig) -> None:
    """Each client also has a subscription. The locks are free 8 s after the healing."""
    deployment = rig.deploy(Single)
    server, host = deployment.servers[0], rig.network.add_host("a")
    crowd = start_crowd(rig, host, deployment.url(), CROWD, Settings(wait_timeout=FOR_EVER, on_demand=True))
    await_each(crowd, Kind.END)
    for number, each in enumerate(crowd, start=1):
        server.ask("SET", f"lock:{each.key}", "of somebody else")
        each.call_again()
        wait_until(f"{each.name} subscribes", lambda: len(server.ask("PUBSUB", "CHANNELS")) >= number)

    rig.faults.cut_off(host)
    server.close_connections()
    rig.let_fault_last(5)
    for each in crowd:
        server.ask("PEXPIRE", f"lock:{each.key}", 8000)
    expect_crowd_back(rig, deployment, crowd, scale=20, most_each=12)


def stampede_to_two_addresses(rig: Rig) -> None:
    """The server's name has an address of each family. Redis accepts them from two queues."""
    deployment = rig.deploy(Single)
    server, host = deployment.hosts[0], rig.network.add_host("a")
    rig.network.add_name_server()
    host.add_family(IPV6)
    rig.network.point_name(server.domain_name, server, server.add_family(IPV6))
    crowd = start_crowd(rig, host, deployment.url(by_name=True), CROWD, Settings(pause=1))

    rig.faults.drop("meta l4proto tcp")
    rig.let_fault_last(5)
    expect_crowd_back(rig, deployment, crowd, scale=50, most_each=13)


def half_way(rig: Rig, is_hello_lost: bool) -> None:
    """TCP connects, but one side's part of the handshake vanishes. Those connections stay dead, and new ones work."""
    deployment = rig.deploy(Single)
    server, host = deployment.servers[0], rig.network.add_host("a")
    probes = rig.clients.probes(host, deployment.url())
    await_each(probes, Kind.GRANT)

    rig.faults.drop(f"{sent_by(host) if is_hello_lost else sent_to(host)} {WITH_PAYLOAD}")
    before = server.host.accepted_connections()
    server.close_connections()
    wait_until("the handshakes begin", lambda: server.host.accepted_connections() >= before + len(probes))
    time.sleep(rig.dice.uniform(0, 6))
    wait_until("a handshake is under way", host.connected_ports)
    mended = rig.faults.drop(*connections(host, host.connected_ports()))
    rig.expect_grants("granted after new connections work", probes, mended, HANDSHAKE_LEFT)


def hung_server(rig: Rig) -> None:
    """The server hangs, but its kernel accepts connections. Then its name leads to another server."""
    deployment = rig.deploy(Single)
    old, host = deployment.servers[0], rig.network.add_host("a")
    rig.network.add_name_server()
    probes = rig.clients.probes(host, deployment.url(by_name=True))
    await_each(probes, Kind.GRANT)
    new = deployment.add_server(rig.network.add_host("new"))

    old.hang()
    rig.let_fault_last(3)
    rig.network.point_name(old.host.domain_name, new.host)
    rig.expect_grants("granted at the new address", probes, now(), HANDSHAKE_LEFT)


Scenario("tls-stampede", tls=True).plays(stampede, Single)
Scenario("tls-stampede-sentinel", tls=True).plays(stampede, Sentinel)
Scenario("tls-stampede-cluster", tls=True).plays(stampede, Cluster, scale=17)
Scenario("tls-stampede-waiters", tls=True).plays(stampede_of_waiters)
Scenario("tls-stampede-two-addresses", tls=True).plays(stampede_to_two_addresses)
Scenario("tls-hung-server", tls=True).plays(hung_server)
Scenario("tls-hello-lost", tls=True).plays(half_way, is_hello_lost=True)
Scenario("tls-answer-lost", tls=True).plays(half_way, is_hello_lost=False)
