"""Reads `hints.toml`, which says what an OpenAPI document cannot: which values make a request succeed."""

import re
import tomllib
from functools import cache, lru_cache
from pathlib import Path

from .connection import Json

HINTS: dict[str, Json] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())


@cache
def pattern(text: str) -> re.Pattern[str]:
    """Compiles a pattern in which `*` is any text, and `{a,b}` is `a` or `b`."""
    escaped = re.escape(text).replace(r"\*", ".*")
    return re.compile(re.sub(r"\\\{([^{}]*,[^{}]*)\\\}", lambda it: f"(?:{it[1].replace(',', '|')})", escaped))


@lru_cache(maxsize=100_000)
def matches(text: str, name: str) -> bool:
    return pattern(text).fullmatch(name) is not None


def names_request(text: str, request: str) -> bool:
    """Reports whether a pattern, with or without a method, matches a request such as `GET pki/roles/:name`."""
    return matches(text, request) or matches(text, request.partition(" ")[2])


@cache
def is_in(key: str, request: str) -> bool:
    return any(names_request(text, request) for text in HINTS[key])


@cache
def entries(table: str, request: str) -> list[Json]:
    """Returns the entries of a table that apply to a request, in the order of the file."""
    return [entry for text, entry in HINTS[table].items() if names_request(text, request)]


@cache
def samples(request: str, field: str) -> list[Json] | None:
    found = (values for entry in entries("values", request) for text, values in entry.items() if matches(text, field))
    return next(found, None)
