"""Compares the flags and the output of the CLI with Vault's, and fails for unlisted differences."""

import argparse
import os
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .. import sandbox, servers
from ..__main__ import program
from ..commands import Command
from ..connection import SetupError
from . import flags, output, script
from .exceptions import Exceptions

PAGE = Path(__file__).parents[1] / "vault-cli.md"
VAULT_VERSION = "2.0.1"


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python3 -m tests.compare.vault_cli", description=__doc__)
    parser.add_argument("strongroom", type=program, help="the program to test")
    parser.add_argument("--vault", type=program, default="target/tools/bin/vault", help="default: %(default)s")
    parser.add_argument("--verbose", action="store_true", help="print both outputs of a command that differs")
    return parser.parse_args()


def findings(options: argparse.Namespace) -> Iterator[tuple[Command, str, str]]:
    """Yields each difference with its command, and with both outputs."""
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        with_vault = pool.submit(script.run, options.vault, options.strongroom, servers.ACTIVE_PORT)
        with_ours = pool.submit(script.run, options.strongroom, options.strongroom, servers.STANDBY_PORT)
        helps = flags.walk(options.vault, options.strongroom, pool)

    lines = script.lines()
    listed = flags.omissions()
    for name, (their_help, our_help) in helps.items():
        for difference in flags.differences(name, their_help, our_help, lines, listed):
            yield Command(f"strongroom {name}"), difference, ""

    for command, theirs, ours in zip(script.commands(), with_vault.result(), with_ours.result(), strict=True):
        outputs = f"Vault:\n{theirs.output}{theirs.errors}\nStrongroom:\n{ours.output}{ours.errors}"
        # Two failures would be equal, and hide what the line is meant to compare.
        if (theirs.status != "0") != command.must_fail:
            yield command, f"Vault exits with {theirs.status}", outputs
        for difference in output.differences(command, theirs, ours):
            yield command, difference, outputs

    print(f"compared the flags of {len(helps)} commands, and the output of {len(script.commands())} calls")


def main() -> int:
    options = arguments()
    sandbox.enter()

    try:
        exceptions = Exceptions(PAGE.read_text(), VAULT_VERSION)
        unlisted = [it for it in findings(options) if not exceptions.cover(it[0], it[1])]
    except (SetupError, subprocess.TimeoutExpired) as error:
        print(servers.logs(), error, sep="\n", file=sys.stderr)
        return 2

    if options.verbose:
        for command, outputs in {command: outputs for command, _, outputs in unlisted if outputs}.items():
            print(f"$ {command}\n{outputs}")
    for command, difference, _ in unlisted:
        print(f"{command}: {difference}")
    for row in exceptions.unused:
        print(f"{PAGE.name} has a row that no difference needs: {', '.join(row.commands)}")
    return 1 if unlisted or exceptions.unused else 0


if __name__ == "__main__":
    sys.exit(main())
