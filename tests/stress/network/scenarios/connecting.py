"""How soon a client leaves a connection or an address that has gone silent, and has a new one."""

import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from catalog import Scenario
from clients import BOTH_CLIENTS, HOLDER, TRIER, Client, Settings, await_each, records_of
from clock import now, wait_until
from deployments import Cluster, Deployment, Redlock, Sentinel, Single
from faults import SYN, both_ways, connections, first, one_way, sent_to
from history import CALLS, FAILED_CALLS, Kind
from hosts import DOMAIN, IPV6
from rig import RECOVERY, SILENCE_LEFT, Rig
from servers import PORT

LONG_OUTAGE = 16.0  # enough for a time limit that grows with the outage to show
RESOLVER_REPEATS = 5.0
SLACK_OF_A_VOTE = 0.05  # a longer stall can make the answer after a lost SYN too late for it
GROUPS = 4
BETWEEN_GROUPS = 1.1


def expect_grants_in_turn(rig: Rig, groups: Sequence[list[Client]], mend: Callable[[int], float]) -> None:
    """Mends the fault for one group after the other, so that one meets the worst moment of its attempt to connect."""
    mended = []
    for number in range(len(groups)):
        mended.append(mend(number))
        time.sleep(BETWEEN_GROUPS)
    for probes, since in zip(groups, mended):
        rig.expect_grants("granted after healing", probes, since)


def lost_syn(rig: Rig, kind: type[Deployment]) -> None:
    """A new client with the default options tries once. Its first SYN to a server is lost, in a Redlock to each."""
    deployment = rig.deploy(kind)
    host = rig.network.add_host("a")
    targets = [[each] for each in deployment.hosts] if kind is Redlock else [deployment.hosts]
    for client in BOTH_CLIENTS:
        rig.faults.drop(*(first(f"{one_way([host], each)} tcp dport {PORT} {SYN}") for each in targets))
        worker = rig.clients.worker(host, deployment.url(), client, client, Settings(on_demand=True))
        await_each([worker], *CALLS)
        rig.report.expect(all(rig.faults.dropped_packets()), "no SYN was lost")
        rig.report.show(f"the {client} try took {worker.history.records(*CALLS)[0].seconds:.2f} s")
        rig.expect_no_failed_call(f"failed {client} tries", [worker])


def lost_syn_beside_wrong_sentinel(rig: Rig) -> None:
    """The first sentinel monitors 127.0.0.1, and the last is down. The first SYN to the one that is right is lost."""
    deployment = rig.deploy(Sentinel)
    wrong, right, down = deployment.sentinels
    host = rig.network.add_host("a")
    wrong.ask("SENTINEL", "REMOVE", Sentinel.GROUP)
    wrong.ask("SENTINEL", "MONITOR", Sentinel.GROUP, "127.0.0.1", PORT, 2)
    run_id = right.ask("SENTINEL", "MASTER", Sentinel.GROUP)[7]
    wait_until("it knows the run ID", lambda: run_id in wrong.ask("SENTINEL", "MASTER", Sentinel.GROUP))
    workers = []
    for number, client in enumerate(3 * BOTH_CLIENTS):
        rig.faults.drop(sent_to(down.host), first(f"{one_way([host], [right.host])} {SYN}"))
        workers.append(rig.clients.worker(host, deployment.url(), f"key{number}", client, Settings(on_demand=True)))
        await_each(workers[-1:], *CALLS)
    failed = len(records_of(workers, *FAILED_CALLS))
    rig.report.none_in_time("failed tries", failed, SLACK_OF_A_VOTE)


def second_fault(rig: Rig, kind: type[Deployment]) -> None:
    """After an outage, a firewall forgets the open connections. Their slow connects must not make clients patient."""
    url = rig.deploy(kind).url()
    host = rig.network.add_host("a")
    holder = replace(HOLDER, ttl=6)
    triers, holders = [], []
    for number in range(3):
        triers += rig.clients.pair(host, url, f"try{number}", TRIER)
        holders += rig.clients.pair(host, url, f"hold{number}", holder)
        await_each(triers + holders, Kind.GRANT)
        time.sleep(0.6)  # so that their refreshes come at different times

    cut = rig.faults.cut_off(host)
    rig.let_fault_last(LONG_OUTAGE)
    rig.expect_grants("granted after the first fault", triers, rig.faults.heal())
    await_each(holders, Kind.GRANT, since=cut)

    silenced = rig.faults.drop(*connections(host, host.connected_ports()))
    time.sleep(7)  # until each lease that was not refreshed has ended
    rig.expect_grants("granted after the second fault", triers, silenced, SILENCE_LEFT)
    rig.expect_locks_kept(holders, slack=1, since=silenced)


