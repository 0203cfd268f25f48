"""Tests that the comparison finds the known costs of earlier releases.

Usage: known_costs_test.py PROGRAM. The program of a release is named PROGRAM_COMMIT.
"""

import sys
import unittest
from pathlib import Path

from sampling import sample
from verdict import Verdict
from workload_program import Program

COMMITS = {"0.4.0": "9e9e210", "0.5.0": "c4a466b", "0.6.0": "4c91b89"}
program: str


def release(version: str) -> Program:
    return Program(Path(f"{program}_{COMMITS[version]}"))


class Costs(unittest.TestCase):
    baseline: str
    candidate: str

    def expect(self, figure: str, pattern: str, factor: float) -> None:
        verdict = Verdict(sample(release(self.baseline), release(self.candidate), pattern), acceptances=[])
        found = [each for each in verdict.regressions if each.figure == figure]
        self.assertTrue(any(each.after > factor * each.before for each in found), found)


class CostsOfVersion5(Costs):
    baseline, candidate = "0.4.0", "0.5.0"

    def test_a_redlock_loses_guards_when_a_restart_follows_a_stall(self) -> None:
        self.expect("lost_guards", "*/redlock/*/faults_stall_restart", factor=5)

    def test_a_distant_redlock_repeats_the_releases_of_short_locks(self) -> None:
        self.expect("requests_per_grant", "short_lock/redlock/rtt_30ms/hold_3-100ms/calm", factor=1.5)

    def test_the_heartbeat_of_an_idle_guard_writes(self) -> None:
        self.expect("writes_per_grant", "idle_leader/one_server/*", factor=5)

    def test_gaps_lengthen_the_longest_waits_in_one_busy_client(self) -> None:
        self.expect("wait_p99_ms", "use_100_one_client/one_server/*/calm", factor=2)


class CostsOfVersion6(Costs):
    baseline, candidate = "0.5.0", "0.6.0"

    def test_a_worker_keeps_a_redlock_from_more_waiters(self) -> None:
        self.expect("timeouts", "worker_beside_waiters/redlock/rtt_2ms/calm", factor=2)

    def test_one_far_server_multiplies_the_requests(self) -> None:
        """0.5.0 has this cost too, so it shows only between two cases."""
        def requests(round_trips: str) -> float:
            case = f"try_beside_waiters/redlock/rtt_{round_trips}/hold_0.1-3000ms/event_loop"
            return release(self.candidate).measure(case, range(1))[0]["requests_per_grant"]
        self.assertGreater(requests("0.2ms_far_2ms"), 2 * requests("2ms"))


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    program = sys.argv.pop(1)
    unittest.main()
