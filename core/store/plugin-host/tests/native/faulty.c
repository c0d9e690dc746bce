/* A storage with faults for tests. The key of a get or write, or the prefix of a list, selects a fault. Macros create other
 * broken plugins. */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "strongroom_plugin.h"

#ifndef MANIFEST_ABI
#define MANIFEST_ABI SR_ABI
#endif
#ifdef WITH_LOCK
#define KINDS "\"storage\",\"ha-lock\""
#endif
#ifndef KINDS
#define KINDS "\"storage\""
#endif
#ifndef TABLE_MINOR
#define TABLE_MINOR SR_ABI_MINOR
#endif
#ifndef FLAGS
#define FLAGS 0
#endif
#ifndef NO_APPLY
#define NO_APPLY 0
#endif
#ifndef OTHER_MANIFEST
#define OTHER_MANIFEST 0
#endif
#ifndef MANIFEST
#define MANIFEST "{\"name\":\"faulty\",\"version\":\"0.1.0\",\"kinds\":[" KINDS "],\"abi\":\"" MANIFEST_ABI "\"}"
#endif
#ifndef NO_MANIFEST
SR_MANIFEST(MANIFEST)
#endif

#ifdef UNDEFINED
int not_there(void);
int (*use)(void) = not_there;
#endif

#ifndef NO_ENTRY
static const sr_host *host;
static uint64_t left_open;

static void done(uint64_t op_id, int32_t kind, const char *message, const void *out) {
  sr_answer a = { .struct_size = sizeof a, .kind = kind, .out = out };
  a.message = (sr_bytes){ (const uint8_t *)message, message ? strlen(message) : 0 };
  host->done(host->ctx, op_id, &a);
}

static void found(uint64_t op_id, const void *bytes, size_t len) {
  sr_value v = { .struct_size = sizeof v, .found = 1, .value = { bytes, len }, .version = { (const uint8_t *)"1", 1 } };
  done(op_id, SR_OK, NULL, &v);
}

static void *elsewhere(void *op_id) {
  usleep(20000);
  found((uint64_t)(uintptr_t)op_id, "elsewhere", 9);
  return NULL;
}

static int is(sr_bytes text, const char *word) { return text.len == strlen(word) && memcmp(text.ptr, word, text.len) == 0; }

static void get(void *h, sr_bytes key, const sr_call *call) {
  (void)h;
  if (is(key, "loop")) for (;;) pause();
  if (is(key, "never")) { left_open = call->op_id; return; }
  if (is(key, "late")) found(left_open, "late", 4);
  if (is(key, "slow")) usleep(1500000);
  if (is(key, "twice")) found(call->op_id, "once", 4);
  if (is(key, "stranger")) found(1u << 30, "?", 1);
  if (is(key, "null")) { host->done(host->ctx, call->op_id, NULL); return; }
  if (is(key, "empty")) { done(call->op_id, SR_OK, NULL, NULL); return; }
  if (is(key, "panicked")) { done(call->op_id, SR_PANICKED, "it panicked", NULL); return; }
  if (is(key, "unknown")) { done(call->op_id, 999, "who\nknows\x1b[31m \xff", NULL); return; }
  if (is(key, "huge")) { found(call->op_id, "x", (size_t)1 << 40); return; }
  if (is(key, "nowhere")) { found(call->op_id, NULL, 5); return; }
  if (is(key, "long")) { found(call->op_id, calloc(1, 2 << 20), 2 << 20); return; }
  if (is(key, "log")) for (int i = 0; i < 100000; i++) host->log(host->ctx, SR_LOG_WARN, key, (sr_bytes){ (const uint8_t *)"again\nand again", 15 });
  if (is(key, "metrics")) {
    for (int i = 0; i < 10000; i++) host->metric(host->ctx, SR_COUNTER, (sr_bytes){ (const uint8_t *)&i, sizeof i }, NULL, 0, 1.0);
  }
  if (is(key, "thread")) {
    pthread_t thread;
    pthread_create(&thread, NULL, elsewhere, (void *)(uintptr_t)call->op_id);
    pthread_detach(thread);
    return;
  }
  if (is(key, "old")) { /* An answer of an older ABI ends after `kind`, so the server ignores the flags. */
    sr_answer a = { .struct_size = 8, .kind = SR_UNAVAILABLE, .flags = SR_MAYBE_APPLIED };
    host->done(host->ctx, call->op_id, &a);
    return;
  }
  found(call->op_id, key.ptr, key.len);
}

