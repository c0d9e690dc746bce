"""Runs sequences, groups their findings, and prints the report."""

import math
import time
from collections import Counter
from collections.abc import Iterable
from itertools import count, islice

from . import hints
from .allowed import Allowed
from .calls import Call
from .catalog import Area, Endpoint
from .connection import SetupError
from .findings import Finding, Kind
from .lifecycles import LIFECYCLES, Choices, turns
from .pair import Pair
from .sequences import Generator
from .servers import Server
from .session import Session
from .shrink import shrink

SEQUENCE_CALLS_MAX = 60
# A write costs much more on the cluster, and each area gets at least one sequence there.
CLUSTER_CALLS_MAX = 20
LIFECYCLE_WEIGHT = 6
# How much the sequences of a lifecycle deviate from its steps.
NOISE = (0.1, 0.2, 0.4)
PROBES_MAX = 40


def endpoints_of(areas: list[Area]) -> dict[str, Endpoint]:
    return {request: it for area in areas for request, it in area.endpoints.items()}


def weight_of(area: Area) -> float:
    if area.parts:
        return LIFECYCLE_WEIGHT
    return math.pow(sum(it.weight for it in area.endpoints.values()), 0.7)


class Run:
    def __init__(self, areas: list[Area], only: str, allowed: Allowed, shrinks: bool) -> None:
        self.endpoints = endpoints_of(areas)
        self.lifecycles = {f"lifecycle/{it.__name__}": it for it in LIFECYCLES}
        for name, lifecycle in self.lifecycles.items():
            parts = [it for it in areas if it.name in LIFECYCLES[lifecycle]]
            areas = [*areas, Area(name, None, endpoints_of(parts), parts)]
        self.areas = [it for it in areas if hints.matches(only, it.name)]
        if not self.areas:
            raise SetupError(f"no area matches {only}; there are: {', '.join(it.name for it in areas)}")
        self.allowed = allowed
        self.shrinks = shrinks
        self.sent: Counter[Endpoint] = Counter()
        self.succeeded: Counter[Endpoint] = Counter()
        self.groups: Counter[tuple[str, str]] = Counter()
        self.sequences = 0
        # The lifecycles of which no sequence without noise was complete.
        self.incomplete: list[str] = []

    def generate(self, pair: Pair, seed: int, requests: float) -> None:
        """Gives each area its share of the requests. The sequences of an area have consecutive seeds."""
        goal, total = float(self.sent.total()), sum(weight_of(it) for it in self.areas)
        for area in self.areas if requests else []:
            goal += requests * weight_of(area) / total
            if area.parts and not pair.has_standby:
                self.try_endings(pair, area, seed)
            for own_seed in count(seed):
                self.sequence(pair, area, own_seed)
                if self.sent.total() >= goal:
                    break

    def try_endings(self, pair: Pair, area: Area, seed: int) -> None:
        """Runs a lifecycle without noise, once for each of its endings."""
        seeds = range(seed, seed + turns(self.lifecycles[area.name]))
        sessions = [self.sequence(pair, area, it, is_exact=True) for it in seeds]
        if not any(it.is_complete for it in sessions):
            self.incomplete.append(area.name)

    def untested(self) -> list[tuple[Area, Endpoint]]:
        """Returns the operations that have never succeeded on both servers, and for which the hints give no reason."""
        pairs = ((area, it) for area in self.areas if not area.parts for it in area.endpoints.values())
        return [(area, it) for area, it in pairs if not (self.succeeded[it] or any(hints.entries("failing", str(it))))]

    def probe(self, pair: Pair, seed: int) -> None:
        """Aims at each untested operation, so that bad luck does not fail a long run."""
        for own_seed in range(seed, seed + PROBES_MAX):
            for area, endpoint in self.untested():
                self.sequence(pair, area, own_seed, endpoint)

    def calls(self, session: Session, seed: int, probed: Endpoint | None, is_exact: bool) -> Iterable[Call]:
        area, has_standby = session.area, session.pair.has_standby
        random = Choices(f"{area.name} {seed} {has_standby}")
        random.turn = seed
        generator = Generator(random, area, session)
        if probed:
            return generator.probe(probed)
        if area.parts:
            noise = 0 if is_exact else random.choice(NOISE)
            return generator.lifecycle(self.lifecycles[area.name](random), self.endpoints, noise)
        return islice(generator.calls(), CLUSTER_CALLS_MAX if has_standby else SEQUENCE_CALLS_MAX)

    def sequence(
        self, pair: Pair, area: Area, seed: int, probed: Endpoint | None = None, is_exact: bool = False
    ) -> Session:
        with Session(pair, area) as session:
            found = self.unlisted(session, self.calls(session, seed, probed, is_exact))
            self.sent.update(it.endpoint for it in session.calls)
            self.succeeded.update(it.endpoint for it in session.succeeded)
            found += self.unlisted(session, session.final_reads())
        self.sequences += 1
        flags = f"--only {area.name} --seed {seed} --requests 1 --cluster-share {pair.has_standby:d}"
        for finding, length in found:
            group = (area.name, finding.signature())
            self.groups[group] += 1
            if self.groups[group] == 1:
                self.report(pair, area, f"probe of {probed}" if probed else flags, finding, session.calls[:length])
        return session

    def unlisted(self, session: Session, calls: Iterable[Call]) -> list[tuple[Finding, int]]:
        """Runs calls while the servers have the same data. Returns each finding with the number of calls up to it."""
        found = []
        for call in calls:
            if session.has_diverged:
                break
            for finding in session.run(call):
                if not self.allowed.covers(finding, session.succeeded):
                    found.append((finding, len(session.calls)))
                elif finding.kind == Kind.VALUE and call.endpoint.writes and not self.allowed.is_constant(finding):
                    # The list allows this write to leave another state.
                    session.has_diverged = True
        return found

    def report(self, pair: Pair, area: Area, origin: str, finding: Finding, calls: list[Call]) -> None:
        def fails(candidate: list[Call]) -> bool:
            nonlocal finding
            with Session(pair, area) as session:
                found = self.unlisted(session, filter(session.can_run, candidate))
            same = [it for it, _ in found if it.call is candidate[-1] and it.symptom() == finding.symptom()]
            finding = same[0] if same else finding
            return bool(same)

        calls = shrink(calls, fails) if self.shrinks else calls[-1:]
        lines = [
            *map(str, calls),
            *([f"then {finding.read.endpoint.method} {finding.read.path}"] if finding.read else []),
        ]
        print(f"{finding}    ({origin})", *lines, sep="\n    ", flush=True)

    def summarize(self, servers: list[Server], is_verbose: bool) -> None:
        def row(name: str, endpoints: list[Endpoint]) -> None:
            sent, succeeded = ([counts[it] for it in endpoints] for counts in (self.sent, self.succeeded))
            print(
                f"{name}: {sum(sent)} requests, {sum(succeeded) / sum(sent):.0%} succeeded on both servers; "
                f"of {len(endpoints)} operations, {sum(map(bool, sent))} were sent and {sum(map(bool, succeeded))} succeeded"
            )

        everything = list({*endpoints_of(self.areas).values(), *self.sent})
        if is_verbose:
            for area in (it for it in self.areas if not it.parts):
                row(area.name, list(area.endpoints.values()))
            print("never succeeded:", ", ".join(sorted(str(it) for it in everything if not self.succeeded[it])))
            for line in (it for it in self.allowed.lines if it not in self.allowed.used):
                print("unused line:", *line.requests, *line.differences)
        row(f"{self.sequences} sequences", everything)
        times = [f"{it.name} {it.processor_seconds():.0f} s" for it in servers]
        print(f"processor time: {', '.join(times)}, generator {time.process_time():.0f} s")
        print(f"{len(self.allowed.used)} of {len(self.allowed.lines)} listed differences occurred")
        print(f"{self.groups.total()} unlisted differences in {len(self.groups)} groups")
