"""A shell command, and its result."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Command:
    text: str
    must_fail: bool = False
    # A text that the output must contain.
    expected: str = ""
    # The name in the last comment "# On NAME" of the manual's block.
    machine: str = ""

    def __str__(self) -> str:
        return " ".join(self.text.replace("\\\n", "").split())


@dataclass(frozen=True)
class Result:
    # The exit code.
    status: str
    output: str
    errors: str = ""
