#!/usr/bin/python3 -B
"""Compares two builds of kunci_workloads. Exits with 1 if the comparison fails, and with 2 if it cannot be made."""

import argparse
import sys
from pathlib import Path

from acceptances import ListError, read_acceptances
from report import Report
from sampling import sample
from verdict import Verdict
from workload_program import Program, ProgramError


def parse(words: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("baseline", type=Path, help="such as build/gcc/tests/kunci_workloads_of_release")
    parser.add_argument("candidate", type=Path, help="such as build/gcc/tests/kunci_workloads")
    scope = parser.add_mutually_exclusive_group()  # among fewer cases, an acceptance could look unused
    scope.add_argument("--accepted", type=Path, metavar="FILE", help="the list of accepted costs")
    scope.add_argument("--cases", default="*", metavar="PATTERN", help="only these cases, such as '*/redlock/*/calm'")
    parser.add_argument("--release", metavar="VERSION", help="the version of the baseline; --accepted needs it")
    parser.add_argument("--upgrading", type=Path, metavar="FILE", help="the page with the sentences of accepted costs",
                        default=Path(__file__).resolve().parents[3] / "examples/guide/upgrading.md")
    parser.add_argument("--simulation-offset", type=int, default=0, metavar="N",
                        help="give the candidate other simulation seeds, to see what chance alone does")
    parser.add_argument("--verbose", action="store_true", help="list each case, not only the worst of each workload")
    options = parser.parse_args(words)
    if options.accepted and not options.release:
        parser.error("--accepted needs --release")
    return options


def main(words: list[str]) -> int:
    options = parse(words)
    baseline = Program(options.baseline)
    candidate = Program(options.candidate, options.simulation_offset)
    try:
        acceptances = read_acceptances(options.accepted, options.release, options.upgrading) if options.accepted else []
        verdict = Verdict(sample(baseline, candidate, options.cases), acceptances)
    except (ListError, ProgramError, OSError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    Report(baseline, candidate, options.verbose).print_verdict(verdict)
    return 0 if verdict.has_passed else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
