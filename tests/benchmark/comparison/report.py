"""Prints a verdict."""

import shlex
from dataclasses import dataclass

from figures import Change
from verdict import Verdict
from workload_program import Program, workload_of


def describe(change: Change) -> str:
    percent = f"{100 * (change.after / change.before - 1):+.0f} %" if change.before else ""
    return f"{change.before:10.2f} -> {change.after:<10.2f}{percent:>9}  {change.case}"


@dataclass(frozen=True)
class Report:
    baseline: Program
    candidate: Program
    is_verbose: bool

    def print_verdict(self, verdict: Verdict) -> None:
        self.print_changes("OVERLAP WITHOUT A FAULT", verdict.calm_overlaps)
        self.print_changes("WORSE", verdict.regressions)
        self.print_changes("accepted", verdict.accepted)
        for acceptance in verdict.unused:
            print(f"UNUSED: the acceptance [{acceptance.title}] matches no worse figure; remove it\n")
        print(f"{'passed' if verdict.has_passed else 'FAILED'}: {verdict.case_count} cases against "
              f"{self.baseline.path.name}; {len(verdict.regressions) + len(verdict.calm_overlaps)} figures fail, "
              f"{len(verdict.accepted)} are accepted")
        if verdict.regressions:
            print("--verbose lists each case. tests/benchmark/comparison/README.md says how to accept a cost.")

    def print_changes(self, heading: str, changes: list[Change]) -> None:
        """Grouped by figure, the worst first."""
        worst_first = sorted(changes, key=lambda change: -change.severity)
        for figure in dict.fromkeys(change.figure for change in worst_first):
            print(f"{heading}: {figure}")
            self.print_figure([change for change in worst_first if change.figure == figure])

    def print_figure(self, worst_first: list[Change]) -> None:
        groups: dict[str, list[Change]] = {}
        for change in worst_first:
            groups.setdefault(change.case if self.is_verbose else workload_of(change.case), []).append(change)
        for worst, *others in groups.values():
            print(describe(worst) + (f" (and {len(others)} more)" if others else ""))
        first = worst_first[0]
        print("  To replay the first case (add --trace for its events):")
        for program in (self.baseline, self.candidate):
            print(f"    {shlex.join(program.command(first.case, first.worst_seed))}")
        print()
