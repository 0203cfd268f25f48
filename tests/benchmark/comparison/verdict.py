"""Decides which changes fail the comparison."""

from acceptances import Acceptance
from figures import Change
from workload_program import has_faults


def breaks_exclusion(change: Change) -> bool:
    return change.figure == "overlaps" and not has_faults(change.case) and change.after > 0


class Verdict:
    def __init__(self, changes: list[Change], acceptances: list[Acceptance]) -> None:
        worse = [change for change in changes if change.is_clearly_worse and not breaks_exclusion(change)]
        self.case_count = len({change.case for change in changes})
        self.calm_overlaps = [change for change in changes if breaks_exclusion(change)]
        self.accepted = [change for change in worse if any(each.accepts(change) for each in acceptances)]
        self.regressions = [change for change in worse if change not in self.accepted]
        # An undecided figure keeps its acceptance in use, or a cost near the critical value would fail either way.
        beyond_tolerance = [change for change in changes if change.severity > 1]
        self.unused = [each for each in acceptances if not any(map(each.matches, beyond_tolerance))]

    @property
    def has_passed(self) -> bool:
        return not (self.calm_overlaps or self.regressions or self.unused)
