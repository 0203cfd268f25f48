"""The time, waiting, and how long this machine keeps a process from running."""

import threading
import time
from collections.abc import Callable

PATIENCE = 40.0  # for what has no bound of its own, such as the start of a cluster
POLL_INTERVAL = 0.05


class BrokenOff(Exception):
    """The scenario cannot go on."""


def now() -> float:
    """All processes of a scenario read this clock, so their times can be compared."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def comes_true(condition: Callable[[], object], within: float) -> bool:
    deadline = now() + within
    while not condition():
        if now() > deadline:
            return False
        time.sleep(POLL_INTERVAL)
    return True


def wait_until(what: str, condition: Callable[[], object], within: float = PATIENCE) -> float:
    """Returns the time at which the condition was seen to hold."""
    if not comes_true(condition, within):
        raise BrokenOff(f"not within {within:g} s: {what}")
    return now()


class StallMeter:
    """Measures by how much a sleeping thread wakes too late."""

    NAP = 0.01

    def __init__(self) -> None:
        self.longest = 0.0
        threading.Thread(target=self._measure, daemon=True).start()

    def _measure(self) -> None:
        woke = now()
        while True:
            time.sleep(self.NAP)
            slept, woke = woke, now()
            self.longest = max(self.longest, woke - slept - self.NAP)
