"""Runs moto's emulation of AWS KMS on a free port, and stops when standard input is closed.

Prints the port. The key has the alias "unseal".
"""

import sys
from pathlib import Path

import boto3
from botocore.config import Config

sys.path.append(str(Path(__file__).resolve().parents[5] / "tests/testkit"))
from throttled_moto import serve

port = serve()
kms = boto3.client(
    "kms",
    endpoint_url=f"http://127.0.0.1:{port}",
    region_name="eu-west-1",
    aws_access_key_id="id",
    aws_secret_access_key="secret",
    config=Config(proxies={}),
)
kms.create_alias(AliasName="alias/unseal", TargetKeyId=kms.create_key()["KeyMetadata"]["KeyId"])
print(port, flush=True)
sys.stdin.read()
