"""Reads the shell examples from the manual of a release."""

import re
import subprocess
import textwrap
import tomllib
from collections.abc import Iterator
from pathlib import Path

from .. import hints
from ..commands import Command
from ..connection import SetupError

REPOSITORY = Path(__file__).parents[3]
BLOCK = re.compile(r"^ *```(\w*)([^\n]*)\n(.*?)^ *```", re.MULTILINE | re.DOTALL)
CALL = re.compile(r"(^|[(|)]|&&|\b(do|sudo( -u \w+)?) |=\S* )\s*strongroom [a-z]")
REFERENCE = "docs/reference/commands.md"
LEFT_OUT_PAGES = ("testing", "benchmarks", "clouds", "tutorial", "tour")
PAGES = ("README.md", "docs/*.md", *(f":!*/{name}.md" for name in LEFT_OUT_PAGES))
# Only a cluster on a shared storage has nodes to forget. Such examples form a script of their own.
NEEDS_ETCD = " -forget="
ON_ETCD = " on etcd"

# The walk-throughs need machines with systemd.
LEFT_OUT_MACHINES = "{each *,node-*,the client,the * node}"
LEFT_OUT = (
    # These commands do not end by themselves, or only after minutes.
    "strongroom {monitor,server -config,server * -config,server * -dev-nodes}*",
    # These need a compiler, a plugin, PGP keys or another shell.
    "strongroom {plugin *,* -pgp-keys=*}",
    "strongroom {completion fish,man-page} |*",
    # These need a service outside the sandbox.
    "strongroom login*-method={aws,azure,github,jwt,kubernetes,ldap,oidc}*",
    "strongroom {read,write}* {database/,aws/creds,aws/sts,aws/static,aws/config/rotate,auth/github/config}*",
    "strongroom write *{oidc_discovery_url=,url=http:,/offsite}*",
    "{kubectl,strongroom ssh,*strongroom operator import} *",
    "strongroom read */offsite",
    # These are dialogs, or need the servers and the files of a whole installation.
    "*strongroom operator {setup,replication join,unseal -address=*}",
    "*strongroom operator setup*-{imported,answers,restore,join=CREDENTIAL,join=JOIN_TOKEN}*",
    '*strongroom * {-recovery-token,sys/raw/,"sys/raw/}*',
)
# The sandbox lacks the state or the program for these examples, by page. They run, but fail the check only for an
# unknown command or flag.
UNPREPARED = {
    "docs/access/cert.md": "*@crl.pem",
    "docs/access/ldap.md": "* auth/ldap/bindings*",
    "docs/clusters/checklist.md": "* operator diagnose *",
    "docs/clusters/load-balancers.md": "curl *",
    "docs/from-vault/leave.md": "*on_vault *",
    "docs/integrate/agent.md": "cat app.conf",
    "docs/integrate/applications.md": "{python3,go} *",
    "docs/integrate/terraform.md": "{tofu *,* billing/db *}",
    "docs/operate/audit.md": "jq *",
    "docs/operate/lost-quorum.md": "* sys/storage/raft/bootstrap *",
    "docs/operate/test-restore.md": "* -seal=emergency *",
    "docs/operate/undo.md": "* FILE",
    "docs/plugins/custom-binary.md": "target/*",
    f"{REFERENCE}#completion": "* zsh)",
    f"{REFERENCE}#lease-renew": "*",
    f"{REFERENCE}#operator-peer-list": "* -nodes",
    f"{REFERENCE}#operator-peer-revoke": "* -node *",
    f"{REFERENCE}#operator-raft-take-over": "* -keys",
    f"{REFERENCE}#operator-rekey": "* -verify",
    f"{REFERENCE}#operator-replication-update-primary": "* -primary=https://east.example.com:8201",
    f"{REFERENCE}#operator-seals-create": "* unseal *",
    f"{REFERENCE}#operator-snapshot-restore": "* -config=*",
    "docs/seals/auto-unseal.md": "* operator init",
    "docs/seals/key-versions.md": "{* seals list,find *}",
    "docs/seals/migrate.md": "* -migrate",
    "docs/seals/rekey.md": "* -verify",
    "docs/secrets/acme.md": "openssl verify *",
    "docs/secrets/aws.md": "* aws/config/rotate-root",
    "docs/secrets/database.md": "*{db.example.com,creds.json}*",
    "docs/secrets/ssh.md": "ssh *",
    "docs/start/quickstart.md": "strongroom status",
    "docs/storage/change-lock.md": "* sys/storage/raft/bootstrap/standby",
    "docs/storage/migrate.md": "* sys/peers/config*",
}


def git(*arguments: str) -> str:
    result = subprocess.run(["git", "-C", REPOSITORY, *arguments], capture_output=True, text=True, check=False)
    if result.returncode:
        raise SetupError(f"cannot read the manual of the release: {result.stderr}try: git fetch --unshallow")
    return result.stdout


def version(commit: str) -> str:
    return str(tomllib.loads(git("show", f"{commit}:Cargo.toml"))["workspace"]["package"]["version"])


def is_checked(command: Command) -> bool:
    """Reports whether the result of a command counts. The sandbox lacks the programs of many other commands."""
    return CALL.search(command.text) is not None or bool(command.expected)


def is_unprepared(page: str, command: Command) -> bool:
    return page in UNPREPARED and hints.matches(UNPREPARED[page], str(command))


def is_left_out(command: Command) -> bool:
    return hints.matches(LEFT_OUT_MACHINES, command.machine) or any(hints.matches(it, str(command)) for it in LEFT_OUT)


def is_complete(text: str) -> bool:
    if document := re.search(r"<<'?(\w+)", text):
        return text.endswith(f"\n{document[1]}")
    if text.startswith("for "):
        return re.search(r"\bdone\b", text) is not None
    return not text.endswith(("\\", "|", "&&"))


def split(block: str) -> Iterator[Command]:
    machine = text = ""
    for line in block.splitlines():
        if not text and line.startswith("# On "):
            machine = line.removeprefix("# On ")
        if not text and line[:1] in ("", "#"):
            continue

        code, _, comment = line.partition("  # ")
        text += code.rstrip()
        if is_complete(text):
            kind, _, expected = comment.partition(": ")
            yield Command(text, kind == "fails", expected if kind in ("prints", "fails") else "", machine)
            text = ""
        else:
            text += "\n"


def commands(page: str) -> Iterator[Command]:
    for language, notes, indented in BLOCK.findall(page):
        block = textwrap.dedent(indented)
        if file := re.search(r"file=(\S+)", notes):
            yield Command(f"cat >{file[1]} <<'FILE'\n{block}FILE")
        elif language == "sh":
            yield from split(block)


def scripts(commit: str) -> Iterator[tuple[str, list[Command]]]:
    """Yields the name and the commands of each page, and of each section of the command reference."""
    for origin in git("grep", "-l", "```sh", commit, "--", *PAGES).splitlines():
        name = origin.partition(":")[2]
        page = git("show", origin)
        if name != REFERENCE:
            yield name, [it for it in commands(page) if NEEDS_ETCD not in it.text]
            yield name + ON_ETCD, [it for it in commands(page) if NEEDS_ETCD in it.text]
            continue

        for section in re.split(r"\n##+ ", page):
            heading = section.partition("\n")[0].replace(" ", "-")
            yield f"{name}#{heading}", list(commands(section))
