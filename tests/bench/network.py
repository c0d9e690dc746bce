"""The network of the availability benchmark: relays, name servers and a KMS, which can all be slow.

Ports and addresses are fixed, because each cluster has its own network namespace.
"""

import asyncio
import contextlib
import json
import re
import socket
import struct
import time
from asyncio import StreamReader, StreamWriter
from collections.abc import Coroutine
from typing import Any

LOOPBACK = "127.0.0.1"
NAME_SERVERS = ("127.0.0.53", "127.0.0.54")
KMS_PORT = 8100
CHUNK_BYTES = 16 * 1024
# A sender blocks when a connection has this many chunks in flight, as with a full TCP window.
CHUNKS_MAX = 256


class Network:
    """The state of the network, which may change at any time. Times are in seconds."""

    def __init__(self) -> None:
        self.round_trip = 0.0
        self.kms_time = 0.0
        # All relays share this bandwidth.
        self.bytes_per_second: int | None = None
        self.silent_name_server: str | None = None
        self.busy_until = 0.0
        # The event loop keeps only weak references to tasks.
        self.tasks: list[asyncio.Task[None]] = []

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        self.tasks.append(asyncio.create_task(work))

    async def start(self) -> None:
        await asyncio.start_server(self.serve_kms, LOOPBACK, KMS_PORT)
        for address in NAME_SERVERS:
            self.spawn(self.serve_names(address))

    async def relay(self, port: int) -> str:
        """Starts a relay to a port, and returns its address with a host name."""
        await asyncio.start_server(
            lambda reader, writer: self.spawn(self.connect(reader, writer, port)),
            LOOPBACK,
            port + 10_000,
        )
        return f"host-{port}.bench.test:{port + 10_000}"

    async def connect(
        self, reader: StreamReader, writer: StreamWriter, port: int
    ) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError):
            # This stands for the TCP handshake, which the kernel has completed at once.
            await asyncio.sleep(self.round_trip)
            responses, requests = await asyncio.open_connection(LOOPBACK, port)
            await asyncio.gather(
                self.forward(reader, requests), self.forward(responses, writer)
            )

    async def forward(self, reader: StreamReader, writer: StreamWriter) -> None:
        in_flight: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(CHUNKS_MAX)

        async def receive() -> None:
            with contextlib.suppress(OSError):
                while chunk := await reader.read(CHUNK_BYTES):
                    await self.use_bandwidth(len(chunk))
                    await in_flight.put((time.monotonic() + self.round_trip / 2, chunk))
            await in_flight.put((time.monotonic() + self.round_trip / 2, b""))

        receiver = asyncio.create_task(receive())
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while True:
                arrival, chunk = await in_flight.get()
                await asyncio.sleep(arrival - time.monotonic())
                if not chunk:
                    break
                writer.write(chunk)
                await writer.drain()
        receiver.cancel()

    async def use_bandwidth(self, size: int) -> None:
        if self.bytes_per_second:
            now = time.monotonic()
            self.busy_until = max(self.busy_until, now) + size / self.bytes_per_second
            await asyncio.sleep(self.busy_until - now)

    async def serve_names(self, address: str) -> None:
        with socket.socket(type=socket.SOCK_DGRAM) as server:
            server.bind((address, 53))
            server.setblocking(False)
            while True:
                query, client = await asyncio.get_running_loop().sock_recvfrom(
                    server, 512
                )
                if address != self.silent_name_server:
                    server.sendto(resolve(query), client)

    async def serve_kms(self, reader: StreamReader, writer: StreamWriter) -> None:
        """Answers like a transit engine, but encrypts nothing."""
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
            head = await reader.readuntil(b"\r\n\r\n")
            length = re.findall(rb"(?i)content-length: (\d+)", head)[0]
            request = json.loads(await reader.readexactly(int(length)))
            if "plaintext" in request:
                data = {"ciphertext": f"vault:v1:{request['plaintext']}"}
            else:
                data = {"plaintext": request["ciphertext"].removeprefix("vault:v1:")}

            await asyncio.sleep(self.kms_time)
            body = json.dumps({"data": data})
            headers = f"Connection: close\r\nContent-Length: {len(body)}"
            writer.write(f"HTTP/1.1 200 OK\r\n{headers}\r\n\r\n{body}".encode())


def resolve(query: bytes) -> bytes:
    """Returns the response to a DNS query. Each name has only an A record, with the loopback address."""
    question = query[12 : query.index(0, 12) + 5]
    answers = int(question.endswith(b"\0\1\0\1"))
    header = query[:2] + struct.pack("!5H", 0x8580, 1, answers, 0, 0)
    record = struct.pack("!3HIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(LOOPBACK)
    return header + question + record * answers
