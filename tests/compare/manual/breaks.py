"""The examples that may fail, because the changelog has their upgrade step."""

import tomllib
from dataclasses import dataclass
from pathlib import Path

from ..connection import SetupError

LIST = Path(__file__).with_suffix(".toml")


@dataclass(frozen=True)
class Break:
    page: str
    command: str
    # Words of the upgrade step.
    changelog: str


def parse(text: str) -> list[Break]:
    try:
        return [Break(**it) for it in tomllib.loads(text).get("break", [])]
    except (TypeError, tomllib.TOMLDecodeError) as error:
        raise SetupError(f"each [[break]] in {LIST.name} needs page, command and changelog: {error}") from error


def changes_since(version: str, changelog: str) -> str:
    """Returns the sections of the changelog that are newer than a release, as one line."""
    newer, heading, _ = changelog.partition(f"\n## {version}\n")
    if not heading:
        raise SetupError(f"the changelog has no section for {version}")
    return " ".join(newer.partition("\n## ")[2].split())


def without_step(breaks: list[Break], changes: str) -> list[Break]:
    """Returns the breaks whose words are not among the changes."""
    return [it for it in breaks if not it.changelog.strip() or " ".join(it.changelog.split()) not in changes]
