"""A mock of a hosted OCI registry with a token service. Prints its address.

The repository "monolithic" rejects chunks, "chunked" rejects whole blobs, and "full" rejects both.
Anybody can read "public". All access tokens expire during the upload of a plugin.
"""

import base64
import hashlib
import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

GRANT = {"grant_type": "refresh_token", "refresh_token": "good+secret=", "service": "a, b", "client_id": "strongroom"}
BASIC = "Basic " + base64.b64encode(b"author:good+secret=").decode()
stored, scopes, upload = {}, {}, bytearray()


class Registry(BaseHTTPRequestHandler):
    def issue(self, fields, login):
        is_public = not login and self.command == "GET" and fields["scope"] == "repository:public:pull"
        if not (is_public or login == BASIC or self.command == "POST" and GRANT.items() <= fields.items()):
            return 401, b""
        token = f"access-{len(scopes)}"
        scopes[f"Bearer {token}"] = fields["scope"]
        return 200, json.dumps({"access_token": token}).encode()

    def answer(self, url, login, body):
        if url.path == "/token":
            return self.issue(dict(parse_qsl(body.decode() or url.query)), login)
        parts = url.path.split("/")
        repository, name = parts[2], parts[-1]
        actions = "pull" if self.command == "GET" else "pull,push"
        if not scopes.get(login, "").startswith(f"repository:{repository}:{actions}"):
            return 401, b""
        if self.command == "GET":
            return 200, stored[name]
        if self.command == "PATCH" and repository in ("monolithic", "full"):
            return 405, b""
        if self.command == "PUT" and "uploads" in parts and body and repository in ("chunked", "full"):
            return 413, b""
        upload.extend(body)
        if self.command != "PUT":
            return 202, b""
        if upload.startswith(b"\0asm"):
            scopes.update(dict.fromkeys(scopes, ""))
        stored[name] = stored["sha256:" + hashlib.sha256(upload).hexdigest()] = bytes(upload)
        upload.clear()
        return 201, b""

    def do_GET(self):
        url, body = urlsplit(self.path), self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, body = self.answer(url, self.headers.get("Authorization"), body)
        self.send_response_only(status)
        self.send_header("WWW-Authenticate", f'Basic realm="x", bearer service="a, b",Realm="http://{address}/token"')
        self.send_header("Location", url.path)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_PATCH = do_PUT = do_GET


server = ThreadingHTTPServer(("127.0.0.1", 0), Registry)
address = f"127.0.0.1:{server.server_port}"
print(address, flush=True)
server.serve_forever()
