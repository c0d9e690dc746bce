#!/usr/bin/env python3
"""Makes a server write stores, and saves each as an archive. README.md describes the archives.

usage: make.py PROGRAM FOLDER STORE...
"""

import base64
import contextlib
import hashlib
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

CENTURY = "876000h"
TESTS = Path(__file__).resolve().parents[1]
SETTINGS = f'max_lease_ttl = "{CENTURY}"\nunsafe_allow_api_audit_creation = true\ndisable_mlock = true\n'
SECRETS = ["app", "team/a/deep", "_under/score", "%/x", "ünï code", "x" * 255]
# Secondaries store this address of their primary. Their test listens on it before it starts them.
PRIMARY = "127.83.82.1:18201"
# The same for the open tasks of the engine `aws`.
IAM = "127.83.82.2:18201"


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def http(method, url, body=None, headers=None):
    if headers is None:
        headers = {}
    data = None if body is None else json.dumps(body).encode()
    try:
        response = urllib.request.urlopen(urllib.request.Request(url, data, headers, method=method))
    except urllib.error.HTTPError as error:
        response = error
    return response.status, response.read()


def wait(is_done):
    for _ in range(1200):
        with contextlib.suppress(OSError):
            if is_done():
                return
        time.sleep(0.1)
    sys.exit("a server does not get ready")


def static_seal(name, digit):
    key = f' current_key_id = "{name}"\n current_key = "{digit * 64}"\n'
    return 'seal "static" {\n' + (f' name = "{name}"\n' if name != "static" else "") + key + "}\n"


class Server:
    def __init__(self, storage, seals=(), cluster=None, program=None):
        self.program = program or PROGRAM
        port, cluster = free_port(), cluster or f"127.0.0.1:{free_port()}"
        self.url, self.facts = f"http://127.0.0.1:{port}", {"seals": list(seals), "tokens": {}}
        self.config = Path(f"server-{port}.hcl")
        self.config.write_text(
            f'{storage}\n{"".join(seals)}{SETTINGS}api_addr = "{self.url}"\n'
            f'cluster_addr = "https://{cluster}"\nlistener "tcp" {{\n tls_disable = true\n'
            f' address = "127.0.0.1:{port}"\n cluster_address = "{cluster}"\n}}\n')
        self.start()
        kind = "recovery" if seals else "secret"
        keys = self.write("sys/init", {f"{kind}_shares": 3, f"{kind}_threshold": 2})
        self.facts["keys"] = keys["recovery_keys" if seals else "keys"][:2]
        self.facts["tokens"]["root"] = keys["root_token"]
        self.unseal()

    def start(self):
        command = [self.program, "server", f"-config={self.config}"]
        with open("log", "a") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env={"HOME": os.getcwd()})
        CLEANUP.callback(self.process.kill)
        wait(lambda: self.send("GET", "sys/seal-status"))

    def unseal(self):
        for key in [] if self.facts["seals"] else self.facts["keys"]:
            self.write("sys/unseal", {"key": key})
        wait(lambda: self.send("GET", "sys/health")[0] == 200)

    def stop(self, crash=False):
        (self.process.kill if crash else self.process.terminate)()
        self.process.wait()

    def send(self, method, path, body=None, token="root", **headers):
        headers["X-Vault-Token"] = self.facts["tokens"].get(token, "")
        return http(method, f"{self.url}/v1/" + urllib.parse.quote(path, safe="/?="), body, headers)

    def write(self, path, body=None, method="POST", **options):
        if body is None:
            body = {}
        status, text = self.send(method, path, body, **options)
        assert status < 300, (path, status, text)
        return json.loads(text or "null")

    def create_token(self, name, token="root", **parameters):
        body = {"policies": ["reader"], "ttl": "800000h", **parameters}
        auth = self.write("auth/token/create", body, token=token)["auth"]
        self.facts["tokens"][name] = auth["client_token"]

    def fill_secrets(self):
        self.write("sys/mounts/kv1", {"type": "kv", "description": "version 1"})
        self.write("sys/mounts/kv2", {"type": "kv", "options": {"version": "2"}})
        self.write("sys/mounts/kv2/tune", {"max_lease_ttl": "48h", "audit_non_hmac_request_keys": ["a"]})
        for name in SECRETS:
            self.write(f"kv1/{name}", {"name": name, "n": 12345678901234567890, "o": [1.5, None, True]})
        # Vault prepares a new mount in the background.
        wait(lambda: self.send("GET", "kv2/config")[0] == 200)
        self.write("kv2/metadata/cas", {"cas_required": True, "max_versions": 2, "delete_version_after": CENTURY})
        self.write("kv2/config", {"max_versions": 7})
        for n in range(1, 5):
            self.write("kv2/data/app", {"data": {"n": n}})
        self.write("kv2/delete/app", {"versions": [2]})
        self.write("kv2/destroy/app", {"versions": [3]})
        self.write("kv2/metadata/app", {"custom_metadata": {"owner": "ada"}})
        for n in range(3):
            self.write("kv2/data/cas", {"data": {"n": n}, "options": {"cas": n}})
        self.write("kv1/gone", {"n": 1})
        self.write("sys/rotate")

    def fill_access(self):
        self.write("kv2/data/app", {"data": {"n": 5}})
        self.write("kv1/gone", method="DELETE")
        rules = 'path "kv1/*" { capabilities = ["read"] }\npath "kv1/team/*" { capabilities = ["deny"] }\n'
        self.write("sys/policies/acl/reader", {"policy": rules})
        self.write("sys/policies/acl/creator", {"policy": 'path "auth/token/create" { capabilities = ["update"] }'})
        self.create_token("parent", policies=["reader", "creator"], meta={"who": "ada"})
        self.create_token("child", token="parent", ttl="700000h")
        self.create_token("periodic", period="800000h", no_parent=True)
        self.create_token("batch", type="batch")
        self.create_token("revoked")
        self.write("auth/token/revoke-self", token="revoked")
        self.create_token("limited", num_uses=3)
        self.write("cubbyhole/mine", {"of": "limited"}, token="limited")
        self.write("cubbyhole/mine", {"of": "child"}, token="child")
        for name, form in [("wrapped", "uuid"), ("wrapped_jwt", "jwt")]:
            headers = {"X-Vault-Wrap-TTL": "800000h", "X-Vault-Wrap-Format": form}
            self.facts["tokens"][name] = self.write("kv1/app", None, "GET", **headers)["wrap_info"]["token"]
        self.write("sys/config/auditing/request-headers/x-trace", {"hmac": False})
        self.write("sys/audit/out", {"type": "file", "options": {"file_path": "stdout"}})

    def record(self, *more):
        """Saves the responses to requests that change nothing."""
        tokens, responses = self.facts["tokens"], []

        def ask(method, path, body=None, token="root"):
            status, text = self.send(method, path, body, token)
            data = json.loads(text or "{}").get("data")
            responses.append({"method": method, "path": path, "body": body, "token": token, "status": status, "data": data})
            return data

        for path in [*more, "sys/mounts", "sys/auth", "sys/audit", "sys/key-status", "sys/policies/acl/reader",
                     "sys/config/auditing/request-headers", "kv1/gone", "kv2/config", "kv2/data/cas",
                     "kv2/metadata/app", "kv2/metadata/cas", *(f"kv1/{name}" for name in SECRETS),
                     *(f"kv2/data/app?version={n}" for n in range(1, 6))]:
            ask("GET", path)
        for path in ["kv1/", "kv1/team/", "kv2/metadata/", "sys/policies/acl", "auth/token/accessors"]:
            ask("LIST", path)
        for lease in ask("LIST", "sys/leases/lookup/auth/token/create/")["keys"]:
            ask("POST", "sys/leases/lookup", {"lease_id": f"auth/token/create/{lease}"})
        for name in ["root", "parent", "child", "periodic", "batch", "revoked"]:
            for path in ["auth/token/lookup-self", "kv1/app", "kv1/team/a/deep", "cubbyhole/mine"]:
                ask("GET", path, token=name)
        ask("POST", "auth/token/lookup", {"token": tokens["limited"]})
        ask("POST", "sys/wrapping/lookup", {"token": tokens["wrapped"]})
        ask("POST", "sys/audit-hash/out", {"input": "text"})
        Path("out/facts.json").write_text(json.dumps({**self.facts, "responses": responses}, indent=1))

    def fill(self):
        self.fill_secrets()
        self.fill_access()


