"""Starts Vault, and Strongroom as a single node or as an active node with a standby. The sandbox has all ports free."""

import os
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from itertools import count
from pathlib import Path

from .connection import TIMEOUT_SECONDS, Connection, Json, Response, SetupError
from .sandbox import ENVIRONMENT, FOLDER

ACTIVE_PORT, STANDBY_PORT, SINGLE_PORT = 8200, 8210, 8220
VAULT_PORTS = count(8300, 10)


@dataclass
class Server:
    name: str
    active: Connection
    standby: Connection
    root_token: str
    processes: list[subprocess.Popen[bytes]]

    def request(self, method: str, path: str, body: Json = None) -> Response:
        return self.active.request(method, path, self.root_token, body)

    def require(self, method: str, path: str, body: Json = None) -> Response:
        """Sends a request that must succeed."""
        response = self.request(method, path, body)
        if not response.ok:
            raise SetupError(f"{self.name} answers {method} {path} with {response.error}")
        return response

    def await_path(self, path: str) -> None:
        wait(f"{path} of {self.name}", lambda: self.request("GET", path).ok)

    def processor_seconds(self) -> float:
        times = (Path(f"/proc/{it.pid}/stat").read_text().split()[13:15] for it in self.processes)
        return sum(int(user) + int(system) for user, system in times) / os.sysconf("SC_CLK_TCK")


def wait(subject: str, is_ready: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not is_ready():
        if time.monotonic() > deadline:
            raise SetupError(f"{subject} is not ready after {TIMEOUT_SECONDS} s")
        time.sleep(0.01)


def logs() -> str:
    """Returns the end of each server's log."""
    return "\n".join(f"{it.name}:\n{it.read_text()[-2000:]}" for it in sorted(FOLDER.glob("*.log")))


def launch(
    program: str, port: int, storage: str, log_level: str = "error"
) -> tuple[subprocess.Popen[bytes], Connection]:
    config = FOLDER / f"{port}.hcl"
    config.write_text(f"""
        {storage}
        listener "tcp" {{
          address           = "127.0.0.1:{port}"
          tls_disable       = true
          http_idle_timeout = "24h"
        }}
        api_addr      = "http://127.0.0.1:{port}"
        cluster_addr  = "https://127.0.0.1:{port + 1}"
        disable_mlock = true
        log_level     = "{log_level}"
    """)
    # Requests come one at a time, so further threads would only look for work.
    environment = {**ENVIRONMENT, "GOMAXPROCS": "1", "GOGC": "400", "TOKIO_WORKER_THREADS": "1"}
    with config.with_suffix(".log").open("w") as log:
        command = [program, "server", f"-config={config}"]
        process = subprocess.Popen(command, env=environment, cwd=FOLDER, stdout=log, stderr=log)
    connection = Connection(port)
    wait(program, lambda: process.poll() is not None or connection.request("GET", "sys/init", "").ok)
    return process, connection


def initialize(name: str, program: str, port: int, storage: str, log_level: str = "error") -> tuple[Server, str]:
    """Returns an active server and its unseal key."""
    process, connection = launch(program, port, storage, log_level)
    server = Server(name, connection, connection, "", [process])
    keys = server.require("PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1}).body
    server.require("PUT", "sys/unseal", {"key": keys["keys"][0]})
    server.root_token = keys["root_token"]
    server.await_path("sys/mounts")
    return server, keys["keys"][0]


def start_vault(program: str) -> Server:
    """Starts one node, because a standby of Vault only forwards requests."""
    return initialize("Vault", program, next(VAULT_PORTS), 'storage "inmem" {}')[0]


def start_single(program: str) -> Server:
    """Starts a node without Raft. In a debug build, its writes need a ninth of the cluster's processor time."""
    return initialize("Strongroom", program, SINGLE_PORT, 'storage "inmem" {}')[0]


def start_cluster(program: str) -> Server:
    def raft(node: str) -> str:
        (FOLDER / node).mkdir()
        return f'storage "raft" {{\n path = "{FOLDER / node}"\n performance_multiplier = 10\n}}'

    server, key = initialize("the cluster", program, ACTIVE_PORT, raft("active"))
    process, standby = launch(program, STANDBY_PORT, raft("standby"))
    joining = Server("the standby", standby, standby, server.root_token, [process])
    # Without a second voter, a busy machine causes no election.
    join = {"leader_api_addr": f"http://127.0.0.1:{ACTIVE_PORT}", "non_voter": True}
    joining.require("PUT", "sys/storage/raft/join", join)
    joining.require("PUT", "sys/unseal", {"key": key})
    joining.await_path("sys/mounts")
    server.standby = standby
    server.processes.append(process)
    return server
