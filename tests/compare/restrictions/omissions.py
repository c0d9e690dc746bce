"""Rewrites objects with random parts of their restrictions."""

from dataclasses import dataclass

from ..connection import Json
from .world import World


@dataclass(frozen=True)
class Kind:
    # `{}` is the name of the history.
    path: str
    required: dict[str, Json]
    # The strict and the loose value of each field, as a read shows them.
    restrictions: dict[str, tuple[Json, Json]]


KINDS = (
    Kind(
        "{}-pki/roles/web",
        {"allowed_domains": ["example.com"]},
        {"max_ttl": (3600, 0), "allow_ip_sans": (False, True), "allow_localhost": (False, True)},
    ),
    Kind(
        "{}-ssh/roles/backup",
        {"key_type": "ca", "allow_user_certificates": True},
        {"max_ttl": (3600, 0), "default_critical_options": ({"force-command": "/bin/backup"}, {})},
    ),
    Kind(
        "auth/token/roles/{}-other",
        {"orphan": False},
        {"token_explicit_max_ttl": (3600, 0), "disallowed_policies": (["admin"], [])},
    ),
    Kind(
        "sys/policies/acl/{}-expiring",
        {"policy": 'path "other" { capabilities = ["read"] }'},
        {"expiration": ("2999-01-01T00:00:00Z", "2999-06-01T00:00:00Z")},
    ),
)


def prepare(world: World) -> None:
    for engine in ("pki", "ssh"):
        world.require("POST", f"sys/mounts/{world.name}-{engine}", {"type": engine})
    for kind in KINDS:
        strict = {name: values[0] for name, values in kind.restrictions.items()}
        world.require("POST", kind.path.format(world.name), {**kind.required, **strict})


def write(world: World) -> None:
    kind = world.random.choice(KINDS)
    path = kind.path.format(world.name)
    before = world.send("GET", path).data

    given = {name: world.random.choice(it) for name, it in kind.restrictions.items() if world.random.random() < 0.6}
    response = world.change("POST", path, {**kind.required, **given})
    after = world.send("GET", path).data

    omitted = [name for name, (strict, _) in kind.restrictions.items() if name not in given and before[name] == strict]
    world.expect(all(after.get(it) == before[it] for it in omitted), "4 an omission loosens nothing", str(after))
    if response.ok:
        world.expect(all(after[it] == given[it] for it in given), "4 a write sets what it names", str(after))
    else:
        world.expect(any(it in response.error for it in omitted), "4 a rejection names the field", response.error)