def file():
    server = Server('storage "file" { path = "data" }')
    server.fill_secrets()
    server.stop()
    shutil.copytree("data", "out/data")
    server.start(), server.unseal(), server.fill_access(), server.record(), server.stop(crash=True)
    # As after a power failure, the later writes are only in the journal.
    shutil.copy("data/_/journal", "out/data/_/journal")


def static():
    server = Server('storage "file" { path = "out/data" }', [static_seal("static", "1")])
    server.fill(), server.record(), server.stop()


def seals():
    server = Server('storage "file" { path = "out/data" }', [static_seal("a", "1"), static_seal("b", "2")])
    wait(lambda: b'"b"' in server.send("GET", "sys/seals")[1])
    created = server.write("sys/seals/emergency", {"secret_shares": 1, "secret_threshold": 1})
    server.facts["emergency_key"] = created["data"]["keys_base64"][0]
    server.fill(), server.record("sys/seals"), server.stop()


def raft():
    server = Server('storage "raft" {\n path = "out/data"\n node_id = "golden"\n}')
    server.write("sys/storage/raft/autopilot/configuration", {"max_trailing_logs": 77})
    server.fill_secrets(), server.stop(), server.start(), server.unseal(), server.fill_access()
    server.record("sys/storage/raft/autopilot/configuration")
    Path("out/raft.snap").write_bytes(server.send("GET", "sys/storage/raft/snapshot")[1])
    # The later writes are only in the log.
    server.stop(crash=True)


def etcd():
    url, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
    urls = [f"--listen-client-urls={url}", f"--advertise-client-urls={url}", f"--listen-peer-urls={peer}"]
    CLEANUP.callback(subprocess.Popen(["etcd", *urls], stderr=subprocess.DEVNULL).kill)
    wait(lambda: http("GET", f"{url}/health")[0] == 200)
    server = Server(f'storage "etcd" {{\n address = "{url}"\n ha_enabled = true\n}}')
    server.fill(), server.record(), server.stop()
    zero = base64.b64encode(b"\0").decode()
    found = json.loads(http("POST", f"{url}/v3/kv/range", {"key": zero, "range_end": zero})[1])["kvs"]
    Path("out/etcd.json").write_text(json.dumps([{"key": it["key"], "value": it["value"]} for it in found]))


