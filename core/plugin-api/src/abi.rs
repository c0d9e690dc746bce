//! The C ABI of native plugins as Rust types. They mirror `include/strongroom_plugin.h`, which
//! documents the rules.
//!
//! The plugin's side of the ABI is `native` in this crate, the server's side is `native` in
//! `plugin-host`.

#![expect(missing_docs, reason = "the header documents the structs and their fields")]

use std::{
    ffi::{c_char, c_void},
    ptr,
};

/// The major version of the C ABI for native plugins. The ABI only grows, as the header describes.
pub const ABI_MAJOR: u16 = 0;
/// The minor version of the C ABI for native plugins.
pub const ABI_MINOR: u16 = 4;
/// The major and minor version of the ABI, as written in a manifest.
pub const ABI: &str = "0.4";
/// Name of the entry point that a native plugin exports for the current major ABI version.
pub const ENTRY: &str = "sr_plugin_entry_v0";

// The `kind` of a successful answer. Other values are the numbers of `ErrorKind`.
pub const OK: i32 = 0;
// Flags of an error.
pub const RETRYABLE: u32 = 1;
pub const MAYBE_APPLIED: u32 = 2;
// Flags of `SrPlugin`.
pub const NONBLOCKING: u32 = 1;
pub const HAS_CHANNEL: u32 = 2;
// Bits of `SrOpened::interfaces`.
pub const STORAGE: u32 = 1;
pub const HA_LOCK: u32 = 2;
pub const SEAL: u32 = 4;
// Bits of `SrOpened::caps`.
pub const CAP_CHECKS: u32 = 1;
pub const CAP_CHANGES: u32 = 2;
pub const CAP_RENEWS_IN_ANY_ORDER: u32 = 4;
pub const LOG_ERROR: u32 = 1;
pub const LOG_WARN: u32 = 2;
pub const LOG_INFO: u32 = 3;
pub const LOG_DEBUG: u32 = 4;
pub const LOG_TRACE: u32 = 5;
// Kinds of metrics.
pub const COUNTER: u32 = 1;
pub const GAUGE: u32 = 2;
pub const HISTOGRAM: u32 = 3;
// Kinds of `SrCheck` and `SrWrite`.
pub const CHECK_ABSENT: u32 = 1;
pub const CHECK_VERSION_IS: u32 = 2;
pub const WRITE_PUT: u32 = 1;
pub const WRITE_DELETE: u32 = 2;
// Kinds of `SrMessage`.
pub const CALL: u32 = 1;
pub const ANSWER: u32 = 2;
pub const CANCEL: u32 = 3;
pub const RELEASE: u32 = 4;

