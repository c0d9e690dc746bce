"""Runs the training load of profile-guided optimisation on three Raft nodes. `config/package/pgo` calls it.

The load differs from the benchmarks on purpose. It mixes many endpoints, sizes and errors, with restricted tokens,
a namespace and an audit device. The compiler optimises code that the load does not reach for size.
"""

import argparse
import base64
import contextlib
import json
import random
import subprocess
import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from server import TIMEOUT, Connection, Failure, Request, Server, start

CLIENTS = 12
SECRETS = 12
NAMESPACES = ("", "team/")
CIPHERS = ("aes128-gcm96", "aes256-gcm96", "chacha20-poly1305")
SIGNERS = ("ed25519", "ecdsa-p256")
PASSWORD = "only for the training"
POLICIES = {
    "secrets": """
        path "apps/+/{{identity.entity.id}}/*" { capabilities = ["create", "read", "update", "patch", "delete", "list"] }
        path "plain/*" { capabilities = ["create", "read", "update", "delete", "list"] }
        path "plain/private" { capabilities = ["deny"] }
    """,
    "services": """
        path "crypto/*" { capabilities = ["update"] }
        path "ca/issue/+" { capabilities = ["update"] }
        path "ca/revoke" { capabilities = ["update"] }
        path "auth/token/create" { capabilities = ["update"] }
    """,
}


def create_mounts(write: Callable[..., Any], space: str) -> None:
    engines = {"apps": "kv-v2", "plain": "kv", "crypto": "transit", "ca": "pki"}
    for mount, engine in engines.items():
        write(f"{space}sys/mounts/{mount}", type=engine)
    for name, policy in POLICIES.items():
        write(f"{space}sys/policies/acl/{name}", policy=policy)
    for kind in CIPHERS + SIGNERS:
        write(f"{space}crypto/keys/{kind}", type=kind)
        write(f"{space}crypto/keys/{kind}/rotate")
    kind = "rsa" if space else "ec"
    root = {"common_name": "Training", "key_type": kind, "ttl": "700h"}
    write(f"{space}ca/root/generate/internal", **root)
    names = {"allowed_domains": "svc.test", "allow_subdomains": True, "ttl": "2h"}
    write(f"{space}ca/roles/web", key_type="ec", **names)
    write(f"{space}ca/roles/mesh", key_type="ed25519", no_store=True, **names)
    write(f"{space}sys/auth/machines", type="approle")
    write(f"{space}sys/auth/people", type="userpass")
    write(f"{space}auth/people/users/ada", password=PASSWORD)


