"""Reads certificates of X.509 and SSH, CRLs and JWTs. Many fields of a request show their effect only there."""

import base64
import io
import json
import re
from collections.abc import Iterator
from datetime import UTC, datetime

from .connection import Json

CONSTRUCTED = 0x20
INTEGER, OCTET_STRING, IDENTIFIER, SEQUENCE = 2, 4, 6, 0x30
# By their encoded identifiers. Other extensions, such as those with key IDs, are random.
EXTENSIONS = {
    "551d0f": "key_usage",
    "551d11": "alt_names",
    "551d13": "basic_constraints",
    "551d1e": "name_constraints",
    "551d1f": "crl_distribution_points",
    "551d20": "policies",
    "551d25": "ext_key_usage",
    "2b06010505070101": "authority_info",
}


def elements(der: bytes) -> Iterator[tuple[int, bytes]]:
    """Yields the tag and the content of each element."""
    stream = io.BytesIO(der)
    while head := stream.read(2):
        size = head[1] if head[1] < 0x80 else int.from_bytes(stream.read(head[1] - 0x80))
        yield head[0], stream.read(size)


def leaves(der: bytes) -> list[str]:
    """Returns the innermost values in sorted order, as text if they are printable."""
    found = []
    for tag, content in elements(der):
        if tag & CONSTRUCTED:
            found += leaves(content)
        else:
            found.append(content.decode() if re.fullmatch(b"[ -~]*", content) else content.hex())
    return sorted(found)


def of_x509(der: bytes) -> dict[str, Json]:
    signed = next(elements(next(elements(der))[1]))[1]
    if signed[0] == INTEGER:
        # Only a CRL has no tag around its version. Its entries follow the algorithm and the issuer.
        lists = [content for tag, content in elements(signed) if tag == SEQUENCE][2:]
        return {"revoked": sum(1 for it in lists for _ in elements(it))}
    _, _, algorithm, issuer, validity, subject, key, extensions = (content for _, content in elements(signed))
    facts: dict[str, Json] = {"algorithm": leaves(algorithm), "issuer": leaves(issuer), "subject": leaves(subject)}
    facts["key_type"] = leaves(next(elements(key))[1])
    for name, (_, time) in zip(("not_before", "not_after"), elements(validity), strict=True):
        facts[name] = datetime.strptime(time[-13:].decode(), "%y%m%d%H%M%SZ").replace(tzinfo=UTC).isoformat()
    members = [dict(elements(it)) for _, it in elements(next(elements(extensions))[1])]
    values = {it[IDENTIFIER].hex(): it[OCTET_STRING] for it in members}
    return facts | {name: leaves(values.get(identifier, b"")) for identifier, name in EXTENSIONS.items()}


def of_ssh(encoded: bytes) -> dict[str, Json]:
    stream = io.BytesIO(encoded)

    def number(size: int) -> int:
        return int.from_bytes(stream.read(size))

    def string() -> str:
        return stream.read(number(4)).decode("latin1")

    key_type = string()
    # The nonce, the parts of the key and the serial number are random.
    for _ in range(2 if "ed25519" in key_type else 3):
        string()
    number(8)
    facts: dict[str, Json] = {"key_type": key_type, "type": number(4), "key_id": re.sub("[0-9a-f]{64}", "", string())}
    facts |= {"principals": sorted(re.findall("[ -~]+", string())), "not_before": number(8), "not_after": number(8)}
    return facts | {"critical_options": string(), "extensions": string()}


def read(text: str) -> dict[str, Json] | None:
    """Returns the content of a certificate without its random parts, or None for another text."""
    if text.startswith(("-----BEGIN CERTIFICATE-----", "-----BEGIN X509 CRL-----")):
        return of_x509(base64.b64decode(text.split("-----")[2])) | {"format": "pem"}
    if text.startswith("MI"):
        return of_x509(base64.b64decode(text)) | {"format": "der"}
    if "-cert-v01@openssh.com " in text:
        return of_ssh(base64.b64decode(text.split()[1]))
    if text.startswith("eyJ"):
        return dict(json.loads(base64.urlsafe_b64decode(text.split(".")[1] + "==")))
    return None
