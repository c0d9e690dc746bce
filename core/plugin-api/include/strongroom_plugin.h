/* strongroom_plugin.h: the C ABI of storage, HA lock and seal plugins for Strongroom.
 *
 * This is ABI 0.4. It grows without a new version, so a plugin needs no new build for a later server of this ABI.
 * Existing fields, constants and functions keep their place and meaning, and new ones are optional (R1). A server refuses
 * a plugin of any other version than its own.
 *
 * The Rust crate plugin-api documents the contracts, for example what a key is and what `apply` promises.
 * plugins/examples/storage-c is a complete storage to start from.
 *
 * R1  Compatibility. Each struct that begins with struct_size states how many bytes its writer knows. New fields are only
 *     appended. A reader uses the fields that both sides know and takes the others as zero. The elements of arrays
 *     (sr_bytes, sr_setting, sr_check, sr_write) never change within a major version. Unknown flags are ignored, unknown
 *     error kinds count as SR_INTERNAL, and unknown kinds of checks and writes must be answered with SR_UNSUPPORTED.
 * R2  Threads. The server calls the functions from any thread, several at the same time. By default it calls them on
 *     threads that belong to this plugin, where they may block: only requests that need the blocked call wait for it. A
 *     plugin whose functions never block may set SR_NONBLOCKING. The server then calls them on its own threads, which
 *     is faster, but a function that blocks there stops the whole server. `open`, `close` and `cancel` may always block.
 * R3  Completion. Each function with an sr_call argument must lead to exactly one call of
 *     host->done(host->ctx, call->op_id, &answer), from any thread, before or after the function returns. The arguments,
 *     including the sr_call, stay valid and unchanged until done is called. The server disables a plugin that completes
 *     a call twice.
 * R4  Memory. sr_bytes is a borrowed slice, and nothing is ever freed by the other side. The server copies an answer and
 *     everything it points to before done returns. After that the plugin frees its memory, and wipes it if it is secret.
 *     The server passes NULL for an array without elements, and for an unused field such as the value of a deletion. Every
 *     other empty byte string has a valid address. Earlier servers pass an invalid address for empty arrays and byte
 *     strings, so look at the length first. In an answer, the pointer of an empty byte string is never read.
 * R5  Cancellation. cancel tells the plugin that the server no longer waits for a call. The call must still be completed,
 *     with SR_CANCELLED or with its result. An error of a write that may have taken effect has the flag SR_MAYBE_APPLIED.
 *     The server stops waiting at the deadline in any case.
 * R6  Panics, exceptions and longjmp must not cross this interface. A plugin installs no signal handlers and never forks.
 *     The only exception is the Go runtime, with its handlers for SIGSEGV, SIGBUS, SIGFPE and SIGURG.
 * R7  Lifetime. The server never unloads a library. It calls close once for each instance, after all other calls of the
 *     instance have been completed and have returned. The host table and its ctx stay valid until the process ends.
 * R8  Manifest. SR_MANIFEST puts JSON into the file, which the server reads before it loads the library:
 *     SR_MANIFEST("{\"name\":\"x\",\"version\":\"1.0.0\",\"kinds\":[\"storage\"],\"abi\":\"" SR_ABI "\",\"sdk\":\"c\"}")
 *     The kinds are "storage", "ha-lock" and "seal". "license" and "description" are optional.
 * R9  Text is UTF-8 without a final NUL. Error messages begin in lower case, have no full stop, and never contain values
 *     of entries, secret settings or key material.
 */