/// A function of a native plugin that takes only the provider's handle and the call context.
type FunctionWithoutArguments = unsafe extern "C" fn(*mut c_void, *const SrCall);

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrBytes {
    pub ptr: *const u8,
    pub len: usize,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrSetting {
    pub name: SrBytes,
    pub value: SrBytes,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrCall {
    pub struct_size: u32,
    pub flags: u32,
    pub op_id: u64,
    pub deadline_ns: u64,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrAnswer {
    pub struct_size: u32,
    pub kind: i32,
    pub flags: u32,
    pub failed_check: u32,
    pub message: SrBytes,
    pub out: *const c_void,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrHost {
    pub struct_size: u32,
    pub abi_major: u16,
    pub abi_minor: u16,
    pub ctx: *mut c_void,
    pub done: Option<unsafe extern "C" fn(*mut c_void, u64, *const SrAnswer)>,
    pub log_enabled: Option<unsafe extern "C" fn(*mut c_void, u32) -> u32>,
    pub log: Option<unsafe extern "C" fn(*mut c_void, u32, SrBytes, SrBytes)>,
    pub metric:
        Option<unsafe extern "C" fn(*mut c_void, u32, SrBytes, *const SrSetting, usize, f64)>,
    pub now_ns: Option<unsafe extern "C" fn(*mut c_void) -> u64>,
    pub random: Option<unsafe extern "C" fn(*mut c_void, *mut u8, usize)>,
    pub worker_threads: u32,
    pub reserved: u32,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrOpened {
    pub struct_size: u32,
    pub interfaces: u32,
    pub handle: *mut c_void,
    pub caps: u32,
    pub reserved: u32,
    pub max_batch_ops: u64,
    pub max_batch_bytes: u64,
    pub max_key_bytes: u64,
    pub max_value_bytes: u64,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrValue {
    pub struct_size: u32,
    pub found: u32,
    pub value: SrBytes,
    pub version: SrBytes,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrPage {
    pub struct_size: u32,
    pub count: u32,
    pub more: u32,
    pub reserved: u32,
    pub packed: SrBytes,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrApplied {
    pub struct_size: u32,
    pub count: u32,
    pub packed: SrBytes,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrChanges {
    pub struct_size: u32,
    pub count: u32,
    pub overflow: u32,
    pub reserved: u32,
    pub cursor: SrBytes,
    pub packed: SrBytes,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrGranted {
    pub struct_size: u32,
    pub held: u32,
    pub exclusive_ms: u64,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrSealStatus {
    pub struct_size: u32,
    pub healthy: u32,
    pub key_id: SrBytes,
    pub detail: SrBytes,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrSecret {
    pub struct_size: u32,
    pub reserved: u32,
    pub bytes: SrBytes,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrCheck {
    pub kind: u32,
    pub reserved: u32,
    pub key: SrBytes,
    pub version: SrBytes,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrWrite {
    pub kind: u32,
    pub reserved: u32,
    pub key: SrBytes,
    pub value: SrBytes,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrBatch {
    pub struct_size: u32,
    pub reserved: u32,
    pub checks: *const SrCheck,
    pub n_checks: usize,
    pub writes: *const SrWrite,
    pub n_writes: usize,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrStorage {
    pub struct_size: u32,
    pub reserved: u32,
    pub get: Option<unsafe extern "C" fn(*mut c_void, SrBytes, *const SrCall)>,
    pub list: Option<unsafe extern "C" fn(*mut c_void, SrBytes, SrBytes, u32, *const SrCall)>,
    pub apply: Option<unsafe extern "C" fn(*mut c_void, *const SrBatch, *const SrCall)>,
    pub changes: Option<unsafe extern "C" fn(*mut c_void, *const SrBytes, u64, *const SrCall)>,
    pub health: Option<FunctionWithoutArguments>,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrHaLock {
    pub struct_size: u32,
    pub reserved: u32,
    pub acquire: Option<unsafe extern "C" fn(*mut c_void, SrBytes, SrBytes, u64, *const SrCall)>,
    pub renew: Option<unsafe extern "C" fn(*mut c_void, SrBytes, SrBytes, u64, *const SrCall)>,
    pub release: Option<unsafe extern "C" fn(*mut c_void, SrBytes, SrBytes, *const SrCall)>,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrBlob {
    pub struct_size: u32,
    pub reserved: u32,
    pub mechanism: u64,
    pub ciphertext: SrBytes,
    pub iv: SrBytes,
    pub key_id: SrBytes,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrSeal {
    pub struct_size: u32,
    pub reserved: u32,
    pub status: Option<FunctionWithoutArguments>,
    pub wrap: Option<unsafe extern "C" fn(*mut c_void, SrBytes, SrBytes, *const SrCall)>,
    pub unwrap: Option<unsafe extern "C" fn(*mut c_void, *const SrBlob, SrBytes, *const SrCall)>,
    pub random: Option<unsafe extern "C" fn(*mut c_void, u64, *const SrCall)>,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrMessage {
    pub struct_size: u32,
    pub kind: u32,
    pub call: u64,
    pub object: u64,
    pub timeout_ns: u64,
    pub error: i32,
    pub flags: u32,
    pub method: SrBytes,
    pub json: SrBytes,
    pub blobs: *const SrBytes,
    pub n_blobs: usize,
    pub objects: *const u64,
    pub n_objects: usize,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrPort {
    pub struct_size: u32,
    pub reserved: u32,
    pub ctx: *mut c_void,
    pub deliver: Option<unsafe extern "C" fn(*mut c_void, *const SrMessage)>,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrChannel {
    pub struct_size: u32,
    pub reserved: u32,
    pub connect: Option<unsafe extern "C" fn(*const SrPort) -> *const SrPort>,
    pub open_object: Option<unsafe extern "C" fn(u64, *const SrCall)>,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct SrPlugin {
    pub struct_size: u32,
    pub abi_major: u16,
    pub abi_minor: u16,
    pub flags: u32,
    pub reserved: u32,
    pub manifest: SrBytes,
    pub open: Option<unsafe extern "C" fn(*const SrSetting, usize, *const SrCall)>,
    pub close: Option<FunctionWithoutArguments>,
    pub cancel: Option<unsafe extern "C" fn(*mut c_void, u64)>,
    pub query: Option<unsafe extern "C" fn(*const c_char, u32) -> *const c_void>,
}

/// Returns the value for the field `struct_size` of a struct.
pub const fn struct_size<T>() -> u32 {
    size_of::<T>() as u32
}

impl SrBytes {
    /// An empty byte slice of the C ABI.
    pub const EMPTY: Self = Self { ptr: ptr::null(), len: 0 };

    /// Borrows a Rust slice as a byte slice of the C ABI. The caller must keep it alive for as long
    /// as the ABI requires.
    pub const fn of(bytes: &[u8]) -> Self {
        Self { ptr: bytes.as_ptr(), len: bytes.len() }
    }
}

#[cfg(test)]
mod tests;
