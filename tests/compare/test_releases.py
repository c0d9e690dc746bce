"""Tests that the comparison with an earlier release overlooks no break."""

import re
import unittest
from dataclasses import replace
from unittest.mock import Mock

from . import examples, providers, releases
from .calls import Call, Policy
from .catalog import Area
from .cli import exceptions
from .connection import Json, Response, SetupError
from .pair import Pair
from .servers import RELEASE
from .session import Session
from .test_rule import rejection, request

DONE = Response(204, {})
WRITE = request("POST pki/roles/:name", key_type=None)
UPGRADE_PAGES = [releases.LIST.parents[2] / "docs/operate" / it for it in ("upgrade.md", "upgrade-older.md")]
OUTPUT_TABLE = "| Command | Changed output |"


def data(**fields: Json) -> Response:
    return Response(200, {"request_id": "any", "data": fields})


def breaks(theirs: Response, ours: Response, call: Call = WRITE, commit: str = "0404d27e") -> list[str]:
    pair = Pair(*(Mock(send=Mock(side_effect=[it]), values={}) for it in (theirs, ours)))
    pair.peer.server.name = RELEASE
    allowed = releases.corrections(commit)
    return [str(it) for it in Session(pair, Area("any", None)).run(call) if not allowed.covers(it)]


class RequestTest(unittest.TestCase):
    def test_a_new_rejection_is_a_break(self) -> None:
        self.assertEqual(breaks(DONE, rejection("no type")), ["refused 400 no type"])

    def test_another_status_is_a_break(self) -> None:
        warning = Response(200, {"request_id": "any", "warnings": ["any"]})
        self.assertEqual(breaks(DONE, warning), ["status 204 → 200 by a warning"])

    def test_a_lost_or_changed_field_is_a_break(self) -> None:
        self.assertEqual(breaks(data(ttl=0), data(lease=0)), ["missing ttl: 0"])
        self.assertEqual(breaks(data(ttl=1), data(ttl="1")), ['value ttl: 1 → "1"'])
        self.assertEqual(breaks(data(ou=[]), data(ou=None)), ["empty ou: [] → null"])

    def test_new_fields_and_requests_are_no_break(self) -> None:
        self.assertEqual(breaks(data(ttl=1), data(ttl=1, lease=0)), [])
        self.assertEqual(breaks(rejection("no type"), DONE), [])

    def test_a_policy_must_keep_its_meaning(self) -> None:
        call, denial = replace(WRITE, policy=Policy(("exact",), {})), rejection("permission denied", 403)
        self.assertEqual(breaks(denial, DONE, call), ["allowed against the policy"])
        self.assertEqual(breaks(DONE, denial, call), ["denied by the policy"])

    def test_twins_do_not_excuse_every_new_denial(self) -> None:
        twin, denial = replace(WRITE.endpoint, has_twins=True), rejection("permission denied", 403)
        for form, expected in (("deny plus", []), ("deny glob below", ["denied by the policy"])):
            call = replace(WRITE, endpoint=twin, policy=Policy(("deny", form), {}))
            self.assertEqual(breaks(DONE, denial, call, "493be298"), expected)

    def test_a_correction_holds_only_for_the_releases_before_it(self) -> None:
        case = data(ou=["dev"]), data(ou=[]), request("POST pki/roles/:name", ou=None)
        self.assertEqual(breaks(*case, "0404d27e"), [])
        self.assertEqual(breaks(*case, "493be298"), ['value ou: ["dev"] → []'])
        self.assertRaises(SetupError, releases.corrections, "0404")

    def test_a_fault_of_one_release_excuses_nothing_in_another(self) -> None:
        case = Response(200, {"request_id": "any", "warnings": ["any"]}), DONE, request("POST sys/mounts/:path")
        self.assertEqual(breaks(*case, "493be298"), [])
        self.assertEqual(breaks(*case, "0404d27e"), ["status 200 → 204 by a warning"])

    def test_a_lost_operation_or_parameter_is_a_break(self) -> None:
        found = releases.undeclared({"GET a": set(), "POST a": {"old", "kept"}}, {"POST a": {"kept", "new"}})
        allowed = releases.corrections("0404d27e")
        self.assertEqual(
            [str(it) for it in found if not allowed.covers(it)],
            ["missing operation in OpenAPI", "missing parameter old in OpenAPI"],
        )


def undocumented(accepted: str, upgrade_page: str) -> list[str]:
    """Returns the commands with an accepted difference that the upgrade page lacks in the section of their release."""
    commits = re.findall(r"\n## Corrected after (\w+)", accepted)
    # The upgrade page starts with the newest release.
    sections = re.split(r"\n### From \d", upgrade_page)[:0:-1]

    missing = []
    for row in exceptions.table(accepted):
        # Users of older releases also follow the section of the newest one.
        newest = max(commits.index(it) for it in row.releases)
        section = sections[newest] if newest < len(sections) else ""
        table = section.partition(OUTPUT_TABLE)[2].partition("\n\n")[0]
        first_column = " ".join(re.findall(r"\n\|([^|]*)", table))

        names = (it.partition("*")[0].strip() for it in row.commands)
        missing += [it for it in names if f"`{it}" not in first_column]
    return missing


class UpgradePageTest(unittest.TestCase):
    def test_each_accepted_difference_of_a_command_is_on_the_upgrade_page(self) -> None:
        pages = "\n".join(it.read_text() for it in UPGRADE_PAGES)
        self.assertEqual(undocumented(releases.LIST.read_text(), pages), [])

    def test_only_the_table_of_the_newest_affected_release_counts(self) -> None:
        row = "| `one`, `two` | `status *` | `lost a` | It was wrong. |"
        accepted = f"{exceptions.HEADING}{row}\n## Corrected after one\n## Corrected after two\n"
        table = f"{OUTPUT_TABLE}\n|---|---|\n| `status` | `read` |\n"
        other_command = f"{OUTPUT_TABLE}\n|---|---|\n| `read` | `status` |\n"

        for page, expected in {
            f"\n### From 2\n{table}\n### From 1\n": [],
            f"\n### From 2\n\n### From 1\n{table}": ["status"],
            f"\n### From 2\n{other_command}\n| `status` |\n### From 1\n": ["status"],
            f"\n### From 1\n{table}": ["status"],
        }.items():
            self.assertEqual(undocumented(accepted, page), expected, page)


class ExampleTest(unittest.TestCase):
    def test_what_the_release_loads_must_load(self) -> None:
        self.assertEqual(examples.regression(("", set()), ("invalid", set())), "invalid")
        self.assertEqual(examples.regression(("invalid", set()), ("invalid", set())), "")

    def test_a_key_must_not_become_unknown(self) -> None:
        self.assertEqual(examples.regression(("", {"other"}), ("", {"other", "ui"})), "ui is ignored")

    def test_a_provider_uses_only_the_addresses_and_files_of_the_sandbox(self) -> None:
        here = providers.ADDRESS
        for given, expected in {
            "db.example.com:3306": here,
            "https://a:2379,https://b": f"https://{here},https://{here}",
            "postgres://u:p@db/name?sslmode=require": f"postgres://u:p@{here}/name?sslmode=require",
            "file:///etc/strongroom/key": f"file://{providers.FILES}/key",
            "/var/lib/data": f"{providers.FILES}/data",
        }.items():
            found = providers.stanzas(f'ui = true\nseal "a" {{ key = "{given}" }} # comment')
            self.assertEqual(list(found), [f'seal "a" {{\nkey = "{expected}"\n}}'])
