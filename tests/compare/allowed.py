"""The list of allowed differences, which is a table in `allowed.md`."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from . import hints, history
from .calls import Call
from .catalog import Endpoint
from .connection import SetupError
from .findings import Finding, Kind

PAGE = Path(__file__).with_name("allowed.md")
HEADING = "# Allowed differences"


@dataclass(frozen=True)
class Line:
    """A row of the table. Each member has patterns, of which one must match."""

    requests: tuple[str, ...]
    conditions: tuple[str, ...]
    differences: tuple[str, ...]

    def covers(self, finding: Finding, earlier: Sequence[Call]) -> bool:
        texts = (str(finding), f"{finding.kind} {finding.subject}")
        if not any(hints.matches(it, text) for it in self.differences for text in texts):
            return False
        if not self.conditions:
            return True
        traits = finding.traits() + history.traits(finding.call, earlier)
        return any(all(holds(part, traits) for part in it.split(" & ")) for it in self.conditions)


def holds(condition: str, traits: list[str]) -> bool:
    return condition.startswith("not ") != any(hints.matches(condition.removeprefix("not "), it) for it in traits)


class Allowed:
    def __init__(self, page: str) -> None:
        rows = (it for it in page.partition(HEADING)[2].splitlines() if it.startswith("| `"))
        self.lines = [parse(row) for row in rows]
        self.used: set[Line] = set()
        # Findings that a line without conditions has covered. Most occur in every read of an object.
        self.always: set[tuple[Kind, str, str, Endpoint]] = set()
        self.by_request: dict[str, list[Line]] = {}

    def is_constant(self, finding: Finding) -> bool:
        """Reports whether a covered finding is allowed in every response of its endpoint."""
        return identity(finding) in self.always

    def of_request(self, request: str) -> list[Line]:
        if request not in self.by_request:
            lines = [line for line in self.lines if any(hints.names_request(it, request) for it in line.requests)]
            self.by_request[request] = lines
        return self.by_request[request]

    def covers(self, finding: Finding, earlier: Sequence[Call] = ()) -> bool:
        key = identity(finding)
        if key in self.always:
            return True
        for call in filter(None, (finding.read, finding.call)):
            for line in self.of_request(str(call.endpoint)):
                if line.covers(finding, earlier):
                    self.used.add(line)
                    if not line.conditions and call.endpoint is key[-1]:
                        self.always.add(key)
                    return True
        return False


def identity(finding: Finding) -> tuple[Kind, str, str, Endpoint]:
    return finding.kind, finding.subject, finding.values, (finding.read or finding.call).endpoint


def parse(row: str) -> Line:
    *cells, reason = row.strip().split("|")[1:-1]
    if len(cells) != 3 or not reason.strip():
        raise SetupError(f"this row of the list needs four cells, of which the last is a reason: {row}")
    line = Line(*(tuple(re.findall("`([^`]+)`", cell)) for cell in cells))
    if not line.differences or any(it.split()[0] not in list(Kind) for it in line.differences):
        raise SetupError(f"each difference in the list must begin with one of {', '.join(Kind)}: {row}")
    return line
