"""What a scenario works with, and the checks that all scenarios share."""

import math
import random
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

import rules
from clients import Client, Clients, await_exits, records_of, tenures_of
from clock import comes_true, now
from deployments import Deployment
from faults import Faults
from history import CALLS, FAILED_CALLS, Kind
from hosts import Family, Network
from report import Report
from servers import make_certificate

RECOVERY = 1.5  # from the healing to the grant of a free lock
SILENCE_LEFT = 1.7  # from the moment when only the open connections go silent to the next grant
TAKEN_OVER = 5.2  # from the cut until a waiter has the lock of a holder with a ttl of 3 s
LONGEST_TRY = 1.2  # the default `operation_timeout`, and the work around it
SLACK_OF_A_CALL = 0.4  # a longer stall can use up a call's `operation_timeout`
LOSS_TOLD = 0.15  # after the lease's end
DESTRUCTOR = 0.2  # beyond the refresh and the release for which a guard's destructor may wait
CLIENT_ENDS = 3.2  # beyond those two
MOST_THREADS = 24
MOST_DESCRIPTORS = 40
OVERTIME = 15.0  # how long the rig waits beyond a bound, to tell by how much that was missed

SomeDeployment = TypeVar("SomeDeployment", bound=Deployment)


@dataclass(frozen=True)
class Programs:
    worker: Path
    command: Path
    server: Path


class Rig:
    def __init__(self, programs: Programs, report: Report, family: Family, tls: bool, seed: int) -> None:
        self.report = report
        self.dice = random.Random(seed)
        self.network = Network(family, seed)
        self.faults = Faults(self.network)
        self.clients = Clients(programs.worker, programs.command)
        self.operation_timeout = 1.0  # the longest of any client
        self.failover_until = 0.0  # an overlap that ends by then is due to a failover that has lost a lock
        self._server_program = programs.server
        self._tls = tls
        if tls:
            make_certificate(family)

    def deploy(self, kind: type[SomeDeployment]) -> SomeDeployment:
        return kind(self.network, self._server_program, self._tls)

    def let_fault_last(self, seconds: float) -> None:
        """Adds up to 2 s, so that the fault ends at another point of the clients' retries with each seed."""
        time.sleep(seconds + self.dice.uniform(0, 2))

    def expect_grants(self, name: str, clients: Sequence[Client], since: float, within: float = RECOVERY) -> None:
        def time_of(client: Client) -> float:
            return client.history.time_to_grant(since)

        comes_true(lambda: math.inf not in map(time_of, clients), within + OVERTIME)
        slowest = max(clients, key=time_of)
        self.report.time(f"{name} (last {slowest.name})", time_of(slowest), within)

    def expect_hand_back(self, holders: Sequence[Client], waiters: Sequence[Client], healed: float) -> None:
        """Ends the holders once the waiters have had their time to come back."""
        time.sleep(max(0, healed + RECOVERY - now()))
        ending = now()
        for each in holders:
            each.stop()
        self.expect_grants("handed back", waiters, ending)

    def expect_no_failed_call(self, name: str, clients: Sequence[Client], since: float = 0) -> None:
        self.report.none_in_time(name, len(records_of(clients, *FAILED_CALLS, since=since)), SLACK_OF_A_CALL)

    def expect_calls_in_time(self, clients: Sequence[Client], within: float = LONGEST_TRY) -> None:
        """On an event loop, a call first waits for the release that its last guard has left behind."""
        def longest_call(client: Client) -> float:
            release = self.operation_timeout if client.is_on_event_loop else 0
            return max(each.seconds for each in records_of([client], *CALLS)) - release

        self.report.time("longest call", max(map(longest_call, clients)), within)

    def expect_locks_kept(self, holders: Sequence[Client], slack: float, since: float = 0) -> None:
        ended = records_of(holders, Kind.END, Kind.LOST, since=since)
        self.report.none_in_time("locks that their holders lost", len(ended), slack)

    def expect_success(self, name: str, commands: Sequence[Client]) -> None:
        """Each `kunci run` must run its job, and end with 0."""
        await_exits(commands)
        failed = [each for each in commands if each.exit_code != 0 or len(each.tenures()) != 1]
        codes = ", ".join(f"{each.name} with {each.exit_code}" for each in failed)
        self.report.count(f"{name}, failed of {len(commands)}" + (f" ({codes})" if codes else ""), len(failed), 0)

    def finish(self) -> None:
        """Ends the clients, and checks what must hold in every scenario."""
        everybody = self.clients.workers + self.clients.commands
        self._check_resources()
        for each in everybody:
            each.stop()
        await_exits(everybody)
        self._check_tenures(everybody)
        self._check_endings()

    def _check_resources(self) -> None:
        for each in self.clients.workers:
            threads, descriptors = each.count_in_proc("task"), each.count_in_proc("fd")
            self.report.expect(threads <= MOST_THREADS, f"{each.name} has {threads} threads")
            self.report.expect(descriptors <= MOST_DESCRIPTORS, f"{each.name} has {descriptors} descriptors")

    def _check_tenures(self, clients: Sequence[Client]) -> None:
        tenures = tenures_of(clients)
        overlaps = rules.overlaps(tenures)
        self.report.show(f"tenures: {len(tenures)}, with {len(overlaps)} overlaps")
        for overlap in overlaps:
            self.report.expect(overlap.end <= self.failover_until, str(overlap))
        for each in rules.stale_tokens(tenures):
            failure = f"{each.client} got the stale fencing token {each.token} at {each.begin:.4f}"
            self.report.expect(each.begin <= self.failover_until, failure)

    def _check_endings(self) -> None:
        workers = [each for each in self.clients.workers if not each.is_killed]
        for each in workers:
            self.report.expect(each.exit_code == 0, f"{each.name} has ended with {each.exit_code}")
        two_commands = 2 * self.operation_timeout
        for name, kind, bound in (
            ("loss told after the lease's end", Kind.LOST, LOSS_TOLD),
            ("longest destructor of a guard", Kind.RELEASE, two_commands + DESTRUCTOR),
            ("longest end of a client", Kind.EXIT, two_commands + CLIENT_ENDS),
        ):
            if records := records_of(workers, kind):
                self.report.time(name, max(each.seconds for each in records), bound)
