//! What the server needs of the limits that a provider declares, and its errors about these limits.
//!
//! `docs/reference/plugins/sdk.md` lists the same numbers.

use std::sync::Arc;

use plugin_api::{Capabilities, Declaration, Error, ErrorKind, Setting};

#[cfg(test)]
mod tests;

/// Lowest `max_key_bytes`. The server's longest keys index the tokens and leases of a namespace,
/// with a UUID and two digests.
pub const KEY_BYTES_MIN: usize = 255;
/// Lowest `max_value_bytes`. The keyring, the list of a seal's retired keys and each policy are
/// single values.
pub const VALUE_BYTES_MIN: usize = 64 << 10;
/// Lowest `max_batch_ops` with which the server uses batches. Engines and auth methods size their
/// commits for this number of writes and checks.
pub const BATCH_OPS_MIN: usize = 32;
/// Lowest `max_batch_bytes` with which the server uses batches. A commit must have room for a large
/// value beside the request's other records and the replication log.
pub const BATCH_BYTES_MIN: usize = 2 * VALUE_BYTES_MIN;

// The names of the settings that raise each limit, if the provider declares one of them.
const VALUE_SETTINGS: &[&str] = &["max_entry_size", "max_request_bytes"];
const BATCH_BYTES_SETTINGS: &[&str] = &["max_transaction_size", "max_request_bytes"];
const BATCH_OPS_SETTINGS: &[&str] = &["max_txn_ops"];

/// Compares the limits of one storage provider with the server's needs, and names the provider in
/// errors about them.
#[derive(Clone)]
pub struct ProviderLimits {
    name: Arc<str>,
    settings: &'static [Setting],
}

/// Reports whether a storage has atomic batches that cannot hold the server's commits.
pub const fn has_small_batches(declared: Capabilities) -> bool {
    declared.atomic_batch()
        && (declared.max_batch_ops < BATCH_OPS_MIN || declared.max_batch_bytes < BATCH_BYTES_MIN)
}

impl ProviderLimits {
    /// Describes the provider with this name and declaration.
    pub fn new(name: &str, declaration: Declaration) -> Self {
        Self { name: name.into(), settings: declaration.settings }
    }

    /// Fails with cause and remedy if no cluster can be created on a storage with these limits.
    pub fn check(&self, declared: Capabilities) -> Result<(), String> {
        let Capabilities { max_key_bytes, max_value_bytes, max_batch_bytes, .. } = declared;
        self.require("max_key_bytes", max_key_bytes, KEY_BYTES_MIN, &[])?;
        self.require("max_value_bytes", max_value_bytes, VALUE_BYTES_MIN, VALUE_SETTINGS)?;

        // The journal cannot replace the batches of a clustered backend, because no write gate
        // would keep a former active node from writing.
        let (writes, bytes) = if declared.clustered {
            (BATCH_OPS_MIN, BATCH_BYTES_MIN)
        } else {
            (0, KEY_BYTES_MIN + VALUE_BYTES_MIN)
        };
        self.require("max_batch_ops", declared.max_batch_ops, writes, BATCH_OPS_SETTINGS)?;
        self.require("max_batch_bytes", max_batch_bytes, bytes, BATCH_BYTES_SETTINGS)
    }

    /// Adds the provider and a remedy to an error about a limit, unless the error has a remedy.
    pub fn explain(&self, error: Error) -> Error {
        if error.kind != ErrorKind::TooLarge {
            return error;
        }

        // These are the texts of `Capabilities::check_batch`.
        let (remedy, settings) = match error.message.split(':').next().unwrap_or_default() {
            "put failed due to key being too large" => ("use a shorter path", &[][..]),
            "put failed due to value being too large" => ("store less data", VALUE_SETTINGS),
            "the batch has too many bytes" => ("store less data", BATCH_BYTES_SETTINGS),
            "the batch has too many writes" | "the batch has too many checks" => {
                ("change less in one request", BATCH_OPS_SETTINGS)
            }
            _ => ("store less data", &[][..]),
        };
        let raise = self.declared(settings).map(|name| format!(", or raise its setting {name}"));
        let raise = raise.unwrap_or_default();
        error.or_remedy(&format!("the storage {:?} has this limit, so {remedy}{raise}", self.name))
    }

    fn require(
        &self,
        limit: &str,
        declared: usize,
        minimum: usize,
        settings: &[&'static str],
    ) -> Result<(), String> {
        if declared >= minimum {
            return Ok(());
        }

        let remedy = match self.declared(settings) {
            Some(name) => format!("raise its setting {name}"),
            None => "raise this limit, or use another storage backend".to_owned(),
        };
        Err(format!(
            "the storage {:?} has a {limit} of {declared}, but the server needs at least \
             {minimum}; {remedy}",
            self.name
        ))
    }

    /// Returns the first of these settings that the provider declares.
    fn declared(&self, names: &[&'static str]) -> Option<&'static str> {
        names.iter().copied().find(|name| self.settings.iter().any(|it| it.name == *name))
    }
}
