"""Starts three nodes of Strongroom or Vault and their storage backend on a `Network`.

The caller is the first process of new namespaces, so all processes and data end with it.
"""

import asyncio
import contextlib
import json
import os
import shutil
import subprocess
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from network import KMS_PORT, LOOPBACK, NAME_SERVERS, Network
from server import TIMEOUT, Failure, Request

# Seconds after which a request counts as unanswered.
REQUEST_TIMEOUT = 10
# Mount point of the cluster's own tmpfs. On a disk, parallel clusters would delay each other's syncs.
DATA = Path("/dev/shm")
VAULT_TABLES = """
    CREATE TABLE vault_kv_store (
        parent_path TEXT COLLATE "C" NOT NULL, path TEXT COLLATE "C", key TEXT COLLATE "C",
        value BYTEA, PRIMARY KEY (path, key)
    );
    CREATE TABLE vault_ha_locks (
        ha_key TEXT COLLATE "C" PRIMARY KEY, ha_identity TEXT COLLATE "C" NOT NULL,
        ha_value TEXT COLLATE "C", valid_until TIMESTAMP WITH TIME ZONE NOT NULL
    );
"""


def prepare_namespaces() -> None:
    if os.getpid() != 1:
        raise Failure("a cluster needs its own namespaces; run availability.py")

    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", DATA], check=True)
    files = {
        "resolv.conf": "".join(f"nameserver {it}\n" for it in NAME_SERVERS),
        "nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
    }
    for name, text in files.items():
        (DATA / name).write_text(text)
        subprocess.run(["mount", "--bind", DATA / name, f"/etc/{name}"], check=True)


def launch(
    command: list[str], log: Path, user: str | None = None
) -> subprocess.Popen[bytes]:
    variables = {"PATH": os.environ["PATH"], "HOME": str(DATA)}
    with log.open("ab") as output:
        return subprocess.Popen(
            command, stdout=output, stderr=output, env=variables, cwd=DATA, user=user
        )


async def send(port: int, request: Request, timeout: float = REQUEST_TIMEOUT) -> Any:
    """Returns the parsed body of a successful response, and raises `Failure` otherwise."""
    try:
        async with asyncio.timeout(timeout):
            reader, writer = await asyncio.open_connection(LOOPBACK, port)
            with contextlib.closing(writer):
                # With HTTP/1.0, the body is not chunked and ends with the connection.
                writer.write(request.encode().replace(b"HTTP/1.1", b"HTTP/1.0", 1))
                head, _, body = (await reader.read()).decode().partition("\r\n\r\n")

            status = head[9:12]
            if status == "307":
                target = head.partition(f"//{LOOPBACK}:")[2].partition("/")[0]
                return await send(int(target), request)
    except (OSError, RecursionError) as error:
        raise Failure(
            f"{request.method} {request.path} at {port}: {error!r}"
        ) from error

    if status not in ("200", "204"):
        raise Failure(
            f"{request.method} {request.path} at {port}: {status} {body[:300]!r}"
        )
    return json.loads(body or "{}")


async def until(attempt: Callable[[], Awaitable[object]]) -> None:
    """Repeats an attempt while it fails or returns `False`."""
    while True:
        with contextlib.suppress(Failure):
            if await attempt() is not False:
                return
        await asyncio.sleep(0.25)


@dataclass
class Node:
    port: int
    command: list[str]
    log: Path
    process: subprocess.Popen[bytes] | None = None
    # Whether the process has passed a health check. Only such nodes get requests.
    is_up: bool = False

    async def start(self) -> None:
        self.process = launch(self.command, self.log)
        health = Request("GET", "sys/health?standbyok=true&perfstandbyok=true", "")
        await until(lambda: send(self.port, health))
        self.is_up = True

    def kill(self) -> None:
        self.is_up = False
        if self.process:
            self.process.kill()
            self.process.wait()


