/* The entry point and the function tables. Each function passes its call to functions.go. */
#include <string.h>

#include "_cgo_export.h"
#include "signals.h"

/* Defined by SR_GO_MANIFEST. It is weak, so that programs without a manifest, such as tests, can use this package. */
extern const char sr_go_manifest[] __attribute__((weak));

/* NULL until the server has called the entry point. The functions `init` of Go can run before that. */
static const sr_host *_Atomic host;

void sr_go_done(uint64_t op_id, sr_answer answer) { host->done(host->ctx, op_id, &answer); }

uint64_t sr_go_now_ns(void) { return host->now_ns(host->ctx); }

uint32_t sr_go_log_enabled(uint32_t level) { return host->log_enabled(host->ctx, level); }

void sr_go_log(uint32_t level, sr_bytes message) { host->log(host->ctx, level, (sr_bytes){ 0 }, message); }

void sr_go_metric(uint32_t kind, sr_bytes name, const sr_setting *labels, size_t n, double value) {
  if (host) host->metric(host->ctx, kind, name, labels, n, value);
}

/* Calls a function in Go. Byte strings are passed by address: earlier servers give an empty one an invalid pointer, and
 * the Go runtime ends the process if it finds such a pointer on a stack. */
#define GO(function_call) (sr_go_prepare_thread(), function_call)

static void plugin_open(const sr_setting *settings, size_t n, const sr_call *call) {
  GO(srGoOpen(n ? (sr_setting *)settings : NULL, n, *call));
}
static void plugin_close(void *h, const sr_call *call) { GO(srGoClose(h, *call)); }
static void plugin_cancel(void *h, uint64_t op_id) { (void)h, GO(srGoCancel(op_id)); }

static void storage_get(void *h, sr_bytes key, const sr_call *call) { GO(srGoGet(h, &key, *call)); }
static void storage_list(void *h, sr_bytes prefix, sr_bytes after, uint32_t limit, const sr_call *call) {
  GO(srGoList(h, &prefix, &after, limit, *call));
}
static void storage_apply(void *h, const sr_batch *batch, const sr_call *call) { GO(srGoApply(h, (sr_batch *)batch, *call)); }
static void storage_health(void *h, const sr_call *call) { GO(srGoHealth(h, *call)); }

static void lock_acquire(void *h, sr_bytes key, sr_bytes owner, uint64_t ttl_ms, const sr_call *call) {
  GO(srGoAcquire(h, &key, &owner, ttl_ms, *call));
}
static void lock_renew(void *h, sr_bytes key, sr_bytes owner, uint64_t ttl_ms, const sr_call *call) {
  GO(srGoRenew(h, &key, &owner, ttl_ms, *call));
}
static void lock_release(void *h, sr_bytes key, sr_bytes owner, const sr_call *call) { GO(srGoRelease(h, &key, &owner, *call)); }

static void seal_status(void *h, const sr_call *call) { GO(srGoStatus(h, *call)); }
static void seal_wrap(void *h, sr_bytes plaintext, sr_bytes aad, const sr_call *call) { GO(srGoWrap(h, &plaintext, &aad, *call)); }
static void seal_unwrap(void *h, const sr_blob *blob, sr_bytes aad, const sr_call *call) {
  GO(srGoUnwrap(h, (sr_blob *)blob, &aad, *call));
}

static const void *query(const char *name, uint32_t major) {
  static const sr_storage storage = { .struct_size = sizeof storage, .get = storage_get, .list = storage_list,
                                      .apply = storage_apply, .health = storage_health };
  static const sr_ha_lock lock = { .struct_size = sizeof lock, .acquire = lock_acquire, .renew = lock_renew,
                                   .release = lock_release };
  static const sr_seal seal = { .struct_size = sizeof seal, .status = seal_status, .wrap = seal_wrap,
                                .unwrap = seal_unwrap };
  if (major != SR_ABI_MAJOR) return NULL;
  if (strcmp(name, "storage") == 0) return &storage;
  if (strcmp(name, "ha-lock") == 0) return &lock;
  return strcmp(name, "seal") == 0 ? &seal : NULL;
}

/* This function and `query` run no Go code. They are called on threads that do not belong to this plugin, and the Go
 * runtime would change the signal stack and the signal mask of such a thread. */
const sr_plugin *sr_plugin_entry_v0(const sr_host *the_host) {
  static sr_plugin plugin = { .struct_size = sizeof plugin, .abi_major = SR_ABI_MAJOR, .abi_minor = SR_ABI_MINOR,
                              .open = plugin_open, .close = plugin_close, .cancel = plugin_cancel, .query = query };
  if (!sr_go_manifest) return NULL;
  plugin.manifest = (sr_bytes){ (const uint8_t *)sr_go_manifest, strlen(sr_go_manifest) };
  host = the_host;
  return &plugin;
}
