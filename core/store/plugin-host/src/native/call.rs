//! Calls to a native plugin's storage, HA lock and seal functions: their arguments and results.

use std::time::Duration;

use plugin_api::{
    Blob, Capabilities, Check, Entry, Page, SealStatus, Secret, Version, Write,
    channel::RemoteBackend,
};
use storage::is_lock_entry;

use crate::native::instance::Instance;

/// A function of a native plugin and its arguments. The arguments are owned, because the plugin may
/// use them until it has completed the call, even if the caller no longer waits.
///
/// `OpenObject` gets an instance handle for a backend that a call through the channel has opened.
pub(super) enum NativeCall {
    Open { settings: Vec<(String, String)> },
    OpenObject { object: RemoteBackend },
    Close,
    Get { key: String },
    List { prefix: String, after: String, limit: usize },
    Apply { checks: Vec<Check>, writes: Vec<Write> },
    Health,
    Acquire { key: String, owner: String, ttl_ms: u64 },
    Renew { key: String, owner: String, ttl_ms: u64 },
    Release { key: String, owner: String },
    Status,
    Wrap { plaintext: Secret<Vec<u8>>, aad: Vec<u8> },
    Unwrap { blob: Blob, aad: Vec<u8> },
}

/// The result of a successful call to a native plugin.
pub(super) enum Output {
    Nothing,
    Opened(OpenResult),
    Entry(Option<Entry>),
    Page(Page),
    /// The new versions of the written storage keys.
    Applied(Vec<Version>),
    /// For how long the HA lock excludes all other owners; `None` if the owner does not hold it.
    Granted(Option<Duration>),
    Status(SealStatus),
    Wrapped(Blob),
    Secret(Secret<Vec<u8>>),
}

/// The result of opening a plugin.
pub(super) struct OpenResult {
    pub(super) instance: Instance,
    /// Bit mask of the interfaces that the native plugin implements: `STORAGE`, `HA_LOCK` and
    /// `SEAL`.
    pub(super) interfaces: u32,
    pub(super) capabilities: Capabilities,
    pub(super) renews_in_any_order: bool,
}

impl NativeCall {
    /// Reports whether this plugin call may have changed data if it ends without an answer.
    pub(super) const fn writes(&self) -> bool {
        matches!(
            self,
            Self::Apply { .. } | Self::Acquire { .. } | Self::Renew { .. } | Self::Release { .. }
        )
    }

    /// Reports whether this call serves the plugin's HA lock, or the one that the server builds.
    pub(super) fn is_for_lock(&self) -> bool {
        match self {
            Self::Acquire { .. } | Self::Renew { .. } | Self::Release { .. } => true,
            Self::Get { key } => is_lock_entry(key),
            Self::Apply { writes, .. } => writes.iter().all(|write| is_lock_entry(write.key())),
            _ => false,
        }
    }

    /// Returns the name of the plugin function that is called.
    pub(super) const fn name(&self) -> &'static str {
        match self {
            Self::Open { .. } => "open",
            Self::OpenObject { .. } => "open_object",
            Self::Close => "close",
            Self::Get { .. } => "get",
            Self::List { .. } => "list",
            Self::Apply { .. } => "apply",
            Self::Health => "health",
            Self::Acquire { .. } => "acquire",
            Self::Renew { .. } => "renew",
            Self::Release { .. } => "release",
            Self::Status => "status",
            Self::Wrap { .. } => "wrap",
            Self::Unwrap { .. } => "unwrap",
        }
    }
}
