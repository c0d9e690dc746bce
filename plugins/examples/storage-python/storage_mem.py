"""`storage "mem-python"`: an example of a storage that keeps its entries in memory.

Replace the dictionary with calls to your service. `wit/storage.wit` documents what each method must do. The classes have
the names of the exported interfaces, and componentize-py generates the module `wit_world`.
"""

from bisect import bisect_left
from itertools import count

from componentize_py_types import Err
from wit_world import exports
from wit_world.exports.provider import Opened
from wit_world.exports.storage import Check_Absent, Entry, Page, Write_Put
from wit_world.imports.types import Capabilities, Error, ErrorKind

KEY_BYTES_MAX = 32_768
VALUE_BYTES_MAX = 1 << 20
BATCH_OPS_MAX = 10_000
BATCH_BYTES_MAX = 16 << 20
PAGE_MAX = 10_000

# Entries by key, and the sorted keys. Python compares code points, which gives the byte order of UTF-8, as the contract
# requires.
entries = {}
keys = []
revisions = count(1)


def refuse(kind, message, failed_check=None):
    raise Err(Error(kind, message, retryable=False, maybe_applied=False, failed_check=failed_check))


def check_key(key):
    if len(key.encode()) > KEY_BYTES_MAX:
        refuse(ErrorKind.TOO_LARGE, f"the key is longer than {KEY_BYTES_MAX} bytes")
    if "\0" in key or any(segment in ("", ".", "..") for segment in key.split("/")):
        refuse(ErrorKind.INVALID_ARGUMENT, "the key is empty, or has a segment that is not allowed")


def check_batch(checks, writes):
    size = 0
    for write in writes:
        key, value = write.value if isinstance(write, Write_Put) else (write.value, b"")
        check_key(key)
        if len(value) > VALUE_BYTES_MAX:
            refuse(ErrorKind.TOO_LARGE, f"the value is longer than {VALUE_BYTES_MAX} bytes")
        size += len(key.encode()) + len(value)
    for check in checks:
        check_key(check.value if isinstance(check, Check_Absent) else check.value[0])
    if max(len(checks), len(writes)) > BATCH_OPS_MAX or size > BATCH_BYTES_MAX:
        refuse(ErrorKind.TOO_LARGE, "the batch has too many checks, writes or bytes")


def holds(check):
    if isinstance(check, Check_Absent):
        return check.value not in entries
    key, version = check.value
    return key in entries and entries[key].version == version


def put(key, value):
    """Writes a value and returns its version: the number of values that were written, as eight bytes."""
    version = next(revisions).to_bytes(8, "big")
    if key not in entries:
        keys.insert(bisect_left(keys, key), key)
    entries[key] = Entry(value, version)
    return version


def delete(key):
    """Deletes a key and returns the version of a missing key, which is empty."""
    if entries.pop(key, None) is not None:
        del keys[bisect_left(keys, key)]
    return b""


class Provider(exports.Provider):
    def open(self, settings):
        for name, _ in settings:
            refuse(ErrorKind.CONFIG_INVALID, f'the setting "{name}" is not known here')
        capabilities = Capabilities(
            max_batch_ops=BATCH_OPS_MAX,
            max_batch_bytes=BATCH_BYTES_MAX,
            checks=True,
            changes=False,  # Unused, but the WIT record has this field.
            max_key_bytes=KEY_BYTES_MAX,
            max_value_bytes=VALUE_BYTES_MAX,
            clustered=False,
        )
        return Opened(storage=capabilities, ha_lock=False, seal=False, shareable=False)

    def close(self):
        pass


class Storage(exports.Storage):
    def get(self, op, key):
        check_key(key)
        return entries.get(key)

    def list(self, op, prefix, after, limit):
        if prefix:
            if not prefix.endswith("/"):
                refuse(ErrorKind.INVALID_ARGUMENT, "the prefix must be empty or end in '/'")
            check_key(prefix[:-1])
        limit = min(limit or PAGE_MAX, PAGE_MAX)
        names = []
        index = bisect_left(keys, prefix)
        if after:
            # Skips the keys before `after`.
            index = max(index, bisect_left(keys, prefix + after.removesuffix("/")))
        while index < len(keys) and keys[index].startswith(prefix):
            head, slash, _ = keys[index][len(prefix):].partition("/")
            name = head + slash
            # Skips the rest of a subtree: '0' is the character after '/'.
            index = bisect_left(keys, prefix + head + "0") if slash else index + 1
            if name > after:
                if len(names) == limit:
                    return Page(names, True)
                names.append(name)
        return Page(names, False)

    def apply(self, op, checks, writes):
        check_batch(checks, writes)
        for index, check in enumerate(checks):
            if not holds(check):
                refuse(ErrorKind.CONFLICT, "another writer has changed a checked key", index)
        return [put(*write.value) if isinstance(write, Write_Put) else delete(write.value) for write in writes]

    def health(self, op):
        pass
