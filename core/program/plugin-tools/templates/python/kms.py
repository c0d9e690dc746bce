"""A small KMS for development: `python3 kms.py [PORT]`. Its key is in this file, so it protects nothing.

It listens on 127.0.0.1 and has the API of the transit engine of Vault and OpenBao, with the key "unseal" and the token
"development"."""

import base64
import contextlib
import hashlib
import hmac
import json
import secrets
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

KEY = b"for development only"
TOKEN = "development"
NONCE_BYTES = TAG_BYTES = 32


def xor_stream(nonce, text):
    """Encrypts or decrypts by XOR with the key stream."""
    stream = hashlib.shake_256(KEY + nonce).digest(len(text))
    return bytes(a ^ b for a, b in zip(text, stream))


def tag_of(nonce, aad, text):
    return hmac.digest(KEY, nonce + len(aad).to_bytes(8, "big") + aad + text, "sha256")


def encrypt(request):
    nonce, aad = secrets.token_bytes(NONCE_BYTES), base64.b64decode(request["associated_data"])
    text = xor_stream(nonce, base64.b64decode(request["plaintext"]))
    whole = nonce + tag_of(nonce, aad, text) + text
    return {"ciphertext": "vault:v1:" + base64.b64encode(whole).decode()}


def decrypt(request):
    aad = base64.b64decode(request["associated_data"])
    whole = base64.b64decode(request["ciphertext"].removeprefix("vault:v1:"), validate=True)
    nonce, rest = whole[:NONCE_BYTES], whole[NONCE_BYTES:]
    tag, text = rest[:TAG_BYTES], rest[TAG_BYTES:]
    if not hmac.compare_digest(tag, tag_of(nonce, aad, text)):
        raise ValueError("the key or the additional data does not match the ciphertext")
    return {"plaintext": base64.b64encode(xor_stream(nonce, text)).decode()}


class Kms(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    # The body of a response would otherwise wait for the acknowledgment of its header.
    disable_nagle_algorithm = True

    def answer(self, body):
        paths = {
            "/v1/transit/keys/unseal": lambda _: {"latest_version": 1},
            "/v1/transit/encrypt/unseal": encrypt,
            "/v1/transit/decrypt/unseal": decrypt,
        }
        if self.headers["x-vault-token"] != TOKEN:
            return 403, {"errors": ["permission denied"]}
        if self.path not in paths:
            return 404, {"errors": ["no such path"]}
        try:
            return 200, {"data": paths[self.path](json.loads(body or "{}"))}
        except (ValueError, KeyError) as error:
            return 400, {"errors": [str(error)]}

    def do_GET(self):
        status, answer = self.answer(self.rfile.read(int(self.headers["content-length"] or 0)))
        content = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("content-length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_POST = do_GET

    def handle(self):
        # The suite breaks connections on purpose.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, *_):
        """Prints nothing: the suite sends thousands of requests."""


if __name__ == "__main__":
    server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1]) if len(sys.argv) > 1 else 8299), Kms)
    print(f"The KMS listens at http://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()
