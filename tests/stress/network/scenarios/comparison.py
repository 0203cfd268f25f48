"""Measures the times after healing that the pages quote. Only kunci's have a bound."""

from catalog import Scenario
from clients import TRIER, Client, await_each
from clock import wait_until
from deployments import Single
from history import CALLS, Kind
from hosts import python_program
from rig import Rig

LONGEST_WAIT = 130.0  # TCP repeats a packet after two minutes at the latest


def beside_redis_py(rig: Rig, seconds: float) -> None:
    """Each client tries a lock of its own five times a second, with a ttl of 30 s."""
    url = rig.deploy(Single).url()
    host = rig.network.add_host("a")

    def redis_py(name: str, *socket_timeout: str) -> Client:
        return Client(host, name, name, [*python_program("redis_py_lock.py"), url, name, *socket_timeout])

    ours = rig.clients.pair(host, url, "kunci", TRIER)
    clients = {
        "kunci, blocking": ours[0],
        "kunci, Asio": ours[1],
        "redis-py, default options": redis_py("redis-py-default"),
        "redis-py, socket_timeout=1": redis_py("redis-py-timeout", "1"),
    }
    await_each(clients.values(), Kind.GRANT)

    cut = rig.faults.cut_off(host)
    rig.let_fault_last(seconds)
    healed = rig.faults.heal()
    rig.expect_grants("granted after healing", ours, healed)
    rig.report.show(f"after a partition of {healed - cut:.0f} s:")
    for name, client in clients.items():
        history = client.history
        wait_until(f"{name} is granted", lambda: history.records(Kind.GRANT, since=healed), LONGEST_WAIT)
        longest = max(each.seconds for each in history.records(*CALLS, since=cut))
        refusals = len(history.records(Kind.BUSY, since=healed))
        rig.report.show(
            f"  {name}: granted after {history.time_to_grant(healed):.1f} s, "
            f"longest call {longest:.1f} s, {refusals} calls refused by an orphan"
        )


Scenario("redis-py-short").plays(beside_redis_py, seconds=8)
Scenario("redis-py-long").plays(beside_redis_py, seconds=60)
