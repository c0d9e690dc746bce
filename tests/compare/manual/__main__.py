"""Runs the shell examples of a release's manual, and fails for each broken example without an upgrade step."""

import argparse
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from ..__main__ import program
from ..commands import Command, Result
from ..connection import SetupError
from ..sandbox import UNAVAILABLE
from . import breaks, pages, shell
from .breaks import Break
from .shell import Storage

CHANGELOG = pages.REPOSITORY / "docs/CHANGELOG.md"
# The servers mostly wait for elections.
PARALLEL_SCRIPTS = 4
UNKNOWN_USAGE = ("flag provided but not defined", "Strongroom has no command")

# The reason for each failure, by page and command.
Failures = dict[tuple[str, str], str]


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python3 -m tests.compare.manual", description=__doc__)
    parser.add_argument("strongroom", type=program, help="the binary to test")
    parser.add_argument("release", metavar="COMMIT", help="the release whose manual is read")
    parser.add_argument("--only", default="", metavar="PAGES", help="a part of their names: kv.md, '#token-'")
    return parser.parse_args()


def failure(page: str, command: Command, result: Result) -> str | None:
    """Returns why the result is not what the manual says."""
    printed = " ".join((result.errors + result.output).split())[-500:]
    if pages.is_unprepared(page, command):
        return f"is unknown: {printed}" if any(it in result.output for it in UNKNOWN_USAGE) else None
    if (result.status != "0") != command.must_fail:
        return f"exits with {result.status}, and prints: {printed}"
    if command.expected not in result.output:
        return f"does not print {command.expected!r}, but: {printed}"
    return None


def run_page(binary: str, page: str, commands: list[Command]) -> Failures:
    storage = Storage.ETCD if page.endswith(pages.ON_ETCD) else Storage.RAFT
    try:
        results = shell.run(binary, commands, storage)
    except SetupError as error:
        return {(page, "the whole page"): str(error)}

    failures: Failures = {}
    for command, result in zip(commands, results, strict=True):
        if pages.is_checked(command) and (reason := failure(page, command, result)):
            failures[page, str(command)] = reason
    return failures


def problems(failures: Failures, listed: list[Break], changes: str) -> Iterator[str]:
    """Yields the failures that are not listed, and the entries that lack a failure or an upgrade step."""
    excused = {(it.page, it.command) for it in listed}
    for (page, command), reason in failures.items():
        if (page, command) not in excused:
            yield f"{page}: {command}\n    {reason}"

    for page, command in sorted(excused - failures.keys()):
        yield f"{page}: {command}\n    does not fail; delete its entry in {breaks.LIST.name}"
    for entry in breaks.without_step(listed, changes):
        yield f"{entry.page}: {entry.command}\n    the changelog has no new step with the words {entry.changelog!r}"


def check(options: argparse.Namespace) -> list[str]:
    listed = [it for it in breaks.parse(breaks.LIST.read_text()) if options.only in it.page]
    changes = breaks.changes_since(pages.version(options.release), CHANGELOG.read_text())

    selected = [(page, commands) for page, commands in pages.scripts(options.release) if options.only in page]
    scripts = [(page, [it for it in commands if not pages.is_left_out(it)]) for page, commands in selected]
    scripts = [(page, commands) for page, commands in scripts if any(map(pages.is_checked, commands))]
    if not scripts:
        raise SetupError(f"no page with examples matches {options.only!r}; check --only and the commit")

    failures: Failures = {}
    with ThreadPoolExecutor(PARALLEL_SCRIPTS) as pool:
        for of_page in pool.map(lambda script: run_page(options.strongroom, *script), scripts):
            failures |= of_page

    total = sum(pages.is_checked(it) for _, commands in selected for it in commands)
    checked = sum(pages.is_checked(it) for _, commands in scripts for it in commands)
    unprepared = sum(
        pages.is_checked(it) and pages.is_unprepared(page, it) for page, of_page in scripts for it in of_page
    )
    print(f"{checked} examples have run, {unprepared} of them unprepared; {total - checked} are left out")
    return list(problems(failures, listed, changes))


def main() -> int:
    options = arguments()
    try:
        if not shell.is_available():
            print("cannot create the sandbox; run as root, or allow user namespaces", file=sys.stderr)
            return UNAVAILABLE
        found = check(options)
    except SetupError as error:
        print(error, file=sys.stderr)
        return 2

    for problem in found:
        print(problem)
    if found:
        print(f"repair each example, or give it an upgrade step in the changelog and an entry in {breaks.LIST}")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
