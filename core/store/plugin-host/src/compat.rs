//! Support for plugins that were built for the first contracts: C ABI 0.2 and WIT 0.1.
//!
//! Each contract has an adapter that translates the calls. The adapter for ABI 0.2 is in
//! `native/abi_0_2`, because only `native` may contain unsafe code. `wit_0_1.rs` is the adapter for
//! WIT 0.1. Both contracts differ from the current ones in the same ways:
//!
//! - The seal contract is the same as the current one.
//! - A storage has no versions, and its checks compare the SHA-256 digest of a value. So the
//!   adapters use this digest as the version. `storage.rs` finds out which check has failed.
//! - The HA lock does not say for how long it excludes other owners, and the storage is
//!   linearizable only per key. A cluster needs both promises, so such a storage serves a single
//!   node. The adapters offer neither its HA lock nor its changes.
//!
//! `provider.rs` completes the files of releases up to 0.5.0, which may lack `open_existing`.
//! `declaration.rs` supplies a declaration for files that have none.

mod declaration;
pub(crate) mod provider;
mod storage;
#[cfg(feature = "wasm")]
pub(crate) mod wit_0_1;

use std::{fmt, sync::Arc};

use plugin_api::{Error, ErrorKind, Opened, Provider, Result, Settings};

use crate::{ProviderKind, compat::storage::EarlierStorage, ha_enabled};

/// An earlier version of the plugin contracts that the server loads through an adapter.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum EarlierContract {
    /// Version 0.2 of the C ABI.
    Abi02,
    /// Version 0.1 of the WIT package.
    Wit01,
}

impl EarlierContract {
    /// Opens a storage plugin of this contract through its adapter.
    pub(crate) async fn open(self, adapter: &dyn Provider, settings: Settings) -> Result<Opened> {
        if ha_enabled::is_set(&settings) {
            return Err(Error::new(ErrorKind::ConfigInvalid, self.single_node(adapter.name())));
        }

        let mut opened = ha_enabled::open(adapter, None, settings).await?;
        if let Some(adapter) = opened.storage {
            opened.storage = Some(Arc::new(EarlierStorage { adapter }));
        }
        Ok(opened)
    }

    /// Returns the sentence that explains why a storage of this contract is refused in a cluster.
    pub(crate) fn single_node(self, storage: &str) -> String {
        format!(
            "the storage plugin \"{storage}\" was built for {self} and serves only a single node; \
             remove ha_enabled and ha_storage, or build the plugin with this server's SDK"
        )
    }
}

impl fmt::Display for EarlierContract {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Abi02 => "ABI 0.2",
            Self::Wit01 => "WIT 0.1",
        })
    }
}

/// Fails if a plugin of an earlier contract is used as the storage of a cluster.
pub(crate) fn check_serves_cluster(
    earlier: Option<EarlierContract>,
    kind: ProviderKind,
    label: &str,
) -> Result<(), crate::Error> {
    match (earlier, kind) {
        (Some(contract), ProviderKind::Storage) => {
            Err(crate::Error::SingleNode { storage: label.to_owned(), contract })
        }
        _ => Ok(()),
    }
}

/// Fails if a plugin of an earlier contract is used as an HA lock.
#[cfg(any(feature = "native", feature = "wasm"))]
pub(crate) fn check_kind(
    earlier: Option<EarlierContract>,
    kind: ProviderKind,
) -> Result<(), crate::LoadError> {
    match (earlier, kind) {
        (Some(contract), ProviderKind::HaLock) => Err(crate::LoadError::EarlierHaLock(contract)),
        _ => Ok(()),
    }
}
