"""Runs the lines of `commands.txt` with one CLI, on a new Strongroom server."""

import os
import re
import subprocess
from pathlib import Path

from .. import servers
from ..commands import Command, Result
from ..connection import TIMEOUT_SECONDS
from ..sandbox import ENVIRONMENT, FOLDER

FORMAT = "$format"
# Both programs derive YAML from JSON, so only some lines ask for it.
FORMATS = ("table", "json")

# Patterns for further values that differ between two servers, with their replacements.
VARYING = (
    (r"(?<=127\.0\.0\.1:)\d+", "PORT"),
    # The ID of a namespace.
    (r'(?<="id": ")\w{6}(?=")|(?<=\] ) +\w{6}(?= +false +team-)', "RANDOM"),
    (r'(?<="encryptions": )\d+', "0"),
)


def lines() -> list[str]:
    text = Path(__file__).with_name("commands.txt").read_text().replace("\\\n", "")
    return [it for it in text.splitlines() if it and not it.startswith("#")]


def commands() -> list[Command]:
    """Returns the commands of the script. A line that names the format gives one command for each format."""
    texts = (line.replace(FORMAT, it) for line in lines() for it in (FORMATS if FORMAT in line else ("",)))
    return [Command(it.removesuffix(" # fails"), must_fail=it.endswith(" # fails")) for it in texts]


def comparable(command: Command, output: str) -> str:
    for pattern, replacement in VARYING:
        output = re.sub(pattern, replacement, output)

    # The comparison of lines would ignore the indentation.
    return re.sub(r"(?m)^ +", lambda it: "·" * len(it[0]), output) if "-format=yaml" in command.text else output


def run(program: str, server: str, port: int) -> list[Result]:
    """Returns the result of each command. `program` has the name `strongroom` there."""
    home = FOLDER / f"home-{port}"
    (home / "bin").mkdir(parents=True)
    (home / "raft").mkdir()
    (home / "bin/strongroom").symlink_to(program)

    storage = f'storage "raft" {{\n path = "{home}/raft"\n node_id = "one"\n}}'
    servers.launch(server, port, f"{storage}\nunsafe_allow_api_audit_creation = true")
    path = f"{home}/bin:{os.environ['PATH']}"
    environment = {**ENVIRONMENT, "HOME": str(home), "PATH": path, "VAULT_ADDR": f"http://127.0.0.1:{port}"}

    results = []
    for command in commands():
        done = subprocess.run(
            ["bash", "-o", "pipefail", "-c", command.text],
            env=environment,
            cwd=home,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_SECONDS,
            check=False,
        )
        results.append(Result(str(done.returncode), comparable(command, done.stdout), done.stderr))
    return results
