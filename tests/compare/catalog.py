"""The endpoints and the types of their fields, from the OpenAPI document of Strongroom."""

import math
import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from . import hints
from .connection import Json
from .servers import Server

PARAMETER = re.compile(r":(\w+)")
# Valid values by format or type, for fields without a hint.
SAMPLES: dict[str, list[Json]] = {
    "duration": [1800, 3600, 7200],
    "cidr": ["127.0.0.0/8", "127.0.0.0/24"],
    "byte": ["ZGV2", "b3Bz"],
    "boolean": [True, False],
    "integer": [0, 1, 2, 3],
    "number": [1, 2.5],
    "object": [{"dev": "dev"}, {"ops": "Web", "qa": "1"}],
    "string": ["dev", "ops", "Web", "7"],
}


@dataclass(frozen=True)
class Field:
    # A type of JSON Schema, or `duration`.
    kind: str
    # Valid values; for a list, valid items.
    samples: list[Json]
    old_names: list[str]


@dataclass(eq=False)
class Endpoint:
    method: str
    # A path such as `pki/roles/:name`. A mount has the name of its type.
    path: str
    fields: dict[str, Field] = field(default_factory=dict)
    # The fields that a request usually needs, with their values.
    base: dict[str, Json] = field(default_factory=dict)
    weight: float = 1
    is_public: bool = False
    has_twins: bool = False

    def __str__(self) -> str:
        return f"{self.method} {self.path}"

    @property
    def writes(self) -> bool:
        return self.method not in ("GET", "LIST")

    @property
    def has_body(self) -> bool:
        return self.method in ("POST", "PATCH")


@dataclass
class Area:
    """The endpoints that one sequence uses: those of a type of mount, or a family of built-in ones."""

    name: str
    # The request that enables the mount, or None for built-in endpoints.
    mount: dict[str, Json] | None
    endpoints: dict[str, Endpoint] = field(default_factory=dict)
    # The areas that the area of a lifecycle combines.
    parts: list["Area"] = field(default_factory=list)


def mount_endpoint(path: str) -> str:
    return f"sys/{path}" if path.startswith("auth/") else f"sys/mounts/{path}"


def operations(document: Json) -> Iterator[tuple[Endpoint, Json]]:
    """Yields each endpoint without its fields, and the schema of its parameters."""
    for template, item in document["paths"].items():
        path = re.sub(r"\{(\w+)\}", r":\1", template).strip("/")
        for method in ("post", "patch", "get", "delete"):
            if method not in item:
                continue
            query = {it["name"]: it["schema"] for it in item[method].get("parameters", [])}
            schema = {"properties": {name: it for name, it in query.items() if name not in ("list", "scan")}}
            for content in item[method].get("requestBody", {}).get("content", {}).values():
                name = content["schema"].get("$ref", "").rpartition("/")[2]
                schema = document["components"]["schemas"].get(name, schema)
            verb = "LIST" if "list" in query else method.upper()
            yield (
                Endpoint(verb, path, is_public="x-vault-unauthenticated" in item, has_twins=bool(item.get("x-twins"))),
                schema,
            )


def schema_samples(schema: Json) -> list[Json]:
    schema = schema.get("items") or schema
    variants = [schema, *schema.get("oneOf", []), *schema.get("anyOf", []), *schema.get("allOf", [])]
    choices = [value for variant in variants for value in variant.get("enum", []) if value]
    return choices or SAMPLES.get(schema.get("format")) or SAMPLES.get(schema.get("type"), SAMPLES["string"])


def describe(endpoint: Endpoint, schema: Json, known_to_peer: set[str]) -> None:
    """Fills in the fields that both servers have, and the weight."""
    request = str(endpoint)
    properties = schema.get("properties", {})
    if not hints.is_in("undeclared", request):
        properties = {name: it for name, it in properties.items() if name in known_to_peer}
    if endpoint.has_body and hints.is_in("free_form", request):
        properties |= {kind: {"type": kind} for kind in ("string", "integer", "array", "object")}
    for name, own in sorted(properties.items()):
        samples = hints.samples(request, name)
        if own.get("type") == "boolean" and samples and not isinstance(samples[0], bool):
            # The pattern of the hint means other fields with a similar name.
            samples = None
        if samples == [] or any(own.get("description") == f"Older name of `{it}`." for it in properties):
            continue
        old_names = [old for old, it in properties.items() if it.get("description") == f"Older name of `{name}`."]
        kind = "duration" if own.get("format") == "duration" else own.get("type", "any")
        endpoint.fields[name] = Field(kind, samples or schema_samples(own), old_names)
        if name in schema.get("required", []):
            endpoint.base[name] = "?"
    for entry in hints.entries("bodies", request) if endpoint.method == "POST" else []:
        endpoint.base.update({name: value for name, value in entry.items() if name in endpoint.fields})
    usual = 0.4 if endpoint.method == "DELETE" else 1 + len(endpoint.fields) ** 0.6
    endpoint.weight = usual * math.prod(hints.entries("weights", request))


def mount_types(server: Server) -> dict[str, Json]:
    """Returns a path for each type of mount, with the request that enables it."""
    types = server.require("GET", "sys/internal/ui/mount-types").data
    mounts: dict[str, Json] = {name: {"type": name} for name in types["secret"]} | hints.HINTS["mounts"]
    return mounts | {f"auth/{name}": {"type": name} for name in types["auth"]}


def openapi(server: Server, mounts: dict[str, Json]) -> Json:
    """Returns the OpenAPI document with the mounts. Only Vault may lack a type."""
    send = server.request if server.name == "Vault" else server.require
    enabled = [name for name, body in mounts.items() if send("POST", mount_endpoint(name), body).ok]
    document = server.require("GET", "sys/internal/specs/openapi").body
    for name in enabled:
        server.require("DELETE", mount_endpoint(name))
    return document


def parameters(document: Json) -> dict[str, set[str]]:
    """Returns the names of the parameters of each operation, such as `POST pki/roles/*`."""
    known: dict[str, set[str]] = {}
    for endpoint, schema in operations(document):
        known.setdefault(PARAMETER.sub("*", str(endpoint)), set()).update(schema.get("properties", {}))
    return known


def load(peer: Server, ours: Server) -> list[Area]:
    """Mounts each type once, and returns the endpoints that the peer has, too."""
    mounts = mount_types(ours)
    known, own = parameters(openapi(peer, mounts)), openapi(ours, mounts)
    areas: dict[str, Area] = {}
    for endpoint, schema in operations(own):
        request, shape = str(endpoint), PARAMETER.sub("*", str(endpoint))
        if hints.is_in("skipped", request) or not (shape in known or hints.is_in("undeclared", request)):
            continue
        describe(endpoint, schema, known.get(shape, set()))
        segments = endpoint.path.split("/")
        family = "/".join(segments[: 2 if segments[0] in ("auth", "sys") else 1])
        name = next(iter(hints.entries("areas", request)), family)
        areas.setdefault(name, Area(name, mounts.get(name))).endpoints[request] = endpoint
    return list(areas.values())
