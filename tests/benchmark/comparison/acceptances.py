"""Reads the list of accepted costs."""

import configparser
import re
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

from figures import FIGURES, Change

KEYS = ("cases", "figures", "up_to", "reason", "sentence")


class ListError(Exception):
    """The list of accepted costs is wrong."""


@dataclass(frozen=True)
class Acceptance:
    title: str
    case_patterns: list[str]
    figures: list[str]
    limit: float
    limit_is_percent: bool

    def matches(self, change: Change) -> bool:
        return change.figure in self.figures and any(fnmatchcase(change.case, each) for each in self.case_patterns)

    def accepts(self, change: Change) -> bool:
        limit = change.before * self.limit / 100 if self.limit_is_percent else self.limit
        return self.matches(change) and change.cost <= limit


def unwrapped(text: str) -> str:
    return " ".join(text.replace("**", "").split())


def steps_from(version: str, upgrading: Path) -> str:
    """What the page tells the users of that release. An older sentence tells them of no new cost."""
    return upgrading.read_text(encoding="utf-8").partition(f"\n## From {version}\n")[2].partition("\n## ")[0]


def parse_section(section: configparser.SectionProxy, version: str, upgrading: Path) -> Acceptance:
    where = f"the acceptance [{section.name}]"
    if set(section) != set(KEYS) or not all(section.values()):
        raise ListError(f"{where} needs a value for exactly these keys: {', '.join(KEYS)}")
    figures = section["figures"].split()
    if unknown := set(figures) - set(FIGURES):
        raise ListError(f"{where} names the unknown figure {min(unknown)}; there are {', '.join(FIGURES)}")
    limit = re.fullmatch(r"(\d+(?:\.\d+)?) ?(%?)", section["up_to"])
    if not limit:
        raise ListError(f"{where} needs a number or a percentage for up_to, not '{section['up_to']}'")
    sentence = unwrapped(section["sentence"])
    if " " not in sentence or not sentence.endswith("."):
        raise ListError(f"{where} needs a whole sentence, with its full stop")
    if sentence not in unwrapped(steps_from(version, upgrading)):
        raise ListError(f"the sentence of {where} is not in {upgrading}, under '## From {version}'")
    return Acceptance(section.name, section["cases"].split(), figures, float(limit[1]), limit[2] == "%")


def read_acceptances(path: Path, version: str, upgrading: Path) -> list[Acceptance]:
    parser = configparser.ConfigParser(interpolation=None)
    try:
        parser.read_string(path.read_text(encoding="utf-8"), path.name)
    except configparser.Error as error:
        raise ListError(f"{path} is malformed: {error}") from error
    return [parse_section(parser[title], version, upgrading) for title in parser.sections()]
