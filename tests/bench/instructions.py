#!/usr/bin/env python3
"""Prints the instructions and allocations per request of each binary, as callgrind counts them.

The requests arrive in waves: the server is suspended, each connection sends one request, and the server continues.
So concurrent writes share their commits as under load, whatever the speed of the machine.
"""

import argparse
import contextlib
import itertools
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from server import TIMEOUT, Failure, Request, Server, start

Write = Callable[..., Any]

SECRETS = 64
SECRET = {"data": {"value": "x" * 500}}
MIMALLOC = re.compile(r"mi_(malloc|zalloc|calloc|realloc)(_small|_aligned)?")
LIBC = re.compile(r"(malloc|calloc|realloc|posix_memalign)(@.*)?")


def create_secrets(write: Write, mount: str, count: int) -> list[str]:
    write(f"sys/mounts/{mount}", type="kv", options={"version": "2"})
    paths = [f"{mount}/data/s{number}" for number in range(count)]
    for path in paths:
        write(path, **SECRET)
    return paths


def create_member(write: Write, mount: str) -> tuple[dict[str, str], str]:
    """Creates an AppRole role whose entity is in 20 groups. Returns its credentials and a token."""
    write(f"sys/auth/{mount}", type="approle")
    write(f"auth/{mount}/role/app", token_ttl="1h")
    write(f"auth/{mount}/role/app/role-id", role_id="app")
    secret_id = write(f"auth/{mount}/role/app/secret-id")["data"]["secret_id"]
    credentials = {"role_id": "app", "secret_id": secret_id}
    auth = write(f"auth/{mount}/login", **credentials)["auth"]
    for number in range(20):
        name, members = f"{mount}-{number}", [auth["entity_id"]]
        rules = [
            f'path "shared/data/{path}" {{ capabilities = ["read"] }}\n'
            for path in ("s0", f"{name}/*")
        ]
        write(f"sys/policies/acl/{name}", policy="".join(rules))
        write("identity/group", name=name, policies=[name], member_entity_ids=members)
    return credentials, auth["client_token"]


def reads(write: Write, root: str) -> list[Request]:
    return [Request("GET", path, root) for path in create_secrets(write, "kv", SECRETS)]


def group_reads(write: Write, _root: str) -> list[Request]:
    (path,) = create_secrets(write, "shared", 1)
    return [Request("GET", path, create_member(write, "team")[1])]


def encryptions(write: Write, root: str) -> list[Request]:
    write("sys/mounts/transit", type="transit")
    write("transit/keys/app", type="aes256-gcm96")
    return [Request("POST", "transit/encrypt/app", root, {"plaintext": "A" * 1024})]


def writes(write: Write, root: str) -> list[Request]:
    paths = create_secrets(write, "written", SECRETS)
    return [Request("PUT", path, root, SECRET) for path in paths]


def tokens(_write: Write, root: str) -> list[Request]:
    body = {"policies": ["default"], "ttl": "1h"}
    return [Request("POST", "auth/token/create", root, body)]


def logins(write: Write, _root: str) -> list[Request]:
    credentials, _ = create_member(write, "approle")
    return [Request("POST", "auth/approle/login", "", credentials)]


def certificates(write: Write, root: str) -> list[Request]:
    key = {"key_type": "ec", "key_bits": 256}
    names = {"allowed_domains": ["example.com"], "allow_subdomains": True}
    write("sys/mounts/pki", type="pki")
    write("pki/root/generate/internal", common_name="Root", ttl="240h", **key)
    write("pki/roles/stored", ttl="24h", **names, **key)
    body = {"common_name": "web.example.com"}
    return [Request("POST", "pki/issue/stored", root, body)]


# The title, the setup, and the requests of the warm-up. After 10 writes, a secret has all the versions that it keeps.
WORKLOADS: dict[str, tuple[str, Callable[[Write, str], list[Request]], int]] = {
    "read": ("KV 2 read", reads, 2 * SECRETS),
    "groups": ("read with 20 groups", group_reads, 64),
    "transit": ("transit encryption", encryptions, 64),
    "write": ("KV 2 write", writes, 10 * SECRETS),
    "token": ("token creation", tokens, 64),
    "login": ("AppRole login", logins, 64),
    "pki": ("issued certificate", certificates, 64),
}


