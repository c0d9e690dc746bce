//! The functions that the server offers to a plugin.
//!
//! Rules such as R6 are those of the C header, `core/plugin-api/include/strongroom_plugin.h`.

use std::{
    ffi::c_void,
    panic::{AssertUnwindSafe, catch_unwind},
    ptr,
    time::Instant,
};

use plugin_api::abi::{self, SrAnswer, SrBytes, SrHost, SrSetting};
use tracing::{
    Level, Metadata,
    callsite::{DefaultCallsite, Identifier},
    field::FieldSet,
    metadata::Kind,
};

use crate::{
    HostVersion,
    native::{
        answer::decode,
        library::{Library, clock_ns},
    },
    telemetry::{LABELS_MAX, MetricUpdate, SEARCHED_BYTES_MAX},
};

/// The table of server functions that a plugin may call, followed by the space that the table of a
/// newer server would have.
#[repr(C)]
struct HostTable {
    host: SrHost,
    _newer: [u8; HostVersion::NEWER_FIELDS_BYTES],
}

/// Creates the table of server functions for a native plugin. It is never freed.
pub(super) fn table(library: &'static Library, host: HostVersion) -> *const SrHost {
    // The suggested size of the plugin's runtime: one thread for each core, within these bounds.
    let threads = std::thread::available_parallelism().map_or(2, usize::from).clamp(2, 8);
    let table = SrHost {
        struct_size: host.table_size(),
        abi_major: abi::ABI_MAJOR,
        abi_minor: abi::ABI_MINOR,
        ctx: ptr::from_ref(library).cast_mut().cast(),
        done: Some(done),
        log_enabled: Some(log_enabled),
        log: Some(log),
        metric: Some(metric),
        now_ns: Some(now_ns),
        random: Some(random),
        worker_threads: threads as u32,
        reserved: 0,
    };

    let table = Box::leak(Box::new(HostTable {
        host: table,
        _newer: [0; HostVersion::NEWER_FIELDS_BYTES],
    }));
    ptr::from_ref(table).cast()
}

/// Runs a server function that a plugin has called. A panic must not reach the plugin (R6 of the
/// header).
fn catching_panics<T: Default>(body: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(body)).unwrap_or_default()
}

/// Returns the loaded library that a plugin's context pointer refers to.
///
/// # Safety
///
/// `ctx` is the `ctx` of a host table.
unsafe fn library(ctx: *mut c_void) -> Option<&'static Library> {
    // SAFETY: the caller's promise. Libraries are never freed.
    unsafe { ctx.cast::<Library>().as_ref() }
}

/// Completes a pending call with the plugin's answer.
unsafe extern "C" fn done(ctx: *mut c_void, op_id: u64, answer: *const SrAnswer) {
    catching_panics(|| {
        // SAFETY: the `ctx` of the host table.
        let Some(library) = (unsafe { library(ctx) }) else { return };
        let Some(call) = library.take_call(op_id) else {
            library.disable("completed a call twice or completed an unknown call");
            return;
        };

        // SAFETY: R4 of the header, the answer is valid until this function returns.
        let result = unsafe { decode(library, &call.arguments.call, answer) };

        // If nobody waits any more, the result is dropped. This closes an instance that was opened.
        let _ = call.answer.send(result);
    });
}

/// Returns 1 if the server logs lines of this level, and 0 otherwise.
unsafe extern "C" fn log_enabled(_ctx: *mut c_void, level: u32) -> u32 {
    catching_panics(|| {
        u32::from(match level_of(level) {
            Level::ERROR => tracing::enabled!(Level::ERROR),
            Level::WARN => tracing::enabled!(Level::WARN),
            Level::INFO => tracing::enabled!(Level::INFO),
            Level::DEBUG => tracing::enabled!(Level::DEBUG),
            _ => tracing::enabled!(Level::TRACE),
        })
    })
}

