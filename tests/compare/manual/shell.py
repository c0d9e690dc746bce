"""Runs commands in one shell in a sandbox, which has only loopback and can write only to its own /tmp."""

import contextlib
import os
import re
import select
import shutil
import subprocess
import time
from enum import StrEnum
from pathlib import Path

from ..commands import Command, Result
from ..connection import SetupError
from ..sandbox import ENVIRONMENT

# The whole PATH, together with the binary under test.
PROGRAMS = (
    *("base64", "bash", "cat", "chmod", "cmp", "cp", "curl", "cut", "env", "grep", "jq", "mkdir", "oathtool"),
    *("openssl", "paste", "printenv", "sed", "seq", "setsid", "sh", "sleep", "ssh-keygen", "tee", "tr", "xargs"),
)
# session.sh prints these marks around the output of each command. The second one has the exit code.
ANSWER = re.compile(rb"\0start\0(.*)\0exit (\d+)\0", re.DOTALL)
COMMAND_SECONDS_MAX = 300


class Storage(StrEnum):
    RAFT = "raft"
    ETCD = "etcd"


def find(name: str) -> Path:
    path = shutil.which(name)
    if path is None:
        raise SetupError(f"{name} is not in PATH; `tests/run tools` installs it")
    return Path(path).resolve()


def sandbox(binary: str, storage: Storage = Storage.RAFT) -> list[str]:
    """Returns the start of a command line. The sandbox sees no home directory, configuration or socket of the host."""
    line = [str(find("bwrap")), "--unshare-all", "--die-with-parent", "--new-session", "--cap-drop", "ALL"]
    line += ["--proc", "/proc", "--dev", "/dev", "--tmpfs", "/tmp", "--hostname", "localhost"]
    line += ["--symlink", "/tmp/etc", "/etc", "--symlink", "/tmp/var", "/var"]

    programs = {name: find(name) for name in PROGRAMS} | {"strongroom": Path(binary)}
    if storage == Storage.ETCD:
        programs["etcd"] = find("etcd")

    # Without root, tests/run unpacks packages and starts their programs through wrappers.
    unpacked = {str(it.parents[1]) for it in programs.values() if it.parent.name == "wrappers"}
    for directory in ("/usr", "/bin", "/lib", "/lib64", *unpacked):
        line += ["--ro-bind-try", directory, directory]
    for name, path in programs.items():
        line += ["--ro-bind", str(path), f"/programs/{name}"]

    line += ["--ro-bind", str(Path(__file__).parent), "/scripts", "--remount-ro", "/"]
    return [*line, "--chdir", "/tmp", "--setenv", "PATH", "/programs"]


def is_available() -> bool:
    """Reports whether this machine permits what a session needs: namespaces, mounts and the scripts."""
    line = [*sandbox("/bin/true"), "cp", "/scripts/session.sh", "/dev/null"]
    return subprocess.run(line, env=ENVIRONMENT, stdin=subprocess.DEVNULL, check=False).returncode == 0


class Shell:
    def __init__(self, binary: str, storage: Storage, cleanup: contextlib.ExitStack) -> None:
        self.output, output = os.pipe()
        commands, self.commands = os.pipe()
        for descriptor in (self.output, output, commands, self.commands):
            cleanup.callback(os.close, descriptor)

        self.process = subprocess.Popen(
            [*sandbox(binary, storage), "bash", "/scripts/session.sh", str(commands), storage],
            env=ENVIRONMENT,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            pass_fds=[commands],
        )
        cleanup.callback(self.process.wait)
        cleanup.callback(self.process.kill)

    def run(self, command: Command) -> Result:
        """Runs a command. The result has both of its streams as the output, and the errors of its preparation."""
        os.write(self.commands, f"{command.machine}\0{command.text}\0".encode())

        received = b""
        deadline = time.monotonic() + COMMAND_SECONDS_MAX
        while not (answer := ANSWER.search(received)):
            is_ready = bool(select.select([self.output], [], [], 1)[0])
            if is_ready:
                received += os.read(self.output, 65536)
            if time.monotonic() > deadline or (not is_ready and self.process.poll() is not None):
                raise SetupError(f"no result for: {command}\n{received.decode(errors='replace')}")

        output = answer[1].decode(errors="replace")
        return Result(answer[2].decode(), output, errors=received[: answer.start()].decode(errors="replace"))


def run(binary: str, commands: list[Command], storage: Storage = Storage.RAFT) -> list[Result]:
    """Runs the commands in a new sandbox. All of its processes and files end with the last command."""
    with contextlib.ExitStack() as cleanup:
        shell = Shell(binary, storage, cleanup)
        return [shell.run(it) for it in commands]
