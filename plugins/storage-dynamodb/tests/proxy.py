"""Runs moto's DynamoDB behind a proxy that adds what moto lacks. Prints the port, and stops when standard input is closed.

usage: proxy.py [CERTIFICATE KEY]

The proxy follows AWS's documentation:

- It checks signatures, the limits of requests, and permissions. The access key `server` has the policy in the manual.
- A transaction locks its items, and then changes them one by one. GetItem, Query and Scan can see a part of it. Other
  transactions and writes are refused while they share an item with it.
- A repeated transaction with the same token is confirmed, but not applied again.
- A new table is not ready at once, and a read that is not consistent is refused.
- The first request of each action and access key is throttled. The faults and the counts below leave it out.

Tests send these requests, which need no signature:

  POST /call/ACTION   calls an action of DynamoDB
  POST /faults        replaces the list of faults; each is {"action", "fault", "skip": 0, "times": 1, "every": 1}
  POST /held          returns when a fault holds a request
  POST /release       removes all faults, and lets the held requests continue
  POST /counts        returns the number of signed requests of each action since the last such call

The faults are `throttle`, `error` (status 500 without an effect), `lose` (status 500 after the effect), `forget` (like `lose`,
and the tokens are lost), `hold` (before the effect), and `stall` (a transaction stops after it has changed the `first` or the `last` so many of its items).
"""

import hmac
import json
import random
import re
import ssl
import sys
import threading
import time
from base64 import b64decode
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from moto.core.request import Request
from moto.dynamodb.comparisons import get_filter_expression
from moto.dynamodb.exceptions import (
    MockValidationException,
    TransactionCanceledException,
)
from moto.dynamodb.models import DynamoDBBackend
from moto.dynamodb.responses import DynamoHandler

Json = dict[str, Any]
Reply = tuple[int, bytes]

REGION = "us-east-1"
SECRET_KEY = "test-secret-key-52ce"
MANUAL = Path(__file__).parents[3] / "docs/reference/storage/dynamodb.md"
# The actions that each access key may call. `None` permits all.
POLICIES = {
    "admin": None,
    "reader": {"GetItem", "Scan"},
    "server": set(re.findall(r'"dynamodb:(\w+)"', MANUAL.read_text())),
}
POLICIES["vault"] = POLICIES["server"] - {"ConditionCheckItem"}
PERMISSIONS = {"Get": "GetItem", "Put": "PutItem", "Delete": "DeleteItem", "ConditionCheck": "ConditionCheckItem"}

# moto is not safe for threads. A request releases this lock only where DynamoDB is not atomic.
LOCK = threading.Condition()
LOCKED_ITEMS: set[str] = set()
# The request of each running or applied transaction, and whether it is complete.
TOKENS: dict[str, tuple[int, bool]] = {}
NEW_TABLES: set[str] = set()
THROTTLED: set[tuple[str, str]] = set()
FAULTS: list[Json] = []
COUNTS: Counter[str] = Counter()
HELD: list[threading.Event] = []
CURRENT = threading.local()


class Refusal(Exception):
    """An error response of DynamoDB."""

    def __init__(self, code: str, message: str, status: int = 400, **members: Any) -> None:
        body = {"__type": f"com.amazonaws.dynamodb.v20120810#{code}", "message": message, **members}
        self.reply = status, json.dumps(body).encode()


def require(holds: bool, message: str) -> None:
    if not holds:
        raise Refusal("ValidationException", message)


def cancelled(codes: list[str]) -> Refusal:
    reasons = [{"Code": code} for code in codes]
    return Refusal("TransactionCanceledException", "Transaction cancelled", CancellationReasons=reasons)


@contextmanager
def unlocked() -> Iterator[None]:
    LOCK.release()
    try:
        yield
    finally:
        LOCK.acquire()


def hold() -> None:
    HELD.append(event := threading.Event())
    LOCK.notify_all()
    with unlocked():
        event.wait()


def actions(body: Json) -> list[tuple[str, Json]]:
    return [next(iter(action.items())) for action in body.get("TransactItems", [])]


def primary_key(request: Json) -> Json:
    item = request.get("Key") or request["Item"]
    return {name: item.get(name) for name in ("Path", "Key")}


def identity(request: Json) -> str:
    return repr([request["TableName"], primary_key(request)])


def size(attribute: Json) -> int:
    ((kind, value),) = attribute.items()
    if kind == "L":
        return 3 + sum(1 + size(element) for element in value)
    return len(b64decode(value) if kind == "B" else str(value).encode())


