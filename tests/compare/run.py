"""Runs sequences, groups their findings, and prints the report."""

import time
from collections import Counter
from collections.abc import Iterable
from itertools import islice
from random import Random

from .allowed import Allowed
from .calls import Call
from .catalog import Area, Endpoint
from .findings import Finding, Kind
from .pair import Pair
from .sequences import Generator
from .servers import Server
from .session import Session
from .shrink import shrink

SEQUENCE_CALLS_MAX = 60


class Run:
    def __init__(self, areas: list[Area], allowed: Allowed, shrinks: bool) -> None:
        self.areas = areas
        self.allowed = allowed
        self.shrinks = shrinks
        self.sent: Counter[Endpoint] = Counter()
        self.succeeded: Counter[Endpoint] = Counter()
        self.groups: Counter[tuple[str, str]] = Counter()
        self.sequences = 0

    def generate(self, pair: Pair, seed: int, requests: float) -> None:
        """Gives each area its share of the requests. The sequences of an area have consecutive seeds."""
        weights = [sum(it.weight for it in area.endpoints.values()) ** 0.7 for area in self.areas]
        for area, weight in zip(self.areas, weights, strict=True):
            goal, own_seed = self.sent.total() + requests * weight / sum(weights), seed
            while self.sent.total() < goal:
                self.sequence(pair, area, own_seed)
                own_seed += 1

    def sequence(self, pair: Pair, area: Area, seed: int) -> None:
        with Session(pair, area) as session:
            calls = Generator(Random(f"{area.name} {seed} {pair.has_standby}"), area, session).calls()
            found = self.unlisted(session, islice(calls, SEQUENCE_CALLS_MAX))
            self.sent.update(it.endpoint for it in session.calls)
            self.succeeded.update(it.endpoint for it in session.succeeded)
            found += self.unlisted(session, session.final_reads())
        self.sequences += 1
        for finding, length in found:
            group = (area.name, finding.signature())
            self.groups[group] += 1
            if self.groups[group] == 1:
                self.report(pair, area, seed, finding, session.calls[:length])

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

    def report(self, pair: Pair, area: Area, seed: int, finding: Finding, calls: list[Call]) -> None:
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
        again = f"--only {area.name} --seed {seed} --requests 1 --cluster-share {pair.has_standby:d}"
        print(f"{finding}    ({again})", *lines, sep="\n    ", flush=True)

    def summarize(self, servers: list[Server], is_verbose: bool) -> None:
        def row(name: str, endpoints: list[Endpoint]) -> None:
            sent, succeeded = ([counts[it] for it in endpoints] for counts in (self.sent, self.succeeded))
            print(
                f"{name}: {sum(sent)} requests, {sum(succeeded) / sum(sent):.0%} succeeded on both servers; "
                f"of {len(endpoints)} operations, {sum(map(bool, sent))} were sent and {sum(map(bool, succeeded))} succeeded"
            )

        everything = [it for area in self.areas for it in area.endpoints.values()]
        if is_verbose:
            for area in self.areas:
                row(area.name, list(area.endpoints.values()))
            print("never succeeded:", ", ".join(str(it) for it in everything if not self.succeeded[it]))
            for line in (it for it in self.allowed.lines if it not in self.allowed.used):
                print("unused line:", *line.requests, *line.differences)
        row(f"{self.sequences} sequences", everything)
        times = [f"{it.name} {it.processor_seconds():.0f} s" for it in servers]
        print(f"processor time: {', '.join(times)}, generator {time.process_time():.0f} s")
        print(f"{len(self.allowed.used)} of {len(self.allowed.lines)} listed differences occurred")
        print(f"{self.groups.total()} unlisted differences in {len(self.groups)} groups")
