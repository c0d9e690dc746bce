"""A server with the policies of all histories, and what an administrator and a user can do with a mount."""

import json
import shlex
import shutil
import subprocess
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

from .. import servers
from ..connection import Json, SetupError
from ..sandbox import ENVIRONMENT, FOLDER

UIDS = [f"user{it}" for it in range(5)]
COMMON_NAMES = [f"name{it}" for it in range(5)]
ADDRESSES = [f"box{it}@corp.test" for it in range(6)]
NAMES = UIDS + COMMON_NAMES + ADDRESSES

# Each of these policies allows the path with its own name, so a path shows where an access comes from.
ENTITY_GRANTS = [f"entity-{it}" for it in range(12)]
GRANTS = ["base", *ENTITY_GRANTS, *(f"{source}-{name}" for source in ("record", "group") for name in NAMES)]
DENIALS = {"deny-base": ["base"], "deny-all": GRANTS}

# Groups that restrict their members: by the mount's policy, by that of an external group, and by MFA.
RESTRICTED_GROUPS = ("denied", "limited", "guarded")

# The level at which Strongroom logs a refusal.
LOG_LEVEL = "warn"


class Verdict(Enum):
    TOKEN = "a token"
    CODE = "a demand for a code"
    REFUSAL = "a refusal"


@dataclass(frozen=True)
class Outcome:
    """The result of a login. Only a token has policies, readable paths and an alias."""

    verdict: Verdict
    error: str = ""
    token_policies: frozenset[str] = frozenset()
    paths: frozenset[str] = frozenset()
    alias: str = ""
    # The metadata of the token and of its alias.
    metadata: str = ""

    def __str__(self) -> str:
        details = f"entity of {self.alias}, reads {sorted(self.paths)}" if self.alias else self.error
        return f"{self.verdict.value} ({details})"


@dataclass(frozen=True)
class Names:
    usernames: set[str]
    aliases: set[str]

    @property
    def all(self) -> set[str]:
        return self.usernames | self.aliases


class Deployment:
    """One server on the storage backend `file`, which it keeps when its program changes."""

    def __init__(self, name: str, port: int) -> None:
        self.name = name
        self.port = port
        self.data = FOLDER / f"{port}-data"
        self.storage = f'storage "file" {{ path = "{self.data}" }}'
        self.config = FOLDER / f"{port}.hcl"
        shutil.rmtree(self.data, ignore_errors=True)

    def initialize(self, program: str) -> None:
        self.server, self.key = servers.initialize(self.name, program, self.port, self.storage, LOG_LEVEL)
        self.program = program

        for grant in GRANTS:
            self.write_policy(grant, [grant], "read")
        for name, paths in DENIALS.items():
            self.write_policy(name, paths, "deny")

        self.method = self.write("identity/mfa/method/totp", issuer="Corp")["method_id"]

    def start(self, program: str) -> None:
        """Starts a program on the stored data."""
        process, connection = servers.launch(program, self.port, self.storage, LOG_LEVEL)
        self.server = servers.Server(self.name, connection, connection, self.server.root_token, [process])
        self.program = program

        self.server.require("PUT", "sys/unseal", {"key": self.key})
        self.server.await_path("sys/mounts")

    def stop(self) -> None:
        for process in self.server.processes:
            process.terminate()
            process.wait()

    def import_from(self, source: "Deployment", program: str) -> None:
        """Takes over the data of a Vault that is stopped."""
        self.config.write_text(self.storage)
        flags = [f"-from={source.config}", f"-config={self.config}", "-keys-file=-", "-test-copy=false"]
        self.run([program, "operator", "import", *flags], ENVIRONMENT, f"{source.key}\n")

        self.server = source.server
        self.key = source.key
        self.method = source.method

    def run_command(self, line: str) -> None:
        """Runs a line that begins with `strongroom` as the administrator."""
        environment = {"VAULT_ADDR": f"http://127.0.0.1:{self.port}", "VAULT_TOKEN": self.server.root_token}
        self.run([self.program, *shlex.split(line)[1:]], {**ENVIRONMENT, **environment}, "")

    def run(self, command: list[str], environment: dict[str, str], text: str) -> None:
        done = subprocess.run(command, env=environment, input=text, capture_output=True, text=True, check=False)
        if done.returncode:
            raise SetupError(f"{shlex.join(command)} has failed: {done.stdout}{done.stderr}")

    @property
    def log(self) -> Path:
        return self.config.with_suffix(".log")

    def write(self, path: str, /, **body: Json) -> dict[str, Json]:
        return self.server.require("POST", path, body).data

    def write_policy(self, name: str, paths: list[str], capability: str) -> None:
        rules = (f'path "{path}" {{ capabilities = ["{capability}"] }}\n' for path in paths)
        self.write(f"sys/policies/acl/{name}", policy="".join(rules))


