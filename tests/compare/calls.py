"""A generated request, in a form that can be sent to either server, and sent again.

Texts contain placeholders for values that differ between servers or runs. `<3.data.id>` is a field of the response to
call 3, and `<certificate>` is a value that exists before the first call.
"""

import json
import re
from dataclasses import dataclass, field, replace

from . import hints
from .catalog import Endpoint
from .connection import Json

PLACEHOLDER = re.compile(r"<([\w.]+)>")


@dataclass(frozen=True)
class Spelling:
    """Another way to write the path of a call, or one of its fields."""

    name: str
    path: str = ""
    # The field that is replaced, and the name and value that are sent for it.
    field: str = ""
    sent: tuple[str, Json] = ("", None)


@dataclass(frozen=True)
class Policy:
    features: tuple[str, ...]
    rules: dict[str, Json]


@dataclass(frozen=True)
class Call:
    number: int
    endpoint: Endpoint
    path: str
    body: dict[str, Json] = field(default_factory=dict)
    spelling: Spelling | None = None
    # Without a policy or a token, the call has a root token.
    policy: Policy | None = None
    on_standby: bool = False
    token: str | None = None
    header: str = ""

    def plain(self) -> "Call":
        return replace(self, spelling=None)

    def spelled(self) -> tuple[str, dict[str, Json]]:
        """Returns the path and the parameters as they are sent."""
        if self.spelling is None:
            return self.path, self.body
        members = (self.spelling.sent if it[0] == self.spelling.field else it for it in self.body.items())
        return self.spelling.path or self.path, dict(members)

    def target(self) -> tuple[str, str]:
        """Returns the template and the path below which a read shows the effect of the call."""
        template, path = self.endpoint.path, self.path
        if self.spelling and self.spelling.name == "other case":
            path = self.spelling.path
        for segment in hints.entries("shown_by", str(self.endpoint)):
            written = f"/{template.split('/')[1]}/"
            template, path = (it.replace(written, f"/{segment}/", 1) for it in (template, path))
        return template, path

    def traits(self) -> list[str]:
        traits = [f"{name}={json.dumps(value)}" for name, value in self.spelled()[1].items()]
        traits += [self.spelling.name] if self.spelling else []
        traits += [f"no {name}" for name in self.endpoint.fields if not self.body.get(name)]
        traits += ["public"] if self.endpoint.is_public else []
        traits += ["twins"] if self.endpoint.has_twins else []
        traits += [f"path {self.path}", f"path {self.spelled()[0]}"]
        return traits + list(self.policy.features if self.policy else ())

    def __str__(self) -> str:
        path, body = self.spelled()
        text = f"{self.number}: {self.endpoint.method} {path}" + (f" {json.dumps(body)}" if body else "")
        text += "" if self.token is None else f" with the token '{self.token}'"
        text += f" with '{self.header}'" if self.header else ""
        text += " on the standby" if self.on_standby else ""
        return text + (f" with the policy {json.dumps(self.policy.rules)}" if self.policy else "")
