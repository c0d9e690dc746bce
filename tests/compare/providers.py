"""Finds the storage backends, HA locks and seals of an example, and points them at the sandbox."""

import json
import re
from collections.abc import Iterator

from .sandbox import ENVIRONMENT, FOLDER, SERVICE, SERVICE_PORT

ADDRESS = f"127.0.0.1:{SERVICE_PORT}"
FILES = FOLDER / "providers"
GOOGLE_ACCOUNT = FILES / "account.json"
# With complete credentials, no provider asks a metadata service.
VARIABLES = {**ENVIRONMENT, "AZURE_TENANT_ID": "dummy", "GOOGLE_APPLICATION_CREDENTIALS": str(GOOGLE_ACCOUNT)}
COMMENT = re.compile(r"(?:^|\s)#.*")
STANZA = re.compile(r'^ *(storage|ha_storage|seal) +"([^"]+)" *\{((?:[^{}]|\{[^{}]*\})*)\}', re.MULTILINE)
# The host of a URL, or a host with a port.
HOST = re.compile(r'(://(?:[^"/@]*@)?)[^"/,]+|([",])[\w.-]+:\d+(?=[",])')
ABSOLUTE_FOLDER = re.compile(r'("(?:file://)?)/(?:[^"/]+/)*')
# Settings that replace the default addresses for which the sandbox has no variable.
OVERRIDES = {
    "azure": {"endpoint": f"https://{ADDRESS}"},
    # The host is VAULT_NAME.RESOURCE.
    "azurekeyvault": {"vault_name": "127", "resource": ADDRESS.removeprefix("127.")},
    "gcpckms": {"endpoint": SERVICE},
    "gcs": {"endpoint": SERVICE},
    "kubernetes": {"kubeconfig": f"{FILES}/kubeconfig"},
    "s3": {"endpoint": SERVICE},
}


def stanzas(text: str) -> Iterator[str]:
    """Yields each stanza of a provider, with the addresses and files of the sandbox."""
    for kind, label, original in STANZA.findall(COMMENT.sub("", text)):
        body = HOST.sub(rf"\g<1>\g<2>{ADDRESS}", original).replace('"…"', '"dummy"')
        body = ABSOLUTE_FOLDER.sub(rf"\1{FILES}/", body)
        for key, value in OVERRIDES.get(label, {}).items():
            body = re.sub(rf'\b{key}\s*=\s*"[^"]*"', "", body) + f'\n{key} = "{value}"'
        lines = [" ".join(line.split()) for line in body.splitlines() if line.strip()]
        yield "\n".join([f'{kind} "{label}" {{', *lines, "}"])


def create_files(stanza: str, keys: dict[str, str]) -> None:
    """Creates the credentials and certificates that a stanza names."""
    kubeconfig = {
        "current-context": "dummy",
        "contexts": [{"name": "dummy", "context": {"cluster": "dummy", "user": "dummy", "namespace": "dummy"}}],
        "clusters": [{"name": "dummy", "cluster": {"server": f"https://{ADDRESS}"}}],
        "users": [{"name": "dummy", "user": {"token": "dummy"}}],
    }
    account = {
        "type": "service_account",
        "client_email": "dummy@example.test",
        "private_key": (FOLDER / "rsa.pem").read_text(),
        "private_key_id": "dummy",
        "project_id": "dummy",
        "token_uri": SERVICE,
    }
    contents = {
        "credentials": json.dumps(account),
        "kubeconfig": json.dumps(kubeconfig),
        "tls_ca_file": keys["certificate"],
    }
    FILES.mkdir(exist_ok=True)
    GOOGLE_ACCOUNT.write_text(contents["credentials"])
    for key, scheme, name in re.findall(rf'(\w+) = "(file://)?{FILES}/([^"]+)"', stanza):
        if scheme or key in contents:
            (FILES / name).write_text(contents.get(key, "01" * 32))
