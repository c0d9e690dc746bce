"""Tests that the comparison overlooks no difference. A run without findings cannot show that."""

import unittest
from dataclasses import replace
from random import Random
from unittest.mock import Mock

from . import lifecycles
from .allowed import HEADING, PAGE, Allowed
from .calls import Call, Spelling
from .catalog import Area, Endpoint
from .connection import Json, Response, SetupError
from .fields import Comparison
from .findings import Finding, Kind
from .pair import Pair
from .run import Run
from .session import Session
from .shrink import shrink

ROLE = Endpoint("POST", "pki/roles/:name")
A, B, C = (f"{digit * 8}-0000-0000-0000-000000000000" for digit in "abc")


def kinds(theirs: Json, ours: Json) -> list[Kind]:
    return [kind for kind, _, _ in Comparison({}).differences({"data": theirs}, {"data": ours})]


def rejection(text: str, status: int = 400) -> Response:
    return Response(status, {"errors": [text]})


def unlisted(call: Call, ours: Json, *theirs: Response) -> list[str]:
    """Returns the findings that the manual does not allow, for a call that we serve. Vault repeats its last response."""
    responses = [*theirs, theirs[-1], theirs[-1]], [Response(200, ours)]
    pair = Pair(*(Mock(send=Mock(side_effect=it), values={}) for it in responses))
    allowed = Allowed(PAGE.read_text())
    return [str(it) for it in Session(pair, Area("any", None)).run(call) if not allowed.covers(it)]


def generated(lifecycle: lifecycles.Lifecycle, values: Json) -> Call:
    """Returns the call for the step with these values, which the lifecycle must have."""
    step = next(it for it in lifecycle(Random(1)) if it.values == values)
    method, path = step.request.split()
    return Call(1, Endpoint(method, path), path, values, token=step.token)


class AcceptanceTest(unittest.TestCase):
    def assert_noticed(self, call: Call, ours: Json, error: str) -> None:
        respelled = replace(call, spelling=Spelling("final slash", f"{call.path}/"))
        for form in (call, respelled, replace(call, body=call.body | {"ttl": None})):
            self.assertEqual(unlisted(form, ours, rejection(error)), [f"accepted 400 {error}"])

    def test_a_certificate_outside_its_role_is_noticed(self) -> None:
        call = generated(lifecycles.certificate, {"common_name": "other.test"})
        self.assert_noticed(call, {"data": {"certificate": "any"}}, "common name other.test not allowed by this role")
        call = generated(lifecycles.ssh_certificate, {"valid_principals": "root"})
        self.assert_noticed(call, {"data": {"signed_key": "any"}}, "root is not a valid value for valid_principals")

    def test_a_child_token_with_root_is_noticed(self) -> None:
        call = generated(lifecycles.token, {"policies": ["root"]})
        self.assert_noticed(call, {"auth": {"policies": ["root"]}}, "child policies must be subset of parent")

    def test_a_revoked_token_that_works_is_noticed(self) -> None:
        call = generated(lifecycles.token, {})
        self.assertEqual(unlisted(call, {}, rejection("invalid token", 403)), ["allowed despite 403 invalid token"])

    def test_a_used_code_must_not_be_valid(self) -> None:
        call, used = generated(lifecycles.totp, {"code": "<key.data.url.code>"}), rejection("code already used")
        self.assertEqual(unlisted(call, {"data": {"valid": False}}, used), [])
        self.assertEqual(unlisted(call, {"data": {"valid": True}}, used), ["accepted 400 code already used"])

    def test_a_form_that_vault_rejects_must_have_the_result_of_the_simple_form(self) -> None:
        theirs = rejection("unknown"), Response(200, {"data": {"uses": 1}})
        for call in (Call(1, ROLE, "a", {"uses": ""}), Call(1, ROLE, "a", {}, Spelling("final slash", "a/"))):
            self.assertEqual(unlisted(call, {"data": {"uses": 1}}, *theirs), [])
            self.assertEqual(unlisted(call, {"data": {"uses": 0}}, *theirs), ["value uses: 1 → 0"])

    def test_an_operation_needs_a_success_or_a_reason(self) -> None:
        area = Area("pki", None, {str(it): it for it in (ROLE, Endpoint("POST", "pki/keys/generate/kms"))})
        run = Run([area], "*", Allowed(""), shrinks=False)
        run.sent[ROLE] += 1
        self.assertEqual(run.untested(), [(area, ROLE)])
        run.succeeded[ROLE] += 1
        self.assertEqual(run.untested(), [])


class RuleTest(unittest.TestCase):
    def test_only_we_may_have_further_fields(self) -> None:
        self.assertEqual(kinds({"a": 1}, {"a": 1, "b": 2}), [])
        self.assertEqual(kinds({"a": 1, "b": 2}, {"a": 1}), [Kind.MISSING])

    def test_kept_items_are_a_difference(self) -> None:
        self.assertEqual(kinds({"policies": None}, {"policies": ["admin"]}), [Kind.VALUE])
        self.assertEqual(kinds({"options": {}}, {"options": {"a": "b"}}), [Kind.VALUE])
        self.assertEqual(kinds({"metadata": {"a": "1"}}, {"metadata": {"a": "1", "b": "2"}}), [Kind.VALUE])

    def test_an_id_keeps_its_partner(self) -> None:
        self.assertEqual(kinds({"id": A, "members": [A]}, {"id": B, "members": [B]}), [])
        self.assertEqual(kinds({"id": A, "members": [A]}, {"id": B, "members": [C]}), [Kind.VALUE])
        self.assertEqual(kinds({"id": A, "parent": A}, {"id": B, "parent": C}), [Kind.VALUE])

    def test_only_times_have_a_tolerance(self) -> None:
        self.assertEqual(kinds({"ttl": 3599}, {"ttl": 3600}), [])
        self.assertEqual(kinds({"ttl": 1800}, {"ttl": 3600}), [Kind.VALUE])
        self.assertEqual(kinds({"num_uses": 1}, {"num_uses": 2}), [Kind.VALUE])

    def test_a_line_needs_its_request_its_condition_and_its_difference(self) -> None:
        allowed = Allowed(f"{HEADING}\n| `POST pki/*` | `ttl=null` | `value {{ttl,lease}}: 0 → *` | A reason. |")

        def is_covered(endpoint: Endpoint, ttl: Json, values: str) -> bool:
            return allowed.covers(Finding(Kind.VALUE, "ttl", values, Call(1, endpoint, "a", {"ttl": ttl})))

        self.assertTrue(is_covered(ROLE, None, "0 → 5"))
        self.assertFalse(is_covered(Endpoint("PATCH", ROLE.path), None, "0 → 5"))
        self.assertFalse(is_covered(ROLE, 5, "0 → 5"))
        self.assertFalse(is_covered(ROLE, None, "5 → 0"))

    def test_a_line_needs_a_reason_and_a_kind(self) -> None:
        for row in ("| `*` | | `value ttl` | |", "| `*` | | `*` | A reason. |"):
            self.assertRaises(SetupError, Allowed, f"{HEADING}\n{row}")

    def test_shrinking_keeps_only_what_the_failure_needs(self) -> None:
        calls = [Call(it, ROLE, f"{it}/", {"a": 1, "b": 2}, on_standby=True) for it in range(30)]
        shrunk = shrink(calls, lambda rest: {7, 19} <= {it.number for it in rest if "b" in it.body})
        self.assertEqual(list(map(str, shrunk)), ['7: POST 7/ {"b": 2}', '19: POST 19/ {"b": 2}', "29: POST 29/"])
