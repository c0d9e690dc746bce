"""Test double of Azure Key Vault, Microsoft Entra and the managed-identity endpoints.

    python azure_double.py --folder=DIR [--port=PORT]

The first line of the output contains the port. One port on 127.0.0.1 serves everything:

- It is an HTTPS proxy (HTTPS_PROXY), which answers for all hosts itself. So clients use the real
  names, such as https://my-vault.vault.azure.net, and need no other settings. DIR/ca.pem contains
  the certificate authority. A client may also begin with TLS, without CONNECT.
- http://127.0.0.1:PORT has the managed-identity endpoints: of virtual machines (use it as
  AZURE_POD_IDENTITY_AUTHORITY_HOST), of App Service at /msi/token, and of Azure Arc at /arc/token
  (IDENTITY_ENDPOINT). The challenges of Azure Arc are files in DIR/tokens.
- Vaults in vault.local.azurestack.external behave like those of Azure Stack Hub.
- http://127.0.0.1:PORT/keys/… is the API of Key Vault without access tokens, for tests that create,
  rotate, change and delete keys.
- PUT http://127.0.0.1:PORT/control replaces parts of the configuration:
  {"applications": {CLIENT_ID: {"secret": …, "certificate": PEM, "assertion": …}},
   "identities": [CLIENT_ID or RESOURCE_ID, …],    ("" is the system-assigned identity)
   "faults": {OPERATION: {"status": 429, "code": …, "message": …, "retry_after": …, "delay": …,
                          "times": …}},            (without "times", the fault does not end)
                                                   (with "body" and "content_type", a proxy answers)
   "secrets": {NAME: [{"value": …, "contentType": …}, …]},   (versions v1, v2, …; the last is newest)
   "arc_challenge": PATH}                          (the file that Azure Arc names instead of its own)
  The response has the number of requests for each operation.
  An operation is get, wrapkey, unwrapkey, secret, token (Microsoft Entra) or identity (managed
  identity).

DIR/state.json keeps keys and configuration. The responses follow the REST reference of Key Vault.
"""

import argparse
import base64
import collections
import functools
import hashlib
import hmac
import json
import secrets
import socket
import ssl
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.x509 import load_pem_x509_certificate

from certificates import write_certificates

TENANT = "11111111-2222-3333-4444-555555555555"
OAEP = padding.OAEP(padding.MGF1(hashes.SHA256()), hashes.SHA256(), None)
KEY_OPERATIONS = ["encrypt", "decrypt", "sign", "verify", "wrapKey", "unwrapKey"]
TOKEN_SECONDS = 3599
# The first byte that a TLS client sends.
TLS_HANDSHAKE = b"\x16"
STACK_HUB = ".azurestack.external"
STACK_HUB_VERSIONS = ("2016-10-01", "7.0", "7.1")


class Refusal(Exception):
    """An error response."""

    def __init__(self, status, body, headers=None):
        super().__init__(status)
        self.status, self.body, self.headers = status, body, headers or {}


def vault_error(status, code, message, inner=None, headers=None):
    error = {"code": code, "message": message}
    if inner:
        error["innererror"] = {"code": inner}
    return Refusal(status, {"error": error}, headers)


def entra_error(number, message, status=401):
    description = f"AADSTS{number}: {message} Trace ID: {uuid.uuid4()}"
    return Refusal(
        status,
        {"error": "invalid_client", "error_description": description, "error_codes": [number]},
    )


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def decode(text):
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))


