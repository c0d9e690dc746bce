"""Runs moto's emulation of AWS on a free port, and stops when standard input is closed.

Prints the port. One KMS key has a fixed ID and fixed key material, so that the tests can decrypt
blobs of earlier releases and of Vault. The argument --ideal turns throttling off.
"""

import os
import sys
from pathlib import Path

from moto.core import DEFAULT_ACCOUNT_ID
from moto.kms.models import kms_backends

sys.path.append(str(Path(__file__).resolve().parents[3] / "tests/testkit"))
from throttled_moto import serve

GOLDEN_KEY = "0f1e2d3c-4b5a-4968-8776-655443322110"


def add_golden_key():
    backend = kms_backends[DEFAULT_ACCOUNT_ID]["us-east-1"]
    key = backend.create_key(None, "ENCRYPT_DECRYPT", "SYMMETRIC_DEFAULT", "golden", None)
    del backend.keys[key.id]
    key.arn = key.arn.replace(key.id, GOLDEN_KEY)
    key.id = GOLDEN_KEY
    key.key_material = bytes(range(32))
    backend.keys[key.id] = key


add_golden_key()
print(serve("--ideal" in sys.argv), flush=True)
sys.stdin.read()
# Unloading moto would keep this process alive after its test.
os._exit(0)
