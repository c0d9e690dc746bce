#!/usr/bin/env python3
"""Fills OpenBao for the tests of the import, and saves its data with the responses that clients got.

usage: make_openbao.py PROGRAM FOLDER
"""

import base64
import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path

LONG = "700000h"
# The new server gets these settings too.
SETTINGS = """max_lease_ttl = "876000h"
unsafe_allow_api_audit_creation = true
audit "file" "declared" { options { file_path = "discard" } }
"""
TEXT = base64.b64encode(b"a secret text").decode()
PASSWORD_POLICY = 'length = 12\nrule "charset" { charset = "ab" }\n'
# The responses of the two servers differ in these fields: versions, and times that count down.
VERSIONS = ["running_plugin_version", "deprecation_status"]
COUNTDOWN = ["ttl"]
# Strongroom lacks these fields, as Vault does.
JWT_OF_OPENBAO = ["callback_mode", "oidc_disable_confirmation", "override_allowed_server_names", "status",
                  "token_policies_template_claims"]


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def wait(is_done):
    for _ in range(1200):
        with contextlib.suppress(OSError):
            if is_done():
                return
        time.sleep(0.1)
    sys.exit("the server does not get ready")


class Server:
    def __init__(self, storage):
        port, cluster = free_port(), f"127.0.0.1:{free_port()}"
        self.url, self.root = f"http://127.0.0.1:{port}", ""
        self.calls, self.skips = [], {}
        Path("server.hcl").write_text(
            f'{storage}\n{SETTINGS}api_addr = "{self.url}"\ncluster_addr = "https://{cluster}"\n'
            f'listener "tcp" {{\n tls_disable = true\n address = "127.0.0.1:{port}"\n'
            f' cluster_address = "{cluster}"\n}}\n')
        self.start()
        keys = Client(self).post("sys/init", {"secret_shares": 3, "secret_threshold": 2})
        self.keys, self.root = keys["keys"][:2], keys["root_token"]
        self.unseal()

    def start(self):
        with open("log", "a") as log:
            command = [PROGRAM, "server", "-config=server.hcl"]
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env={"HOME": os.getcwd()})
        CLEANUP.callback(self.process.kill)
        wait(lambda: Client(self).send("GET", "sys/seal-status"))

    def unseal(self):
        for key in self.keys:
            Client(self).post("sys/unseal", {"key": key})
        wait(lambda: all(Client(self).send("GET", path)[0] == 200 for path in ["sys/health", "sys/mounts"]))

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def record(self):
        """Makes the planned calls, and saves their responses. The saved data must not get their effects."""
        responses = []
        for client, method, path, body, select in self.calls:
            status, text = client.send(method, path, body)
            response = json.loads(text or "{}")
            call = {"namespace": client.namespace, "token": client.token, "method": method, "path": path}
            responses.append({**call, "body": body, "status": status, "response": select(response) if status == 200 else {}})
        facts = {"keys": self.keys, "settings": SETTINGS, "skips": self.skips, "responses": responses}
        Path("out/facts.json").write_text(json.dumps(facts, indent=1))


class Client:
    def __init__(self, server, namespace="", token=None):
        self.server, self.namespace = server, namespace
        self.token = server.root if token is None else token

    def using(self, token):
        return Client(self.server, self.namespace, token)

    def send(self, method, path, body=None, **headers):
        headers |= {"X-Vault-Token": self.token, "X-Vault-Namespace": self.namespace}
        data = None if body is None else json.dumps(body).encode()
        try:
            response = urllib.request.urlopen(urllib.request.Request(f"{self.server.url}/v1/{path}", data, headers, method=method))
        except urllib.error.HTTPError as error:
            response = error
        return response.status, response.read()

    def post(self, path, body=None, method="POST", **headers):
        status, text = self.send(method, path, body, **headers)
        assert status < 300, (self.namespace, path, status, text)
        return json.loads(text or "null")

    def set(self, path, body, without=()):
        """Writes settings, and plans their read."""
        response = self.post(path, body)
        self.see(path, without=without)
        return response

    def see(self, path, method="GET", body=None, without=(), only=None):
        """Plans a call, of whose response the status and the data count."""
        def select(response):
            data = response.get("data") or {}
            return {"data": {name: data[name] for name in only or data if name not in without}}
        self.server.calls.append((self, method, path, body, select))

    def see_login(self, path, body):
        """Plans a call that returns a token."""
        def select(response):
            return {"auth": {name: response["auth"][name] for name in ["policies", "entity_id", "token_type"]}}
        self.server.calls.append((self, "POST", path, body, select))

    def mount(self, path, kind, **settings):
        table = "sys/" if path.startswith("auth/") else "sys/mounts/"
        self.post(table + path, {"type": kind, **settings})
        self.see(table + path, without=VERSIONS)

    def create_token(self, **parameters):
        return self.post("auth/token/create", {"policies": ["reader"], "ttl": LONG, **parameters})["auth"]["client_token"]


