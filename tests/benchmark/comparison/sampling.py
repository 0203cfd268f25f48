"""Runs both programs on each case, with as many seeds as its verdict needs."""

import os
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatchcase

from figures import CRITICAL_T, Change
from workload_program import Program, ProgramError, Row, figures_of, has_faults

# A figure that these seeds leave undecided passes. Only a new overlap gets more.
MOST_SEEDS = 32
# They show an overlap that a quarter of the runs have, in 99 cases of 100.
SEEDS_TO_FIND_AN_OVERLAP = 16


class Rows:
    """The rows of one case in one program. Each seed runs once."""

    def __init__(self, program: Program, case: str) -> None:
        self.program = program
        self.case = case
        self.rows: list[Row] = []

    def values(self, figure: str, seeds: int) -> tuple[float, ...]:
        if len(self.rows) < seeds:
            self.rows += self.program.measure(self.case, range(len(self.rows), seeds))
        return tuple(row[figure] for row in self.rows[:seeds])


def may_be_new(overlaps: Change, candidate: Rows) -> bool:
    """A second holder is grave even if it is rare, and then the first seeds of a case are unlikely to show it."""
    if any(overlaps.baseline) or overlaps.is_clearly_worse:
        return False
    return any(candidate.values("overlaps", max(overlaps.seeds, SEEDS_TO_FIND_AN_OVERLAP)))


def sample_case(baseline: Program, candidate: Program, case: str) -> list[Change]:
    before, after = Rows(baseline, case), Rows(candidate, case)
    changes: dict[str, Change] = {}
    undecided = figures_of(case)
    fewest_seeds = 2 if has_faults(case) else 1  # a run has many calls, but only two faults
    for seeds in (each for each in CRITICAL_T if each >= fewest_seeds):
        for name in figures_of(case):
            changes[name] = Change(case, name, before.values(name, seeds), after.values(name, seeds))
        # A figure that has passed once asks for no more seeds, or some figure of a noisy case always would.
        undecided = [name for name in undecided if changes[name].is_undecided and seeds < MOST_SEEDS]
        if not undecided and not may_be_new(changes["overlaps"], after):
            break
    return list(changes.values())


def sample(baseline: Program, candidate: Program, pattern: str = "*") -> list[Change]:
    """Returns each figure of each case whose name matches the pattern."""
    known = set(baseline.cases())
    if unpaired := known ^ set(candidate.cases()):
        raise ProgramError(f"only one program has the case {min(unpaired)}; build both again")
    cases = sorted(case for case in known if fnmatchcase(case, pattern))
    if not cases:
        raise ProgramError(f"no case matches '{pattern}'")
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        by_case = pool.map(lambda case: sample_case(baseline, candidate, case), cases)
        return [change for changes in by_case for change in changes]
