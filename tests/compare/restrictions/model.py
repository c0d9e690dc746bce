"""What a token may do. The model shares no code with the server, and tries paths where the server compares patterns."""

import itertools
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import cache

# Stands for the template that inserts the name of the user's alias.
NAME = "<name>"
ROUTES = ("data", "metadata", "destroy")


@dataclass(frozen=True)
class Rule:
    pattern: str
    capabilities: frozenset[str]

    @property
    def denies(self) -> bool:
        return "deny" in self.capabilities


@dataclass(frozen=True)
class Probe:
    """A request to KV version 2."""

    mount: str
    route: str
    secret: str
    capability: str

    @property
    def path(self) -> str:
        return f"{self.mount}/{self.route}/{self.secret}"


@dataclass(frozen=True)
class Verdict:
    """If only `may` is true, the model accepts either answer."""

    must: bool
    may: bool

    def __and__(self, other: "Verdict") -> "Verdict":
        return Verdict(self.must and other.must, self.may and other.may)


ALLOWED, REFUSED, EITHER = Verdict(True, True), Verdict(False, False), Verdict(False, True)


@dataclass
class Entity:
    id: str
    name: str
    policies: set[str] = field(default_factory=set)
    groups: set[str] = field(default_factory=set)


@dataclass
class Token:
    secret: str
    label: str
    policies: set[str]
    entity: Entity | None
    is_batch: bool = False
    is_bound: bool = False
    entity_only_refuses: bool = False
    # Each request must also pass the policies of this token.
    creator: "Token | None" = None
    parent: "Token | None" = None
    is_revoked: bool = False

    @property
    def is_valid(self) -> bool:
        return not self.is_revoked and (not self.parent or self.parent.is_valid)


@cache
def expression(pattern: str) -> re.Pattern[str]:
    segments = ("[^/]*" if it == "+" else re.escape(it).replace(r"\*", ".*") for it in pattern.split("/"))
    return re.compile("/".join(segments))


def matches(pattern: str, path: str) -> bool:
    return bool(expression(pattern).fullmatch(path))


def includes(outer: str, inner: str) -> bool:
    """Tries the paths of `inner` whose wildcards stand for texts that no pattern names."""
    texts = {"+": ["z"], "*": ["", "z", "z/z", "z/z/z", "z/z/z/z/z/z"]}
    parts = [texts.get(it, [it]) for it in re.split("([+*])", inner)]
    return all(matches(outer, "".join(path)) for path in itertools.product(*parts))


def is_strictly_inside(inner: str, outer: str) -> bool:
    return includes(outer, inner) and not includes(inner, outer)


def precedence(pattern: str) -> tuple[int, bool, int, int, str]:
    """Returns Vault's order of patterns. The greatest one wins."""
    wildcard = re.search("[+*]", pattern)
    text = pattern.removesuffix("*")
    return wildcard.start() if wildcard else 10**6, text == pattern, -pattern.count("+"), len(text), text


def winner(rules: list[Rule], path: str) -> Rule:
    """Returns the rule that Vault applies. Vault takes a `*` before the end of a pattern literally."""
    patterns = [it.pattern for it in rules if "*" not in it.pattern[:-1] and matches(it.pattern, path)]
    best = max(patterns, key=precedence, default="")
    return Rule(best, frozenset().union(*(it.capabilities for it in rules if it.pattern == best)))


def deny_wins(rules: list[Rule], path: str) -> bool:
    grant = winner(rules, path)
    denies = (it.pattern for it in rules if it.denies and matches(it.pattern, path))
    return grant.denies or any(not grant.pattern or not is_strictly_inside(grant.pattern, it) for it in denies)


def judge(rules: list[Rule], probe: Probe) -> Verdict:
    grant = winner(rules, probe.path)
    if probe.capability not in grant.capabilities or deny_wins(rules, probe.path):
        return REFUSED

    verdict = ALLOWED
    for deny in (it.pattern for it in rules if it.denies):
        verdict &= judge_cli_spelling(deny, grant, probe)

    data = f"{probe.mount}/data/{probe.secret}"
    if probe.route != "data" and probe.capability != "read":
        if deny_wins(rules, data):
            # A grant is an exception only if it names the route, or the `deny` matches this path and loses there.
            holds = any(it.denies and matches(it.pattern, data) and not matches(it.pattern, probe.path) for it in rules)
            verdict &= REFUSED if holds and f"/{probe.route}/" not in grant.pattern and is_plain(rules) else EITHER
        elif any(it.denies and matches(it.pattern, data) for it in rules):
            verdict &= EITHER
    return verdict


def is_plain(rules: list[Rule]) -> bool:
    """Reports whether each `deny` names its route or has the CLI's spelling."""
    return all(not re.match(r"[^/]+/([^/]+/)?[+*]($|/)", it.pattern) for it in rules if it.denies)


def judge_cli_spelling(deny: str, grant: Rule, probe: Probe) -> Verdict:
    if not matches(deny, f"{probe.mount}/{probe.secret}"):
        return ALLOWED
    if not deny.startswith(f"{probe.mount}/"):
        return ALLOWED if matches(deny, probe.path) else EITHER

    secret = deny.removeprefix(f"{probe.mount}/")
    if secret.startswith(("+", "*")):
        return ALLOWED
    return EITHER if is_strictly_inside(grant.pattern, f"{probe.mount}/+/{secret}") else REFUSED


@dataclass
class Model:
    policies: dict[str, list[Rule]] = field(default_factory=dict)
    # The policies of each group.
    groups: dict[str, set[str]] = field(default_factory=dict)

    def verdict(self, token: Token, probe: Probe) -> Verdict:
        return self.by_policies(token, probe) if token.is_valid else REFUSED

    def by_policies(self, token: Token, probe: Probe) -> Verdict:
        entity = token.entity
        inherited = entity.policies.union(*(self.groups[it] for it in entity.groups)) if entity else set()

        verdict = self.judge(token.policies | inherited, entity, probe)
        if token.entity_only_refuses:
            verdict &= self.judge(token.policies, entity, probe)
        return verdict & self.by_policies(token.creator, probe) if token.creator else verdict

    def judge(self, names: Iterable[str], entity: Entity | None, probe: Probe) -> Verdict:
        rules = [rule for name in names for rule in self.policies.get(name, [])]
        if entity:
            return judge([Rule(it.pattern.replace(NAME, entity.name), it.capabilities) for it in rules], probe)

        # Without an entity, a template grants nothing, but can deny.
        verdict = judge([it for it in rules if NAME not in it.pattern], probe)
        return verdict & EITHER if any(it.denies and NAME in it.pattern for it in rules) else verdict

    def is_denied(self, token: Token, probe: Probe) -> bool:
        """Reports whether only `deny` rules keep a token from a request."""
        grants = {name: [it for it in rules if not it.denies] for name, rules in self.policies.items()}
        return not self.verdict(token, probe).may and Model(grants, self.groups).verdict(token, probe).must
