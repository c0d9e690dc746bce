//! Conversion and validation of a plugin's answers. Everything is copied, because the memory of an
//! answer belongs to the plugin.

use std::time::Duration;

use plugin_api::{
    Blob, Bytes, Capabilities, Entry, Error, ErrorKind, Page, Result, SealStatus,
    abi::{
        self, SrAnswer, SrApplied, SrBlob, SrGranted, SrOpened, SrPage, SrSealStatus, SrSecret,
        SrValue,
    },
    key::KEY_BYTES_MAX,
};

use crate::{
    check::{self, ensure, text, violation},
    native::{
        call::{NativeCall, OpenResult, Output},
        instance::Instance,
        library::Library,
        packed,
        tables::{Handle, read, slice},
    },
};

/// Converts the answer of a call to a native plugin.
///
/// # Safety
///
/// `answer` is null or the plugin's answer to this call, and valid during this function.
pub(super) unsafe fn decode(
    library: &'static Library,
    call: &NativeCall,
    answer: *const SrAnswer,
) -> Result<Output> {
    // SAFETY: the caller's promise.
    let output = unsafe {
        match read(answer) {
            None => Err(violation("a call was completed without answer")),
            Some(answer) if answer.kind != abi::OK => return Err(error_of(call, &answer)),
            Some(answer) => output_of(library, call, &answer),
        }
    };

    // An invalid answer does not tell whether a write took effect.
    output.map_err(|error| if call.writes() { error.maybe_applied() } else { error })
}

/// Converts the result of a successful call to a native plugin.
///
/// # Safety
///
/// `answer` is the plugin's answer to this call, and valid during this function.
unsafe fn output_of(
    library: &'static Library,
    call: &NativeCall,
    answer: &SrAnswer,
) -> Result<Output> {
    // SAFETY: the caller's promise. `out` has the type that the header names for the function.
    unsafe {
        Ok(match call {
            NativeCall::Open { .. } | NativeCall::OpenObject { .. } => {
                Output::Opened(open_result(library, &out(answer)?))
            }
            NativeCall::Get { .. } => {
                let value: SrValue = out(answer)?;
                if value.found == 0 {
                    Output::Entry(None)
                } else {
                    Output::Entry(Some(entry_of(slice(value.value)?, slice(value.version)?)?))
                }
            }
            NativeCall::List { prefix, after, limit } => {
                let listed: SrPage = out(answer)?;
                let keys = packed::unpack(slice(listed.packed)?, listed.count)?;
                let page = Page { keys, more: listed.more != 0 };
                check::page(&page, prefix, after, *limit)?;
                Output::Page(page)
            }
            NativeCall::Apply { writes, .. } => {
                let applied: SrApplied = out(answer)?;
                Output::Applied(packed::versions(slice(applied.packed)?, applied.count, writes)?)
            }
            NativeCall::Acquire { ttl_ms, .. } | NativeCall::Renew { ttl_ms, .. } => {
                Output::Granted(granted_time(&out(answer)?, *ttl_ms)?)
            }
            NativeCall::Status => {
                let status: SrSealStatus = out(answer)?;
                let key_id = text("key id", slice(status.key_id)?)?;
                let detail = check::message(slice(status.detail)?);
                Output::Status(SealStatus { healthy: status.healthy != 0, key_id, detail })
            }
            NativeCall::Wrap { .. } => Output::Wrapped(blob_of(&out(answer)?)?),
            NativeCall::Unwrap { .. } => {
                let secret: SrSecret = out(answer)?;
                Output::Secret(check::secret(slice(secret.bytes)?.to_vec())?)
            }
            NativeCall::Close | NativeCall::Health | NativeCall::Release { .. } => Output::Nothing,
        })
    }
}

/// Copies and validates a wrapped secret.
///
/// # Safety
///
/// The pointers in `raw` are valid during this function.
unsafe fn blob_of(raw: &SrBlob) -> Result<Blob> {
    // SAFETY: the caller's promise.
    unsafe {
        let blob = Blob {
            ciphertext: slice(raw.ciphertext)?.to_vec(),
            iv: slice(raw.iv)?.to_vec(),
            key_id: text("key id", slice(raw.key_id)?)?,
            mechanism: raw.mechanism,
        };
        check::wrapped(&blob)?;
        Ok(blob)
    }
}

/// Returns the time for which a lock is exclusive, or `None` if the lock was not granted.
fn granted_time(granted: &SrGranted, ttl_ms: u64) -> Result<Option<Duration>> {
    if granted.held == 0 {
        return Ok(None);
    }
    ensure(granted.exclusive_ms <= ttl_ms, "a lock is granted for longer than its time to live")?;
    Ok(Some(Duration::from_millis(granted.exclusive_ms)))
}

/// Converts the error of a failed call to a native plugin.
///
/// # Safety
///
/// `answer` is the plugin's answer to this call, and valid during this function.
unsafe fn error_of(call: &NativeCall, answer: &SrAnswer) -> Error {
    // SAFETY: the caller's promise.
    let message = unsafe { slice(answer.message) };
    let message = message.map_or_else(|error| error.message, check::message);

    let mut error = Error::new(ErrorKind::from_number(answer.kind), message);
    error.retryable = answer.flags & abi::RETRYABLE != 0;
    error.maybe_applied = answer.flags & abi::MAYBE_APPLIED != 0;

    let NativeCall::Apply { checks, .. } = call else { return error };
    error.failed_check = Some(answer.failed_check);
    check::batch_error(error, checks.len())
}

/// Reads the result struct from the answer of a plugin.
///
/// # Safety
///
/// `out` of the answer is null or points to a valid `T`.
unsafe fn out<T: Copy>(answer: &SrAnswer) -> Result<T> {
    // SAFETY: the caller's promise.
    unsafe { read(answer.out.cast::<T>()) }.ok_or_else(|| violation("an answer has no content"))
}

/// Takes over the instance that a plugin has opened.
fn open_result(library: &'static Library, opened: &SrOpened) -> OpenResult {
    OpenResult {
        instance: Instance::new(library, Handle(opened.handle)),
        interfaces: opened.interfaces,
        capabilities: capabilities_of(opened),
        renews_in_any_order: opened.caps & abi::CAP_RENEWS_IN_ANY_ORDER != 0,
    }
}

/// Converts the limits and flags that a plugin reports. A `max_batch_bytes` of 0 means no limit,
/// and a `max_batch_ops` of 0 counts as 1.
fn capabilities_of(opened: &SrOpened) -> Capabilities {
    let size = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    let batch_ops = size(opened.max_batch_ops).max(1);
    let batch_bytes = if opened.max_batch_bytes == 0 { u64::MAX } else { opened.max_batch_bytes };
    let key_bytes = size(opened.max_key_bytes).min(KEY_BYTES_MAX);

    let mut capabilities = Capabilities::basic()
        .with_batches(batch_ops, size(batch_bytes))
        .with_entry_limits(key_bytes, size(opened.max_value_bytes));
    capabilities.checks = opened.caps & abi::CAP_CHECKS != 0;
    capabilities
}

/// Returns a stored value with its version.
fn entry_of(value: &[u8], version: &[u8]) -> Result<Entry> {
    Ok(Entry { value: Bytes::copy_from_slice(value), version: check::version(version)? })
}
