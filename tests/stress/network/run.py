#!/usr/bin/python3 -B
"""Runs scenarios on a network that drops packets in silence. tests/stress/README.md has the rest."""

import argparse
import fnmatch
import os
import random
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import catalog
import isolation

BUILD = catalog.HERE.parents[2] / "build"


def program(name: str) -> Path:
    found = shutil.which(name)
    if found is None:
        raise argparse.ArgumentTypeError(f"there is no program {name}")
    return Path(found).absolute()  # not resolved: redis-server may be a link, and goes by its name


def scenario_names(pattern: str) -> list[str]:
    names = [name for name, label in catalog.labels().items() if label == pattern or fnmatch.fnmatch(name, pattern)]
    if not names:
        raise argparse.ArgumentTypeError(f"no scenario matches {pattern}; see {catalog.HERE / 'list'}")
    return names


def parse_arguments() -> argparse.Namespace:
    server = os.environ.get("KUNCI_TEST_REDIS_SERVER") or shutil.which("redis-server") or BUILD / "tools/redis-server"
    seed = os.environ.get("KUNCI_TEST_SEED") or os.environ.get("KUNCI_TEST_RANDOM_SEED") or random.randrange(10**6)
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("scenarios", nargs="+", type=scenario_names, metavar="SCENARIO", help="a name, a pattern or a label")
    add("--worker", type=program, default=str(BUILD / "gcc/tests/kunci_network_worker"), help="of worker.cpp")
    add("--command", type=program, default=str(BUILD / "gcc/examples/kunci/kunci"), help="the program kunci")
    add("--server", type=program, default=str(server), help="a redis-server")
    add("--logs", type=Path, default=BUILD / "network", help="each scenario replaces its own folder in it")
    add("--seed", type=int, default=seed, help="chooses the faults")
    add("--jobs", type=int, default=4, help="how many scenarios run side by side")
    return parser.parse_args()


def run_scenario(name: str, launcher: list[str], options: argparse.Namespace) -> int:
    folder = options.logs / name
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    arguments = [name, str(options.seed), options.worker, options.command, options.server]
    lifeline, our_end = os.pipe()  # see isolation._end_with_runner
    result = subprocess.run(
        [*launcher, sys.executable, "-B", catalog.HERE / "play.py", *arguments],
        cwd=folder,
        env=isolation.environment(),
        stdin=lifeline,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    )
    os.close(lifeline)
    os.close(our_end)
    (folder / "report.txt").write_text(result.stdout)
    print(result.stdout, end="", flush=True)
    if result.returncode == os.EX_TEMPFAIL and (log := os.environ.get("KUNCI_TEST_REPEAT_LOG")):
        broken = next(line.strip() for line in result.stdout.splitlines() if "BROKEN" in line)
        with open(log, "a") as lines:
            print(f"network.{name}: {broken}, with the seed {options.seed} [after a stall]", file=lines)
    return result.returncode


def main() -> int:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # there is nothing to clean up, so do not wait for the threads
    options = parse_arguments()
    try:
        launcher = isolation.find_launcher()
    except isolation.NoNamespaces as reason:
        print(f"error: {reason}", file=sys.stderr)
        return 1
    names = list(dict.fromkeys(name for matches in options.scenarios for name in matches))
    with ThreadPoolExecutor(options.jobs) as pool:
        codes = list(pool.map(lambda name: run_scenario(name, launcher, options), names))
    failed = [name for name, code in zip(names, codes) if code != 0]
    if len(names) > 1:
        print(f"{len(names) - len(failed)} passed, {len(failed)} failed", *failed)
    if set(codes) - {0} == {os.EX_TEMPFAIL}:
        return os.EX_TEMPFAIL
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