def secrets(client):
    client.mount("kv1", "kv", description="version 1", local=True, config={"max_lease_ttl": "48h"})
    client.mount("kv2", "kv", options={"version": "2"})
    client.set("kv1/dir/app", {"of": client.namespace, "n": 12345678901234567890})
    wait(lambda: client.send("POST", "kv2/config", {"max_versions": 7})[0] < 300)
    for n in range(1, 5):
        client.post("kv2/data/dir/app", {"data": {"n": n}})
        client.see(f"kv2/data/dir/app?version={n}")
    client.post("kv2/delete/dir/app", {"versions": [2]})
    client.post("kv2/destroy/dir/app", {"versions": [3]})
    client.set("kv2/metadata/dir/app", {"custom_metadata": {"owner": "ops"}})
    client.set("kv2/metadata/guarded", {"metadata_cas_required": True, "metadata_cas": 0})
    client.set("kv2/config", {"metadata_cas_required": True})
    client.see("kv2/metadata/dir", "LIST")


def policies(client):
    rules = 'path "kv1/*" { capabilities = ["read"] }\npath "app/kv1/*" { capabilities = ["read"] }\n'
    client.post("sys/policies/acl/reader", {"policy": "# first version"})
    client.set("sys/policies/acl/reader", {"policy": rules})
    own = 'path "kv2/data/{{identity.entity.name}}" { capabilities = ["read"] }'
    client.set("sys/policies/acl/own", {"policy": own, "cas_required": True, "cas": -1, "ttl": LONG,
                                        "allow_slashes_in_identity_templates": True})
    client.set("sys/policies/password/short", {"policy": PASSWORD_POLICY})
    client.see("sys/policies/acl/default")
    # OpenBao lists the policy "root" only in the root namespace.
    if not client.namespace:
        client.see("sys/policies/acl", "LIST")


def tokens(client):
    service, batch, revoked = client.create_token(meta={"a": "b"}), client.create_token(type="batch"), client.create_token()
    client.post("auth/token/revoke", {"token": revoked})
    client.using(service).set("cubbyhole/mine", {"of": client.namespace})
    for token in [service, batch, revoked]:
        client.using(token).see("kv1/dir/app")
        client.using(token).see("kv2/data/dir/app")
        client.using(token).see("auth/token/lookup-self", without=COUNTDOWN)
        for namespace in ["", "team", "team/app"]:
            Client(client.server, namespace, token).see("kv1/dir/app")
    client.using(service).see_login("auth/token/renew-self", {})
    client.set("auth/token/roles/ci", {"allowed_policies": ["reader"], "orphan": True, "token_period": "1h"})
    wrapped = client.post("kv1/dir/app", method="GET", **{"X-Vault-Wrap-TTL": LONG})["wrap_info"]["token"]
    for _ in range(2):
        client.using(wrapped).see("sys/wrapping/unwrap", "POST")
    client.see("auth/token/revoke", "POST", {"token": service})
    client.using(service).see("kv1/dir/app")


