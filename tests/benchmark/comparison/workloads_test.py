"""Tests that the workloads do what their names say. Usage: workloads_test.py PROGRAM

PROGRAM is the baseline. A tree that changes these figures gets its verdict from the comparison.
"""

import sys
import unittest
from pathlib import Path

from workload_program import Program, ProgramError, Row

CALM = "one_server/rtt_2ms/hold_3-100ms/calm"
FAULTS = ("faults_stall_restart", "faults_partition_flush")
program: Program


def measure(case: str, simulation_offset: int = 0) -> Row:
    return Program(program.path, simulation_offset).measure(case, range(1))[0]


class Workloads(unittest.TestCase):
    def test_the_lock_is_in_use_for_the_percentage_in_the_name(self) -> None:
        for percent in (30, 60, 90, 100):
            for clients in ("one_client", "four_clients"):
                for conditions in (CALM, "one_server/rtt_30ms/hold_0.1-3ms/calm", "redlock/rtt_2ms/hold_3-100ms/calm"):
                    with self.subTest(case := f"use_{percent}_{clients}/{conditions}"):
                        row = measure(case)
                        self.assertAlmostEqual(row["use_percent"], percent, delta=7)  # gaps add up to 6 %
                        self.assertGreater(row["grants"], 100)

    def test_a_free_lock_takes_the_round_trip_in_the_name_and_two_requests(self) -> None:
        for round_trip in (0.2, 2, 30):
            row = measure(f"short_lock/one_server/rtt_{round_trip}ms/hold_0.1-3ms/calm")
            self.assertAlmostEqual(row["wait_p50_ms"] / round_trip, 1, delta=0.02)
            self.assertAlmostEqual(row["requests_per_grant"], 2, delta=0.05)

    def test_only_readers_and_a_semaphore_have_several_holders(self) -> None:
        self.assertGreater(measure(f"readers/{CALM}")["most_holders"], 3)
        self.assertEqual(measure(f"semaphore/{CALM}")["most_holders"], 3)
        self.assertEqual(measure(f"use_100_four_clients/{CALM}")["most_holders"], 1)

    def test_lock_all_takes_three_keys(self) -> None:
        self.assertGreaterEqual(measure(f"lock_all/{CALM}")["requests_per_grant"], 6)

    def test_a_standby_takes_over(self) -> None:
        self.assertEqual(measure("standby/redlock/rtt_2ms/calm")["grants"], 2)

    def test_1000_guards_are_kept_unless_their_only_server_loses_them(self) -> None:
        calm = measure("1000_guards/one_server/rtt_2ms/calm")
        self.assertEqual((calm["grants"], calm["lost_guards"]), (1000, 0))
        for faults in FAULTS:
            self.assertGreater(measure(f"1000_guards/one_server/rtt_2ms/{faults}")["lost_guards"], 100)

    def test_faults_of_the_only_server_show_as_overlaps_and_errors(self) -> None:
        for workload in ("use_100_four_clients", "semaphore", "lock_all"):
            rows = program.measure(f"{workload}/one_server/rtt_2ms/hold_0.1-3000ms/faults_partition_flush", range(8))
            self.assertGreater(sum(row["overlaps"] for row in rows), 0)
            self.assertGreater(sum(row["overlap_ms"] for row in rows), 0)
            self.assertGreater(sum(row["errors"] for row in rows), 0)

    def test_another_simulation_seed_changes_the_jitter_but_not_the_calls(self) -> None:
        usual, other = (measure(f"use_30_four_clients/{CALM}", offset) for offset in (0, 1000))
        self.assertEqual(usual["grants"], other["grants"])
        self.assertNotEqual(usual["wait_p99_ms"], other["wait_p99_ms"])
        self.assertAlmostEqual(usual["use_percent"], other["use_percent"], delta=1)

    def test_an_unknown_case_is_refused(self) -> None:
        with self.assertRaisesRegex(ProgramError, "there is no case writers"):
            measure("writers")


class RealServers(unittest.TestCase):
    def test_a_seed_gives_the_same_figures_again(self) -> None:
        for case in ("standby/redlock/rtt_2ms/real_redis", "readers/one_server/rtt_2ms/hold_0.1-3000ms/real_redis"):
            self.assertEqual(measure(case), measure(case))

    def test_they_get_as_many_requests_as_simulated_servers_and_run_more_commands(self) -> None:
        for servers in ("one_server", "redlock"):
            real, simulated = (measure(f"standby/{servers}/rtt_2ms/{mode}") for mode in ("real_redis", "calm"))
            self.assertAlmostEqual(real["requests_per_grant"] / simulated["requests_per_grant"], 1, delta=0.05)
            self.assertGreater(real["commands_per_grant"], real["requests_per_grant"] + real["writes_per_grant"])


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    program = Program(Path(sys.argv.pop(1)))
    unittest.main()
