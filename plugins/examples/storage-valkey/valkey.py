"""A small client of Valkey: one connection that meets deadlines and reports errors as the contracts require.

The code uses plain sockets. With `tls = true` in the grant, the server encrypts them.
"""

import encodings.idna  # noqa: F401  `socket` needs this module, and a component cannot import it later.
import socket
import time
from typing import Any, NoReturn

from componentize_py_types import Err
from wit_world.imports import log
from wit_world.imports.types import Error, ErrorKind

# Error codes with which Valkey refuses a command before it changes anything.
REFUSALS = {
    "NOAUTH": ErrorKind.UNAUTHENTICATED,
    "WRONGPASS": ErrorKind.UNAUTHENTICATED,
    "NOPERM": ErrorKind.PERMISSION_DENIED,
    "OOM": ErrorKind.FULL,
    "LOADING": ErrorKind.UNAVAILABLE,
    "BUSY": ErrorKind.UNAVAILABLE,
}
# With other values, Valkey can lose an acknowledged write.
REQUIRED_CONFIG = {
    "appendonly": "yes",
    "appendfsync": "always",
    "no-appendfsync-on-rewrite": "no",
    "maxmemory-policy": "noeviction",
}

Argument = bytes | str | int


class ErrorReply(Exception):
    """An error that Valkey has sent. Its first word is the code."""


def fail(kind: ErrorKind, message: str, maybe_applied: bool = False, failed_check: int | None = None) -> NoReturn:
    """Ends the call with an error for the server."""
    retryable = kind in (ErrorKind.UNAVAILABLE, ErrorKind.TIMEOUT)
    raise Err(Error(kind, message, retryable, maybe_applied, failed_check))


class Connection:
    """A connection that speaks RESP 2, the protocol of Valkey. `deadline` is a value of `time.monotonic`."""

    def __init__(self, address: tuple[str, int], deadline: float) -> None:
        self.deadline = deadline
        self.received = bytearray()
        self.socket = socket.create_connection(address, self.time_left())

    def time_left(self) -> float:
        left = self.deadline - time.monotonic()
        if left <= 0:
            raise TimeoutError
        return left

    def is_usable(self) -> bool:
        """Reports whether the idle connection is still open. A write to a closed one would have an unknown result."""
        self.socket.setblocking(False)
        try:
            self.socket.recv(1)
        except OSError as error:
            return isinstance(error, BlockingIOError)
        return False

    def request(self, *arguments: Argument) -> Any:
        """Sends a command and returns its reply: bytes, a number, `None`, or a list of these."""
        words = [word if isinstance(word, bytes) else str(word).encode() for word in arguments]
        message = b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)
        self.socket.settimeout(self.time_left())
        self.socket.sendall(message)
        return self.read_reply()

    def read_reply(self) -> Any:
        while (end := self.received.find(b"\r\n")) < 0:
            self.receive()
        line = self.read_line(end)
        match line[:1], line[1:]:
            case b"+", text:
                return text
            case b"-", text:
                # The error for an unknown command repeats its arguments, which can be secret.
                raise ErrorReply(text.decode(errors="replace").partition(", with args")[0])
            case b":", number:
                return int(number)
            case b"$", length:
                return None if length == b"-1" else self.read_line(int(length))
            case b"*", count:
                return [self.read_reply() for _ in range(int(count))]
        raise ConnectionError("the reply is not in the protocol of Valkey")

    def read_line(self, length: int) -> bytes:
        while len(self.received) < length + 2:
            self.receive()
        line = bytes(self.received[:length])
        del self.received[: length + 2]
        return line

    def receive(self) -> None:
        self.socket.settimeout(self.time_left())
        data = self.socket.recv(1 << 16)
        if not data:
            raise ConnectionError("the connection was closed")
        self.received += data


class Client:
    """Sends each command at most once, and connects again when necessary."""

    def __init__(self, address: tuple[str, int], password: str) -> None:
        self.address = address
        self.password = password
        self.connection: Connection | None = None

    def call(self, timeout_ms: int, *arguments: Argument, writes: bool = False) -> Any:
        """Runs a command. If it `writes`, an error says whether the command may have run."""
        maybe_applied = False
        try:
            connection = self.connect(time.monotonic() + timeout_ms / 1000)
            maybe_applied = writes
            return connection.request(*arguments)
        except ErrorReply as reply:
            code = str(reply).partition(" ")[0]
            kind, message = REFUSALS.get(code, ErrorKind.UNAVAILABLE), f"valkey refused the request: {reply}"
            maybe_applied = maybe_applied and code not in REFUSALS
        except TimeoutError:
            kind, message = ErrorKind.TIMEOUT, "valkey did not answer before the deadline"
        except OSError as error:
            kind, message = ErrorKind.UNAVAILABLE, f"cannot reach valkey at {self.address[0]}: {error}"
        # On this connection, the next call could take a late reply for its own.
        self.close()
        fail(kind, message, maybe_applied)

    def connect(self, deadline: float) -> Connection:
        if self.connection and self.connection.is_usable():
            self.connection.deadline = deadline
            return self.connection
        self.close()
        self.connection = Connection(self.address, deadline)
        if self.password:
            self.connection.request("AUTH", self.password)
        # Valkey may have been restarted with another configuration, so each connection checks it.
        about = self.connection.request("HELLO", 2)
        if about[about.index(b"role") + 1] == b"replica":
            self.close()
            fail(ErrorKind.UNAVAILABLE, "valkey is a replica, whose data can be outdated; use its primary")
        if changes := unsafe_config(self.connection):
            self.close()
            fail(ErrorKind.UNAVAILABLE, f"valkey can lose data; set in its configuration: {', '.join(changes)}")
        return self.connection

    def close(self) -> None:
        if self.connection:
            self.connection.socket.close()
            self.connection = None


def unsafe_config(connection: Connection) -> list[str]:
    """Returns the required settings that Valkey lacks. Only warns if Valkey does not show its configuration."""
    required = {name: f"{name} {value}" for name, value in REQUIRED_CONFIG.items()}
    try:
        reply = [word.decode() for word in connection.request("CONFIG", "GET", *REQUIRED_CONFIG)]
    except ErrorReply as error:
        if not str(error).startswith(("NOPERM", "ERR unknown command")):
            raise
        advice = f"cannot read the configuration of valkey; it can lose data without: {', '.join(required.values())}"
        log.emit(log.Level.WARN, advice, [])
        return []
    found = dict(zip(reply[::2], reply[1::2]))
    return [required[name] for name, value in REQUIRED_CONFIG.items() if found.get(name) != value]
