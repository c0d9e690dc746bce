"""Creates the keys, certificates and signed tokens that `hints.toml` names."""

import base64
import json
import subprocess
import time

from .sandbox import FOLDER, SERVICE


def openssl(arguments: str, given: bytes = b"") -> bytes:
    command = ["openssl", *arguments.split()]
    return subprocess.run(command, input=given, cwd=FOLDER, capture_output=True, check=True).stdout


def signed_token(key_file: str) -> str:
    def encode(part: bytes) -> bytes:
        return base64.urlsafe_b64encode(part).rstrip(b"=")

    now = int(time.time())
    claims = {"sub": "dev", "aud": "dev", "iss": "dev", "dev": "dev", "ops": ["ops"], "iat": now, "exp": now + 10**7}
    message = b".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256"}, claims))
    return (message + b"." + encode(openssl(f"dgst -sha256 -sign {key_file}", message))).decode()


def create() -> dict[str, str]:
    """Returns the values by the names of their placeholders."""
    openssl("ecparam -name prime256v1 -genkey -noout -out ec.pem")
    openssl("genrsa -out rsa.pem 2048")
    authority = "-subj /CN=authority -days 3650 -addext keyUsage=keyCertSign,cRLSign,digitalSignature"
    openssl(f"req -x509 -key ec.pem {authority} -out ca.pem")
    (FOLDER / "index").touch()
    (FOLDER / "ca.cnf").write_text("[ca]\ndatabase = index\n[crl]\nauthorityKeyIdentifier = keyid\n")
    crl = "ca -gencrl -config ca.cnf -name ca -crlexts crl -cert ca.pem -keyfile ec.pem -md sha256 -crldays 365"
    point = openssl("pkey -in ec.pem -pubout -outform DER")[-65:]
    ssh_key = b"".join(len(part).to_bytes(4) + part for part in (b"ecdsa-sha2-nistp256", b"nistp256", point))
    other_name = "-addext subjectAltName=DNS:other.test"
    values = {
        "service": SERVICE,
        "private_key": (FOLDER / "ec.pem").read_text(),
        "public_key": openssl("pkey -in ec.pem -pubout").decode(),
        "certificate": (FOLDER / "ca.pem").read_text(),
        "leaf": openssl("req -x509 -key ec.pem -subj /CN=leaf -addext basicConstraints=CA:FALSE").decode(),
        "crl": openssl(crl).decode(),
        "csr": openssl("req -new -key ec.pem -subj /CN=dev.example.test").decode(),
        "other_csr": openssl(f"req -new -key ec.pem -subj /CN=dev.example.test {other_name}").decode(),
        "ssh_key": f"ecdsa-sha2-nistp256 {base64.b64encode(ssh_key).decode()}",
        "jwt_key": openssl("pkey -in rsa.pem -pubout").decode(),
        "jwt": signed_token("rsa.pem"),
        "next_week": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 7 * 86400)),
    }
    return {name: value.strip() for name, value in values.items()}
