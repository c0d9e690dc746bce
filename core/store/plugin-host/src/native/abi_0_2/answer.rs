//! Conversion of the answers of ABI 0.2. They become answers of the current ABI, so that the same
//! code validates both.

use std::ptr;

use plugin_api::{
    ErrorKind, Result, Version, Write,
    abi::{
        self, SrAnswer, SrBlob, SrBytes, SrOpened, SrPage, SrSealStatus, SrSecret, SrValue,
        struct_size,
    },
};

use crate::native::{
    abi_0_2::structs::{self, Answer, Buffer, Page, SealStatus, Secret, Value, Wrapped},
    answer,
    call::{NativeCall, Output},
    library::Library,
    tables::{read, slice},
};

/// The buffers of one answer. Dropping this value releases those that belong to the server.
#[derive(Default)]
struct Buffers(Vec<Buffer>);

impl Buffers {
    /// Takes a buffer over, and returns its bytes. They are valid until `self` is dropped.
    ///
    /// # Safety
    ///
    /// `buffer` is part of a plugin's answer, and is taken only once.
    unsafe fn take(&mut self, buffer: Buffer) -> SrBytes {
        self.0.push(buffer);
        buffer.bytes
    }
}

impl Drop for Buffers {
    fn drop(&mut self) {
        for buffer in &mut self.0 {
            if let Some(release) = buffer.drop {
                // SAFETY: R4 of ABI 0.2, the receiver calls the function once, from any thread.
                unsafe { release(buffer) };
            }
        }
    }
}

/// Converts the answer of a call to a plugin of ABI 0.2, and releases its buffers.
///
/// # Safety
///
/// `answer` is null or the plugin's answer to this call, and valid during this function.
pub(in crate::native) unsafe fn decode(
    library: &'static Library,
    call: &NativeCall,
    answer: *const Answer,
) -> Result<Output> {
    let mut buffers = Buffers::default();
    // SAFETY: the caller's promise. `buffers` keeps the bytes valid until the end of this function.
    unsafe {
        let Some(Answer { kind, flags, message, out, .. }) = read(answer) else {
            return answer::decode(library, call, ptr::null());
        };

        // ABI 0.2 does not report which check has failed, so `failed_check` is out of range. The
        // adapter sends no fencing token, so `FENCED` can only be a bug of the plugin.
        let current = SrAnswer {
            struct_size: struct_size::<SrAnswer>(),
            kind: if kind == structs::FENCED { ErrorKind::Internal as i32 } else { kind },
            flags,
            failed_check: u32::MAX,
            message: buffers.take(message),
            out: ptr::null(),
        };
        let converter = Converter { library, call, current };

        match call {
            _ if kind != abi::OK => converter.finish(None::<()>),
            NativeCall::Open { .. } => {
                converter.finish(read(out.cast()).map(|old| opened(library, old)))
            }
            NativeCall::Get { .. } => converter.value(read(out.cast()), &mut buffers),
            NativeCall::Apply { writes, .. } => Ok(Output::Applied(versions(writes))),
            NativeCall::List { .. } => {
                converter.finish(read(out.cast()).map(|old| page(old, &mut buffers)))
            }
            NativeCall::Status => {
                converter.finish(read(out.cast()).map(|old| status(old, &mut buffers)))
            }
            NativeCall::Wrap { .. } => {
                converter.finish(read(out.cast()).map(|old| blob(old, &mut buffers)))
            }
            NativeCall::Unwrap { .. } | NativeCall::Random { .. } => {
                converter.finish(read(out.cast()).map(|old| secret(old, &mut buffers)))
            }
            _ => converter.finish(None::<()>),
        }
    }
}

/// An answer of the current ABI that lacks only its result struct.
struct Converter<'c> {
    library: &'static Library,
    call: &'c NativeCall,
    current: SrAnswer,
}

