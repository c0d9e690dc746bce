//! The source of an import: a snapshot, or a storage of Vault or OpenBao.
//!
//! The source is only read: no table is created, and no lock is taken. Each type of storage has a
//! module that implements [`Backend`]. A `Pass` receives the entries.

mod archive;
mod bucket;
mod consul;
mod dynamodb;
mod etcd;
mod folder;
mod listener;
mod mysql;
mod pass;
mod postgresql;
mod request;
mod stanza;

use std::{
    fmt,
    path::{Path, PathBuf},
};

use async_trait::async_trait;
use barrier::{MIGRATION_MARKER, Origin};
use plugin_api::EnvironmentLookup;

use self::pass::Pass;
pub use self::{archive::is_snapshot, pass::SourceProgress, stanza::SourceStanza};
use crate::{Error, Result, scratch::Scratch};

/// Key of the lock that the active node of Vault holds.
const LOCK: &str = "core/lock";
/// Key that each initialized storage has.
const KEYRING: &str = "core/keyring";
/// Key that only Strongroom writes.
const OWN_KEY: &str = "core/mount-generation";

/// The data of a Vault or OpenBao. `Display` names the source, without credentials.
pub struct Source(Location);

enum Location {
    Snapshot(PathBuf),
    Storage {
        storage: Box<dyn Backend>,
        ha_storage: Option<Box<dyn Backend>>,
        /// Addresses of the listeners in the configuration.
        listeners: Vec<String>,
    },
}

/// What a copy of the source has read.
#[derive(Debug)]
pub struct Copied {
    /// Number of entries.
    pub entries: u64,
    /// Size of all keys and values, in bytes.
    pub bytes: u64,
    /// The checksums of a snapshot. The caller compares the sealed ones when it has the keys.
    pub snapshot: Option<snapshot::Summary>,
    /// A digest of all keys and their versions, which shows later whether the source has changed.
    fingerprint: u128,
}

/// A storage of Vault or OpenBao. Each call opens its own connections.
#[async_trait]
trait Backend: Send + Sync {
    /// Returns the name of the storage for messages, without credentials.
    fn name(&self) -> String;

    /// Reports whether a server holds the HA lock.
    async fn is_locked(&self) -> Result<bool>;

    /// Adds each entry to `pass`, in any order.
    async fn scan(&self, pass: &mut Pass<'_>) -> Result;
}

impl Source {
    /// Returns the source for a snapshot of a Raft storage.
    pub fn snapshot(path: &Path) -> Self {
        Self(Location::Snapshot(path.to_owned()))
    }

    /// Returns the source for the stanzas of a configuration, without connecting to it. `listeners`
    /// are the addresses that the configuration names. Fails if the type of storage is unsupported.
    pub fn storage(
        storage: SourceStanza,
        ha_storage: Option<SourceStanza>,
        listeners: Vec<String>,
        environment: EnvironmentLookup,
    ) -> Result<Self> {
        let storage = storage.into_backend(&environment)?;
        // An HA lock of an unsupported type is ignored. The probe of the listeners and the
        // comparison after the copy still detect a running server.
        let ha_storage = ha_storage.filter(SourceStanza::has_readable_lock);
        let ha_storage = ha_storage.map(|it| it.into_backend(&environment)).transpose()?;
        Ok(Self(Location::Storage { storage, ha_storage, listeners }))
    }

    /// Fails if a server answers at a listener on this machine, or holds the HA lock.
    pub async fn check_stopped(&self) -> Result {
        let Location::Storage { storage, ha_storage, listeners } = &self.0 else { return Ok(()) };
        for address in listeners {
            if listener::answers(address).await {
                return Err(Error::fatal(format!(
                    "the source is still running: a server answers at its listener {}. Stop it, so \
                     that no write is lost. If this is another server, import from a copy of the \
                     configuration without this listener",
                    crate::shown(address)
                )));
            }
        }

        let lock = ha_storage.as_ref().unwrap_or(storage);
        if lock.is_locked().await.map_err(|error| unreadable(&lock.name(), error))? {
            return Err(Error::fatal(format!(
                "the source is still running: a server holds the HA lock in {}. Stop all its nodes, \
                 so that no write is lost. The lock of a killed node expires within a minute",
                lock.name()
            )));
        }
        Ok(())
    }

