"""An HTTP client that keeps its connection, and sends a path exactly as it is given.

`http.client` needs more processor time for a request than Vault does.
"""

import io
import json
import socket
from dataclasses import dataclass
from typing import Any

Json = Any
TIMEOUT_SECONDS = 120


class SetupError(Exception):
    """A step has failed without which nothing can be compared."""


@dataclass(frozen=True)
class Response:
    # Zero if the connection has failed.
    status: int
    body: dict[str, Json]

    @property
    def ok(self) -> bool:
        return 200 <= self.status < 300

    @property
    def data(self) -> dict[str, Json]:
        return self.body.get("data") or {}

    @property
    def error(self) -> str:
        # The OIDC provider has the error format of OAuth.
        errors = self.body.get("errors") or [self.body.get("error_description") or self.data.get("error") or ""]
        text = " ".join(" ".join(errors).split())
        return f"{self.status} {text.removeprefix('1 error occurred: * ')}".strip()


class Connection:
    def __init__(self, port: int) -> None:
        self.port = port
        self.stream: io.BufferedRWPair | None = None

    def request(self, method: str, path: str, token: str, body: Json = None, headers: str = "") -> Response:
        content = b"" if body is None else json.dumps(body).encode()
        media_type = "merge-patch+json" if method == "PATCH" else "json"
        headers += f"X-Vault-Token: {token}\r\n" if token else ""
        head = (
            f"{method} /v1/{path} HTTP/1.1\r\nHost: 127.0.0.1\r\n{headers}"
            f"Content-Type: application/{media_type}\r\nContent-Length: {len(content)}\r\n\r\n"
        )
        try:
            if self.stream is None:
                with socket.create_connection(("127.0.0.1", self.port), TIMEOUT_SECONDS) as connected:
                    self.stream = connected.makefile("rwb")
            self.stream.write(head.encode() + content)
            self.stream.flush()
            return self.receive(self.stream)
        except OSError as error:
            self.stream = None
            return Response(0, {"errors": [str(error)]})

    def receive(self, stream: io.BufferedRWPair) -> Response:
        first = stream.readline()
        if not first:
            raise ConnectionError("the server has closed the connection")
        headers = {}
        while line := stream.readline().strip():
            name, _, value = line.lower().partition(b": ")
            headers[name] = value
        content = stream.read(int(headers.get(b"content-length", 0)))
        if b"transfer-encoding" in headers:
            while size := int(stream.readline(), 16):
                content += stream.read(size + 2)[:-2]
            stream.readline()
        if headers.get(b"connection") == b"close":
            self.stream = None
        status = int(first.split()[1])
        if content.startswith(b"{"):
            return Response(status, json.loads(content))
        if not content:
            return Response(status, {})
        return Response(status, {"raw": content.decode() if content.isascii() else content.hex()})