def check_limits(action: str, body: Json) -> None:
    parts = [part for _, part in actions(body)]
    if action.startswith("Transact"):
        require(1 <= len(parts) <= 100, "a transaction has 1 to 100 items")
        require(len(set(map(identity, parts))) == len(parts), "a transaction includes an item twice")
        require(1 <= len(body.get("ClientRequestToken", "-")) <= 36, "a token has 1 to 36 characters")
    total = 0
    for part in parts or [body]:
        item = part.get("Key") or part.get("Item") or {}
        item_size = sum(len(name) + size(value) for name, value in item.items())
        total += item_size
        require(item_size <= 400 << 10, "an item has at most 400 KB")
        require("Key" not in item or 1 <= size(item["Key"]) <= 1024, "a sort key has 1 to 1024 bytes")
    require(total <= 4 << 20, "a transaction has at most 4 MB")
    if action == "Query" and (values := body.get("ExpressionAttributeValues")):
        require(all(1 <= size(value) <= 1024 for value in values.values()), "a key has 1 to 1024 bytes")
        bounds = [values[name]["S"].encode() for name in (":from", ":to") if name in values]
        require(bounds == sorted(bounds), "the lower bound exceeds the upper bound")
    if action in ("GetItem", "Query", "Scan"):
        require(body.get("ConsistentRead", False), "this read could return old data")


def transact(backend: DynamoDBBackend, transact_items: list[Json]) -> None:
    """Replaces moto's transaction, which is isolated from reads and copies the whole table."""
    parts = actions({"TransactItems": transact_items})
    # The documentation does not say whether deleted items count. This is the stricter reading.
    deleted = [backend.get_item(part["TableName"], part["Key"]) for kind, part in parts if kind == "Delete"]
    if sum(item.size() for item in deleted if item) > 4 << 20:
        raise MockValidationException("a transaction has at most 4 MB")
    reasons = []
    for _, part in parts:
        expression = [part.get(name) for name in ("ConditionExpression", "ExpressionAttributeNames", "ExpressionAttributeValues")]
        holds = get_filter_expression(*expression).expr(backend.get_item(part["TableName"], primary_key(part)))
        is_locked = identity(part) in LOCKED_ITEMS
        reasons.append("TransactionConflict" if is_locked else None if holds else "ConditionalCheckFailed")
    if any(reasons):
        raise TransactionCanceledException([(reason, reason, None) for reason in reasons])
    LOCKED_ITEMS.update(identity(part) for _, part in parts)
    fault, order = CURRENT.fault, random.sample(parts, len(parts))
    if (stall := fault.get("first", fault.get("last"))) is not None:
        order = parts if "first" in fault else parts[::-1]
    pause = random.randrange(len(parts))
    for number, (kind, part) in enumerate(order):
        if number == stall:
            hold()
        elif number == pause:
            with unlocked():
                time.sleep(0.0005)
        if kind == "Put":
            backend.put_item(part["TableName"], part["Item"])
        elif kind == "Delete":
            backend.delete_item(part["TableName"], part["Key"])
        LOCKED_ITEMS.remove(identity(part))


def call_moto(action: str, text: bytes) -> Reply:
    headers = {"X-Amz-Target": f"DynamoDB_20120810.{action}", "Content-Type": "application/x-amz-json-1.0"}
    request = Request.from_values(method="POST", base_url=f"https://dynamodb.{REGION}.amazonaws.com", headers=headers, data=text)
    status, _, body = DynamoHandler.dispatch(request)
    return status, body if isinstance(body, bytes) else body.encode()


def call_once(token: str, text: bytes) -> Reply:
    """Runs a transaction, unless one with this token has run."""
    if token in TOKENS:
        request, is_complete = TOKENS[token]
        if request != hash(text):
            raise Refusal("IdempotentParameterMismatchException", "the token belongs to another request")
        if not is_complete:
            raise Refusal("TransactionInProgressException", "the transaction is in progress")
        return 200, b"{}"
    TOKENS[token] = hash(text), False
    reply = call_moto("TransactWriteItems", text)
    del TOKENS[token]
    if reply[0] == 200:
        TOKENS[token] = hash(text), True
    return reply


def call(action: str, body: Json, text: bytes) -> Reply:
    check_limits(action, body)
    if action == "TransactWriteItems":
        return call_once(body["ClientRequestToken"], text)
    if action == "TransactGetItems":
        codes = ["TransactionConflict" if identity(part) in LOCKED_ITEMS else "None" for _, part in actions(body)]
        if "TransactionConflict" in codes:
            raise cancelled(codes)
    if action in ("PutItem", "UpdateItem", "DeleteItem") and identity(body) in LOCKED_ITEMS:
        raise Refusal("TransactionConflictException", "Transaction is ongoing for the item")
    status, reply = call_moto(action, text)
    if action == "TransactGetItems" and status == 200:
        items = [found.get("Item", {}) for found in json.loads(reply)["Responses"]]
        require(sum(size(value) for item in items for value in item.values()) <= 4 << 20, "a transaction has at most 4 MB")
    return status, reply


def take_fault(action: str) -> Json:
    for fault in FAULTS:
        if fault["action"] == action and fault.get("times", 1) > 0:
            fault["skip"] = fault.get("skip", 0) - 1
            if fault["skip"] < 0:
                fault.update(times=fault.get("times", 1) - 1, skip=fault.get("every", 1) - 1)
                return fault
    return {}