def postgresql():
    programs, port = max(Path("/usr/lib/postgresql").glob("*/bin")), free_port()
    user = {"user": "postgres"} if os.getuid() == 0 else {}
    os.chmod(".", 0o777)
    initdb = [programs / "initdb", "-D", "pg", "--username=postgres", "--auth=trust", "--encoding=UTF8"]
    subprocess.run(initdb, check=True, capture_output=True, **user)
    start = [programs / "postgres", "-D", "pg", "-k", "", "-h", "127.0.0.1", "-p", str(port)]
    process = subprocess.Popen(start, stderr=subprocess.DEVNULL, **user)
    CLEANUP.callback(process.wait), CLEANUP.callback(process.terminate)
    url = f"postgres://postgres@127.0.0.1:{port}/postgres"
    wait(lambda: subprocess.run([programs / "pg_isready", "-qd", url], check=False).returncode == 0)
    server = Server(f'storage "postgresql" {{\n connection_url = "{url}"\n ha_enabled = true\n}}')
    server.fill(), server.record(), server.stop()
    lines = subprocess.check_output([programs / "pg_dump", "--no-owner", url], text=True).splitlines(True)
    # Older versions of PostgreSQL do not know these commands.
    newer = ("\\restrict", "\\unrestrict", "SET transaction_timeout")
    Path("out/dump.sql").write_text("".join(line for line in lines if not line.startswith(newer)))


def mysql():
    port, local = free_port(), ["--no-defaults", f"--datadir={os.getcwd()}/db"]
    subprocess.run(["mariadb-install-db", *local], check=True, capture_output=True)
    start = ["/usr/sbin/mariadbd", *local, "--user=root", "--socket=socket", "--skip-grant-tables"]
    process = subprocess.Popen([*start, "--bind-address=127.0.0.1", f"--port={port}"], stderr=subprocess.DEVNULL)
    CLEANUP.callback(process.wait), CLEANUP.callback(process.kill)
    client = ["mariadb", "--no-defaults", "--host=127.0.0.1", f"--port={port}", "--raw", "-BNe"]
    wait(lambda: subprocess.run([*client, "DO 1"], check=False, capture_output=True).returncode == 0)
    login = f'address = "127.0.0.1:{port}"\n username = "any"\n password = "any"'
    server = Server(f'storage "mysql" {{\n {login}\n ha_enabled = true\n}}')
    server.fill(), server.write("kv1/" + "k" * 4000, {"n": 1})
    server.record("kv1/" + "k" * 4000), server.stop()

    def query(sql):
        return subprocess.check_output([*client, f"USE vault; {sql}"], text=True)

    dump = "CREATE DATABASE vault;\nUSE vault;\n"
    for table in ["vault", "vault_lock"]:
        dump += query(f"SHOW CREATE TABLE {table}").split("\t", 1)[1].strip() + ";\n"
    for row in query("SELECT HEX(vault_key), HEX(vault_value), HEX(version), HEX(long_key) FROM vault").splitlines():
        values = ", ".join(it if it == "NULL" else f"x'{it}'" for it in row.split("\t"))
        dump += f"INSERT INTO vault VALUES ({values});\n"
    Path("out/dump.sql").write_text(dump)


