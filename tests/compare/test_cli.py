"""Tests that the comparison with Vault's CLI overlooks no break."""

import unittest

from .commands import Command, Result
from .vault_cli import output
from .vault_cli.exceptions import HEADING, Exceptions

READ = Command("strongroom read a")
FIELD = Command("strongroom read -field=a b")


def breaks(theirs: str, ours: str, command: Command = READ) -> list[str]:
    return output.differences(command, Result("0", theirs), Result("0", ours))


class OutputTest(unittest.TestCase):
    def test_another_exit_code_is_a_break(self) -> None:
        self.assertEqual(output.differences(READ, Result("2", ""), Result("0", "")), ["exit code 2 → 0"])

    def test_a_lost_line_or_a_moved_column_is_a_break(self) -> None:
        self.assertEqual(breaks("Success! Moved.\n", "Done. Moved.\n"), ["lost Success! Moved."])
        self.assertEqual(breaks("a b", "a c b"), ["lost a b"])
        self.assertEqual(breaks("version 1", "version 12"), ["lost version 1"])

    def test_lines_columns_and_members_may_be_added(self) -> None:
        self.assertEqual(breaks("a  b\n", "new\r\na    b   c\r\n"), [])
        self.assertEqual(breaks('{"a": 1}', '{"a": 1, "b": 2}'), [])

    def test_a_captured_value_tolerates_no_other_byte(self) -> None:
        old = "s.3vVqKlwdmVrv21OTR7Zq1bOv"
        new = "s.If0drvwCf3D4DH1q253hnk5Z"
        changes = (f"{new}\n", f"{new} ", f"\x1b[0m{new}", new * 2, f"{new}\n{new}", f"WARNING\n{new}", "")
        for text in ("read -field=a b", "read -field=a b | tee c", "print token", "login -token-only"):
            command = Command(f"strongroom {text}")
            self.assertEqual(breaks(old, new, command), [])
            for changed in changes:
                self.assertTrue(breaks(old, changed, command), (text, changed))

    def test_json_tolerates_no_other_text(self) -> None:
        self.assertIn("lost .a 1", breaks('{"a": 1}', '{"a": 1}\nWARNING'))
        self.assertEqual(breaks("[]", "[]\nWARNING"), ["lost . is an array"])

    def test_an_empty_container_may_grow_but_not_vanish(self) -> None:
        self.assertEqual(breaks("[]", "No entries"), ["lost . is an array"])
        self.assertEqual(breaks('{"a": []}', '{"a": null}'), ["lost .a is an array"])
        self.assertEqual(breaks('{"a": {}}', '{"a": []}'), ["lost .a is an object"])
        self.assertEqual(breaks('{"a": {}}', '{"a": {"b": 1}}'), [])

    def test_a_changed_duration_or_number_is_a_break(self) -> None:
        for old, new in (("768h", "0s"), ("1h", "3600"), ("31536000", "99999999"), ("604800", "259200")):
            self.assertTrue(breaks(old, new, FIELD), old)
            for name in ("max_ttl", "ttl", "token_duration"):
                self.assertTrue(breaks(f"{name} {old}", f"{name} {new}"), (name, old))

    def test_countdowns_measurements_and_random_digits_may_differ(self) -> None:
        self.assertEqual(breaks("ttl 768h", "ttl 767h58m57s"), [])
        self.assertEqual(breaks('{"data": {"ttl": 3600}}', '{"data": {"ttl": 3598}}'), [])
        self.assertEqual(breaks("0 commits, 0.00 s 0s ago", "1 commit, 0.25 s 1s ago"), [])
        self.assertEqual(breaks("a standby 0.1ms -11ms n/a ok", "a standby 5.4ms 0ms n/a ok"), [])
        self.assertEqual(breaks("kv_23129211", "kv_0a1b2c3d"), [])
        self.assertEqual(breaks("123456", "654321", Command("strongroom read -field=code totp/code/a")), [])

    def test_a_random_value_may_differ_but_not_vanish(self) -> None:
        token = "token s.3vVqKlwdmVrv21OTR7Zq1bOv"
        self.assertEqual(breaks(token, "token s.If0drvwCf3D4DH1q253hnk5Z"), [])
        self.assertEqual(breaks(token, "token n/a"), ["lost token s.RANDOM"])

    def test_an_exception_holds_only_for_its_version_command_and_difference(self) -> None:
        page = f"{HEADING}| `one` | `read *` | `lost a` | It was wrong. |"
        exceptions = Exceptions(page, "one")
        self.assertFalse(Exceptions(page, "two").cover(READ, "lost a"))
        self.assertFalse(exceptions.cover(Command("strongroom list a"), "lost a"))
        self.assertFalse(exceptions.cover(READ, "lost b"))
        self.assertTrue(exceptions.unused)

        self.assertTrue(exceptions.cover(READ, "lost a"))
        self.assertFalse(exceptions.unused)
