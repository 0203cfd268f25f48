"""The scenarios by their names. The file `list` gives the same names to ctest."""

import importlib
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Concatenate, ParamSpec

from hosts import IPV4, Family
from rig import Rig

HERE = Path(__file__).resolve().parent
Arguments = ParamSpec("Arguments")


@dataclass(frozen=True)
class Scenario:
    name: str
    tls: bool = False
    family: Family = IPV4

    def plays(
        self, story: Callable[Concatenate[Rig, Arguments], None], *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> None:
        """Enters this scenario in the catalog."""
        _entries[self.name] = Entry(self, lambda rig: story(rig, *args, **kwargs))


@dataclass(frozen=True)
class Entry:
    scenario: Scenario
    play: Callable[[Rig], None]


_entries: dict[str, Entry] = {}


def labels() -> dict[str, str]:
    """Returns the label of each scenario in `list`, the longest scenario first."""
    lines = (HERE / "list").read_text().splitlines()
    rows = [line.split() for line in lines if line and not line.startswith("#")]
    return {name: label for name, label, _ in sorted(rows, key=lambda row: -int(row[2]))}


def load() -> dict[str, Entry]:
    for file in sorted((HERE / "scenarios").glob("*.py")):
        importlib.import_module(f"scenarios.{file.stem}")
    if unmatched := _entries.keys() ^ labels().keys():
        raise LookupError(f"only in one of scenarios/ and list: {' '.join(sorted(unmatched))}")
    return _entries