def dynamodb():
    proxy = Path(__file__).parents[2] / "plugins/storage-dynamodb/tests/proxy.py"
    process = subprocess.Popen([sys.executable, proxy], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    CLEANUP.callback(process.wait), CLEANUP.callback(process.kill)
    url = f"http://127.0.0.1:{int(process.stdout.readline())}"
    login = 'access_key = "server"\n secret_key = "test-secret-key-52ce"'
    server = Server(f'storage "dynamodb" {{\n endpoint = "{url}"\n {login}\n ha_enabled = true\n}}')
    server.fill(), server.record(), server.stop()
    page = json.loads(http("POST", f"{url}/call/Scan", {"TableName": "vault-dynamodb-backend"})[1])
    assert "LastEvaluatedKey" not in page
    Path("out/items.json").write_text(json.dumps(page["Items"]))


def fill_logins(server: Server, at: str) -> list[str]:
    """Fills the namespace with the path prefix `at`. Returns the paths that show its content."""
    for method in ["approle", "aws", "azure", "jwt", "kubernetes", "ldap", "userpass"]:
        server.write(f"{at}sys/auth/{method}", {"type": method})
    server.write(f"{at}sys/mounts/shop", {"type": "kv"})
    records = {
        "shop/app": {"n": 1},
        "sys/policies/acl/shop": {"policy": 'path "shop/*" { capabilities = ["read"] }'},
        "sys/policies/password/pin": {"policy": 'length = 6\nrule "charset" { charset = "0123456789" }'},
        "auth/token/roles/jobs": {"allowed_policies": ["shop"], "orphan": True},
        "auth/approle/role/app": {"token_policies": ["shop"]},
        "auth/approle/role/app/role-id": {"role_id": "app"},
        "auth/aws/role/app": {"bound_iam_principal_arn": "arn:aws:iam::123456789012:role/*"},
        "auth/azure/role/app": {"bound_service_principal_ids": ["4b1d"]},
        "auth/jwt/role/app": {"role_type": "jwt", "user_claim": "sub", "bound_audiences": ["shop"]},
        "auth/kubernetes/role/app": {"bound_service_account_names": "app", "bound_service_account_namespaces": "shop"},
        "auth/ldap/groups/staff": {"policies": ["shop"]},
        "auth/userpass/users/ada": {"password": "golden", "token_ttl": "800000h"},
    }
    for path, body in records.items():
        server.write(at + path, body)
    server.write(f"{at}auth/approle/role/app/custom-secret-id", {"secret_id": "golden"})
    auth = server.write(f"{at}auth/userpass/login/ada", {"password": "golden"})["auth"]
    server.facts["tokens"][f"{at}ada"] = auth["client_token"]
    inner = server.write(f"{at}identity/group", {"name": "staff", "member_entity_ids": [auth["entity_id"]]})["data"]
    server.write(f"{at}identity/group", {"name": "all", "member_group_ids": [inner["id"]], "policies": ["shop"]})
    return [at + path for path in [*records, f"identity/entity/id/{auth['entity_id']}", "identity/group/name/all"]]


def logins() -> None:
    """Saves a primary of both kinds, with logins in the root and in a namespace."""
    server = Server('storage "file" { path = "out/data" }', [static_seal("static", "1")])
    for kind, secondary in [("dr", "east"), ("performance", "south")]:
        server.write(f"sys/replication/{kind}/primary/enable")
        server.write(f"sys/replication/{kind}/primary/secondary-token", {"id": secondary})
    settings = {
        "sys/namespaces/team": {"custom_metadata": {"owner": "ada"}},
        "sys/quotas/rate-limit/all": {"rate": 100000},
        "sys/quotas/lease-count/team": {"path": "team/", "max_leases": 1000},
        "sys/config/cors": {"allowed_origins": ["https://example.com"]},
        "sys/replication/performance/primary/paths-filter/south": {"mode": "deny", "paths": ["team/"]},
    }
    for path, body in settings.items():
        server.write(path, body)
    paths = [*settings, *fill_logins(server, ""), *fill_logins(server, "team/")]
    server.fill(), server.record(*paths), server.stop()


def join(primary: Server, kind: str, name: str, digit: str) -> Server:
    """Starts a secondary with a seal of its own, and waits for its first copy."""
    server = Server(f'storage "file" {{ path = "out/{name}" }}', [static_seal("static", digit)])
    at = f"sys/replication/{kind}"
    token = primary.write(f"{at}/primary/secondary-token", {"id": name})["wrap_info"]["token"]
    server.write(f"{at}/secondary/enable", {"token": token})
    catch_up(primary, kind, server)
    primary.facts[name] = {"seals": server.facts["seals"]}
    return server


def catch_up(primary: Server, kind: str, secondary: Server) -> None:
    def position(server: Server) -> str | None:
        status = json.loads(server.send("GET", f"sys/replication/{kind}/status")[1])
        return status.get("data", {}).get("merkle_root")

    wait(lambda: position(secondary) == position(primary) is not None)


def secondaries() -> None:
    """Saves a primary with a DR secondary and a performance secondary. Both lack its last commit."""
    west = Server('storage "file" { path = "out/data" }', [static_seal("static", "1")], PRIMARY)
    for kind in ["dr", "performance"]:
        west.write(f"sys/replication/{kind}/primary/enable", {"primary_cluster_addr": PRIMARY})
    west.write("sys/replication/performance/primary/paths-filter/south", {"mode": "deny", "paths": ["kv2/"]})
    west.fill_secrets()
    east, south = join(west, "dr", "east", "2"), join(west, "performance", "south", "3")
    west.fill_access()
    west.write("sys/policies/acl/operator", {"policy": 'path "*" { capabilities = ["create", "read", "update", "sudo"] }'})
    west.create_token("operation", type="batch", no_parent=True, policies=["operator"])
    west.write("sys/auth/userpass", {"type": "userpass"})
    west.write("auth/userpass/users/ada", {"password": "golden", "token_ttl": "800000h", "token_policies": "operator"})
    catch_up(west, "performance", south)
    token = south.write("auth/userpass/login/ada", {"password": "golden"})["auth"]["client_token"]
    west.facts["tokens"]["south"] = south.facts["tokens"]["root"] = token
    south.write("sys/mounts/own", {"type": "kv", "local": True})
    south.write("own/app", {"n": 1})
    catch_up(west, "dr", east), east.stop(), south.stop()
    west.write("kv1/late", {"n": 1})
    west.record("kv1/late"), west.stop()


def moved() -> None:
    """Saves a cluster after `operator move`, and the old cluster that relays to it."""
    old = Server('storage "file" { path = "out/old" }', [static_seal("static", "2")])
    new = Server('storage "file" { path = "out/data" }', [static_seal("static", "1")], PRIMARY)
    old.fill()
    flags = [f"-address={old.url}", f"-to={new.url}", f"-to-token={new.facts['tokens']['root']}", "-yes"]
    subprocess.run([PROGRAM, "operator", "move", *flags], env={"STRONGROOM_TOKEN": old.facts["tokens"]["root"]}, check=True)
    new.facts |= {"tokens": old.facts["tokens"], "old": {"seals": old.facts["seals"]}}
    old.stop(), new.record(), new.stop()


def engines() -> None:
    """Saves a store with keys, roles and certificates of the engines. No role contacts the database."""
    server = Server('storage "file" { path = "out/data" }', [static_seal("static", "1")])
    for engine in ["database", "pki", "ssh", "totp", "transit"]:
        server.write(f"sys/mounts/{engine}", {"type": engine})
    root = {"common_name": "Golden Root", "key_type": "ec", "ttl": "800000h", "issuer_name": "golden"}
    server.write("pki/root/generate/internal", root)
    settings = {
        "database/config/shop": {"plugin_name": "postgresql-database-plugin", "verify_connection": False,
                                 "connection_url": "host=/nonexistent user={{username}} password={{password}}",
                                 "username": "admin", "password": "golden", "allowed_roles": ["reader"]},
        "database/roles/reader": {"db_name": "shop", "creation_statements": 'CREATE ROLE "{{name}}"'},
        "pki/roles/web": {"allowed_domains": "example.com", "allow_subdomains": True, "key_type": "ec", "ttl": "1h"},
        "ssh/config/ca": {"key_type": "ed25519"},
        "ssh/roles/user": {"key_type": "ca", "allow_user_certificates": True, "allowed_users": "ada"},
        "totp/keys/ada": {"generate": True, "issuer": "golden", "account_name": "ada"},
        "transit/keys/data": {},
        "transit/keys/releases": {"type": "ecdsa-p256"},
    }
    for path, body in settings.items():
        server.write(path, body)
    text = "Z29sZGVu"
    server.facts["tokens"]["ciphertext"] = server.write("transit/encrypt/data", {"plaintext": text})["data"]["ciphertext"]
    server.write("transit/keys/data/rotate")
    leaf = server.write("pki/issue/web", {"common_name": "a.example.com", "ttl": "700000h"})["data"]
    server.write("pki/revoke", {"serial_number": leaf["serial_number"]})
    paths = [*settings, "pki/issuer/golden", "pki/cert/" + leaf["serial_number"].replace(":", "-")]
    server.fill(), server.record(*paths), server.stop()


def plugins() -> None:
    """Saves mounts of external plugins with a lease and a login, and a registered program."""
    probe = Path(shutil.copy(shutil.which("vault-plugin-probe") or "vault-plugin-probe", "probe"))
    sha256 = hashlib.sha256(probe.read_bytes()).hexdigest()
    stanza = 'plugin "{0}" "probe" {{\n path = "probe"\n sha256 = "{1}"\n args = ["{0}"]\n api_registration = true\n}}\n'
    stanzas = "".join(stanza.format(kind, sha256) for kind in ["secret", "auth"])
    server = Server(f'storage "file" {{ path = "out/data" }}\nplugin_directory = "{os.getcwd()}"\n{stanzas}')
    server.write("sys/plugins/catalog/secret/probe", {"command": "probe", "sha256": sha256, "version": "v1.0.0", "args": ["a"]})
    server.write("sys/mounts/probe", {"type": "probe"})
    server.write("sys/auth/probe", {"type": "probe", "config": {"default_lease_ttl": "800000h"}})
    server.write("probe/creds", method="GET")
    server.facts["tokens"]["login"] = server.write("auth/probe/login", {"name": "lasting"})["auth"]["client_token"]
    server.stop()
    Path("out/facts.json").write_text(json.dumps(server.facts, indent=1))


def programs() -> None:
    """Saves a store whose seal and whose database connection are external plugins."""
    stanzas = ""
    for kind, name, program, argument in [("kms", "local", "kms-plugin-probe", "envelope"), ("database", "files", "vault-plugin-probe", "database")]:
        path = Path(shutil.which(program) or program)
        sha256 = hashlib.sha256(path.read_bytes()).hexdigest()
        stanzas += f'plugin "{kind}" "{name}" {{\n path = "{path}"\n sha256 = "{sha256}"\n args = ["{argument}"]\n trust = "full"\n}}\n'
    seals = [f'seal "local" {{\n name = "{name}"\n key = "{name[0].upper() * 32}"\n}}\n' for name in ["a", "b"]]
    server = Server(f'storage "file" {{ path = "out/data" }}\n{stanzas}', seals)
    wait(lambda: len(server.write("sys/seals", method="GET")["data"]["keys"]) == 2)
    folder = tempfile.mkdtemp(prefix="files-", dir="/tmp")
    CLEANUP.callback(shutil.rmtree, folder)
    Path(folder, "admin").write_text("first-password")
    login = {"username": "admin", "password": "first-password"}
    server.write("sys/mounts/db", {"type": "database"})
    server.write("db/config/main", {"plugin_name": "files", "allowed_roles": "*", "folder": folder, **login})
    server.write("db/roles/plain", {"db_name": "main", "default_ttl": "800000h"})
    server.facts["tokens"]["user"] = server.write("db/creds/plain", method="GET")["data"]["username"]
    server.stop()
    Path("out/facts.json").write_text(json.dumps(server.facts, indent=1))


def start_double(folder: str, address: str = "") -> str:
    """Starts the double of a service, by default on a free port. Returns its URL."""
    command = [sys.executable, TESTS / "it/tests" / folder / "double.py", *address.split()]
    double = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    CLEANUP.callback(double.kill)
    port = int(double.stdout.readline())
    return f"http://{address}" if address else f"http://127.0.0.1:{port}"


def control(url: str, **changes: object) -> dict:
    """Changes the double of AWS, and returns its state."""
    return json.loads(http("POST", f"{url}/control", changes, {"Content-Type": "text/plain"})[1])


def providers() -> None:
    """Saves a store with the engine `aws` and the auth method `github`. It needs the Python that has moto."""
    urls = [start_double("aws_engine"), start_double("github")]
    [(key, secret)] = control(urls[0], remove="billing")["users"]["server"]["keys"].items()
    server, arn = Server('storage "file" { path = "out/data" }'), "arn:aws:iam::123456789012"
    server.write("sys/mounts/aws", {"type": "aws"})
    server.write("sys/auth/github", {"type": "github"})
    writes = {
        "aws/config/root": {"access_key": key, "secret_key": secret, "iam_endpoint": urls[0], "sts_endpoint": urls[0], "username_template": "billing"},
        "aws/config/lease": {"lease": "800000h", "lease_max": CENTURY},
        "aws/roles/app": {"credential_type": "iam_user", "policy_arns": f"{arn}:policy/read", "iam_groups": "readers", "iam_tags": "a=b"},
        "aws/roles/old": {"arn": f"{arn}:role/deploy"},
        "aws/static-roles/reports": {"username": "reports", "rotation_period": "800000h"},
        "auth/github/config": {"organization": "acme", "base_url": f"{urls[1]}/api/v3", "ttl": "800000h"},
        "auth/github/map/teams/Dev-Ops": {"value": "ops"},
        "auth/github/map/users/alice": {"value": "alice"},
    }
    for path, body in writes.items():
        server.write(path, body)
    server.facts["tokens"]["lease"] = server.write("aws/creds/app")["lease_id"]
    server.write("aws/sts/old")
    server.facts["tokens"]["login"] = server.write("auth/github/login", {"token": "token-of-alice"})["auth"]["client_token"]
    server.facts["reads"] = {path: server.write(path, method="GET")["data"] for path in [*writes, "aws/static-creds/reports"]}
    server.stop()
    Path("out/facts.json").write_text(json.dumps(server.facts, indent=1))


def mfa() -> None:
    """Saves a user with a key and a used code, and a client of the OIDC provider with an access token.

    It also has a header of the UI, and a secret with authors.
    """
    server = Server('storage "file" { path = "out/data" }')
    server.write("sys/auth/staff", {"type": "userpass"})
    server.write("auth/staff/users/ada", {"password": "secret"})
    login = server.write("auth/staff/login/ada", {"password": "secret"})["auth"]
    entity, totp, oidc = login["entity_id"], "identity/mfa/method/totp", "identity/oidc/provider/default"
    server.write(f"identity/entity/id/{entity}", {"metadata": {"email": "ada@example.com"}})
    method = server.write(totp, {"issuer": "Golden", "period": 30_000_000})["data"]["method_id"]
    url = server.write(f"{totp}/admin-generate", {"method_id": method, "entity_id": entity})["data"]["url"]
    server.write("identity/mfa/login-enforcement/all", {"mfa_method_ids": method, "auth_method_types": "userpass"})
    key = url.partition("secret=")[2].partition("&")[0]
    used = subprocess.check_output(["oathtool", "--totp", "-s30000000s", "-b", key], text=True).strip()
    pending = server.write("auth/staff/login/ada", {"password": "secret"})["auth"]["mfa_requirement"]
    server.write("sys/mfa/validate", {"mfa_request_id": pending["mfa_request_id"], "mfa_payload": {method: [used]}})
    address = "https://app.example.com/callback"
    server.write("identity/oidc/assignment/staff", {"entity_ids": entity})
    server.write("identity/oidc/scope/email", {"template": '{"email": {{identity.entity.metadata.email}}}'})
    server.write("identity/oidc/client/app", {"redirect_uris": address, "assignments": "staff", "access_token_ttl": "700000h"})
    server.write(oidc, {"scopes_supported": "email"})
    client = server.write("identity/oidc/client/app", method="GET")["data"]
    client = {name: client[name] for name in ["client_id", "client_secret"]}
    tokens = server.facts["tokens"]
    tokens["login"] = login["client_token"]
    request = {"client_id": client["client_id"], "redirect_uri": address, "scope": "openid", "response_type": "code"}
    code = server.write(f"{oidc}/authorize", request, token="login")["code"]
    issued = server.write(f"{oidc}/token", {"grant_type": "authorization_code", "code": code, "redirect_uri": address, **client})
    server.write("sys/config/ui/headers/X-Golden", {"values": ["a"]})
    server.write("sys/mounts/kv", {"type": "kv-v2"})
    server.write("kv/data/a", {"data": {"k": "v"}})
    server.write("kv/delete/a", {"versions": [1]})
    tokens |= {"entity": entity, "method": method, "url": url, "used": used, "access_token": issued["access_token"], **client}
    server.stop()
    Path("out/facts.json").write_text(json.dumps(server.facts, indent=1))


def pending() -> None:
    """Saves two logins that wait for their codes. `ada` has a key, and `bob` enrols during his login."""
    server, totp = Server('storage "file" { path = "out/data" }'), "identity/mfa/method/totp"
    server.write("sys/auth/staff", {"type": "userpass"})
    for name in ["ada", "bob"]:
        server.write(f"auth/staff/users/{name}", {"password": "secret", "token_policies": name, "token_ttl": "2h"})
    entity = server.write("auth/staff/login/ada", {"password": "secret"})["auth"]["entity_id"]
    method = server.write(totp, {"issuer": "Golden", "period": 600, "enable_self_enrollment": True})["data"]["method_id"]
    server.write("identity/mfa/login-enforcement/all", {"mfa_method_ids": method, "auth_method_types": "userpass"})
    server.facts |= {"method": method, "time": int(time.time())}
    for name, path in [("ada", "admin-generate"), ("bob", "self-enroll")]:
        request = server.write(f"auth/staff/login/{name}", {"password": "secret"})["auth"]["mfa_requirement"]["mfa_request_id"]
        owner = {"entity_id": entity} if name == "ada" else {"mfa_request_id": request}
        url = server.write(f"{totp}/{path}", {"method_id": method, **owner})["data"]["url"]
        key = url.partition("secret=")[2].partition("&")[0]
        code = subprocess.check_output(["oathtool", "--totp", "-s600s", "-b", key], text=True).strip()
        server.facts[name] = {"mfa_request_id": request, "code": code}
    server.stop()
    Path("out/facts.json").write_text(json.dumps(server.facts, indent=1))


def aws() -> None:
    """Saves leases of tagged users, a static role and an unfinished root rotation. It needs the Python that has moto."""
    url, server = start_double("aws_engine", IAM), Server('storage "file" { path = "out/data" }')
    [(key, secret)] = control(url, is_ideal=True, add_key="reports")["users"]["server"]["keys"].items()
    server.write("sys/mounts/aws", {"type": "aws"})
    server.write("aws/config/root", {"access_key": key, "secret_key": secret, "iam_endpoint": url, "sts_endpoint": url,
                                     "username_template": "{{.PolicyName}}"})
    server.write("aws/config/lease", {"lease": "800000h", "lease_max": CENTURY})
    for name in ["own", "replaced"]:
        server.write(f"aws/roles/{name}", {"credential_type": "iam_user", "iam_groups": "readers"})
        server.facts[name] = {"lease_id": server.write(f"aws/creds/{name}")["lease_id"]}
    server.write("aws/static-roles/reports", {"username": "reports", "rotation_period": 60})
    server.facts["tokens"]["static_key"] = server.write("aws/static-creds/reports", method="GET")["data"]["access_key"]
    control(url, fail="DeleteAccessKey")
    server.facts["tokens"]["root_key"] = server.write("aws/config/rotate-root")["data"]["access_key"]
    server.stop()
    server.facts["users"] = control(url)["users"]
    Path("out/facts.json").write_text(json.dumps(server.facts, indent=1))


def rollback() -> None:
    """Saves a replication primary that reports a rollback, with a renewed claim."""
    server = Server('storage "file" { path = "out/data" }', [static_seal("static", "1")])
    server.fill()
    server.write("sys/replication/dr/primary/enable")
    shutil.copy("out/data/core/_activation", "claim")
    server.write("sys/mounts/late", {"type": "kv"})
    os.rename("claim", "out/data/core/_activation")
    wait(lambda: b"storage-rollback" in server.send("GET", "sys/health")[1])
    server.write("sys/mounts/later", {"type": "kv"})
    server.record(), server.stop()


def recovery() -> None:
    """Saves a held mount, a recovery of secrets that a crash has interrupted, and their snapshot."""
    server = Server('storage "file" { path = "out/data" }')
    server.write("sys/mounts/db", {"type": "database"})
    server.write("sys/mounts/kv", {"type": "kv-v2"})
    for number in range(200):
        server.write(f"kv/data/{number // 2:03}", {"data": {"n": number}})
    Path("out/a.snap").write_bytes(server.send("GET", "sys/storage/raft/snapshot")[1])
    nonce = server.write("sys/rotate/root/init", {"secret_shares": 1, "secret_threshold": 1})["data"]["nonce"]
    replies = [server.write("sys/rotate/root/update", {"key": key, "nonce": nonce}) for key in server.facts["keys"]]
    server.facts["keys"] = replies[-1]["data"]["keys"]
    for number in range(100):
        server.write(f"kv/metadata/{number:03}", method="DELETE")
    command = [PROGRAM, "operator", "snapshot", "recover"]
    variables = {"VAULT_ADDR": server.url, "VAULT_TOKEN": server.facts["tokens"]["root"], "VAULT_MAX_RETRIES": "0"}
    subprocess.run([*command, "-mount=db", "-overwrite", "out/a.snap"], env=variables, check=True)
    with subprocess.Popen([*command, "-kv=kv/", "out/a.snap"], env=variables) as client:
        while client.poll() is None and server.send("GET", "kv/data/000")[0] != 200:
            pass
        assert server.send("GET", "kv/data/050")[0] == 404, "the recovery was too fast; try again"
        server.stop(crash=True)
    Path("out/facts.json").write_text(json.dumps(server.facts, indent=1))


def revocation() -> None:
    """Saves tokens of an auth method that has moved and returned, a compressed secret and a wrapped raw response."""
    server = Server('storage "file" { path = "out/data" }')
    tokens, user = server.facts["tokens"], {"password": "secret", "token_ttl": "800000h", "token_policies": "parent"}
    server.write("sys/policies/acl/parent", {"policy": 'path "auth/token/create" { capabilities = ["update"] }'})
    server.write("sys/auth/staff", {"type": "userpass"})

    def log_in(name: str, kind: str) -> None:
        server.write(f"auth/staff/users/{name}", {**user, "token_type": kind})
        tokens[name] = server.write(f"auth/staff/login/{name}", {"password": "secret"})["auth"]["client_token"]

    def move(source: str, target: str) -> None:
        server.write("sys/remount", {"from": source, "to": target})
        wait(lambda: server.send("GET", f"{target}/users/before")[0] == 200)

    log_in("before", "batch")
    move("auth/staff", "auth/other"), move("auth/other", "auth/staff")
    log_in("after", "batch"), log_in("ada", "service")
    server.facts["login_time"] = server.write("auth/token/lookup-self", method="GET", token="ada")["data"]["creation_time"]
    wait(lambda: time.time() > server.facts["login_time"] + 2)
    server.create_token("child", token="ada", policies=["default"])
    server.write("auth/token/renew-self", {"increment": "700000h"}, token="child")
    tokens["wrapped"] = server.write("sys/in-flight-req", method="GET", **{"X-Vault-Wrap-TTL": "700000h"})["wrap_info"]["token"]
    # The second version fits into an entry of 1 MiB, but not together with the metadata.
    server.write("sys/mounts/kv", {"type": "kv-v2"})
    server.write("kv/data/large", {"data": {"k": "first"}})
    server.write("kv/metadata/large", {"custom_metadata": {str(n): "m" * 500 for n in range(20)}})
    server.write("kv/data/large", {"data": {"k": "v" * 1_040_000}})
    server.stop()
    Path("out/facts.json").write_text(json.dumps(server.facts, indent=1))


def versions() -> None:
    """Saves a store that has passed data formats 2 and 3, and a rotated static AWS role. It needs the Python that has moto."""
    url = start_double("aws_engine")
    [(key, secret)] = control(url)["users"]["server"]["keys"].items()
    server = Server('storage "file" { path = "out/data" }')
    method = server.write("identity/mfa/method/totp", {"issuer": "Golden"})["data"]["method_id"]
    server.write("identity/mfa/login-enforcement/all", {"mfa_method_ids": method, "auth_method_types": "userpass"})
    for kind in ["ssh", "aws"]:
        server.write(f"sys/mounts/{kind}", {"type": kind})
    server.write("ssh/roles/backup", {"key_type": "ca", "allow_user_certificates": True, "enforce_default_critical_options": True,
                                      "default_critical_options": {"force-command": "backup"}})
    server.write("aws/config/root", {"access_key": key, "secret_key": secret, "iam_endpoint": url, "sts_endpoint": url})
    server.write("aws/static-roles/reports", {"username": "reports", "rotation_period": 60})

    def access_key() -> str:
        return server.write("aws/static-creds/reports", method="GET")["data"]["access_key"]

    server.facts["tokens"]["previous_key"] = first = access_key()
    wait(lambda: access_key() != first)
    server.write("aws/static-roles/reports", {"username": "reports", "rotation_period": "800000h"})
    server.facts["cluster_id"] = server.write("sys/health", method="GET")["cluster_id"]
    server.facts["history"] = server.write("sys/version-history", method="LIST")["data"]["key_info"]
    server.stop()
    Path("out/facts.json").write_text(json.dumps(server.facts, indent=1))


def imported() -> None:
    """Saves the result of importing a snapshot of the program `vault`. Vault has issued all its tokens."""
    os.mkdir("raft")
    storage, target = 'storage "raft" { path = "raft" }', 'storage "file" { path = "out/data" }'
    server = Server(storage, program=shutil.which("vault"))
    paths = fill_logins(server, "")
    server.fill()
    Path("vault.snap").write_bytes(server.send("GET", "sys/storage/raft/snapshot")[1])
    server.stop()
    server.config.write_text(server.config.read_text().replace(storage, target))
    command = [PROGRAM, "operator", "import", "-from=vault.snap", f"-config={server.config}", "-keys-file=-"]
    # Releases up to 0.6.0 lack the equivalent flag -as-original.
    command.append("-test-copy=false")
    subprocess.run(command, input="\n".join(server.facts["keys"]), text=True, check=True)
    server.program = PROGRAM
    server.start(), server.unseal(), server.record(*paths), server.stop()


def vault():
    """Saves a file storage and a Raft snapshot of Vault."""
    os.mkdir("raft")
    for storage in ['storage "raft" { path = "raft" }', 'storage "file" { path = "out/data" }']:
        server = Server(storage)
        server.write("sys/mounts/kv1", {"type": "kv"})
        server.write("kv1/_under/score", {"n": 1})
        if "raft" in storage:
            Path("out/raft.snap").write_bytes(server.send("GET", "sys/storage/raft/snapshot")[1])
        server.stop()
    Path("out/facts.json").write_text(json.dumps(server.facts, indent=1))


PROGRAM, FOLDER = (Path(argument).resolve() for argument in sys.argv[1:3])
FOLDER.mkdir(exist_ok=True)
STORES = {make.__name__: make for make in [file, static, seals, raft, etcd, postgresql, mysql, dynamodb, logins, secondaries,
                                           moved, engines, plugins, programs, providers, mfa, rollback, recovery, revocation,
                                           versions, pending, aws, imported, vault]}
for store in sys.argv[3:]:
    with tempfile.TemporaryDirectory() as work, contextlib.chdir(work), contextlib.ExitStack() as CLEANUP:
        os.mkdir("out")
        STORES[store]()
        archive = FOLDER / f"{store}.tar.gz"
        subprocess.run(["tar", "-czf", archive, "--owner=0", "--group=0", "-C", "out", "."], check=True)
