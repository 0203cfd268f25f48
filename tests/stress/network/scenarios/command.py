"""`kunci run` as cron starts it: a new process that tries once. If it fails, this machine skips the job."""

import time
from collections.abc import Sequence

from catalog import Scenario
from clients import FOR_EVER, Client, await_each, await_exits, records_of
from clock import now, wait_until
from deployments import Cluster, Deployment, Redlock, Sentinel, Single
from faults import DNS_QUERY, SYN, both_ways, first, one_way, sent_by, sent_to, share_of
from history import Kind
from rig import Rig
from servers import PORT

TROUBLE, LOST, BUSY = 69, 74, 75  # exit codes
BRIEF_OUTAGE = 5.5  # any kernel repeats a SYN after 7 s
AT_ONCE = 0.9  # less than a SYN takes to be repeated
GIVES_UP = 14.0  # kunci tries for about 10 s
MOST_FIRINGS_AT_ONCE = 3  # more would test the processors


def await_room(firings: Sequence[Client]) -> None:
    def running() -> int:
        return sum(each.exit_code is None for each in firings)

    wait_until("earlier firings end", lambda: running() < MOST_FIRINGS_AT_ONCE)


def lost_packets(rig: Rig, kind: type[Deployment]) -> None:
    """The servers are sound. Each host loses other packets on its way to them."""
    deployment = rig.deploy(kind)
    rig.network.add_name_server()
    no_syn, no_query, away, lossy = map(rig.network.add_host, ("no-syn", "no-query", "away", "lossy"))
    url = deployment.url()

    single_losses = [first(f"{one_way([no_syn], [each])} {SYN}") for each in deployment.hosts]
    single_losses.append(first(f"{sent_by(no_query)} {DNS_QUERY}"))
    rig.faults.drop(*both_ways([away], deployment.hosts), *single_losses)
    runs = {
        "one SYN to each server lost": rig.clients.kunci_run(no_syn, url, "syn"),
        "one DNS query lost": rig.clients.kunci_run(no_query, deployment.url(by_name=True), "query"),
        f"all packets lost for {BRIEF_OUTAGE} s": rig.clients.kunci_run(away, url, "outage"),
    }
    time.sleep(BRIEF_OUTAGE)
    outage, _, *syns, queries = rig.faults.dropped_packets()
    rig.report.expect(bool(outage and any(syns) and queries), "a fault has met no packet")
    rig.faults.heal()
    for name, run in runs.items():
        rig.expect_success(name, [run])

    rig.faults.drop(share_of(sent_by(lossy), 2, rig.dice), share_of(sent_to(lossy), 2, rig.dice))
    firings: list[Client] = []
    for number in range(30):
        await_room(firings)
        firings.append(rig.clients.kunci_run(lossy, url, f"job{number}"))
    rig.expect_success("2 % of the packets lost", firings)


def hasty_resolver(rig: Rig) -> None:
    """The resolver gives up after a second, long before the command does."""
    deployment = rig.deploy(Single)
    host = rig.network.add_host("a")
    rig.network.add_name_server("timeout:1 attempts:1")
    rig.faults.drop(DNS_QUERY)
    run = rig.clients.kunci_run(host, deployment.url(by_name=True), "job")
    queries_in_a_look_up = 2  # A and AAAA
    wait_until(
        "the command looks the name up again, or ends",
        lambda: rig.faults.dropped_packets()[0] > 2 * queries_in_a_look_up or run.exit_code is not None,
    )
    rig.faults.heal()
    rig.expect_success("two look-ups without an answer", [run])


def no_server(rig: Rig) -> None:
    """A refused connection ends the command at once. Silence ends it too, but later."""
    host, closed, silent = map(rig.network.add_host, ("a", "closed", "silent"))
    rig.faults.cut_off(silent)
    for server, within in ((closed, AT_ONCE), (silent, GIVES_UP)):
        begun = now()
        run = rig.clients.kunci_run(host, f"redis://{server.address}:{PORT}", server.name)
        await_exits([run])
        rig.report.time(f"ended with a {server.name} port", now() - begun, within)
        rig.report.expect(run.exit_code == TROUBLE, f"{run.name} has ended with {run.exit_code}")
        rig.report.expect(not run.history.records(Kind.GRANT), f"{run.name} has run its job")


def once_per(rig: Rig, kind: type[Deployment]) -> None:
    """Three machines have the same crontab. Each key is a job, and must run exactly once."""
    url = rig.deploy(kind).url()
    a, b, c = hosts = [rig.network.add_host(name) for name in "abc"]
    options = ("--once-per", "1h", "--ttl", "6s")

    def expect_one_run(key: str) -> None:
        firings = [each for each in rig.clients.commands if each.key == key]
        await_exits(firings)
        runs = len(records_of(firings, Kind.GRANT))
        codes = [each.exit_code for each in firings]
        rig.report.expect(runs == 1, f"the job {key} has run {runs} times; its firings ended with {codes}")

    rig.faults.drop(share_of(sent_by(*hosts), 2, rig.dice), share_of(sent_to(*hosts), 2, rig.dice))
    for number in range(8):
        for host in hosts:
            rig.clients.kunci_run(host, url, f"lossy{number}", *options, seconds=0.1)
        expect_one_run(f"lossy{number}")

    # A machine that comes back while it still waits must see that the job has had its run.
    rig.faults.cut_off(a)
    late = rig.clients.kunci_run(a, url, "late", *options, "--wait-timeout", "30s")
    rig.expect_success("beside a machine that is cut off", [rig.clients.kunci_run(b, url, "late", *options)])
    rig.faults.heal()
    expect_one_run("late")
    rig.report.expect(late.exit_code == BUSY, f"{late.name} has ended with {late.exit_code}")

    # A run that a partition has ended still counts.
    broken = rig.clients.kunci_run(a, url, "broken", *options, seconds=FOR_EVER)
    await_each([broken], Kind.GRANT)
    rig.faults.cut_off(a)
    await_exits([broken])
    rig.report.expect(broken.exit_code == LOST, f"{broken.name} has ended with {broken.exit_code}")
    rig.clients.kunci_run(c, url, "broken", *options, "--wait-timeout", "10s")
    expect_one_run("broken")


Scenario("cron-lost-packets").plays(lost_packets, Single)
Scenario("cron-lost-packets-tls", tls=True).plays(lost_packets, Single)
Scenario("cron-lost-packets-redlock").plays(lost_packets, Redlock)
Scenario("cron-lost-packets-sentinel").plays(lost_packets, Sentinel)
Scenario("cron-lost-packets-cluster").plays(lost_packets, Cluster)
Scenario("cron-hasty-resolver").plays(hasty_resolver)
Scenario("cron-no-server").plays(no_server)
Scenario("once-per").plays(once_per, Single)
Scenario("once-per-redlock").plays(once_per, Redlock)