def call_signed(action: str, body: Json, text: bytes, access_key: str) -> Reply:
    if (action, access_key) not in THROTTLED:
        THROTTLED.add((action, access_key))
        raise Refusal("ThrottlingException", "Rate of requests exceeds the allowed throughput")
    COUNTS[action] += 1
    for needed in [PERMISSIONS[kind] for kind, _ in actions(body)] or [action]:
        if (policy := POLICIES[access_key]) is not None and needed not in policy:
            raise Refusal("AccessDeniedException", f"{access_key} is not authorized to perform: dynamodb:{needed}")
    CURRENT.fault = take_fault(action)
    fault, table = CURRENT.fault.get("fault"), body.get("TableName", "")
    if fault == "throttle" and actions(body):
        raise cancelled(["None"] * (len(actions(body)) - 1) + ["ThrottlingError"])
    if fault == "throttle":
        raise Refusal("ProvisionedThroughputExceededException", "The level of provisioned throughput was exceeded")
    if fault == "hold":
        hold()
    if table in NEW_TABLES and action == "DescribeTable":
        NEW_TABLES.remove(table)
        return 200, json.dumps({"Table": {"TableStatus": "CREATING"}}).encode()
    if table in NEW_TABLES and action != "CreateTable":
        raise Refusal("ResourceNotFoundException", "Requested resource not found")
    reply = (500, b"") if fault == "error" else call(action, body, text)
    if action == "CreateTable" and reply[0] == 200 and access_key != "admin":
        NEW_TABLES.add(table)
    if fault == "forget":
        TOKENS.clear()
    if fault in ("error", "lose", "forget"):
        raise Refusal("InternalServerError", "Internal server error", 500)
    return reply


def control(path: str, body: Any, text: bytes) -> Reply:
    result = {}
    if path.startswith("/call/"):
        return call_moto(path.removeprefix("/call/"), text)
    if path == "/faults":
        FAULTS[:] = body
    elif path == "/held":
        LOCK.wait_for(lambda: HELD)
    elif path == "/release":
        FAULTS.clear()
        while HELD:
            HELD.pop().set()
    elif path == "/counts":
        result = dict(COUNTS)
        COUNTS.clear()
    return 200, json.dumps(result).encode()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    # A response leaves in one piece.
    wbufsize = -1

    def do_POST(self) -> None:
        length = int(self.headers.get("Content-Length", -1))
        if length < 0 or len(text := self.rfile.read(length)) < length:
            self.close_connection = True
            return
        try:
            with LOCK:
                if self.path == "/":
                    action = self.headers["X-Amz-Target"].removeprefix("DynamoDB_20120810.")
                    status, reply = call_signed(action, json.loads(text), text, self.access_key(text))
                else:
                    status, reply = control(self.path, json.loads(text), text)
        except Refusal as refusal:
            status, reply = refusal.reply
        self.send_response_only(status)
        self.send_header("Content-Type", "application/x-amz-json-1.0")
        self.send_header("Content-Length", str(len(reply)))
        self.end_headers()
        self.wfile.write(reply)

    def log_message(self, *arguments: Any) -> None:
        """Prints nothing about the requests that tests cut off."""

    def access_key(self, text: bytes) -> str:
        """Checks the signature with botocore, and returns the ID of its access key."""
        found = re.search(r"Credential=(\w+)/.*SignedHeaders=(.*), *Signature=(\w+)", self.headers.get("Authorization", ""))
        if not found or found[1] not in POLICIES:
            raise Refusal("UnrecognizedClientException", "The security token included in the request is invalid.")
        request = AWSRequest("POST", "http://unused/", {name: self.headers[name] for name in found[2].split(";")}, text)
        request.context["timestamp"] = self.headers["X-Amz-Date"]
        signer = SigV4Auth(Credentials(found[1], SECRET_KEY), "dynamodb", REGION)
        signed = signer.string_to_sign(request, signer.canonical_request(request))
        if not hmac.compare_digest(signer.signature(signed, request), found[3]):
            raise Refusal("InvalidSignatureException", "The request signature does not match.")
        return found[1]


class Server(ThreadingHTTPServer):
    request_queue_size = 256

    def handle_error(self, request: Any, client_address: Any) -> None:
        # Tests break connections on purpose.
        if not isinstance(sys.exception(), OSError):
            super().handle_error(request, client_address)


DynamoDBBackend.transact_write_items = transact
# The first call loads moto's description of the API.
call_moto("ListTables", b"{}")
server = Server(("127.0.0.1", 0), Handler)
if len(sys.argv) > 1:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*sys.argv[1:])
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
threading.Thread(target=server.serve_forever, daemon=True).start()
print(server.server_address[1], flush=True)
sys.stdin.read()
