//! Converts the results of a provider to the structs of the C ABI, and passes them to the server's
//! callback `done`.
//!
//! The server copies an answer before `done` returns, so the structs may point to local variables.

use std::{ptr, sync::Arc, time::Duration};

use crate::{
    Blob, Bytes, Entry, Error, Page, SealStatus, Secret, Version,
    abi::{
        self, SrAnswer, SrApplied, SrBlob, SrBytes, SrGranted, SrOpened, SrPage, SrSealStatus,
        SrSecret, SrValue, struct_size,
    },
    native::{host::Host, instance::Instance},
};

/// A native plugin's answer to a successful call that returns no value.
const NOTHING: SrAnswer = SrAnswer {
    struct_size: struct_size::<SrAnswer>(),
    kind: abi::OK,
    flags: 0,
    failed_check: 0,
    message: SrBytes::EMPTY,
    out: ptr::null(),
};

/// A result of a storage, HA lock or seal function that can be sent to the server.
pub(super) trait CallOutput {
    /// Completes the server's call to the plugin with this result.
    fn send(&self, responder: &Responder);
}

/// Sends the result of one call to the server.
pub(super) struct Responder {
    pub(super) host: &'static Host,
    pub(super) op_id: u64,
}

impl Responder {
    /// Completes a plugin call successfully. `out` is the result struct that the C header specifies
    /// for the called function.
    fn succeed<T>(&self, out: &T) {
        self.done(&SrAnswer { out: ptr::from_ref(out).cast(), ..NOTHING });
    }

    /// Completes the server's call to the plugin with an error.
    pub(super) fn fail(&self, error: &Error) {
        self.done(&SrAnswer {
            kind: error.kind as i32,
            flags: flags_of(error),
            failed_check: error.failed_check.unwrap_or(u32::MAX),
            message: SrBytes::of(error.message.as_bytes()),
            ..NOTHING
        });
    }

    fn done(&self, answer: &SrAnswer) {
        self.host.done(self.op_id, answer);
    }
}

/// Returns the flags of the ABI that describe an error.
pub(super) const fn flags_of(error: &Error) -> u32 {
    let retryable = if error.retryable { abi::RETRYABLE } else { 0 };
    let maybe_applied = if error.maybe_applied { abi::MAYBE_APPLIED } else { 0 };
    retryable | maybe_applied
}

impl CallOutput for () {
    fn send(&self, responder: &Responder) {
        responder.done(&NOTHING);
    }
}

impl CallOutput for Option<Entry> {
    fn send(&self, responder: &Responder) {
        let missing = Entry { value: Bytes::new(), version: Version::NONE };
        let Entry { value, version } = self.as_ref().unwrap_or(&missing);
        responder.succeed(&SrValue {
            struct_size: struct_size::<SrValue>(),
            found: self.is_some().into(),
            value: SrBytes::of(value),
            version: SrBytes::of(version.as_bytes()),
        });
    }
}

impl CallOutput for Page {
    fn send(&self, responder: &Responder) {
        let packed = pack(self.keys.iter().map(String::as_bytes));
        responder.succeed(&SrPage {
            struct_size: struct_size::<SrPage>(),
            count: self.keys.len() as u32,
            more: self.more.into(),
            reserved: 0,
            packed: SrBytes::of(&packed),
        });
    }
}

/// The result of `apply`: the new versions of the written keys.
impl CallOutput for Vec<Version> {
    fn send(&self, responder: &Responder) {
        let packed = pack(self.iter().map(Version::as_bytes));
        responder.succeed(&SrApplied {
            struct_size: struct_size::<SrApplied>(),
            count: self.len() as u32,
            packed: SrBytes::of(&packed),
        });
    }
}

/// The result of `acquire` and `renew`: for how long the lock excludes all other owners.
impl CallOutput for Option<Duration> {
    fn send(&self, responder: &Responder) {
        // Rounded down, because the lock must exclude other owners for the whole time.
        let milliseconds = self.unwrap_or_default().as_millis();
        responder.succeed(&SrGranted {
            struct_size: struct_size::<SrGranted>(),
            held: self.is_some().into(),
            exclusive_ms: u64::try_from(milliseconds).unwrap_or(u64::MAX),
        });
    }
}

impl CallOutput for SealStatus {
    fn send(&self, responder: &Responder) {
        responder.succeed(&SrSealStatus {
            struct_size: struct_size::<SrSealStatus>(),
            healthy: self.healthy.into(),
            key_id: SrBytes::of(self.key_id.as_bytes()),
            detail: SrBytes::of(self.detail.as_bytes()),
        });
    }
}

impl CallOutput for Blob {
    fn send(&self, responder: &Responder) {
        responder.succeed(&SrBlob {
            struct_size: struct_size::<SrBlob>(),
            reserved: 0,
            mechanism: self.mechanism,
            ciphertext: SrBytes::of(&self.ciphertext),
            iv: SrBytes::of(&self.iv),
            key_id: SrBytes::of(self.key_id.as_bytes()),
        });
    }
}

impl CallOutput for Secret<Vec<u8>> {
    fn send(&self, responder: &Responder) {
        let struct_size = struct_size::<SrSecret>();
        let bytes = SrBytes::of(self.expose());
        responder.succeed(&SrSecret { struct_size, reserved: 0, bytes });
    }
}

impl CallOutput for Arc<Instance> {
    /// Passes a reference to the opened provider to the server as the handle. `close` takes it
    /// back.
    fn send(&self, responder: &Responder) {
        let Instance { opened, capabilities, .. } = &**self;
        let renews_in_any_order =
            opened.ha_lock.as_ref().is_some_and(|it| it.renews_in_any_order());

        let flags = |flags: &[(bool, u32)]| {
            flags.iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| flag).sum()
        };
        responder.succeed(&SrOpened {
            struct_size: struct_size::<SrOpened>(),
            interfaces: flags(&[
                (opened.storage.is_some(), abi::STORAGE),
                (opened.ha_lock.is_some(), abi::HA_LOCK),
                (opened.seal.is_some(), abi::SEAL),
            ]),
            handle: Self::into_raw(Self::clone(self)).cast_mut().cast(),
            caps: flags(&[
                (capabilities.checks, abi::CAP_CHECKS),
                (renews_in_any_order, abi::CAP_RENEWS_IN_ANY_ORDER),
            ]),
            reserved: 0,
            max_batch_ops: capabilities.max_batch_ops as u64,
            max_batch_bytes: capabilities.max_batch_bytes as u64,
            max_key_bytes: capabilities.max_key_bytes as u64,
            max_value_bytes: capabilities.max_value_bytes as u64,
        });
    }
}

/// Encodes names or versions, each with a length prefix, as the C header describes for `sr_page`.
fn pack<'a>(items: impl Iterator<Item = &'a [u8]> + Clone) -> Vec<u8> {
    let mut packed = Vec::with_capacity(items.clone().map(|item| item.len() + 4).sum());
    for item in items {
        packed.extend_from_slice(&(item.len() as u32).to_le_bytes());
        packed.extend_from_slice(item);
    }
    packed
}
