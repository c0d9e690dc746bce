"""Finds the values in a response that later calls can use."""

import base64
import hmac
import time
from collections.abc import Iterator
from urllib.parse import parse_qsl, urlsplit

from .connection import Json


def one_time_code(key: dict[str, str], periods_ahead: int) -> str:
    """Returns the code of RFC 6238 for the parameters of an `otpauth` URL."""
    secret = base64.b32decode(key["secret"] + "=" * (-len(key["secret"]) % 8))
    counter = int(time.time()) // int(key["period"]) + periods_ahead
    digest = hmac.digest(secret, counter.to_bytes(8), key["algorithm"].lower())
    number = int.from_bytes(digest[digest[-1] % 16 :][:4]) % 2**31
    return f"{number:010}"[-int(key["digits"]) :]


def texts(members: dict[str, Json], prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yields each text with a name such as `data.id`, and what a client derives from a URL."""
    for key, value in sorted(members.items()):
        name = prefix + key
        if isinstance(value, dict) and name in ("data", "auth", "auth.mfa_requirement", "wrap_info"):
            yield from texts(value, f"{name}.")
        elif isinstance(value, str) and value and name != "request_id":
            yield name, value
            if name == "data.auth_url":
                yield from texts(dict(parse_qsl(urlsplit(value).query)), f"{name}.")
            elif value.startswith("otpauth:"):
                query = dict(parse_qsl(urlsplit(value).query))
                yield f"{name}.code", one_time_code(query, 0)
                yield f"{name}.next_code", one_time_code(query, 1)
