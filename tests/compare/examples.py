"""Checks that the configurations and policies in the examples of an earlier release still load."""

import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from .connection import TIMEOUT_SECONDS, SetupError
from .sandbox import ENVIRONMENT, FOLDER
from .servers import Server

BLOCK = re.compile(r"^ *```hcl\n(.*?)^ *```", re.MULTILINE | re.DOTALL)
STORAGE = re.compile(r'^\s*storage\s+"', re.MULTILINE)
# These checks would use the hosts and the files that an example names.
SKIPPED_CHECKS = "system,storage,disk,lock,cluster,autounseal,listener,tls"
IGNORED_KEY = re.compile(r"unknown or unsupported field (\S+)")
# The first word of a line that shows that an example is a policy, and the folder for such policies.
POLICIES = {'path "': "sys/policies/acl", 'rule "': "sys/policies/password"}

# The error of an example that does not load, and the keys that the program ignores.
Verdict = tuple[str, set[str]]


def git(*arguments: str) -> str:
    command = ["git", "-C", str(Path(__file__).parents[2]), *arguments]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode:
        raise SetupError(f"cannot read the examples of the release: {result.stderr}try: git fetch --unshallow")
    return result.stdout


def of_release(commit: str) -> Iterator[tuple[str, str]]:
    """Yields the origin and the text of each HCL file in `config`, and of each HCL block in a Markdown file."""
    for name in git("grep", "-l", "", commit, "--", "config/*.hcl", ":!config/opentofu").splitlines():
        yield name, git("show", name)
    for name in git("grep", "-l", "```hcl", commit, "--", "*.md").splitlines():
        for number, block in enumerate(BLOCK.findall(git("show", name)), 1):
            yield f"{name}, block {number}", block


def completed(text: str) -> str:
    """Adds what an excerpt from a configuration leaves out."""
    text = re.sub(r'(sha256\s*=\s*)"…"', rf'\1"{"0" * 64}"', text)
    text = re.sub(r"(?<=\s)…(?=\s)", "", text)
    return text if STORAGE.search(text) else f'{text}\nstorage "inmem" {{}}\n'


def load(server: Server, text: str) -> Verdict:
    for start, folder in POLICIES.items():
        if f"\n{start}" in f"\n{text}":
            response = server.request("PUT", f"{folder}/example", {"policy": text})
            server.require("DELETE", f"{folder}/example")
            return "" if response.ok else response.error, set()
    config = FOLDER / "example.hcl"
    config.write_text(completed(text))
    command = [
        str(server.program),
        "operator",
        "diagnose",
        f"-config={config}",
        f"-skip={SKIPPED_CHECKS}",
        "-format=json",
    ]
    result = subprocess.run(
        command, env=ENVIRONMENT, cwd=FOLDER, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
    )
    if not result.stdout:
        return f"exit code {result.returncode}: {result.stderr}", set()
    checks = [it for it in json.loads(result.stdout)["children"] if it["name"] == "Parse Configuration"]
    if not checks:
        raise SetupError(f'operator diagnose of {server.name} has no check "Parse Configuration": {result.stdout}')
    error = " ".join(it["message"] for it in checks if it["status"] == "fail")
    return error, set(IGNORED_KEY.findall(json.dumps(checks)))


def regression(theirs: Verdict, ours: Verdict) -> str:
    """Returns why an example that the release loads has stopped working, or an empty text."""
    return "" if theirs[0] else ours[0] or ", ".join(f"{it} is ignored" for it in sorted(ours[1] - theirs[1]))


def rejected(commit: str, release: Server, ours: Server) -> list[str]:
    verdicts = {origin: (load(release, text), load(ours, text)) for origin, text in of_release(commit)}
    loaded = sum(not error for (error, _), _ in verdicts.values())
    if not loaded:
        raise SetupError(f"the peer loads no example of {commit}; check that it is this release")
    print(f"the release loads {loaded} of its {len(verdicts)} examples", flush=True)
    return [f"{origin}: {why}" for origin, both in verdicts.items() if (why := regression(*both))]
