"""Replays histories of an LDAP directory on Vault and on Strongroom, and fails if a login breaks an invariant."""

import argparse
import secrets
import subprocess
import sys
import time
from collections import Counter

from .. import sandbox, servers
from ..__main__ import program
from ..connection import SetupError
from .deployment import Deployment, Mount
from .directory import Directory
from .history import History, Violation
from .invariants import Login

ROUNDS = 10
# An import or an upgrade comes before this round.
MIDDLE = 5
# This many consecutive seeds share their servers, and so an import or an upgrade.
BATCH = 25
VAULT_PORT = 8300
OUR_PORT = 8500
# The refusals of these releases name no command to run, and they do not store when a name was bound.
UNCHECKED_VERSIONS = ("v0.1.0", "v0.2.0", "v0.3.0", "v0.4.0")
# These releases store neither the server that has shown an ID, nor whether the administrator has assigned an alias.
EARLIER_VERSIONS = (*UNCHECKED_VERSIONS, "v0.5.0")


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python3 -m tests.compare.ldap", description=__doc__)
    parser.add_argument("strongroom", type=program, help="the program to test")
    parser.add_argument("--vault", type=program, default="target/tools/bin/vault", help="default: %(default)s")
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**9), help="the first; default: a new one")
    parser.add_argument("--histories", type=int, default=20, help="default: %(default)s")
    parser.add_argument("--import", action="store_true", dest="imports", help="run the first half only on Vault")
    parser.add_argument("--upgrade", type=program, metavar="RELEASE", help="run the first half on this program")
    parser.add_argument("--no-bindings", action="store_true", help="set disable_name_bindings in the program to test")
    options = parser.parse_args()

    if options.imports and options.upgrade:
        parser.error("pass either --import or --upgrade")
    return options


def version(binary: str) -> str:
    return subprocess.check_output([binary, "version"], text=True).split()[1]


def is_checked(binary: str) -> bool:
    """Reports whether the administrator follows the refusals of an earlier release."""
    return version(binary) not in UNCHECKED_VERSIONS


class Batch:
    """Histories that advance together, each with its own mount and its own part of the directory."""

    def __init__(self, options: argparse.Namespace, directory: Directory, histories: list[History]) -> None:
        self.options = options
        self.directory = directory
        self.histories = histories
        self.vault = Deployment("Vault", VAULT_PORT)
        self.ours = Deployment("Strongroom", OUR_PORT)

    def run(self) -> None:
        self.begin()
        for number in range(1, ROUNDS + 1):
            if number == MIDDLE:
                self.switch()
            self.play(number)

        self.vault.stop()
        self.ours.stop()

    def begin(self) -> None:
        self.vault.initialize(self.options.vault)
        if not self.options.imports:
            self.ours.initialize(self.options.upgrade or self.options.strongroom)

        for history in self.histories:
            history.found_company()
        self.directory.apply()

        starts_checked = not self.options.upgrade or is_checked(self.options.upgrade)
        starts_earlier = bool(self.options.upgrade) and version(self.options.upgrade) in EARLIER_VERSIONS
        for history in self.histories:
            history.vault = Mount.enable(self.vault, history.world.name)
            history.is_checked = starts_checked
            history.accounts.is_earlier_release = starts_earlier
            history.accounts.awaits_upgrade = bool(self.options.upgrade)
            if not self.options.imports:
                history.ours = Mount.enable(self.ours, history.world.name)
            history.configure()
            if self.options.no_bindings and history.ours and history.is_current:
                history.disable_bindings(history.ours)

    def switch(self) -> None:
        """Makes the import or the upgrade. Without either, this only restarts Strongroom."""
        before = self.last_logins() if self.options.upgrade else {}

        if self.options.imports:
            self.vault.stop()
            self.ours.import_from(self.vault, self.options.strongroom)
            self.vault.start(self.options.vault)
        else:
            self.ours.stop()
        self.ours.start(self.options.strongroom)

        for history in self.histories:
            history.note("Strongroom starts")
            history.ours = Mount(self.ours, history.world.name)
            history.is_checked = True
            history.accounts.is_earlier_release = False
            history.accounts.awaits_upgrade = False

            if history.seed in before:
                self.check_upgrade(history, history.log_in_everybody(history.ours), before[history.seed])
            if self.options.no_bindings:
                history.disable_bindings(history.ours)

    def last_logins(self) -> dict[int, list[Login]]:
        """Lets everybody in every second history log in before the upgrade. The others keep their stale bindings."""
        logins = {}
        for history in self.histories:
            if history.ours and history.seed % 2:
                # A first login can bind a name, and so change the result for another person.
                history.log_in_everybody(history.ours)
                logins[history.seed] = history.log_in_everybody(history.ours)
        return logins

    def check_upgrade(self, history: History, after: list[Login], before: list[Login]) -> None:
        follows_0_5_0 = is_checked(self.options.upgrade)
        for login, earlier in zip(after, before, strict=True):
            history.counts["a login before and after the upgrade"] += 1
            for evidence in login.change_by_upgrade(earlier, follows_0_5_0):
                history.fail("the upgrade changes no entity", evidence)

    def play(self, number: int) -> None:
        await_next_second()
        for history in self.histories:
            history.round = number
            history.change_directory()
        self.directory.apply()

        if self.options.upgrade and number < MIDDLE:
            await_next_second()
        for history in self.histories:
            history.act()


def await_next_second() -> None:
    """Separates changes of the directory from bindings, because the times in an entry have whole seconds."""
    time.sleep(1.02 - time.time() % 1)


def main() -> int:
    options = arguments()
    sandbox.enter()

    counts: Counter[str] = Counter()
    violations: list[Violation] = []
    seeds = range(options.seed, options.seed + options.histories)
    try:
        directory = Directory()
        for start in range(0, len(seeds), BATCH):
            histories = [History(seed, directory, counts) for seed in seeds[start : start + BATCH]]
            Batch(options, directory, histories).run()
            violations += [it for history in histories for it in history.violations.values()]
    except SetupError as error:
        print(servers.logs(), error, sep="\n", file=sys.stderr)
        return 2

    report(violations)
    for what, count in sorted(counts.items()):
        print(f"{count:6} × {what}")

    failed = len({it.seed for it in violations})
    print(f"{len(seeds) - failed} of {len(seeds)} LDAP histories from seed {options.seed} keep all invariants")
    return 1 if failed else 0


def report(violations: list[Violation]) -> None:
    """Prints the shortest history that breaks each invariant, and the seeds of the others."""
    shown = set()
    for it in sorted(violations, key=lambda it: (it.invariant, len(it.timeline))):
        if it.invariant not in shown:
            print("", *it.timeline, sep="\n")
        shown.add(it.invariant)
        print(f'--seed {it.seed} --histories 1 breaks "{it.invariant}": {it.evidence}')


if __name__ == "__main__":
    sys.exit(main())
