"""An example of a seal that encrypts secrets with a key of a KMS, over HTTP.

The KMS has the API of the transit engine of Vault and OpenBao. kms.py is a small one for development. For another
service, change `call_kms` and its callers."""

import base64
import json

from componentize_py_types import Err
from http_client import request
from seal_base import SealBase
from wit_world.exports import Provider as ProviderExport
from wit_world.exports.provider import Opened
from wit_world.exports.seal import Blob, SealStatus
from wit_world.imports.types import Error, ErrorKind

SECRET_BYTES_MAX = 64 << 10

# The error for each HTTP status of the KMS.
REFUSALS = {
    400: (ErrorKind.CORRUPT, "the KMS cannot decrypt this secret"),
    401: (ErrorKind.UNAUTHENTICATED, 'the KMS does not accept the token; see "token"'),
    403: (ErrorKind.PERMISSION_DENIED, 'the KMS refuses the request; see the policies of "token"'),
    404: (ErrorKind.CONFIG_INVALID, 'the KMS has no such key; see "key_name"'),
    429: (ErrorKind.RATE_LIMITED, "the KMS received too many requests"),
}


def failed(kind, message, maybe_applied=False):
    retryable = kind in (ErrorKind.UNAVAILABLE, ErrorKind.RATE_LIMITED)
    return Err(Error(kind, message, retryable, maybe_applied, None))


class Kms:
    """The settings of the stanza."""

    address = ""
    token = ""
    key_name = ""


def call_kms(method, path, body=None):
    """Sends a request to the KMS and returns the data of its response."""
    url = f"{Kms.address}/v1/transit/{path}/{Kms.key_name}"
    content = b"" if body is None else json.dumps(body).encode()
    status, response = request(method, url, {"x-vault-token": Kms.token}, content)
    fields = json_object(response)
    if status == 200 and "data" in fields:
        return fields["data"]

    # Only the KMS sends these fields. Any other response is from a proxy, and is an outage.
    kind, message = ErrorKind.UNAVAILABLE, f"the response (status {status}) is not from the KMS"
    if "errors" in fields:
        kind, message = REFUSALS.get(status, (ErrorKind.UNAVAILABLE, f"the KMS answered {status}"))
    # A server has responded, so a sealed server must wait longer before it retries.
    raise failed(kind, message, maybe_applied=True)


def json_object(body):
    """Returns the fields of a JSON object. Any other body has no fields."""
    try:
        value = json.loads(body)
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}


def text(value):
    return base64.b64encode(value).decode()


class Provider(ProviderExport):
    def open(self, settings):
        remaining = dict(settings)
        for name in ("address", "token", "key_name"):
            value = remaining.pop(name, "")
            if not value:
                raise failed(ErrorKind.CONFIG_INVALID, f'the setting "{name}" is missing')
            setattr(Kms, name, value)
        Kms.address = Kms.address.rstrip("/")
        for name in remaining:
            raise failed(ErrorKind.CONFIG_INVALID, f'the setting "{name}" is not known here')
        return Opened(storage=None, ha_lock=False, seal=True, shareable=True)

    def close(self):
        pass


class Seal(SealBase):
    def status(self, op):
        try:
            return SealStatus(True, str(call_kms("GET", "keys")["latest_version"]), "")
        except Err as error:
            return SealStatus(False, "", error.value.message)

    def wrap(self, op, plaintext, aad):
        if len(plaintext) > SECRET_BYTES_MAX:
            raise failed(ErrorKind.TOO_LARGE, f"the secret is longer than {SECRET_BYTES_MAX} bytes")
        response = call_kms("POST", "encrypt", {"plaintext": text(plaintext), "associated_data": text(aad)})
        ciphertext = response["ciphertext"]
        # The ciphertext contains the version of the key: vault:v3:…
        return Blob(ciphertext.encode(), b"", ciphertext.split(":")[1].removeprefix("v"), 0)

    def unwrap(self, op, blob, aad):
        try:
            ciphertext = blob.ciphertext.decode()
        except UnicodeDecodeError:
            raise failed(ErrorKind.CORRUPT, "the blob was not made by this seal") from None
        response = call_kms("POST", "decrypt", {"ciphertext": ciphertext, "associated_data": text(aad)})
        return base64.b64decode(response["plaintext"])
