"""Usage: public_names.py FOLDER XML

Fails for each public name that the pages below FOLDER lack. XML is Doxygen's folder for the public headers. A name
counts if it is written as code. A member counts only on a page that also names its class. Some names are left to
their headers, since a page could only list them.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

# The simulation, the test kit apart from the classes that a test makes, and what only the author of a clock needs.
LEFT_TO_HEADERS = re.compile(r"""kunci::(
    testing::(?!ManualClock|InMemoryServer|FaultScope|FaultPlan::(?!clock|take|keep))
    | Wakeup
    | (Clock|SteadyClock|SystemClock)::
)""", re.VERBOSE)


def words_in_code(page: Path) -> set[str]:
    code = re.findall(r"```.*?```|`[^`\n]+`", page.read_text(), re.DOTALL)
    return set(re.findall(r"\w+", " ".join(code)))


def public_names(compound: ElementTree.Element) -> Iterator[tuple[str, set[str]]]:
    """Each full name in a namespace, class or concept, with the words that one page must have for it."""
    kind, scope = compound.get("kind"), compound.findtext("compoundname", "")
    if kind not in ("namespace", "class", "struct", "concept") or compound.get("prot", "public") != "public":
        return
    words = set() if kind == "namespace" else {scope.split("::")[-1]}
    yield scope, words
    for member in compound.iterfind(".//memberdef[@prot='public']"):
        for each in (member, *member.findall("enumvalue")):
            name = each.findtext("name", "")
            if name.isidentifier():  # not an operator, or a destructor
                yield f"{scope}::{name}", words | {name}


def main() -> int:
    pages = [words_in_code(page) for page in Path(sys.argv[1]).rglob("*.md") if page.name != "upgrading.md"]
    compounds = [each for file in sorted(Path(sys.argv[2]).glob("*.xml")) for each in ElementTree.parse(file).getroot()]
    every = (name for each in compounds if each.tag == "compounddef" for name in public_names(each))
    names = {name: words for name, words in every if not LEFT_TO_HEADERS.match(name)}
    missing = [name for name, words in names.items() if not any(words <= page for page in pages)]
    for name in missing:
        print(f"no page has {name}")
    print(f"{len(names) - len(missing)} of {len(names)} public names are on a page")
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main())