    /// Copies all entries except the locks into an empty `scratch`, and calls `progress` after
    /// each. Fails unless the entries are those of an initialized Vault or OpenBao.
    pub async fn copy(
        &self,
        scratch: &Scratch,
        progress: &(dyn Fn(SourceProgress) + Sync),
    ) -> Result<Copied> {
        let mut pass = Pass::copying(scratch, progress);
        let read = match &self.0 {
            Location::Snapshot(path) => archive::read(path, &mut pass).await.map(Some),
            Location::Storage { storage, .. } => storage.scan(&mut pass).await.map(|()| None),
        };
        scratch.check()?;
        let snapshot = read.map_err(|error| unreadable(&self.to_string(), error))?;

        let SourceProgress { entries, bytes } = pass.progress();
        let fingerprint = pass.fingerprint();
        self.check_content(scratch, entries)?;
        Ok(Copied { entries, bytes, snapshot, fingerprint })
    }

    /// Fails if the source runs, or if an entry was added, changed or deleted since the copy read
    /// it. This lists all keys again, but avoids reading values where the storage permits that.
    pub async fn check_unchanged(&self, copied: &Copied) -> Result {
        let Location::Storage { storage, .. } = &self.0 else { return Ok(()) };
        self.check_stopped().await?;

        let mut pass = Pass::comparing();
        storage.scan(&mut pass).await.map_err(|error| unreadable(&storage.name(), error))?;
        if pass.fingerprint() == copied.fingerprint { Ok(()) } else { Err(changed()) }
    }

    /// Fails unless the copied entries are those of an initialized Vault or OpenBao.
    fn check_content(&self, scratch: &Scratch, entries: u64) -> Result {
        // `Origin` finds keys that only Vault and OpenBao write.
        let mut origin = Origin::default();
        for key in scratch.keys("core/".to_owned()) {
            origin.add(&key?);
        }
        let has_keyring = scratch.get(KEYRING)?.is_some();

        if entries == 0 {
            return Err(self.refusal(
                "is empty; check that the settings name the storage of the old server, and that \
                 the credentials may read it",
            ));
        }

        let is_of_strongroom = scratch.get(OWN_KEY)?.is_some()
            || scratch.get(MIGRATION_MARKER)?.is_some()
            || (has_keyring && origin.foreign_key().is_none());
        if is_of_strongroom {
            return Err(self.refusal(match self.0 {
                Location::Snapshot(_) => {
                    "was saved by Strongroom and needs no import; restore it with \"strongroom \
                     operator snapshot restore\""
                }
                Location::Storage { .. } => {
                    "contains data of Strongroom, which needs no import; copy it to another storage \
                     with \"strongroom operator migrate\""
                }
            }));
        }

        if !has_keyring {
            return Err(self.refusal(
                "has no entry core/keyring, so no Vault or OpenBao was initialized there; check \
                 that this is the storage of the old server",
            ));
        }
        Ok(())
    }

    /// Returns an error whose text is the name of the source, followed by `problem`.
    fn refusal(&self, problem: &str) -> Error {
        Error::fatal(format!("{self} {problem}"))
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Location::Snapshot(path) => write!(f, "the snapshot {}", path.display()),
            Location::Storage { storage, .. } => f.write_str(&storage.name()),
        }
    }
}

/// Returns the error for a source that somebody writes to.
fn changed() -> Error {
    Error::fatal(
        "the source has changed during the import, so a server is still running on it; stop all \
         its nodes, and run the import again",
    )
}

fn unreadable(name: &str, error: Error) -> Error {
    Error::fatal(format!("cannot read {name}: {error}"))
}
