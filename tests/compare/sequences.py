"""Generates the calls of one sequence. Later calls use the objects and the results of earlier ones."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import accumulate, count
from random import Random

from . import hints, policies, spellings
from .calls import Call
from .catalog import PARAMETER, SAMPLES, Area, Endpoint
from .connection import Json
from .session import Session

EMPTY: dict[str, Json] = {"array": [], "object": {}, "duration": 0}
# Stands for a result that no call has returned yet.
UNKNOWN = "00000000-0000-0000-0000-000000000000"


class Generator:
    def __init__(self, random: Random, area: Area, session: Session) -> None:
        self.random = random
        self.area = area
        self.session = session
        self.numbers = count(1)
        self.name = random.choice(list(policies.NAMES)[:2])
        self.endpoints = list(area.endpoints.values())
        self.weights = list(accumulate(it.weight for it in self.endpoints))

    def calls(self) -> Iterator[Call]:
        """Yields calls without end. The session must run each before the next is generated."""
        for path, *bodies in self.random.choice(hints.HINTS["openings"].get(self.area.name, [[]])):
            endpoint = self.area.endpoints[f"POST {path}"]
            body = self.base(endpoint) | (bodies[0] if bodies else {})
            yield Call(next(self.numbers), endpoint, self.path(endpoint, is_usual=True), body)
        while True:
            call = self.update() if self.session.written and self.chance(0.15) else self.fresh()
            for variant in self.variants(call):
                on_standby = self.chance(0.6) and self.session.pair.has_standby
                yield replace(variant, number=next(self.numbers), on_standby=on_standby)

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
            body = self.base(endpoint)
            size = self.random.choice([0, 1, 1, 2, 2, 3])
            for name in self.random.sample(list(endpoint.fields), min(size, len(endpoint.fields))):
                body[name] = self.value(endpoint, name)
            if body and self.chance(0.1):
                self.clear(endpoint, body, self.random.choice(list(body)))
            call = Call(0, endpoint, self.path(endpoint, is_usual=self.chance(0.85)), body)
            if UNKNOWN not in f"{call.path}{body}" or self.chance(0.1):
                return call

    def update(self) -> Call:
        """Returns an earlier write in which a field is null, empty or omitted."""
        earlier = self.random.choice(self.session.written[-3:])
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

    def base(self, endpoint: Endpoint) -> dict[str, Json]:
        return {name: self.value(endpoint, name) if it == "?" else it for name, it in endpoint.base.items()}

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

    def path(self, endpoint: Endpoint, is_usual: bool) -> str:
        def segment(parameter: str) -> str:
            samples = hints.samples(str(endpoint), parameter)
            if samples is None:
                return self.name if is_usual else self.random.choice(list(policies.NAMES))
            return str(self.resolve(samples[0] if is_usual and samples[0] == "$name" else self.random.choice(samples)))

        return PARAMETER.sub(lambda it: segment(it[0]), endpoint.path)
