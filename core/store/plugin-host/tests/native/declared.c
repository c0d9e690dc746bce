/* A careless seal and storage: it checks no setting, and quotes the last one in its log, its status and its errors.
 * -DMANIFEST is the JSON text of its manifest. */
#include <string.h>

#include "strongroom_plugin.h"

SR_MANIFEST(MANIFEST)

static const sr_host *host;
static uint8_t value[4096];
static sr_bytes quoted = { .ptr = value };

static void answer(const sr_call *call, int32_t kind, const void *out) {
  sr_answer a = { .struct_size = sizeof a, .kind = kind, .message = quoted, .out = out };
  host->done(host->ctx, call->op_id, &a);
}

static void fail(const sr_call *call) { answer(call, SR_UNAUTHENTICATED, NULL); }
static void get(void *h, sr_bytes key, const sr_call *call) { fail(call); }
static void list(void *h, sr_bytes prefix, sr_bytes after, uint32_t limit, const sr_call *call) { fail(call); }
static void apply(void *h, const sr_batch *batch, const sr_call *call) { fail(call); }
static void wrap(void *h, sr_bytes plaintext, sr_bytes aad, const sr_call *call) { fail(call); }
static void unwrap(void *h, const sr_blob *blob, sr_bytes aad, const sr_call *call) { fail(call); }
static void close_(void *h, const sr_call *call) { answer(call, SR_OK, NULL); }

static void status(void *h, const sr_call *call) {
  sr_seal_status out = { .struct_size = sizeof out, .detail = quoted };
  answer(call, SR_OK, &out);
}

static void open_(const sr_setting *settings, size_t n, const sr_call *call) {
  sr_opened out = { .struct_size = sizeof out, .interfaces = SR_SEAL };
  if (n > 0 && settings[n - 1].value.len <= sizeof value) {
    quoted.len = settings[n - 1].value.len;
    memcpy(value, settings[n - 1].value.ptr, quoted.len);
    host->log(host->ctx, SR_LOG_WARN, quoted, quoted);
  }
  answer(call, SR_OK, &out);
}

static const void *query(const char *name, uint32_t major) {
  static const sr_seal seal = { .struct_size = sizeof seal, .status = status, .wrap = wrap, .unwrap = unwrap };
  static const sr_storage storage = { .struct_size = sizeof storage, .get = get, .list = list, .apply = apply };
  if (strcmp(name, "seal") == 0) return &seal;
  return strcmp(name, "storage") == 0 ? &storage : NULL;
}

const sr_plugin *sr_plugin_entry_v0(const sr_host *the_host) {
  static const sr_plugin plugin = { .struct_size = sizeof plugin, .abi_major = SR_ABI_MAJOR, .abi_minor = SR_ABI_MINOR,
                                    .manifest = { (const uint8_t *)sr_manifest, sizeof sr_manifest - 1 },
                                    .open = open_, .close = close_, .query = query };
  host = the_host;
  return &plugin;
}
