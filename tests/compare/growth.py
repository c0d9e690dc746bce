"""Fails for each endpoint whose storage calls or bytes grow with the data, unless growth.toml gives a reason.

Two servers without caches get the same generated requests. One has ten times as many objects as the other.
"""

import argparse
import re
import sys
import time
import tomllib
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Self

from . import catalog, hints, keys, sandbox, servers
from .__main__ import program
from .calls import Call
from .catalog import PARAMETER, Area, Endpoint
from .connection import Json, SetupError
from .lifecycles import LIFECYCLES, Choices
from .meter import Cost, Meter, start_etcd
from .pair import Pair, Side
from .run import endpoints_of
from .sequences import Generator
from .session import Session

SETTINGS: dict[str, Json] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
# The number of objects of each kind on the two servers.
COUNTS = (5, 50)
# Both are less than one call or one listed name for each further object.
TOLERANCE = Cost(calls=20, size=2000)
# Periodic work can fall into a measurement, so only this many equal results count.
REPEATS = 3
ROUNDS_MAX = 8
# A node reads its recent commits back once per second. That must not count for the next request.
VERIFICATION_SECONDS = 1.3
# A write may create the object that a read needs, or spoil it. So the rounds alternate between two orders.
ORDERS = (("GET", "LIST", "POST", "PATCH", "DELETE"), ("POST", "PATCH", "GET", "LIST", "DELETE"))


def is_listed(key: str, endpoint: Endpoint) -> bool:
    return any(hints.names_request(text, str(endpoint)) for text in SETTINGS[key])


def creators(area: Area) -> list[Endpoint]:
    """Returns the writes that add an object with each new name, or with each call."""
    writes = (it for it in area.endpoints.values() if it.method == "POST" and not is_listed("not_creating", it))
    folders = {it.path for it in area.endpoints.values() if it.method == "LIST"}
    return [it for it in writes if re.sub(r"/:\w+$", "", it.path) in folders or is_listed("creating", it)]


def may_grow(endpoint: Endpoint) -> bool:
    """Reports whether an endpoint has a reason to grow. A list without pages must name each object."""
    return is_listed("growing", endpoint) or (endpoint.method == "LIST" and "limit" not in endpoint.fields)


class Sweep:
    def __init__(self, binary: str) -> None:
        self.meters = [Meter() for _ in COUNTS]
        started = []
        for meter, port in zip(self.meters, servers.VAULT_PORTS, strict=False):
            storage = f'storage "etcd" {{\n address = "http://127.0.0.1:{meter.port}"\n path = "/{port}/"\n}}'
            started.append(servers.initialize("Strongroom", binary, port, f"{storage}\ndisable_cache = true")[0])
        self.areas = catalog.load(*started)
        constants = keys.create()
        self.pair = Pair(*(Side(it, constants) for it in started))
        # The costs on both servers, for each successful call.
        self.costs: dict[Endpoint, list[list[Cost]]] = defaultdict(list)

    def growths(self, endpoint: Endpoint) -> list[list[Cost]]:
        return [
            it for it in self.costs[endpoint] if any(b - a > most for a, b, most in zip(*it, TOLERANCE, strict=True))
        ]

    def fails(self, endpoint: Endpoint) -> bool:
        least = max(REPEATS, len(self.costs[endpoint]) / 4)
        return len(self.growths(endpoint)) >= least and not may_grow(endpoint)

    def is_open(self, endpoint: Endpoint) -> bool:
        """Reports whether an endpoint needs more calls."""
        calls, growths = len(self.costs[endpoint]), len(self.growths(endpoint))
        return not calls or (0 < growths < REPEATS and calls - growths < REPEATS and not may_grow(endpoint))

    def fill_built_in(self) -> None:
        """Adds the objects that belong to no mount, and keeps the sequences from deleting them."""
        for area in (it for it in self.areas if not it.mount):
            MeteredSession(self, area, 0).fill(area, "base")
        for side in self.pair:
            side.keep_objects()

    def probe(self, area: Area) -> None:
        for seed in range(ROUNDS_MAX):
            endpoints = [it for it in area.endpoints.values() if it.weight and self.is_open(it)]
            if not endpoints:
                return
            with MeteredSession(self, area, seed) as session:
                session.measure(session.generator.opening())
                session.generator.random.shuffle(endpoints)
                for endpoint in sorted(endpoints, key=lambda it: ORDERS[seed % 2].index(it.method)):
                    session.measure(session.attempts(endpoint))

    def run_lifecycles(self, only: str) -> None:
        for lifecycle, names in LIFECYCLES.items():
            parts = [it for it in self.areas if it.name in names]
            area = Area(f"lifecycle/{lifecycle.__name__}", None, endpoints_of(parts), parts)
            for turn in range(2 if hints.matches(only, area.name) else 0):
                choices = Choices(turn)
                choices.turn = turn
                with MeteredSession(self, area, turn) as session:
                    session.measure(session.generator.lifecycle(lifecycle(choices), endpoints_of(self.areas), 0))

    def report(self, is_verbose: bool) -> bool:
        """Prints the result, and reports whether the test has passed."""
        measured = [it for it in sorted(self.costs, key=str) if self.costs[it]]
        unlisted = [it for it in measured if self.fails(it)]
        for endpoint in measured if is_verbose else unlisted:
            small, large = (self.growths(endpoint) or self.costs[endpoint])[-1]
            verdict = "GROWS" if endpoint in unlisted else "more" if self.growths(endpoint) else "same"
            print(f"{verdict:5} {endpoint}: {small}, then {large}")
        print("never succeeded:", ", ".join(sorted(str(it) for it in self.costs if it not in measured)))
        print(f"{len(measured)} of {len(self.costs)} operations measured; {len(unlisted)} grow without a reason")
        return not unlisted and len(measured) > len(self.costs) * 0.8


