"""Runs a build of kunci_workloads, and reads its rows."""

import re
import shlex
import subprocess
from dataclasses import dataclass
from pathlib import Path

from figures import FIGURES

Row = dict[str, float]


class ProgramError(Exception):
    """The program is missing, has failed, or has printed something unexpected."""


def mode_of(case: str) -> str:
    return case.rpartition("/")[2]


def has_faults(case: str) -> bool:
    return mode_of(case).startswith("faults")


def workload_of(case: str) -> str:
    return case.partition("/")[0]


def figures_of(case: str) -> list[str]:
    return [name for name, figure in FIGURES.items() if mode_of(case) == "real_redis" or not figure.needs_real_redis]


def parse_row(case: str, line: str) -> Row:
    row: Row = {}
    for field in line.split():
        match = re.fullmatch(r"(\w+)=(\d+(\.\d+)?(e[+-]\d\d)?)", field)
        if not match or match[1] in row:
            raise ProgramError(f"a row of {case} has the malformed or repeated field '{field}'")
        row[match[1]] = float(match[2])
    for name in ["seed", *figures_of(case)]:
        if name not in row:
            raise ProgramError(f"a row of {case} lacks {name}")
    return row


@dataclass(frozen=True)
class Program:
    path: Path
    simulation_offset: int = 0

    def cases(self) -> list[str]:
        return self.output_of([str(self.path.absolute()), "--list"])

    def round_trips(self) -> dict[str, str]:
        """Such as "2+1" for "lock_all_2/redlock/blocking"."""
        return dict(line.split() for line in self.output_of([str(self.path.absolute()), "--round-trips"]))

    def command(self, case: str, *seeds: int) -> list[str]:
        offset = ["--simulation-offset", str(self.simulation_offset)] if self.simulation_offset else []
        return [str(self.path.absolute()), case, *offset, *map(str, seeds)]

    def measure(self, case: str, seeds: range) -> list[Row]:
        command = self.command(case, *seeds)
        rows = [parse_row(case, line) for line in self.output_of(command)]
        if [row["seed"] for row in rows] != list(seeds):
            raise ProgramError(f"{shlex.join(command)} has not printed one row for each seed")
        return rows

    def output_of(self, command: list[str]) -> list[str]:
        if not self.path.is_file():
            raise ProgramError(f"{self.path} is not built; that of the release needs a clone with the whole history")
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            raise ProgramError(f"{shlex.join(command)} has ended with {result.returncode}: {result.stderr.strip()}")
        return result.stdout.splitlines()