class Cluster:
    def __init__(self, logs: Path) -> None:
        self.logs = logs
        self.network = Network()
        self.nodes: list[Node] = []
        self.token = ""

    async def get(self, node: Node, path: str) -> Any:
        return await send(node.port, Request("GET", path, self.token))

    async def put(self, node: Node, path: str, **body: object) -> Any:
        return await send(node.port, Request("PUT", path, self.token, body))

    async def start(self, binary: str, backend: str, raft: str, settings: str) -> None:
        """Returns when all nodes serve a KV engine at `kv/`. `raft` has settings for that stanza."""
        await self.network.start()
        stores = {"etcd": self.start_etcd, "postgresql": self.start_postgresql}
        shared = await stores[backend]() if backend in stores else None
        for port in (8200, 8210, 8220):
            storage = shared or raft_settings(port) + raft
            await self.add(
                binary, port, f'storage "{backend}" {{\n{storage}\n}}\n{settings}'
            )

        first, *others = self.nodes
        self.network.spawn(first.start())
        await until(lambda: self.get(first, "sys/seal-status"))
        shares = {"recovery_shares": 1, "recovery_threshold": 1}
        keys = await send(first.port, Request("PUT", "sys/init", "", shares), TIMEOUT)
        self.token = keys["root_token"]
        await until(lambda: self.put(first, "sys/mounts/kv", type="kv"))

        await asyncio.gather(*(node.start() for node in others))
        if not shared:
            await until(self.all_vote)
        await until(self.write_through_all)

    async def add(self, binary: str, port: int, stanzas: str) -> None:
        config = DATA / f"{port}.hcl"
        config.write_text(f"""
            {stanzas}
            listener "tcp" {{
              address = "{LOOPBACK}:{port}"
              tls_disable = true
            }}
            seal "transit" {{
              address = "http://{LOOPBACK}:{KMS_PORT}"
              token = "unused"
              mount_path = "transit"
              key_name = "bench"
              disable_renewal = "true"
            }}
            api_addr = "http://{LOOPBACK}:{port}"
            cluster_addr = "https://{await self.network.relay(port + 1)}"
            disable_mlock = true
        """)
        command = [binary, "server", f"-config={config}"]
        self.nodes.append(Node(port, command, self.logs / f"{port}.log"))

    async def start_etcd(self) -> str:
        """Starts three members, and returns the settings of the `storage` stanza."""
        peers = {port: f"http://{LOOPBACK}:{port + 1}" for port in (2370, 2380, 2390)}
        members = ",".join(f"{port}={peer}" for port, peer in peers.items())
        urls = []
        for port, peer in peers.items():
            urls.append(f"http://{await self.network.relay(port)}")
            command = (
                f"etcd --name {port} --initial-cluster {members}"
                f" --listen-peer-urls {peer} --initial-advertise-peer-urls {peer}"
                f" --listen-client-urls http://{LOOPBACK}:{port} --advertise-client-urls {urls[-1]}"
            )
            launch(command.split(), self.logs / "etcd.log")
        return f'address = "{",".join(urls)}"\nha_enabled = "true"'

    async def start_postgresql(self) -> str:
        """Starts a server, and returns the settings of the `storage` stanza."""
        debian = sorted(map(str, Path("/usr/lib/postgresql").glob("*/bin")))
        initdb = shutil.which("initdb", path=":".join([*debian, os.environ["PATH"]]))
        if not initdb:
            raise Failure("PostgreSQL is missing; install it: tests/run tools")

        def run(program: str, *options: str) -> None:
            command = [str(Path(initdb).with_name(program)), *options]
            if launch(command, self.logs / "postgresql.log", "nobody").wait():
                raise Failure(f"{program} has failed; see postgresql.log")

        run("initdb", "--username=postgres", "--auth=trust", "--encoding=UTF8", "pg")
        run("pg_ctl", "start", "-D", "pg", "-o", f"-k {DATA} -N 300")
        run("psql", "-h", LOOPBACK, "-U", "postgres", "-c", VAULT_TABLES)
        url = f"postgres://postgres@{await self.network.relay(5432)}/postgres?sslmode=disable"
        return f'connection_url = "{url}"\nha_enabled = "true"'

    async def all_vote(self) -> bool:
        response = await self.get(self.nodes[0], "sys/storage/raft/configuration")
        voters = [it for it in response["data"]["config"]["servers"] if it["voter"]]
        return len(voters) == len(self.nodes)

    async def write_through_all(self) -> None:
        for node in self.nodes:
            await self.put(node, "kv/read", value="x" * 500)

    async def active(self) -> Node:
        while True:
            for node in self.nodes:
                with contextlib.suppress(Failure):
                    await self.get(node, "sys/health")
                    return node
            await asyncio.sleep(0.25)


def raft_settings(port: int) -> str:
    folder = DATA / str(port)
    folder.mkdir()
    join = f'retry_join {{ leader_api_addr = "http://{LOOPBACK}:8200" }}\n'
    return f'path = "{folder}"\nnode_id = "{port}"\n{join if port != 8200 else ""}'
