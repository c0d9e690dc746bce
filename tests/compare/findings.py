"""A difference between the servers."""

import re
from dataclasses import dataclass
from enum import StrEnum

from .calls import Call


class Kind(StrEnum):
    """README.md explains the kinds."""

    ALLOWED = "allowed"
    ACCEPTED = "accepted"
    DENIED = "denied"
    REFUSED = "refused"
    STATUS = "status"
    MISSING = "missing"
    VALUE = "value"
    EMPTY = "empty"
    ORDER = "order"
    CASE = "case"


@dataclass(frozen=True)
class Finding:
    kind: Kind
    # The name of a field, or an error.
    subject: str
    # What Vault and Strongroom have returned, as `theirs → ours`.
    values: str
    call: Call
    # The read that has shown the difference in the state after the call.
    read: Call | None = None
    follows_refusal: bool = False

    def __str__(self) -> str:
        return f"{self.kind} {self.subject}" + (f": {self.values}" if self.values else "")

    def traits(self) -> list[str]:
        """Returns the facts that a line of the list of differences can ask for."""
        traits = self.call.traits() + (["refused by both"] if self.follows_refusal else [])
        if self.call.endpoint.has_body:
            name = self.subject.rpartition(".")[2]
            traits += ["omitted"] if name not in self.call.body else []
            traits += ["null"] if self.call.body.get(name, True) is None else []
            traits += ["emptied"] if self.call.body.get(name, True) in (None, "", 0, [], {}) else []
        return traits

    def symptom(self) -> str:
        """Returns what must stay the same while the calls are shrunk."""
        return f"{self.kind} " + re.sub(r"[0-9a-f:-]{20,}|\b(web|myapp|db-1|dev|ops|\d+)\b", "_", self.subject.lower())

    def signature(self) -> str:
        """Returns a text that findings with the same cause probably share."""
        call = self.call
        if self.kind in (Kind.ALLOWED, Kind.DENIED) and call.policy:
            limits = [it for it in call.policy.features if it == "deny" or "_" in it]
            return " ".join([self.symptom(), *limits, call.spelling.name if call.spelling else ""])
        if self.kind == Kind.STATUS or self.subject[:3] in ("404", "405"):
            return f"{self.symptom()} {call.endpoint}"
        is_null = self.kind == Kind.VALUE and call.body.get(self.subject, "") is None
        return self.symptom() + (" null" if is_null else "")
