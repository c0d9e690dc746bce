"""Tests that the check of the last release's examples overlooks no break."""

import contextlib
import io
import os
import shutil
import sys
import tempfile
import unittest
from unittest import mock

from .commands import Command, Result
from .connection import SetupError
from .manual import breaks, pages, shell
from .manual.__main__ import failure, problems, run_page
from .manual.breaks import Break
from .manual.shell import Storage

CHANGELOG = "# Changelog\n\nIntroduction\n\n## Unreleased\n\n- Replace `a`\n  with `b`.\n\n## 0.6.0\n\n- An old step.\n"
CHANGES = breaks.changes_since("0.6.0", CHANGELOG)
FAILURES = {("a.md", "strongroom a"): "exits with 1"}


class ResultTest(unittest.TestCase):
    def test_the_exit_code_and_the_text_must_be_those_of_the_manual(self) -> None:
        prints = Command("a", expected="done")
        self.assertIsNone(failure("a.md", prints, Result("0", "It is done.")))
        self.assertTrue(failure("a.md", prints, Result("1", "It is done.")))
        self.assertTrue(failure("a.md", prints, Result("0", "", errors="The preparation is done.")))

        fails = Command("a", must_fail=True, expected="denied")
        self.assertIsNone(failure("a.md", fails, Result("2", "permission denied")))
        self.assertTrue(failure("a.md", fails, Result("0", "permission denied")))
        self.assertTrue(failure("a.md", fails, Result("2", "unknown flag")))

    def test_an_unprepared_example_fails_only_for_an_unknown_command_or_flag(self) -> None:
        page, command = "docs/seals/rekey.md", Command("strongroom operator rekey -verify")
        self.assertIsNone(failure(page, command, Result("1", "Cannot read the key")))
        self.assertTrue(failure(page, command, Result("1", "flag provided but not defined: -verify")))
        self.assertTrue(failure("a.md", command, Result("1", "Cannot read the key")))


class BreakTest(unittest.TestCase):
    def test_only_an_entry_for_its_page_and_command_excuses_a_failure(self) -> None:
        entry = Break("a.md", "strongroom a", "Replace `a` with `b`")
        self.assertEqual(list(problems(FAILURES, [entry], CHANGES)), [])

        for other in (("b.md", "strongroom a"), ("a.md", "strongroom a -flag")):
            [problem] = problems(FAILURES | {other: "exits with 2"}, [entry], CHANGES)
            self.assertIn("exits with 2", problem)

    def test_an_entry_needs_a_failure(self) -> None:
        [problem] = problems({}, [Break("a.md", "strongroom a", "Replace `a`")], CHANGES)
        self.assertIn("does not fail", problem)

    def test_an_entry_needs_its_words_above_the_last_release(self) -> None:
        for words in ("Replace `c`", "An old step", "Introduction", " "):
            [problem] = problems(FAILURES, [Break("a.md", "strongroom a", words)], CHANGES)
            self.assertIn("has no new step", problem)

    def test_an_incomplete_entry_or_changelog_is_rejected(self) -> None:
        self.assertRaises(SetupError, breaks.parse, '[[break]]\npage = "a.md"\ncommand = "strongroom a"')
        self.assertRaises(SetupError, breaks.changes_since, "0.7.0", CHANGELOG)


class PageTest(unittest.TestCase):
    def test_a_command_may_span_lines(self) -> None:
        texts = ["a \\\n  b |\n  c", "cat <<END\n# text\n\nEND", "for n in 1; do\n  a\ndone"]
        self.assertEqual([it.text for it in pages.split("\n".join(texts))], texts)

    def test_comments_name_the_machine_and_expected_failures(self) -> None:
        page = "```hcl\nb\n```\n  ```sh needs=cluster\n  # On east\n  a  # fails: denied\n  ```"
        self.assertEqual(list(pages.commands(page)), [Command("a", True, "denied", "east")])


def require_sandbox() -> None:
    """Skips with a notice, also in CI. There, the step `last_manual` fails without the sandbox."""
    missing = [it for it in ("bwrap", *shell.PROGRAMS) if not shutil.which(it)]
    if not missing and shell.is_available():
        return

    name = "the tests of the sandbox for shell examples"
    reason = f"needs {missing[0]}: tests/run tools" if missing else "needs the permission to run bwrap"
    print(f"left out {name}: {reason}", file=sys.stderr)
    with open(os.environ.get("STRONGROOM_LEFT_OUT", os.devnull), "a") as left_out:
        left_out.write(f"{reason}\t{name}\n")
    raise unittest.SkipTest(reason)


class UnavailableSandboxTest(unittest.TestCase):
    def test_a_refused_sandbox_is_reported_and_fails_no_test(self) -> None:
        left_out = self.enterContext(tempfile.NamedTemporaryFile("r"))
        errors = self.enterContext(contextlib.redirect_stderr(io.StringIO()))
        self.enterContext(mock.patch.dict(os.environ, CI="true", STRONGROOM_LEFT_OUT=left_out.name))
        self.enterContext(mock.patch.object(shell, "sandbox", return_value=["/bin/false"]))

        self.assertRaises(unittest.SkipTest, require_sandbox)
        self.assertIn("the tests of the sandbox", errors.getvalue())
        self.assertIn("the tests of the sandbox", left_out.read())


class ShellTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        require_sandbox()

    def statuses(self, *texts: str) -> list[str]:
        return [it.status for it in shell.run("/bin/true", [Command(it) for it in texts])]

    def test_both_streams_of_an_example_are_checked(self) -> None:
        block = "echo a  # prints: a\necho b >&2; false  # fails: b\necho c  # prints: d\nunknown-program"
        self.assertEqual(list(run_page("/bin/true", "a.md", list(pages.split(block)))), [("a.md", "echo c")])

    def test_the_sandbox_has_its_own_network_without_routes(self) -> None:
        # Interfaces prove nothing, because some kernels add tunl0 or sit0 to each namespace.
        namespace = "/proc/self/ns/net"
        is_new = f"own=$(command -p readlink {namespace}) && [[ $own != '{os.readlink(namespace)}' ]]"
        self.assertEqual(self.statuses(is_new, r"grep -vE '^(Iface|lo)\s' /proc/net/route"), ["0", "1"])

    @unittest.skipUnless(shutil.which("etcd"), "needs etcd")
    def test_on_etcd_the_servers_use_a_running_etcd_with_its_lock(self) -> None:
        commands = [
            Command("curl --silent --fail http://127.0.0.1:2379/health"),
            Command("use main; configuration main"),
        ]
        health, configuration = shell.run("/bin/true", commands, Storage.ETCD)
        self.assertEqual(health.status, "0")
        self.assertRegex(configuration.output, r'^storage "etcd" {[^}]*ha_enabled = true')

    def test_the_sandbox_has_only_its_own_files(self) -> None:
        texts = ("[[ ! -w /usr && ! -w /scripts && ! -e /run ]]", "! type rm")
        self.assertEqual(self.statuses(*texts), ["0", "0"])
