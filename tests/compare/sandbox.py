"""Isolates a run from the network, because generated settings make the servers open connections."""

import contextlib
import http.server
import os
import socketserver
import subprocess
import sys
import threading
from pathlib import Path

MARK = "COMPARE_SANDBOX"
# A private file system in memory hides the machine's own folder, and ends with the run.
FOLDER = Path("/dev/shm")
SERVICE_PORT = 8400
SERVICE = f"http://127.0.0.1:{SERVICE_PORT}"
UNAVAILABLE = 77

# The whole environment of the servers. Cloud SDKs find credentials here, so they ask no metadata service.
ENVIRONMENT = {
    "HOME": str(FOLDER),
    "HTTP_PROXY": SERVICE,
    "HTTPS_PROXY": SERVICE,
    "NO_PROXY": "127.0.0.1",
    "AWS_ACCESS_KEY_ID": "dummy",
    "AWS_SECRET_ACCESS_KEY": "dummy",
    "AWS_REGION": "us-east-1",
    "AWS_ENDPOINT_URL": SERVICE,
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_EC2_METADATA_SERVICE_ENDPOINT": SERVICE,
    "AZURE_CLIENT_ID": "dummy",
    "AZURE_CLIENT_SECRET": "dummy",
    "AZURE_AUTHORITY_HOST": f"https://127.0.0.1:{SERVICE_PORT}",
    "AZURE_POD_IDENTITY_AUTHORITY_HOST": SERVICE,
    "IDENTITY_ENDPOINT": SERVICE,
    "IDENTITY_HEADER": "dummy",
    "GCE_METADATA_HOST": f"127.0.0.1:{SERVICE_PORT}",
}


class Refusal(http.server.BaseHTTPRequestHandler):
    """Stands for every outside service. It answers with a status that no client retries."""

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_error(400)

    do_POST = do_PUT = do_CONNECT = do_GET

    def log_message(self, format: str, *args: object) -> None:
        """Keeps the requests out of the report."""


def enter() -> None:
    """Starts this program again in new namespaces, and returns there. All servers end with the program."""
    if MARK not in os.environ:
        user = ["--map-root-user"] if os.geteuid() else []
        unshare = ["unshare", *user, "--net", "--mount-proc", "--pid", "--kill-child"]
        if subprocess.run([*unshare, "true"], check=False).returncode:
            print("cannot create a network namespace; run as root, or allow user namespaces", file=sys.stderr)
            sys.exit(UNAVAILABLE)
        os.execvpe("unshare", [*unshare, sys.executable, *sys.orig_argv[1:]], {**os.environ, MARK: "1"})
    if os.getpid() != 1:
        sys.exit(f"{MARK} is set outside of the sandbox; unset it")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", FOLDER], check=True)
    # The HTTP server of the library would look up its own name in DNS.
    service = socketserver.ThreadingTCPServer(("127.0.0.1", SERVICE_PORT), Refusal)
    service.daemon_threads = True
    threading.Thread(target=service.serve_forever, daemon=True).start()
