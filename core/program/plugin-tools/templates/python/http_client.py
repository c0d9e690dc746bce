"""A small HTTP client. The server opens the connections, with TLS, to the origins that the plugin's stanza grants."""

from urllib.parse import urlsplit

from componentize_py_types import Err
from wit_world.imports import http_types as http
from wit_world.imports import outgoing_handler
from wit_world.imports.streams import StreamError_Closed
from wit_world.imports.types import Error, ErrorKind

# Number of bytes that a stream accepts per call.
CHUNK_BYTES = 4096
# Beginnings of the names of errors that occur before the request is sent.
NOT_CONNECTED = ("Dns", "Destination", "ConnectionRefused", "ConnectionTimeout", "TlsCertificate")


def request(method, url, headers, body=b""):
    """Returns the status and the body of the response. Redirects are not followed.

    Raises an error of the plugin contract. The server ends a request that takes longer than the call it belongs to."""
    try:
        with send(method, url, headers, body) as response:
            return response.status(), receive(response)
    except Err as error:
        raise contract_error(error.value) from None


def send(method, url, headers, body):
    parts = urlsplit(url)
    fields = http.Fields.from_list([(name, value.encode()) for name, value in headers.items()])
    outgoing = http.OutgoingRequest(fields)
    outgoing.set_method(http.Method_Other(method))
    outgoing.set_scheme(http.Scheme_Https() if parts.scheme == "https" else http.Scheme_Http())
    outgoing.set_authority(parts.netloc)
    outgoing.set_path_with_query((parts.path or "/") + (f"?{parts.query}" if parts.query else ""))
    content = outgoing.body()
    with outgoing_handler.handle(outgoing, None) as future:
        with content.write() as stream:
            for start in range(0, len(body), CHUNK_BYTES):
                stream.blocking_write_and_flush(body[start : start + CHUNK_BYTES])
        http.OutgoingBody.finish(content, None)
        with future.subscribe() as done:
            done.block()
        response = future.get().value
    if isinstance(response, Err):
        raise response
    return response.value


def receive(response):
    chunks = []
    with response.consume() as content, content.stream() as stream:
        while True:
            try:
                chunks.append(stream.blocking_read(CHUNK_BYTES))
            except Err as end:
                if isinstance(end.value, StreamError_Closed):
                    return b"".join(chunks)
                raise


def contract_error(why):
    if isinstance(why, http.ErrorCode_HttpRequestDenied):
        message = 'the server does not grant this request; see the grant "http" of the plugin'
        return Err(Error(ErrorKind.PERMISSION_DENIED, message, False, False, None))
    if isinstance(why, (http.ErrorCode_HttpResponseTimeout, http.ErrorCode_ConnectionReadTimeout)):
        return Err(Error(ErrorKind.TIMEOUT, "the service did not answer in time", True, True, None))
    name = type(why).__name__.removeprefix("ErrorCode_")
    maybe_applied = not name.startswith(NOT_CONNECTED)
    return Err(Error(ErrorKind.UNAVAILABLE, f"the service cannot be reached: {name}", True, maybe_applied, None))
