"""A client must stay with a TLS handshake that is only slow, and leave one that is dead."""

import time
from contextlib import ExitStack

from catalog import Scenario
from clients import BOTH_CLIENTS, Settings, await_each
from clock import now, wait_until
from deployments import Cluster, Deployment, Sentinel, Single
from faults import WITH_PAYLOAD, connections, sent_by, sent_to
from history import Kind
from rig import Rig

CROWD = 24
CROWD_IS_BACK = 2.0  # at the servers' full speed, with room for a busy machine
CONNECTIONS_PER_CLIENT = 3  # the handshake, and the probes while it waits
HANDSHAKE_LEFT = 3.0  # more than for an open connection, because at first a dead handshake looks like a slow one


def stampede(rig: Rig, kind: type[Deployment], scale: int = 10) -> None:
    """A crowd comes back after an outage. The servers are `scale` times slower, so each client stands for so many."""
    deployment = rig.deploy(kind)
    deployment.tolerate_slow_servers()
    host = rig.network.add_host("a")
    size = CROWD // 2 if kind is Sentinel else CROWD  # six servers share this machine
    expected = 1 if kind is Single else 2  # one more to ask for the master
    crowd = []
    for number in range(size):
        client = BOTH_CLIENTS[number % len(BOTH_CLIENTS)]
        crowd.append(rig.clients.worker(host, deployment.url(), f"key{number}", client, Settings(pause=1)))
        await_each(crowd[-1:], Kind.GRANT)

    rig.faults.cut_off(host)
    rig.let_fault_last(5)
    before = [each.accepted_connections() for each in deployment.hosts]
    with ExitStack() as slowness:
        for server in deployment.all_servers:
            slowness.enter_context(server.slowed_down(runs=0.01, stands=0.01 * (scale - 1)))
        rig.expect_grants("all granted after healing", crowd, rig.faults.heal(), CROWD_IS_BACK * scale)
    accepted = max(each.accepted_connections() - old for each, old in zip(deployment.hosts, before))
    rig.report.count(f"connections of {size} clients to one host", accepted, size * expected * CONNECTIONS_PER_CLIENT)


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
Scenario("tls-hung-server", tls=True).plays(hung_server)
Scenario("tls-hello-lost", tls=True).plays(half_way, is_hello_lost=True)
Scenario("tls-answer-lost", tls=True).plays(half_way, is_hello_lost=False)
