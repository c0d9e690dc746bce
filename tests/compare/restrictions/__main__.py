"""Generates policies, groups, tokens and changes, and fails if the server's access control differs from a model."""

import argparse
import secrets
import sys
from collections import Counter

from .. import sandbox, servers
from ..__main__ import program
from ..connection import SetupError
from .history import History
from .world import Violation


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python3 -m tests.compare.restrictions", description=__doc__)
    parser.add_argument("strongroom", type=program, help="the program to test")
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**9), help="the first; default: a new one")
    parser.add_argument("--histories", type=int, default=20, help="default: %(default)s")
    return parser.parse_args()


def main() -> int:
    options = arguments()
    sandbox.enter()

    counts: Counter[str] = Counter()
    broken: Counter[str] = Counter()
    server = servers.start_single(options.strongroom)
    for seed in range(options.seed, options.seed + options.histories):
        history = History(seed, server, counts)
        try:
            history.run()
        except SetupError as error:
            print(*history.timeline, servers.logs(), f"--seed {seed}: {error}", sep="\n", file=sys.stderr)
            return 2
        except Violation as violation:
            rule, evidence = violation.args
            # Only the first history that breaks a rule is printed whole.
            if rule not in broken:
                print("", *history.timeline, sep="\n")
            broken[rule] += 1
            print(f'--seed {seed} --histories 1 breaks "{rule}": {evidence}')

    for what, count in sorted(counts.items()):
        print(f"{count:7} × {what}")

    print(
        f"{options.histories - broken.total()} of {options.histories} histories from seed {options.seed} keep all rules"
    )
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())
