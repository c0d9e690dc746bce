//! The structs and constants of ABI 0.2 that differ from the current ABI.

use std::{ffi::c_void, ptr};

use plugin_api::abi::{SrBatch, SrBytes, SrCall, struct_size};

/// Error kind for a write with an outdated fencing token. The current ABI uses the number for a
/// full store.
pub(super) const FENCED: i32 = 7;
pub(super) const CAP_ATOMIC_BATCH: u32 = 1;
pub(super) const CAP_CHECKS: u32 = 2;

/// Pointer to an `sr_fence`. It is always null, because the adapter uses no HA lock.
type Fence = *const c_void;

/// `sr_buf`: bytes in an answer. If `drop` is set, the server must call it to release them.
/// Otherwise the server only borrows them.
#[derive(Clone, Copy)]
#[repr(C)]
pub(super) struct Buffer {
    pub(super) bytes: SrBytes,
    owner: *mut c_void,
    pub(super) drop: Option<unsafe extern "C" fn(*mut Self)>,
}

/// The answer to any call. `out` points to the call's result, such as one of the structs below.
#[derive(Clone, Copy)]
#[repr(C)]
pub(in crate::native) struct Answer {
    struct_size: u32,
    pub(super) kind: i32,
    pub(super) flags: u32,
    reserved: u32,
    pub(super) message: Buffer,
    pub(super) out: *const c_void,
}

/// The result of `get`. It has no version.
#[derive(Clone, Copy)]
#[repr(C)]
pub(super) struct Value {
    struct_size: u32,
    pub(super) found: u32,
    pub(super) value: Buffer,
}

/// The result of `list`.
#[derive(Clone, Copy)]
#[repr(C)]
pub(super) struct Page {
    struct_size: u32,
    pub(super) count: u32,
    pub(super) more: u32,
    reserved: u32,
    pub(super) packed: Buffer,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub(super) struct SealStatus {
    struct_size: u32,
    pub(super) healthy: u32,
    pub(super) key_id: Buffer,
    pub(super) detail: Buffer,
}

/// The result of `wrap`.
#[derive(Clone, Copy)]
#[repr(C)]
pub(super) struct Wrapped {
    struct_size: u32,
    reserved: u32,
    pub(super) mechanism: u64,
    pub(super) ciphertext: Buffer,
    pub(super) iv: Buffer,
    pub(super) key_id: Buffer,
}

/// The result of `unwrap` and `random`.
#[derive(Clone, Copy)]
#[repr(C)]
pub(super) struct Secret {
    struct_size: u32,
    reserved: u32,
    pub(super) bytes: Buffer,
}

/// `sr_batch`: the current struct, followed by a fence. Checks and writes have the current layout,
/// with a digest in the place of the version.
#[repr(C)]
pub(in crate::native) struct Batch {
    batch: SrBatch,
    fence: Fence,
}

impl Batch {
    pub(in crate::native) const fn of(batch: SrBatch) -> Self {
        Self { batch: SrBatch { struct_size: struct_size::<Self>(), ..batch }, fence: ptr::null() }
    }
}

/// `sr_storage`: the function table of a storage.
#[derive(Clone, Copy)]
#[repr(C)]
pub(in crate::native) struct StorageTable {
    struct_size: u32,
    reserved: u32,
    pub(super) get: Option<unsafe extern "C" fn(*mut c_void, SrBytes, *const SrCall)>,
    pub(super) put:
        Option<unsafe extern "C" fn(*mut c_void, SrBytes, SrBytes, Fence, *const SrCall)>,
    pub(super) delete: Option<unsafe extern "C" fn(*mut c_void, SrBytes, Fence, *const SrCall)>,
    pub(super) list:
        Option<unsafe extern "C" fn(*mut c_void, SrBytes, SrBytes, u32, *const SrCall)>,
    pub(super) apply: Option<unsafe extern "C" fn(*mut c_void, *const Batch, *const SrCall)>,
    changes: *const c_void,
    pub(super) health: Option<unsafe extern "C" fn(*mut c_void, *const SrCall)>,
}