class MeteredSession(Session):
    def __init__(self, sweep: Sweep, area: Area, seed: int) -> None:
        super().__init__(sweep.pair, area)
        self.sweep = sweep
        self.seed = seed
        self.generator = Generator(Choices(f"{area.name} {seed}"), area, self)

    def __enter__(self) -> Self:
        super().__enter__()
        for area in self.area.parts or [self.area]:
            if area.mount:
                MeteredSession(self.sweep, area, 0).fill(area, self.generator.name)
        time.sleep(VERIFICATION_SECONDS)
        return self

    def fill(self, area: Area, owner: str) -> None:
        """Adds objects of each kind. Those that need a role or a key belong to one with the name `owner`."""
        generator = self.generator
        generator.name = owner
        for call in generator.opening() if area.name in SETTINGS["with_opening"] else []:
            self.remember(call, *(side.send(call) for side in self.pair))
        for endpoint in creators(area):
            for side, count in zip(self.pair, COUNTS, strict=True):
                for number in range(count):
                    last = endpoint.path.rpartition("/")[2]
                    is_named = PARAMETER.fullmatch(last) and not is_listed("repeated", endpoint)
                    given = {last: f"{area.name.replace('/', '-')}-{number:040}"} if is_named else {}
                    path = generator.path(endpoint, is_usual=True, given=given)
                    body = generator.body(endpoint, 0) | SETTINGS["bodies"].get(endpoint.path, {})
                    side.values["filler"] = f"filler-{number}"
                    response = side.send(Call(0, endpoint, path, body))
                    if not response.ok:
                        raise SetupError(f"cannot create objects with {endpoint}: {response.error}; see growth.toml")

    def attempts(self, endpoint: Endpoint) -> Iterator[Call]:
        """Yields calls with more and more optional fields, until one has succeeded."""
        write = self.area.endpoints.get(f"POST {endpoint.path}")
        if write and endpoint.method == "GET" and self.seed > 1:
            yield from self.attempts(write)
        for size in range(3):
            body = self.generator.body(endpoint, size) | SETTINGS["requests"].get(str(endpoint), {})
            path = self.generator.path(endpoint, is_usual=True, given=body)
            body = {name: it for name, it in body.items() if not name.startswith(":")}
            yield (call := self.generator.numbered(Call(0, endpoint, path, body)))
            if call in self.succeeded[-1:]:
                return

    def measure(self, calls: Iterable[Call]) -> None:
        for call in filter(self.can_run, calls):
            if call.endpoint.method == "LIST" and "limit" in call.endpoint.fields:
                call.body["limit"] = 2
            for meter in self.sweep.meters:
                meter.take()
            responses = [side.send(call) for side in self.pair]
            costs = [meter.take() for meter in self.sweep.meters]
            if all(it.ok for it in responses):
                self.succeeded.append(call)
                self.remember(call, *responses)
                self.sweep.costs[call.endpoint].append(costs)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python3 -m tests.compare.growth", description=__doc__)
    parser.add_argument("strongroom", type=program, help="the program to test")
    parser.add_argument("--etcd", type=program, default="target/tools/bin/etcd", help="default: %(default)s")
    parser.add_argument("--only", default="*", metavar="AREAS", help="such as pki, 'auth/*' or '{ssh,totp}'")
    parser.add_argument("--verbose", action="store_true", help="print the costs of all operations")
    options = parser.parse_args()
    sandbox.enter()
    hints.HINTS["skipped"] = SETTINGS["skipped"]
    try:
        start_etcd(options.etcd)
        sweep = Sweep(options.strongroom)
        sweep.fill_built_in()
        sweep.run_lifecycles(options.only)
        for area in sweep.areas:
            if hints.matches(options.only, area.name):
                print(area.name, end=" ", flush=True)
                sweep.probe(area)
    except SetupError as error:
        print(servers.logs(), error, sep="\n", file=sys.stderr)
        return 2
    print()
    return 0 if sweep.report(options.verbose) else 1


if __name__ == "__main__":
    sys.exit(main())
