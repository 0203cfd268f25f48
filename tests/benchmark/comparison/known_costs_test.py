"""Tests that the comparison finds what 0.5.0 is known to cost beyond 0.4.0.

Usage: known_costs_test.py PROGRAM-OF-0.4.0 PROGRAM-OF-0.5.0
"""

import sys
import unittest
from fnmatch import fnmatchcase
from pathlib import Path

from report import Report
from sampling import sample
from verdict import Verdict
from workload_program import Program

verdict: Verdict


class KnownCosts(unittest.TestCase):
    def expect(self, figure: str, pattern: str, factor: float) -> None:
        found = [each for each in verdict.regressions if each.figure == figure and fnmatchcase(each.case, pattern)]
        self.assertTrue(any(each.after > factor * each.before for each in found), found)

    def test_a_redlock_loses_guards_when_a_restart_follows_a_stall(self) -> None:
        self.expect("lost_guards", "*/redlock/*/faults_stall_restart", factor=5)

    def test_a_distant_redlock_repeats_the_releases_of_short_locks(self) -> None:
        self.expect("requests_per_grant", "short_lock/redlock/rtt_30ms/hold_3-100ms/calm", factor=1.5)

    def test_the_heartbeat_of_an_idle_guard_writes(self) -> None:
        self.expect("writes_per_grant", "idle_leader/one_server/*", factor=5)

    def test_gaps_lengthen_the_longest_waits_in_one_busy_client(self) -> None:
        self.expect("wait_p99_ms", "use_100_one_client/one_server/*/calm", factor=2)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    baseline, candidate = (Program(Path(each)) for each in sys.argv[1:])
    verdict = Verdict(sample(baseline, candidate), acceptances=[])
    Report(baseline, candidate, is_verbose=False).print_verdict(verdict)
    unittest.main(argv=sys.argv[:1])