def guests(home, app):
    """Adds a token of `home` that has children, a lease and a cubbyhole in the lower namespace `app`."""
    rules = 'path "*" { capabilities = ["create", "read", "update", "sudo"] }'
    home.post("sys/policies/acl/guest", {"policy": rules})
    text = home.create_token(policies=["guest"], **({} if home.namespace else {"id": "custom-guest"}))
    guest = app.using(text)
    guest.set("cubbyhole/mine", {"of": "guest"})
    children = [app.using(guest.create_token(type=kind)) for kind in ["service", "batch"]]
    lease = {"lease_id": guest.post("ssh/creds/once", {"ip": "192.0.2.7"})["lease_id"]}
    app.see("sys/leases/lookup", "POST", lease, only=["id", "expire_time", "issue_time", "renewable"])
    headers = {"X-Vault-Wrap-TTL": LONG, "X-Vault-Wrap-Format": "jwt"}
    wrapped = app.post("sys/wrapping/wrap", {"of": "guest"}, **headers)["wrap_info"]["token"]
    # OpenBao keeps all wrapping tokens in JWT format in the root namespace.
    Client(app.server).see("sys/wrapping/unwrap", "POST", {"token": wrapped})
    for child in children:
        child.see("auth/token/lookup-self", without=COUNTDOWN)
        home.see("auth/token/lookup", "POST", {"token": child.token}, without=COUNTDOWN)
    home.see("auth/token/revoke", "POST", {"token": text})
    for child in children:
        child.see("kv1/dir/app")


def logins(client):
    terms = {"token_policies": ["reader"], "token_ttl": LONG}
    client.mount("auth/userpass", "userpass", config={"listing_visibility": "unauth"})
    client.set("auth/userpass/users/dev", {"password": "old password", **terms})
    auth = client.using("").post("auth/userpass/login/dev", {"password": "old password"})["auth"]
    client.using(auth["client_token"]).see_login("auth/token/renew-self", {})
    for password in ["old password", "wrong"]:
        client.using("").see_login("auth/userpass/login/dev", {"password": password})
    client.set(f"identity/entity/id/{auth['entity_id']}", {"name": "dev", "policies": ["own"], "metadata": {"a": "b"}})
    client.set("identity/group/name/ops", {"member_entity_ids": [auth["entity_id"]], "policies": ["ops"]},
               without=["modify_index"])  # Each start of OpenBao raises it.
    client.set("identity/oidc/config", {"issuer": "https://id.example.com"})
    client.set("identity/oidc/key/apps", {"algorithm": "ES256", "allowed_client_ids": ["*"]})
    client.set("identity/oidc/role/app", {"key": "apps", "ttl": "1h"})

    client.set("auth/userpass/users/locked", {"password": "old password", "token_strictly_bind_ip": True})
    rules = {"lockout_threshold": "2", "lockout_duration": LONG}
    client.post("sys/auth/userpass/tune", {"user_lockout_config": rules})
    for _ in range(2):
        client.using("").send("POST", "auth/userpass/login/locked", {"password": "wrong"})
    client.using("").see_login("auth/userpass/login/locked", {"password": "old password"})

    client.mount("auth/approle", "approle")
    client.set("auth/approle/role/app", {"secret_id_num_uses": 1, **terms})
    role_id = client.post("auth/approle/role/app/role-id", method="GET")["data"]["role_id"]
    login = {"role_id": role_id, "secret_id": client.post("auth/approle/role/app/secret-id", {})["data"]["secret_id"]}
    client.using("").post("auth/approle/login", login)
    client.using("").see_login("auth/approle/login", login)
    login = {"role_id": role_id, "secret_id": client.post("auth/approle/role/app/secret-id", {})["data"]["secret_id"]}
    client.using("").see_login("auth/approle/login", login)


