"""`storage "valkey"`: a storage on one Valkey server. The Strongroom server builds the HA lock on its checks.

Each call is one Lua script, because Valkey runs nothing else during a script. The keys in Valkey, after the prefix:

    values, versions    hashes with one field for each entry
    keys                sorted set of the keys of all entries, for listings
"""

from typing import Any

from valkey import Argument, Client, fail
from wit_world import exports
from wit_world.exports.provider import Opened
from wit_world.exports.storage import Check, Check_Absent, Entry, Page, Write, Write_Put
from wit_world.imports import random
from wit_world.imports.types import Capabilities, ErrorKind, Op

# A script delays all other calls, also the renewal of the lock. These limits keep it short.
KEY_BYTES_MAX = 4096
VALUE_BYTES_MAX = 1 << 20
BATCH_OPS_MAX = 1000
BATCH_BYTES_MAX = 8 << 20
PAGE_MAX = 1000
OPEN_TIMEOUT_MS = 5000

GET = "return {redis.call('HGET', KEYS[1], ARGV[1]), redis.call('HGET', KEYS[2], ARGV[1])}"

# Arguments: prefix, lower bound, number of names. It skips the rest of a subtree: '0' is the character after '/'.
LIST = r"""
local prefix, from, names = ARGV[1], ARGV[2], {}
while #names < tonumber(ARGV[3]) do
  local key = redis.call('ZRANGE', KEYS[3], from, '(' .. prefix .. '\255', 'BYLEX', 'LIMIT', 0, 1)[1]
  if not key then break end
  local slash = string.find(key, '/', #prefix + 1, true)
  names[#names + 1] = string.sub(key, #prefix + 1, slash or -1)
  from = slash and '[' .. string.sub(key, 1, slash - 1) .. '0' or '(' .. key
end
return names
"""

# Arguments: number of checks, key and version of each check, then key, version and value of each write. An empty
# version stands for a missing key. Returns the index of the failed check, or nothing.
APPLY = """
local checks = tonumber(ARGV[1])
for i = 1, checks do
  if (redis.call('HGET', KEYS[2], ARGV[2 * i]) or '') ~= ARGV[2 * i + 1] then return i - 1 end
end
for i = 2 * checks + 2, #ARGV, 3 do
  local key, version = ARGV[i], ARGV[i + 1]
  if version == '' then
    redis.call('HDEL', KEYS[1], key)
    redis.call('HDEL', KEYS[2], key)
    redis.call('ZREM', KEYS[3], key)
  else
    redis.call('HSET', KEYS[1], key, ARGV[i + 2])
    redis.call('HSET', KEYS[2], key, version)
    redis.call('ZADD', KEYS[3], 0, key)
  end
end
"""

# `Provider.open` sets both. Each instance of the component has its own.
client: Client
key_prefix: str


def run(op: Op, script: str, *arguments: Argument, writes: bool = False) -> Any:
    """Runs a script on the three keys in Valkey, and returns its result."""
    names = [key_prefix + key for key in ("values", "versions", "keys")]
    return client.call(op.remaining_ms, "EVAL", script, len(names), *names, *arguments, writes=writes)


def check_key(key: str) -> None:
    if len(key.encode()) > KEY_BYTES_MAX:
        fail(ErrorKind.TOO_LARGE, f"the key is longer than {KEY_BYTES_MAX} bytes")
    if "\0" in key or any(segment in ("", ".", "..") for segment in key.split("/")):
        fail(ErrorKind.INVALID_ARGUMENT, "the key is empty, or has a segment that is not allowed")


class Provider(exports.Provider):
    def open(self, settings: list[tuple[str, str]]) -> Opened:
        global client, key_prefix
        values = dict(settings)
        host, _, port = values.pop("address", "").rpartition(":")
        password, key_prefix = values.pop("password", ""), values.pop("prefix", "strongroom:")
        for name in values:
            fail(ErrorKind.CONFIG_INVALID, f'the setting "{name}" is unknown; write address, password or prefix')
        if not (host and port.isdecimal() and 0 < int(port) < 65536):
            fail(ErrorKind.CONFIG_INVALID, 'the setting "address" must be a host and a port, as in localhost:6379')
        client = Client((host.strip("[]"), int(port)), password)
        client.call(OPEN_TIMEOUT_MS, "PING")
        capabilities = Capabilities(
            max_batch_ops=BATCH_OPS_MAX,
            max_batch_bytes=BATCH_BYTES_MAX,
            checks=True,
            changes=False,  # Unused, but the WIT record has this field.
            max_key_bytes=KEY_BYTES_MAX,
            max_value_bytes=VALUE_BYTES_MAX,
            clustered=False,
        )
        return Opened(storage=capabilities, ha_lock=False, seal=False, shareable=True)

    def close(self) -> None:
        client.close()


class Storage(exports.Storage):
    def get(self, op: Op, key: str) -> Entry | None:
        check_key(key)
        value, version = run(op, GET, key)
        return Entry(value, version) if version else None

    def apply(self, op: Op, checks: list[Check], writes: list[Write]) -> list[bytes]:
        arguments: list[Argument] = [len(checks)]
        for check in checks:
            key, version = (check.value, b"") if isinstance(check, Check_Absent) else check.value
            check_key(key)
            # No value has an empty version, so such a check must fail, even for a missing key.
            arguments += [key, version if version or isinstance(check, Check_Absent) else b"none"]
        versions, size = [], 0
        for write in writes:
            key, value = write.value if isinstance(write, Write_Put) else (write.value, b"")
            check_key(key)
            if len(value) > VALUE_BYTES_MAX:
                fail(ErrorKind.TOO_LARGE, f"the value is longer than {VALUE_BYTES_MAX} bytes")
            # A random version never comes back. A counter would, after Valkey was restored from a backup.
            versions.append(random.draw(16) if isinstance(write, Write_Put) else b"")
            arguments += [key, versions[-1], value]
            size += len(key.encode()) + len(value)
        if max(len(checks), len(writes)) > BATCH_OPS_MAX or size > BATCH_BYTES_MAX:
            fail(ErrorKind.TOO_LARGE, "the batch has too many checks, writes or bytes")
        failed = run(op, APPLY, *arguments, writes=True)
        if failed is not None:
            fail(ErrorKind.CONFLICT, "another writer has changed a checked key", failed_check=failed)
        return versions

    def list(self, op: Op, prefix: str, after: str, limit: int) -> Page:
        if prefix:
            if not prefix.endswith("/"):
                fail(ErrorKind.INVALID_ARGUMENT, "the prefix must be empty or end in '/'")
            check_key(prefix[:-1])
        limit = min(limit or PAGE_MAX, PAGE_MAX)
        name, slash, _ = after.partition("/")
        start = f"[{prefix}{name}0" if slash else f"({prefix}{name}"
        names = run(op, LIST, prefix, start, limit + 1)
        return Page([name.decode() for name in names[:limit]], more=len(names) > limit)

    def health(self, op: Op) -> None:
        client.call(op.remaining_ms, "PING")
