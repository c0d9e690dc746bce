"""Compares the fields of two responses, in which IDs, keys and times differ by nature."""

import json
import re
from collections.abc import Iterator
from datetime import datetime

from . import certificates, hints
from .connection import Json
from .findings import Kind

# IDs, serial numbers, tokens, accessors, generated names, keys and ciphertexts.
RANDOM = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-|(?:[0-9a-f]{2}[:-]){8}|_[0-9a-f]{8}\b|^hv[sb]\.|^st_|[A-Za-z0-9+/]{22}")
TIME = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)")
SERVER_ADDRESS = re.compile(r"^http://127\.0\.0\.1:8[23]\d0")
# Generated durations differ by much more, so a slow machine changes no result.
TOLERANCE_SECONDS = 200
COUNTDOWNS = ("ttl", "lease_duration")
CERTIFICATES = ("data.certificate", "data.crl", "data.signed_key", "data.token", "id_token")
UNIX_TIME_MIN = 10**9

Difference = tuple[Kind, str, str]


def is_empty(value: Json) -> bool:
    return value in (None, "", [], {})


def show(value: Json) -> str:
    text = json.dumps(value, sort_keys=True)
    return text if len(text) <= 100 else f"{text[:100]}…"


class Comparison:
    def __init__(self, partners: dict[str, str]) -> None:
        # Our value for each ID of Vault. An ID must have the same partner wherever it appears.
        self.partners = partners

    def differences(self, theirs: Json, ours: Json, name: str = "") -> Iterator[Difference]:
        """Yields where our value lacks something of Vault's. Further fields of ours are no difference."""
        if isinstance(theirs, dict) and isinstance(ours, dict) and (theirs or not ours or name in ("", "data")):
            yield from self.of_maps(theirs, ours, name)
        elif theirs == ours and isinstance(theirs, bool) == isinstance(ours, bool):
            return
        elif is_empty(theirs) and is_empty(ours):
            yield Kind.EMPTY, name, f"{show(theirs)} → {show(ours)}"
        elif isinstance(theirs, list) and isinstance(ours, list) and len(theirs) == len(ours):
            yield from self.of_lists(theirs, ours, name)
        elif name == "keys" and len(theirs or []) > len(ours or []):
            yield from self.of_key_sets(theirs, ours or [])
        elif isinstance(theirs, str) and isinstance(ours, str) and theirs.lower() == ours.lower():
            yield Kind.CASE, name, ""
        elif name in CERTIFICATES and theirs and ours and (facts := certificates.read(theirs)):
            yield from self.differences(facts, certificates.read(ours), name)
        elif not self.corresponds(theirs, ours, name):
            yield Kind.VALUE, name, f"{show(theirs)} → {show(ours)}"

    def of_maps(self, theirs: dict[str, Json], ours: dict[str, Json], name: str) -> Iterator[Difference]:
        if hints.is_in("maps", name) and len(ours) != len(theirs):
            yield Kind.VALUE, name, f"{show(theirs)} → {show(ours)}"
            return
        for key, value in theirs.items():
            if key in ours and repr(ours[key]) == repr(value):
                continue
            is_id = RANDOM.search(key) is not None
            inner = f"{name}.{'ID' if is_id else key}".lstrip(".")
            own_key = self.partners.get(key, key)
            if own_key in ours:
                yield from self.differences(value, ours[own_key], inner)
            elif not is_id or key in self.partners:
                yield Kind.MISSING, inner, show(value)

    def of_lists(self, theirs: list[Json], ours: list[Json], name: str) -> Iterator[Difference]:
        if all(isinstance(it, str) for it in theirs + ours):
            # Lists of IDs are sorted by chance, so they cannot show which IDs are partners.
            expected = [self.partners.get(it) or it for it in theirs]
            unmatched = [it for it, partner in zip(theirs, expected, strict=True) if partner not in ours]
            if sorted(expected) == sorted(ours):
                yield from [(Kind.ORDER, name, "")] if expected == theirs else []
            elif sorted(it.lower() for it in theirs) == sorted(ours):
                yield Kind.CASE, name, ""
            elif not unmatched or any(it in self.partners or not RANDOM.search(it) for it in unmatched):
                yield Kind.VALUE, name, f"{show(theirs)} → {show(ours)}"
            return
        rest = list(ours)
        for item in theirs:
            # Items with IDs come in any order. Each is compared with the most similar one.
            candidates = rest if isinstance(item, dict) and ("id" in item or "kid" in item) else rest[:1]
            results = [list(Comparison(dict(self.partners)).differences(item, it, name)) for it in candidates]
            best = min(results, key=len)
            del rest[results.index(best)]
            yield from best

    def of_key_sets(self, theirs: list[Json], ours: list[Json]) -> Iterator[Difference]:
        """Compares JSON Web Key Sets of different sizes. The IDs are random, so keys are paired by their algorithm."""
        for algorithm in sorted({key["alg"] for key in theirs + ours}):
            expected, own = ([key for key in it if key["alg"] == algorithm] for it in (theirs, ours))
            if len(expected) > len(own):
                yield Kind.MISSING, "keys", f"{len(expected) - len(own)} {algorithm}"
            yield from self.differences(expected[: len(own)], own, "keys")

    def corresponds(self, theirs: Json, ours: Json, name: str) -> bool:
        """Reports whether two unequal values differ only by chance, by the clock or by the address of the server."""
        if type(theirs) is not type(ours) or not theirs or not ours:
            return False
        if hints.is_in("random", name):
            return True
        if isinstance(theirs, int):
            is_time = theirs > UNIX_TIME_MIN or name.rpartition(".")[2] in COUNTDOWNS
            return is_time and bool(abs(theirs - ours) <= TOLERANCE_SECONDS)
        if not isinstance(theirs, str):
            return False
        if TIME.fullmatch(theirs) and TIME.fullmatch(ours):
            distance = datetime.fromisoformat(theirs) - datetime.fromisoformat(ours)
            return abs(distance.total_seconds()) <= TOLERANCE_SECONDS
        if not RANDOM.search(theirs) or (SERVER_ADDRESS.match(theirs) and "?" not in theirs):
            return SERVER_ADDRESS.sub("server", theirs) == SERVER_ADDRESS.sub("server", ours)
        if theirs.startswith(("-----", "vault:")):
            # The label of a PEM block and the version of a ciphertext are not random.
            return bool(re.split(r"\n|(?<=\d):", theirs)[0] == re.split(r"\n|(?<=\d):", ours)[0])
        return name == "raw" or bool(self.partners.setdefault(theirs, ours) == ours)
