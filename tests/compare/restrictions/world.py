"""The part of a server that one history owns, and the generator of its policies."""

import json
import random
from collections import Counter

from ..connection import Json, Response, SetupError
from ..servers import Server
from .model import NAME, ROUTES, Model, Probe, Rule, Token

POLICIES = ("a", "b", "c", "d", "e")
SECRETS = ("prod/db", "prod/eu/db", "prod/key", "shop/db", "shop/key", "press")
REQUESTS = {
    ("data", "read"): "GET",
    ("data", "delete"): "DELETE",
    ("metadata", "read"): "GET",
    ("metadata", "delete"): "DELETE",
    ("destroy", "update"): "POST",
}


class Violation(Exception):
    """The server has broken the rule in the first argument. The second is the evidence."""


class World:
    """Odd seeds get a namespace. All names begin with `self.name`, so that even seeds can share the root."""

    def __init__(self, seed: int, server: Server, counts: Counter[str]) -> None:
        self.random = random.Random(seed)
        self.server = server
        self.counts = counts
        self.name = f"h{seed}"
        self.namespace = f"n{seed}/" if seed % 2 else ""
        self.mount = f"{self.name}/kv"
        self.accessor = ""
        self.model = Model()
        self.timeline: list[str] = []

    def send(self, method: str, path: str, body: Json = None, token: str | None = None) -> Response:
        token = self.server.root_token if token is None else token
        response = self.server.active.request(method, self.namespace + path, token, body)
        if not 200 <= response.status < 500:
            raise SetupError(f"{method} {path} fails with {response.error}")
        return response

    def change(self, method: str, path: str, body: Json = None, token: Token | None = None) -> Response:
        """Sends a request, and adds it to the timeline."""
        response = self.send(method, path, body, token.secret if token else None)
        self.timeline.append(f"{token.label if token else 'root'}: {method} {path} {body or ''} → {response.error}")
        return response

    def require(self, method: str, path: str, body: Json = None) -> Response:
        response = self.change(method, path, body)
        if not response.ok:
            raise SetupError(self.timeline[-1])
        return response

    def expect(self, holds: bool, rule: str, evidence: str) -> None:
        self.counts[rule] += 1
        if not holds:
            raise Violation(rule, evidence)

    def full(self, policies: set[str]) -> list[str]:
        """Returns the server's names of policies."""
        return [f"{self.name}-{it}" for it in sorted(policies)]

    def some_policies(self, most: int) -> set[str]:
        return set(self.random.sample(POLICIES, self.random.randint(0, most)))

    def probes(self) -> list[Probe]:
        return [Probe(self.mount, route, secret, capability) for route, capability in REQUESTS for secret in SECRETS]

    def allows(self, token: Token, probe: Probe) -> bool:
        body = {"versions": [1]} if probe.route == "destroy" else None
        return self.send(REQUESTS[probe.route, probe.capability], probe.path, body, token.secret).status != 403

    def write_policy(self, name: str) -> None:
        # The first policy is broad, so that most requests depend on the others.
        rules = [self.broad_grant()] if name == POLICIES[0] else []
        rules += [self.rule() for _ in range(self.random.randint(0 if rules else 1, 2))]
        self.model.policies[name] = rules
        self.write_rules(name, rules)

    def write_rules(self, name: str, rules: list[Rule]) -> None:
        text = "\n".join(
            f'path "{it.pattern}" {{ capabilities = {json.dumps(sorted(it.capabilities))} }}' for it in rules
        )
        text = text.replace(NAME, f"{{{{identity.entity.aliases.{self.accessor}.name}}}}")
        self.require("PUT", f"sys/policies/acl/{self.name}-{name}", {"policy": text})

    def broad_grant(self) -> Rule:
        folder = self.random.choice([self.name, self.name, self.mount, f"{self.mount}/+"])
        return Rule(f"{folder}/*", frozenset({"read", "update", "delete"}))

    def rule(self) -> Rule:
        choice = self.random.choice
        mount = choice([self.mount] * 5 + [f"{self.name}/+"])
        route = choice([*ROUTES, "data", "data", "+"])
        secret = choice(["*", "prod/*", "prod/*", "pr*", "prod/db", "prod/eu/*", "+/db", "shop/+", f"{NAME}/*"])

        if self.random.random() < 0.5:
            capabilities = self.random.sample(["read", "update", "delete"], self.random.randint(1, 3))
            return Rule(f"{mount}/{route}/{secret}", frozenset(capabilities))

        forms = [f"{mount}/{route}/{secret}"] * 3 + [f"{self.mount}/{secret}", f"{mount}/{route}/*/db"]
        return Rule(choice(forms), frozenset({"deny"}))
