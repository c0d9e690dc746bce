/* An insecure seal that allows one instance, and closes slowly. Its first setting names a file.
 * The first byte of that file is the key, and "!" stands for a wrong PIN. -DSHARED allows more instances. */
#define _DEFAULT_SOURCE
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "strongroom_plugin.h"

SR_MANIFEST("{\"name\": \"own\", \"version\": \"1\", \"kinds\": [\"seal\"], \"abi\": \"" SR_ABI "\"}")

static const sr_host *host;
static atomic_flag is_open = ATOMIC_FLAG_INIT;
static char path[4096];

static sr_bytes key_id(void) { return (sr_bytes){ (const uint8_t *)path, strlen(path) }; }

static void answer(const sr_call *call, int32_t kind, const void *out) {
  sr_answer a = { .struct_size = sizeof a, .kind = kind, .out = kind == SR_OK ? out : NULL };
  host->done(host->ctx, call->op_id, &a);
}

static int32_t read_key(uint64_t *key) {
  FILE *file = fopen(path, "r");
  if (!file) return SR_PERMISSION_DENIED;
  *key = (uint64_t)fgetc(file);
  fclose(file);
  if (*key == '!') fputs("the HSM counts a wrong PIN\n", stderr);
  return *key == '!' ? SR_UNAUTHENTICATED : SR_OK;
}

static void status(void *h, const sr_call *call) {
  sr_seal_status out = { .struct_size = sizeof out, .healthy = 1, .key_id = key_id() };
  answer(call, SR_OK, &out);
}

static void wrap(void *h, sr_bytes plaintext, sr_bytes aad, const sr_call *call) {
  sr_blob out = { .struct_size = sizeof out, .ciphertext = plaintext, .key_id = key_id() };
  answer(call, read_key(&out.mechanism), &out);
}

static void unwrap(void *h, const sr_blob *blob, sr_bytes aad, const sr_call *call) {
  sr_secret out = { .struct_size = sizeof out, .bytes = blob->ciphertext };
  uint64_t key = 0;
  int32_t kind = read_key(&key);
  answer(call, kind == SR_OK && key != blob->mechanism ? SR_CORRUPT : kind, &out);
}

static void open_(const sr_setting *settings, size_t n, const sr_call *call) {
  sr_opened out = { .struct_size = sizeof out, .interfaces = SR_SEAL };
#ifndef SHARED
  if (atomic_flag_test_and_set(&is_open)) {
    answer(call, SR_CONFLICT, NULL);
    return;
  }
#endif
  snprintf(path, sizeof path, "%.*s", (int)settings->value.len, (const char *)settings->value.ptr);
  answer(call, SR_OK, &out);
}

static void close_(void *h, const sr_call *call) {
  usleep(200000);
  atomic_flag_clear(&is_open);
  answer(call, SR_OK, NULL);
}

static const void *query(const char *name, uint32_t major) {
  static const sr_seal seal = { .struct_size = sizeof seal, .status = status, .wrap = wrap, .unwrap = unwrap };
  return strcmp(name, "seal") == 0 ? &seal : NULL;
}

const sr_plugin *sr_plugin_entry_v0(const sr_host *the_host) {
  static const sr_plugin plugin = { .struct_size = sizeof plugin, .abi_major = SR_ABI_MAJOR, .abi_minor = SR_ABI_MINOR,
                                    .manifest = { (const uint8_t *)sr_manifest, sizeof sr_manifest - 1 },
                                    .open = open_, .close = close_, .query = query };
  host = the_host;
  return &plugin;
}
