"""Starts three nodes of Strongroom or Vault and their storage backend on a `Network`.

The caller is the first process of new namespaces, so all processes and data end with it.
"""

import asyncio
import contextlib
import json
import os
import subprocess
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from network import KMS_PORT, LOOPBACK, NAME_SERVERS, Network
from server import TIMEOUT, Failure, Request
from services import DATA, SERVICES, launch

# Seconds after which a request counts as unanswered.
REQUEST_TIMEOUT = 10


@dataclass(frozen=True)
class Combination:
    """A storage backend and an HA lock. If both have the same type, the backend provides the lock."""

    storage: str
    lock: str

    @property
    def has_own_lock(self) -> bool:
        return self.storage == self.lock

    @property
    def title(self) -> str:
        lock = "" if self.has_own_lock else f" with `{self.lock}` lock"
        return f"`{self.storage}`{lock}"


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

    async def start(
        self, binary: str, combination: Combination, raft: str, settings: str
    ) -> None:
        """Returns when all nodes serve a KV engine at `kv/`. `raft` has settings for that stanza."""
        await self.network.start()
        shared = {
            kind: await start(self.network, self.logs)
            for kind, start in SERVICES.items()
            if kind in (combination.storage, combination.lock)
        }
        for port in (8200, 8210, 8220):
            stanzas = storage_stanzas(combination, shared, port, raft)
            await self.add(binary, port, stanzas + settings)

        first, *others = self.nodes
        self.network.spawn(first.start())
        await until(lambda: self.get(first, "sys/seal-status"))
        shares = {"recovery_shares": 1, "recovery_threshold": 1}
        keys = await send(first.port, Request("PUT", "sys/init", "", shares), TIMEOUT)
        self.token = keys["root_token"]
        await until(lambda: self.put(first, "sys/mounts/kv", type="kv"))

        starts = [node.start() for node in others]
        # A node fails its health check until it has a vote in its Raft lock.
        if combination.lock == "raft" and not combination.has_own_lock:
            starts += map(self.join_lock, others)
        await asyncio.gather(*starts)

        if combination.lock == "raft":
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

    async def join_lock(self, node: Node) -> None:
        """Joins an unsealed node to a Raft lock. The node finds the active node in the backend."""
        await until(lambda: self.put(node, "sys/storage/raft/join"))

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


def storage_stanzas(
    combination: Combination, shared: dict[str, str], port: int, raft: str
) -> str:
    """Returns a node's `storage` and `ha_storage` stanzas. `shared` has the settings of each service."""
    if combination.lock == "raft":
        lock = raft_settings(port, combination.has_own_lock) + raft
    else:
        lock = f'{shared[combination.lock]}\nha_enabled = "true"'

    if combination.has_own_lock:
        return stanza("storage", combination.storage, lock)

    storage = stanza("storage", combination.storage, shared[combination.storage])
    return storage + stanza("ha_storage", combination.lock, lock)


def stanza(name: str, kind: str, settings: str) -> str:
    return f'{name} "{kind}" {{\n{settings}\n}}\n'


def raft_settings(port: int, has_data: bool) -> str:
    folder = DATA / str(port)
    folder.mkdir()
    settings = f'path = "{folder}"\nnode_id = "{port}"\n'
    if has_data and port != 8200:
        settings += f'retry_join {{ leader_api_addr = "http://{LOOPBACK}:8200" }}\n'
    return settings
