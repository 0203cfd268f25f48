"""The checker's rules on the recorded tenures. They have no margin for a slow machine."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from history import Tenure


@dataclass(frozen=True)
class Overlap:
    """More holders at once than one of them allows."""

    holders: tuple[Tenure, ...]

    @property
    def begin(self) -> float:
        return max(each.begin for each in self.holders)

    @property
    def end(self) -> float:
        return min(each.end for each in self.holders)

    def __str__(self) -> str:
        names = " and ".join(each.client for each in self.holders)
        return f"{names} held {self.holders[0].key} together from {self.begin:.4f} to {self.end:.4f}"


def _in_order(tenures: Iterable[Tenure]) -> list[Tenure]:
    """Leaves out a tenure whose lease was over before its holder could look at it."""
    return sorted((each for each in tenures if each.end > each.begin), key=lambda each: each.begin)


def _holders_at_each_grant(tenures: Iterable[Tenure]) -> Iterator[tuple[Tenure, ...]]:
    holders_of: dict[str, tuple[Tenure, ...]] = {}
    for tenure in _in_order(tenures):
        staying = [each for each in holders_of.get(tenure.key, ()) if each.end > tenure.begin]
        holders_of[tenure.key] = (*staying, tenure)
        yield holders_of[tenure.key]


def overlaps(tenures: Iterable[Tenure]) -> list[Overlap]:
    """The holders of a lock number at most the lowest of their limits."""
    return [
        Overlap(holders)
        for holders in _holders_at_each_grant(tenures)
        if len(holders) > min(each.limit for each in holders)
    ]


def most_holders(tenures: Iterable[Tenure]) -> int:
    return max(map(len, _holders_at_each_grant(tenures)), default=0)


def stale_tokens(tenures: Iterable[Tenure]) -> list[Tenure]:
    """A fencing token is greater than all before it. Only holders that share a lock may have the same."""
    stale = []
    newest_of: dict[str, Tenure] = {}
    for tenure in _in_order(each for each in tenures if each.token):
        newest = newest_of.get(tenure.key)
        if newest is None or tenure.token > newest.token:
            newest_of[tenure.key] = tenure
        elif tenure.token < newest.token or 1 in (tenure.limit, newest.limit):
            stale.append(tenure)
    return stale


def hand_offs(tenures: Iterable[Tenure]) -> list[float]:
    """Returns the times for which one lock was free between its tenures."""
    ordered = _in_order(tenures)
    return [later.begin - earlier.end for earlier, later in zip(ordered, ordered[1:])]
