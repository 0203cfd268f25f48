"""The figures of a scenario, and the bounds that they break."""

from clock import StallMeter


class Report:
    def __init__(self) -> None:
        self.figures: list[str] = []
        self.failures: list[str] = []
        self._stalls = StallMeter()

    @property
    def stall(self) -> float:
        return self._stalls.longest

    def show(self, figure: str) -> None:
        self.figures.append(figure)

    def expect(self, holds: bool, failure: str) -> None:
        if not holds:
            self.failures.append(failure)

    def time(self, name: str, seconds: float, at_most: float) -> None:
        """The bound grows by the machine's longest stall."""
        self._bound(f"{name}: {seconds:.2f} s", seconds <= at_most + self.stall, f"{at_most:g} s")

    def count(self, name: str, count: int, at_most: int) -> None:
        self._bound(f"{name}: {count}", count <= at_most, str(at_most))

    def none_in_time(self, name: str, count: int, slack: float) -> None:
        """Counts what happens when a time limit passes, such as failed calls. A stall beyond `slack` excuses them."""
        if count and self.stall > slack:
            self.show(f"{name}: {count}, excused by a stall of over {slack:g} s")
        else:
            self.count(name, count, at_most=0)

    def _bound(self, figure: str, holds: bool, bound: str) -> None:
        if holds:
            self.figures.append(figure)
        else:
            self.failures.append(f"{figure} (at most {bound})")