impl Converter<'_> {
    /// Validates and converts the answer with this result struct.
    ///
    /// # Safety
    ///
    /// `out` has the type that the current header names for the call, and its pointers are valid.
    unsafe fn finish<T>(self, out: Option<T>) -> Result<Output> {
        let out = out.as_ref().map_or(ptr::null(), |out| ptr::from_ref(out).cast());
        // SAFETY: the caller's promise.
        unsafe { answer::decode(self.library, self.call, &SrAnswer { out, ..self.current }) }
    }

    /// Converts the answer of `get`. The version is the digest of the value.
    ///
    /// # Safety
    ///
    /// `value` is the result of the plugin's `get`.
    unsafe fn value(self, value: Option<Value>, buffers: &mut Buffers) -> Result<Output> {
        // SAFETY: the caller's promise.
        unsafe {
            let Some(Value { found, value, .. }) = value else { return self.finish(None::<()>) };
            let value = buffers.take(value);
            let digest = if found == 0 { Version::NONE } else { Version::of_value(slice(value)?) };

            let struct_size = struct_size::<SrValue>();
            let version = SrBytes::of(digest.as_bytes());
            self.finish(Some(SrValue { struct_size, found, value, version }))
        }
    }
}

/// Converts the result of `open`, which has the current layout but other bits for capabilities.
fn opened(library: &Library, old: SrOpened) -> SrOpened {
    let table = library.tables.get().and_then(|tables| tables.storage_0_2.as_ref());
    let has_apply = table.is_some_and(|table| table.apply.is_some());
    let has_batches = old.caps & structs::CAP_ATOMIC_BATCH != 0 && has_apply;
    let has_checks = has_batches && old.caps & structs::CAP_CHECKS != 0;

    // The HA lock and the changes are left out, because such a storage serves a single node.
    SrOpened {
        struct_size: struct_size::<SrOpened>(),
        interfaces: old.interfaces & !abi::HA_LOCK,
        caps: if has_checks { abi::CAP_CHECKS } else { 0 },
        max_batch_ops: if has_batches { old.max_batch_ops } else { 1 },
        max_batch_bytes: if has_batches { old.max_batch_bytes } else { 0 },
        ..old
    }
}

/// Returns the versions of the written keys: the digests of their values.
fn versions(writes: &[Write]) -> Vec<Version> {
    writes.iter().map(version_after).collect()
}

fn version_after(write: &Write) -> Version {
    match write {
        Write::Put(_, value) => Version::of_value(value),
        Write::Delete(_) => Version::NONE,
    }
}

/// Converts a page of a listing.
///
/// # Safety
///
/// `old` is the result of the plugin's `list`.
unsafe fn page(old: Page, buffers: &mut Buffers) -> SrPage {
    // SAFETY: the caller's promise.
    let packed = unsafe { buffers.take(old.packed) };
    let struct_size = struct_size::<SrPage>();
    SrPage { struct_size, count: old.count, more: old.more, reserved: 0, packed }
}

/// Converts the status of a seal.
///
/// # Safety
///
/// `old` is the result of the plugin's `status`.
unsafe fn status(old: SealStatus, buffers: &mut Buffers) -> SrSealStatus {
    // SAFETY: the caller's promise.
    let (key_id, detail) = unsafe { (buffers.take(old.key_id), buffers.take(old.detail)) };
    SrSealStatus {
        struct_size: struct_size::<SrSealStatus>(),
        healthy: old.healthy,
        key_id,
        detail,
    }
}

/// Converts a wrapped secret.
///
/// # Safety
///
/// `old` is the result of the plugin's `wrap`.
unsafe fn blob(old: Wrapped, buffers: &mut Buffers) -> SrBlob {
    // SAFETY: the caller's promise.
    let (ciphertext, iv, key_id) =
        unsafe { (buffers.take(old.ciphertext), buffers.take(old.iv), buffers.take(old.key_id)) };
    let struct_size = struct_size::<SrBlob>();
    SrBlob { struct_size, reserved: 0, mechanism: old.mechanism, ciphertext, iv, key_id }
}

/// Converts an unwrapped secret or random bytes.
///
/// # Safety
///
/// `old` is the result of the plugin's `unwrap` or `random`.
unsafe fn secret(old: Secret, buffers: &mut Buffers) -> SrSecret {
    // SAFETY: the caller's promise.
    let bytes = unsafe { buffers.take(old.bytes) };
    SrSecret { struct_size: struct_size::<SrSecret>(), reserved: 0, bytes }
}
