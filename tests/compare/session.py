"""Runs one sequence on both servers, and applies the rule of the comparison to each call."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import combinations
from typing import Self

from . import hints
from .calls import PLACEHOLDER, Call
from .catalog import Area, Endpoint
from .connection import Json, Response
from .fields import RANDOM, Comparison
from .findings import Finding, Kind
from .pair import Pair
from .results import texts

TOKEN_LOOKUP = Endpoint("POST", "auth/token/lookup")
UNCOMPARED = ("request_id", "warnings")


def content(response: Response) -> dict[str, Json]:
    """Returns the fields to compare. Some endpoints of `sys/` repeat their data at the top."""
    body = response.body
    if "request_id" not in body:
        return body
    if not any(body.get(it) for it in ("data", "auth", "wrap_info")):
        return {}
    return {name: it for name, it in body.items() if name == "data" or name not in (*response.data, *UNCOMPARED)}


def for_vault(call: Call) -> Call:
    """Returns the call with a list where Vault would take a text with commas for one item."""
    if call.spelling and call.spelling.name.startswith("comma text") and hints.is_in("unsplit", str(call.endpoint)):
        return call.plain()
    return call


def acceptance(call: Call, theirs: Response, ours: Response) -> Finding:
    """Returns the finding for a call that only we serve."""
    if theirs.status == 403:
        return Finding(Kind.ALLOWED, "against the policy" if call.policy else f"despite {theirs.error}", "", call)
    if ours.body.get("auth") and call.endpoint.is_public:
        return Finding(Kind.ALLOWED, f"login despite {theirs.error}", "", call)
    if theirs.error == "404" and not call.endpoint.writes:
        return Finding(Kind.STATUS, f"404 → {ours.status}", "", call)
    # A check of a code or a signature answers with 200 in both cases.
    verdict = "not valid" if ours.data.get("valid") is False else ""
    return Finding(Kind.ACCEPTED, theirs.error, verdict, call)


class Session:
    def __init__(self, pair: Pair, area: Area) -> None:
        self.pair = pair
        self.area = area
        self.comparison = Comparison({})
        self.calls: list[Call] = []
        self.succeeded: list[Call] = []
        # The successful writes that have fields.
        self.written: list[Call] = []
        # The random values in responses: their origin, such as `identity/entity id`, and their placeholder.
        self.results: list[tuple[str, str]] = []
        # The reads that have shown state, by path, and the fields that have differed then.
        self.reads: dict[str, tuple[Call, set[str]]] = {}
        # Whether the servers may have different data. Further calls would only repeat that.
        self.has_diverged = False
        # Whether all steps of a lifecycle have run, and each named one has succeeded on both servers.
        self.is_complete = False

    def __enter__(self) -> Self:
        for side in self.pair:
            for area in self.area.parts or [self.area]:
                side.enter(area)
        return self

    def __exit__(self, *_: object) -> None:
        for side in self.pair:
            for area in self.area.parts or [self.area]:
                side.leave(area)

    def can_run(self, call: Call) -> bool:
        """Reports whether the results that a call uses exist. A shrunk sequence may lack them."""
        return all(name in self.pair.peer.values for name in PLACEHOLDER.findall(str(call)))

    def run(self, call: Call) -> list[Finding]:
        theirs = self.pair.peer.send(for_vault(call))
        ours = self.pair.ours.send(call)
        self.calls.append(call)
        findings: list[Finding] = []
        if ours.ok and not theirs.ok:
            theirs, findings = self.retry_simpler(for_vault(call), theirs)
        findings += self.judge(call, theirs, ours)
        if theirs.ok and ours.ok:
            self.succeeded.append(call)
            if call.endpoint.writes:
                if ("id" in theirs.data) != ("id" in ours.data):
                    self.has_diverged = True
                    findings.append(Finding(Kind.STATUS, "with an ID from only one server", "", call))
                self.has_diverged |= any(it.kind == Kind.VALUE and it.subject.startswith("auth.") for it in findings)
                self.written += [call] if call.body else []
                findings += self.check_state(call, self.remember(call, theirs, ours))
                if call.endpoint.method == "DELETE" and call.target() != call.plain().target():
                    # A read in the other case also fails on a server that has deleted nothing.
                    findings += [replace(it, call=call) for it in self.check_state(call.plain(), [])]
            else:
                self.remember(call, theirs, ours)
        elif call.endpoint.writes and theirs.ok != ours.ok:
            self.has_diverged = True
        elif call.endpoint.writes and theirs.status != 403 and hints.is_in("not_atomic", str(call.endpoint)):
            findings += [replace(it, follows_refusal=True) for it in self.check_state(call, [])]
        return findings

    def retry_simpler(self, call: Call, theirs: Response) -> tuple[Response, list[Finding]]:
        """Sends Vault simpler forms of a call that only we serve. Our result must equal the returned response."""
        kind = Kind.ALLOWED if theirs.status == 403 else Kind.ACCEPTED
        empty = [name for name, it in call.body.items() if it in (None, "")]
        # Vault may accept some of the empty values, so as few as possible are omitted.
        omissions = [it for size in range(len(empty)) for it in combinations(empty, size + 1)]
        # The plain spelling comes last, because it may name another object.
        for form in [call, call.plain()] if call.spelling else [call]:
            if form is not call and (theirs := self.pair.peer.send(form)).ok:
                return theirs, [Finding(kind, "like the plain spelling", "", call)]
            for omitted in omissions if theirs.status != 403 else []:
                body = {name: it for name, it in call.body.items() if name not in omitted}
                response = self.pair.peer.send(replace(form, body=body))
                if response.ok:
                    return response, [Finding(Kind.ACCEPTED, "like an omitted parameter", "", call)]
        return theirs, []

    def judge(self, call: Call, theirs: Response, ours: Response) -> Iterator[Finding]:
        if theirs.ok and ours.ok:
            expected = content(theirs)
            if theirs.status != ours.status:
                warns = not (expected or content(ours)) and (theirs.body.get("warnings") or ours.body.get("warnings"))
                yield Finding(
                    Kind.STATUS, f"{theirs.status} → {ours.status}" + (" by a warning" * bool(warns)), "", call
                )
                return
            if theirs.body.get("warnings") and not expected and content(ours):
                yield Finding(Kind.STATUS, "with a result where Vault only warns", "", call)
            for kind, name, values in self.comparison.differences(expected, ours.body):
                yield Finding(kind, name.removeprefix("data."), values, call)
        elif theirs.ok and ours.status == 403 and call.policy:
            is_evasion = self.plain_status(call, theirs) == 403
            yield Finding(Kind.DENIED, "like the plain spelling" if is_evasion else "by the policy", "", call)
        elif not ours.status or (0 < theirs.status < 400 <= ours.status):
            yield Finding(Kind.REFUSED, ours.error, "", call)
        elif ours.ok:
            yield acceptance(call, theirs, ours)

    def plain_status(self, call: Call, theirs: Response) -> int:
        """Returns Vault's status for the plain spelling of a call."""
        return self.pair.peer.send(call.plain()).status if call.spelling else theirs.status

    def remember(self, call: Call, theirs: Response, ours: Response) -> list[str]:
        """Makes placeholders for the texts of a response, and returns the names of the random ones."""
        names, own = [], dict(texts(ours.body))
        for key, value in texts(theirs.body):
            if key in own:
                name = f"{call.number}.{key}"
                self.pair.peer.values[name], self.pair.ours.values[name] = value, own[key]
                if RANDOM.search(value):
                    self.results.append((f"{call.endpoint.path} {key.rpartition('.')[2]}", name))
                    names.append(name)
        return names

    def state_read(self, call: Call, results: list[str]) -> Call | None:
        """Returns the read that shows the effect of a write: of the new object, or of the whole changed one."""
        token, new_id = f"{call.number}.auth.client_token", f"{call.number}.data.id"
        if token in results:
            return Call(0, TOKEN_LOOKUP, TOKEN_LOOKUP.path, {"token": f"<{token}>"})
        template, path = call.target()
        if new_id in results and f"GET {template}/id/:id" in self.area.endpoints:
            template, path = f"{template}/id/:id", f"{path}/id/<{new_id}>"
        read = None
        while template and (read is None or ":" in template):
            if endpoint := self.area.endpoints.get(f"GET {template}"):
                read = Call(0, endpoint, path)
            template, path = template.rpartition("/")[0], path.rpartition("/")[0]
        return read

    def check_state(self, call: Call, results: list[str]) -> list[Finding]:
        read = self.state_read(call, results)
        if read is None:
            return []
        read = replace(read, on_standby=call.on_standby)
        found = list(self.judge(read, *(side.send(read) for side in self.pair)))
        differing = {it.subject for it in found if it.kind == Kind.VALUE}
        # A field that differs from the start, although no call has set it, is only shown in another way.
        _, harmless = self.reads.get(
            read.path.lower(), (read, {it for it in differing if it.split(".")[0] not in call.body})
        )
        is_ignored = any(it.kind == Kind.MISSING and it.subject.split(".")[-1] in call.body for it in found)
        is_other_token = differing and read.endpoint is TOKEN_LOOKUP
        if (
            differing - harmless
            or is_ignored
            or is_other_token
            or any(it.kind in (Kind.ACCEPTED, Kind.REFUSED, Kind.STATUS) for it in found)
        ):
            self.has_diverged = True
        if not read.body:
            self.reads[read.path.lower()] = read, differing
        return [replace(it, call=call, read=read) for it in found]

    def final_reads(self) -> list[Call]:
        """Returns reads of all lists and written objects. They show effects of a call on other objects."""
        lists = (it for it in self.area.endpoints.values() if it.method == "LIST" and ":" not in it.path)
        return [Call(0, it, it.path) for it in lists] + [read for read, _ in self.reads.values()]