class Mount:
    """An auth method of a deployment. Entities are addressed by their alias, which is the same on all servers."""

    def __init__(self, deployment: Deployment, name: str) -> None:
        self.deployment = deployment
        self.name = name
        self.path = f"auth/{name}"
        self.accessor = self.server.require("GET", f"sys/{self.path}").data["accessor"]

    @classmethod
    def enable(cls, deployment: Deployment, name: str) -> "Mount":
        deployment.write(f"sys/auth/{name}", type="ldap")
        # A name that two people share fails to log in, and the servers count that differently.
        deployment.write(f"sys/auth/{name}/tune", user_lockout_config={"lockout_disable": True})

        mount = cls(deployment, name)
        mount.write("groups/denied", policies="deny-base")
        mount.add_external_group("limited", ["deny-all"])
        guarded = mount.add_external_group("guarded", [])
        mount.enforce(guarded, identity_group_ids=[guarded])
        return mount

    @property
    def server(self) -> servers.Server:
        return self.deployment.server

    def write(self, path: str, /, **body: Json) -> None:
        self.deployment.write(f"{self.path}/{path}", **body)

    def delete(self, path: str) -> None:
        self.server.require("DELETE", f"{self.path}/{path}")

    def add_external_group(self, name: str, policies: list[str]) -> str:
        group: str = self.deployment.write("identity/group", type="external", policies=policies)["id"]
        self.deployment.write("identity/group-alias", name=name, canonical_id=group, mount_accessor=self.accessor)
        return group

    def enforce(self, name: str, **targets: list[str]) -> None:
        path = f"identity/mfa/login-enforcement/{name}"
        self.deployment.write(path, mfa_method_ids=[self.deployment.method], **targets)

    def entity(self, alias: str) -> dict[str, Json]:
        """Returns the entity of an alias, and creates both if no login has done so."""
        query = {"alias_name": alias, "alias_mount_accessor": self.accessor}
        if found := self.deployment.write("identity/lookup/entity", **query):
            return found

        self.link(alias)
        return self.deployment.write("identity/lookup/entity", **query)

    def link(self, alias: str) -> None:
        """Gives an alias to a new entity."""
        entity = self.deployment.write("identity/entity")["id"]
        self.deployment.write("identity/entity-alias", name=alias, canonical_id=entity, mount_accessor=self.accessor)

    def set_entity(self, alias: str, policies: list[str], is_disabled: bool, needs_code: bool) -> None:
        entity = self.entity(alias)["id"]
        self.deployment.write(f"identity/entity/id/{entity}", policies=policies, disabled=is_disabled)

        if needs_code:
            self.enforce(entity, identity_entity_ids=[entity])
            key = {"method_id": self.deployment.method, "entity_id": entity}
            self.deployment.write("identity/mfa/method/totp/admin-generate", **key)
        else:
            self.server.require("DELETE", f"identity/mfa/login-enforcement/{entity}")

    def alias_path(self, alias: str) -> str:
        return f"identity/entity-alias/id/{self.entity(alias)['aliases'][0]['id']}"

    def delete_alias(self, alias: str) -> None:
        self.server.require("DELETE", self.alias_path(alias))

    def rename_alias(self, alias: str, name: str) -> None:
        self.delete_alias(name)
        entity = self.entity(alias)["id"]
        self.deployment.write(self.alias_path(alias), name=name, canonical_id=entity, mount_accessor=self.accessor)

    def alias_at(self, path: str) -> str:
        """Returns the name of the alias, or of the entity's alias, at a path of the API."""
        found = self.server.require("GET", path).data
        name: str = found.get("aliases", [found])[0]["name"]
        return name

    def account(self, entry: str, names: list[str]) -> dict[str, Json]:
        """Returns what Strongroom has bound to an entry, if that is one of these names."""
        listed = self.server.request("LIST", f"{self.path}/bindings")
        # Earlier releases have no list.
        if listed.ok:
            names = [name for name, it in listed.data["key_info"].items() if it["entry"] == entry]

        for name in names:
            shown = self.server.request("GET", f"{self.path}/bindings/{name}").data
            if shown.get("entry") == entry:
                return shown
        return {"dn": None, "names": [], "aliases": []}

    def log_in(self, name: str, password: str) -> Outcome:
        response = self.server.active.request("POST", f"{self.path}/login/{name}", "", {"password": password})
        if response.status in (400, 403):
            return Outcome(Verdict.REFUSAL, response.error)
        if not response.ok:
            raise SetupError(f"{self.server.name} answers the login of {name} at {self.path} with {response.error}")

        auth = response.body["auth"]
        if not auth["client_token"]:
            return Outcome(Verdict.CODE)

        # Vault needs a millisecond for each path.
        paths = [path for path in GRANTS if path in auth["policies"]]
        access = self.deployment.write("sys/capabilities", token=auth["client_token"], paths=paths)
        alias = self.server.require("GET", f"identity/entity/id/{auth['entity_id']}").data["aliases"][0]
        return Outcome(
            Verdict.TOKEN,
            token_policies=frozenset(auth["token_policies"]),
            paths=frozenset(path for path in paths if "read" in access[path]),
            alias=alias["name"],
            metadata=json.dumps([auth["metadata"], alias["metadata"]], sort_keys=True),
        )