def external_logins(client, certificate, public_key):
    """Stores settings for other systems. Nothing listens at their address, and nothing calls it."""
    address, terms = f"127.0.0.1:{free_port()}", {"token_policies": ["reader"]}
    for kind in ["cert", "jwt", "kubernetes", "ldap"]:
        client.mount(f"auth/{kind}", kind)
    client.set("auth/cert/certs/web", {"certificate": certificate, "allowed_common_names": ["a.example.com"], **terms})
    client.set("auth/jwt/config", {"jwt_validation_pubkeys": [public_key], "bound_issuer": "ci"}, without=JWT_OF_OPENBAO)
    client.set("auth/jwt/role/ci", {"role_type": "jwt", "user_claim": "sub", "bound_audiences": ["bao"], **terms},
               without=JWT_OF_OPENBAO)
    client.set("auth/kubernetes/config", {"kubernetes_host": f"https://{address}", "kubernetes_ca_cert": certificate,
                                          "disable_local_ca_jwt": True})
    client.set("auth/kubernetes/role/app", {"bound_service_account_names": ["app"],
                                            "bound_service_account_namespaces": ["prod"], **terms})
    client.set("auth/ldap/config", {"url": f"ldap://{address}", "userdn": "ou=people,dc=example,dc=com"})
    client.set("auth/ldap/groups/ops", {"policies": ["reader"]})
    client.mount("database", "database")
    client.set("database/config/main", {"plugin_name": "postgresql-database-plugin", "verify_connection": False,
                                        "connection_url": f"postgres://{{{{username}}}}:{{{{password}}}}@{address}/app",
                                        "username": "bao", "password": "secret", "allowed_roles": ["app"]})
    client.set("database/roles/app", {"db_name": "main", "creation_statements": ['CREATE ROLE "{{name}}"']})


def authorities(client):
    """Adds the records of `pki` and `ssh` that Vault lacks."""
    client.set("pki/roles/bounded", {"allowed_ip_sans_cidr": ["192.0.2.0/24", "2001:db8::/32"],
                                     "allow_globs_in_identity_templates": True, "not_after_bound": "ttl-limited",
                                     "not_before_bound": "forbid", "not_before": "2020-01-01T00:00:00Z"})
    client.set("pki/config/crl", {"allow_expired_cert_revocation": True})
    client.set("pki/config/auto-tidy", {"tidy_invalid_certs": True, "revoked_safety_buffer": "5h", "page_size": 50})
    client.set("pki/config/acme", {"eab_policy": "always-required"})
    client.post("pki/acme/new-eab", {})
    client.see("pki/eab", "LIST")

    client.post("ssh/issuers/import/next", {"generate_signing_key": True, "key_type": "ec", "set_default": True})
    client.see("ssh/issuers", "LIST")
    client.set("ssh/roles/next", {"key_type": "ca", "allow_host_certificates": True, "issuer_ref": "next",
                                  "allow_commas_in_identity_templates": True})
    client.post("sys/mounts/ssh/tune", {"default_lease_ttl": LONG})
    client.set("ssh/roles/once", {"key_type": "otp", "default_user": "app", "cidr_list": "192.0.2.0/24"})
    password = client.post("ssh/creds/once", {"ip": "192.0.2.7"})["data"]["key"]
    client.see("ssh/verify", "POST", {"otp": password})


def engines(client):
    """Returns a CA certificate and a public key."""
    for kind in ["pki", "ssh", "totp", "transit"]:
        client.mount(kind, kind)
    client.set("transit/keys/data", {})
    ciphertext = client.post("transit/encrypt/data", {"plaintext": TEXT})["data"]["ciphertext"]
    client.post("transit/keys/data/rotate", {})
    client.see("transit/decrypt/data", "POST", {"ciphertext": ciphertext})
    client.see("transit/hmac/data", "POST", {"input": TEXT})
    client.set("transit/keys/mac", {"type": "hmac", "key_size": 40})
    client.see("transit/hmac/mac", "POST", {"input": TEXT})
    for name in ["long-nonce", "paused"]:
        client.set(f"transit/keys/{name}", {"type": "xchacha20-poly1305"})
        client.see(f"transit/decrypt/{name}", "POST", client.post(f"transit/encrypt/{name}", {"plaintext": TEXT})["data"])
    client.post("transit/keys/paused/soft-delete", method="DELETE")
    public_key = client.set("transit/keys/sign", {"type": "ecdsa-p256"})["data"]["keys"]["1"]["public_key"]
    signature = client.post("transit/sign/sign", {"input": TEXT})["data"]["signature"]
    client.see("transit/verify/sign", "POST", {"input": TEXT, "signature": signature})

    root = {"common_name": "Root", "issuer_name": "root", "key_type": "ec", "ttl": "800000h"}
    certificate = client.post("pki/root/generate/internal", root)["data"]["certificate"]
    client.set("pki/roles/web", {"allowed_domains": ["example.com"], "allow_subdomains": True, "key_type": "ec"})
    serial = client.post("pki/issue/web", {"common_name": "a.example.com", "ttl": LONG})["data"]["serial_number"]
    client.post("pki/revoke", {"serial_number": serial})
    client.see("pki/cert/" + serial.replace(":", "-"))
    client.see("pki/issuer/root")
    client.see("pki/issue/web", "POST", {"common_name": "b.example.com", "ttl": "1h"}, only=["issuing_ca"])

    client.set("ssh/config/ca", {"generate_signing_key": True, "key_type": "ed25519"})
    client.set("ssh/roles/user", {"key_type": "ca", "allow_user_certificates": True, "allowed_users": "*"})
    authorities(client)
    client.set("totp/keys/mail", {"generate": True, "issuer": "Example", "account_name": "dev", "exported": False})
    return certificate, public_key


