//! The arguments of a call as structs of the ABI.

use std::ptr;

use plugin_api::{
    Blob, Check, Write,
    abi::{self, SrBatch, SrBlob, SrBytes, SrCall, SrCheck, SrSetting, SrWrite, struct_size},
};

use crate::{
    concurrency::CallPermit,
    native::{call::NativeCall, instance::InstanceGuard, tables::Handle},
};

/// The arguments of a call to a native plugin. The structs of the ABI contain pointers into `call`
/// and into the vectors.
pub(super) struct Arguments {
    pub(super) call: NativeCall,
    pub(super) context: SrCall,
    /// Handle of the plugin instance. Null in the call that opens the instance.
    pub(super) handle: Handle,
    /// Guard that keeps the plugin instance open. `None` when an instance is opened or closed.
    pub(super) instance: Option<InstanceGuard>,
    /// Counts the call against `max_concurrent_calls` until it is completed and its function has
    /// returned, even after its deadline.
    _permit: CallPermit,
    pub(super) settings: Vec<SrSetting>,
    pub(super) batch: SrBatch,
    pub(super) blob: Option<SrBlob>,
    /// The arrays that `batch` points to.
    _checks: Vec<SrCheck>,
    _writes: Vec<SrWrite>,
}

impl Arguments {
    /// Builds the ABI structs that `call` needs. The fields for other kinds of calls stay empty.
    pub(super) fn new(
        call: NativeCall,
        context: SrCall,
        handle: Handle,
        instance: Option<InstanceGuard>,
        permit: CallPermit,
    ) -> Self {
        let mut settings = Vec::new();
        let mut checks = Vec::new();
        let mut writes = Vec::new();
        let mut blob = None;

        // The pointers lead to heap memory, so they stay valid when `call` and the vectors move.
        match &call {
            NativeCall::Open { settings: pairs } => settings.extend(pairs.iter().map(setting_of)),
            NativeCall::Unwrap { blob: wrapped, .. } => blob = Some(blob_of(wrapped)),
            NativeCall::Apply { checks: all_checks, writes: all_writes } => {
                checks.extend(all_checks.iter().map(check_of));
                writes.extend(all_writes.iter().map(write_of));
            }
            _ => (),
        }

        let batch = SrBatch {
            struct_size: struct_size::<SrBatch>(),
            reserved: 0,
            checks: array_pointer(&checks),
            n_checks: checks.len(),
            writes: array_pointer(&writes),
            n_writes: writes.len(),
        };

        Self {
            call,
            context,
            handle,
            instance,
            _permit: permit,
            settings,
            batch,
            blob,
            _checks: checks,
            _writes: writes,
        }
    }
}

/// Returns a pointer to a value, or null.
pub(super) fn pointer<T>(value: Option<&T>) -> *const T {
    value.map_or(ptr::null(), ptr::from_ref)
}

/// Returns the address of an array, or null if it is empty (R4 of the header). An empty slice of Rust
/// has an address such as 0x8, for which the Go runtime ends the process.
pub(super) fn array_pointer<T>(items: &[T]) -> *const T {
    if items.is_empty() { ptr::null() } else { items.as_ptr() }
}

/// Borrows bytes as an argument for a plugin.
///
/// Unlike [`SrBytes::of`], this gives an empty string a valid address (R4 of the header). A null
/// pointer would break released plugins, because SQLite stores it as NULL.
pub(super) fn bytes_of(bytes: &[u8]) -> SrBytes {
    static ZERO: u64 = 0;
    let ptr = if bytes.is_empty() { (&raw const ZERO).cast() } else { bytes.as_ptr() };
    SrBytes { ptr, len: bytes.len() }
}

fn setting_of((name, value): &(String, String)) -> SrSetting {
    SrSetting { name: bytes_of(name.as_bytes()), value: bytes_of(value.as_bytes()) }
}

fn check_of(check: &Check) -> SrCheck {
    let (kind, version) = match check {
        Check::Absent(_) => (abi::CHECK_ABSENT, SrBytes::EMPTY),
        Check::VersionIs(_, version) => (abi::CHECK_VERSION_IS, bytes_of(version.as_bytes())),
    };
    SrCheck { kind, reserved: 0, key: bytes_of(check.key().as_bytes()), version }
}

fn write_of(write: &Write) -> SrWrite {
    let (kind, value) = match write {
        Write::Put(_, value) => (abi::WRITE_PUT, bytes_of(value)),
        Write::Delete(_) => (abi::WRITE_DELETE, SrBytes::EMPTY),
    };
    SrWrite { kind, reserved: 0, key: bytes_of(write.key().as_bytes()), value }
}

fn blob_of(blob: &Blob) -> SrBlob {
    SrBlob {
        struct_size: struct_size::<SrBlob>(),
        reserved: 0,
        mechanism: blob.mechanism,
        ciphertext: bytes_of(&blob.ciphertext),
        iv: bytes_of(&blob.iv),
        key_id: bytes_of(blob.key_id.as_bytes()),
    }
}
