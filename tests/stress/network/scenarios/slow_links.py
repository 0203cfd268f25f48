"""Links with delay and jitter."""

import time
from dataclasses import replace

from catalog import Scenario
from clients import HOLDER, TRIER, WAITER, await_each, records_of
from deployments import Deployment, Redlock, Sentinel, Single
from history import Kind
from hosts import Delay
from rig import RECOVERY, Rig

FAR = Delay(round_trip=1.3, jitter=0.03)  # longer than TCP waits for the answer to its first SYN
TRIPS_TO_FIRST_GRANT = 6  # TCP, TLS, the login, an unknown script, the acquire, and one to spare
TTL = 15.0  # a refresh has a sixth of it


def slow_link(rig: Rig, kind: type[Deployment], trips: int = TRIPS_TO_FIRST_GRANT) -> None:
    """Locks and `kunci run` work with fitting timeouts, also after an outage."""
    url = rig.deploy(kind).url()
    host = rig.network.add_host("a", delay=FAR)
    timeout = rig.operation_timeout = round(trips * FAR.round_trip + 2)
    options = ("--operation-timeout", f"{timeout}s", "--ttl", "60s")
    triers = rig.clients.pair(host, url, "try", replace(TRIER, ttl=60, operation_timeout=timeout))
    waiters = rig.clients.pair(host, url, "wait", replace(WAITER, ttl=60, operation_timeout=timeout))
    await_each(waiters, Kind.GRANT)
    holders = rig.clients.pair(host, url, "hold", replace(HOLDER, ttl=TTL, operation_timeout=timeout))
    first_run = rig.clients.kunci_run(host, url, "before", *options)
    await_each(triers + holders, Kind.GRANT)
    time.sleep(TTL)  # only a refresh keeps a lock for so long
    rig.expect_success("`kunci run`", [first_run])
    rig.expect_no_failed_call("failed calls", triers + waiters)
    rig.expect_locks_kept(holders, slack=0.5)
    fastest = min(each.seconds for each in records_of(triers, Kind.GRANT))
    rig.report.expect(fastest >= FAR.round_trip, f"the link is not slow: a call took {fastest:.2f} s")

    cut = rig.faults.cut_off(host)
    await_each(triers, Kind.ERROR, since=cut)
    healed = rig.faults.heal()
    second_run = rig.clients.kunci_run(host, url, "after", *options)
    # A call that began on a dead connection may first use up its time.
    rig.expect_grants("granted after healing", triers + waiters, healed, RECOVERY + timeout + trips * FAR.round_trip)
    rig.expect_success("`kunci run` after healing", [second_run])


Scenario("slow-link").plays(slow_link, Single)
Scenario("slow-link-tls", tls=True).plays(slow_link, Single)
Scenario("slow-link-redlock").plays(slow_link, Redlock)
Scenario("slow-link-sentinel").plays(slow_link, Sentinel, trips=TRIPS_TO_FIRST_GRANT + 2)