#ifndef STRONGROOM_PLUGIN_H
#define STRONGROOM_PLUGIN_H
#include <stddef.h>
#include <stdint.h>
#ifdef __cplusplus
extern "C" {
#endif

#define SR_ABI_MAJOR 0u
#define SR_ABI_MINOR 4u
#define SR_ABI "0.4"

typedef struct sr_bytes { const uint8_t *ptr; size_t len; } sr_bytes;
typedef struct sr_setting { sr_bytes name, value; } sr_setting;

/* Results of a call; the same numbers as plugin_api::ErrorKind. */
enum {
  SR_OK = 0,
  SR_INVALID_ARGUMENT = 1,   /* the arguments violate the contract */
  SR_CONFIG_INVALID = 2,     /* only from open; the message names the setting */
  SR_UNAVAILABLE = 3,
  SR_TIMEOUT = 4,
  SR_CANCELLED = 5,
  SR_CONFLICT = 6,           /* a check of apply failed; nothing was written */
  SR_FULL = 7,               /* the store has no space left; nothing was written, and reads still work */
  SR_TOO_LARGE = 8,          /* a key, value or batch exceeds a declared limit; nothing was written */
  SR_UNAUTHENTICATED = 9,
  SR_PERMISSION_DENIED = 10,
  SR_RATE_LIMITED = 11,
  SR_UNSUPPORTED = 12,
  SR_CORRUPT = 13,           /* stored data cannot be decoded */
  SR_INTERNAL = 14,
  SR_PANICKED = 15
};
enum { SR_RETRYABLE = 1, SR_MAYBE_APPLIED = 2 };                                      /* sr_answer.flags */
enum { SR_NONBLOCKING = 1 };                                                          /* sr_plugin.flags */
enum { SR_HAS_CHANNEL = 2 };                                                          /* sr_plugin.flags */
enum { SR_STORAGE = 1, SR_HA_LOCK = 2, SR_SEAL = 4 };                                 /* sr_opened.interfaces */
enum { SR_CAP_CHECKS = 1, SR_CAP_CHANGES = 2 };                                       /* sr_opened.caps */
enum { SR_CAP_RENEWS_IN_ANY_ORDER = 4 };                                              /* sr_opened.caps, for HA locks */
enum { SR_LOG_ERROR = 1, SR_LOG_WARN = 2, SR_LOG_INFO = 3, SR_LOG_DEBUG = 4, SR_LOG_TRACE = 5 };
enum { SR_COUNTER = 1, SR_GAUGE = 2, SR_HISTOGRAM = 3 };
enum { SR_CHECK_ABSENT = 1, SR_CHECK_VERSION_IS = 2 };
enum { SR_WRITE_PUT = 1, SR_WRITE_DELETE = 2 };

/* The identity of a call and its deadline on the clock of sr_host.now_ns. */
typedef struct sr_call { uint32_t struct_size, flags; uint64_t op_id, deadline_ns; } sr_call;

/* The result of a call. kind is SR_OK or an error kind; message describes an error. On success, out points to the
 * struct that the comment of the function names, or is NULL for "nothing". If apply answers SR_CONFLICT, failed_check
 * is the index of the failed check, or UINT32_MAX if the storage does not know it. */
typedef struct sr_answer { uint32_t struct_size; int32_t kind; uint32_t flags, failed_check; sr_bytes message; const void *out; } sr_answer;

/* Functions of the server. ctx is the first argument of each. */
typedef struct sr_host {
  uint32_t struct_size; uint16_t abi_major, abi_minor;
  void *ctx;
  void (*done)(void *ctx, uint64_t op_id, const sr_answer *answer);
  uint32_t (*log_enabled)(void *ctx, uint32_t level);
  void (*log)(void *ctx, uint32_t level, sr_bytes target, sr_bytes message);          /* lines over the limit are dropped */
  void (*metric)(void *ctx, uint32_t kind, sr_bytes name, const sr_setting *labels, size_t n, double value);
  uint64_t (*now_ns)(void *ctx);                                                      /* monotonic */
  void (*random)(void *ctx, uint8_t *out, size_t len);                                /* cryptographically secure */
  uint32_t worker_threads, reserved;                                                  /* suggested number of threads */
} sr_host;

/* ---- results ---- */
typedef struct sr_opened {
  uint32_t struct_size, interfaces;
  void *handle;
  uint32_t caps, reserved;                                                            /* the limits below: storages only */
  uint64_t max_batch_ops;      /* maximum number of writes in a batch, and of checks; 1 without atomic batches; 0 means 1 */
  uint64_t max_batch_bytes;    /* maximum sum of the keys and values in a batch; 0 means no limit */
  uint64_t max_key_bytes, max_value_bytes;
} sr_opened;
typedef struct sr_value { uint32_t struct_size, found; sr_bytes value, version; } sr_value;
/* packed holds `count` names in byte order, each as a little-endian uint32_t length and its bytes, without padding. */
typedef struct sr_page { uint32_t struct_size, count, more, reserved; sr_bytes packed; } sr_page;
/* packed holds the new version of each written key in the order of the writes, like the names of sr_page. A deletion
 * has an empty version. */
typedef struct sr_applied { uint32_t struct_size, count; sr_bytes packed; } sr_applied;
typedef struct sr_changes { uint32_t struct_size, count, overflow, reserved; sr_bytes cursor, packed; } sr_changes;
typedef struct sr_granted { uint32_t struct_size, held; uint64_t exclusive_ms; } sr_granted;
typedef struct sr_seal_status { uint32_t struct_size, healthy; sr_bytes key_id, detail; } sr_seal_status;
typedef struct sr_secret { uint32_t struct_size, reserved; sr_bytes bytes; } sr_secret;

/* ---- storage ----
 * An ordered map from keys to encrypted values. Every value has a version: 1 to 64 bytes that the storage chooses, for
 * example a revision number or a digest. Two different values of a key never have the same version, not even if the key
 * was deleted in between. Every call is linearizable: it sees all writes that were acknowledged before, through any
 * instance on any node. Acknowledged writes are durable.
 * An abandoned write must not arrive later. A storage sends no write after the end or the deadline of its call, and
 * resets the connection of an unanswered one, so that the kernel stops resending.
 * A failed request to the service is an error, and never a missing key, the end of a listing or a completed write. */
typedef struct sr_check { uint32_t kind, reserved; sr_bytes key, version; } sr_check;
typedef struct sr_write { uint32_t kind, reserved; sr_bytes key, value; } sr_write;
typedef struct sr_batch {
  uint32_t struct_size, reserved;
  const sr_check *checks; size_t n_checks;
  const sr_write *writes; size_t n_writes;
} sr_batch;
typedef struct sr_storage {
  uint32_t struct_size, reserved;

  /* Returns the value of a key and its version, or found = 0 if the key does not exist. Result: sr_value. */
  void (*get)(void *h, sr_bytes key, const sr_call *call);

  /* Lists the immediate children of `prefix`, which is empty or ends in '/'. The names are relative to `prefix` and in
   * byte order: a key as "name", a subtree once as "name/". Only names greater than `after` are returned; `after` need
   * not exist. If `limit` is 0, the storage chooses the size of the page. The storage must not read values for this.
   * Result: sr_page. */
  void (*list)(void *h, sr_bytes prefix, sr_bytes after, uint32_t limit, const sr_call *call);

  /* Applies all writes in order, or none of them. Returns the new version of each written key.
   *
   * All checks hold at the instant at which the writes become visible. If a check fails, nothing is written, and the
   * answer is SR_CONFLICT with the index of the check. Deleting a missing key succeeds. The server passes no more
   * writes and checks than the storage allows. So a storage without atomic batches gets exactly one write. Result:
   * sr_applied. */
  void (*apply)(void *h, const sr_batch *batch, const sr_call *call);

  /* Returns the keys that other nodes have changed since `cursor`, or from now on if `cursor` is NULL. Waits up to
   * `wait_ms` for a change. A cursor remains valid after a restart. May be NULL without SR_CAP_CHANGES. Result:
   * sr_changes. The server does not call this function, so a plugin can leave it out. */
  void (*changes)(void *h, const sr_bytes *cursor, uint64_t wait_ms, const sr_call *call);

  /* Checks that the storage can be used. SR_CORRUPT means that the open storage is unreliable, for example after a
   * failed fsync. The server then exits, because only a newly opened storage knows which data is stored. A storage never
   * ends the process itself. It refuses writes until the server has exited.
   * The check fails at most 30 seconds after the storage has lost its service, and succeeds again when the service is
   * back. May be NULL if the storage has no service. Result: nothing. */
  void (*health)(void *h, const sr_call *call);
} sr_storage;

/* ---- HA lock ----
 * The node that holds the lock tries to become the active node. The server renews the lock and repeats failed attempts.
 * A provider does no background work.
 *
 * exclusive_ms says for how long the lock excludes all other owners, counted from the start of the call. This must hold
 * even if the connection to the lock service breaks, so it is at most ttl_ms. A lock that a broken connection releases
 * cannot promise this and returns 0. The lock of a clustered storage always guarantees its time. There, 0 means that the
 * time has already passed. It still proves that the node was the leader after the call began. Always round down.
 * Set SR_CAP_RENEWS_IN_ANY_ORDER if the renewals of one owner may overlap, and take effect in any order without shortening
 * what another has granted. The server then starts a renewal beside a slow one.
 * Opening or closing an instance must not release a lock in this time. After a reload of the
 * plugin, the owner renews its lock through the new instance.
 *
 * A lock expires by the clock of its service, or by the monotonic clock of the node that waits for it. A provider never
 * compares the clocks of two machines.
 * If the service responds with an error, the lock is not reported as granted, lost or released. */
typedef struct sr_ha_lock {
  uint32_t struct_size, reserved;

  /* Acquires the lock `key` for `owner`, which is a random ID of this acquisition. Waits until the lock is free or the
   * deadline of the call passes. Returns held = 0 if another owner still holds the lock. The provider may return this
   * earlier; the server then calls again. An owner that already holds the lock gets it again. Result: sr_granted. */
  void (*acquire)(void *h, sr_bytes key, sr_bytes owner, uint64_t ttl_ms, const sr_call *call);

  /* Extends the lock to ttl_ms from now. Returns held = 0 if `owner` does not hold the lock. Result: sr_granted. */
  void (*renew)(void *h, sr_bytes key, sr_bytes owner, uint64_t ttl_ms, const sr_call *call);

  /* Releases the lock if `owner` holds it. Also succeeds if it does not. Result: nothing. */
  void (*release)(void *h, sr_bytes key, sr_bytes owner, const sr_call *call);
} sr_ha_lock;

/* ---- seal ---- */
typedef struct sr_blob { uint32_t struct_size, reserved; uint64_t mechanism; sr_bytes ciphertext, iv, key_id; } sr_blob;
/* A seal must never repeat a nonce, even after a restart or on another node.
 * An error has SR_MAYBE_APPLIED set if the service responded, and not if no connection was made. With the flag, a
 * sealed server waits longer before it retries.
 * The server does not call `random`, so a plugin can leave it out. */
typedef struct sr_seal {
  uint32_t struct_size, reserved;
  void (*status)(void *h, const sr_call *call);                                                   /* sr_seal_status */
  void (*wrap)(void *h, sr_bytes plaintext, sr_bytes aad, const sr_call *call);                   /* sr_blob */
  void (*unwrap)(void *h, const sr_blob *blob, sr_bytes aad, const sr_call *call);                /* sr_secret */
  void (*random)(void *h, uint64_t length, const sr_call *call);                                  /* sr_secret; may be NULL */
} sr_seal;

/* ---- channel ----
 * An optional table through which each side calls objects of the other. A storage whose manifest declares the placement
 * "clustered" needs it. The server asks for the table only if the plugin sets SR_HAS_CHANNEL. Servers up to 0.4 never
 * ask for it, and refuse such a manifest.
 *
 * Each side has a port. Any thread may call `deliver`, also from within `deliver` or `done`, so hold no lock while
 * calling these. The receiver copies the message before it returns, and does not wait for the network or for other calls.
 * A message has at most 256 MiB. Unknown kinds of messages and unknown members of JSON objects are ignored.
 *
 * CALL     calls `method` of the receiver's `object`. The sender chooses `call`, and never repeats it. It stops waiting
 *          soon after timeout_ns. An unknown method is answered with SR_UNSUPPORTED.
 * ANSWER   ends the receiver's `call`, exactly once. If `error` is not SR_OK, `flags` is that of sr_answer, `json` is the
 *          plain error message, and there are no objects. A method marked "now" is answered before `deliver` returns.
 * CANCEL   says that the sender no longer waits for its `call`. The call runs until its answer, which may have been sent.
 * RELEASE  says that the sender will not use the receiver's `object` again. Running calls continue.
 *
 * Arguments and results are one JSON value (empty means null), byte strings (blobs), and new objects of the sender, which
 * chooses their numbers. The receiver releases each object once, even if nobody waits for the answer or it rejects the
 * message. The server releases the provider when it will open no further instance, for example after a reload. The plugin
 * should then end its threads, as soon as its last instance is closed.
 *
 * The traits Provider, ClusteredStorage and Transport of plugin-api document the methods. Those marked "optional" may be
 * unsupported. Of these calls, only open_existing counts against a declared limit on concurrent calls.
 * Below, <x> is an object, [x] a blob, and the rest is JSON.
 *
 *   provider (object 0 of the plugin)
 *     open_clustered  {"settings": {NAME: TEXT}, "address": "host:port"} <transport> -> NODE <backend>
 *     open_existing   {"settings"} -> null <backend>, or CAPABILITIES if the tables are missing; optional
 *     inspect         now; {"settings"} -> CAPABILITIES or null; optional
 *     account         now; {"settings"} -> ACCOUNT or null; optional
 *   backend (open_object gives its storage and HA lock; the methods exist if it came with a NODE)
 *     bootstrap; transfer_leadership; join [NODE, ...]; remove ID; promote ID; demote ID
 *     add             {"node": NODE, "candidate": "voter" or "non_voter"}
 *     members         -> [{"node", "leader", "voter", "candidate", "last_contact": TIME or null, "last_index"}, ...]
 *     membership      now; -> "none", "member" or "removed"
 *     progress        now; -> {"term", "committed", "applied"}
 *     export          -> <entries>
 *     import          <entries>
 *     optional        preview_take_over -> null <backend>, or no object; take_over DRY_RUN -> NODE or null;
 *                     probe ID -> {"round_trip": TIME, "unreachable": [[ID, ERROR], ...]} [description, if any]
 *     optional, now   restart_alone; has_split_brain -> BOOLEAN; problem -> TEXT or null; set_witness BOOLEAN;
 *                     witnesses -> [ID, ...]; set_description <description>
 *   entries           next -> [key] [value] [key] [value] ..., or no blob at the end
 *   description       describe: now; -> [description]
 *   transport
 *     generate_key    now; -> [key]
 *     start           now; [key] <service> -> FINGERPRINT
 *     connect         {"address", "fingerprint"} -> FINGERPRINT <sender> <receiver>
 *   service           serve FINGERPRINT <sender> <receiver>; answered when the connection has ended
 *   sender            send [message]; one call at a time
 *   receiver          receive -> [message], or no blob after the end; one call at a time
 *
 *   NODE          {"id", "address", "fingerprint"}
 *   TIME          {"secs", "nanos"}
 *   ACCOUNT       {"database": {"user", "hosts": [[HOST, PORT], ...]}} or {"aws_access_key": ID}
 *   CAPABILITIES  {"max_batch_ops", "max_batch_bytes", "max_key_bytes", "max_value_bytes", "checks", "clustered"}
 */
enum { SR_MESSAGE_CALL = 1, SR_MESSAGE_ANSWER = 2, SR_MESSAGE_CANCEL = 3, SR_MESSAGE_RELEASE = 4 };
typedef struct sr_message {
  uint32_t struct_size, kind;
  uint64_t call, object, timeout_ns;
  int32_t error; uint32_t flags;
  sr_bytes method, json;
  const sr_bytes *blobs; size_t n_blobs;
  const uint64_t *objects; size_t n_objects;
} sr_message;
typedef struct sr_port { uint32_t struct_size, reserved; void *ctx; void (*deliver)(void *ctx, const sr_message *message); } sr_port;
typedef struct sr_channel {
  uint32_t struct_size, reserved;

  /* Takes the server's port, and returns the plugin's. Both stay valid until the process ends. The server calls this
   * once, after the entry point. */
  const sr_port *(*connect)(const sr_port *server);

  /* Returns the instance of a backend object, for the tables "storage" and "ha-lock". The server calls this at most once
   * for an object, and not after releasing it. Then it closes the instance and releases the object, in any order. A
   * backend that is released without an instance must stop itself. Result: sr_opened. */
  void (*open_object)(uint64_t object, const sr_call *call);
} sr_channel;

/* ---- plugin ----
 * `open` may contact the service. In an outage it then returns a retryable error, and never SR_CONFIG_INVALID. The
 * server retries such a seal, and also opens further instances of a seal for health checks. */
typedef struct sr_plugin {
  uint32_t struct_size; uint16_t abi_major, abi_minor;
  uint32_t flags, reserved;
  sr_bytes manifest;                                                                  /* equal to the one in the file */
  void (*open)(const sr_setting *settings, size_t n, const sr_call *call);            /* sr_opened */
  void (*close)(void *h, const sr_call *call);                                        /* nothing */
  void (*cancel)(void *h, uint64_t op_id);                                            /* may be NULL */
  /* Returns the function table "storage", "ha-lock", "seal" or "channel" of this major version, or NULL. */
  const void *(*query)(const char *name, uint32_t major);
} sr_plugin;

#if defined(_WIN32)
#define SR_EXPORT __declspec(dllexport)
#else
#define SR_EXPORT __attribute__((visibility("default")))
#endif

#if defined(__APPLE__)
#define SR_SECTION __attribute__((section("__DATA,__sr_manifest"), used))
#else
#define SR_SECTION __attribute__((section(".sr.manifest"), used))
#endif
#define SR_MANIFEST(json) SR_SECTION static const char sr_manifest[] = json;

/* The entry point, the only symbol that a plugin exports. To refuse to start, it logs the reason and returns NULL. */
SR_EXPORT const sr_plugin *sr_plugin_entry_v0(const sr_host *host);

#ifdef __cplusplus
}
#endif
#endif
