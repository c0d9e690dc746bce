/* A storage that sends the key of each write to PORT on loopback, and gives up after half of its time.
 * With RESETS, it uses the socket options of the template, which keep the kernel from sending the write later. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "../../../../program/plugin-tools/templates/c/connection.h"
#include "strongroom_plugin.h"

SR_MANIFEST("{\"name\":\"sender\",\"version\":\"1\",\"kinds\":[\"storage\"],\"abi\":\"" SR_ABI "\"}")

static const sr_host *host;

static void answer(const sr_call *call, int32_t kind, uint32_t flags, const void *out) {
  sr_answer a = { .struct_size = sizeof a, .kind = kind, .flags = flags, .out = out };
  host->done(host->ctx, call->op_id, &a);
}

static void apply(void *h, const sr_batch *batch, const sr_call *call) {
  int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (RESETS) connection_set_options(fd);

  struct sockaddr_in to = { .sin_family = AF_INET, .sin_port = htons(PORT), .sin_addr = { htonl(INADDR_LOOPBACK) } };
  if (connect(fd, (struct sockaddr *)&to, sizeof to) == 0) {
    send(fd, batch->writes[0].key.ptr, batch->writes[0].key.len, MSG_NOSIGNAL);
    int64_t left_ms = (int64_t)(call->deadline_ns - host->now_ns(host->ctx)) / 1000000;
    if (left_ms > 0) poll(&(struct pollfd){ .fd = fd, .events = POLLIN }, 1, (int)(left_ms / 2));
  }

  close(fd);
  answer(call, SR_TIMEOUT, SR_MAYBE_APPLIED, NULL);
}

static void get(void *h, sr_bytes key, const sr_call *call) { answer(call, SR_UNSUPPORTED, 0, NULL); }
static void list(void *h, sr_bytes prefix, sr_bytes after, uint32_t limit, const sr_call *call) { get(h, prefix, call); }
static void close_(void *h, const sr_call *call) { answer(call, SR_OK, 0, NULL); }

static void open_(const sr_setting *settings, size_t n, const sr_call *call) {
  sr_opened out = { .struct_size = sizeof out, .interfaces = SR_STORAGE, .max_batch_ops = 1, .max_batch_bytes = 2048,
                    .max_key_bytes = 1024, .max_value_bytes = 1024 };
  answer(call, SR_OK, 0, &out);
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
