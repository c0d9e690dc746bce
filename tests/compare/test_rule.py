"""Tests that the comparison overlooks no difference. A run without findings cannot show that."""

import base64
import unittest
from dataclasses import replace
from unittest.mock import Mock

from . import history, lifecycles
from .allowed import HEADING, PAGE, Allowed
from .calls import Call, Spelling
from .catalog import Area, Endpoint
from .connection import Json, Response, SetupError
from .fields import Comparison
from .findings import Finding, Kind
from .pair import Pair
from .run import Run
from .sequences import Generator
from .session import Session
from .shrink import shrink

ROLE = Endpoint("POST", "pki/roles/:name")
A, B, C = (f"{digit * 8}-0000-0000-0000-000000000000" for digit in "abc")


def kinds(theirs: Json, ours: Json) -> list[Kind]:
    return [kind for kind, _, _ in Comparison({}).differences({"data": theirs}, {"data": ours})]


def rejection(text: str, status: int = 400) -> Response:
    return Response(status, {"errors": [text]})


def unlisted(call: Call, ours: Json, *theirs: Response) -> list[str]:
    """Returns the findings that allowed.md does not list, for a call that we serve. Vault repeats its last response."""
    responses = [*theirs, theirs[-1], theirs[-1]], [Response(200, ours)]
    pair = Pair(*(Mock(send=Mock(side_effect=it), values={}) for it in responses))
    allowed = Allowed(PAGE.read_text())
    return [str(it) for it in Session(pair, Area("any", None)).run(call) if not allowed.covers(it)]


def request(text: str, **body: Json) -> Call:
    method, path = text.split()
    return Call(1, Endpoint(method, path), path, body)


def generated(lifecycle: lifecycles.Lifecycle, values: Json) -> Call:
    """Returns the call for the step with these values, which the lifecycle must have."""
    step = next(it for it in lifecycle(lifecycles.Choices(1)) if it.values == values)
    return replace(request(step.request, **values), token=step.token)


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

    def test_a_token_where_vault_only_warns_is_noticed(self) -> None:
        warning = Response(200, {"request_id": A, "warnings": ["no"]})
        found = unlisted(Call(1, ROLE, "a"), {"request_id": B, "auth": {"policies": []}}, warning)
        self.assertEqual(found, ["status with a result where Vault only warns"])

    def test_the_list_hides_no_lost_restriction(self) -> None:
        commas = Spelling("comma text", field="policies", sent=("policies", "dev,ops"))
        cases: list[tuple[Call, Json, Json]] = [
            (
                request("POST database/config/:name", tls_ca=None),
                {"connection_details": {"tls_ca": "a"}},
                {"connection_details": {"tls_ca": ""}},
            ),
            (
                request("POST auth/ldap/config", tls_min_version=""),
                {"tls_min_version": "tls13"},
                {"tls_min_version": "tls12"},
            ),
            (
                request("PATCH pki/roles/:name", allow_any_name=None),
                {"allow_any_name": False},
                {"allow_any_name": True},
            ),
            (
                replace(request("POST auth/token/create", policies=["dev", "ops"]), spelling=commas),
                {"policies": ["dev", "ops"]},
                {"policies": ["root"]},
            ),
        ]
        for call, theirs, ours in cases:
            self.assertEqual(len(unlisted(call, {"data": ours}, Response(200, {"data": theirs}))), 1, call)

    def test_a_name_outside_the_constraints_is_noticed(self) -> None:
        error = rejection("x509: issuer has name constraints but leaf doesn't have a SAN extension", 500)
        self.assertFalse(unlisted(request("POST pki/issue/:role", common_name="example.test"), {}, error))
        self.assertTrue(unlisted(request("POST pki/issue/:role", common_name="other.test"), {}, error))

    def test_only_the_default_key_may_be_missing_in_a_key_set(self) -> None:
        call, key = request("GET identity/oidc/.well-known/keys"), {"alg": "RS256", "use": "sig"}
        theirs = Response(200, {"keys": [key] * 3})
        self.assertEqual(unlisted(call, {"keys": [key]}, theirs), [])
        self.assertEqual(unlisted(call, {"keys": []}, theirs), ["missing keys: 3 RS256"])
        self.assertEqual(unlisted(call, {"keys": [{"alg": "RS256"}]}, theirs), ['missing keys.use: "sig"'])

    def test_a_lifecycle_whose_login_fails_on_both_servers_is_incomplete(self) -> None:
        for response in (Response(204, {}), rejection("wrong password")):
            side = Mock(send=Mock(return_value=response), values={})
            session = Session(Pair(side, side), Area("any", None))
            generator = Generator(lifecycles.Choices(1), session.area, session)
            endpoints = {it.request: request(it.request).endpoint for it in lifecycles.user()}
            for call in generator.lifecycle(lifecycles.user(), endpoints, noise=0):
                self.assertEqual(session.run(call), [])
            self.assertEqual(session.is_complete, response.ok)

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

    def test_an_empty_crl_is_a_difference(self) -> None:
        def crl(entries: str) -> Json:
            der = bytes.fromhex(f"020101 3000 3000 1700 1700 {entries} a000")
            for _ in range(2):
                der = bytes([0x30, len(der)]) + der
            return {"crl": f"-----BEGIN X509 CRL-----\n{base64.b64encode(der).decode()}\n-----END X509 CRL-----"}

        self.assertEqual(kinds(crl("3005 3003 020101"), crl("3005 3003 020102")), [])
        self.assertEqual(kinds(crl("3005 3003 020101"), crl("")), [Kind.VALUE])

    def test_only_the_same_existing_object_was_written_before(self) -> None:
        call, write = request("POST a/:name", same=1, other=1), request("POST a/:name/part", same=1, other=2)
        self.assertEqual(history.traits(call, [write])[-2:], ["new other", "written before"])
        for earlier in ([call], [request("POST b/:name")], [write, request("DELETE a/:name")]):
            self.assertNotIn("written before", history.traits(call, earlier))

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

    def test_no_line_excuses_a_missing_zero_value(self) -> None:
        for line in Allowed(PAGE.read_text()).lines:
            for difference in line.differences:
                self.assertNotRegex(difference, r'^missing .*: (false|0|""|null|\[\]|\{\})$', "send the field")

    def test_a_line_needs_a_reason_and_a_kind(self) -> None:
        for row in ("| `*` | | `value ttl` | |", "| `*` | | `*` | A reason. |"):
            self.assertRaises(SetupError, Allowed, f"{HEADING}\n{row}")

    def test_shrinking_keeps_only_what_the_failure_needs(self) -> None:
        calls = [Call(it, ROLE, f"{it}/", {"a": 1, "b": 2}, on_standby=True) for it in range(30)]
        shrunk = shrink(calls, lambda rest: {7, 19} <= {it.number for it in rest if "b" in it.body})
        self.assertEqual(list(map(str, shrunk)), ['7: POST 7/ {"b": 2}', '19: POST 19/ {"b": 2}', "29: POST 29/"])
