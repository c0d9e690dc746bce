"""Generates the calls of one sequence. Later calls use the objects and the results of earlier ones."""

import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import accumulate, count
from random import Random

from . import hints, policies, spellings
from .calls import Call
from .catalog import PARAMETER, SAMPLES, Area, Endpoint
from .connection import Json
from .lifecycles import Step
from .session import Session

EMPTY: dict[str, Json] = {"array": [], "object": {}, "duration": 0}
# Stands for a result that no call has returned yet.
UNKNOWN = "00000000-0000-0000-0000-000000000000"
STEP_NAME = re.compile(r"(?<=<)[a-z]+(?=\.)")


class Generator:
    def __init__(self, random: Random, area: Area, session: Session) -> None:
        self.random = random
        self.area = area
        self.session = session
        self.numbers = count(1)
        self.name = random.choice(list(policies.NAMES)[:2])
        self.endpoints = [it for it in area.endpoints.values() if it.weight]
        self.weights = list(accumulate(it.weight for it in self.endpoints))

    def calls(self) -> Iterator[Call]:
        """Yields calls without end. The session must run each before the next is generated."""
        yield from self.opening()
        while True:
            yield from self.random_calls()

    def probe(self, endpoint: Endpoint) -> Iterator[Call]:
        """Yields a few calls of one endpoint that are likely to succeed."""
        yield from self.opening()
        for size in (0, 1, 1, 2):
            yield self.numbered(Call(0, endpoint, self.path(endpoint, is_usual=True), self.body(endpoint, size)))

    def lifecycle(self, steps: Iterable[Step], endpoints: dict[str, Endpoint], noise: float) -> Iterator[Call]:
        """Yields the steps. With the probability `noise`, each gets a random field, or follows random calls."""
        numbers: dict[str, int] = {}
        # Whether each named step has succeeded at least once.
        results: dict[tuple[str, str], bool] = {}
        has_skipped = False
        for step in steps:
            if self.chance(noise / 2):
                yield from self.random_calls()
            text = json.dumps([step.values, step.token, step.header]).replace("$name", self.name)
            values, token, header = json.loads(STEP_NAME.sub(lambda it: str(numbers.get(it[0], it[0])), text))
            endpoint = endpoints[step.request]
            body = self.body(endpoint, int(self.chance(noise))) | values
            body = {name: it for name, it in body.items() if it is not None and not name.startswith(":")}
            path = self.path(endpoint, is_usual=True, given=values)
            call = self.numbered(Call(0, endpoint, path, body, token=token, header=header))
            if not self.session.can_run(call):
                has_skipped = True
                continue
            yield call
            if step.name:
                results.setdefault((step.name, step.request), False)
                if call in self.session.succeeded[-1:]:
                    numbers[step.name], results[step.name, step.request] = call.number, True
        self.session.is_complete = all(results.values()) and not has_skipped

    def opening(self) -> Iterator[Call]:
        for path, *bodies in self.random.choice(hints.HINTS["openings"].get(self.area.name, [[]])):
            endpoint = self.area.endpoints[f"POST {path}"]
            values = self.body(endpoint, 0) | (bodies[0] if bodies else {})
            body = {name: it for name, it in values.items() if not name.startswith(":")}
            yield Call(next(self.numbers), endpoint, self.path(endpoint, is_usual=True, given=values), body)

    def random_calls(self) -> Iterator[Call]:
        written = [it for it in self.session.written[-3:] if it.endpoint in self.endpoints]
        call = self.update(self.random.choice(written)) if written and self.chance(0.15) else self.fresh()
        return map(self.numbered, self.variants(call))

    def numbered(self, call: Call) -> Call:
        return replace(call, number=next(self.numbers), on_standby=self.chance(0.6) and self.session.pair.has_standby)

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def variants(self, call: Call) -> list[Call]:
        """Returns the call in some spellings. A policy serves several, because it costs a write."""
        name = self.random.choice(list(call.body)[-2:]) if call.body and self.chance(0.7) else None

        def respelled() -> Call:
            spelling = spellings.of_field(self.random, call, name) if name else spellings.of_path(self.random, call)
            return replace(call, spelling=spelling)

        if self.chance(0.82):
            return [respelled() if self.chance(0.5 if name else 0.2) else call]
        policy = policies.on_parameter(self.random, call, name) if name else policies.on_path(self.random, call)
        calls = [call, respelled(), respelled()]
        return [replace(it, policy=policy) for at, it in enumerate(calls) if it not in calls[:at]]

    def fresh(self) -> Call:
        while True:
            endpoint = self.random.choices(self.endpoints, cum_weights=self.weights)[0]
            body = self.body(endpoint, self.random.choice([0, 1, 1, 2, 2, 3]))
            if body and self.chance(0.1):
                self.clear(endpoint, body, self.random.choice(list(body)))
            call = Call(0, endpoint, self.path(endpoint, is_usual=self.chance(0.85)), body)
            if UNKNOWN not in f"{call.path}{body}" or self.chance(0.1):
                return call

    def update(self, earlier: Call) -> Call:
        """Returns an earlier write in which a field is null, empty or omitted."""
        body = {name: it for name, it in earlier.body.items() if name in earlier.endpoint.base}
        optional = [name for name in earlier.body if name not in body]
        self.clear(earlier.endpoint, body, self.random.choice(optional or list(body)))
        return Call(0, earlier.endpoint, earlier.path, body)

    def clear(self, endpoint: Endpoint, body: dict[str, Json], name: str) -> None:
        if any(name in it for it in hints.entries("kept", str(endpoint))):
            return
        body.pop(name, None)
        if self.chance(0.8):
            empty = [None, None, "", EMPTY.get(endpoint.fields[name].kind, "")]
            body[name] = self.random.choice(empty) if endpoint.has_body else ""

    def body(self, endpoint: Endpoint, size: int) -> dict[str, Json]:
        """Returns the usual fields, and `size` random ones."""
        body = {name: self.value(endpoint, name) if it == "?" else it for name, it in endpoint.base.items()}
        names = self.random.sample(list(endpoint.fields), min(size, len(endpoint.fields)))
        return body | {name: self.value(endpoint, name) for name in names}

    def value(self, endpoint: Endpoint, name: str) -> Json:
        field = endpoint.fields[name]
        chosen = self.random.sample(field.samples, min(self.random.choice([1, 2]), len(field.samples)))
        items = [self.resolve(it) for it in chosen]
        if field.kind == "array":
            return items
        # An engine may split any free text at its commas.
        return ",".join(items) if field.samples is SAMPLES["string"] else items[0]

    def resolve(self, sample: Json) -> Json:
        if sample == "$name":
            return self.name
        if isinstance(sample, str) and sample.startswith("@"):
            found = [name for origin, name in self.session.results if hints.matches(sample[1:], origin)]
            return f"<{self.random.choice(found[-3:])}>" if found else UNKNOWN
        return sample

    def path(self, endpoint: Endpoint, is_usual: bool, given: dict[str, str] | None = None) -> str:
        def segment(parameter: str) -> str:
            if given and parameter in given:
                return given[parameter]
            samples = hints.samples(str(endpoint), parameter)
            if samples is None:
                return self.name if is_usual else self.random.choice(list(policies.NAMES))
            return str(self.resolve(samples[0] if is_usual and samples[0] == "$name" else self.random.choice(samples)))

        return PARAMETER.sub(lambda it: segment(it[0]), endpoint.path)
