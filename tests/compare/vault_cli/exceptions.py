"""The differences of commands that `vault-cli.md` lists."""

import re
from dataclasses import dataclass

from .. import hints
from ..commands import Command
from ..connection import SetupError

HEADING = "\n## Shell examples\n"


@dataclass(frozen=True)
class Row:
    """A row of a table. Each member has patterns, of which one must match."""

    versions: tuple[str, ...]
    commands: tuple[str, ...]
    differences: tuple[str, ...]


class Exceptions:
    def __init__(self, page: str, version: str) -> None:
        self.rows = [it for it in table(page) if version in it.versions]
        self.unused = set(self.rows)

    def cover(self, command: Command, difference: str) -> bool:
        for row in self.rows:
            is_named = any(hints.matches(f"*strongroom {it}", str(command)) for it in row.commands)
            if is_named and any(hints.matches(it, difference) for it in row.differences):
                self.unused.discard(row)
                return True
        return False


def table(page: str) -> list[Row]:
    section = page.partition(HEADING)[2].partition("\n## ")[0]
    return [parse(it) for it in section.splitlines() if it.startswith("| `")]


def parse(line: str) -> Row:
    *cells, reason = line.split("|")[1:-1]
    if len(cells) != 3 or not reason.strip():
        raise SetupError(f"this row of the list needs four cells, of which the last is a reason: {line}")
    return Row(*(tuple(re.findall("`([^`]+)`", cell)) for cell in cells))