class Client:
    """An application with its own role, entity and secrets."""

    def __init__(self, connection: Connection, root: str, number: int) -> None:
        self.connection, self.random = connection, random.Random(number)
        self.headers = {"User-Agent": "training", "X-Vault-Request": "true"}
        if space := NAMESPACES[number % len(NAMESPACES)]:
            self.headers["X-Vault-Namespace"] = space
        self.token, role = root, f"auth/machines/role/app-{number}"
        self.post(role, token_policies=["services"], token_ttl="6h")
        self.credentials = {
            "role_id": self.call("GET", f"{role}/role-id")["data"]["role_id"],
            "secret_id": self.post(f"{role}/secret-id")["data"]["secret_id"],
        }
        auth = self.log_in()
        self.name = auth["entity_id"]
        self.post("identity/group", policies=["secrets"], member_entity_ids=[self.name])
        self.token = auth["client_token"]
        self.paths = [f"apps/data/{self.name}/env/{n}" for n in range(SECRETS)]
        for path in self.paths:
            self.post(path, data=self.fields())
        self.call("POST", "auth/people/login/ada", {"password": PASSWORD}, token="")

    def call(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        token: str | None = None,
        headers: dict[str, str] | None = None,
        status: int | None = None,
    ) -> Any:
        token = self.token if token is None else token
        headers = self.headers | (headers or {})
        return self.connection.call(Request(method, path, token, body, headers, status))

    def post(self, path: str, /, **body: object) -> Any:
        method = self.random.choice(["POST", "PUT"])
        return self.call(
            method, path, body, headers={"Content-Type": "application/json"}
        )

    def text(self) -> str:
        size = self.random.choice([9, 16, 24, 32, 60, 200, 2500])
        return base64.b64encode(self.random.randbytes(size)).decode()

    def fields(self) -> dict[str, object]:
        texts = {f"key_{n}": self.text() for n in range(self.random.randint(1, 6))}
        return {"port": 5432, "options": {"tls": True, "note": "ä\n"}, **texts}

    def log_in(self) -> Any:
        path = "auth/machines/login"
        return self.call("POST", path, self.credentials, token="")["auth"]

    def read(self) -> None:
        self.call("GET", self.random.choice(self.paths))

    def write(self) -> None:
        self.post(self.random.choice(self.paths), data=self.fields())

    def manage_secrets(self) -> None:
        path = self.random.choice(self.paths)
        patch = {"Content-Type": "application/merge-patch+json"}
        patched = self.call("PATCH", path, {"data": {"port": 1}}, headers=patch)
        self.call("GET", f"{path}?version={patched['data']['version']}")
        self.call("GET", path.replace("/data/", "/metadata/"))
        self.call("LIST", f"apps/metadata/{self.name}/env")
        plain = f"{self.random.choice(['plain', 'cubbyhole'])}/{self.name}"
        self.post(plain, **self.fields())
        self.call("GET", plain)
        self.call("DELETE", plain)

    def encrypt(self) -> None:
        key = self.random.choice(CIPHERS)
        data = self.post(f"crypto/encrypt/{key}", plaintext=self.text())["data"]
        self.post(f"crypto/decrypt/{key}", ciphertext=data["ciphertext"])

    def use_other_keys(self) -> None:
        key, text = self.random.choice(SIGNERS), self.text()
        signature = self.post(f"crypto/sign/{key}", input=text)["data"]["signature"]
        self.post(f"crypto/verify/{key}", input=text, signature=signature)
        self.post(f"crypto/hmac/{key}", input=text)
        batch = [{"plaintext": self.text()} for _ in range(8)]
        self.post(f"crypto/encrypt/{CIPHERS[0]}", batch_input=batch)

    def issue(self) -> None:
        role = self.random.choice(["web", "web", "mesh"])
        names = {"common_name": f"{self.name}.svc.test", "alt_names": "api.svc.test"}
        issued = self.post(f"ca/issue/{role}", **names)["data"]
        if role == "web" and self.random.random() < 0.05:
            self.post("ca/revoke", serial_number=issued["serial_number"])
            self.call("GET", "ca/crl/pem")

    def create_token(self) -> None:
        kind = self.random.choice(["service", "service", "batch"])
        self.post("auth/token/create", type=kind, ttl=self.random.choice(["5s", "20m"]))

    def run_job(self) -> None:
        token = self.log_in()["client_token"]
        self.call("GET", self.random.choice(self.paths), token=token)
        self.call("GET", "auth/token/lookup-self", token=token)
        self.call("POST", "auth/token/renew-self", {}, token=token)
        self.call("POST", "auth/token/revoke-self", token=token)

    def send_rare_requests(self) -> None:
        self.call("GET", "plain/private", status=403)
        self.call("GET", "plain/missing", status=404)
        wrapped = self.call("GET", self.paths[0], headers={"X-Vault-Wrap-TTL": "10m"})
        self.post("sys/wrapping/unwrap", token=wrapped["wrap_info"]["token"])
        health = "sys/health?standbyok=true&perfstandbyok=true"
        self.connection.call(Request("GET", health, ""))

    def run(self, steps: int) -> None:
        weights: dict[Callable[[], object], int] = {
            self.read: 40,
            self.write: 12,
            self.encrypt: 14,
            self.log_in: 8,
            self.create_token: 8,
            self.issue: 8,
            self.run_job: 3,
            self.manage_secrets: 3,
            self.use_other_keys: 2,
            self.send_rare_requests: 2,
        }
        for step in self.random.choices(list(weights), list(weights.values()), k=steps):
            step()

    def use_http2(self, server: Server, count: int) -> None:
        """Reads and writes with curl, because Go's clients use HTTP/2 and Python's library lacks it."""
        headers = self.headers | {"X-Vault-Token": self.token}
        curl = ["curl", "-q", "-fsS", "--fail-early", "--http2", "--noproxy", "*"]
        curl += ["--cacert", str(server.folder / "cert.pem")]
        curl += [f"-H{name}: {value}" for name, value in headers.items()]
        paths = self.random.choices(self.paths, k=count)
        urls = [f"https://127.0.0.1:{server.port}/v1/{path}" for path in paths]
        for words in (urls, ["-d", json.dumps({"data": self.fields()}), *urls[::4]]):
            if subprocess.call(curl + words, stdout=subprocess.DEVNULL):
                raise Failure("curl has failed; it needs support for HTTP/2")


def run_client(server: Server, number: int, steps: int) -> None:
    with server.connect() as connection:
        client = Client(connection, server.token, number)
        client.run(steps)
        client.use_http2(server, 1 + steps // 5)


def train(binary: Path, steps: int) -> None:
    with contextlib.ExitStack() as stack:
        nodes: list[Server] = []
        for _ in range(3):
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            audit = f'audit "file" "main" {{\noptions {{ file_path = "{folder}/audit" }}\n}}'
            leader = nodes[0] if nodes else None
            node = start([str(binary)], folder, settings=audit, leader=leader)
            nodes.append(stack.enter_context(node))
        with nodes[0].writer() as write:
            write("sys/namespaces/team")
            for space in NAMESPACES:
                create_mounts(write, space)
        # Each standby has one client.
        servers = nodes[1:] + nodes[:1] * (CLIENTS - 2)
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(run_client, servers, range(CLIENTS), [steps] * CLIENTS))
        # An instrumented server writes its profile only at a regular exit.
        for server in reversed(nodes):
            server.process.terminate()
            if code := server.process.wait(TIMEOUT):
                raise Failure(f"a server has ended with the exit code {code}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--steps", type=int, default=2000, help="for each client")
    options = parser.parse_args()
    try:
        train(options.binary.resolve(), options.steps)
    except (Failure, OSError) as error:
        sys.exit(f"the training has failed: {error}")
