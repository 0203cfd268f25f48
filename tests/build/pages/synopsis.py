"""Usage: synopsis.py FOLDER COMPILER [FLAG]...

Checks each synopsis on the pages below FOLDER against the headers. Each declaration becomes a use of the real thing,
whose type must be the declared one. A call is also made without its default arguments. Errors name the page and its
line.
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

MARKER = "<!-- tests/build/pages/synopsis.py -->"

# What the pages use as placeholders.
PRELUDE = """
#include <kunci/asio.hpp>
#include <kunci/callback.hpp>
#include <kunci/admin.hpp>
#include <kunci/batch_mutex.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/recursive_mutex.hpp>
#include <kunci/run_every.hpp>
#include <kunci/testing.hpp>
#include <kunci/testing/simulation.hpp>
using namespace kunci;
using namespace kunci::testing;
using asio::any_io_executor, asio::awaitable;
using C = HiredisConnection;
struct Result {};
using Work = Result (*)(std::stop_token);
using AsyncWork = awaitable<Result>;
using Keys = std::vector<std::string>;
using Options = AsyncLockOptions;
template <typename T>
using Callback = std::function<void(CallbackError, T)>;
"""

CLASS = re.compile(r"(template <Connection C> )?(?:class|struct) (\w+)(?: : public (\S+))? \{")
ALIAS = re.compile(r"using (\w+) = (.*);")
FUNCTION = re.compile(r"(static )?(?:([^(]+) )?(\w+)\((.*)\)( const)?;")
VARIABLE = re.compile(r"(?:static )?(.+?) (\w+(?:, \w+)*);")


def statements(page: Path) -> Iterator[tuple[int, str]]:
    """Each declaration, or beginning or end of a class, in one line, with the number of its last line."""
    inside, before, pending = False, "", ""
    for number, line in enumerate(page.read_text().splitlines(), 1):
        if line.startswith("```"):
            inside = before == MARKER
        elif inside:
            pending = f"{pending} {line.split('//')[0].strip()}".strip()
            if pending.endswith((";", "{")):
                yield number, pending
                pending = ""
        before = line


def same(actual: str, declared: str) -> str:
    return f"static_assert(std::is_same_v<{actual}, {declared}>);"


def use_of_function(function: re.Match[str], owner: str, number: int) -> str:
    is_static, result, name, listed, const = function.groups("")
    parameters = re.findall(r"\s*((?:<[^>]*>|[^,])+)", listed)
    declared = [each.split(" = ")[0] for each in parameters]
    names = [re.findall(r"\w+", each)[-1] for each in declared]
    arguments = [f"std::forward<decltype({each})>({each})" for each in names]
    required = sum(" = " not in each for each in parameters)
    if not owner:
        callee = name
    elif not result:
        callee = result = owner
    else:
        callee = f"{owner}::{name}" if is_static else f"std::declval<{owner}{const}&>().{name}"
    calls = [f"decltype({callee}({', '.join(each)}))" for each in (arguments, arguments[:required])]
    return f"void use_{number}({', '.join(declared)}) {{ {' '.join(same(each, result) for each in calls)} }}"


def use_of(statement: str, owner: str, number: int) -> str:
    """C++ that compiles only if `owner`, or else the namespace, has what `statement` declares."""
    scope = f"{owner}::" if owner else "::"
    if alias := ALIAS.fullmatch(statement):
        return f"{same(scope + alias[1], alias[2])} {statement}"
    if function := FUNCTION.fullmatch(statement):
        return use_of_function(function, owner, number)
    if variable := VARIABLE.fullmatch(statement):
        return " ".join(same(f"decltype({scope}{name})", variable[1]) for name in variable[2].split(", "))
    return f"#error this is no declaration: {statement}"


def uses(page: Path) -> Iterator[str]:
    owner = ""
    for number, statement in statements(page):
        yield f'#line {number} "{page}"'
        if opened := CLASS.fullmatch(statement):
            owner = opened[2] + ("<C>" if opened[1] else "")
            yield f"namespace class_{number} {{ static_assert(std::is_base_of_v<{opened[3] or owner}, {owner}>);"
        elif statement == "};":
            owner = ""
            yield "}"
        else:
            yield use_of(statement, owner, number)


def main() -> int:
    pages = [page for page in sorted(Path(sys.argv[1]).rglob("*.md")) if MARKER in page.read_text()]
    if not pages:
        sys.exit(f"there is no synopsis in {sys.argv[1]}")
    source = [PRELUDE]
    for number, page in enumerate(pages):
        source += [f"namespace page_{number} {{", *uses(page), "}"]
    command = [*sys.argv[2:], "-fsyntax-only", "-x", "c++", "-"]
    return subprocess.run(command, input="\n".join(source), text=True, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
