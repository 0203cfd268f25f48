"""The figures of a scenario, and the bounds that they break."""

import math
import os

from clock import StallMeter


class Report:
    def __init__(self) -> None:
        self.figures: list[str] = []
        self.failures: list[str] = []
        self._failures_after_stall = 0
        self._stalls = StallMeter()

    @property
    def stall(self) -> float:
        return self._stalls.longest

    @property
    def exit_code(self) -> int:
        """EX_TEMPFAIL has repeat-after-stall.sh play the scenario again."""
        if not self.failures:
            return 0
        return os.EX_TEMPFAIL if self._failures_after_stall == len(self.failures) else 1

    def show(self, figure: str) -> None:
        self.figures.append(figure)

    def expect(self, holds: bool, failure: str) -> None:
        if not holds:
            self.failures.append(failure)

    def time(self, name: str, seconds: float, at_most: float) -> None:
        self._bound(f"{name}: {seconds:.2f} s", seconds <= at_most, f"{at_most:g} s", seconds - at_most)

    def count(self, name: str, count: int, at_most: int) -> None:
        self._bound(f"{name}: {count}", count <= at_most, str(at_most), least_stall=math.inf)

    def none_in_time(self, name: str, count: int, slack: float) -> None:
        """Counts what happens when a time limit passes, such as failed calls. A stall beyond `slack` can cause them."""
        self._bound(f"{name}: {count}", count == 0, "0", slack)

    def _bound(self, figure: str, holds: bool, bound: str, least_stall: float) -> None:
        if holds:
            self.figures.append(figure)
            return
        self.failures.append(f"{figure} (at most {bound})")
        if self.stall >= least_stall:
            self._failures_after_stall += 1
