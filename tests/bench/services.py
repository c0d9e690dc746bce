"""Starts the services that hold the data or the HA lock of a cluster, each behind a relay."""

import hashlib
import json
import os
import shutil
import subprocess
from pathlib import Path

from network import LOOPBACK, Network
from server import Failure

# Mount point of the cluster's own tmpfs. On a disk, parallel clusters would delay each other's syncs.
DATA = Path("/dev/shm")
VAULT_TABLES = """
    CREATE TABLE vault_kv_store (
        parent_path TEXT COLLATE "C" NOT NULL, path TEXT COLLATE "C", key TEXT COLLATE "C",
        value BYTEA, PRIMARY KEY (path, key)
    );
    CREATE TABLE vault_ha_locks (
        ha_key TEXT COLLATE "C" PRIMARY KEY, ha_identity TEXT COLLATE "C" NOT NULL,
        ha_value TEXT COLLATE "C", valid_until TIMESTAMP WITH TIME ZONE NOT NULL
    );
"""
S3_PORT = 8333
BUCKET, REGION = "bench", "us-east-1"
ACCESS_KEY, SECRET_KEY = "bench-access-key", "bench-secret-key"
# The default gRPC port of the S3 gateway would collide with the gateway's relay.
WEED = (
    "env WEED_MASTER_VOLUME_GROWTH_COPY_1=1"
    f" weed server -dir=. -ip={LOOPBACK} -ip.bind={LOOPBACK} -master.peers=none"
    " -master.telemetry=false -master.volumeSizeLimitMB=1024 -volume.max=100 -volume.minFreeSpace=0"
    f" -s3 -s3.config=s3.json -s3.port={S3_PORT} -s3.port.grpc={S3_PORT + 1} -s3.port.iceberg=0"
)


def launch(
    command: list[str], log: Path, user: str | None = None
) -> subprocess.Popen[bytes]:
    variables = {"PATH": os.environ["PATH"], "HOME": str(DATA)}
    variables["AWS_EC2_METADATA_DISABLED"] = "true"
    with log.open("ab") as output:
        return subprocess.Popen(
            command, stdout=output, stderr=output, env=variables, cwd=DATA, user=user
        )


async def start_etcd(network: Network, logs: Path) -> str:
    """Starts three members, and returns the settings of its stanza."""
    peers = {port: f"http://{LOOPBACK}:{port + 1}" for port in (2370, 2380, 2390)}
    members = ",".join(f"{port}={peer}" for port, peer in peers.items())
    urls = []
    for port, peer in peers.items():
        urls.append(f"http://{await network.relay(port)}")
        command = (
            f"etcd --name {port} --initial-cluster {members}"
            f" --listen-peer-urls {peer} --initial-advertise-peer-urls {peer}"
            f" --listen-client-urls http://{LOOPBACK}:{port} --advertise-client-urls {urls[-1]}"
        )
        launch(command.split(), logs / "etcd.log")
    return f'address = "{",".join(urls)}"'


async def start_postgresql(network: Network, logs: Path) -> str:
    """Starts a server, and returns the settings of its stanza."""
    debian = sorted(map(str, Path("/usr/lib/postgresql").glob("*/bin")))
    initdb = shutil.which("initdb", path=":".join([*debian, os.environ["PATH"]]))
    if not initdb:
        raise Failure("PostgreSQL is missing; install it: tests/run tools")

    def run(program: str, *options: str) -> None:
        command = [str(Path(initdb).with_name(program)), *options]
        if launch(command, logs / "postgresql.log", "nobody").wait():
            raise Failure(f"{program} has failed; see postgresql.log")

    run("initdb", "--username=postgres", "--auth=trust", "--encoding=UTF8", "pg")
    run("pg_ctl", "start", "-D", "pg", "-o", f"-k {DATA} -N 300")
    run("psql", "-h", LOOPBACK, "-U", "postgres", "-c", VAULT_TABLES)
    url = f"postgres://postgres@{await network.relay(5432)}/postgres?sslmode=disable"
    return f'connection_url = "{url}"'


async def start_s3(network: Network, logs: Path) -> str:
    """Starts SeaweedFS with an empty bucket, and returns the settings of its stanza."""
    keys = {"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}
    identity = {"name": "bench", "credentials": [keys], "actions": ["Admin"]}
    (DATA / "s3.json").write_text(json.dumps({"identities": [identity]}))

    # SeaweedFS has sockets with fixed names in /tmp, which parallel clusters must not share.
    script = f"mount -t tmpfs tmpfs /tmp && exec {WEED}"
    launch(["unshare", "--mount", "sh", "-c", script], logs / "s3.log")

    put_s3(BUCKET, "", logs)

    # SeaweedFS 4.18 delays its second write until it has run for 15 s, which outlasts an HA lock.
    put_s3("warm-up", "", logs)
    put_s3("warm-up/first", "1", logs)
    put_s3("warm-up/second", "2", logs)

    return f"""
        endpoint = "http://{await network.relay(S3_PORT)}"
        s3_force_path_style = "true"
        bucket = "{BUCKET}"
        region = "{REGION}"
        access_key = "{ACCESS_KEY}"
        secret_key = "{SECRET_KEY}"
    """


def put_s3(path: str, body: str, logs: Path) -> None:
    """Creates a bucket or an object, and retries while SeaweedFS starts."""
    # S3 requires this digest in a header, which curl 7 does not send.
    digest = hashlib.sha256(body.encode()).hexdigest()
    command = (
        "curl --silent --show-error --fail --retry 60 --retry-delay 1 --retry-all-errors"
        f" --aws-sigv4 aws:amz:{REGION}:s3 --user {ACCESS_KEY}:{SECRET_KEY}"
        f" --header x-amz-content-sha256:{digest} --header Content-Type:text/plain"
        f" --request PUT http://{LOOPBACK}:{S3_PORT}/{path}"
    )
    if launch([*command.split(), "--data", body], logs / "s3.log").wait():
        raise Failure(f"cannot create {path} in SeaweedFS; see s3.log")


SERVICES = {"etcd": start_etcd, "postgresql": start_postgresql, "s3": start_s3}
