"""Starts servers with TLS on the loopback interface, and sends requests to them."""

import contextlib
import http.client
import json
import os
import socket
import ssl
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

# In seconds. A server under valgrind is slow.
TIMEOUT = 300


class Failure(Exception):
    """An error whose message is enough for the user."""


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    token: str
    body: object = None
    headers: dict[str, str] = field(default_factory=dict)
    # None stands for each status of success.
    status: int | None = None

    def encode(self) -> bytes:
        body = "" if self.body is None else json.dumps(self.body)
        headers = {"Host": "localhost"} | self.headers
        if self.token:
            headers["X-Vault-Token"] = self.token
        if body:
            headers["Content-Length"] = str(len(body))
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        return f"{self.method} /v1/{self.path} HTTP/1.1\r\n{lines}\r\n{body}".encode()


class Connection:
    """A keep-alive connection that sends each request in one write."""

    def __init__(self, port: int, tls: ssl.SSLContext) -> None:
        plain = socket.create_connection(("127.0.0.1", port), TIMEOUT)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket = tls.wrap_socket(plain, server_hostname="localhost")

    def send(self, request: Request) -> None:
        self.socket.sendall(request.encode())

    def receive(self, request: Request) -> Any:
        """Returns the body of the response, which is parsed if it is JSON. Fails on an unexpected status."""
        with http.client.HTTPResponse(self.socket) as response:
            response.begin()
            status, body = response.status, response.read()
        if status not in ([request.status] if request.status else [200, 204]):
            raise Failure(f"{request.method} {request.path}: {status} {body[:300]!r}")
        return json.loads(body) if body.startswith(b"{") else body

    def call(self, request: Request) -> Any:
        self.send(request)
        return self.receive(request)

    def close(self) -> None:
        self.socket.close()


@dataclass
class Server:
    process: subprocess.Popen[bytes]
    port: int
    tls: ssl.SSLContext
    folder: Path
    token: str = ""
    unseal_key: str = ""

    def connect(self) -> contextlib.closing[Connection]:
        return contextlib.closing(Connection(self.port, self.tls))

    def call(self, request: Request) -> Any:
        with self.connect() as connection:
            return connection.call(request)

    def wait_for(self, path: str) -> None:
        """Repeats a read until it succeeds."""
        end = time.monotonic() + TIMEOUT
        while True:
            try:
                self.call(Request("GET", path, self.token))
                return
            except (OSError, Failure):
                if self.process.poll() is not None or time.monotonic() > end:
                    raise
            time.sleep(0.1)

    def initialize(self) -> None:
        shares = {"secret_shares": 1, "secret_threshold": 1}
        keys = self.call(Request("PUT", "sys/init", "", shares))
        self.token, self.unseal_key = keys["root_token"], keys["keys"][0]

    def join(self, leader: "Server") -> None:
        body = {
            "leader_api_addr": f"https://127.0.0.1:{leader.port}",
            "leader_ca_cert": (leader.folder / "cert.pem").read_text(),
        }
        self.call(Request("POST", "sys/storage/raft/join", "", body))
        self.token, self.unseal_key = leader.token, leader.unseal_key

    def unseal(self) -> None:
        self.call(Request("PUT", "sys/unseal", "", {"key": self.unseal_key}))
        self.wait_for("sys/mounts")

    @contextlib.contextmanager
    def writer(self) -> Iterator[Callable[..., Any]]:
        """Yields a function that writes its keyword arguments to a path, with the root token."""
        with self.connect() as connection:
            yield lambda path, /, **body: connection.call(
                Request("POST", path, self.token, body)
            )


def configure(folder: Path, storage: str, settings: str) -> int:
    """Writes a certificate and `server.hcl`, and returns the port of the API."""
    certificate = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365"
        " -subj /CN=localhost -addext subjectAltName=DNS:localhost,IP:127.0.0.1 -keyout key.pem -out cert.pem"
    )
    subprocess.run(certificate.split(), cwd=folder, check=True, capture_output=True)
    loopback = ("127.0.0.1", 0)
    with socket.create_server(loopback) as api, socket.create_server(loopback) as peers:
        port, cluster_port = api.getsockname()[1], peers.getsockname()[1]
    (folder / "data").mkdir()
    # Instrumented servers are slow, and must not lose their leadership.
    raft = f'path = "{folder}/data"\nnode_id = "{port}"\nperformance_multiplier = 5'
    (folder / "server.hcl").write_text(f"""
        storage "{storage}" {{
          {raft if storage == "raft" else ""}
        }}
        listener "tcp" {{
          address = "127.0.0.1:{port}"
          cluster_address = "127.0.0.1:{cluster_port}"
          tls_cert_file = "{folder}/cert.pem"
          tls_key_file = "{folder}/key.pem"
        }}
        api_addr = "https://127.0.0.1:{port}"
        cluster_addr = "https://127.0.0.1:{cluster_port}"
        disable_mlock = true
        log_level = "warn"
        {settings}
    """)
    return int(port)


@contextlib.contextmanager
def start(
    command: Sequence[str],
    folder: Path,
    storage: str = "raft",
    settings: str = "",
    leader: Server | None = None,
) -> Iterator[Server]:
    """Yields an unsealed server, and then kills it. `command` ends with the binary."""
    port = configure(folder, storage, settings)
    tls = ssl.create_default_context(cafile=folder / "cert.pem")
    log = folder / "server.log"
    with log.open("wb") as output:
        process = subprocess.Popen(
            [*command, "server", f"-config={folder}/server.hcl"],
            stdout=output,
            stderr=output,
            env={"PATH": os.environ["PATH"], "HOME": str(folder)},
        )
    try:
        server = Server(process, port, tls, folder)
        server.wait_for("sys/seal-status")
        if leader:
            server.join(leader)
        else:
            server.initialize()
        server.unseal()
        yield server
    except (OSError, Failure, subprocess.SubprocessError) as error:
        ending = log.read_text(errors="replace")[-2000:]
        raise Failure(f"{error}\nThe log of the server ends with:\n{ending}") from error
    finally:
        process.kill()
        process.wait()
