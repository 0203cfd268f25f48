"""Tests that the comparison can fail, with the real workloads. Usage: planted_costs_test.py PROGRAM"""

import shlex
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

CASES = "short_lock/one_server/rtt_2ms/hold_0.1-3*ms/[cr]*"  # on simulated servers, and on a real one
program: Path


def compare_with(candidate: Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-B", str(Path(__file__).with_name("compare.py")), str(program), str(candidate)]
    return subprocess.run([*command, "--cases", CASES], capture_output=True, text=True, check=False)


class PlantedCost(unittest.TestCase):
    def test_a_needless_request_fails_with_its_figures(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            costly = Path(folder, "costly")
            costly.write_text(f'#!/bin/sh\nexec {shlex.quote(str(program))} "$@" --planted-cost\n')
            costly.chmod(0o700)
            result = compare_with(costly)
        self.assertEqual(result.returncode, 1, result)
        for figure in ("requests_per_grant", "commands_per_grant", "wait_p50_ms"):
            self.assertIn(f"WORSE: {figure}", result.stdout)

    def test_the_same_program_passes_without_it(self) -> None:
        result = compare_with(program)
        self.assertEqual(result.returncode, 0, result)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    program = Path(sys.argv.pop(1)).absolute()
    unittest.main()
