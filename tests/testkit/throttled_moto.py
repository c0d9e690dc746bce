"""Serves moto's KMS, STS and EC2 with throttling and lag.

The first call of each action is throttled, and the next list of instances is empty. So the faults
do not depend on the speed of the machine. They spare boto3, with which the tests prepare their data.
"""

import io
import logging
import threading
from collections import Counter
from collections.abc import Callable, Iterable
from typing import Any

from moto.moto_server.werkzeug_app import (
    DomainDispatcherApplication,
    MotoRequestHandler,
    create_backend_app,
)
from werkzeug.serving import make_server
from werkzeug.wrappers import Request, Response

MOTO = DomainDispatcherApplication(create_backend_app)
CALLS: Counter[str] = Counter()
LOCK = threading.Lock()


def faults(action: str) -> list[Response]:
    """Returns the responses to the first calls of an action."""
    if action.startswith("TrentService."):
        text = '{"__type": "ThrottlingException", "message": "Rate exceeded"}'
        return [Response(text, 400, content_type="application/x-amz-json-1.1")]
    if action == "DescribeInstances":
        return [
            Response("<Response><Errors><Error><Code>RequestLimitExceeded</Code></Error></Errors></Response>", 503),
            Response("<DescribeInstancesResponse><reservationSet/></DescribeInstancesResponse>"),
        ]
    return [Response("<ErrorResponse><Error><Code>Throttling</Code></Error></ErrorResponse>", 400)]


def application(environ: dict[str, Any], start: Callable[..., Any]) -> Iterable[bytes]:
    request = Request(environ, populate_request=False)
    environ["wsgi.input"] = io.BytesIO(request.get_data())
    action = request.headers.get("X-Amz-Target") or request.values.get("Action")
    if not action or request.user_agent.string.startswith("Boto3"):
        return MOTO(environ, start)
    with LOCK:
        left = faults(action)[CALLS[action] :]
        CALLS[action] += 1
    return (left[0] if left else MOTO)(environ, start)


def serve(is_ideal: bool = False) -> int:
    """Starts the server in a thread, and returns its port. An ideal server has no faults."""
    # By default, the server logs each request.
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    served = MOTO if is_ideal else application
    server = make_server("127.0.0.1", 0, served, threaded=True, request_handler=MotoRequestHandler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_port