static void apply(void *h, const sr_batch *batch, const sr_call *call) {
  (void)h;
  sr_bytes key = batch->n_writes > 0 ? batch->writes[0].key : (sr_bytes){ 0 };
  sr_applied out = { .struct_size = sizeof out, .count = (uint32_t)batch->n_writes };
  if (out.count == 1) out.packed = (sr_bytes){ (const uint8_t *)"\1\0\0\0" "1", 5 };
  if (is(key, "never")) { left_open = call->op_id; return; }
  if (is(key, "null")) { host->done(host->ctx, call->op_id, NULL); return; }
  if (is(key, "empty")) { done(call->op_id, SR_OK, NULL, NULL); return; }
  if (is(key, "full")) { done(call->op_id, SR_FULL, "no space is left", NULL); return; }
  if (is(key, "none")) { out.count = 0; out.packed.len = 0; }
  if (is(key, "unversioned")) out.packed = (sr_bytes){ (const uint8_t *)"\0\0\0\0", 4 };
  if (is(key, "cut")) out.packed.len = 4;
  done(call->op_id, SR_OK, NULL, &out);
}

static void list(void *h, sr_bytes prefix, sr_bytes after, uint32_t limit, const sr_call *call) {
  (void)h; (void)after; (void)limit;
  sr_page page = { .struct_size = sizeof page, .count = 2 };
  const char *packed = "\1\0\0\0a\1\0\0\0b";
  page.packed = (sr_bytes){ (const uint8_t *)packed, 10 };
  if (is(prefix, "million/")) {
    static uint8_t bytes[11000000];
    for (int i = 0; i < 1000000; i++) {
      uint8_t *at = bytes + i * 11;
      memcpy(at, "\7\0\0\0", 4);
      for (int digit = 6, n = i; digit >= 0; digit--, n /= 10) at[4 + digit] = (uint8_t)('0' + n % 10);
    }
    page.count = 1000000;
    page.packed = (sr_bytes){ bytes, sizeof bytes };
  }
  if (is(prefix, "garbage/")) page.packed.ptr = (const uint8_t *)"\1\0\0\0\xff\1\0\0\0b";
  if (is(prefix, "unsorted/")) page.packed.ptr = (const uint8_t *)"\1\0\0\0b\1\0\0\0a";
  if (is(prefix, "deep/")) page.packed = (sr_bytes){ (const uint8_t *)"\3\0\0\0a/b\1\0\0\0b", 12 };
  if (is(prefix, "cut/")) page.packed.len = 7;
  if (is(prefix, "more/")) page.packed.len = 5;
  if (is(prefix, "lies/")) page.packed.ptr = (const uint8_t *)"\1\0\0\0a\xff\xff\xff\xff" "b";
  done(call->op_id, SR_OK, NULL, &page);
}

static void open_(const sr_setting *settings, size_t n, const sr_call *call) {
  if (n > 0 && is(settings->name, "never")) return;
  sr_opened o = { .struct_size = sizeof o, .interfaces = SR_STORAGE, .handle = &left_open, .max_key_bytes = 1024, .max_value_bytes = 1 << 20 };
  if (n > 0 && is(settings->name, "seal")) o.interfaces = SR_SEAL;
  if (n > 0 && is(settings->name, "lock")) o.interfaces |= SR_HA_LOCK;
  done(call->op_id, SR_OK, NULL, &o);
}

static void close_(void *h, const sr_call *call) { (void)h; done(call->op_id, SR_OK, NULL, NULL); }

static const sr_storage storage = { .struct_size = sizeof storage, .get = get, .list = list, .apply = NO_APPLY ? NULL : apply };

#ifdef WITH_LOCK
static void refuse(void *h, sr_bytes key, sr_bytes owner, uint64_t ttl_ms, const sr_call *call) {
  (void)h; (void)key; (void)owner; (void)ttl_ms;
  sr_granted granted = { .struct_size = sizeof granted };
  done(call->op_id, SR_OK, NULL, &granted);
}

static void release(void *h, sr_bytes key, sr_bytes owner, const sr_call *call) { (void)key; (void)owner; close_(h, call); }

static const sr_ha_lock lock = { .struct_size = sizeof lock, .acquire = refuse, .renew = refuse, .release = release };
#endif

static const void *query(const char *name, uint32_t major) {
  (void)major;
#ifdef WITH_LOCK
  if (strcmp(name, "ha-lock") == 0) return &lock;
#endif
#ifdef NO_TABLE
  return name ? NULL : &storage;
#else
  return strcmp(name, "storage") == 0 ? &storage : NULL;
#endif
}

static const sr_plugin plugin = { .struct_size = sizeof plugin, .abi_major = SR_ABI_MAJOR, .abi_minor = TABLE_MINOR, .flags = FLAGS,
#ifndef NO_MANIFEST
                                  .manifest = { (const uint8_t *)sr_manifest, sizeof sr_manifest - 1 - OTHER_MANIFEST },
#endif
                                  .open = open_, .close = close_, .query = query };

const sr_plugin *sr_plugin_entry_v0(const sr_host *the_host) {
  host = the_host;
#ifdef REFUSES
  return NULL;
#else
  return &plugin;
#endif
}
#endif
