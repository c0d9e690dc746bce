"""The facts about earlier calls that a line of the list of differences can ask for."""

import json
from collections.abc import Sequence

from .calls import Call
from .connection import Json


def object_of(call: Call) -> str:
    """Returns the path up to the first name, such as `auth/approle/role/web` for a write of one of its settings."""
    template, path = call.target()
    return "/".join(path.split("/")[: template.partition(":")[0].count("/") + 1])


def details(call: Call) -> list[str]:
    fields = ["", *call.body, *(f"{name}={json.dumps(it)}" for name, it in call.body.items())]
    return [f"{call.endpoint} {it}".strip() for it in fields]


def traits(call: Call, succeeded: Sequence[Call]) -> list[str]:
    found = [f"after {it}" for earlier in succeeded for it in details(earlier)]
    found += [f"last {it}" for last in {it.endpoint: it for it in succeeded}.values() for it in details(last)]
    # The writes to objects that still exist.
    writes: list[Call] = []
    for earlier in succeeded:
        if earlier.endpoint.method == "DELETE":
            writes = [it for it in writes if object_of(it) != earlier.target()[1]]
        elif earlier.endpoint.has_body and earlier is not call:
            writes.append(earlier)
    found += [f"existing {object_of(it)}" for it in writes]
    own = [it for it in writes if object_of(it).lower() == object_of(call).lower()]
    stored: dict[str, Json] = {name: value for it in own for name, value in it.body.items()}
    found += [f"new {name}" for name, value in call.body.items() if (value or None) != (stored.get(name) or None)]
    return found + (["written before"] if own else [])
