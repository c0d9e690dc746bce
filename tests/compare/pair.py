"""Both servers, and the state with which each sequence begins."""

import json
import re
from typing import NamedTuple
from urllib.parse import quote, urlencode

from . import hints, policies
from .calls import PLACEHOLDER, Call
from .catalog import Area, mount_endpoint
from .connection import Json, Response
from .servers import Server

# The name of the policy, the entity and the token role of calls with a policy.
CALLER = "caller"
# The policy of the tokens in lifecycles. It gives no `sudo`.
USER = "user"
# The same policy with `sudo`.
ADMIN = "admin"
USER_PATHS = ("auth/token/create*", "identity/oidc/token/*", "identity/mfa/method/totp/generate")
ACCESSORS = "auth/token/accessors"


class Side:
    """One server, with its values for the placeholders."""

    def __init__(self, server: Server, constants: dict[str, str]) -> None:
        self.server = server
        self.values = constants | {"address": f"http://127.0.0.1:{server.active.port}"}
        self.rules: Json = None
        self.initial: dict[str, Json] = {}
        # Vault keeps listing some accessors that it cannot revoke. Later sequences must not see them.
        self.dead_accessors: set[str] = set()
        server.require("POST", "sys/auth/people", {"type": "userpass"})
        mounts = server.require("GET", "sys/auth").data
        self.values["people_accessor"] = mounts["people/"]["accessor"]
        self.values["token_accessor"] = mounts["token/"]["accessor"]
        entity = {"name": CALLER, "metadata": {key: name for name, key in policies.NAMES.items()}}
        entity_id = server.require("POST", "identity/entity", entity).data["id"]
        alias = {"name": CALLER, "canonical_id": entity_id, "mount_accessor": self.values["token_accessor"]}
        server.require("POST", "identity/entity-alias", alias)
        server.require("POST", f"auth/token/roles/{CALLER}", {"allowed_entity_aliases": CALLER})
        for name, capabilities in ((USER, ["read", "update"]), (ADMIN, ["read", "update", "sudo"])):
            rules = {path: {"capabilities": capabilities} for path in USER_PATHS}
            server.require("PUT", f"sys/policies/acl/{name}", {"policy": json.dumps({"path": rules})})
        self.set_policy({"unused": {"capabilities": ["deny"]}})
        self.keep_objects()

    def keep_objects(self) -> None:
        """Makes the present tokens and entities outlast all sequences."""
        self.initial[ACCESSORS] = self.names("LIST", ACCESSORS)
        self.replace_tokens()
        self.entities = self.names("LIST", "identity/entity/id")

    def replace_tokens(self) -> None:
        for accessor in self.names("LIST", ACCESSORS) - self.initial[ACCESSORS] - self.dead_accessors:
            self.server.request("POST", "auth/token/revoke-accessor", {"accessor": accessor})
        if self.server.name == "Vault":
            self.dead_accessors = self.names("LIST", ACCESSORS) - self.initial[ACCESSORS]
        limited = {"policies": [CALLER], "no_default_policy": True, "entity_alias": CALLER}
        self.root_token = self.server.require("POST", "auth/token/create", {}).body["auth"]["client_token"]
        self.token = self.server.require("POST", f"auth/token/create/{CALLER}", limited).body["auth"]["client_token"]

    def set_policy(self, rules: Json) -> None:
        def block(value: Json) -> str:
            if not isinstance(value, dict):
                return json.dumps(value)
            return "{\n" + "".join(f"{json.dumps(name)} = {block(it)}\n" for name, it in value.items()) + "}"

        if repr(rules) != repr(self.rules):
            text = "\n".join(f"path {json.dumps(path)} {block(rule)}" for path, rule in rules.items())
            self.server.require("PUT", f"sys/policies/acl/{CALLER}", {"policy": text})
            self.rules = rules

    def fill(self, value: Json) -> Json:
        """Replaces the placeholders. Raises KeyError if one has no value."""

        def escaped(found: re.Match[str]) -> str:
            return json.dumps(self.values[found[1]])[1:-1]

        return json.loads(PLACEHOLDER.sub(escaped, json.dumps(value))) if "<" in repr(value) else value

    def send(self, call: Call) -> Response:
        path, body = self.fill(call.spelled())
        if call.policy:
            self.set_policy(self.fill(call.policy.rules))
        if not call.endpoint.has_body:
            path, body = path + (f"?{urlencode(body, doseq=True)}" if body else ""), None
        connection = self.server.standby if call.on_standby else self.server.active
        token = self.token if call.policy else self.root_token
        headers = "X-Vault-Wrap-TTL: 1h\r\n" if hints.is_in("wrapped", str(call.endpoint)) else ""
        headers += f"{self.fill(call.header)}\r\n" if call.header else ""
        token = token if call.token is None else self.fill(call.token)
        response = connection.request(call.endpoint.method, path, token, body, headers)
        if response.ok and call.endpoint.path == ACCESSORS:
            response.data["keys"] = [it for it in response.data["keys"] if it not in self.dead_accessors]
        return response

    def names(self, method: str, path: str) -> set[str]:
        data = self.server.request(method, path).data
        return set(data.get("keys") or [] if method == "LIST" else data)

    def enter(self, area: Area) -> None:
        self.values = {name: value for name, value in self.values.items() if not name[0].isdigit()}
        if area.mount:
            self.server.require("POST", mount_endpoint(area.name), area.mount)
            if area.name in hints.HINTS["ready"]:
                self.server.await_path(hints.HINTS["ready"][area.name])
            return
        self.reset(area)
        for method, path in collections(area):
            if path not in self.initial:
                self.initial[path] = self.names(method, path)

    def leave(self, area: Area) -> None:
        """Removes all that a sequence has stored."""
        if area.name in ("auth/userpass", "auth/approle"):
            self.unlock_users()
        if area.mount:
            self.server.require("DELETE", mount_endpoint(area.name))
        else:
            # An object that another one uses can be deleted in the second round.
            for method, path in collections(area) * 2:
                self.delete(path, self.names(method, path) - self.initial[path])
            self.reset(area)
        if area.name.startswith("auth/"):
            self.delete("identity/entity/id", self.names("LIST", "identity/entity/id") - self.entities)

    def unlock_users(self) -> None:
        """Ends all lockouts, because Vault would keep listing them after their auth method is disabled."""
        for namespace in self.server.require("GET", "sys/locked-users").data["by_namespace"]:
            for mount in namespace["mount_accessors"] or []:
                for name in mount["alias_identifiers"]:
                    self.server.request("POST", f"sys/locked-users/{mount['mount_accessor']}/unlock/{quote(name)}")

    def reset(self, area: Area) -> None:
        for method, path, body in hints.HINTS["resets"].get(area.name, []):
            self.server.require(method, path, body)
        if hints.is_in("with_new_tokens", area.name):
            self.replace_tokens()

    def delete(self, folder: str, names: set[str]) -> None:
        for name in names:
            self.server.request("DELETE", f"{folder}/{quote(name)}")
            if name.endswith("/"):
                inner = f"{folder}/{quote(name[:-1])}"
                self.delete(inner, self.names("LIST", inner))


def collections(area: Area) -> list[tuple[str, str]]:
    """Returns the requests that list objects which can be deleted."""
    folders = {it.path.rpartition("/:")[0] for it in area.endpoints.values() if it.method == "DELETE"}
    reads = ((method, path) for path in sorted(folders, reverse=True) for method in ("GET", "LIST"))
    methods = {path: method for method, path in reads if f"{method} {path}" in area.endpoints}
    return [(method, path) for path, method in methods.items()]


class Pair(NamedTuple):
    # Vault.
    peer: Side
    ours: Side

    @property
    def has_standby(self) -> bool:
        return self.ours.server.standby is not self.ours.server.active
