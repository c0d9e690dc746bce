"""Checks that the configurations and policies in the examples of an earlier release still load."""

import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from . import providers
from .connection import TIMEOUT_SECONDS, SetupError
from .sandbox import FOLDER, SERVICE, Refusal
from .servers import Server

BLOCK = re.compile(r"^ *```hcl\n(.*?)^ *```", re.MULTILINE | re.DOTALL)
STORAGE = re.compile(r'^\s*storage\s+"', re.MULTILINE)
# These checks would use the hosts and the files that an example names.
SKIPPED_CHECKS = "system,disk,cluster,listener,tls"
PROVIDER_CHECKS = "storage,lock,autounseal"
IGNORED_KEY = re.compile(r'unknown or unsupported field (\S+)|the setting \\"(\S+)\\" is unknown')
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
    return diagnose(server, text, f"{SKIPPED_CHECKS},{PROVIDER_CHECKS}", {"Parse Configuration"})


def open_provider(server: Server, stanza: str) -> Verdict:
    """Opens a provider. If it connects to its service, it has accepted its settings, although the service refuses."""
    Refusal.contacted.clear()
    names = {"Parse Configuration", "Check Storage", "HA Storage", "Check Autounseal Encryption"}
    error, ignored = diagnose(server, f'{stanza}\napi_addr = "{SERVICE}"', SKIPPED_CHECKS, names)
    return "" if Refusal.contacted.is_set() else error, ignored


def diagnose(server: Server, text: str, skipped: str, names: set[str]) -> Verdict:
    """Runs `operator diagnose`, and returns the verdict of the checks with these names."""
    config = FOLDER / "example.hcl"
    config.write_text(completed(text))
    flags = [f"-config={config}", f"-skip={skipped}", "-timeout=3s", "-format=json"]
    command = [str(server.program), "operator", "diagnose", *flags]
    result = subprocess.run(
        command,
        env=providers.VARIABLES,
        cwd=FOLDER,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_SECONDS,
        check=False,
    )
    if not result.stdout:
        return f"exit code {result.returncode}: {result.stderr}", set()
    checks = [it for it in json.loads(result.stdout)["children"] if it["name"] in names]
    if not checks:
        raise SetupError(f"operator diagnose of {server.name} has none of the checks {names}: {result.stdout}")
    error = " ".join(it["message"] for it in checks if it["status"] == "fail")
    return error, {field or setting for field, setting in IGNORED_KEY.findall(json.dumps(checks))}


def regression(theirs: Verdict, ours: Verdict) -> str:
    """Returns why an example that the release loads has stopped working, or an empty text."""
    return "" if theirs[0] else ours[0] or ", ".join(f"{it} is ignored" for it in sorted(ours[1] - theirs[1]))


def rejected(commit: str, release: Server, ours: Server, keys: dict[str, str]) -> list[str]:
    examples = list(of_release(commit))
    verdicts = {origin: (load(release, text), load(ours, text)) for origin, text in examples}
    loaded = sum(not error for (error, _), _ in verdicts.values())
    if not loaded:
        raise SetupError(f"the peer loads no example of {commit}; check that it is this release")
    print(f"the release loads {loaded} of its {len(verdicts)} examples", flush=True)
    losses = [f"{origin}: {why}" for origin, both in verdicts.items() if (why := regression(*both))]
    stanzas = {stanza: origin for origin, text in examples for stanza in providers.stanzas(text)}
    return losses + rejected_providers(stanzas, release, ours, keys)


def rejected_providers(stanzas: dict[str, str], release: Server, ours: Server, keys: dict[str, str]) -> list[str]:
    """Returns the regressions of the providers. `stanzas` maps each stanza to its origin."""
    losses, unchecked = [], []
    for stanza, origin in stanzas.items():
        providers.create_files(stanza, keys)
        theirs = open_provider(release, stanza)
        if theirs[0]:
            unchecked.append(stanza.partition(" {")[0])
        elif why := regression(theirs, open_provider(ours, stanza)):
            losses.append(f"{origin}: {why}")
    opened = len(stanzas) - len(unchecked)
    if not opened:
        raise SetupError("the peer accepts no storage backend or seal of its examples")
    print(f"the release accepts {opened} provider stanzas; not checked: {', '.join(unchecked)}", flush=True)
    return losses
