// `storage "mem-js"`: an example of a storage that keeps its entries in memory.
//
// Replace the map with calls to your service. `wit/storage.wit` documents what each function must
// do. The exports have the names of the interfaces.

const KEY_BYTES_MAX = 32_768;
const VALUE_BYTES_MAX = 1 << 20;
const BATCH_OPS_MAX = 10_000;
const BATCH_BYTES_MAX = 16 << 20;
const PAGE_MAX = 10_000;

// Entries by key, and the sorted keys. The contract requires the byte order of UTF-8.
const entries = new Map();
const keys = [];
let revision = 0n;
const utf8 = new TextEncoder();

// Throws an error of the contract. Any other exception ends the instance.
function refuse(kind, message, failedCheck) {
  throw { kind, message, retryable: false, maybeApplied: false, failedCheck };
}

function bytes(text) {
  // A UTF-16 unit takes at most three bytes in UTF-8, so short keys need not be encoded.
  return text.length * 3 <= KEY_BYTES_MAX ? text.length : utf8.encode(text).length;
}

function checkKey(key) {
  if (bytes(key) > KEY_BYTES_MAX) {
    refuse("too-large", `the key is longer than ${KEY_BYTES_MAX} bytes`);
  }
  if (key.includes("\0") || key.split("/").some((it) => it === "" || it === "." || it === "..")) {
    refuse("invalid-argument", "the key is empty, or has a segment that is not allowed");
  }
}

// Maps a UTF-16 unit to its position in the order of UTF-8. JavaScript compares UTF-16 units, in
// which surrogate pairs come before U+E000 to U+FFFF.
function rank(unit) {
  if (unit < 0xd800) return unit;
  return unit < 0xe000 ? unit + 0x2000 : unit - 0x800;
}

function isBefore(a, b) {
  const length = Math.min(a.length, b.length);
  for (let at = 0; at < length; at++) {
    const [left, right] = [a.charCodeAt(at), b.charCodeAt(at)];
    if (left !== right) return rank(left) < rank(right);
  }
  return a.length < b.length;
}

// Returns the index of the first key that is not less than `key`.
function insertionIndex(key) {
  let [low, high] = [0, keys.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isBefore(keys[middle], key)) low = middle + 1;
    else high = middle;
  }
  return low;
}

// Writes a value and returns its version: the number of values that were written, as eight bytes.
function put(key, value) {
  const version = new Uint8Array(8);
  new DataView(version.buffer).setBigUint64(0, ++revision);
  if (!entries.has(key)) keys.splice(insertionIndex(key), 0, key);
  entries.set(key, { value, version });
  return version;
}

// Deletes a key and returns the version of a missing key, which is empty.
function remove(key) {
  if (entries.delete(key)) keys.splice(insertionIndex(key), 1);
  return new Uint8Array();
}

function checkBatch(checks, writes) {
  let size = 0;
  for (const { tag, val } of writes) {
    const [key, value] = tag === "put" ? val : [val, new Uint8Array()];
    checkKey(key);
    if (value.length > VALUE_BYTES_MAX) {
      refuse("too-large", `the value is longer than ${VALUE_BYTES_MAX} bytes`);
    }
    size += utf8.encode(key).length + value.length;
  }
  for (const { tag, val } of checks) checkKey(tag === "absent" ? val : val[0]);
  if (Math.max(checks.length, writes.length) > BATCH_OPS_MAX || size > BATCH_BYTES_MAX) {
    refuse("too-large", "the batch has too many checks, writes or bytes");
  }
}

function holds({ tag, val }) {
  if (tag === "absent") return !entries.has(val);
  const [key, version] = val;
  return String(entries.get(key)?.version) === String(version);
}

export const provider = {
  open(settings) {
    for (const [name] of settings) {
      refuse("config-invalid", `the setting "${name}" is not known here`);
    }
    const capabilities = {
      maxBatchOps: BATCH_OPS_MAX,
      maxBatchBytes: BATCH_BYTES_MAX,
      checks: true,
      maxKeyBytes: KEY_BYTES_MAX,
      maxValueBytes: VALUE_BYTES_MAX,
      clustered: false,
    };
    return { storage: capabilities, haLock: false, seal: false, shareable: false };
  },

  close() {},
};

export const storage = {
  get(op, key) {
    checkKey(key);
    return entries.get(key);
  },

  list(op, prefix, after, limit) {
    if (prefix !== "") {
      if (!prefix.endsWith("/")) {
        refuse("invalid-argument", "the prefix must be empty or end in '/'");
      }
      checkKey(prefix.slice(0, -1));
    }
    const maximum = Math.min(limit || PAGE_MAX, PAGE_MAX);
    const names = [];
    // Skips the keys before `after`.
    let index = insertionIndex(prefix + (after.endsWith("/") ? after.slice(0, -1) : after));
    while (index < keys.length && keys[index].startsWith(prefix)) {
      const rest = keys[index].slice(prefix.length);
      const slash = rest.indexOf("/");
      const name = slash < 0 ? rest : rest.slice(0, slash + 1);
      // Skips the rest of a subtree: '0' is the character after '/'.
      index = slash < 0 ? index + 1 : insertionIndex(prefix + rest.slice(0, slash) + "0");
      if (isBefore(after, name)) {
        if (names.length === maximum) return { keys: names, more: true };
        names.push(name);
      }
    }
    return { keys: names, more: false };
  },

  apply(op, checks, writes) {
    checkBatch(checks, writes);
    const failed = checks.findIndex((check) => !holds(check));
    if (failed >= 0) refuse("conflict", "another writer has changed a checked key", failed);
    return writes.map(({ tag, val }) => (tag === "put" ? put(...val) : remove(val)));
  },

  health() {},
};