class Waves:
    """Sends the requests of a workload in turn, one on each connection at a time."""

    def __init__(self, server: Server, requests: list[Request], size: int) -> None:
        self.pid = server.process.pid
        self.scrape = Request("GET", "sys/metrics?format=prometheus", server.token)
        self.requests = itertools.cycle(requests)
        self.stack = contextlib.ExitStack()
        self.connections = [
            self.stack.enter_context(server.connect()) for _ in range(size)
        ]

    def send(self, count: int, suspend: bool) -> int:
        """Sends at least `count` requests, and returns their number."""
        waves = range(0, count, len(self.connections))
        for _ in waves:
            wave = list(zip(self.connections, self.requests, strict=False))
            if suspend:
                os.kill(self.pid, signal.SIGSTOP)
                os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            for connection, request in wave:
                connection.send(request)
            if suspend:
                os.kill(self.pid, signal.SIGCONT)
            for connection, request in wave:
                connection.receive(request)
        return len(waves) * len(self.connections)


def parse(profile: Path) -> tuple[int, int, int]:
    """Returns the instructions in a profile of callgrind, and the allocations of mimalloc and of the C library."""
    names: dict[str, str] = {}
    current = {"fn": "", "cfn": ""}
    instructions = rust = c = 0
    for line in profile.read_text(errors="replace").splitlines():
        key, _, value = line.partition("=")
        if key in current:
            # Only the first mention of a function has its name after its number.
            number, _, name = value.partition(" ")
            current[key] = names.setdefault(number, name)
        elif key == "calls":
            caller, callee, calls = current["fn"], current["cfn"], int(value.split()[0])
            if MIMALLOC.fullmatch(callee) and not caller.startswith(("mi_", "_mi_")):
                rust += calls
            elif LIBC.fullmatch(callee) and not LIBC.fullmatch(caller):
                c += calls
        elif line.startswith("totals:"):
            instructions = int(line.split()[1])
    if not rust:
        raise Failure("the profile has no call of mimalloc; use a binary with symbols")
    return instructions, rust, c


def control(folder: Path, command: str) -> None:
    # The server forbids ptrace, so callgrind sees the command only when a timer of the server expires.
    vgdb = ["vgdb", f"--vgdb-prefix={folder}/vgdb", "--max-invoke-ms=0"]
    subprocess.run(
        [*vgdb, *command.split()], check=True, capture_output=True, timeout=TIMEOUT
    )


def count(waves: Waves, requests: int, folder: Path, profile: Path) -> str:
    # The first wave is slow, because valgrind instruments the code that it reaches.
    waves.send(1, suspend=True)
    # A scrape processes the pending samples of the metrics, which a timer would otherwise add to this workload.
    waves.connections[0].call(waves.scrape)
    control(folder, "zero")
    sent = waves.send(requests, suspend=True)
    control(folder, "dump")
    (dump,) = folder.glob("callgrind.out.*")
    shutil.move(dump, profile)
    instructions, rust, c = (total / sent for total in parse(profile))
    return f"{instructions:.0f} | {rust:.1f} | {c:.1f}"


