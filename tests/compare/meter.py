"""Counts the calls and bytes between a server and etcd."""

import contextlib
import socket
import subprocess
import threading
import time
from typing import NamedTuple

from .connection import TIMEOUT_SECONDS, SetupError
from .sandbox import FOLDER
from .servers import wait

ETCD = ("127.0.0.1", 2379)
# Sizes and frame types of HTTP/2. Each call of gRPC begins with one HEADERS frame.
PREFACE_BYTES, FRAME_HEAD_BYTES = 24, 9
DATA, HEADERS = 0, 1
# The time without a call after which the tasks of a request count as finished.
QUIET_SECONDS = 0.03


class Cost(NamedTuple):
    calls: int
    size: int

    def __str__(self) -> str:
        return f"{self.calls} calls and {self.size} bytes"


def start_etcd(program: str) -> None:
    def is_ready() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(ETCD) == 0

    url = "http://{}:{}".format(*ETCD)
    flags = [f"--listen-client-urls={url}", f"--advertise-client-urls={url}", "--log-level=error"]
    with (FOLDER / "etcd.log").open("w") as log:
        subprocess.Popen([program, *flags], env={}, cwd=FOLDER, stdout=log, stderr=log)
    wait("etcd", is_ready)


class Meter:
    """A relay to etcd for one server."""

    def __init__(self) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        self.lock = threading.Lock()
        self.cost = Cost(0, 0)
        self.last_frame = 0.0
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            server, etcd = self.listener.accept()[0], socket.create_connection(ETCD)
            for direction in ((server, etcd, True), (etcd, server, False)):
                threading.Thread(target=self.relay, args=direction, daemon=True).start()

    def relay(self, source: socket.socket, target: socket.socket, has_requests: bool) -> None:
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        unread = b""
        start = PREFACE_BYTES if has_requests else 0
        with contextlib.suppress(OSError):
            while received := source.recv(1 << 16):
                unread += received
                while len(unread) >= start + FRAME_HEAD_BYTES:
                    length, kind = int.from_bytes(unread[start : start + 3]), unread[start + 3]
                    self.add(has_requests and kind == HEADERS, length if kind == DATA else 0)
                    unread, start = unread[start + FRAME_HEAD_BYTES :], length
                target.sendall(received)

    def add(self, calls: int, size: int) -> None:
        with self.lock:
            self.cost = Cost(self.cost.calls + calls, self.cost.size + size)
            self.last_frame = time.monotonic()

    def take(self) -> Cost:
        """Waits until the server is quiet, and returns its cost since the last call."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while (rest := self.last_frame + QUIET_SECONDS - time.monotonic()) > 0:
            if time.monotonic() > deadline:
                raise SetupError(f"the server still calls etcd after {TIMEOUT_SECONDS} s")
            time.sleep(rest)
        with self.lock:
            cost, self.cost = self.cost, Cost(0, 0)
        return cost
