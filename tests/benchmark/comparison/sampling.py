"""Runs both programs on each case, with as many seeds as its verdict needs."""

import os
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatchcase

from figures import CRITICAL_T, Change
from workload_program import Program, ProgramError, Row, figures_of, has_faults


def sample_case(baseline: Program, candidate: Program, case: str) -> list[Change]:
    before: list[Row] = []
    after: list[Row] = []
    changes: dict[str, Change] = {}
    undecided = figures_of(case)
    fewest_seeds = 2 if has_faults(case) else 1  # a run has many calls, but only two faults
    for count in (each for each in CRITICAL_T if each >= fewest_seeds):
        seeds = range(len(before), count)
        before += baseline.measure(case, seeds)
        after += candidate.measure(case, seeds)
        for name in figures_of(case):
            changes[name] = Change(case, name, tuple(row[name] for row in before), tuple(row[name] for row in after))
        # A figure that has passed once asks for no more seeds, or some figure of a noisy case always would.
        undecided = [name for name in undecided if changes[name].is_undecided]
        if not undecided:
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
