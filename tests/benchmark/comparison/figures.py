"""The figures that are compared, and when a figure is clearly worse."""

import math
import statistics
from dataclasses import dataclass


@dataclass(frozen=True)
class Figure:
    """A change within either tolerance is not worth a maintainer's time."""

    relative_tolerance: float
    absolute_tolerance: float
    more_is_better: bool = False
    needs_real_redis: bool = False


FIGURES = {
    "overlaps": Figure(0.10, 0.1),
    "overlap_ms": Figure(0.25, 10),
    "lost_guards": Figure(0.10, 0.1),
    "errors": Figure(0.20, 0.5),
    "timeouts": Figure(0.20, 2),
    "grants": Figure(0.03, 0.5, more_is_better=True),
    "wait_p50_ms": Figure(0.15, 0.05),
    "wait_p99_ms": Figure(0.25, 0.05),
    "requests_per_grant": Figure(0.05, 0.05),
    "commands_per_grant": Figure(0.05, 0.05, needs_real_redis=True),
    "writes_per_grant": Figure(0.05, 0.05, needs_real_redis=True),
}

# So low because a comparison has thousands of figures.
SIGNIFICANCE_LEVEL = 1e-5
# The numbers of seeds after which a case is judged, each with the critical value of a one-sided t-test at about that
# level. Fewer than 8 seeds prove nothing, since small counts can agree by chance.
CRITICAL_T = {1: None, 2: None, 4: None, 8: 10.0, 16: 6.1, 32: 5.0, 64: 4.6, 128: 4.4}


def t_test_is_significant(costs: list[float]) -> bool:
    critical_t = CRITICAL_T[len(costs)]
    if critical_t is None:
        return False
    return statistics.fmean(costs) > critical_t * statistics.stdev(costs) / math.sqrt(len(costs))


def sign_test_is_significant(costs: list[float]) -> bool:
    """For costs of very different sizes, such as lost guards, where the t-test is weak."""
    worse = sum(cost > 0 for cost in costs)
    unequal = sum(cost != 0 for cost in costs)
    return sum(math.comb(unequal, count) for count in range(worse, unequal + 1)) * 0.5**unequal < SIGNIFICANCE_LEVEL


@dataclass(frozen=True)
class Change:
    """One figure of one case in both programs, with a value for each seed from 0 on."""

    case: str
    figure: str
    baseline: tuple[float, ...]
    candidate: tuple[float, ...]

    def __post_init__(self) -> None:
        assert len(self.baseline) == len(self.candidate) and self.seeds in CRITICAL_T

    @property
    def seeds(self) -> int:
        return len(self.baseline)

    @property
    def before(self) -> float:
        return statistics.fmean(self.baseline)

    @property
    def after(self) -> float:
        return statistics.fmean(self.candidate)

    @property
    def costs(self) -> list[float]:
        """By how much the candidate is worse, for each seed."""
        sign = -1 if FIGURES[self.figure].more_is_better else 1
        return [sign * (after - before) for before, after in zip(self.baseline, self.candidate)]

    @property
    def cost(self) -> float:
        return statistics.fmean(self.costs)

    @property
    def worst_seed(self) -> int:
        costs = self.costs
        return max(range(self.seeds), key=lambda seed: (costs[seed], self.candidate[seed]))

    @property
    def severity(self) -> float:
        """The cost as a multiple of the tolerance."""
        figure = FIGURES[self.figure]
        return self.cost / max(figure.relative_tolerance * self.before, figure.absolute_tolerance)

    @property
    def is_clearly_worse(self) -> bool:
        return self.severity > 1 and (t_test_is_significant(self.costs) or sign_test_is_significant(self.costs))

    @property
    def is_undecided(self) -> bool:
        """Worse than the tolerance allows, but perhaps by chance."""
        return self.severity > 1 and not self.is_clearly_worse
