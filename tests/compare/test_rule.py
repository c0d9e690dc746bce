"""Tests that the comparison overlooks no difference. A run without findings cannot show that."""

import unittest

from .allowed import HEADING, Allowed
from .calls import Call
from .catalog import Endpoint
from .connection import Json, SetupError
from .fields import Comparison
from .findings import Finding, Kind
from .shrink import shrink

ROLE = Endpoint("POST", "pki/roles/:name")
A, B, C = (f"{digit * 8}-0000-0000-0000-000000000000" for digit in "abc")


def kinds(theirs: Json, ours: Json) -> list[Kind]:
    return [kind for kind, _, _ in Comparison({}).differences({"data": theirs}, {"data": ours})]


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
