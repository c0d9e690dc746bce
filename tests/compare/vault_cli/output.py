"""Compares the results of a command. Output may grow, and random values may differ."""

import json
import math
import re
from collections.abc import Iterator

from ..commands import Command, Result
from ..connection import Json

# A script takes the whole output of these commands as a value.
CAPTURED = re.compile(r" -(field|token-only|decode|generate-otp)\b(?!.*\|\s*strongroom )|^strongroom print token")

DURATION = r"-?(?:\d+(?:\.\d+)?(?:h|ms|m|s|µs| m?s))+"
COUNTDOWN = re.compile(r"(?m)^((?:\S*\.)?(?:ttl|token_duration|lease_duration)) ((?:\d+[hms])+|\d+)$")
COUNTDOWN_STEP_SECONDS = 300
UNIT_SECONDS = {"h": 3600, "m": 60, "s": 1, "": 1}

# Patterns for the values that differ between two runs of one binary, with their replacements.
VARYING = (
    # A value that is printed twice must not pass as one longer value.
    (r"\A(\S{8,})\1", r"\1 \1"),
    (r"(?s)(-----BEGIN [A-Z0-9 ]+-----).*?-----END [A-Z0-9 ]+-----", r"\1"),
    (r"\d{4}-\d\d-\d\d([T ]\d\d[:-]\d\d([:-]\d\d)?(\.\d+)?Z?)?|\b[12]\d{9}\b|\d\d \w{3} \d\d \d\d:\d\d", "TIME"),
    (r"(?<=strongroom-tls-)\w+", "RANDOM"),
    (r"(?=[\w+/-]*[a-z])(?=[\w+/-]+[A-Z])[\w+/-]{20,}=*", "RANDOM"),
    (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|([0-9a-f]{2}[:-]){7,}[0-9a-f]{2}", "RANDOM"),
    # A short ID without letters differs from a number only by its prefix, as in an accessor.
    (r"[0-9a-f]{12,}|((?<=\w[_-])|(?=\d*[a-f]))[0-9a-f]{8,}", "RANDOM"),
    (r"(?<=secret=)\w+|RANDOM\.\w+", "RANDOM"),
    (r"(?<!\d)(?<!\d\.)\d+\.\d+\.\d+(?!\.?\d)( \([\w-]+\))?", "VERSION"),
    # The ID of a namespace.
    (r"(?m)(^id |map\[\] )\w{6}\b", r"\1RANDOM"),
    # Measurements.
    (rf"(?<=Last Contact: ){DURATION}|(commits?, ){DURATION}|{DURATION}(?= ago)", r"\1DURATION"),
    (r"(?im)(index|commit|^entries|^term|last term|^size|_ms|encryption count)(:? )-?[\d.]+$", r"\1\2NUMBER"),
    (r"\d+ (commits?|entries)\b", "NUMBER"),
    (rf"(active|standby) {DURATION} {DURATION} n/a", r"\1 DURATION DURATION n/a"),
    # The winner of an election, and whether the probes in the background have ended.
    (rf"(active|standby) {DURATION} {DURATION} \d+", "ROLE DURATION DURATION NUMBER"),
    (r"(?m)(?<=ago) (ready|not checked)$|^The readiness of .* is not fully checked.*", ""),
)


def rounded(countdown: re.Match[str]) -> str:
    """Rounds up a TTL that counts down. A number stays a number, and a duration keeps a unit."""
    name, value = countdown.groups()
    seconds = sum(int(count) * UNIT_SECONDS[unit] for count, unit in re.findall(r"(\d+)([hms]?)", value))
    steps = math.ceil(seconds / COUNTDOWN_STEP_SECONDS)
    return f"{name} about {steps * COUNTDOWN_STEP_SECONDS}{'' if value.isdigit() else 's'}"


def masked(text: str) -> str:
    for pattern, replacement in VARYING:
        text = re.sub(pattern, replacement, text)
    return COUNTDOWN.sub(rounded, text)


def captured(command: Command, output: str) -> str:
    # Only the command tells a TOTP code from a number.
    return re.sub(r"\d{6}", "RANDOM", output) if " -field=code " in command.text else masked(output)


def members(value: Json, path: str = "") -> Iterator[str]:
    if isinstance(value, dict):
        yield f"{path or '.'} is an object"
        for name, member in value.items():
            yield from members(member, f"{path}.{name}")
    elif isinstance(value, list):
        yield f"{path or '.'} is an array"
        for item in value:
            yield from members(item, f"{path}[]")
    else:
        yield f"{path} {json.dumps(value)}"


def entries(line: str) -> list[str]:
    """Splits a table row whose value is a map, because a new entry can appear anywhere in it."""
    key, _, value = line.partition(" ")
    if not value.startswith(("map[", "[map[")) or value.startswith("map[]"):
        return [line]
    return [f"{key} {it}" for it in re.split(r"map\[|[][ ]", value) if it]


def lines(output: str) -> list[str]:
    """Returns the lines without colors, alignment and random values. JSON gives one line for each value."""
    text = re.sub(r"\x1b\[[\d;?]*[A-Za-z]|\r", "", output)
    try:
        text = "\n".join(members(json.loads(text))) if text.startswith(("{", "[")) else text
    except json.JSONDecodeError:
        pass

    text = masked(re.sub(r"[ \t]+", " ", text))
    text = re.sub(r"[-=]{2,}", "--", text)
    return [it for line in text.splitlines() for it in entries(line.strip()) if it]


def is_split(line: str, others: list[str]) -> bool:
    """Reports whether the line has several sentences, each of which is in one of the other lines."""
    sentences = re.split(r"(?<=[.!]) ", line)
    return len(sentences) > 1 and all(any(sentence in it for it in others) for sentence in sentences)


def differences(command: Command, theirs: Result, ours: Result) -> list[str]:
    """Returns what would break a script that was written for Vault's CLI."""
    if theirs.status != ours.status:
        return [f"exit code {theirs.status} → {ours.status}"]
    # Help is for people, so its wording may change.
    if re.search("strongroom (path-help|auth help)", command.text) and ours.output:
        return []

    if CAPTURED.search(str(command)):
        before = captured(command, theirs.output)
        after = captured(command, ours.output)
        return [] if before == after else [f"value {before!r} → {after!r}"]

    found = []
    remaining = sorted(lines(ours.output), key=len)
    for line in lines(theirs.output):
        grown = next((it for it in remaining if f"{it} ".startswith(f"{line} ")), None)
        if grown is None:
            found.append(f"split {line}" if is_split(line, remaining) else f"lost {line}")
        else:
            remaining.remove(grown)
    return found