/// Writes a line of the plugin to the server's log.
unsafe extern "C" fn log(ctx: *mut c_void, level: u32, target: SrBytes, message: SrBytes) {
    catching_panics(|| {
        // SAFETY: the `ctx` of the host table, and texts that are valid during this function.
        let (library, target, message) = unsafe { (library(ctx), text(target), text(message)) };
        if !is_logged(&target, level_of(level)) {
            return;
        }

        let fields = if target.is_empty() { vec![] } else { vec![("target".to_owned(), target)] };
        if let Some(library) = library {
            library.telemetry.log(level_of(level), &message, &fields);
        }
    });
}

/// Reports whether the server's log filter accepts a line with this target and level. A library
/// inside a plugin then logs as little as it would if it were linked into the server.
fn is_logged(target: &str, level: Level) -> bool {
    // `tracing` filters by metadata, which needs a static call site that has metadata itself. These
    // two statics only serve as that call site.
    static CALLSITE: DefaultCallsite = DefaultCallsite::new(&ANY_LINE);
    static ANY_LINE: Metadata<'static> = line("plugin", Level::ERROR);

    const fn line(target: &str, level: Level) -> Metadata<'_> {
        let fields = FieldSet::new(&[], Identifier(&CALLSITE));
        Metadata::new("line", target, level, None, None, None, fields, Kind::HINT)
    }

    tracing::dispatcher::get_default(|dispatch| dispatch.enabled(&line(target, level)))
}

const fn level_of(level: u32) -> Level {
    match level {
        abi::LOG_ERROR => Level::ERROR,
        abi::LOG_WARN => Level::WARN,
        abi::LOG_INFO => Level::INFO,
        abi::LOG_DEBUG => Level::DEBUG,
        _ => Level::TRACE,
    }
}

/// Updates a metric of the plugin. Ignores an unknown `kind`.
unsafe extern "C" fn metric(
    ctx: *mut c_void,
    kind: u32,
    name: SrBytes,
    labels: *const SrSetting,
    label_count: usize,
    value: f64,
) {
    catching_panics(|| {
        // Reads one label more than the limit, so that the telemetry can tell that there are too
        // many.
        let count = if labels.is_null() { 0 } else { label_count.min(LABELS_MAX + 1) };
        // SAFETY: the `ctx` of the host table, and labels and texts that are valid until this
        // function returns.
        let (library, name, labels) = unsafe {
            let labels = if count == 0 { &[] } else { std::slice::from_raw_parts(labels, count) };
            let pairs = labels.iter().map(|label| (text(label.name), text(label.value)));
            (library(ctx), text(name), pairs.collect::<Vec<_>>())
        };

        let update = match kind {
            abi::COUNTER => MetricUpdate::Add(value as u64),
            abi::GAUGE => MetricUpdate::Set(value),
            abi::HISTOGRAM => MetricUpdate::Observe(value),
            _ => return,
        };
        if let Some(library) = library {
            library.telemetry.metric(&name, &labels, &update);
        }
    });
}

/// Returns the time of the clock that the deadlines of calls refer to.
unsafe extern "C" fn now_ns(_ctx: *mut c_void) -> u64 {
    catching_panics(|| clock_ns(Instant::now()))
}

/// Fills a buffer of the plugin with random bytes.
unsafe extern "C" fn random(_ctx: *mut c_void, out: *mut u8, len: usize) {
    catching_panics(|| {
        if out.is_null() || len == 0 {
            return;
        }

        // SAFETY: a buffer of the plugin of this length, which the zeros initialise.
        let out = unsafe {
            ptr::write_bytes(out, 0, len);
            std::slice::from_raw_parts_mut(out, len)
        };
        crypto::random::fill(out);
    });
}

/// Copies a text of the plugin, up to the length that is searched for secrets.
///
/// # Safety
///
/// `bytes` is a valid slice.
unsafe fn text(bytes: SrBytes) -> String {
    let len = bytes.len.min(SEARCHED_BYTES_MAX);
    if len == 0 || bytes.ptr.is_null() {
        return String::new();
    }
    // SAFETY: the caller's promise.
    let bytes = unsafe { std::slice::from_raw_parts(bytes.ptr, len) };
    String::from_utf8_lossy(bytes).into_owned()
}