def new_address(rig: Rig) -> None:
    """The server's host loses power. Much later its names lead to another host."""
    deployment = rig.deploy(Single)
    old_host, host = deployment.hosts[0], rig.network.add_host("a")
    rig.network.add_name_server()
    names = [f"name{number}.{DOMAIN}" for number in range(GROUPS)]
    groups = []
    for name in names:
        rig.network.point_name(name, old_host)
        groups.append(rig.clients.probes(host, f"{deployment.scheme}://{name}", name))
        await_each(groups[-1], Kind.GRANT)

    rig.network.power_off(old_host)
    new_host = deployment.add_server(rig.network.add_host("new")).host
    rig.let_fault_last(LONG_OUTAGE)

    def change_name(number: int) -> float:
        rig.network.point_name(names[number], new_host)
        return now()

    expect_grants_in_turn(rig, groups, change_name)


def dead_first_address(rig: Rig) -> None:
    """A name has two addresses, and the first is silent for good. Then the second has an outage."""
    deployment = rig.deploy(Single)
    server, url = deployment.hosts[0], deployment.url(by_name=True)
    # The resolver puts first the address that has the longest prefix in common with the client's.
    dead = rig.network.add_host("dead", number=1)
    hosts = [rig.network.add_host(f"a{number}", number=2 + number) for number in range(GROUPS)]
    rig.network.add_name_server()
    rig.network.point_name(server.domain_name, dead, server)

    rig.faults.cut_off(dead)
    rig.expect_success("`kunci run`", [rig.clients.kunci_run(hosts[0], url, "job")])
    rig.report.expect(any(rig.faults.dropped_packets()), "the dead address was not tried")
    groups = []
    for host in hosts:
        groups.append(rig.clients.probes(host, url, host.name))
        rig.expect_grants("first grant", groups[-1], now())

    def let_through(count: int) -> float:
        away = [match for host in hosts[count:] for match in both_ways([host], [server])]
        return rig.faults.drop(sent_to(dead), *away)

    let_through(0)
    rig.let_fault_last(LONG_OUTAGE)
    expect_grants_in_turn(rig, groups, lambda number: let_through(number + 1))


def client_moves(rig: Rig) -> None:
    """The client's own address changes, as with DHCP or a VPN."""
    url = rig.deploy(Single).url()
    host = rig.network.add_host("a")
    probes, holders = rig.clients.probes(host, url), rig.clients.holders(host, url, settings=replace(HOLDER, ttl=6))
    await_each(probes + holders, Kind.GRANT)
    for number in (1, 2):
        host.take_address(number)
        moved = now()
        rig.let_fault_last(6)  # until each lease that was not refreshed has ended
        rig.expect_grants("granted at the new address", probes, moved, SILENCE_LEFT)
    rig.expect_locks_kept(holders, slack=0.5)


def silent_name_server(rig: Rig, kind: type[Deployment]) -> None:
    """The name server goes silent, and the servers close all connections. Running clients know the addresses."""
    deployment = rig.deploy(kind)
    name_server = rig.network.add_name_server()
    host, url = rig.network.add_host("a"), deployment.url(by_name=True)
    probes, holders = rig.clients.probes(host, url), rig.clients.holders(host, url, settings=replace(HOLDER, ttl=6))
    await_each(probes + holders, Kind.GRANT)

    rig.faults.cut_off(name_server)
    newcomers = rig.clients.pair(host, url, "newcomer", TRIER)
    for _ in range(2):
        for server in deployment.servers:
            server.close_connections()
        rig.expect_grants("granted without names", probes, now())
        rig.let_fault_last(RESOLVER_REPEATS)
    rig.expect_locks_kept(holders, slack=0.5)
    rig.expect_grants("newcomers granted after healing", newcomers, rig.faults.heal(), RESOLVER_REPEATS + RECOVERY)
    rig.expect_calls_in_time(newcomers)


Scenario("lost-syn").plays(lost_syn, Single)
Scenario("lost-syn-tls", tls=True).plays(lost_syn, Single)
Scenario("lost-syn-redlock").plays(lost_syn, Redlock)
Scenario("lost-syn-sentinel").plays(lost_syn, Sentinel)
Scenario("lost-syn-wrong-sentinel").plays(lost_syn_beside_wrong_sentinel)
Scenario("lost-syn-cluster").plays(lost_syn, Cluster)
Scenario("second-fault").plays(second_fault, Single)
Scenario("second-fault-tls", tls=True).plays(second_fault, Single)
Scenario("second-fault-redlock").plays(second_fault, Redlock)
Scenario("second-fault-sentinel").plays(second_fault, Sentinel)
Scenario("second-fault-cluster").plays(second_fault, Cluster)
Scenario("new-address").plays(new_address)
Scenario("new-address-tls", tls=True).plays(new_address)
Scenario("dead-first-address").plays(dead_first_address)
Scenario("dead-first-address-ipv6", family=IPV6).plays(dead_first_address)
Scenario("client-moves").plays(client_moves)
Scenario("silent-name-server").plays(silent_name_server, Single)
