"""Plays one scenario in the working directory. run.py starts it in new namespaces.

Usage: play.py NAME SEED WORKER COMMAND SERVER
"""

import sys
import traceback
from pathlib import Path

import catalog
import isolation
from clock import BrokenOff, now
from report import Report
from rig import Programs, Rig

MOST_FAILURES_SHOWN = 10


def play(entry: catalog.Entry, seed: int, programs: Programs) -> Report:
    report = Report()
    try:
        rig = Rig(programs, report, entry.scenario.family, entry.scenario.tls, seed)
        entry.play(rig)
        rig.finish()
    except BrokenOff as reason:
        report.failures.append(f"broken off: {reason}")
    except Exception:  # the figures so far are still of use
        report.failures.append(traceback.format_exc())
    return report


def main() -> int:
    name, seed, *programs = sys.argv[1:]
    isolation.settle_in()
    begun = now()
    report = play(catalog.load()[name], int(seed), Programs(*map(Path, programs)))

    outcome = "FAILED" if report.failures else "passed"
    print(f"{name} {outcome} in {now() - begun:.0f} s, with the seed {seed} and a stall of {report.stall:.2f} s")
    for figure in report.figures:
        print(f"    {figure}")
    for failure in report.failures[:MOST_FAILURES_SHOWN]:  # last, because tests/run repeats the last lines
        print(f"    BROKEN: {failure}")
    if report.failures:
        print(f"    The logs are in {Path.cwd()}. --seed {seed} repeats the faults.")
    return report.exit_code


if __name__ == "__main__":
    sys.exit(main())