def system(root):
    root.post("sys/audit/enabled", {"type": "file", "options": {"file_path": "discard"}})
    for device in ["declared", "enabled"]:
        # The first hash creates the salt.
        root.post(f"sys/audit-hash/{device}", {"input": "a"})
        root.see(f"sys/audit-hash/{device}", "POST", {"input": "a"})
    root.set("sys/config/auditing/request-headers/x-trace", {"hmac": True})
    root.set("sys/quotas/rate-limit/app", {"path": "team/app/kv1/dir/*", "rate": 5000})
    root.set("sys/quotas/rate-limit/team", {"path": "team/", "rate": 6000, "inheritable": True})
    root.post("sys/rotate")

    root.post("sys/namespaces/locked", {})
    locked = Client(root.server, "locked")
    unlock_key = root.post("sys/namespaces/api-lock/lock/locked", {})["data"]["unlock_key"]
    locked.see("sys/mounts/cubbyhole", without=VERSIONS + ["type"])
    root.see("sys/namespaces/api-lock/unlock/locked", "POST", {"unlock_key": unlock_key})
    locked.see("sys/mounts/cubbyhole", without=VERSIONS + ["type"])

    root.post("sys/namespaces/sealed", {"seal": 'seal "shamir" {\n shares = 1\n threshold = 1\n}'})
    root.post("sys/namespaces/a%25b", {})
    root.server.skips = {"sealed/": "a seal of its own", "'a%b/'": "cannot be used as a namespace name"}


def fill(server):
    root, team, app = (Client(server, namespace) for namespace in ["", "team", "team/app"])
    root.set("sys/namespaces/team", {"custom_metadata": {"owner": "ops"}})
    team.set("sys/namespaces/app", {})
    for client in [root, team, app]:
        secrets(client), policies(client)
    for client in [root, team, app]:
        tokens(client), logins(client)
    for client in [root, app]:
        external_logins(client, *engines(client))
    guests(root, app), guests(team, app)
    system(root)


def file():
    server = Server('storage "file" { path = "data" }')
    fill(server), server.stop()
    shutil.copytree("data", "out/data")
    server.start(), server.unseal(), server.record()


def raft():
    os.mkdir("raft")
    server = Server('storage "raft" {\n path = "raft"\n performance_multiplier = 1\n}')
    fill(server)
    Path("out/raft.snap").write_bytes(Client(server).send("GET", "sys/storage/raft/snapshot")[1])
    server.record()


PROGRAM, FOLDER = (Path(argument).resolve() for argument in sys.argv[1:3])
FOLDER.mkdir(exist_ok=True)
for make in [file, raft]:
    with tempfile.TemporaryDirectory() as work, contextlib.chdir(work), contextlib.ExitStack() as CLEANUP:
        os.mkdir("out")
        make()
        archive = FOLDER / f"{make.__name__}.tar.gz"
        subprocess.run(["tar", "-czf", archive, "--owner=0", "--group=0", "-C", "out", "."], check=True)
