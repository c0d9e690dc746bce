"""Compares the commands and flags in the help texts, and finds the flags that the script does not try."""

import re
import subprocess
from collections.abc import Iterator
from concurrent.futures import Executor
from dataclasses import dataclass
from pathlib import Path

from ..sandbox import ENVIRONMENT
from .script import FORMAT

MANUAL = Path(__file__).parents[3] / "docs/reference/vault/api.md"
# Our help for a flag that is accepted only to be ignored or refused begins with these words.
NO_FEATURE = ("Has no effect", "Not supported")


@dataclass(frozen=True)
class Flag:
    is_switch: bool
    # Whether it is one of the connection flags, which have the same code in all commands.
    is_shared: bool
    help: str


@dataclass(frozen=True)
class Help:
    subcommands: list[str]
    flags: dict[str, Flag]


def parse(text: str) -> Help:
    subcommands: list[str] = []
    flags: dict[str, Flag] = {}
    parts = re.split(r"(?m)^(\w[\w ]*):$", text)

    for heading, section in zip(parts[1::2], parts[2::2], strict=True):
        if heading.endswith("commands"):
            subcommands += re.findall(r"(?m)^    ([a-z][\w-]*)", section)
        for names, description in re.findall(r"(?m)^  (-\w.*)\n +(.*)", section):
            for name, value in re.findall(r"(?:^|, )(-[\w-]+)(=<[^>]*>)?", names):
                flags[name] = Flag(value in ("", "=<*bool>"), heading.startswith("HTTP"), description)
    return Help(subcommands, flags)


def read(program: str, command: str) -> Help:
    words = [program, *command.split(), "-h"]
    result = subprocess.run(words, env=ENVIRONMENT, capture_output=True, text=True, check=False)
    return parse(result.stdout + result.stderr)


def walk(vault: str, strongroom: str, pool: Executor) -> dict[str, tuple[Help, Help | None]]:
    """Returns both help texts of each command of Vault. Ours is `None` for a command or group that we lack."""
    found: dict[str, tuple[Help, Help | None]] = {}
    level = [""]

    while level:
        helps = list(pool.map(lambda it: (it, read(vault, it), read(strongroom, it)), level))
        level = []
        for command, theirs, ours in helps:
            if not theirs.subcommands:
                found[command] = (theirs, ours)
            for word in theirs.subcommands:
                name = f"{command} {word}".strip()
                if word in ours.subcommands:
                    level.append(name)
                else:
                    found[name] = (Help([], {}), None)
    return found


def omissions() -> set[str]:
    """Returns the names in the manual's table of omissions."""
    return set(re.findall("`([^`]+)`", MANUAL.read_text().partition("\n## Omissions\n")[2]))


def calls(lines: list[str], command: str) -> list[str]:
    """Returns the flags and arguments of each call of a command, without those in double quotes."""
    unquoted = (re.sub(r'"[^"]*"', "", it) for it in lines)
    return [it for line in unquoted for it in re.findall(rf"strongroom {command}(?![\w-])([^|;&)]*)", line)]


def differences(command: str, theirs: Help, ours: Help | None, lines: list[str], listed: set[str]) -> Iterator[str]:
    if ours is None:
        if command not in listed:
            yield "unlisted command"
        return

    own_calls = calls(lines, command)
    if not own_calls:
        yield "untried command"

    for name, flag in theirs.flags.items():
        own = ours.flags.get(name)
        if own is None:
            yield f"missing {name}"
        elif own.is_switch != flag.is_switch:
            yield f"switch {name}"
        elif own.help.startswith(NO_FEATURE):
            if name not in listed:
                yield f"unlisted {name}"
        elif own_calls and not is_tried(name, lines if flag.is_shared else own_calls):
            yield f"untried {name}"


def is_tried(flag: str, texts: list[str]) -> bool:
    pattern = re.escape(f" -format={FORMAT}") if flag == "-format" else rf" {flag}(?![\w-])"
    return any(re.search(pattern, it) for it in texts)
