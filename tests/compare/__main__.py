"""Sends the same requests to Strongroom and to Vault, and fails for unlisted differences."""

import argparse
import os
import secrets
import shutil
import sys

from . import catalog, keys, sandbox, servers
from .allowed import PAGE, Allowed
from .connection import SetupError
from .pair import Pair, Side
from .run import Run

# From this size on, each operation must succeed at least once.
LONG_RUN_REQUESTS = 20_000


def program(name: str) -> str:
    path = shutil.which(name)
    if path is None:
        raise argparse.ArgumentTypeError(f"{name} is no program; `tests/run vault_program build` provides both servers")
    return os.path.abspath(path)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python3 -m tests.compare", description=__doc__)
    parser.add_argument("strongroom", type=program, help="the program to test")
    parser.add_argument(
        "--peer", "--vault", type=program, default="target/tools/bin/vault", help="default: %(default)s"
    )
    parser.add_argument("--requests", type=int, default=5000, help="least number of requests; default: %(default)s")
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**9), help="default: a new one")
    parser.add_argument("--cluster-share", type=float, default=0.05, help="of the requests; default: %(default)s")
    parser.add_argument("--only", default="*", metavar="AREAS", help="such as pki, 'auth/*' or '{ssh,totp}'")
    parser.add_argument("--no-shrink", action="store_true", help="print only the last call of each finding")
    parser.add_argument(
        "--verbose", action="store_true", help="print the coverage by area, and unused lines of the list"
    )
    options = parser.parse_args()
    if options.requests < 1:
        parser.error("--requests must be at least 1")
    if not 0 <= options.cluster_share <= 1:
        parser.error("--cluster-share must be from 0 to 1")
    return options


def main() -> int:
    options = arguments()
    sandbox.enter()
    print(f"seed {options.seed}", flush=True)
    is_long = options.requests >= LONG_RUN_REQUESTS and options.only == "*"
    try:
        allowed = Allowed(PAGE.read_text())
        peer, ours = servers.start_vault(options.peer), servers.start_single(options.strongroom)
        areas = catalog.load(peer, ours)
        run = Run(areas, options.only, allowed, not options.no_shrink)
        constants, started = keys.create(), [peer, ours]
        on_cluster = options.requests * options.cluster_share
        single = Pair(Side(peer, constants), Side(ours, constants))
        run.generate(single, options.seed, options.requests - on_cluster)
        if is_long:
            run.probe(single, options.seed)
        if on_cluster:
            peer, ours = servers.start_vault(options.peer), servers.start_cluster(options.strongroom)
            started += [peer, ours]
            run.generate(Pair(Side(peer, constants), Side(ours, constants)), options.seed, on_cluster)
    except SetupError as error:
        print(servers.logs(), error, sep="\n", file=sys.stderr)
        return 2
    run.summarize(started, options.verbose)
    untested = run.untested() if is_long else []
    for _, endpoint in untested:
        print(f"{endpoint} has never succeeded; give it valid values in hints.toml, or a reason under [failing]")
    for name in run.incomplete:
        print(f"{name} was never complete: a named step fails on both servers, or a listed difference ends it early")
    return 1 if run.groups or untested or run.incomplete else 0


if __name__ == "__main__":
    sys.exit(main())