def record(waves: Waves, seconds: float, profile: Path) -> str:
    def processor_time() -> float:
        fields = Path(f"/proc/{waves.pid}/stat").read_text().rsplit(")")[-1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    perf = ["perf", "record", "-qNg", f"--pid={waves.pid}", f"--output={profile}"]
    with subprocess.Popen([*perf, "--", "sleep", str(seconds)]) as recorder:
        before, sent = processor_time(), waves.send(1, suspend=False)
        while recorder.poll() is None:
            sent += waves.send(1, suspend=False)
    if recorder.returncode:
        raise Failure("perf failed; attaching to the server needs root or CAP_PERFMON")
    return f"{sent} | {(processor_time() - before) * 1e6 / sent:.0f}"


def launcher(options: argparse.Namespace, folder: Path) -> list[str]:
    # The number of cores determines the threads of the server.
    cores = ",".join(map(str, sorted(os.sched_getaffinity(0))[:2]))
    words = ["setpriv", "--pdeathsig=KILL", "taskset", "-c", cores]
    if options.perf:
        return words
    return [
        *words,
        *(sys.executable, str(Path(__file__).with_name("under_valgrind.py"))),
        *("--quiet", "--tool=callgrind", "--instr-atstart=no"),
        *("--fair-sched=yes", "--separate-recs=1", "--vgdb-poll=1"),
        f"--vgdb-prefix={folder}/vgdb",
        f"--callgrind-out-file={folder}/callgrind.out",
    ]


def measure(binary: Path, label: str, options: argparse.Namespace) -> Iterator[str]:
    """Yields the title and the cells of each workload."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        command = [*launcher(options, folder), str(binary.resolve())]
        server = stack.enter_context(start(command, folder, options.storage))
        prepared = []
        for name in options.workloads:
            title, setup, warm_up = WORKLOADS[name]
            with server.writer() as write:
                waves = Waves(server, setup(write, server.token), options.connections)
            stack.enter_context(waves.stack)
            waves.send(warm_up, suspend=False)
            prepared.append((name, title, waves))
        if not options.perf:
            control(folder, "instrumentation on")
        for name, title, waves in prepared:
            stem = (options.keep or folder) / f"{label}.{name}"
            if options.perf:
                cells = record(waves, options.perf, Path(f"{stem}.perf"))
            else:
                cells = count(waves, options.requests, folder, Path(f"{stem}.out"))
            yield f"{title} | {cells}"


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("the number must be above 0")
    return int(text)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add, names = parser.add_argument, ",".join(WORKLOADS)
    add("binaries", nargs="+", type=Path, metavar="BINARY")
    add("--workloads", default=names, help=f"default: {names}")
    add("--storage", choices=["raft", "inmem"], default="raft")
    add("--connections", type=positive, default=32, help="default: 32")
    add("--requests", type=positive, default=640, help="per workload; default: 640")
    add("--keep", type=Path, metavar="DIRECTORY", help="keep the profiles here")
    add("--perf", type=positive, metavar="SECONDS", help="record with perf instead")
    options = parser.parse_args()
    options.workloads = list(dict.fromkeys(options.workloads.split(",")))
    if not set(options.workloads) <= set(WORKLOADS):
        parser.error(f"--workloads takes names from {names}")
    if options.perf and not options.keep:
        parser.error("--perf needs --keep")
    for tool in ("perf" if options.perf else "valgrind", "openssl", "setpriv"):
        if not shutil.which(tool):
            parser.error(f"{tool} is missing; install it")
    for binary in options.binaries:
        if not shutil.which(binary.resolve()):
            parser.error(f"{binary} is not an executable file")
    return options


def main() -> None:
    options = arguments()
    if options.keep:
        options.keep.mkdir(parents=True, exist_ok=True)
    labels = [binary.name for binary in options.binaries]
    if len(set(labels)) < len(labels):
        labels = [f"{label}-{number}" for number, label in enumerate(labels, 1)]
    texts = ["binary", "request"] if len(labels) > 1 else ["request"]
    numbers = ["instructions", "allocations", "allocations in C"]
    if options.perf:
        numbers = ["requests", "µs a request"]
    print(f"| {' | '.join(texts + numbers)} |")
    print("|" + "---|" * len(texts) + "--:|" * len(numbers))
    for binary, label in zip(options.binaries, labels, strict=True):
        first = f"| {label} " if len(labels) > 1 else ""
        for cells in measure(binary, label, options):
            print(f"{first}| {cells} |", flush=True)


if __name__ == "__main__":
    try:
        main()
    except (Failure, OSError) as error:
        sys.exit(str(error))
