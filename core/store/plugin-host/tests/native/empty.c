/* A storage, HA lock and seal that reports the pointers of empty arguments. Each function fails with a message that has
 * one character for each empty array or byte string: 'n' for NULL, 'v' for a valid address, and '!' for an address
 * in the first page. */
#include <string.h>

#include "strongroom_plugin.h"

SR_MANIFEST("{\"name\":\"empty\",\"version\":\"0.1.0\",\"kinds\":[\"storage\"],\"abi\":\"" SR_ABI "\"}")

static const sr_host *host;
static _Thread_local uint8_t marks[32];
static _Thread_local size_t count;

static void array(const void *first, size_t n) {
  if (n == 0 && count < sizeof marks) marks[count++] = !first ? 'n' : (uintptr_t)first < 4096 ? '!' : 'v';
}

static void bytes(sr_bytes it) { array(it.ptr, it.len); }

static void answer(const sr_call *call, int32_t kind, const void *out) {
  sr_answer a = { .struct_size = sizeof a, .kind = kind, .message = { .ptr = marks, .len = count }, .out = out };
  count = 0;
  host->done(host->ctx, call->op_id, &a);
}

static void report(const sr_call *call) { answer(call, SR_INTERNAL, NULL); }

static void get(void *h, sr_bytes key, const sr_call *call) { bytes(key), report(call); }

static void list(void *h, sr_bytes prefix, sr_bytes after, uint32_t limit, const sr_call *call) {
  bytes(prefix), bytes(after), report(call);
}

static void apply(void *h, const sr_batch *batch, const sr_call *call) {
  array(batch->checks, batch->n_checks), array(batch->writes, batch->n_writes);
  for (size_t i = 0; i < batch->n_checks; i++) bytes(batch->checks[i].version);
  for (size_t i = 0; i < batch->n_writes; i++) bytes(batch->writes[i].value);
  report(call);
}

static void wrap(void *h, sr_bytes plaintext, sr_bytes aad, const sr_call *call) { bytes(plaintext), bytes(aad), report(call); }

static void unwrap(void *h, const sr_blob *blob, sr_bytes aad, const sr_call *call) {
  bytes(blob->ciphertext), bytes(blob->iv), bytes(blob->key_id), bytes(aad), report(call);
}

static void hold(void *h, sr_bytes key, sr_bytes owner, uint64_t ttl_ms, const sr_call *call) { bytes(key), bytes(owner), report(call); }
static void release(void *h, sr_bytes key, sr_bytes owner, const sr_call *call) { hold(h, key, owner, 0, call); }

static const sr_storage storage = { .struct_size = sizeof storage, .get = get, .list = list, .apply = apply };
static const sr_ha_lock lock = { .struct_size = sizeof lock, .acquire = hold, .renew = hold, .release = release };

/* Succeeds only with one setting that is not empty. */
static void open_(const sr_setting *settings, size_t n, const sr_call *call) {
  sr_opened out = { .struct_size = sizeof out, .interfaces = SR_STORAGE | SR_HA_LOCK | SR_SEAL, .caps = SR_CAP_CHECKS,
                    .max_batch_ops = 10, .max_batch_bytes = 1024, .max_key_bytes = 1024, .max_value_bytes = 1024 };
  array(settings, n);
  if (n > 0) bytes(settings->name), bytes(settings->value);
  answer(call, count ? SR_INTERNAL : SR_OK, &out);
}

static void close_(void *h, const sr_call *call) { answer(call, SR_OK, NULL); }

static const void *query(const char *name, uint32_t major) {
  static const sr_seal seal = { .struct_size = sizeof seal, .wrap = wrap, .unwrap = unwrap };
  if (strcmp(name, "ha-lock") == 0) return &lock;
  return strcmp(name, "seal") == 0 ? (const void *)&seal : &storage;
}

const sr_plugin *sr_plugin_entry_v0(const sr_host *the_host) {
  static const sr_plugin plugin = { .struct_size = sizeof plugin, .abi_major = SR_ABI_MAJOR, .abi_minor = SR_ABI_MINOR,
                                    .manifest = { (const uint8_t *)sr_manifest, sizeof sr_manifest - 1 },
                                    .open = open_, .close = close_, .query = query };
  host = the_host;
  return &plugin;
}
