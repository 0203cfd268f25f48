"""Tests that each feature costs exactly the round trips in this file. Usage: round_trips_test.py PROGRAM

The last release is no measure for these: a feature that has got faster since could lose that unnoticed.
"""

import sys
import unittest
from pathlib import Path

from workload_program import Program

# Before the work and after it, on one server and on a Redlock alike.
BLOCKING = {
    "guard": "1+1",
    "guard_with_wait": "1+1",
    "fencing": "1+1",
    "reader": "1+1",
    "permit": "1+1",
    "token": "1+1",
    "with_lock": "1+1",
    "holders": "1",
    "refused_try": "1",
    "DistributedMutex": "1+1",
    "RecursiveMutex": "1+1",
    "BatchMutex": "1+1",
    "lock_all_2": "2+1",
    "lock_all_2_with_wait": "2+1",
    "lock_all_8": "8+1",
    "lock_all_8_with_wait": "2+1",
    "lock_all_100": "3+2",
    "lock_all_100_with_wait": "3+2",
}
# The destructor of a guard does not wait there.
EVENT_LOOP = BLOCKING | dict.fromkeys(("guard", "guard_with_wait", "fencing", "reader", "permit"), "1+0")
program: Program


class RoundTrips(unittest.TestCase):
    def test_each_feature_costs_those_of_the_table(self) -> None:
        counts = program.round_trips()
        self.assertEqual({name.partition("/")[0] for name in counts}, set(BLOCKING))
        for name, count in counts.items():
            feature, _, client = name.split("/")
            with self.subTest(name):
                self.assertEqual(count, (EVENT_LOOP if client == "event_loop" else BLOCKING)[feature])


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    program = Program(Path(sys.argv.pop(1)))
    unittest.main()