def number(value):
    return encode(value.to_bytes((value.bit_length() + 7) // 8, "big"))


@functools.cache
def private_key(pem):
    return serialization.load_pem_private_key(pem.encode(), None)


class Azure:
    """Keys, applications, identities and faults, with the operations on them."""

    def __init__(self, folder):
        self.file = folder / "state.json"
        self.lock = threading.RLock()
        self.requests = collections.Counter()
        self.arc_folder, self.arc_secret = folder / "tokens", secrets.token_hex(16)
        self.state = {
            "token_secret": secrets.token_hex(32),
            "keys": {},
            "secrets": {},
            "applications": {},
            "identities": [""],
            "faults": {},
        }
        if self.file.exists():
            self.state |= json.loads(self.file.read_text())
        self.save()

    def save(self):
        self.file.write_text(json.dumps(self.state, indent=1))

    def control(self, changes):
        with self.lock:
            self.state |= changes
            self.save()
            return dict(self.requests)

    def fault(self, operation):
        """Delays the request or fails it, if a test wants this."""
        with self.lock:
            self.requests[operation] += 1
            fault = self.state["faults"].get(operation)
            if not fault or fault.get("times") == 0:
                return
            if "times" in fault:
                fault["times"] -= 1
        time.sleep(fault.get("delay", 0))
        if "status" in fault:
            headers = {"Retry-After": str(fault["retry_after"])} if "retry_after" in fault else {}
            if "body" in fault:
                raise Refusal(fault["status"], fault["body"].encode(), {"Content-Type": fault["content_type"]})
            message = fault.get("message", "The request was refused.")
            raise vault_error(fault["status"], fault.get("code", "Fault"), message, headers=headers)

    # Access tokens: a JSON text and its MAC, so that they survive a restart.

    def issue_token(self, resource):
        text = json.dumps({"aud": resource, "exp": time.time() + TOKEN_SECONDS}).encode()
        return f"{encode(text)}.{encode(self.mac(text))}"

    def mac(self, text):
        return hmac.digest(self.state["token_secret"].encode(), text, "sha256")

    def check_token(self, host, authorization):
        resource = "https://" + host.split(":")[0].partition(".")[2]
        if host.endswith(STACK_HUB):
            resource = f"https://vault.tenant.onmicrosoft.com/{TENANT}"
        try:
            scheme, token = authorization.split(" ")
            text, mac = map(decode, token.split("."))
            claims = json.loads(text) if hmac.compare_digest(mac, self.mac(text)) else {}
            valid = scheme == "Bearer" and claims["aud"] == resource and claims["exp"] > time.time()
        except (KeyError, ValueError):
            valid = False
        if not valid:
            self.fault("challenge")
            challenge = f'authorization="https://login.microsoftonline.com/{TENANT}"'
            headers = {"WWW-Authenticate": f'Bearer {challenge}, resource="{resource}"'}
            message = "AKV10000: Request is missing a Bearer or PoP token."
            raise vault_error(401, "Unauthorized", message, headers=headers)

    # Microsoft Entra

    def entra(self, host, path, form):
        tenant = path.split("/")[1]
        base = f"https://{host}/{tenant}"
        if path.endswith("/openid-configuration"):
            return {
                "issuer": f"{base}/v2.0",
                "authorization_endpoint": f"{base}/oauth2/v2.0/authorize",
                "token_endpoint": f"{base}/oauth2/v2.0/token",
            }
        if path.endswith("/discovery/instance"):
            discovery = f"https://{host}/{TENANT}/v2.0/.well-known/openid-configuration"
            return {"tenant_discovery_endpoint": discovery, "metadata": []}
        self.fault("token")
        application = self.state["applications"].get(form.get("client_id"))
        if not application:
            raise entra_error(700016, "Application was not found in the directory.", 400)
        if "client_secret" in form:
            if form["client_secret"] != application.get("secret"):
                raise entra_error(7000215, "Invalid client secret provided.")
        elif form.get("client_assertion") != application.get("assertion", ""):
            audience = f"{base}/oauth2/v2.0/token"
            check_assertion(form, application.get("certificate"), audience)
        return {
            "token_type": "Bearer",
            "expires_in": TOKEN_SECONDS,
            "ext_expires_in": TOKEN_SECONDS,
            "access_token": self.issue_token(form["scope"].split()[0].removesuffix("/.default")),
        }

    def managed_identity(self, query, headers):
        self.fault("identity")
        if headers.get("Metadata") != "true" and not headers.get("X-IDENTITY-HEADER"):
            raise Refusal(400, {"error_description": "Required metadata header not specified"})
        names = ("client_id", "msi_res_id", "mi_res_id", "object_id")
        identity = next((query[name] for name in names if name in query), "")
        if identity not in self.state["identities"]:
            body = {"error": "invalid_request", "error_description": "Identity not found"}
            raise Refusal(400, body)
        return {
            "access_token": self.issue_token(query["resource"]),
            "expires_in": str(TOKEN_SECONDS),
            "expires_on": str(int(time.time()) + TOKEN_SECONDS),
            "resource": query["resource"],
            "token_type": "Bearer",
        }

    def arc_identity(self, query, headers):
        """Issues a token only to a client that can read a file of the agent."""
        if headers.get("Authorization") == f"Basic {self.arc_secret}":
            return self.managed_identity(query, headers)
        self.arc_folder.mkdir(exist_ok=True)
        file = self.arc_folder / f"{uuid.uuid4()}.key"
        file.write_text(self.arc_secret)
        challenge = {"WWW-Authenticate": f"Basic realm={self.state.get('arc_challenge') or file}"}
        raise Refusal(401, {"error_description": "Missing Basic Authorization header"}, challenge)

    # Key Vault

    def secret(self, host, path):
        """Returns a version of a secret, or the newest one."""
        self.fault("secret")
        _, name, *wanted = path.strip("/").split("/")
        stored = enumerate(self.state["secrets"].get(name, []), 1)
        found = [(f"v{n}", one) for n, one in stored if wanted in ([], [f"v{n}"])]
        if not found:
            message = f"A secret with (name/id) {name} was not found in this key vault."
            raise vault_error(404, "SecretNotFound", message)
        version, secret = found[-1]
        address = f"https://{host}/secrets/{name}/{version}"
        return {"id": address, "managed": True, "attributes": {"enabled": True}} | secret

    def vault(self, method, host, path, body):
        collection, name, *rest = path.strip("/").split("/")
        rest = [part for part in rest if part]
        words = ("create", "rotate", "versions", "recover", "wrapkey", "unwrapkey")
        action = rest.pop().lower() if rest and rest[-1].lower() in words else method.lower()
        self.fault(action)
        with self.lock:
            key = self.state["keys"].get(name)
            if action == "create" or (action == "rotate" and key):
                key = key or self.state["keys"].setdefault(name, {"versions": []})
                key["versions"].append(new_version(body.get("attributes", {})))
            if not key or key.get("deleted", False) != (collection == "deletedkeys"):
                message = f"A key with (name/id) {name} was not found in this key vault."
                raise vault_error(404, "KeyNotFound", message)
            if action in ("delete", "recover"):
                key["deleted"] = action == "delete"
            version = find_version(key, rest[0] if rest else None)
            if action == "patch":
                version["attributes"] |= body.get("attributes", {})
            if action not in ("get", "versions", "wrapkey", "unwrapkey"):
                self.save()
        address = f"https://{host}/keys/{name}"
        if action == "versions":
            versions = [bundle(address, one) for one in key["versions"]]
            items = [{"kid": it["key"]["kid"], "attributes": it["attributes"]} for it in versions]
            return {"value": items, "nextLink": None}
        if action in ("wrapkey", "unwrapkey"):
            kid = f"{address}/{version['version']}"
            return {"kid": kid, "value": encode(operate(action, version, body))}
        reply = bundle(address, version)
        if key.get("deleted"):
            reply["recoveryId"] = f"https://{host}/deletedkeys/{name}"
        return reply


def check_assertion(form, pem, audience):
    """Checks a JWT that an application has signed with its certificate."""
    if not pem:
        raise entra_error(700027, "The certificate used to sign the client assertion is unknown.")
    certificate = load_pem_x509_certificate(pem.encode())
    head, claims, signature = form["client_assertion"].split(".")
    header, fields = json.loads(decode(head)), json.loads(decode(claims))
    thumbprint = header.get("x5t#S256", header.get("x5t", "")).rstrip("=")
    algorithms = (hashes.SHA256(), hashes.SHA1())
    known = thumbprint in [encode(certificate.fingerprint(one)) for one in algorithms]
    schemes = {
        "PS256": padding.PSS(padding.MGF1(hashes.SHA256()), padding.PSS.DIGEST_LENGTH),
        "RS256": padding.PKCS1v15(),
    }
    client = form["client_id"]
    try:
        certificate.public_key().verify(
            decode(signature), f"{head}.{claims}".encode(), schemes[header["alg"]], hashes.SHA256()
        )
        valid = known and fields["iss"] == fields["sub"] == client and fields["aud"] == audience
        valid = valid and fields["exp"] > time.time() and fields["jti"]
    except (InvalidSignature, KeyError):
        valid = False
    if not valid:
        raise entra_error(700027, "The certificate used to sign the client assertion is unknown.")


def check_api_version(host, version):
    if host.endswith(STACK_HUB) and version not in STACK_HUB_VERSIONS:
        message = f"The specified version ({version}) is not recognized."
        raise vault_error(400, "BadParameter", message)


def new_version(attributes):
    pem = rsa.generate_private_key(65537, 2048).private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )
    now = int(time.time())
    attributes = {"enabled": True, "created": now, "updated": now} | attributes
    return {"version": uuid.uuid4().hex, "private_key": pem.decode(), "attributes": attributes}


def find_version(key, version):
    """Returns a version of a key, or the newest one."""
    found = [one for one in key["versions"] if version in (None, one["version"])]
    if not found:
        message = f"A key with (name/id) {version} was not found in this key vault."
        raise vault_error(404, "KeyNotFound", message)
    return found[-1]


def bundle(address, version):
    public = private_key(version["private_key"]).public_key().public_numbers()
    key = {"kid": f"{address}/{version['version']}", "kty": "RSA", "key_ops": KEY_OPERATIONS}
    key |= {"n": number(public.n), "e": number(public.e)}
    attributes = {"recoveryLevel": "Recoverable", "recoverableDays": 90} | version["attributes"]
    return {"key": key, "attributes": attributes, "tags": {}}


def operate(action, version, body):
    """Wraps or unwraps a value. Expired keys can still unwrap."""
    attributes, now = version["attributes"], time.time()
    name = {"wrapkey": "wrapKey", "unwrapkey": "unwrapKey"}[action]
    refused = f"Operation {name} is not allowed"
    if not attributes["enabled"]:
        raise vault_error(403, "Forbidden", f"{refused} on a disabled key.", "KeyDisabled")
    if action == "wrapkey" and attributes.get("exp", now + 1) <= now:
        raise vault_error(403, "Forbidden", f"{refused} on an expired key.", "KeyExpired")
    if action == "wrapkey" and attributes.get("nbf", now) > now:
        message = f"{refused} because the 'not before' constraint on this key is not met."
        raise vault_error(403, "Forbidden", message, "KeyNotYetValid")
    if body.get("alg") != "RSA-OAEP-256":
        raise vault_error(400, "BadParameter", "Key and algorithm are incompatible.")
    key = private_key(version["private_key"])
    try:
        value = decode(body["value"])
        if action == "wrapkey":
            return key.public_key().encrypt(value, OAEP)
        return key.decrypt(value, OAEP)
    except ValueError as error:
        message = "The parameter is incorrect. The value cannot be processed with this key."
        raise vault_error(400, "BadParameter", message) from error


class Handler(BaseHTTPRequestHandler):
    """A connection: plain HTTP, or TLS from the start or after the request CONNECT of a proxy."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = -1

    def setup(self):
        is_plain = not isinstance(self.request, ssl.SSLSocket)
        if is_plain and self.request.recv(1, socket.MSG_PEEK) == TLS_HANDSHAKE:
            self.request = self.server.tls.wrap_socket(self.request, server_side=True)
        super().setup()

    def do_CONNECT(self):
        self.send_response(200, "Connection established")
        self.end_headers()
        self.wfile.flush()
        self.request = self.server.tls.wrap_socket(self.request, server_side=True)
        self.setup()
        # Python's own client sends this request with HTTP 1.0.
        self.close_connection = False

    def finish(self):
        super().finish()
        self.request.close()

    def answer(self):
        content = self.rfile.read(int(self.headers.get("Content-Length") or 0)).decode()
        try:
            status, headers, body = 200, {}, self.route(content)
        except Refusal as refusal:
            status, headers, body = refusal.status, refusal.headers, refusal.body
        text = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        headers = {"Content-Type": "application/json", "Content-Length": len(text)} | headers
        for name, value in headers.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = answer

    def route(self, content):
        azure, url, host = self.server.azure, urlsplit(self.path), self.headers["Host"]
        if host.startswith("login."):
            return azure.entra(host, url.path, dict(parse_qsl(content)))
        if isinstance(self.request, ssl.SSLSocket):
            azure.check_token(host, self.headers.get("Authorization", ""))
            check_api_version(host, dict(parse_qsl(url.query)).get("api-version"))
        elif url.path == "/arc/token":
            return azure.arc_identity(dict(parse_qsl(url.query)), self.headers)
        elif url.path in ("/metadata/identity/oauth2/token", "/msi/token"):
            return azure.managed_identity(dict(parse_qsl(url.query)), self.headers)
        elif url.path == "/control":
            return azure.control(json.loads(content))
        if url.path.startswith("/secrets/"):
            return azure.secret(host, url.path)
        return azure.vault(self.command, host, url.path, json.loads(content or "{}"))

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 128
    daemon_threads = True

    def handle_error(self, *_):
        """Ignores clients that close the connection early."""


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--folder", type=Path, required=True)
    parser.add_argument("--port", type=int, default=0)
    options = parser.parse_args()
    server = Server(("127.0.0.1", options.port), Handler)
    server.azure = Azure(options.folder)
    server.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.tls.load_cert_chain(write_certificates(options.folder))
    print(server.server_port, flush=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
