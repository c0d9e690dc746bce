/* A slow storage that allows two calls at a time. `get` fails with the message "PEAK NUMBER": the most calls that have
 * run at the same time, and the number of this call. */
#define _POSIX_C_SOURCE 200809L
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "strongroom_plugin.h"

SR_MANIFEST("{\"name\":\"limited\",\"version\":\"1\",\"kinds\":[\"storage\"],\"abi\":\"" SR_ABI "\","
            "\"strongroom:declaration\":{\"max_concurrent_calls\":2,\"reject_unknown_settings\":true}}")

static const sr_host *host;
static atomic_int running, peak, calls;

/* Answers after 20 ms. */
static void answer(const sr_call *call, int32_t kind, const void *out) {
  int number = ++calls, now = ++running;
  if (now > peak) peak = now;
  nanosleep(&(struct timespec){ .tv_nsec = 20000000 }, NULL);
  running--;

  char text[32];
  size_t len = (size_t)snprintf(text, sizeof text, "%d %d", peak, number);
  sr_answer a = { .struct_size = sizeof a, .kind = kind, .message = { (const uint8_t *)text, len }, .out = out };
  host->done(host->ctx, call->op_id, &a);
}

static void get(void *h, sr_bytes key, const sr_call *call) { answer(call, SR_INTERNAL, NULL); }
static void list(void *h, sr_bytes prefix, sr_bytes after, uint32_t limit, const sr_call *call) { get(h, prefix, call); }
static void apply(void *h, const sr_batch *batch, const sr_call *call) { answer(call, SR_INTERNAL, NULL); }
static void close_(void *h, const sr_call *call) { answer(call, SR_OK, NULL); }

static void open_(const sr_setting *settings, size_t n, const sr_call *call) {
  sr_opened out = { .struct_size = sizeof out, .interfaces = SR_STORAGE, .max_batch_ops = 1, .max_batch_bytes = 2048,
                    .max_key_bytes = 1024, .max_value_bytes = 1024 };
  answer(call, SR_OK, &out);
}

static const void *query(const char *name, uint32_t major) {
  static const sr_storage storage = { .struct_size = sizeof storage, .get = get, .list = list, .apply = apply };
  return strcmp(name, "storage") == 0 ? &storage : NULL;
}

const sr_plugin *sr_plugin_entry_v0(const sr_host *the_host) {
  static const sr_plugin plugin = { .struct_size = sizeof plugin, .abi_major = SR_ABI_MAJOR, .abi_minor = SR_ABI_MINOR,
                                    .manifest = { (const uint8_t *)sr_manifest, sizeof sr_manifest - 1 },
                                    .open = open_, .close = close_, .query = query };
  host = the_host;
  return &plugin;
}
